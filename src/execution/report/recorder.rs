//! Writes the trace to a file during the run, on its own thread.
//!
//! ```text
//! world --- entry ---> Recorder::record --- bounded ---> thread "trace file" ---> file
//! ```
//!
//! [`Recorder::record`] does not wait for the file. Entries that the file is too slow for are left
//! out, and [`Event::Missed`] takes their place. [`Recorder::finish`] says how many were lost.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};
use thiserror::Error;
use twinboard_messaging::os::private;
use twinboard_messaging::text::visible;

use super::format::Format;
use crate::trace::{Entry, Event};

/// At most this many entries wait to be written.
const WAITING: usize = 50_000;
/// No more entries are queued while packets with more bytes than this wait.
const WAITING_BYTES: usize = 64 << 20;
/// Written data stays in the buffer at most this long while no entries come.
const FLUSH_AFTER: Duration = Duration::from_millis(200);

/// Why a trace file is missing or incomplete.
#[derive(Debug, Error)]
pub enum RecordError {
    #[error("{} cannot be written: {why}", visible(path.display()))]
    Create { path: PathBuf, why: io::Error },
    #[error("{} cannot be written any further: {why}; it ends with entry {last}", visible(path.display()))]
    Write {
        path: PathBuf,
        /// The number of the last entry in the file.
        last: u64,
        why: io::Error,
    },
    #[error("{lost} entries came too fast for {} and are not in it", visible(path.display()))]
    Slow {
        path: PathBuf,
        /// The number of entries that are missing.
        lost: u64,
    },
}

/// A trace file that is being written.
#[derive(Debug)]
pub struct Recorder {
    path: PathBuf,
    sender: Sender<Arc<Entry>>,
    waiting_bytes: Arc<AtomicUsize>,
    gap: Option<Gap>,
    lost: u64,
    /// Whether `record` waits for the file.
    blocking: bool,
    thread: JoinHandle<Result<(), (u64, io::Error)>>,
}

/// The entries that were lost since the last one that was queued.
#[derive(Debug)]
struct Gap {
    count: u64,
    last: Arc<Entry>,
}

impl Gap {
    /// The entry that takes the place of the lost ones.
    fn entry(&self) -> Arc<Entry> {
        let event = Event::Missed { packets: self.count };
        Arc::new(Entry { number: self.last.number, at: self.last.at, event })
    }
}

impl Recorder {
    /// Creates the file, or overwrites it. If it is `blocking`, `record` waits while the file is
    /// slow: only for simulated time, which stands still meanwhile.
    ///
    /// # Errors
    /// When the file cannot be created, or the thread cannot be started.
    pub fn start(
        path: &Path,
        mut format: Box<dyn Format>,
        blocking: bool,
    ) -> Result<Self, RecordError> {
        let failed = |why| RecordError::Create { path: path.to_owned(), why };
        let mut file = BufWriter::new(private::create(path).map_err(failed)?);
        format.begin(&mut file).and_then(|()| file.flush()).map_err(failed)?;
        let (sender, entries) = bounded(WAITING);
        let waiting_bytes: Arc<AtomicUsize> = Arc::default();
        let waiting = Arc::clone(&waiting_bytes);
        let thread = thread::Builder::new()
            .name("trace file".to_owned())
            .spawn(move || write(&entries, &waiting, format.as_mut(), &mut file))
            .map_err(failed)?;
        let path = path.to_owned();
        Ok(Self { path, sender, waiting_bytes, gap: None, lost: 0, blocking, thread })
    }

    /// Queues the next entry.
    pub fn record(&mut self, entry: &Arc<Entry>) {
        if self.blocking {
            self.waiting_bytes.fetch_add(entry.event.size(), Ordering::Relaxed);
            if self.sender.send(Arc::clone(entry)).is_err() {
                tracing::debug!("the writer has ended; `finish` tells why");
            }
            return;
        }
        if let Some(gap) = &self.gap
            && self.send(&gap.entry())
        {
            self.gap = None;
        }
        if self.gap.is_some() || !self.send(entry) {
            self.lost += 1;
            let count = self.gap.take().map_or(0, |gap| gap.count);
            self.gap = Some(Gap { count: count + 1, last: Arc::clone(entry) });
        }
    }

    /// Queues an entry without waiting. Returns false if the queue is full.
    fn send(&self, entry: &Arc<Entry>) -> bool {
        let size = entry.event.size();
        if self.waiting_bytes.load(Ordering::Relaxed) > WAITING_BYTES {
            return false;
        }
        // Before sending, because the thread may subtract it before `try_send` returns.
        self.waiting_bytes.fetch_add(size, Ordering::Relaxed);
        match self.sender.try_send(Arc::clone(entry)) {
            // If the thread has ended, `finish` returns its error.
            Ok(()) | Err(TrySendError::Disconnected(_)) => true,
            Err(TrySendError::Full(_)) => {
                self.waiting_bytes.fetch_sub(size, Ordering::Relaxed);
                false
            }
        }
    }

    /// Waits until all queued entries are in the file.
    ///
    /// # Errors
    /// When writing failed, or entries were lost.
    pub fn finish(mut self) -> Result<(), RecordError> {
        if let Some(gap) = self.gap.take() {
            // This may wait. If the thread has ended, its error says more.
            if self.sender.send(gap.entry()).is_err() {
                tracing::debug!("the trace's file was closed before");
            }
        }
        drop(self.sender);
        let path = self.path;
        match self.thread.join() {
            Ok(Ok(())) if self.lost > 0 => Err(RecordError::Slow { path, lost: self.lost }),
            Ok(Ok(())) => Ok(()),
            Ok(Err((last, why))) => Err(RecordError::Write { path, last, why }),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }
}

/// The work of the thread. An error comes with the number of the last entry that was written.
fn write(
    entries: &Receiver<Arc<Entry>>,
    waiting_bytes: &AtomicUsize,
    format: &mut dyn Format,
    file: &mut BufWriter<File>,
) -> Result<(), (u64, io::Error)> {
    let mut last = 0;
    loop {
        let next = match entries.recv_timeout(FLUSH_AFTER) {
            Ok(entry) => entry,
            Err(error) => {
                file.flush().map_err(|why| (last, why))?;
                if error.is_disconnected() {
                    return Ok(());
                }
                continue;
            }
        };
        waiting_bytes.fetch_sub(next.event.size(), Ordering::Relaxed);
        format.entry(&next, file).map_err(|why| (last, why))?;
        last = next.number;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::report::fixtures;
    use crate::report::jsonl::{Header, Reader};

    /// Waits for the lock before it writes an entry.
    struct SlowFormat(Header, Arc<Mutex<()>>);

    impl Format for SlowFormat {
        fn begin(&mut self, to: &mut dyn Write) -> io::Result<()> {
            self.0.begin(to)
        }

        fn entry(&mut self, entry: &Entry, to: &mut dyn Write) -> io::Result<()> {
            let lock = self.1.lock().expect("no thread panicked with the lock");
            let written = self.0.entry(entry, to);
            drop(lock);
            written
        }
    }

    #[test]
    fn lost_entries_are_reported_where_they_are_missing() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("slow.jsonl");
        let gate = Arc::new(Mutex::new(()));
        let lines = Header::new("x", 0);
        let mut recorder =
            Recorder::start(&path, Box::new(SlowFormat(lines, Arc::clone(&gate))), false)
                .expect("a file");
        let entry = |number: u64| {
            let event = Event::Note("x".to_owned());
            Arc::new(Entry { number, at: fixtures::NOON, event })
        };
        let many = WAITING as u64 + 1_000;
        let lock = gate.lock().expect("free");
        (1..=many).for_each(|number| recorder.record(&entry(number)));
        drop(lock);
        let lost = recorder.lost;
        assert!((998..=1_000).contains(&lost), "{lost} entries were lost");
        let error = recorder.finish().expect_err("it is not whole").to_string();
        assert!(error.starts_with(&format!("{lost} entries came too fast for ")), "{error}");
        let file = std::fs::read(&path).expect("a file");
        let entries: Vec<_> = Reader::new(file.as_slice())
            .expect("a header")
            .map(|entry| entry.expect("one"))
            .collect();
        let end = entries.last().expect("some");
        assert_eq!((end.number, &end.event), (many, &Event::Missed { packets: lost }));
        assert_eq!(entries.len() as u64, many - lost + 1);
    }
}
