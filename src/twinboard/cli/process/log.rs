//! The log of `twinboard broker`, with the options of its conf file.
//!
//! A repeated problem is logged once, and after that only counted. Otherwise, a few subscribers
//! that do not read would fill the disk.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::net::SocketAddr;

use anyhow::Context;
use time::format_description::parse_strftime_owned;
use time::{OffsetDateTime, UtcOffset};
use twinboard_configuration::conf::mosquitto::LogOptions;
use twinboard_configuration::conf::mosquitto::log::{Destination, LogType};
use twinboard_messaging::broker::Event;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::os::private;
use twinboard_messaging::text::{visible, visible_lines};

use super::output::{self, errln};

/// Writes the log lines of the enabled types to all destinations.
pub(crate) struct Log {
    pub options: LogOptions,
    all_types: bool,
    files: Vec<File>,
    /// The offset of local time.
    offset: UtcOffset,
    /// The problems since the last summary, and how often each was repeated.
    repeated: BTreeMap<Problem, u64>,
}

/// A problem that is logged only once between two summaries.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    Dropped(ClientId, DropReason),
    Refused(Option<ClientId>, String),
}

impl Log {
    /// Opens the log; `all_types` overrides the types in `options`.
    /// If a file cannot be written, the log goes to standard error.
    pub(crate) fn open(mut options: LogOptions, all_types: bool, offset: UtcOffset) -> Self {
        let files = open_files(&options).unwrap_or_else(|error| {
            errln!("{error:#}: the log goes to standard error");
            options.destinations = vec![Destination::Stderr];
            Vec::new()
        });
        Self { options, all_types, files, offset, repeated: BTreeMap::new() }
    }

    /// Opens the files again, because log rotation may have renamed them, and uses new options.
    /// After an error, the log is as before.
    pub(crate) fn reopen(&mut self, options: LogOptions) -> anyhow::Result<()> {
        self.files = open_files(&options)?;
        self.options = options;
        Ok(())
    }

    pub(crate) fn is_enabled(&self, kind: LogType) -> bool {
        self.all_types || self.options.types.contains(&kind)
    }

    /// Writes a line. Write errors are ignored, because there is no other place to report them: the
    /// terminal may be closed, or the disk full.
    pub(crate) fn line(&mut self, kind: LogType, text: &str) {
        if !self.is_enabled(kind) {
            return;
        }
        // Further lines are indented, so that none looks like an entry of its own.
        let text = visible_lines(text).replace('\n', "\n    ");
        let line = if self.options.timestamp {
            format!("{}: {text}\n", self.time())
        } else {
            format!("{text}\n")
        };
        for destination in &self.options.destinations {
            let _unwritten = match destination {
                Destination::Stdout => output::stdout().write_all(line.as_bytes()).err(),
                Destination::Stderr => output::stderr().write_all(line.as_bytes()).err(),
                Destination::File(_) => None,
            };
        }
        for file in &mut self.files {
            let _unwritten = file.write_all(line.as_bytes()).err();
        }
    }

    /// The time for a line: by `log_timestamp_format`, or in seconds since 1970, like mosquitto.
    fn time(&self) -> String {
        let now = OffsetDateTime::now_utc();
        let format = self.options.timestamp_format.as_deref();
        let format = format.and_then(|format| parse_strftime_owned(format).ok());
        let text = format.and_then(|format| now.to_offset(self.offset).format(&format).ok());
        text.unwrap_or_else(|| now.unix_timestamp().to_string())
    }

    /// Writes a broker's event; `from` is the address of the client that caused it.
    pub(crate) fn event(&mut self, event: &Event, from: Option<SocketAddr>) {
        let is_connection_message =
            matches!(event, Event::Connected { .. } | Event::Disconnected { .. });
        if is_connection_message && !self.options.connection_messages || self.is_repeated(event) {
            return;
        }
        let shows_address = matches!(event, Event::Connected { .. } | Event::Refused { .. });
        let text = match from {
            Some(address) if shows_address => format!("{event} (from {address})"),
            _ => event.to_string(),
        };
        self.line(log_type(event), &visible(text));
    }

    /// Counts the event if it is a problem. Returns true if that problem is in the log already, so
    /// that only the next summary reports it.
    fn is_repeated(&mut self, event: &Event) -> bool {
        let problem = match event {
            Event::Dropped { client, reason, .. } => Problem::Dropped(client.clone(), *reason),
            Event::Refused { client, reason } => Problem::Refused(client.clone(), reason.clone()),
            _ => return false,
        };
        if let Some(times) = self.repeated.get_mut(&problem) {
            *times += 1;
            return true;
        }
        self.repeated.insert(problem, 0);
        false
    }

    /// Writes how often each problem was repeated since the last summary. A problem that was not
    /// repeated is logged in full again when it returns.
    pub(crate) fn summarize(&mut self) {
        let repeated = std::mem::take(&mut self.repeated);
        for (problem, times) in repeated.into_iter().filter(|(_, times)| *times > 0) {
            let (kind, text) = match &problem {
                Problem::Dropped(client, reason) => {
                    (LogType::Warning, format!("not queued for {client}: {reason}"))
                }
                Problem::Refused(client, reason) => {
                    let event = Event::Refused { client: client.clone(), reason: reason.clone() };
                    (LogType::Notice, event.to_string())
                }
            };
            self.line(kind, &visible(format_args!("{text} ({times} more times)")));
            self.repeated.insert(problem, 0);
        }
    }
}

fn open_files(options: &LogOptions) -> anyhow::Result<Vec<File>> {
    let mut files = Vec::new();
    for destination in &options.destinations {
        if let Destination::File(path) = destination {
            let file = private::open(OpenOptions::new().create(true).append(true), path);
            files.push(file.with_context(|| format!("log_dest file {}", path.display()))?);
        }
    }
    Ok(files)
}

fn log_type(event: &Event) -> LogType {
    match event {
        Event::Published { .. }
        | Event::TakenOut { .. }
        | Event::Queued { .. }
        | Event::Outdated { .. }
        | Event::Sent { .. }
        | Event::Delivered { .. }
        | Event::Committed { .. } => LogType::Debug,
        Event::Subscribed { .. } => LogType::Subscribe,
        Event::Unsubscribed { .. } => LogType::Unsubscribe,
        Event::TooSlow { .. }
        | Event::Dropped { .. }
        | Event::SessionUnreachable { .. }
        | Event::SessionLost { .. }
        | Event::NodeQueueLost { .. }
        | Event::RemoteForgot { .. }
        | Event::SubscriptionRefused { .. } => LogType::Warning,
        Event::StoreFails { .. } => LogType::Error,
        Event::StoreWorks
        | Event::Standby { .. }
        | Event::Connected { .. }
        | Event::Disconnected { .. }
        | Event::Refused { .. }
        | Event::SessionExpired { .. }
        | Event::SessionMoved { .. }
        | Event::BridgeDials { .. }
        | Event::BridgeUp { .. }
        | Event::BridgeDown { .. } => LogType::Notice,
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use twinboard_messaging::mqtt::{Filter, QoS, Topic};

    use super::*;

    /// Options for a file in this folder, and the file.
    fn log_to(folder: &tempfile::TempDir, types: &[LogType]) -> (LogOptions, PathBuf) {
        let path = folder.path().join("broker.log");
        let destinations = vec![Destination::File(path.clone())];
        let types = types.to_vec();
        let options = LogOptions { destinations, types, timestamp: false, ..LogOptions::default() };
        (options, path)
    }

    #[test]
    fn a_file_gets_the_enabled_types() {
        let folder = tempfile::tempdir().expect("a folder");
        let types = [LogType::Error, LogType::Subscribe, LogType::Unsubscribe];
        let (options, path) = log_to(&folder, &types);
        let client = ClientId::new("c");
        let qos = QoS::ExactlyOnce;
        let filter = Filter::parse("$share/g/a/#").expect("a filter");
        let events = [
            Event::StoreFails { reason: "full".to_owned() },
            Event::Subscribed { client: client.clone(), filter: filter.clone(), qos },
            Event::Unsubscribed { client, filter },
            Event::StoreWorks,
        ];
        for (all_types, count) in [(false, 3), (true, 4)] {
            let mut log = Log::open(options.clone(), all_types, UtcOffset::UTC);
            for event in &events {
                log.event(event, None);
            }
            let text = std::fs::read_to_string(&path).expect("written");
            let expected = events[..count].iter().map(|event| format!("{event}\n"));
            assert_eq!(text, expected.collect::<String>());
            std::fs::write(&path, "").expect("emptied");
        }
    }

    /// A repeated problem makes one line at once, and then one line in each summary.
    #[test]
    fn a_repeated_problem_is_counted() {
        let folder = tempfile::tempdir().expect("a folder");
        let (options, path) = log_to(&folder, &[LogType::Warning, LogType::Notice]);
        let mut log = Log::open(options, false, UtcOffset::UTC);
        let dropped = |client| Event::Dropped {
            message: None,
            client: ClientId::new(client),
            topic: Topic::parse("t").expect("a topic"),
            qos: QoS::AtLeastOnce,
            reason: DropReason::QueueFull,
        };
        let refused = Event::Refused { client: None, reason: "no".to_owned() };
        let from = Some(SocketAddr::from(([127, 0, 0, 1], 7)));
        let mut log_repeated = |times: usize| {
            for _ in 0..times {
                log.event(&dropped("a"), from);
                log.event(&refused, from);
            }
            log.event(&dropped("b"), from);
            log.summarize();
            let text = std::fs::read_to_string(&path).expect("written");
            std::fs::write(&path, "").expect("emptied");
            text
        };
        let first = "t (QoS 1) was not queued for a: its queue is full\n\
                     refused a connection: no (from 127.0.0.1:7)\n";
        let b = "t (QoS 1) was not queued for b: its queue is full\n";
        let counts = |times: &str| {
            format!(
                "not queued for a: its queue is full ({times} more times)\n\
                 refused a connection: no ({times} more times)\n"
            )
        };
        assert_eq!(log_repeated(1000), format!("{first}{b}{}", counts("999")));
        assert_eq!(log_repeated(500), format!("{b}{}", counts("500")));
        assert_eq!(log_repeated(0), b);
        assert_eq!(log_repeated(1), format!("{first}{b}"));
    }

    #[test]
    fn a_client_id_cannot_forge_a_line() {
        let folder = tempfile::tempdir().expect("a folder");
        let (options, path) = log_to(&folder, &[LogType::Notice]);
        let event = Event::SessionExpired { client: ClientId::new("a\nb\u{1b}\u{202e}") };
        Log::open(options, false, UtcOffset::UTC).event(&event, None);
        let text = std::fs::read_to_string(&path).expect("written");
        assert!(text.contains(r"a\nb\u{1b}\u{202e}"), "{text:?}");
    }

    #[test]
    fn the_time_has_the_format_of_the_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let (options, path) = log_to(&folder, &[LogType::Notice]);
        let format = Some("%Y-%m-%dT%H:%M:%S%z".to_owned());
        let options = LogOptions { timestamp: true, timestamp_format: format, ..options };
        let offset = UtcOffset::from_hms(2, 0, 0).expect("an offset");
        let mut log = Log::open(options, false, offset);
        log.line(LogType::Notice, "a");
        let text = std::fs::read_to_string(&path).expect("written");
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        assert!(is_digits(&text[..4]) && &text[10..11] == "T" && is_digits(&text[17..19]));
        assert_eq!(&text[19..], "+0200: a\n");
    }

    /// After log rotation has renamed the file, lines go to a new one.
    #[test]
    fn reopen_creates_a_new_file_after_rotation() {
        let folder = tempfile::tempdir().expect("a folder");
        let (options, path) = log_to(&folder, &[LogType::Notice]);
        let old = folder.path().join("broker.log.1");
        let mut log = Log::open(options.clone(), false, UtcOffset::UTC);
        log.line(LogType::Notice, "1");
        std::fs::rename(&path, &old).expect("renamed");
        log.line(LogType::Notice, "2");
        log.reopen(options.clone()).expect("a new file");
        log.line(LogType::Notice, "3");
        let nowhere = vec![Destination::File("/nowhere/at/all.log".into())];
        let error = log.reopen(LogOptions { destinations: nowhere, ..options });
        let error = format!("{:#}", error.expect_err("no such folder"));
        assert!(error.contains("log_dest file /nowhere/at/all.log"), "{error}");
        log.line(LogType::Notice, "4");
        let read = |path| std::fs::read_to_string(path).expect("a file");
        assert_eq!((read(&old), read(&path)), ("1\n2\n".to_owned(), "3\n4\n".to_owned()));
    }
}
