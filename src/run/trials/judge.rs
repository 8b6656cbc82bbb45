//! Compares what a client does after a failure with what it did before.

use std::time::Duration;

use super::Trial;
use super::outcome::Problem;
use super::plan::OUTAGE;
use super::profile::{Profile, Style};
use super::subject::Seen;
use crate::mqtt::QoS;
use crate::text::counted;
use crate::trace::payload_preview;
use crate::world::conduct::MAX_ATTEMPTS_PER_SECOND;

/// What is noted during one trial.
#[derive(Debug, Clone, Default)]
pub(super) struct Round {
    /// When the trial began, when its failure had begun, and when that was over.
    pub began: Duration,
    pub failed: Duration,
    pub repaired: Duration,
    /// The client's counts when the trial began.
    pub attempts: u64,
    pub received: u64,
    /// The payload that was retained on the topic of its will then, unless it is that of the will.
    pub online: Option<Vec<u8>>,
    /// How long it needed to notice a silent cable.
    pub noticed: Option<Duration>,
    /// The limit of the last wait that ran out.
    pub waited: Duration,
    /// Whether a reset is to show that it has survived bad payloads.
    pub is_probed: bool,
    pub problems: Vec<Problem>,
    /// Whether it has left the client in a state in which the next trial cannot be judged.
    pub needs_restart: bool,
}

pub(super) struct Judge<'a> {
    pub seen: Seen<'a>,
    pub profile: &'a Profile,
    pub round: &'a Round,
    /// Whether the program is started again when it ends.
    pub is_supervised: bool,
}

impl Judge<'_> {
    /// The payload that says that it is there.
    pub(super) fn online_payload(seen: Seen<'_>, profile: &Profile) -> Option<Vec<u8>> {
        let will = &profile.will()?.message;
        seen.topics().find(|(topic, own)| **topic == will.topic && own.is_retained)?;
        seen.retained(&will.topic)
            .filter(|retained| !is_same(retained, &will.payload))
            .map(Vec::from)
    }

    /// How long after the end of the failure it connected.
    pub(super) fn back_after(&self) -> Option<Duration> {
        Some(self.seen.connected_after(self.round.failed)?.saturating_sub(self.round.repaired))
    }

    /// What a client that is back does not do as before. A new topic may stand for an old one, because topics can contain a
    /// random id.
    pub(super) fn omissions(&self, trial: Option<Trial>) -> Vec<Problem> {
        let Self { seen, profile, round, .. } = self;
        let present = seen.subscriptions();
        let missing = profile.subscriptions.keys().filter(|own| !present.contains_key(own));
        let back = seen.connected_after(round.failed).unwrap_or_default();
        let published = || seen.topics().filter(|(_, own)| own.last >= back);
        let new = || published().filter(|(topic, _)| !profile.topics.contains(topic));
        let silent = profile.rhythm.as_ref().filter(|rhythm| {
            published().all(|(topic, _)| *topic != rhythm.topic)
                && new().all(|(_, own)| own.count < 2)
        });
        let will = profile.will().and(seen.main()).and_then(|client| client.connect.will.as_ref());
        let stale = will.map(|will| &will.message).filter(|will| {
            seen.retained(&will.topic).is_some_and(|retained| is_same(retained, &will.payload))
        });
        let lost: Vec<_> =
            profile.retained.iter().filter(|topic| seen.retained(topic).is_none()).collect();
        let is_lost = trial == Some(Trial::EmptyDisk)
            && lost.len() > new().filter(|(_, own)| own.is_retained).count();
        let all = [
            (present.len() < profile.subscriptions.len())
                .then(|| Problem::NotSubscribed(missing.cloned().collect())),
            silent.map(|own| Problem::StoppedPublishing {
                topic: own.topic.clone(),
                is_certain: own.is_certain,
            }),
            stale.map(|will| Problem::StillOffline {
                topic: will.topic.clone(),
                payload: payload_preview(&will.payload),
            }),
            is_lost.then(|| Problem::NotRepublished(lost[0].clone())),
        ];
        all.into_iter().flatten().collect()
    }

    /// The status that a client has left behind, if it is wrong.
    pub(super) fn stale_status(&self) -> Option<Problem> {
        let (will, online) = (&self.profile.will()?.message, self.round.online.as_deref()?);
        (self.seen.retained(&will.topic) == Some(online)).then(|| Problem::StillOnline {
            topic: will.topic.clone(),
            payload: payload_preview(online),
            is_will_retained: will.retain,
        })
    }

    /// What bad payloads have done to the client.
    pub(super) fn harm(&self) -> Option<Problem> {
        let Self { seen, round, .. } = self;
        let unacknowledged: usize =
            seen.connected().map(crate::verdict::Client::unacknowledged).sum();
        Some(if let Some(exit) = seen.exit_after(round.began) {
            Problem::BadPayload(exit.how.clone())
        } else if seen.received() == round.received {
            Problem::Undecided("the messages did not reach it".to_owned())
        } else if !seen.is_connected() {
            Problem::BadPayload("lost its connection".to_owned())
        } else if unacknowledged > 0 {
            Problem::BadPayload(format!(
                "left {} without an acknowledgement",
                counted(unacknowledged, "message")
            ))
        } else {
            return None;
        })
    }

    /// What has gone well in a trial, and what has not.
    pub(super) fn verdict(&self, trial: Trial) -> (Option<String>, Vec<Problem>) {
        let mut problems = self.round.problems.clone();
        let fact = match trial {
            Trial::Payloads => problems.is_empty().then(|| {
                if self.round.is_probed {
                    "it still runs, and reconnects"
                } else {
                    "it still acknowledges"
                }
                .to_owned()
            }),
            Trial::Kill | Trial::Stop => {
                problems.extend(self.stale_status());
                self.profile.will().filter(|_| problems.is_empty()).map(|will| {
                    let topic = &will.message.topic;
                    match self.seen.retained(topic) {
                        Some(payload) => format!("{topic} says `{}`", payload_preview(payload)),
                        None => format!("nothing is retained on {topic}"),
                    }
                })
            }
            _ => self.recovery(trial, &mut problems),
        };
        (fact, problems)
    }

    /// Judges a trial after which the client must come back.
    fn recovery(&self, trial: Trial, problems: &mut Vec<Problem>) -> Option<String> {
        let Self { seen, profile, round, is_supervised } = self;
        let (back, exit) = (self.back_after(), seen.exit().filter(|_| !is_supervised));
        let attempts = seen.attempts() - round.attempts;
        if trial == Trial::Reset && attempts > u64::from(MAX_ATTEMPTS_PER_SECOND) * OUTAGE.as_secs()
        {
            problems.push(Problem::NoPause { attempts, within: OUTAGE });
        }
        match (exit, back, profile.style) {
            (Some(exit), None, Style::RunsOnce) if exit.is_success => {
                problems.push(Problem::FalseSuccess);
            }
            (Some(exit), None, Style::RunsOnce) => {
                return Some(format!("it reports the failure: it {}", exit.how));
            }
            (Some(exit), Some(_), Style::RunsOnce) if exit.is_success => {}
            (Some(exit), None, _) if trial == Trial::LateBroker => {
                problems.push(Problem::EndedWithoutBroker(exit.how.clone()));
            }
            (Some(exit), ..) => problems.push(Problem::Ended(exit.how.clone())),
            (None, None, _) if problems.iter().any(|own| matches!(own, Problem::NotNoticed(_))) => {
            }
            (None, None, _) => problems.push(Problem::NotBack(round.waited)),
            (None, Some(_), _) => {
                problems.extend(self.omissions(Some(trial)));
                let (open, usual) = (seen.connected().count(), profile.connections);
                problems.extend((open < usual).then(|| {
                    Problem::Undecided(format!("it has only {open} of its {usual} connections"))
                }));
                problems.extend(self.missed_meanwhile().filter(|_| trial == Trial::Reset));
            }
        }
        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f32());
        match trial {
            Trial::Silence => round.noticed.map(|time| format!("noticed after {}", seconds(time))),
            Trial::LateBroker => back.map(|time| format!("connected after {}", seconds(time))),
            _ => back.map(|time| format!("back after {}", seconds(time))),
        }
    }

    /// Why its broker keeps no messages for it while it is away.
    fn missed_meanwhile(&self) -> Option<Problem> {
        let mut subscribers =
            self.seen.connected().filter(|client| !client.subscriptions.is_empty());
        subscribers.find_map(|client| {
            if client.connect.keeps_session() {
                client
                    .subscriptions
                    .values()
                    .any(|qos| *qos == QoS::AtMostOnce)
                    .then_some(Problem::Qos0Subscription)
            } else {
                Some(Problem::CleanSession)
            }
        })
    }
}

/// A snapshot has only the first bytes of a long payload.
fn is_same(retained: &[u8], payload: &[u8]) -> bool {
    retained == &payload[..payload.len().min(crate::broker::topics::MAX_PAYLOAD)]
}
