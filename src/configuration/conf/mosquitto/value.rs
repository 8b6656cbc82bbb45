//! Checks the value of a config option by mosquitto's rules for words, numbers and texts. The table
//! of options gives each option its [`Kind`] of value. [mosquitto 2.1.2, `src/conf.c`]
//!
//! Only spaces separate words, and words behind the last one that is needed are ignored. A text is
//! the whole rest of the line, with quotes and comments. Most numbers must be whole words; of some,
//! only the first digits count.

use std::fmt;
use std::ops::RangeInclusive;

use super::line::Line;
use super::options;
use crate::conf::error::Mistake;

/// The kinds of values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Flag,
    /// A number between a minimum and a maximum, both included.
    Number(i64, i64),
    /// A number for which Twinboard's `own` range is wider than mosquitto's.
    WiderNumber {
        mosquitto: (i64, i64),
        own: (i64, i64),
    },
    /// This many numbers, each above 0.
    Numbers(usize),
    /// A number of which only the leading digits count: `10MB` is 10.
    LooseNumber,
    Word,
    Choice(&'static [&'static str]),
    /// Like `Choice`, but nothing else may be in the line, not even a second space.
    WholeChoice(&'static [&'static str]),
    Text,
    ShortText,
    Sha1,
    Path(Content),
    /// Words that the option's own parser takes apart. The text describes their form in messages.
    Words(&'static str),
    /// A value that mosquitto does not look at. It may be missing.
    Anything,
}

/// What a path names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    Certificates,
    Key,
    /// A certificate revocation list.
    Revoked,
    /// A folder of certificates.
    Folder,
    Other,
    OutputFile,
    OutputFolder,
}

/// The maximum length of a [`Kind::ShortText`], in bytes.
const SHORT_TEXT: usize = 50;

/// Notes about the current line, which do not have their file and line number yet: mosquitto
/// refuses the line, or reads it differently from how it is meant.
pub(super) type Remarks = Vec<Mistake>;

impl Kind {
    /// Checks that the line has a value of this kind, and returns the part that mosquitto uses.
    /// `raw` is the line with the spaces around it.
    pub(super) fn read<'a>(
        self,
        line: &Line<'a>,
        raw: &str,
        remarks: &mut Remarks,
    ) -> Result<&'a str, Mistake> {
        let option = line.option;
        let text = line.value.trim_ascii();
        let word = line.all_words().next().unwrap_or_default();
        let is_comment = word.starts_with('#') && matches!(self, Self::Flag | Self::Number(..));
        if (text.is_empty() || is_comment) && self != Self::Anything {
            return Err(Mistake::new(format!("`{option}` needs a value"))
                .with_help(format!("it takes {self}")));
        }
        match self {
            Self::Anything | Self::Words(_) => return Ok(line.value),
            Self::Text | Self::ShortText | Self::Sha1 | Self::Path(_) => {
                return self.read_text(option, text, remarks);
            }
            Self::Numbers(count) => {
                let words: Vec<_> = line.words().take(count).collect();
                let is_valid =
                    |word: &&str| parse_in_range::<i32>(option, word, &(1..=i64::MAX)).is_ok();
                let is_complete = words.len() == count && words.iter().all(is_valid);
                if !is_complete {
                    return Err(Mistake::new(format!("`{option}` takes {self}")));
                }
                return Ok(text);
            }
            Self::Flag if !matches!(word, "true" | "false" | "1" | "0") => {
                return Err(Mistake::new(format!("`{option}` takes {self}, not `{word}`")));
            }
            Self::Choice(words) | Self::WholeChoice(words) if !words.contains(&word) => {
                let help = match options::find(option).and_then(|row| row.about_choices) {
                    Some(more) => format!("it takes {self}; {more}"),
                    None => format!("it takes {self}"),
                };
                return Err(
                    Mistake::new(format!("`{option}` does not accept `{word}`")).with_help(help)
                );
            }
            Self::WholeChoice(_) => {
                remarks.extend(surplus_text_remark(raw, option, word));
                return Ok(word);
            }
            Self::Number(least, most) | Self::WiderNumber { own: (least, most), .. } => {
                let number: i64 = parse_in_range(option, word, &(least..=most))?;
                if word.parse().is_ok_and(|decimal: i64| decimal != number) {
                    let what =
                        format!("`{word}` is read as {number}: a leading 0 means an octal number");
                    remarks.push(Mistake::misleading(what, "leave out the 0"));
                }
                if let Self::WiderNumber { mosquitto: (least, most), .. } = self
                    && let Err(mistake) = parse_in_range::<i64>(option, word, &(least..=most))
                {
                    remarks.push(mistake.only_in_mosquitto());
                }
            }
            Self::LooseNumber => drop(loose_number::<i64>(option, word, &(0..=i64::MAX), remarks)?),
            Self::Flag | Self::Word | Self::Choice(_) => {}
        }
        if let Some(remark) = extra_word_remark(line.words().nth(1)) {
            match options::find(option).and_then(|row| row.extra_word_help) {
                Some(help) => remarks.push(remark.with_help(help)),
                None => remarks.push(remark),
            }
        }
        Ok(word)
    }

    fn read_text<'a>(
        self,
        option: &str,
        text: &'a str,
        remarks: &mut Remarks,
    ) -> Result<&'a str, Mistake> {
        let is_sha1 = || text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if self == Self::ShortText && text.len() > SHORT_TEXT {
            return Err(Mistake::new(format!("`{option}` has at most {SHORT_TEXT} bytes")));
        } else if self == Self::Sha1 && !is_sha1() {
            return Err(Mistake::new(format!("`{option}` takes {self}")));
        }
        if text.len() > usize::from(u16::MAX) {
            remarks.push(Mistake::refused("the value has more than 65,535 bytes", "shorten it"));
        } else if text.contains(char::is_control) && !option.ends_with("plugin") {
            remarks.push(Mistake::refused("the value has a control character", "remove it"));
        } else {
            remarks.extend(quotes_or_comment_remark(text));
        }
        Ok(text)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Flag => write!(f, "true or false"),
            Self::Number(least, most) | Self::WiderNumber { mosquitto: (least, most), .. } => {
                match (least < 0, most == i64::from(i32::MAX)) {
                    (true, true) => write!(f, "a number"),
                    (true, false) => write!(f, "a number up to {most}"),
                    (false, _) => write!(f, "{least} to {most}"),
                }
            }
            Self::Numbers(count) => write!(f, "{count} numbers above 0"),
            Self::LooseNumber => write!(f, "a number"),
            Self::Word => write!(f, "one word"),
            Self::Choice(words) | Self::WholeChoice(words) => {
                f.write_str(&twinboard_messaging::text::joined(words, "or"))
            }
            Self::Text | Self::Anything => write!(f, "a text"),
            Self::ShortText => write!(f, "a text of up to {SHORT_TEXT} bytes"),
            Self::Sha1 => write!(f, "40 hexadecimal digits"),
            Self::Path(_) => write!(f, "a path"),
            Self::Words(form) => f.write_str(form),
        }
    }
}

/// The remark about a line that must have only the option, one space and the value.
pub(super) fn surplus_text_remark(raw: &str, option: &str, value: &str) -> Option<Mistake> {
    if raw.trim_start_matches(' ') == format!("{option} {value}") {
        return None;
    }
    let what = format!("spaces and comments in this line belong to the value of `{option}`");
    Some(Mistake::refused(what, format!("write only `{option} {value}`")))
}

/// The remark about quotes or a comment that become a part of a text. It does not show the text.
pub(super) fn quotes_or_comment_remark(text: &str) -> Option<Mistake> {
    let is_quoted = |quote| text.len() > 1 && text.starts_with(quote) && text.ends_with(quote);
    if text.contains(" #") {
        Some(Mistake::misleading(
            "the comment is read as a part of the value",
            "give the comment a line of its own",
        ))
    } else if matches!(text, "\"\"" | "''") {
        Some(Mistake::misleading(
            "the two quotes are read as the value",
            "remove this line, or write the value without quotes",
        ))
    } else if is_quoted('"') || is_quoted('\'') {
        Some(Mistake::misleading("the quotes are read as a part of the value", "remove them"))
    } else {
        None
    }
}

/// The remark about a word behind the value, if there is one.
pub(super) fn extra_word_remark(word: Option<&str>) -> Option<Mistake> {
    let word =
        word.map(str::trim_ascii).filter(|word| !word.is_empty() && !word.starts_with('#'))?;
    Some(Mistake::misleading(
        format!("`{word}` is one word too many, and is ignored"),
        "remove it, or the space before it",
    ))
}

/// The number that mosquitto 2.0 reads from a value with a unit, such as `10MB`, which 2.1 refuses.
pub(crate) fn number_in_2_0(line: &Line<'_>) -> Option<i64> {
    let (Kind::Number(least, most) | Kind::WiderNumber { mosquitto: (least, most), .. }) =
        options::find(line.option)?.kind
    else {
        return None;
    };
    let word = line.words().next()?;
    let number = first_digits(word);
    if whole_number(word).is_none() && (least..=most).contains(&number) {
        Some(number)
    } else {
        None
    }
}

/// Parses a number in `range`. `what` names the option, or a part of it, in messages.
pub(super) fn parse_in_range<T: TryFrom<i64>>(
    what: &str,
    word: &str,
    range: &RangeInclusive<i64>,
) -> Result<T, Mistake> {
    let number = whole_number(word)
        .ok_or_else(|| Mistake::new(format!("`{what}` takes a number, not `{word}`")))?;
    if range.contains(&number)
        && let Ok(result) = T::try_from(number)
    {
        return Ok(result);
    }
    let least = range.start();
    let most = range.end();
    Err(Mistake::new(format!("`{what}` must be from {least} to {most}, not {number}")))
}

/// Like [`parse_in_range`], for a number of which mosquitto reads only the leading digits. Adds a
/// remark if the word has more than those.
pub(super) fn loose_number<T: TryFrom<i64>>(
    what: &str,
    word: &str,
    range: &RangeInclusive<i64>,
    remarks: &mut Remarks,
) -> Result<T, Mistake> {
    let number = first_digits(word);
    let read_as = || format!("`{word}` is read as {number} for `{what}`");
    let help = match what {
        "port" if word.contains(',') => "separate several addresses with spaces, not with commas",
        "QoS" if !word.starts_with(|sign: char| sign.is_ascii_digit()) => {
            "write the QoS, 0, 1 or 2, before the prefixes"
        }
        _ => "write the number with decimal digits only",
    };
    if range.contains(&number)
        && let Ok(result) = T::try_from(number)
    {
        if word.trim_ascii().parse() != Ok(number) {
            remarks.push(Mistake::misleading(read_as(), help));
        }
        return Ok(result);
    }
    // The whole word may still be in range: mosquitto reads `0x10` as 0, but it means 16.
    let result = parse_in_range(what, word, range)?;
    remarks.push(Mistake::refused(read_as(), help));
    Ok(result)
}

/// A number as `atol` of C reads it: 0 if the word begins with no digit.
pub(super) fn first_digits(word: &str) -> i64 {
    let word = word.trim_ascii_start();
    let digits =
        word.strip_prefix(['-', '+']).unwrap_or(word).bytes().take_while(u8::is_ascii_digit);
    let number = digits.fold(0_i64, |number, digit| {
        number.saturating_mul(10).saturating_add((digit - b'0').into())
    });
    if word.starts_with('-') { -number } else { number }
}

/// A number as `strtol` of C reads it: `0x` begins a hexadecimal number, `0` an octal one.
pub(super) fn whole_number(word: &str) -> Option<i64> {
    let word = word.trim_ascii_start();
    let digits = word.strip_prefix(['-', '+']).unwrap_or(word);
    let (digits, radix) = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(hexadecimal) => (hexadecimal, 16),
        None if digits.starts_with('0') => (digits, 8),
        None => (digits, 10),
    };
    // `from_str_radix` would accept a second sign.
    if digits.starts_with(['-', '+']) {
        return None;
    }
    let number = i64::from_str_radix(digits, radix).ok()?;
    Some(if word.starts_with('-') { -number } else { number })
}
