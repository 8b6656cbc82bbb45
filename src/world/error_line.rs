//! Finds the line of an error in a program's output. It is only shown: no result depends on it.

use crate::text::{shortened, visible};

const MAX_CHARS: usize = 300;
/// An error is looked for in so many last lines. A stack trace of Java or Go can be long.
const MAX_LINES: usize = 100;

/// The last line that names an error. Stack traces are indented, and npm adds its own errors.
pub(crate) fn error_line(output: &str) -> Option<String> {
    const WORDS: [&str; 4] = ["error", "exception", "panic", "fatal"];
    let lines: Vec<_> =
        output.lines().rev().take(MAX_LINES).filter(|line| !line.is_empty()).collect();
    let is_indented = |line: &&str| line.starts_with([' ', '\t']);
    let found = lines.iter().enumerate().find(|(index, line)| {
        let before = lines[index + 1..].iter().find(|line| !is_indented(line));
        // Python and Rust have the error in a line of its own, after a heading.
        let has_heading = before.is_some_and(|own| {
            own.starts_with("Traceback") || own.contains(" panicked at ") && own.ends_with(':')
        });
        let is_named = WORDS.iter().any(|word| line.to_ascii_lowercase().contains(word));
        !is_indented(line)
            && !line.starts_with("npm ")
            && !line.starts_with("Emitted 'error'")
            && (has_heading || is_named)
    });
    found.map(|(_, line)| visible(shortened(line, MAX_CHARS)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_error_is_found_between_the_lines_that_a_runtime_adds() {
        for (before, error, after) in [
            (
                "Exception in thread 1:\nTraceback (most recent call last):\n  File \"a.py\"\n",
                "socket.timeout: timed out",
                "\nbye",
            ),
            (
                "  throw er;\n\n",
                "SyntaxError: Unexpected end",
                "\n    at onError (a.js:1)\n\nNode.js v20.2\nnpm error code 1",
            ),
            (
                "",
                "panic: nil map",
                "\n\ngoroutine 1 [running]:\nmain.main()\n\ta.go:5\nexit status 2",
            ),
            (
                "",
                "Exception in thread \"main\" a.B: lost",
                "\r\n\tat a.ExceptionHelper.run(A.java:3)\r\n",
            ),
            (
                "thread 'main' panicked at a.rs:2:5:\n",
                "no broker",
                "\nnote: run with `RUST_BACKTRACE=1`",
            ),
        ] {
            assert_eq!(
                super::error_line(&format!("{before}{error}{after}")).as_deref(),
                Some(error)
            );
        }
        assert_eq!(super::error_line("connected\n21 °C\n"), None);
    }
}
