//! Finds the characters that editors, chats and web pages put into a text, and that look right but
//! are not: typographic quotes, no-break spaces, byte order marks. The parsers use it to explain
//! why a line that seems correct is refused, as in "column 9 has a tab".

use derive_more::Display;

/// The byte order mark, with which editors on Windows begin a file.
pub(crate) const MARK: char = '\u{feff}';

pub(super) fn is_typographic_quote(letter: char) -> bool {
    matches!(letter, '“' | '”' | '„' | '‘' | '’' | '‚' | '«' | '»')
}

/// The description of an *odd* character: one that is invisible, or looks like another one.
#[derive(Debug, Clone, Display)]
#[display("{what}: {advice}")]
pub struct Odd {
    /// Where the character is and what it is, such as "column 3 has a tab".
    pub what: String,
    pub advice: &'static str,
}

/// What is wrong with the character at this index of its line; none for an ordinary one.
pub(super) fn describe(index: usize, letter: char) -> Option<Odd> {
    let invisible = || format!("the invisible character U+{:04X}", u32::from(letter));
    let (name, advice) = match letter {
        _ if is_typographic_quote(letter) => {
            (format!("the typographic quote {letter}"), "write a straight \"")
        }
        '–' | '—' | '−' => (format!("the dash {letter}"), "write -"),
        '\t' => ("a tab".to_owned(), "separate the words by a normal space"),
        '\r' => {
            ("a carriage return without a line feed".to_owned(), "save the file with LF or CRLF")
        }
        '\u{a0}' | '\u{202f}' => ("a no-break space".to_owned(), "write a normal space"),
        MARK if index == 0 => {
            ("a byte order mark".to_owned(), "save the file as UTF-8 without BOM")
        }
        '\u{ad}'
        | '\u{2000}'..='\u{200c}'
        | '\u{200e}'
        | '\u{200f}'
        | '\u{2060}'
        | '\u{3000}'
        | MARK => (invisible(), "delete it"),
        _ if letter.is_control() => (invisible(), "delete it"),
        _ => return None,
    };
    Some(Odd { what: format!("column {} has {name}", index + 1), advice })
}

/// Describes the first odd character of a line.
pub fn first_odd(line: &str) -> Option<Odd> {
    first_odd_in(line, line)
}

/// Describes the first odd character in `part`. That must be a slice of `line`, because the column
/// is computed from the addresses of the two.
pub(super) fn first_odd_in(line: &str, part: &str) -> Option<Odd> {
    if part.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        return None;
    }
    let before = line.get(..part.as_ptr().addr().checked_sub(line.as_ptr().addr())?)?;
    (before.chars().count()..).zip(part.chars()).find_map(|(index, letter)| describe(index, letter))
}
