//! Collects the errors with a stack trace that the program under test prints, and notes when each
//! appeared. So a report can show the exception that belongs to a failed trial.
//!
//! Twinboard keeps only the end of a program's output, so that is read again whenever it has grown.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::Library;
use crate::world::lab_view::CommandView;
use crate::world::printed_error::{ErrorKind, PrintedError, printed_errors};

/// Beyond this number, the oldest errors are forgotten.
const MAX_TRACEBACKS: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Tracebacks {
    /// The number of lines that have been read.
    lines: usize,
    /// The errors by the numbers of their lines, each with the time when it was first seen.
    all: BTreeMap<usize, (Duration, PrintedError)>,
    /// The MQTT library that the stack traces lead through.
    pub library: Option<Library>,
}

impl Tracebacks {
    pub(super) fn read(&mut self, program: &CommandView, now: Duration) {
        if program.line_breaks == self.lines {
            return;
        }
        self.lines = program.line_breaks;
        let Some((whole_lines, _)) = program.output.rsplit_once('\n') else { return };
        self.library = self.library.max(Library::in_output(whole_lines));
        let first_line = self.lines.saturating_sub(whole_lines.split('\n').count());
        let oldest = self.all.keys().next().copied().unwrap_or_default();
        for error in printed_errors(whole_lines) {
            let line = first_line + error.line;
            if let Some((_, recorded)) = self.all.get_mut(&line) {
                // Its frames may come later than its message.
                recorded.place = recorded.place.take().or(error.place);
            } else if error.kind > ErrorKind::Line && line >= oldest {
                self.all.insert(line, (now, error));
            }
        }
        while self.all.len() > MAX_TRACEBACKS {
            self.all.pop_first();
        }
    }

    /// The most serious error that appeared in `time`, which excludes its start and includes its
    /// end. Of equally serious errors, the first is chosen.
    ///
    /// A caught error is routine, and does not count, if the program has also printed it earlier in
    /// the `calm` times, when nothing failed.
    pub(super) fn worst(
        &self,
        time: &Range<Duration>,
        calm: &[Range<Duration>],
    ) -> Option<&PrintedError> {
        let is_calm =
            |at: &Duration| *at <= time.start && calm.iter().any(|calm| calm.contains(at));
        let routine: Vec<_> =
            self.all.values().filter(|(at, _)| is_calm(at)).map(|(_, error)| error).collect();
        let errors = self
            .all
            .values()
            .filter(|(at, _)| time.start < *at && *at <= time.end)
            .map(|(_, error)| error);
        errors
            .filter(|error| {
                error.kind > ErrorKind::Traceback
                    || !routine.iter().any(|usual| usual.is_like(error))
            })
            .min_by_key(|error| Reverse(error.kind))
    }

    /// The last error that has ended a network thread, with its time.
    pub(super) fn last_of_network_thread(&self) -> Option<&(Duration, PrintedError)> {
        self.all.values().rfind(|(_, error)| error.kind == ErrorKind::EndedNetworkThread)
    }
}
