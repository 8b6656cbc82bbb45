//! Finds the rule of a bridge that nearly matches a topic, and says how the topic differs. A message
//! that does not arrive more often has a wrong topic than a missing rule.

use twinboard_messaging::mqtt::{Direction, Filter, Topic};

use super::system::Link;

/// A clause such as "there is a rule for `a/#` in a.conf:5, but the topic begins with a slash".
pub(super) fn hint(link: &Link<'_>, direction: Direction, topic: &Topic) -> Option<String> {
    link.rules_for(direction).find_map(|(rule, line)| {
        let filter = rule.filter(direction);
        let prefix =
            if direction == Direction::Out { rule.local_prefix() } else { rule.remote_prefix() };
        let how = difference(filter, topic).or_else(|| {
            let lacks_prefix = matches(filter, &format!("{prefix}{topic}"));
            // With `#`, any topic would fit behind the prefix.
            (lacks_prefix && rule.pattern() != "#").then(|| format!("lacks the prefix `{prefix}`"))
        })?;
        let (file, number) = link.at(line.line);
        Some(format!("there is a rule for `{filter}` in {file}:{number}, but the topic {how}"))
    })
}

fn matches(filter: &Filter, name: &str) -> bool {
    Topic::parse(name).is_ok_and(|topic| filter.matches(&topic))
}

/// The one difference that keeps a filter from matching a topic.
fn difference(filter: &Filter, topic: &Topic) -> Option<String> {
    let name = topic.as_str();
    let spellings = [
        (name.trim_start_matches('/'), "begins with a slash"),
        (name.trim_end_matches('/'), "ends with a slash"),
        (name.trim_matches('/'), "begins and ends with a slash"),
        (&format!("/{name}"), "does not begin with a slash"),
        (&format!("{name}/"), "does not end with a slash"),
    ];
    let ends_with_plus = filter.as_str().ends_with('+');
    let fits = |other: &str| matches(filter, other) && !(ends_with_plus && other.ends_with('/'));
    if let Some((_, how)) = spellings.iter().find(|(other, _)| fits(other)) {
        return Some((*how).to_owned());
    }
    let wanted: Vec<_> = filter.levels().take_while(|level| *level != "#").collect();
    let levels: Vec<_> = topic.levels().collect();
    let has_depth = levels.len() == wanted.len()
        || levels.len() > wanted.len() && filter.as_str().ends_with('#');
    let pairs = levels.iter().zip(&wanted);
    let wrong: Vec<_> =
        pairs.filter(|(level, wanted)| **wanted != "+" && level != wanted).collect();
    let shares_a_name = levels.iter().zip(&wanted).any(|(level, wanted)| level == wanted);
    match wrong[..] {
        [] if !shares_a_name => None,
        [] if levels.len() < wanted.len() => Some("has fewer levels".to_owned()),
        [] if !has_depth => Some("has more levels, which only `#` matches".to_owned()),
        [(level, wanted)] if has_depth && is_misspelled(level, wanted) => {
            Some(format!("has `{level}` in place of `{wanted}`"))
        }
        [_, ..]
            if has_depth
                && wrong
                    .iter()
                    .all(|(level, wanted)| level.to_lowercase() == wanted.to_lowercase()) =>
        {
            Some("differs in upper and lower case".to_owned())
        }
        _ => None,
    }
}

/// Short levels are alike by chance, and very long ones would take long to compare.
fn is_misspelled(level: &str, wanted: &str) -> bool {
    let length = level.len().max(wanted.len());
    length <= 100 && strsim::damerau_levenshtein(level, wanted) <= (length / 4).min(2)
}
