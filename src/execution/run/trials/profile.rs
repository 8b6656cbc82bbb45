//! Describes what the client under test does while nothing fails: its connections, its
//! subscriptions, and the topics on which it publishes regularly or retains a state.
//!
//! The profile is learned from the [`Log`]. After each failure, the client must fit it again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use twinboard_messaging::mqtt::packet::{Connect, Will};
use twinboard_messaging::mqtt::{ClientId, Message, QoS, Topic};
use twinboard_messaging::text::{joined, listed};

use super::log::Log;
use super::quotation::quoted;
use super::series::Rhythm;
use super::status::{says_offline, says_online};
use crate::verdict::Subscriptions;

#[derive(Debug, Clone, Default)]
pub(super) struct Profile {
    pub style: Style,
    /// Whether the broker has ended the program's only connection, so that it is not offline by
    /// choice.
    pub was_dropped: bool,
    /// The CONNECT of each connection that the client keeps open.
    pub connections: Vec<Connect>,
    /// What `connections` was before the first trial.
    pub first_connections: Vec<Connect>,
    /// How many processes the log had before the first trial.
    pub first_process_count: usize,
    /// The payloads of those wills on whose topics it said before the first trial that it is online.
    offline_wills: Vec<Bytes>,
    pub subscriptions: Subscriptions,
    /// The subscriptions of each of `connections`.
    subscriptions_by_connection: Vec<Arc<Subscriptions>>,
    /// The rhythms of its regular topics, by their indexes in [`Log::series`].
    pub rhythms: BTreeMap<usize, Rhythm>,
    /// The indexes of the series whose last messages the broker retains.
    pub retained: Vec<usize>,

    /// The time from the start of its process to its first connection.
    pub start_time: Duration,
    /// The time from its first connection to its last new subscription, or to its status.
    pub setup_time: Duration,
    /// It has answered the command so soon after the first connection of a process. Before that, it may
    /// be busy with its start.
    pub earliest_answer: Duration,
    /// How long it was seen to be busy; zero if no command has had to wait for that.
    pub busy_time: Duration,
}

/// How a client uses its connection.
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
    /// Updates the profile to what the client does now. Nothing has failed in the `calm` times.
    pub(super) fn learn(&mut self, log: &Log, calm: &[Range<Duration>], now: Duration) {
        /// A younger connection may be for one message only.
        const LASTING: Duration = Duration::from_secs(3);

        let all_series = || log.series.iter().enumerate();
        let rhythms = all_series().filter_map(|(index, series)| {
            let rhythm = Rhythm::of(series, calm)?;
            let silence = now.saturating_sub(series.last());
            if rhythm.allows(silence) { Some((index, rhythm)) } else { None }
        });
        self.rhythms = rhythms.collect();
        let retained = all_series()
            .filter(|(_, series)| series.is_retained && log.retained.contains_key(&series.topic));
        self.retained = retained.map(|(index, _)| index).collect();

        if self.stays_connected() {
            let count =
                log.links_open_since(now.saturating_sub(LASTING)).max(self.connections.len());
            self.connections =
                log.links().take(count).map(|link| Connect::clone(&link.connect)).collect();
            self.subscriptions_by_connection =
                log.links().take(count).map(|link| Arc::clone(&link.subscriptions)).collect();
            self.subscriptions = log
                .links()
                .take(count)
                .flat_map(|link| Subscriptions::clone(&link.subscriptions))
                .collect();
        }
    }

    /// Remembers how the client is before the first trial.
    pub(super) fn note_beginning(&mut self, log: &Log) {
        self.first_connections.clone_from(&self.connections);
        self.first_process_count = log.processes.len();
        let is_online = |will: &&Message| {
            log.series_on(&will.topic).is_some_and(|own| {
                own.payload != will.payload
                    && (says_online(&own.topic, &own.payload) || says_offline(&will.payload))
            })
        };
        let wills = self.wills().map(|will| &will.message).filter(is_online);
        self.offline_wills = wills.map(|will| will.payload.clone()).collect();
    }

    /// Whether a will only repeats the state that the client has last published there, such as the
    /// `OFF` of a lamp that is off. An `offline` after its usual `online` is no such state.
    pub(super) fn is_own_state(&self, will: &Message, log: &Log) -> bool {
        log.series_on(&will.topic).is_some_and(|own| own.payload == will.payload)
            && !self.offline_wills.contains(&will.payload)
    }

    pub(super) fn stays_connected(&self) -> bool {
        self.style == Style::StaysConnected
    }

    /// Whether it has had this client id before the first trial.
    pub(super) fn has_had_id(&self, id: &ClientId) -> bool {
        self.first_connections.iter().any(|first| first.client_id == *id)
    }

    /// The CONNECT of each connection that subscribes to this topic with QoS 2.
    pub(super) fn qos2_subscribers(&self, topic: &Topic) -> impl Iterator<Item = &Connect> {
        let all = self.connections.iter().zip(&self.subscriptions_by_connection);
        let matching = all.filter(|(_, subscriptions)| {
            subscriptions
                .iter()
                .any(|(filter, qos)| *qos == QoS::ExactlyOnce && filter.matches(topic))
        });
        matching.map(|(connect, _)| connect)
    }

    /// The longest keep-alive of the client's connections.
    pub(super) fn keep_alive(&self) -> Duration {
        Duration::from_secs(
            self.connections.iter().map(|connect| connect.keep_alive_s).max().unwrap_or(0).into(),
        )
    }

    /// The slowest libraries need this long to notice a silent link: paho C takes two and a half
    /// keep-alives.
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
            let will = connect.will.as_ref()?;
            Some(will.delay_s.min(connect.properties.session_expiry_s().unwrap_or(0)))
        });
        Duration::from_secs(delays.max().unwrap_or(0).into())
    }

    /// The profile as one sentence for the report: "It connects as … and subscribes to …".
    pub(super) fn describe(&self, log: &Log) -> String {
        let mut parts = Vec::new();
        if let Some(connect) = self.connections.first().or(log.last_connect.as_ref()) {
            let name = match connect.client_id.as_str() {
                "" => "without an id".to_owned(),
                id => format!("as `{id}`"),
            };
            parts.push(format!("connects {name} (keep-alive {} s)", connect.keep_alive_s));
        }
        if self.connections.len() > 1 {
            parts.push(format!("has {} connections", self.connections.len()));
        }
        if !self.subscriptions.is_empty() {
            parts.push(format!("subscribes to {}", listed(self.subscriptions.keys(), 3)));
        }
        if !self.rhythms.is_empty() {
            let topics = self.rhythms.keys().map(|index| &log.series[*index].topic);
            parts.push(format!("publishes regularly on {}", listed(topics, 3)));
        }
        if let Some(Will { message, .. }) = self.wills().next() {
            parts.push(if message.payload.is_empty() {
                format!("has an empty will on {}", message.topic)
            } else {
                format!("has the will {} on {}", quoted(&message.payload), message.topic)
            });
        }
        match self.style {
            Style::StaysConnected if self.subscriptions.is_empty() && log.series.is_empty() => {
                parts.push("neither subscribes nor publishes".to_owned());
            }
            Style::StaysConnected => {}
            Style::ComesAndGoes => parts.push("does not stay connected".to_owned()),
            Style::RunsOnce => parts.push("ends when it has done its work".to_owned()),
        }
        format!("It {}.", joined(parts, "and"))
    }
}
