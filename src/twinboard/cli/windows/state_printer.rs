//! Prints the states of `twinboard --program` in a thread of its own. A script that does not read
//! them must not hold up the input, or the program would confirm old states.

use std::thread;

use anyhow::Context;
use crossbeam_channel::{Receiver, Sender, bounded};

use crate::cli::process::output::{self, errln};

/// Beyond this many unprinted lines, the oldest one is dropped. Each line has all states.
const MAX_WAITING: usize = 1_000;

pub(super) struct StatePrinter {
    lines: Sender<String>,
    waiting: Receiver<String>,
    has_dropped: bool,
}

impl StatePrinter {
    /// Starts the thread, which ends when the printer is dropped.
    pub(super) fn start() -> anyhow::Result<Self> {
        let (lines, waiting) = bounded(MAX_WAITING);
        let to_print = waiting.clone();
        let thread = thread::Builder::new().name("standard output".to_owned());
        thread.spawn(move || print_all(&to_print)).context("a thread cannot be started")?;
        Ok(Self { lines, waiting, has_dropped: false })
    }

    pub(super) fn print(&mut self, line: String) {
        if self.lines.is_full() && self.waiting.try_recv().is_ok() && !self.has_dropped {
            self.has_dropped = true;
            errln!("warning: the reader of the output is too slow, so old lines are left out.");
        }
        self.lines.send(line).expect("the printer has a receiver");
    }
}

fn print_all(lines: &Receiver<String>) {
    let mut has_reader = true;
    for line in lines {
        if has_reader && !output::out_to_reader(format!("{line}\n").as_bytes()) {
            has_reader = false;
            errln!(
                "twinboard: the reader of the output has ended, so the states are no longer printed"
            );
        }
    }
}
