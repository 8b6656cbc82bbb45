//! Rewrites the errors of the `toml` crate for people who do not know Rust: "expected u64" becomes
//! "must be a whole number, 0 or more". It also recognizes common causes of syntax errors, such as
//! missing or typographic quotes.
//!
//! That crate gives its reasons only as sentences, so this file has to look into their text. No
//! other file does.

use super::characters::{describe, is_typographic_quote};
use super::error::Mistake;
use super::nearest::nearest;

/// Parses a file.
pub fn parse<T: serde::de::DeserializeOwned>(file: &str, text: &str) -> Result<T, Mistake> {
    toml::from_str(text).map_err(|error| {
        let line =
            error.span().and_then(|span| Some(text.get(..span.start)?.matches('\n').count() + 1));
        Mistake { file: file.to_owned(), line, ..Mistake::new(cause(text, &error)) }
    })
}

/// Explains the error that parsing `text` has given.
pub fn cause(text: &str, error: &toml::de::Error) -> String {
    // If the syntax is valid, the error is about a key or a type, and a typo is not its cause.
    if let Some(span) = error.span()
        && let Some(typo) =
            odd_character(text, span.start).or_else(|| missing_quotes(text, span.start))
        && text.parse::<toml::Table>().is_err()
    {
        return typo;
    }
    plain(error.message())
}

/// What to write if the value at `at` is a word without quotes.
fn missing_quotes(text: &str, at: usize) -> Option<String> {
    let (before, rest) = text.split_at_checked(at)?;
    let is_in_word = |letter: char| letter.is_alphanumeric() || "_-./".contains(letter);
    let word = rest.split(|letter| !is_in_word(letter)).next()?;
    let is_value = before.trim_end_matches([' ', '\t']).ends_with('=');
    if !is_value || !word.starts_with(char::is_alphabetic) {
        return None;
    }
    Some(match word.to_lowercase() {
        lower if lower == "true" || lower == "false" => format!("write `{lower}` in lower case"),
        _ => format!("a text needs quotes: write \"{word}\""),
    })
}

/// Describes the first character that only looks right, in the line of the byte offset `at`.
/// Strings and comments may contain anything, but a typographic quote cannot close a string.
fn odd_character(text: &str, at: usize) -> Option<String> {
    let start = text.get(..at)?.rfind('\n').map_or(0, |end| end + 1);
    let line = text[start..].lines().next()?;
    let line: Vec<char> =
        if start == 0 { line.trim_start_matches('\u{feff}') } else { line }.chars().collect();
    let mut open_quote = None;
    let mut list_depth = 0;
    for (index, &letter) in line.iter().enumerate() {
        let is_digit = |index: usize| line.get(index).is_some_and(char::is_ascii_digit);
        match letter {
            _ if is_typographic_quote(letter)
                && open_quote.is_some_and(|open| !line[index..].contains(&open)) =>
            {
                return describe(index, letter).map(|odd| odd.to_string());
            }
            _ if open_quote.is_some() => {
                let is_escaped = letter == '"' && line[index - 1] == '\\';
                if open_quote == Some(letter) && !is_escaped {
                    open_quote = None;
                }
            }
            '#' => break,
            ',' if list_depth == 0 && is_digit(index.wrapping_sub(1)) && is_digit(index + 1) => {
                return Some(format!("column {} has a decimal comma: write a point", index + 1));
            }
            '"' | '\'' => open_quote = Some(letter),
            '[' => list_depth += 1,
            ']' => list_depth -= 1,
            '\t' => {}
            _ => {
                if let Some(odd) = describe(index, letter) {
                    return Some(odd.to_string());
                }
            }
        }
    }
    None
}

/// Rewrites a message such as "invalid type: string "30", expected u64". Other messages only become
/// one line.
pub fn plain(message: &str) -> String {
    let starts = ["invalid type: ", "invalid value: ", "invalid length "];
    let parts = starts.into_iter().find_map(|start| message.split_once(start));
    let parts = parts.and_then(|(before, rest)| Some((before, rest.rsplit_once(", expected ")?)));
    let Some((before, (found, expected))) = parts else {
        return message.trim_end().replace("\nin `", " in `");
    };
    // A second line can name the key.
    let (expected, key) = expected.split_once('\n').unwrap_or((expected, ""));
    let expected = expected_in_words(expected);
    let brackets = if (expected, found) == ("a list in [ ]", "map") {
        "; a heading that can be repeated has double brackets, such as `[[step]]`"
    } else {
        ""
    };
    let found = found_in_words(found);
    let subject = key.trim().strip_prefix("in ").unwrap_or("this");
    format!("{before}{subject} must be {expected}, not {found}{brackets}")
}

/// Translates serde's name of a type.
fn expected_in_words(expected: &str) -> &str {
    match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number, 0 or more",
        "i32" | "i64" => "a whole number",
        "f32" | "f64" => "a number",
        "a boolean" => "true or false",
        "a string" => "a text in quotes",
        "a sequence" => "a list in [ ]",
        "a tuple of size 2" | "an array of length 2" => "a list of two values, such as [10, 40]",
        "fewer elements in array" => "a shorter list",
        other if other == "a map" || other.starts_with("struct ") => "a table, such as { key = 1 }",
        other => other,
    }
}

/// Translates serde's description of a wrong value, or the length of a wrong list.
fn found_in_words(found: &str) -> String {
    match found {
        "sequence" => "a list".to_owned(),
        "map" => "a table".to_owned(),
        count if count.parse::<usize>().is_ok() => format!("a list of {count}"),
        other => match other.strip_prefix("string ") {
            Some(text) => format!("the text {text}"),
            None => other[other.find('`').unwrap_or(0)..].to_owned(),
        },
    }
}

/// The key that was typed and those that are known, from the error "unknown field `x`, expected one
/// of `a`, `b`".
pub(super) fn unknown_key(error: &str) -> Option<(&str, impl Iterator<Item = &str>)> {
    let rest = error.strip_prefix("unknown field").or(error.strip_prefix("unknown variant"))?;
    let mut names = rest.split('`').skip(1).step_by(2);
    Some((names.next()?, names))
}

/// The help "did you mean …?" for an error about an unknown key, if a known key is similar.
pub(super) fn suggest_key(error: &str) -> Option<String> {
    let (typed, known) = unknown_key(error)?;
    nearest(typed, known).map(|near| format!("did you mean `{near}`?"))
}

#[cfg(test)]
mod tests {
    use crate::files::folder::Folder;

    /// The error of the greenhouse, after one change of its files.
    fn error(old: &str, new: &str) -> String {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        for text in folder.files.values_mut() {
            *text = text.replacen(old, new, 1);
        }
        folder.open("host").err().map_or_default(|error| error.to_string())
    }

    #[test]
    fn a_heading_with_single_brackets_gets_the_double_ones() {
        let message = super::plain("invalid type: map, expected a sequence");
        assert!(message.ends_with("has double brackets, such as `[[step]]`"), "{message}");
    }

    #[test]
    fn errors_name_the_character_or_the_kind_of_value() {
        for (old, new, expected) in [
            ("\"Greenhouse\"", "“Greenhouse”", "column 9 has the typographic quote “"),
            ("\"Greenhouse\"", "\"Greenhouse”", "column 20 has the typographic quote ”"),
            ("title = ", "title\u{a0}= ", "column 6 has a no-break space"),
            ("title = ", "\u{200b}title = ", "column 1 has the invisible character U+200B"),
            ("[10, 40], step = 0.5", "[10,40], step = 0,5", "column 67 has a decimal comma"),
            ("[10, 40]", "[–10, 40]", "has the dash –"),
            ("within = 30", "within = 1.5", "must be a whole number, 0 or more, not `1.5`"),
            ("within = 30", "within = \"30\"", "0 or more, not the text \"30\""),
            (
                "[10, 40]",
                "\"10 to 40\"",
                "must be a list of two values, such as [10, 40], not the text",
            ),
            ("[10, 40]", "[10]", "such as [10, 40], not a list of 1"),
            ("publish = true", "publish = \"yes\"", "must be true or false"),
            ("{ name = \"pump\" }", "\"pump\"", "must be a table"),
            ("\"Greenhouse\"", "Greenhouse", "a text needs quotes: write \"Greenhouse\""),
            ("kind = \"sensors\"", "kind = to_door", "a text needs quotes: write \"to_door\""),
            ("publish = true", "publish = True", "write `true` in lower case"),
            (
                "[[step]]",
                "[[step]]\nkill = \"panel\"\n[[step]]",
                "such as { program = \"NAME\" }, not the text",
            ),
            ("[[step]]", "[[step]]\nkill = {}\n[[step]]", "exactly one of the keys `program`"),
        ] {
            let error = error(old, new);
            assert!(error.contains(expected), "{new}: {error}");
        }
        assert_eq!(
            error("\"Greenhouse\"", "\"“Green”\u{a0}house – 1,5\""),
            "",
            "texts can have all characters"
        );
    }
}
