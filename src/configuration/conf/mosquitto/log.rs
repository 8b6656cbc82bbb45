//! Parses the options of `mosquitto.conf` that say where the broker logs, and what.

use std::path::PathBuf;

use time::format_description::parse_strftime_owned;

use super::line::Line;
use super::named_files;
use super::reader::{ConfReader, unsupported};
use super::value::{Content, extra_word_remark, quotes_or_comment_remark};
use crate::conf::error::{Mistake, MistakeKind};

/// The options of the log, with mosquitto's defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOptions {
    /// `log_dest`, without repeats. Standard error by default; empty after `none`.
    pub destinations: Vec<Destination>,
    /// `log_type`, without repeats. By default error, warning, notice and information.
    pub types: Vec<LogType>,
    /// `log_timestamp`: whether each line begins with the time.
    pub timestamp: bool,
    /// `log_timestamp_format`, as for `strftime`; none for the seconds since 1970.
    pub timestamp_format: Option<String>,
    /// `connection_messages`: whether connecting and disconnecting clients are logged.
    pub connection_messages: bool,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            destinations: vec![Destination::Stderr],
            types: vec![LogType::Error, LogType::Warning, LogType::Notice, LogType::Information],
            timestamp: true,
            timestamp_format: None,
            connection_messages: true,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    Stdout,
    Stderr,
    /// A file; new lines are appended.
    File(PathBuf),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogType {
    Error,
    Warning,
    Notice,
    /// An ordinary event, such as a new connection.
    Information,
    /// Every packet.
    Debug,
    /// Every subscription.
    Subscribe,
    /// Every end of a subscription.
    Unsubscribe,
}

const TYPES: [(&str, LogType); 7] = [
    ("error", LogType::Error),
    ("warning", LogType::Warning),
    ("notice", LogType::Notice),
    ("information", LogType::Information),
    ("debug", LogType::Debug),
    ("subscribe", LogType::Subscribe),
    ("unsubscribe", LogType::Unsubscribe),
];

/// The options that have been read so far. The first `log_dest` and the first `log_type` replace
/// the defaults.
#[derive(Debug, Default)]
pub(super) struct LogReader {
    log: LogOptions,
    destinations_given: bool,
    types_given: bool,
}

impl LogReader {
    pub(super) fn finish(self) -> LogOptions {
        self.log
    }

    fn read(&mut self, line: &Line<'_>) -> Result<bool, Mistake> {
        match line.option {
            "log_dest" => self.destination(line)?,
            "log_type" => self.log_type(line.value),
            "log_timestamp" => self.log.timestamp = line.flag(),
            "log_timestamp_format" => {
                let format = line.value;
                parse_strftime_owned(format).map_err(|why| {
                    Mistake::new(format!("`{format}` is not a valid time format: {why}"))
                        .with_help("write it as for strftime: `%Y-%m-%dT%H:%M:%S`")
                        .with_kind(MistakeKind::Unsupported)
                })?;
                self.log.timestamp_format = Some(format.to_owned());
            }

            "connection_messages" => self.log.connection_messages = line.flag(),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn destination(&mut self, line: &Line<'_>) -> Result<(), Mistake> {
        let (kind, rest) = line.value.split_once(' ').unwrap_or((line.value, ""));
        let destination = match kind {
            "none" => None,
            "stdout" => Some(Destination::Stdout),
            "stderr" | "syslog" => Some(Destination::Stderr),
            "file" if rest.trim().is_empty() => {
                return Err(Mistake::new("`log_dest file` needs the path of a file"));
            }
            "file" => Some(Destination::File(PathBuf::from(rest.trim()))),
            "topic" => return Ok(()),
            "dlt" => {
                return Err(unsupported(&format!("log_dest {kind}")));
            }
            other => {
                return Err(Mistake::new(format!("`log_dest` does not accept `{other}`"))
                    .with_help(
                        "it takes stdout, stderr, none, or file and a path; in mosquitto, \
                     also syslog or topic",
                    ));
            }
        };
        if !self.destinations_given || destination.is_none() {
            self.log.destinations.clear();
        }
        self.destinations_given = true;
        if let Some(destination) = destination
            && !self.log.destinations.contains(&destination)
        {
            self.log.destinations.push(destination);
        }
        Ok(())
    }

    fn log_type(&mut self, word: &str) {
        if !self.types_given || word == "none" {
            self.log.types.clear();
        }
        let types = TYPES.iter().filter(|(name, _)| word == *name || word == "all");
        self.types_given = true;
        for (_, log_type) in types {
            if !self.log.types.contains(log_type) {
                self.log.types.push(*log_type);
            }
        }
    }
}

/// Reads the line if it is an option of the log.
pub(super) fn read(reader: &mut ConfReader<'_>, line: &Line<'_>) -> Result<bool, Mistake> {
    let is_known = reader.log.read(line)?;
    if line.option != "log_dest" {
        return Ok(is_known);
    }
    let file = line.value.strip_prefix("file ").map(str::trim);
    let file_line = &mut reader.config.advice.log_file_line;
    let had_file = file.is_some() && file_line.replace(line.number).is_some();
    let remark = match file {
        Some(_) if had_file => {
            Some(Mistake::refused("`log_dest file` is given twice", "keep one of the two lines"))
        }
        Some(path) => quotes_or_comment_remark(path).or_else(|| {
            let problem = named_files::problem(reader.others, Content::OutputFile, path)?;
            Some(problem.so("there is no log", named_files::CREATE_FOLDER))
        }),
        None => extra_word_remark(line.words().nth(1)),
    };
    reader.remarks.extend(remark);
    match line.words().next() {
        Some("syslog") => reader.note_difference(
            line,
            "the log goes to standard error instead: a service manager can take it from there",
        ),
        Some("topic") => reader.note_difference(line, "the log is not published as messages"),
        _ => {}
    }
    Ok(true)
}
