//! Parses the options of `mosquitto.conf` that apply to the whole broker: its limits, its
//! persistence, and how closely it imitates mosquitto. The form and range of most values have
//! already been checked against the table in `options.rs`.

use std::path::PathBuf;
use std::time::Duration;

use twinboard_messaging::broker::Limits;

use super::line::Line;
use super::log;
use super::reader::{ConfReader, not_for_mosquitto};
use super::value::{Remarks, extra_word_remark, first_digits, loose_number};
use crate::conf::error::{Mistake, MistakeKind};

/// With a `memory_limit` below this number of bytes, mosquitto does not start.
const MIN_MEMORY: usize = 10_000;
/// The longest time for which a broker computes on one message.
const MAX_WORK_MS: u64 = 60_000;

/// Reads the line if it is an option of the whole broker.
pub(super) fn read<'a>(reader: &mut ConfReader<'a>, line: &Line<'a>) -> Result<bool, Mistake> {
    if line.option == "max_keepalive" {
        reader.config.advice.has_short_max_keepalive = line.number::<u16>() < 10;
    }
    Ok(read_limit_option(&mut reader.config.settings.limits, line)
        || read_broker_option(reader, line)?
        || log::read(reader, line)?)
}

fn read_limit_option(limits: &mut Limits, line: &Line<'_>) -> bool {
    match line.option {
        "max_inflight_messages" => {
            // For mosquitto, numbers below 0 mean no limit. 65,535 is the most that MQTT allows.
            limits.max_inflight_messages =
                line.optional_number().filter(|count| *count < u16::MAX).unwrap_or(0);
        }
        "max_inflight_bytes" => limits.max_inflight_bytes = line.number(),
        "max_queued_messages" => {
            limits.max_queued_messages = line.number();
            limits.max_queued_for_bridge = limits.max_queued_messages;
        }
        "max_queued_bytes" => limits.max_queued_bytes = line.number(),
        "max_subscriptions_per_client" => limits.max_subscriptions_per_client = line.number(),
        "max_packet_size" => {
            limits.max_packet_size = line.number();
        }
        "message_size_limit" => {
            limits.message_size_limit = line.number();
        }
        "global_max_clients" => limits.global_max_clients = line.limit(),

        "max_keepalive" => limits.max_keepalive_s = line.number(),

        "retain_available" => limits.retain_available = line.flag(),
        "allow_zero_length_clientid" => limits.allow_zero_length_clientid = line.flag(),
        "clientid_prefixes" => line.value.clone_into(&mut limits.client_id_prefix),
        "auto_id_prefix" => line.value.clone_into(&mut limits.auto_id_prefix),
        "queue_qos0_messages" => limits.queue_qos0_messages = line.flag(),
        "upgrade_outgoing_qos" => limits.upgrade_outgoing_qos = line.flag(),
        "allow_duplicate_messages" => limits.allow_duplicate_messages = line.flag(),
        "wait_for_subscribers" => limits.wait_for_subscribers = line.flag(),
        _ => return false,
    }
    true
}

/// Reads `like_mosquitto`, with which Twinboard's broker behaves as mosquitto does. The value is a
/// boolean, or a version such as `2.0`.
fn read_like_mosquitto(reader: &mut ConfReader<'_>, line: &Line<'_>) {
    let limits = &mut reader.config.settings.limits;
    limits.like_mosquitto = line.flag() || line.value.contains('.');
    limits.wait_for_subscribers &= !limits.like_mosquitto;
    if line.value == "2.0" {
        reader.config.set_mosquitto_2_0();
    }
}

impl super::Config {
    /// Imitates mosquitto 2.0, with that version's defaults for the options that no line has set.
    pub(crate) fn set_mosquitto_2_0(&mut self) {
        let limits = &mut self.settings.limits;
        let given = &self.lines.options;
        limits.mosquitto_version = twinboard_messaging::broker::MosquittoVersion::V2_0;
        limits.allow_duplicate_messages &= given.contains_key("allow_duplicate_messages");
        if !given.contains_key("max_packet_size") {
            limits.max_packet_size = twinboard_messaging::mqtt::codec::MAX_PACKET_SIZE;
        }
    }
}

fn read_broker_option(reader: &mut ConfReader<'_>, line: &Line<'_>) -> Result<bool, Mistake> {
    match line.option {
        "persistent_client_expiration" => {
            reader.config.settings.limits.persistent_client_expiration_s =
                Some(expiration_s(line, &mut reader.remarks)?);
        }
        "memory_limit" => {
            let bytes = usize::try_from(first_digits(line.value)).unwrap_or(usize::MAX);
            reader.config.settings.limits.memory_limit = bytes;
            if (1..MIN_MEMORY).contains(&bytes) {
                reader.remarks.push(Mistake::refused(
                    format!("{bytes} bytes are too little memory"),
                    "write the limit in bytes, without a unit",
                ));
            }
        }
        "persistence" => {
            reader.config.settings.persistence = line.flag();
        }
        // Without `like_mosquitto`, Twinboard's broker saves a message before it acknowledges it.
        "autosave_interval" => reader.config.settings.autosave.interval = line.number(),
        "autosave_on_changes" => reader.config.settings.autosave.on_changes = line.flag(),
        "like_mosquitto" => read_like_mosquitto(reader, line),
        "persistence_location" => {
            let location = PathBuf::from(line.value);
            reader.config.persistence_location = Some(location);
        }
        "persistence_file" => {
            let name = line.value;
            if name.contains(['/', '\\']) {
                return Err(Mistake::new(
                    "for Twinboard, `persistence_file` is a file's name, without a folder",
                )
                .with_help("give the folder with `persistence_location`")
                .with_kind(MistakeKind::Unsupported));
            }
            name.clone_into(&mut reader.config.persistence_file);
        }
        "sys_interval" => {
            let interval = Duration::from_secs(line.number());
            reader.config.settings.sys_interval = interval;
        }
        // `include::join` has replaced the `include_dir` lines of the main file.
        "include_dir" => {
            let what = "an included file cannot include others";
            reader
                .remarks
                .push(Mistake::refused(what, "move the line to the main file: here it is ignored"));
        }
        "work_ms" if reader.for_mosquitto => {
            reader.add_mistake(line, not_for_mosquitto(line.option));
        }
        "work_ms" => reader.config.settings.work = work_time(line)?,
        "set_tcp_nodelay" => reader.config.set_tcp_nodelay = line.flag(),
        "global_max_connections" => reader.global_max_connections = line.limit(),
        _ => return Ok(false),
    }
    Ok(true)
}

/// Parses `work_ms LEAST [MOST]`. A time of 0 switches the computing off.
fn work_time(line: &Line<'_>) -> Result<Option<(Duration, Duration)>, Mistake> {
    let times: Result<Vec<u64>, _> = line.words().map(str::parse).collect();
    match times.as_deref() {
        Ok([0] | [0, 0]) => Ok(None),
        Ok(&[least @ most] | &[least, most]) if least <= most && most <= MAX_WORK_MS => {
            Ok(Some((Duration::from_millis(least), Duration::from_millis(most))))
        }
        _ => Err(Mistake::new(format!(
            "`work_ms` must be one or two whole numbers of at most {MAX_WORK_MS}, the smaller one first"
        ))
        .with_help("write the time in milliseconds, without a unit: `work_ms 50 150`")),
    }
}

/// Parses a number with a unit, in seconds. As in mosquitto, a month has 30 days and a year 365.
fn expiration_s(line: &Line<'_>, remarks: &mut Remarks) -> Result<u32, Mistake> {
    const DAY_S: i64 = 24 * 60 * 60;
    let word = line.all_words().next().unwrap_or_default();
    remarks.extend(extra_word_remark(line.words().nth(1)));
    let mistake = || {
        Mistake::new(format!("`persistent_client_expiration` does not accept `{word}`")).with_help(
            "it takes a number and one of s h d w m y (second, hour, day, week, month of 30 days, \
             year): `persistent_client_expiration 14d`. The unit s needs mosquitto 2.1",
        )
    };
    let unit = word.chars().last().ok_or_else(mistake)?;
    let unit_s = match unit {
        's' => 1,
        'h' => 60 * 60,
        'd' => DAY_S,
        'w' => 7 * DAY_S,
        'm' => 30 * DAY_S,
        'y' => 365 * DAY_S,
        _ => return Err(mistake()),
    };
    let number: i64 =
        loose_number(line.option, &word[..word.len() - 1], &(1..=i32::MAX.into()), remarks)?;
    // The longest session expiry interval; one more means never. [MQTT 5.0, section 3.1.2.11.2]
    Ok(u32::try_from(number * unit_s).unwrap_or(u32::MAX - 1))
}
