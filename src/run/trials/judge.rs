//! Compares what a client does after a failure with what it did before.

use std::ops::Range;
use std::time::Duration;

use super::log::Log;
use super::problem::{Need, Problem, WhyOffline};
use super::profile::Profile;
use super::quotation::quoted;
use super::series::{GREETING, Rhythm, Series, differing_ids};
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{Message, QoS};
use crate::text::listed;
use crate::verdict::TrackedConnection;

pub(super) struct Judge<'a> {
    pub log: &'a Log,
    pub profile: &'a Profile,
    /// From the beginning of the failure to its repair.
    pub failure: Range<Duration>,
    pub now: Duration,
}

impl Judge<'_> {
    /// From this time on, its messages are no backlog and no greeting.
    pub(super) fn recovered(&self) -> Duration {
        let usual = self.log.links().take(self.profile.connections.len());
        usual.last().map_or(self.failure.end, |link| link.began.max(self.failure.end) + GREETING)
    }

    /// Whether it has been back for long enough to show all differences.
    pub(super) fn has_seen_enough(&self) -> bool {
        let window = self.countable().map(|(_, rhythm, _)| rhythm.window()).max();
        self.now >= self.recovered() + window.unwrap_or_default()
    }

    /// What it does not do as before, so far.
    pub(super) fn differences(&self) -> Vec<Problem> {
        let mut all: Vec<_> = self.connections().into_iter().collect();
        if matches!(all[..], [] | [Problem::MoreConnections { .. }]) {
            let others = [
                self.subscriptions(),
                self.silent_topics(),
                self.faster_topic(),
                self.status(),
                self.retained(),
            ];
            all.extend(others.into_iter().flatten());
        }
        all
    }

    fn connections(&self) -> Option<Problem> {
        let usual = self.profile.connections.len();
        let open = self.log.links_from(self.now.saturating_sub(GREETING));
        let made = self.log.connections_since(self.failure.end).len();
        if open == usual || !self.profile.stays() {
            None
        } else if open > usual {
            Some(Problem::MoreConnections { open, usual })
        } else if made > 3 * usual {
            Some(Problem::KeepsReconnecting(made))
        } else {
            Some(Problem::FewerConnections { open, usual })
        }
    }

    fn subscriptions(&self) -> Option<Problem> {
        let (before, present) = (&self.profile.subscriptions, self.log.subscriptions());
        let mut new: Vec<_> = present.keys().filter(|own| !before.contains_key(own)).collect();
        let mut missing = Vec::new();
        for old in before
            .keys()
            .filter(|own| !present.contains_key(own) && !self.log.unsubscribed.contains(own))
        {
            match new.iter().position(|own| differing_ids(old.as_str(), own.as_str()).is_some()) {
                Some(index) => drop(new.remove(index)),
                // It reads its own state there, which it needs only at its start.
                None if self
                    .log
                    .series
                    .iter()
                    .any(|own| own.is_retained && own.topic.as_str() == old.as_str()) => {}
                None => missing.push(old.clone()),
            }
        }
        if missing.len() > new.len() {
            return Some(Problem::NotSubscribed(missing));
        } else if !missing.is_empty() {
            let (new, old) = (listed(new, 3), listed(missing, 3));
            return Some(Problem::Changed(format!("subscribes to {new} in place of {old}")));
        }
        before.iter().find_map(|(filter, old)| {
            let new = present.get(filter).filter(|new| *new < old)?;
            Some(Problem::Changed(format!("subscribes to {filter} with {new} in place of {old}")))
        })
    }

    fn silent_topics(&self) -> Option<Problem> {
        let (series, recovered) = (&self.log.series, self.recovered());
        let silent = self.profile.rhythms.keys().filter(|index| series[**index].last() < recovered);
        let silent: Vec<_> = silent.map(|index| (*index, series[*index].topic.clone())).collect();
        (!silent.is_empty()).then_some(Problem::StoppedPublishing(silent))
    }

    /// The series that go on since the failure, and have no messages in the `calm` times.
    pub(super) fn new_series(&self, calm: &[Range<Duration>]) -> impl Iterator<Item = &Series> {
        let new = self
            .log
            .series
            .iter()
            .filter(|own| calm.iter().all(|time| own.messages(time.clone()) == 0));
        new.filter(|own| own.beats(self.recovered()..Duration::MAX).len() > 1)
    }

    /// The series whose messages can be counted, each with its messages per second.
    fn countable(&self) -> impl Iterator<Item = (&Series, Rhythm, f64)> {
        let rhythms = self.profile.rhythms.iter().filter(|_| self.profile.stays());
        rhythms
            .filter_map(|(index, rhythm)| Some((&self.log.series[*index], *rhythm, rhythm.rate?)))
    }

    /// How many more messages than usual it has published since the last one before the failure.
    fn surplus(&self, series: &Series, rate: f64) -> Option<f64> {
        let before = series.beats(Duration::ZERO..self.failure.start).last()?.at;
        let usual = rate * series.last().saturating_sub(before).as_secs_f64();
        Some(f64::from(series.messages(self.failure.start..Duration::MAX)) - usual)
    }

    fn faster_topic(&self) -> Option<Problem> {
        self.countable().find_map(|(series, rhythm, rate)| {
            let recent = series.messages(self.now.saturating_sub(rhythm.window())..self.now);
            let is_faster = f64::from(recent) > 1.6 * rate * rhythm.window().as_secs_f64();
            is_faster.then(|| Problem::MoreMessages(series.topic.clone()))
        })
    }

    /// Whether a difference is only a backlog that the client works off slowly.
    pub(super) fn is_backlog(&self, problem: &Problem) -> bool {
        let Problem::MoreMessages(topic) = problem else { return false };
        let mut own = self.countable().filter(|(series, ..)| series.topic == *topic);
        own.all(|(series, _, rate)| self.surplus(series, rate) < Some(0.5))
    }

    /// The readings that were due during the failure, and have not come later.
    pub(super) fn dropped_readings(&self) -> Option<Problem> {
        let outage = self.failure.end.saturating_sub(self.failure.start).as_secs_f64();
        let is_status =
            |series: &Series| self.log.wills().any(|will| will.message.topic == series.topic);
        self.countable().filter(|(series, ..)| !is_status(series)).find_map(|(series, _, rate)| {
            let count = -self.surplus(series, rate)?;
            (count > (rate * outage / 2.0).max(0.7)).then(|| Problem::DroppedReadings {
                topic: series.topic.clone(),
                count,
                qos: series.qos,
            })
        })
    }

    fn status(&self) -> Option<Problem> {
        let mut wills = self.log.wills().filter(|_| self.profile.stays()).map(|will| &will.message);
        let stale = wills.find(|will| self.log.retained.get(&will.topic) == Some(&will.payload));
        let stale = stale.map(|will| Problem::StillOffline {
            topic: will.topic.clone(),
            payload: quoted(&will.payload),
            why: self.why_offline(will),
        });
        let has_lost_will = self.log.wills().count() < self.profile.wills().count();
        stale.or(has_lost_will.then(|| Problem::Changed("connects without its will".to_owned())))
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

    fn retained(&self) -> Option<Problem> {
        let series = self.profile.retained.iter().map(|index| &self.log.series[*index]);
        let lost =
            series.filter(|own| own.is_retained && !self.log.retained.contains_key(&own.topic));
        let lost: Vec<_> = lost.map(|own| own.topic.clone()).collect();
        (!lost.is_empty()).then_some(Problem::NotRepublished(lost))
    }

    /// Why its broker keeps no messages for it while it is away.
    pub(super) fn missed_meanwhile(&self) -> Option<Problem> {
        let subscribers = self.log.links().filter(|link| !link.subscriptions.is_empty());
        subscribers.map(|link| (link, self.needs(link))).find_map(|(link, needs)| {
            if link.connect.keeps_session() && !link.connect.clean_start {
                needs.contains(&Need::Qos1).then_some(Problem::Qos0Subscription)
            } else if self.log.always_resumes(&link.connect) {
                Some(Problem::NoExpiry(needs))
            } else {
                Some(Problem::CleanSession(needs))
            }
        })
    }

    /// What this later connection lacks, so that it gets no messages from the time before it.
    fn needs(&self, link: &TrackedConnection) -> Vec<Need> {
        let connect = &link.connect;
        let has_mqtt5 = connect.level == ProtocolLevel::V5;
        let mut needs = Vec::new();
        if connect.client_id.as_str().is_empty() || !self.profile.has_had_id(&connect.client_id) {
            needs.push(Need::FixedId);
        }
        if connect.clean_start {
            needs.push(if has_mqtt5 { Need::NoCleanStart } else { Need::PersistentSession });
        }
        if has_mqtt5 && !connect.keeps_session() {
            needs.push(Need::Expiry);
        }
        if link.subscriptions.values().any(|qos| *qos == QoS::AtMostOnce) {
            needs.push(Need::Qos1);
        }
        needs
    }

    /// Whether this CONNECT asks for a session that is meant to outlast its process.
    pub(super) fn wants_lasting_session(&self, connect: &Connect) -> bool {
        connect.keeps_session() && self.log.always_resumes(connect)
    }

    /// Whether it has such a session under a new client id now, in place of one that it had at first.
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
