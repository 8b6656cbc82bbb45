//! Finds the errors in the output of a user's program, so that reports and `twinboard test` can
//! quote one line instead of a whole stack trace: `KeyError: 1 (at lamp.py:31)`.
//!
//! It knows the stack traces of Python, Node.js, Java, .NET, Go and Rust. It judges nothing: a
//! program may print an error and go on.

use std::fmt;

use twinboard_messaging::text::{brief, shortened};

/// The message of an error is shortened to this many characters.
const MAX_CHARS: usize = 300;
/// The last error is looked for in this many last lines. A stack trace of Java or Go can be long.
const MAX_LINES: usize = 100;
/// The message before a stack trace may have this many lines.
const MAX_MESSAGE_LINES: usize = 5;
/// A line with one of these words names an error.
const ERROR_WORDS: [&str; 4] = ["error", "exception", "panic", "fatal"];
/// npm, Node.js and Go add lines with these beginnings to the program's error.
const RUNTIME_REMARKS: [&str; 3] = ["npm ", "Emitted 'error'", "panic("];
/// A frame with one of these parts is in a runtime or in an MQTT library.
const RUNTIME_PARTS: [&str; 15] = [
    "/paho/mqtt/",
    "at org.eclipse.paho.",
    "/aiomqtt/",
    "/node_modules/mqtt",
    "<frozen ",
    "node:",
    "at java.",
    "at jdk.",
    "at sun.",
    "at com.hivemq.",
    "at io.netty.",
    "/src/runtime/",
    "/rustc/",
    "/lib/python",
    "/Lib/",
];
/// A frame with one of these parts is in an installed package, which may be the program itself.
const PACKAGE_PARTS: [&str; 5] =
    ["/site-packages/", "/dist-packages/", "/node_modules/", "/pkg/mod/", "/.cargo/"];

/// An error that a program has printed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrintedError {
    /// The index of its line in the output.
    pub line: usize,
    pub message: String,
    /// The innermost frame in the program's own code, as `lamp.py:31`; `None` if the output shows
    /// no such frame.
    pub place: Option<String>,
    pub kind: ErrorKind,
}

/// How an error was printed, from the least to the most telling.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorKind {
    /// A line without a stack trace.
    Line,
    /// An error with a stack trace. The program may have caught it.
    Traceback,
    /// An uncaught error, which has ended a thread.
    EndedThread,
    /// An uncaught error that has ended the thread with the network loop of paho for Python.
    EndedNetworkThread,
}

impl PrintedError {
    /// Whether the two errors differ at most in their numbers, such as the time of a log line.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let words =
            |error: &Self| error.message.replace(|letter: char| !letter.is_alphabetic(), "");
        self.place == other.place && words(self) == words(other)
    }
}

impl fmt::Display for PrintedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.place.as_ref().map_or(Ok(()), |place| write!(f, " (at {place})"))
    }
}

/// The last error, if it is near the end of the output.
pub(crate) fn last_error(output: &str) -> Option<PrintedError> {
    let lines = output.lines().count();
    printed_errors(output).pop().filter(|error| error.line + MAX_LINES >= lines)
}

/// All errors, in their order.
pub(crate) fn printed_errors(output: &str) -> Vec<PrintedError> {
    let mut scanner = ErrorScanner::default();
    for (index, line) in output.lines().enumerate() {
        let line = without_colours(line);
        // Python has a margin before the tracebacks of an exception group.
        let line = line.trim_start().strip_prefix("| ").unwrap_or(&line).trim_end();
        if !line.is_empty() && !scanner.read_python(index, line) {
            scanner.read_other(index, line);
        }
    }
    scanner.errors
}

/// Collects the errors of an output line by line, and remembers the stack trace that it is in.
#[derive(Default)]
struct ErrorScanner {
    errors: Vec<PrintedError>,
    /// Python has said that the next traceback ends a thread.
    ends_thread: bool,
    /// The frames of a Python traceback whose error has not come yet, outermost first.
    python_frames: Option<Vec<String>>,
    /// The place of a Rust panic, whose message is the next line.
    panic_place: Option<String>,
    /// The last line that is not indented, with its index.
    heading: Option<(usize, String)>,
}

impl ErrorScanner {
    fn add(&mut self, line: usize, message: &str, place: Option<String>, kind: ErrorKind) {
        let message = shortened(&brief(message), MAX_CHARS);
        self.errors.push(PrintedError { line, message, place, kind });
    }

    /// Returns whether the line is part of a Python traceback, which has its frames before its
    /// error.
    fn read_python(&mut self, index: usize, line: &str) -> bool {
        if line.starts_with("Exception in thread ") && line.ends_with(':') {
            self.ends_thread = true;
        } else if line.ends_with("Traceback (most recent call last):") {
            self.python_frames = Some(Vec::new());
        } else if line.starts_with("During handling of the above")
            || line.starts_with("The above exception was")
        {
            self.ends_thread =
                self.errors.last().is_some_and(|cause| cause.kind >= ErrorKind::EndedThread);
        } else if let Some(frames) = &mut self.python_frames {
            if line.trim_start().starts_with("File \"") {
                frames.push(line.trim_start().replace('\\', "/"));
            } else if is_launcher_of_pip(frames, line) {
                frames.clear();
            } else if is_python_exception(line) {
                let frames = std::mem::take(frames);
                self.end_python_traceback(index, line, &frames);
            }
        } else {
            return false;
        }
        true
    }

    /// Adds the error of a Python traceback, whose last line is `message`.
    fn end_python_traceback(&mut self, index: usize, message: &str, frames: &[String]) {
        let is_network_loop = |frame: &String| {
            frame.contains("/paho/mqtt/client.py\"") && frame.ends_with(" in loop_forever")
        };
        let kind = if !self.ends_thread {
            ErrorKind::Traceback
        } else if frames.iter().any(is_network_loop) {
            ErrorKind::EndedNetworkThread
        } else {
            ErrorKind::EndedThread
        };
        let innermost = frames.iter().rev().min_by_key(|frame| FrameOwner::of(frame));
        let frame = innermost.filter(|frame| FrameOwner::of(frame) != FrameOwner::Runtime);
        self.add(index, message, frame.and_then(|frame| python_place(frame)), kind);
        self.python_frames = None;
        self.ends_thread = false;
    }

    /// Reads a line that is not part of a Python traceback. The other runtimes print their frames
    /// after the error, indented and innermost first.
    fn read_other(&mut self, index: usize, line: &str) {
        if line.starts_with([' ', '\t']) {
            self.read_frame(&line.trim_start().replace('\\', "/"));
        } else if let Some(place) = self.panic_place.take() {
            self.add(index, line, Some(place), ErrorKind::Traceback);
        } else if let Some((_, place)) =
            line.strip_suffix(':').and_then(|line| line.split_once(" panicked at "))
        {
            self.panic_place = place_in(&place.replace('\\', "/"));
        } else if !RUNTIME_REMARKS.iter().any(|start| line.starts_with(start)) {
            self.heading = Some((index, line.to_owned()));
            let lowercase = line.to_ascii_lowercase();
            if line.starts_with("Exception in thread \"") {
                self.add(index, line, None, ErrorKind::EndedThread);
            } else if ERROR_WORDS.iter().any(|word| lowercase.contains(word)) {
                self.add(index, line, None, ErrorKind::Line);
            }
        }
    }

    /// Reads an indented line. If it is a stack frame, it belongs to the last error, or makes an
    /// error of the heading above it.
    fn read_frame(&mut self, frame: &str) {
        let is_go = frame.contains(".go:");
        if !is_go && !frame.starts_with("at ") {
            return;
        }
        let Some(place) = place_in(frame) else { return };
        let Some((index, heading)) = self.heading.clone() else { return };
        // Go has the name of a function before each frame.
        let has_error =
            self.errors.last().is_some_and(|error| is_go || index < error.line + MAX_MESSAGE_LINES);
        if !has_error && !is_go {
            self.add(index, &heading, None, ErrorKind::Traceback);
        }
        let Some(error) = self.errors.last_mut() else { return };
        error.kind = error.kind.max(ErrorKind::Traceback);
        if error.place.is_none() && FrameOwner::of(frame) == FrameOwner::Program {
            error.place = Some(place);
        }
    }
}

/// Whose code a stack frame is in, from the most to the least useful for the user.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FrameOwner {
    Program,
    Package,
    Runtime,
}

impl FrameOwner {
    fn of(frame: &str) -> Self {
        // The packages of Python are inside the folder of its runtime.
        let package = PACKAGE_PARTS.iter().find_map(|part| frame.find(part));
        if RUNTIME_PARTS.iter().any(|part| frame[package.unwrap_or(0)..].contains(part)) {
            Self::Runtime
        } else if package.is_some() {
            Self::Package
        } else {
            Self::Program
        }
    }
}

/// Whether the only frame so far, with this line of `code`, is the script that pip writes to start
/// an installed program. The program's own frames follow, in `site-packages`.
fn is_launcher_of_pip(frames: &[String], code: &str) -> bool {
    let [frame] = frames else { return false };
    (frame.contains("bin/") || frame.contains("/Scripts/"))
        && code.trim_start().starts_with("sys.exit(")
}

/// Whether a line begins with the name of an exception. Another thread may print into the middle of
/// a traceback.
fn is_python_exception(line: &str) -> bool {
    let name = line.split_once(':').map_or(line, |(name, _)| name);
    let is_name = !name.contains([' ', '\t']) && name.contains(char::is_lowercase);
    is_name && (name.starts_with(char::is_uppercase) || name.contains('.') || line.contains(": "))
}

/// `lamp.py:31` for `File "/app/lamp.py", line 31, in on_message`.
fn python_place(frame: &str) -> Option<String> {
    let (path, rest) = frame.strip_prefix("File \"")?.split_once("\", line ")?;
    Some(brief(format!("{}:{}", path.rsplit('/').next()?, rest.split(',').next()?)))
}

/// `lamp.js:31` for `at run (/app/lamp.js:31:7)`, and the like. A time of day is not a place.
fn place_in(frame: &str) -> Option<String> {
    let last = frame.rsplit(['/', '(']).next()?;
    let (before, after) = last.split_once(':')?;
    let number =
        after.trim_start_matches("line ").split(|letter: char| !letter.is_ascii_digit()).next()?;
    let file = before.rsplit(' ').next()?;
    if number.is_empty() || file.parse::<u8>().is_ok() {
        return None;
    }
    Some(brief(format!("{file}:{number}")))
}

/// Removes the control sequences with which a logger colours its lines. [ECMA-48, section 5.4]
fn without_colours(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain +=
            part.split_once(|letter| ('@'..='~').contains(&letter)).map_or("", |(_, text)| text);
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(last_error(&format!("{before}{error}{after}")).expect(error).message, error);
        }
        assert_eq!(last_error("connected\n21 °C\n  at 12:30\n"), None);
    }

    #[test]
    fn the_place_is_not_in_the_script_with_which_pip_starts_a_program() {
        for (code, place) in [("sys.exit(main())", "main.py:7"), ("lamp.run()", "lamp:8")] {
            let output = format!(
                "Traceback (most recent call last):\n  \
                 File \"/v/bin/lamp\", line 8, in <module>\n    {code}\n  \
                 File \"/v/lib/python3.11/site-packages/lamp/main.py\", line 7, in run\n    a[1]\n\
                 KeyError: 1"
            );
            assert_eq!(last_error(&output).expect(code).place.as_deref(), Some(place));
        }
    }

    /// The forms are those of Python 3.11, Node.js 20, Java 17, .NET, Go and Rust.
    #[test]
    fn the_place_is_the_innermost_frame_of_the_program() {
        let python = |frames: &[&str]| -> String {
            let frames: Vec<_> =
                frames.iter().map(|frame| format!("  File {frame}\n    code()\n")).collect();
            format!("Traceback (most recent call last):\n{}", frames.concat())
        };
        let network_loop =
            r#""/v/lib/python3.11/site-packages/paho/mqtt/client.py", line 2297, in loop_forever"#;
        let callback = r#""/home/paho-demo/lamp.py", line 31, in on_message"#;
        let json = r#""/usr/lib/python3.11/json/decoder.py", line 355, in raw_decode"#;
        let installed = r#""C:\Python\Lib\site-packages\lamp\main.py", line 7, in run"#;
        let thread = "Exception in thread paho-mqtt-client-a:\n";
        let chain = "\nDuring handling of the above exception, another exception occurred:\n\n";
        let in_loop = python(&[network_loop, callback, json]);
        for (output, expected, kind) in [
            (
                format!("{thread}{in_loop}ERROR: no news\ntick\nKeyError: 1"),
                "KeyError: 1 (at lamp.py:31)",
                ErrorKind::EndedNetworkThread,
            ),
            (
                format!("{thread}{}KeyError: 0\n{chain}{in_loop}queue.Full", python(&[callback])),
                "queue.Full (at lamp.py:31)",
                ErrorKind::EndedNetworkThread,
            ),
            (
                format!("{thread}{}TypeError: 3", python(&[network_loop])),
                "TypeError: 3",
                ErrorKind::EndedNetworkThread,
            ),
            (
                format!("{thread}{}KeyError: 1", python(&[installed, json])),
                "KeyError: 1 (at main.py:7)",
                ErrorKind::EndedThread,
            ),
            (
                format!("ERROR:root:again\n{in_loop}KeyError: 1"),
                "KeyError: 1 (at lamp.py:31)",
                ErrorKind::Traceback,
            ),
            (
                format!("{in_loop}KeyError: 1").replace('\n', "\n    | "),
                "KeyError: 1 (at lamp.py:31)",
                ErrorKind::Traceback,
            ),
            (
                "SyntaxError: no\n    at JSON.parse (<anonymous>)\n    \
                 at f (/a/node_modules/x/y.js:1:2)\n    at C:\\a\\lamp.js:4:40\n    \
                 at g (/a/b.js:1:1)"
                    .to_owned(),
                "SyntaxError: no (at lamp.js:4)",
                ErrorKind::Traceback,
            ),
            (
                "Exception in thread \"t\" a.B: x\n\t\
                 at java.base/java.lang.Integer.parseInt(Integer.java:668)\n\t\
                 at Lamp.run(Lamp.java:3)"
                    .to_owned(),
                "Exception in thread \"t\" a.B: x (at Lamp.java:3)",
                ErrorKind::EndedThread,
            ),
            (
                "System.FormatException: x\n   at Lamp.Run() in /a/Lamp.cs:line 12".to_owned(),
                "System.FormatException: x (at Lamp.cs:12)",
                ErrorKind::Traceback,
            ),
            (
                "panic: x\n\ngoroutine 1 [running]:\npanic({0x1})\n\t\
                 /go/src/runtime/panic.go:7 +0x1\n\
                 main.main()\n\t/a/main.go:5 +0x1d"
                    .to_owned(),
                "panic: x (at main.go:5)",
                ErrorKind::Traceback,
            ),
            (
                "thread 'main' panicked at src/a.rs:2:5:\nno broker".to_owned(),
                "no broker (at a.rs:2)",
                ErrorKind::Traceback,
            ),
            ("\u{1b}[1;31mERROR\u{1b}[0m no news".to_owned(), "ERROR no news", ErrorKind::Line),
        ] {
            let error = last_error(&output).expect(expected);
            assert_eq!((&*error.to_string(), error.kind), (expected, kind), "{output}");
        }
    }
}
