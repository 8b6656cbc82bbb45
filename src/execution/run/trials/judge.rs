//! Compares the [`Log`] of the client under test after a failure with its [`Profile`], and returns
//! the differences: a missing subscription, a topic that has gone silent, a status that still says
//! `offline`.
//!
//! A judge sees one moment. The player asks again and again, and decides how long a difference may
//! last.

use std::ops::Range;
use std::time::Duration;

use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel};
use twinboard_messaging::mqtt::{Message, QoS};
use twinboard_messaging::text::listed;

use super::log::Log;
use super::problem::{Need, Problem, WhyOffline};
use super::profile::Profile;
use super::quotation::quoted;
use super::series::{GREETING, Rhythm, Series, differing_ids};
use super::targets::can_be_reached;
use crate::verdict::TrackedConnection;

pub(super) struct Judge<'a> {
    pub log: &'a Log,
    pub profile: &'a Profile,
    /// From the beginning of the failure to its repair.
    pub failure: Range<Duration>,
    pub now: Duration,
}

impl Judge<'_> {
    /// The time from which the client's messages count as regular again. Earlier ones may be a
    /// backlog, or come from its connect callback.
    pub(super) fn recovered_at(&self) -> Duration {
        let usual = self.log.links().take(self.profile.connections.len());
        usual.last().map_or(self.failure.end, |link| link.began.max(self.failure.end) + GREETING)
    }

    /// Whether the client has been back for long enough to show all differences.
    pub(super) fn has_seen_enough(&self) -> bool {
        let window = self.countable_series().map(|(_, rhythm, _)| rhythm.window()).max();
        self.now >= self.recovered_at() + window.unwrap_or_default()
    }

    /// What the client does not do as before, so far. While a connection is missing, only that is
    /// reported.
    pub(super) fn differences(&self) -> Vec<Problem> {
        let mut differences: Vec<_> = self.connection_difference().into_iter().collect();
        if matches!(differences[..], [] | [Problem::MoreConnections { .. }]) {
            let others = [
                self.subscription_difference(),
                self.silent_topics(),
                self.too_frequent_topic(),
                self.wrong_status(),
                self.lost_retained(),
            ];
            differences.extend(others.into_iter().flatten());
        }
        differences
    }

    /// Finds more or fewer open connections than usual. One that has only just begun does not
    /// count.
    fn connection_difference(&self) -> Option<Problem> {
        let usual = self.profile.connections.len();
        let open = self.log.links_open_since(self.now.saturating_sub(GREETING));
        let made = self.log.connections_since(self.failure.end).len();
        if open == usual || !self.profile.stays_connected() {
            None
        } else if open > usual {
            Some(Problem::MoreConnections { open, usual })
        } else if made > 3 * usual {
            Some(Problem::KeepsReconnecting(made))
        } else {
            Some(Problem::FewerConnections { open, usual })
        }
    }

    /// Finds subscriptions that are missing, replaced, or have a lower QoS. A filter that differs
    /// only in a random id counts as the same.
    fn subscription_difference(&self) -> Option<Problem> {
        let before = &self.profile.subscriptions;
        let present = self.log.subscriptions();
        let mut new: Vec<_> =
            present.keys().filter(|filter| !before.contains_key(filter)).collect();
        let mut missing = Vec::new();
        for old in before.keys() {
            if present.contains_key(old) || self.log.unsubscribed.contains(old) {
                continue;
            }
            let with_new_id = new
                .iter()
                .position(|filter| differing_ids(old.as_str(), filter.as_str()).is_some());
            // A client needs to read its own retained state only when it starts.
            let is_own_state =
                |series: &Series| series.is_retained && series.topic.as_str() == old.as_str();
            if let Some(index) = with_new_id {
                new.remove(index);
            } else if !self.log.series.iter().any(is_own_state) {
                missing.push(old.clone());
            }
        }
        if missing.len() > new.len() {
            return Some(Problem::NotSubscribed(missing));
        } else if !missing.is_empty() {
            let new = listed(new, 3);
            let old = listed(missing, 3);
            return Some(Problem::Changed(format!("subscribes to {new} in place of {old}")));
        }
        before.iter().find_map(|(filter, old_qos)| {
            let qos = present.get(filter).filter(|qos| *qos < old_qos)?;
            Some(Problem::Changed(format!(
                "subscribes to {filter} with {qos} in place of {old_qos}"
            )))
        })
    }

    /// Finds the topics that had a [`Rhythm`], and have none since the recovery.
    fn silent_topics(&self) -> Option<Problem> {
        let series = &self.log.series;
        let recovered = self.recovered_at();
        let silent = self.profile.rhythms.keys().filter(|index| series[**index].last() < recovered);
        let silent: Vec<_> = silent.map(|index| (*index, series[*index].topic.clone())).collect();
        if silent.is_empty() { None } else { Some(Problem::StoppedPublishing(silent)) }
    }

    /// The series that go on since the failure, and had no messages in the `calm` times.
    pub(super) fn new_series(&self, calm: &[Range<Duration>]) -> impl Iterator<Item = &Series> {
        let new = self
            .log
            .series
            .iter()
            .filter(|series| calm.iter().all(|time| series.messages(time.clone()) == 0));
        new.filter(|series| series.beats(self.recovered_at()..Duration::MAX).len() > 1)
    }

    /// The series whose messages can be counted, each with its messages per second.
    fn countable_series(&self) -> impl Iterator<Item = (&Series, Rhythm, f64)> {
        self.profile.rhythms.iter().filter_map(|(index, rhythm)| {
            if !self.profile.stays_connected() {
                return None;
            }
            Some((&self.log.series[*index], *rhythm, rhythm.rate?))
        })
    }

    /// How many more messages than usual a series has had since its last one before the failure.
    /// The number is negative if messages are missing.
    fn surplus(&self, series: &Series, rate: f64) -> Option<f64> {
        let before = series.beats(Duration::ZERO..self.failure.start).last()?.at;
        let usual = rate * series.last().saturating_sub(before).as_secs_f64();
        Some(f64::from(series.messages(self.failure.start..Duration::MAX)) - usual)
    }

    /// Finds a topic with clearly more messages than usual. A second timer would double their rate.
    fn too_frequent_topic(&self) -> Option<Problem> {
        self.countable_series().find_map(|(series, rhythm, rate)| {
            let recent = series.messages(self.now.saturating_sub(rhythm.window())..self.now);
            let is_faster = f64::from(recent) > 1.6 * rate * rhythm.window().as_secs_f64();
            if is_faster { Some(Problem::MoreMessages(series.topic.clone())) } else { None }
        })
    }

    /// Whether a difference is only a backlog that the client works off slowly: since the failure
    /// began, it has sent no more messages in total than usual.
    pub(super) fn is_backlog(&self, problem: &Problem) -> bool {
        let Problem::MoreMessages(topic) = problem else { return false };
        let mut on_topic = self.countable_series().filter(|(series, ..)| series.topic == *topic);
        on_topic.all(|(series, _, rate)| self.surplus(series, rate) < Some(0.5))
    }

    /// The readings that were due during the failure, and have not come later.
    pub(super) fn dropped_readings(&self) -> Option<Problem> {
        let outage = self.failure.end.saturating_sub(self.failure.start).as_secs_f64();
        let is_status =
            |series: &Series| self.log.wills().any(|will| will.message.topic == series.topic);
        self.countable_series().filter(|(series, ..)| !is_status(series)).find_map(
            |(series, _, rate)| {
                let count = -self.surplus(series, rate)?;
                // More than half of the readings must be missing, and about one at least.
                let tolerance = (rate * outage / 2.0).max(0.7);
                if count > tolerance {
                    Some(Problem::DroppedReadings {
                        topic: series.topic.clone(),
                        count,
                        qos: series.qos,
                    })
                } else {
                    None
                }
            },
        )
    }

    /// Finds a will that is still retained although the client is back, or that its CONNECT no
    /// longer has.
    fn wrong_status(&self) -> Option<Problem> {
        let wills = self.log.wills().map(|will| &will.message);
        let mut wills = wills.filter(|will| !self.profile.is_own_state(will, self.log));
        if self.profile.stays_connected()
            && let Some(will) =
                wills.find(|will| self.log.retained.get(&will.topic) == Some(&will.payload))
        {
            return Some(Problem::StillOffline {
                topic: will.topic.clone(),
                payload: quoted(&will.payload),
                why: self.why_offline(will),
            });
        }
        if self.log.wills().count() < self.profile.wills().count() {
            return Some(Problem::Changed("connects without its will".to_owned()));
        }
        None
    }

    fn why_offline(&self, will: &Message) -> WhyOffline {
        let connected = self.log.links().map(|link| link.began).min().unwrap_or_default();
        match self.log.series_on(&will.topic).filter(|series| series.last() >= connected) {
            None => WhyOffline::NotPublished,
            Some(series) if series.payload == will.payload => WhyOffline::PublishesWill,
            Some(series) if series.is_retained => WhyOffline::LateWill,
            Some(_) => WhyOffline::NotRetained,
        }
    }

    /// Finds retained messages that the broker has lost, and the client has not published again.
    fn lost_retained(&self) -> Option<Problem> {
        let series = self.profile.retained.iter().map(|index| &self.log.series[*index]);
        let lost = series
            .filter(|series| series.is_retained && !self.log.retained.contains_key(&series.topic));
        let lost: Vec<_> = lost.map(|series| series.topic.clone()).collect();
        if lost.is_empty() { None } else { Some(Problem::NotRepublished(lost)) }
    }

    /// Why the broker queues no messages for the client while it is offline. None if it does.
    pub(super) fn missed_meanwhile(&self) -> Option<Problem> {
        let subscribers = self.log.links().filter(|link| !link.subscriptions.is_empty());
        subscribers.map(|link| (link, self.needs(link))).find_map(|(link, needs)| {
            if link.connect.keeps_session() && !link.connect.clean_start {
                if needs.contains(&Need::Qos1) { Some(Problem::Qos0Subscription) } else { None }
            } else if self.log.always_resumes(&link.connect) {
                Some(Problem::NoExpiry(needs))
            } else {
                Some(Problem::CleanSession(needs))
            }
        })
    }

    /// What a connection would need to receive the messages that were published before it began.
    fn needs(&self, link: &TrackedConnection) -> Vec<Need> {
        let connect = &link.connect;
        let has_mqtt5 = connect.level == ProtocolLevel::V5;
        let mut needs = Vec::new();
        if connect.client_id.as_str().is_empty() || !self.profile.has_had_id(&connect.client_id) {
            needs.push(Need::FixedId);
        } else if connect.client_id.as_str() == super::PROGRAM {
            needs.push(Need::IdOutsideTest);
        } else if self.log.processes.len() == self.profile.first_process_count {
            needs.push(Need::IdKnownToBeFixed);
        }
        if connect.clean_start {
            needs.push(if has_mqtt5 { Need::NoCleanStart } else { Need::PersistentSession });
        }
        if has_mqtt5 && !connect.keeps_session() {
            needs.push(Need::Expiry);
        }
        if link
            .subscriptions
            .iter()
            .any(|(filter, qos)| *qos == QoS::AtMostOnce && can_be_reached(filter))
        {
            needs.push(Need::Qos1);
        }
        needs
    }

    /// Whether this CONNECT asks for a session that is meant to outlast its process.
    pub(super) fn wants_lasting_session(&self, connect: &Connect) -> bool {
        connect.keeps_session() && self.log.always_resumes(connect)
    }

    /// Finds a lasting session that the client had at first, and has abandoned for one under a new
    /// client id.
    pub(super) fn changed_id(&self) -> Option<Problem> {
        let present = || self.log.links().map(|link| &*link.connect);
        let is_gone = |old: &Connect| present().all(|connect| connect.client_id != old.client_id);
        let old = self
            .profile
            .first_connections
            .iter()
            .find(|old| self.wants_lasting_session(old) && is_gone(old))?;
        let new = present().find(|new| {
            self.wants_lasting_session(new) && !self.profile.has_had_id(&new.client_id)
        })?;
        Some(Problem::ChangedId { old: old.client_id.clone(), new: new.client_id.clone() })
    }
}
