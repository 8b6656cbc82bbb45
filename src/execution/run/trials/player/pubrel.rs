//! The trial `pubrel` of `twinboard test`: the client's connection is cut in the middle of a QoS 2
//! handshake, between its PUBREC and the broker's PUBREL.
//!
//! The broker repeats that PUBREL when the client resumes its session [MQTT-4.4.0-1], and the client
//! must answer it [MQTT-4.3.3-2]. The message is the command of `--send`, because any other one
//! might do harm.

use std::time::Duration;

use twinboard_messaging::mqtt::{ClientId, Message, QoS};

use super::recovery::STEADY_TIME;
use super::waits::SLACK;
use super::{Findings, Player};
use crate::run::trials::problem::Problem;
use crate::run::trials::{Step, Trial};

/// A client that has hung up this often, and has had its time, is not expected to recover.
const HANG_UPS: usize = 3;
/// The trial does not wait for more hang-ups, which would only flood the trace.
const MAX_HANG_UPS: usize = 50;

impl Player {
    /// The command with QoS 2, and the id of the persistent session that gets it so. The error says
    /// why the trial does not apply.
    pub(super) fn pubrel_target(&self) -> Result<(Message, ClientId), &'static str> {
        let Some(command) = &self.plan.command else {
            return Err("it needs a message that the program may get (`--send`)");
        };
        let mut subscribers = self.profile.qos2_subscribers(&command.topic).peekable();
        if subscribers.peek().is_none() {
            return Err("it does not subscribe to the topic of `--send` with QoS 2");
        }
        let connect = subscribers
            .find(|connect| connect.keeps_session() && !connect.client_id.as_str().is_empty())
            .ok_or("its subscription to the topic of `--send` is not in a persistent session")?;
        Ok((Message { qos: QoS::ExactlyOnce, ..command.clone() }, connect.client_id.clone()))
    }

    pub(super) async fn play_pubrel(&mut self) -> Findings {
        let (command, client) = match self.pubrel_target() {
            Ok(target) => target,
            Err(why) => return Findings::undecided(why),
        };
        let began = self.now;
        self.log.cut_handshake = None;
        self.send(Step::CutBeforePubrel { client: client.clone(), topic: command.topic.clone() })
            .await;
        self.send(Step::Publish(vec![command])).await;
        let limit = SLACK.max(self.plan.patience) + self.profile.busy_time;
        self.wait_until("it sends PUBREC", limit, |player| player.log.cut_handshake.is_some())
            .await;
        self.send(Step::Mend).await;
        let Some(cut_at) = self.log.cut_handshake.as_ref().map(|cut| cut.at) else {
            if self.has_ended() {
                return Findings::problem(Problem::Ended(self.how_it_ended()));
            }
            return Findings::undecided("it did not answer the QoS 2 message with PUBREC");
        };
        let findings = self.judge_recovery(began, cut_at).await;
        if !self.has_answered_pubrel() && findings.problems.iter().any(Problem::outlasts_trial) {
            self.discard_session(client).await;
        }
        findings
    }

    /// Ends the session, or the broker would repeat the PUBREL in all later trials, also to a new
    /// process. That is possible only while the client is not connected.
    async fn discard_session(&mut self, client: ClientId) {
        self.send(Step::Cut).await;
        self.wait_even_if_ended("its connection ends", SLACK, |player| !player.log.is_connected())
            .await;
        self.wait_even_if_ended("the broker has noticed that", STEADY_TIME, |_| false).await;
        if self.log.sessions.remove(&client) {
            self.send(Step::EndSession(client)).await;
        }
        self.send(Step::Mend).await;
    }

    /// Waits until the client has got past the repeated PUBREL, and behaves as before the cut.
    async fn judge_recovery(&mut self, began: Duration, cut_at: Duration) -> Findings {
        let Some(back_at) = self.await_connection(cut_at, self.time_to_connect()).await else {
            return Findings::problem(if self.has_ended() {
                Problem::Ended(self.how_it_ended())
            } else {
                Problem::NotBack(self.now.saturating_sub(cut_at))
            });
        };
        let patience = SLACK.max(self.plan.patience);
        let is_staying = |player: &Self| {
            let open = player.log.links_open_since(player.now.saturating_sub(SLACK));
            open >= player.profile.connections.len()
        };
        let limit = patience + self.time_to_connect();
        self.wait_until("it answers the repeated PUBREL", limit, |player| {
            let hang_ups = player.log.hang_ups();
            player.has_answered_pubrel()
                || is_staying(player)
                || hang_ups >= MAX_HANG_UPS
                || hang_ups >= HANG_UPS && player.now >= back_at + patience
        })
        .await;
        let was_repeated =
            self.log.cut_handshake.as_ref().is_some_and(|cut| !cut.repeated_on.is_empty());
        if was_repeated && !self.has_answered_pubrel() {
            if self.has_ended() {
                return Findings::problem(Problem::EndedAtPubrel(self.how_it_ended()));
            } else if self.log.hang_ups() > 0 && !is_staying(self) {
                return Findings::problem(Problem::HangsUpAtPubrel(self.log.hang_ups()));
            }
        }
        let failure = began..cut_at;
        let differences = self.settle(&failure).await;
        let mut problems = self.problems_after_recovery(Trial::Pubrel, &failure, differences).await;
        if self.log.owes_pubcomp() {
            problems.push(Problem::IgnoresPubrel);
        }
        let pause = back_at.saturating_sub(cut_at).as_secs_f32();
        let how = if self.has_answered_pubrel() { " with PUBCOMP" } else { "" };
        if !was_repeated && problems.is_empty() {
            return Findings::undecided("it began a new session, so no PUBREL was repeated");
        }
        Findings { success: Some(format!("back after {pause:.1} s{how}")), problems }
    }

    fn has_answered_pubrel(&self) -> bool {
        self.log.cut_handshake.as_ref().is_some_and(|cut| cut.is_complete)
    }
}
