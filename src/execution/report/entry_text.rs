//! Formats an entry of the trace as a line of text. The reports also take their formats for dates
//! and times from here.

use std::time::Duration;

use time::{OffsetDateTime, UtcOffset};
use twinboard_messaging::text::visible;

use crate::trace::wall_clock::WallClock;
use crate::trace::{Entry, Event, remark};

/// An entry with its number and time of day: `12  10:04:42.123  counter -> board1: PUBLISH 1 …`.
pub fn text(entry: &Entry, wall_clock: &WallClock, offset: UtcOffset) -> String {
    format!(
        "{:>6}  {}  {}",
        entry.number,
        clock(wall_clock.time(entry.at), offset),
        event_text(&entry.event)
    )
}

/// `at` as HH:MM:SS.mmm.
pub fn clock(at: Duration, offset: UtcOffset) -> String {
    let time = OffsetDateTime::UNIX_EPOCH.to_offset(offset) + at;
    let hour = time.hour();
    let minute = time.minute();
    let second = time.second();
    format!("{hour:02}:{minute:02}:{second:02}.{:03}", time.millisecond())
}

/// A moment in seconds since 1970 as a day and a time: "2026-01-01 12:00".
pub fn date_time(seconds: u64, offset: UtcOffset) -> String {
    let time = OffsetDateTime::UNIX_EPOCH.to_offset(offset) + Duration::from_secs(seconds);
    let hour = time.hour();
    let minute = time.minute();
    format!("{} {hour:02}:{minute:02}", time.date())
}

/// An event in words. Commands to the lab stand between stars: `** old: drop the next packet **`.
pub fn event_text(event: &Event) -> String {
    let words = event.describe();
    match event {
        Event::Packet(packet) => match remark(packet) {
            remark if remark.is_empty() => words,
            remark => format!("{words}  [{}]", visible(remark)),
        },
        event if event.is_command() => format!("** {words} **"),
        _ => words,
    }
}
