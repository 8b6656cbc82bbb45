//! Parses the `topic` lines of a bridge:
//! `topic pattern [[[out|in|both] qos] local-prefix remote-prefix]`. As in mosquitto, the defaults
//! are `out` and QoS 0, and `""` stands for an empty pattern or prefix.

use twinboard_messaging::mqtt::rule::RuleError;
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS};

use super::line::Line;
use super::value::{Remarks, extra_word_remark, loose_number, quotes_or_comment_remark};
use crate::conf::error::{Mistake, MistakeKind};

/// The rule of a `topic` line, and whether the line has a QoS; none if mosquitto skips it.
/// `earlier` are the rules above it.
pub(super) fn parse(
    line: &Line<'_>,
    earlier: &[BridgeRule],
    remarks: &mut Remarks,
) -> Result<Option<(BridgeRule, bool)>, Mistake> {
    let (pattern, rest) = split_pattern(line.value)?;
    if line.value.starts_with('"') && !pattern.starts_with('"') && !pattern.contains(' ') {
        remarks.push(Mistake::refused(
            "only a pattern with a space may be in quotes",
            "remove the quotes",
        ));
    }
    let mut words: Vec<_> = rest.split(' ').filter(|word| !word.is_empty()).collect();
    // A `#` can be the pattern. After the direction, it begins a comment.
    let comment = words.iter().skip(1).position(|word| word.starts_with('#'));
    words.truncate(comment.map_or(words.len(), |found| found + 1));
    remarks.extend(extra_word_remark(words.get(4).copied()));
    let direction = words.first().map_or(Ok(Direction::Out), |word| parse_direction(word))?;
    let level = words.get(1).map_or(Ok(0), |word| loose_number("QoS", word, &(0..=2), remarks))?;
    let qos = QoS::from_level(level).unwrap_or(QoS::AtMostOnce);
    let prefix = |index: usize| words.get(index).map_or("", |word| empty_if_two_quotes(word));
    let pattern = empty_if_two_quotes(pattern);
    let local = prefix(2);
    let remote = prefix(3);
    remarks.extend([pattern, local, remote].into_iter().find_map(quotes_or_comment_remark));
    let why = match BridgeRule::new(pattern, direction, qos, local, remote) {
        Ok(rule) => return Ok(Some((rule, words.len() > 1))),
        Err(why) => why,
    };
    // Mosquitto skips a line like an earlier one before it looks at the filters.
    if matches!(why, RuleError::Filter { .. })
        && earlier.iter().any(|rule| rule.is_like(pattern, direction, qos, local, remote))
    {
        let what =
            format!("this line is skipped, because one above it has the same pattern. {why}");
        remarks.push(Mistake::misleading(what, "remove it"));
        return Ok(None);
    }
    // At its start, mosquitto checks only the wildcards of filters with a prefix.
    let visible = |text: &str| text.replace(char::is_control, "_");
    let mosquitto_starts = (local, remote) == ("", "")
        || BridgeRule::new(&visible(pattern), direction, qos, &visible(local), &visible(remote))
            .is_ok();
    let kind = match why {
        RuleError::EmptyPattern => MistakeKind::EmptyPattern,
        _ if mosquitto_starts => MistakeKind::Misleading,
        _ => MistakeKind::Invalid,
    };
    let lacks_slash =
        [local, remote].iter().any(|prefix| !prefix.is_empty() && !prefix.ends_with('/'))
            && pattern.starts_with(['#', '+'])
            && matches!(why, RuleError::Filter { .. });
    let mistake = Mistake::new(why.to_string()).with_kind(kind);
    Err(if lacks_slash { mistake.with_help("end each prefix with `/`") } else { mistake })
}

/// The comment behind a rule, with the blank before it; empty if there is none.
pub(crate) fn comment<'a>(line: &Line<'a>) -> &'a str {
    let rest = split_pattern(line.value).map_or("", |(_, rest)| rest);
    rest.find(" #").map_or("", |at| &rest[at..])
}

/// The value of a `topic` line with its QoS replaced or added. None if the line has no direction,
/// or something other than a QoS follows the direction.
pub(crate) fn with_qos(value: &str, qos: QoS) -> Option<String> {
    let (_, rest) = split_pattern(value).ok()?;
    let Some((_direction, from_qos)) = rest.trim_start_matches(' ').split_once(' ') else {
        if rest.trim().is_empty() {
            return None;
        }
        return Some(format!("{value} {}", qos.level()));
    };
    let from_qos = from_qos.trim_start_matches(' ');
    let after = from_qos.strip_prefix(['0', '1', '2'])?;
    Some(format!("{}{}{after}", &value[..value.len() - from_qos.len()], qos.level()))
}

/// Splits the value into the pattern and the rest. A pattern with spaces is in quotation marks.
fn split_pattern(value: &str) -> Result<(&str, &str), Mistake> {
    let quoted = value.strip_prefix('"').filter(|rest| !rest.starts_with('"'));
    match quoted {
        Some(rest) => rest
            .split_once('"')
            .ok_or_else(|| Mistake::new("the pattern's closing quotation mark is missing")),
        None => Ok(value.split_once(' ').unwrap_or((value, ""))),
    }
}

fn empty_if_two_quotes(word: &str) -> &str {
    if word == "\"\"" { "" } else { word }
}

fn parse_direction(word: &str) -> Result<Direction, Mistake> {
    match word.to_ascii_lowercase().as_str() {
        "out" => Ok(Direction::Out),
        "in" => Ok(Direction::In),
        "both" => Ok(Direction::Both),
        _ => {
            let help = "`out` sends messages to the remote broker, `in` receives them from \
                        there, `both` does both";
            Err(Mistake::new(format!("`{word}` is not a direction")).with_help(help))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules() {
        let check = |value: &str, expected: &str| {
            let text = format!("topic {value}");
            let line = Line::parse(1, &text).expect("a line");
            let mut remarks = Vec::new();
            let read = parse(&line, &[], &mut remarks)
                .map_or_else(|error| error.message, |rule| rule.expect("a rule").0.to_string());
            let read = remarks.pop().map_or(read, |remark| remark.sentence());
            assert!(read.contains(expected), "{value}: {read}");
        };
        check("sensors/card1 in 2", "topic sensors/card1 in 2");
        check("a", "topic a out 0");
        check("# both", "topic # both 0");
        check("#", "topic # out 0");
        check("a IN", "topic a in 0");
        check("a out 1 l/ r/", "topic a out 1 l/ r/");
        check("a out 1 l/", "topic a out 1 l/ \"\"");
        check("a out 1 \"\" r/", "topic a out 1 \"\" r/");
        check("\"\" both 2 here there", "topic \"\" both 2 here there");
        check("\"a b/#\" in 1", "topic a b/# in 1");
        check("a out 2 # and so on", "topic a out 2");
        check("a  out   2", "topic a out 2");
        check("a sideways", "`sideways` is not a direction");
        check("a out 3", "`QoS` must be from 0 to 2, not 3");
        check("a out two", "`two` is read as 0");
        check("a out 0 l r x", "`x` is one word too many");
        check("\"a b in", "closing quotation mark");
        check("\"\" out 0 l", "an empty pattern needs");
        check("\"\"", "an empty pattern needs");
        check("a/#/b", "not a valid topic filter");
        check("a out 0 +/ r/", "a prefix must not contain");
    }

    #[test]
    fn whether_a_line_gives_a_qos() {
        let check = |value: &str, expected: bool| {
            let text = format!("topic {value}");
            let line = Line::parse(1, &text).expect("a line");
            assert_eq!(
                parse(&line, &[], &mut Vec::new()).ok().flatten().map(|(_, has_qos)| has_qos),
                Some(expected),
                "{value}"
            );
        };
        check("a", false);
        check("# both", false);
        check("a out # 2", false);
        check("a out 0", true);
        check("a out 1 l/ r/", true);
    }
}
