//! Splits one line of a `mosquitto.conf` into the name of its option and the words of its value:
//! `listener 1883 ::1` has the option `listener`, and the words `1883` and `::1`. Whether the value
//! fits the option is checked in `value.rs`.

use super::options::{self, ConfOption};
use super::value::whole_number;
use crate::conf::characters::MARK;
use crate::conf::error::Mistake;
use crate::conf::secrets::options::{Value, value_of};

/// A line with an option.
#[derive(Debug, Clone, Copy)]
pub struct Line<'a> {
    /// Counted from 1.
    pub number: usize,
    /// The first word of the line.
    pub option: &'a str,
    /// The rest of the line, without spaces around it.
    pub value: &'a str,
    /// The whole line, without spaces around it.
    pub text: &'a str,
}

impl<'a> Line<'a> {
    /// Splits a line into option and value. `None` for an empty line and for a comment, which must
    /// have its `#` in the first column.
    pub fn parse(number: usize, raw: &'a str) -> Option<Self> {
        let raw = raw.trim_start_matches(MARK);
        let text = raw.trim_end_matches('\r').trim_matches(' ');
        if raw.starts_with(['#', '\r']) || text.is_empty() {
            return None;
        }
        let (option, value) = text.split_once(' ').unwrap_or((text, ""));
        Some(Self { number, option, value: value.trim_start_matches(' '), text })
    }

    /// Whether it is `protocol text`, a value that mosquitto does not know.
    pub(crate) fn is_text_protocol(&self) -> bool {
        self.option == "protocol" && self.words().next() == Some("text")
    }

    /// Adds the file and the line to an error. Of a password, only the option's name is shown.
    pub(crate) fn mistake(&self, file: &str, error: Mistake) -> Mistake {
        let shown = if self.is_secret() { self.name() } else { self.text };
        let file = file.to_owned();
        let text = shown.split('\r').next().unwrap_or_default().to_owned();
        Mistake { file, line: Some(self.number), text, ..error }
    }

    /// The option's name, safe to show. In `password=abc`, the first word includes the secret, so
    /// the name ends at the first character that no option has.
    pub(crate) fn name(&self) -> &'a str {
        let mut parts = self.text.split(|c: char| !(c.is_alphanumeric() || "_.-".contains(c)));
        parts.find(|part| !part.is_empty()).unwrap_or(self.option)
    }

    /// The option that the line has, or the one that a mistyped name may mean.
    pub(crate) fn meant_option(&self) -> Option<&'static ConfOption> {
        options::find(self.name()).or_else(|| options::find(options::similar(self.name())?))
    }

    /// Whether messages must not show the value. A mistyped name has a secret value, too.
    pub(crate) fn is_secret(&self) -> bool {
        self.meant_option().is_some_and(|option| value_of(option, self.value) == Value::Secret)
    }

    /// Whether this is a `listener` on a Unix socket, which has 0 in place of a port.
    pub fn is_for_socket(&self) -> bool {
        self.option == "listener" && self.words().next() == Some("0")
    }

    /// The words of the value, up to one that begins a comment with `#`.
    pub fn words(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.all_words().take_while(|word| !word.starts_with('#'))
    }

    /// The words of the value, including those of a comment. As in mosquitto, only spaces separate
    /// words.
    pub(super) fn all_words(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.value.split(' ').filter(|word| !word.is_empty())
    }

    /// Whether the value is true.
    pub(super) fn flag(&self) -> bool {
        matches!(self.words().next(), Some("true" | "1"))
    }

    /// The value as a number; none if the type has no such number, as for the limit -1.
    pub(super) fn optional_number<T: TryFrom<i64>>(&self) -> Option<T> {
        T::try_from(whole_number(self.words().next()?)?).ok()
    }

    /// The value as a number of clients. 0 and less mean no limit.
    /// [mosquitto 2.1.2, `src/net.c`, `src/handle_connect.c`]
    pub(super) fn limit(&self) -> Option<usize> {
        self.optional_number().filter(|most| *most > 0)
    }

    /// The value as a number, or 0 if the type has no such number.
    pub(super) fn number<T: TryFrom<i64> + Default>(&self) -> T {
        self.optional_number().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split() {
        let check = |raw: &str, expected: Option<(&str, &str)>| {
            let line = Line::parse(1, raw);
            assert_eq!(line.map(|line| (line.option, line.value)), expected, "{raw:?}");
        };
        check("", None);
        check("   ", None);
        check("# listener", None);
        check("#", None);
        check("\r", None);
        check("listener 1883", Some(("listener", "1883")));
        check("  listener   1883 \r", Some(("listener", "1883")));
        check("persistence_location /a b/", Some(("persistence_location", "/a b/")));
        check("topic # in", Some(("topic", "# in")));
        check("listener", Some(("listener", "")));
        check(" # indented", Some(("#", "indented")));
    }

    #[test]
    fn numbers_are_read_as_in_c() {
        let check =
            |word: &str, expected: Option<i64>| assert_eq!(whole_number(word), expected, "{word}");
        check("0", Some(0));
        check("12", Some(12));
        check("-1", Some(-1));
        check("+7", Some(7));
        check("0x10", Some(16));
        check("010", Some(8));
        check("09", None);
        check("", None);
        check("-", None);
        check("--1", None);
        check("1.5", None);
        check("1k", None);
    }
}
