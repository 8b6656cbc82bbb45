//! What a client does while nothing fails. The trials expect the same of it after each failure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::subject::Seen;
use crate::mqtt::packet::{Connect, Will};
use crate::mqtt::{Filter, QoS, Topic};
use crate::text::{joined, listed};
use crate::trace::payload_preview;
use crate::verdict::Published;

#[derive(Debug, Clone)]
pub(super) struct Profile {
    /// See [`Seen::main`].
    pub connect: Arc<Connect>,
    pub style: Style,
    pub subscriptions: BTreeMap<Filter, QoS>,
    /// How many connections it keeps open.
    pub connections: usize,
    /// The topics on which it has published.
    pub topics: BTreeSet<Topic>,
    /// Those of them whose last message is to be retained.
    pub retained: BTreeSet<Topic>,
    pub rhythm: Option<Rhythm>,
    /// The time from the start of its process to its first connection.
    pub start_time: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    StaysConnected,
    /// It connects for each message, or sleeps in between.
    ComesAndGoes,
    /// It does its work, and ends with the exit status 0.
    RunsOnce,
}

/// A topic on which a client publishes again and again.
#[derive(Debug, Clone)]
pub(super) struct Rhythm {
    pub topic: Topic,
    pub period: Duration,
    /// False if only two messages were seen, which may be chance.
    pub is_certain: bool,
}

impl Rhythm {
    /// None if the messages have ended before `now`.
    fn of(topic: &Topic, published: &Published, now: Duration) -> Option<Self> {
        let period =
            published.last.saturating_sub(published.first).checked_div(published.count - 1)?;
        let goes_on = now <= published.last + period * 3 / 2 + Duration::from_millis(500);
        goes_on.then(|| Self { topic: topic.clone(), period, is_certain: published.count > 2 })
    }
}

impl Profile {
    /// None if it has not connected. `is_supervised` says that the program is started again when it ends.
    pub(super) fn learn(seen: Seen<'_>, now: Duration, is_supervised: bool) -> Option<Self> {
        let main = seen.main()?;
        let has_finished =
            seen.conduct().and_then(|own| own.exits.last()).is_some_and(|exit| exit.is_success);
        let style = if seen.exit().is_some() && !is_supervised {
            Style::RunsOnce
        } else if !seen.is_connected() || has_finished && is_supervised {
            Style::ComesAndGoes
        } else {
            Style::StaysConnected
        };
        let stays = style == Style::StaysConnected;
        let started = seen.conduct().and_then(|conduct| conduct.started).unwrap_or_default();
        let topics = || seen.topics().filter(|(_, published)| published.last >= started);
        let rhythms = topics().filter_map(|(topic, published)| Rhythm::of(topic, published, now));
        let first_connection = seen.connected_after(started).filter(|_| seen.conduct().is_some());
        Some(Self {
            connect: Arc::clone(&main.connect),
            style,
            subscriptions: if stays { seen.subscriptions() } else { BTreeMap::new() },
            connections: if stays { seen.connected().count() } else { 0 },
            topics: topics().map(|(topic, _)| topic.clone()).collect(),
            retained: topics()
                .filter(|(_, own)| own.is_retained)
                .map(|(topic, _)| topic.clone())
                .collect(),
            rhythm: rhythms.min_by_key(|rhythm| rhythm.period).filter(|_| stays),
            start_time: first_connection.map_or(Duration::ZERO, |at| at.saturating_sub(started)),
        })
    }

    /// Takes over the present will and subscriptions. Their topics may contain a random id.
    pub(super) fn refresh(&mut self, seen: Seen<'_>) {
        if let Some(main) = seen.main() {
            self.connect = Arc::clone(&main.connect);
        }
        let present = seen.subscriptions();
        if present.len() == self.subscriptions.len() {
            self.subscriptions = present;
        }
    }

    pub(super) fn keep_alive(&self) -> Duration {
        Duration::from_secs(self.connect.keep_alive_s.into())
    }

    /// The will of a client that stays connected. Only such a client has a status.
    pub(super) fn will(&self) -> Option<&Will> {
        self.connect.will.as_ref().filter(|_| self.style == Style::StaysConnected)
    }
}

/// A sentence.
impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Connect { client_id, keep_alive_s, will, .. } = &*self.connect;
        let name = if client_id.as_str().is_empty() {
            "without an id".to_owned()
        } else {
            format!("as `{client_id}`")
        };
        let parts = [
            Some(format!("connects {name} (keep-alive {keep_alive_s} s)")),
            (!self.subscriptions.is_empty())
                .then(|| format!("subscribes to {}", listed(self.subscriptions.keys(), 3))),
            self.rhythm.as_ref().map(|rhythm| format!("publishes regularly on {}", rhythm.topic)),
            will.as_ref().map(|will| {
                format!(
                    "has the will `{}` on {}",
                    payload_preview(&will.message.payload),
                    will.message.topic
                )
            }),
            match self.style {
                Style::StaysConnected => None,
                Style::ComesAndGoes => Some("does not stay connected".to_owned()),
                Style::RunsOnce => Some("ends when it has done its work".to_owned()),
            },
        ];
        write!(f, "It {}.", joined(parts.into_iter().flatten(), "and"))
    }
}
