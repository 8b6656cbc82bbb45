//! Text for people: escaping, shortening, lists, plurals and tables. It knows no terminal.
//!
//! Text that others wrote (payloads, topics, names, paths, lines of files) must not move the cursor, reorder a line,
//! begin a line of its own, or fill the screen.

use std::fmt::Display;
use std::path::{MAIN_SEPARATOR, Path};

use unicode_width::UnicodeWidthStr;

/// The most characters that a message quotes in one piece: about a line of a screen.
pub const SCREEN_LINE: usize = 100;
/// The most characters of a whole message. It limits the input that [`brief`] does not recognize as a quotation.
const MAX_MESSAGE: usize = 600;

/// A longer cell of a table does not widen its column.
const MAX_COLUMN: usize = 100;

/// Whether a terminal obeys this character instead of showing it: C0 and C1 controls, the separators of lines and
/// paragraphs, and the characters with Unicode's property `Bidi_Control`.
pub fn is_control(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text as one line, with control characters written as `\n` or `\u{1b}`. A second call changes nothing.
pub fn visible(text: impl Display) -> String {
    escaped(text.to_string(), is_control)
}

/// The same for a text whose line breaks and tabs are Twinboard's own: each line was made with [`visible`].
#[cfg(feature = "live")]
pub fn visible_lines(text: impl Display) -> String {
    escaped(text.to_string(), |letter| is_control(letter) && !matches!(letter, '\n' | '\t'))
}

/// A path with `/` on every system, so that it is the same in reports, patches and containers. Windows accepts that, too.
pub fn with_slashes(path: impl AsRef<Path>) -> String {
    path.as_ref().to_string_lossy().replace(MAIN_SEPARATOR, "/")
}

/// A word of a command line, quoted if the platform's shell needs that.
pub fn shell_word(word: impl Display) -> String {
    let word = visible(word);
    let signs = if cfg!(windows) { "_-./:=\\~" } else { "_-./:=" };
    if !word.is_empty()
        && word.chars().all(|letter| letter.is_alphanumeric() || signs.contains(letter))
    {
        return word;
    }
    if cfg!(windows) {
        // A path has no quotation marks there.
        return format!("\"{word}\"");
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

/// A path as an argument of `twinboard`. A bare name could be taken for an option, a command or a
/// built-in system, so it gets `./`. Each shell accepts `/`, but Git Bash would drop a backslash.
pub fn path_argument(path: &Path) -> String {
    let is_bare = path.file_stem() == Some(path.as_os_str());
    if is_bare || path.to_string_lossy().starts_with('-') {
        return shell_word(with_slashes(Path::new(".").join(path)));
    }
    shell_word(with_slashes(path))
}

fn escaped(text: String, must_escape: impl Fn(char) -> bool) -> String {
    if !text.contains(&must_escape) {
        return text;
    }
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if must_escape(letter) {
            escaped.extend(letter.escape_debug());
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

/// The first `most` characters of a text, and `…` if it has more.
pub fn shortened(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The text if it has at most `room` characters, or else [`shortened`] to fit with its `…`.
pub fn fitted(text: &str, room: usize) -> String {
    shortened(text, if text.chars().count() <= room { room } else { room.saturating_sub(1) })
}

/// The text with a capital at its beginning.
pub fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// Whether a count is longer than it was. A log reports frequent events only then: the first, the tenth, the hundredth …
pub fn has_more_digits(count: u64, before: u64) -> bool {
    count.checked_ilog10() > before.checked_ilog10()
}

/// "1 session", "2 sessions".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// "a, b, c". Of more than `most` parts, it names the first ones and counts the others: "a, b and 7 more".
pub fn listed(parts: impl IntoIterator<Item: Display>, most: usize) -> String {
    let mut parts = parts.into_iter();
    let first: Vec<_> = parts.by_ref().take(most).map(|part| part.to_string()).collect();
    match parts.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// "a, b and c", if the conjunction is "and".
pub fn joined(parts: impl IntoIterator<Item: Display>, conjunction: &str) -> String {
    let parts: Vec<_> = parts.into_iter().map(|part| part.to_string()).collect();
    match &parts[..] {
        [first @ .., last] if !first.is_empty() => {
            format!("{} {conjunction} {last}", first.join(", "))
        }
        _ => parts.concat(),
    }
}

/// The lines of a table, with two spaces between its columns.
pub fn table(rows: &[Vec<String>]) -> Vec<String> {
    aligned(rows, |_| false).iter().map(|cells| cells.join("  ").trim_end().to_owned()).collect()
}

/// The cells of a table, filled up with spaces to the width that their column has on a screen. `is_right` gets the
/// index of a column, and says whether it is aligned to the right.
pub fn aligned(rows: &[Vec<String>], is_right: impl Fn(usize) -> bool) -> Vec<Vec<String>> {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let widest = |column| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell: &String| cell.width()).max()
    };
    let widths: Vec<_> =
        (0..columns).map(|column| widest(column).unwrap_or(0).min(MAX_COLUMN)).collect();
    let fill = |(column, cell): (usize, &String)| {
        let spaces = " ".repeat(widths[column].saturating_sub(cell.width()));
        if is_right(column) { spaces + cell } else { format!("{cell}{spaces}") }
    };
    rows.iter().map(|row| row.iter().enumerate().map(fill).collect()).collect()
}

/// A message as one [`visible`] line, in which no quotation and no word is longer than [`SCREEN_LINE`].
pub fn brief(message: impl Display) -> String {
    let message = visible(message);
    let (mut rest, mut brief) = (message.as_str(), String::new());
    while let Some(first) = rest.chars().next() {
        let is_quote = |letter| matches!(letter, '`' | '"');
        let after = &rest[first.len_utf8()..];
        let length = match first {
            ' ' => 0,
            _ if is_quote(first) => after.find(first).map_or(0, |end| end + 1),
            _ => after.find(|letter| letter == ' ' || is_quote(letter)).unwrap_or(after.len()),
        };
        let piece;
        (piece, rest) = rest.split_at(first.len_utf8() + length);
        brief += &without_middle(piece, SCREEN_LINE);
    }
    without_middle(&brief, MAX_MESSAGE)
}

/// Leaves out the middle of a long text. Its end has the closing quote, or the name of a file.
fn without_middle(text: &str, most: usize) -> String {
    let (length, end) = (text.chars().count(), most / 3);
    if length <= most {
        return text.to_owned();
    }
    shortened(text, most - end - 1).chars().chain(text.chars().skip(length - end)).collect()
}

/// The lines of a text within a width. What stands in backticks is not broken, so that it can be copied.
#[cfg(feature = "live")]
pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    let (mut lines, mut is_quoted) = (Vec::<String>::new(), false);
    let words = text.split_inclusive(|letter| {
        is_quoted ^= letter == '`';
        letter == ' ' && !is_quoted
    });
    for word in words {
        match lines.last_mut().filter(|line| line.width() + word.trim_end().width() <= width) {
            Some(line) => *line += word,
            None => lines.push(word.to_owned()),
        }
    }
    lines.iter().map(|line| line.trim().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_path_has_slashes_on_each_system() {
        assert_eq!(path_argument("lab".as_ref()), "./lab");
        assert_eq!(path_argument(&Path::new("course").join("lab")), "course/lab");
    }

    #[cfg(unix)]
    #[test]
    fn a_real_shell_reads_a_printed_path_as_that_path() {
        for (path, expected) in [
            ("a/my lab", "a/my lab"),
            ("/Anna's (old) lab", "/Anna's (old) lab"),
            ("~/$HOME/*;\"&!", "~/$HOME/*;\"&!"),
            ("a\\b/küche #2", "a\\b/küche #2"),
            ("check", "./check"),
            ("-x.toml", "./-x.toml"),
            ("mine.toml", "mine.toml"),
        ] {
            let line = format!("printf '[%s]' {}", path_argument(path.as_ref()));
            let output = std::process::Command::new("sh").args(["-c", &line]).output().expect("sh");
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("[{expected}]"));
        }
    }

    #[test]
    fn wrapping_keeps_a_quoted_line_whole() {
        assert_eq!(
            wrapped("add `topic a out 1` to the 工場 file", 11),
            ["add", "`topic a out 1`", "to the 工場", "file"]
        );
    }

    #[test]
    fn controls_are_written_out_and_other_characters_stay() {
        for (text, expected) in [
            ("a\nb\r\t", r"a\nb\r\t"),
            ("\u{1b}[2J\u{7}\u{7f}", r"\u{1b}[2J\u{7}\u{7f}"),
            ("\u{9b}2J\u{85}", r"\u{9b}2J\u{85}"),
            ("\u{202e}\u{2066}\u{200f}\u{61c}\u{2028}", r"\u{202e}\u{2066}\u{200f}\u{61c}\u{2028}"),
            (
                "Küche/温度 שלום 👩\u{200d}🔧 C:\\a \"b\"",
                "Küche/温度 שלום 👩\u{200d}🔧 C:\\a \"b\"",
            ),
        ] {
            assert_eq!(visible(text), expected);
            assert_eq!(visible(expected), expected);
        }
    }

    #[test]
    fn columns_are_as_wide_as_their_cells_on_a_screen() {
        let rows = [["温度", "1"], ["e\u{301}", "22"], ["abc", ""]]
            .map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(table(&rows), ["温度  1", "e\u{301}     22", "abc"]);
        assert_eq!(aligned(&rows, |column| column == 1)[0], ["温度", " 1"]);
    }

    #[test]
    fn words_are_shortened_listed_and_counted() {
        assert_eq!([fitted("äöü", 3), fitted("äöüß", 3), fitted("äö", 0)], ["äöü", "äö…", "…"]);
        assert_eq!([1, 2, 3].map(|last| joined(1..=last, "or")), ["1", "1 or 2", "1, 2 or 3"]);
        assert_eq!([listed(1..=2, 2), listed(1..=9, 2)], ["1, 2", "1, 2 and 7 more"]);
        assert_eq!(
            [0, 1, 11].map(|count| counted(count, "byte")),
            ["0 bytes", "1 byte", "11 bytes"]
        );
    }

    #[test]
    fn a_message_quotes_at_most_a_screen_line() {
        let usual = "`a b` is not \"c\", nor an odd ` or \": see ü/x.conf";
        assert_eq!(brief(usual), usual);
        let (word, words) = ("ü".repeat(9_000), "ü ".repeat(9_000));
        for input in [format!("`{words}`"), format!("\"{words}\""), word, "\n".repeat(9_000)] {
            let message = brief(format!("before {input} after"));
            assert_eq!(message.chars().count(), "before  after".len() + SCREEN_LINE, "{message}");
            assert!(message.starts_with("before ") && message.ends_with(" after"), "{message}");
        }
        assert_eq!(brief(words).chars().count(), MAX_MESSAGE);
    }
}
