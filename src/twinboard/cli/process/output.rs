//! Standard output and standard error. All commands print through this file, so no control
//! character in a user's text reaches the terminal. `tests/integration/tidy.rs` refuses `println!`
//! and its relatives elsewhere.
//!
//! | what is printed | use |
//! | --- | --- |
//! | one line; a line break in it is escaped | [`outln!`], [`errln!`] |
//! | lines that `report` or a `Mistake` has made | [`out_lines`], [`err_lines`], [`Escaping`] |
//! | JSON, XML or HTML, unchanged | [`out_data`], [`data`] |

use std::fmt::{self, Display};
use std::io::{self, ErrorKind, Stderr, Stdout, Write};

use clap::error::ContextValue;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::fmt::format::{FormatFields, debug_fn};
use twinboard_configuration::conf::{ConfError, Mistake};
use twinboard_execution::run::spec::RunSpecError;
use twinboard_messaging::text::{brief, visible, visible_lines};

/// Prints exactly one line to standard output. The arguments are those of `println!`.
macro_rules! outln {
    () => { outln!("") };
    ($($format:tt)+) => {
        $crate::cli::process::output::out_lines(twinboard_messaging::text::visible(format_args!($($format)+)) + "\n")
    };
}

/// Prints exactly one line to standard error.
macro_rules! errln {
    () => { errln!("") };
    ($($format:tt)+) => {
        $crate::cli::process::output::err_lines(twinboard_messaging::text::visible(format_args!($($format)+)) + "\n")
    };
}

pub(in crate::cli) use {errln, outln};

/// Escapes all control characters except line breaks and tabs. Each write must be whole UTF-8, so
/// use `Escaping(BufWriter)`: a buffer on the outside could split a character.
pub(crate) struct Escaping<W>(pub W);

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(visible_lines(String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Standard output without escaping, for formats that programs read.
pub(crate) fn data() -> Stdout {
    io::stdout()
}

pub(crate) fn stdout() -> Escaping<Stdout> {
    Escaping(io::stdout())
}

pub(crate) fn stderr() -> Escaping<Stderr> {
    Escaping(io::stderr())
}

/// Prints unchanged. If the reader of a pipe has ended, as `head` does, the command goes on to its
/// exit status. Other errors end the process, because its result would be missing.
pub(crate) fn out_data(text: &str) {
    out_bytes(text.as_bytes());
}

/// Prints bytes unchanged, and handles errors like [`out_data`].
pub(crate) fn out_bytes(bytes: &[u8]) {
    out_to_reader(bytes);
}

/// Prints bytes unchanged. Returns false if the reader of a pipe has ended.
pub(crate) fn out_to_reader(bytes: &[u8]) -> bool {
    match data().write_all(bytes) {
        Ok(()) => true,
        Err(error) if error.kind() == ErrorKind::BrokenPipe => false,
        Err(error) => {
            errln!("twinboard: standard output cannot be written: {error}");
            std::process::exit(1);
        }
    }
}

/// Prints whole lines to standard output.
pub(crate) fn out_lines(lines: impl Display) {
    out_data(&visible_lines(lines));
}

/// Prints whole lines to standard error. There is no other place to report that this fails.
pub(crate) fn err_lines(lines: impl Display) {
    let _unwritten = stderr().write_all(lines.to_string().as_bytes());
}

/// Prints a mistake or a note about a file, with its line and its help.
pub(crate) fn mistake(mistake: &Mistake) {
    err_lines(format_args!("{mistake}\n"));
}

/// Prints the error that ends the program.
pub(crate) fn error(error: &anyhow::Error) {
    let causes = error.chain().map(|cause| {
        // Mistakes in files are formatted already, in several lines.
        let is_scenario_error = matches!(cause.downcast_ref(), Some(RunSpecError::Scenario(_)));
        if is_scenario_error || cause.is::<ConfError>() {
            cause.to_string()
        } else if cause.source().is_some() {
            brief(cause)
        } else {
            indented(&cause.to_string())
        }
    });
    err_lines(format_args!("twinboard: {}\n", causes.collect::<Vec<_>>().join(": ")));
}

/// Formats a message whose line breaks may be Twinboard's or a user's. Further lines are indented,
/// so that none of them looks like a message of its own.
pub(crate) fn indented(message: &str) -> String {
    message.lines().map(brief).collect::<Vec<_>>().join("\n    ")
}

/// Ends the process with the help, the version, or what is wrong in the command line.
pub(crate) fn exit_with(error: &clap::Error) -> ! {
    // clap quotes a wrong argument as it is. Find one that must be escaped or shortened.
    let mut quoted = error.context().filter_map(|(_, value)| match value {
        ContextValue::String(value) => Some((value, brief(format_args!("`{value}`")))),
        _ => None,
    });
    let Some((value, shown)) = quoted.find(|(value, shown)| *shown != format!("`{value}`")) else {
        error.exit()
    };
    let message = error.render().ansi().to_string().replace(value, shown.trim_matches('`'));
    let message = clap::builder::StyledStr::from(message).to_string();
    err_lines(indented(&message) + "\n");
    std::process::exit(error.exit_code());
}

/// Formats the fields of `tracing`, so that each event is one line.
pub(crate) fn log_fields() -> impl for<'a> FormatFields<'a> + Send + Sync + 'static {
    debug_fn(|line, field, value: &dyn fmt::Debug| {
        let value = visible(format_args!("{value:?}"));
        if field.name() == "message" {
            write!(line, "{value}")
        } else {
            write!(line, "{field}={value}")
        }
    })
    .delimited(" ")
}

/// As [`out_lines`], but a terminal gets long lines wrapped, with a hanging indent.
pub(crate) fn out_wrapped(text: &str) {
    out_lines(wrapped(text, super::terminal::width()));
}

/// The same for standard error.
pub(crate) fn err_wrapped(text: &str) {
    err_lines(wrapped(text, super::terminal::width_of(&io::stderr())));
}

/// A row of a table continues below its last column, if that begins in the left half of the screen.
/// Otherwise, it breaks between two cells.
pub(crate) fn wrapped(text: &str, width: Option<usize>) -> String {
    let Some(width) = width else { return text.to_owned() };
    let lines = text.lines().map(|line| {
        let indent = line.len() - line.trim_start_matches(' ').len();
        let gaps = line.match_indices("  ").map(|(at, _)| at).filter(|at| *at > indent);
        if line.len() > width
            && let Some(gap) = gaps.filter(|at| (width / 2..=width).contains(at)).last()
        {
            let (cells, rest) = line.split_at(gap);
            return format!("{}\n{:indent$}  {}\n", cells.trim_end(), "", rest.trim_start());
        }
        let column =
            line.rfind("  ").map(|at| at + 2).filter(|at| (indent + 1..=width / 2).contains(at));
        let (start, words) = line.split_at(column.unwrap_or(indent));
        let hanging = column.unwrap_or(indent + 2);
        let parts = twinboard_messaging::text::wrapped(words, width.saturating_sub(hanging));
        format!("{start}{}\n", parts.join(&format!("\n{:hanging$}", "")))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    #[test]
    fn a_long_line_continues_with_its_indent_or_below_its_last_column() {
        let wrapped = |text| super::wrapped(text, Some(26));
        assert_eq!(
            wrapped("  hub  1883  yes  yes  no password"),
            "  hub  1883  yes  yes\n    no password\n"
        );
        assert_eq!(
            wrapped("    fix: write `topic a out 1` here"),
            "    fix: write\n      `topic a out 1` here\n"
        );
        assert_eq!(
            wrapped("  ok  reset  it is back after 1 s"),
            "  ok  reset  it is back\n             after 1 s\n"
        );
    }

    #[test]
    fn an_event_of_the_log_is_one_line() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let log = tracing_subscriber::fmt().with_ansi(false).fmt_fields(super::log_fields());
        let log = log.with_writer(Arc::new(file.reopen().expect("a file"))).finish();
        tracing::subscriber::with_default(log, || tracing::warn!(client = %"a\n\u{1b}", "b\nc"));
        let text = std::fs::read_to_string(file.path()).expect("written");
        assert!(text.trim_end().ends_with(r"b\nc client=a\n\u{1b}"), "{text:?}");
    }
}
