//! What a client does while nothing fails. The trials expect the same of it after each failure.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::log::Log;
use super::quotation::quoted;
use super::series::Rhythm;
use crate::mqtt::ClientId;
use crate::mqtt::packet::{Connect, Will};
use crate::text::{joined, listed};
use crate::verdict::Subscriptions;

#[derive(Debug, Clone, Default)]
pub(super) struct Profile {
    pub style: Style,
    /// Whether the broker has ended the only connection of its program. Then it does not sleep by choice.
    pub was_dropped: bool,
    /// The CONNECT of each connection that it keeps open.
    pub connections: Vec<Connect>,
    /// The same before the first trial.
    pub first_connections: Vec<Connect>,
    pub subscriptions: Subscriptions,
    /// By the indexes of their series.
    pub rhythms: BTreeMap<usize, Rhythm>,
    /// The series whose last messages the broker retains.
    pub retained: Vec<usize>,

    /// The time from the start of its process to its first connection, and from there to its last subscription.
    pub start_time: Duration,
    pub setup_time: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Style {
    #[default]
    StaysConnected,
    /// It connects for each message, or sleeps in between.
    ComesAndGoes,
    /// It does its work, and ends with the exit status 0.
    RunsOnce,
}

impl Profile {
    /// Takes over what it does now. Nothing has failed in the `calm` times.
    pub(super) fn learn(&mut self, log: &Log, calm: &[Range<Duration>], now: Duration) {
        /// A younger connection may be for one message only.
        const LASTING: Duration = Duration::from_secs(3);

        let series = || log.series.iter().enumerate();
        let rhythms = series().filter_map(|(index, own)| {
            let rhythm = Rhythm::of(own, calm)?;
            rhythm.allows(now.saturating_sub(own.last())).then_some((index, rhythm))
        });
        self.rhythms = rhythms.collect();
        let retained =
            series().filter(|(_, own)| own.is_retained && log.retained.contains_key(&own.topic));
        self.retained = retained.map(|(index, _)| index).collect();

        if self.stays() {
            let count = log.links_from(now.saturating_sub(LASTING)).max(self.connections.len());
            self.connections =
                log.links().take(count).map(|link| Connect::clone(&link.connect)).collect();
            self.subscriptions = log
                .links()
                .take(count)
                .flat_map(|link| Subscriptions::clone(&link.subscriptions))
                .collect();
        }
    }

    pub(super) fn stays(&self) -> bool {
        self.style == Style::StaysConnected
    }

    /// Whether it has had this client id before the first trial.
    pub(super) fn has_had_id(&self, id: &ClientId) -> bool {
        self.first_connections.iter().any(|first| first.client_id == *id)
    }

    /// The longest of its connections.
    pub(super) fn keep_alive(&self) -> Duration {
        Duration::from_secs(
            self.connections.iter().map(|own| own.keep_alive_s).max().unwrap_or(0).into(),
        )
    }

    /// The slowest libraries need so long to notice a silent link: paho C takes two and a half keep-alives.
    pub(super) fn time_to_notice(&self) -> Duration {
        self.keep_alive() * 5 / 2
    }

    pub(super) fn periods(&self) -> impl Iterator<Item = Duration> {
        self.rhythms.values().map(|rhythm| rhythm.period)
    }

    pub(super) fn wills(&self) -> impl Iterator<Item = &Will> {
        self.connections.iter().filter_map(|connect| connect.will.as_ref())
    }

    /// A will is due after its delay, or when its session ends. [MQTT 5.0, section 3.1.3.2.2]
    pub(super) fn will_delay(&self) -> Duration {
        let delays = self.connections.iter().filter_map(|connect| {
            Some(
                connect
                    .will
                    .as_ref()?
                    .delay_s
                    .min(connect.properties.session_expiry_s().unwrap_or(0)),
            )
        });
        Duration::from_secs(delays.max().unwrap_or(0).into())
    }

    /// A sentence.
    pub(super) fn describe(&self, log: &Log) -> String {
        let connects = self.connections.first().or(log.last_connect.as_ref()).map(|connect| {
            let name = match connect.client_id.as_str() {
                "" => "without an id".to_owned(),
                id => format!("as `{id}`"),
            };
            format!("connects {name} (keep-alive {} s)", connect.keep_alive_s)
        });
        let regular = self.rhythms.keys().map(|index| &log.series[*index].topic);
        let parts = [
            connects,
            (self.connections.len() > 1)
                .then(|| format!("has {} connections", self.connections.len())),
            (!self.subscriptions.is_empty())
                .then(|| format!("subscribes to {}", listed(self.subscriptions.keys(), 3))),
            (!self.rhythms.is_empty())
                .then(|| format!("publishes regularly on {}", listed(regular, 3))),
            self.wills().next().map(|Will { message, .. }| {
                if message.payload.is_empty() {
                    return format!("has an empty will on {}", message.topic);
                }
                format!("has the will {} on {}", quoted(&message.payload), message.topic)
            }),
            match self.style {
                Style::StaysConnected if self.subscriptions.is_empty() && log.series.is_empty() => {
                    Some("neither subscribes nor publishes".to_owned())
                }
                Style::StaysConnected => None,
                Style::ComesAndGoes => Some("does not stay connected".to_owned()),
                Style::RunsOnce => Some("ends when it has done its work".to_owned()),
            },
        ];
        format!("It {}.", joined(parts.into_iter().flatten(), "and"))
    }
}
