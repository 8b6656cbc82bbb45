//! Plays a short run in simulated time, and turns it into a *story*: a list of [`Scene`]s, which a
//! lesson animates on the map. Two stories can be compared, to show what a changed setting does.
//! Nothing here draws.
//!
//! For a system that is still running, a [`Fate`] tells in the same words what has become of the
//! user's last click.
//!
//! ```text
//! System, steps ---> World ---> trace, journeys ---> scenes ---> Story
//!                 Snapshot ---> journeys ---> the Fate of one click
//! ```

mod fate;
#[cfg(test)]
mod fate_tests;
mod lost_state;
mod scene;
mod selection;
mod teller;
mod unmet;
mod way;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use fate::{Fate, Subject, is_overwritten_by_rival};
pub use scene::{Place, Scene, Tone, payload_text};
pub(crate) use teller::HANDSHAKE;
pub use teller::{Focus, tell_part};

use twinboard_configuration::conf::scenario::{Expectation, Step, StepAction};
use twinboard_configuration::system::System;

use super::lesson::{SEED, SETTLE};
use super::player::{Progress, ScriptPlayer};
use super::script::Script;
use super::slices::end_slice;
use crate::trace::names;
use crate::verdict::journey::InMosquitto;
use crate::world::Snapshot;
use crate::world::sim::World;
use crate::world::snapshot::BridgeState;

/// After the last step, packets that are under way arrive within this time.
const LAST_PACKETS: Duration = Duration::from_millis(30);

/// One part of a run, such as a question of a lesson: its steps, and what is waited for after them.
pub(crate) type Act<'a> = (&'a [Step], &'a [Expectation]);

/// What a caption says about a difference between mosquitto and Twinboard's broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AboutMosquitto {
    /// The message has stopped at a bridge, but would arrive with mosquitto.
    WouldDeliver(InMosquitto),
    /// Mosquitto's bridge has sent an old retained message again, which has overwritten the state.
    HasResentOldMessage,
}

#[derive(Debug)]
pub struct Story {
    /// The system that was played. Its steps are the commands with their times, so a timeline can
    /// repeat the run.
    pub system: Arc<System>,
    /// All scenes of the last act.
    pub scenes: Vec<Scene>,
    /// The scenes that are animated, because they decide the lesson's question.
    pub played: Vec<Scene>,
    /// The scenes that stay on the map at the end.
    pub result: Vec<Scene>,
    /// The first trace entry of the last act.
    pub since: u64,
    /// The state of the system when the run has ended.
    pub end: Snapshot,
    /// What the last act has waited for in vain.
    pub unmet: Option<String>,
}

impl Story {
    /// Plays all acts, and tells the last one. A wait that times out does not end the run, because
    /// a variant of a lesson may never meet its condition.
    pub(crate) async fn play(
        system: System,
        acts: &[Act<'_>],
        focus: &Focus,
    ) -> Result<Self, String> {
        let mut world = World::new(Arc::new(system.clone()), SEED)?;
        let Ok(mut player) = ScriptPlayer::new(&mut world);
        let mut done = Vec::new();
        // These three are about the last act.
        let mut first_step = 0;
        let mut since = 0;
        let mut unmet = None;
        for (steps, expectations) in acts {
            first_step = done.len();
            since = player.snapshot.entries.last_number() + 1;
            unmet = None;
            let mut has_failed = false;
            // After a step that fails, the rest of the act is played as a new script.
            while let Some(remaining @ [_, ..]) = steps.get(done.len() - first_step..) {
                has_failed = play_until_failure(&mut player, remaining, &mut done).await;
                if has_failed
                    && unmet.is_none()
                    && let Some(Step { action: StepAction::WaitUntil { condition, .. }, .. }) =
                        done.last()
                {
                    unmet = unmet::sentence(condition, &player.snapshot);
                }
                if player.ended_by.is_some() {
                    break;
                }
            }
            // If the last step has run out of time, the map must show that moment.
            if !has_failed {
                let Ok(_) = player.wait_for(expectations, SETTLE);
            }
            unmet = first_unmet(expectations, &player.snapshot).or(unmet);
        }
        end_slice().await;
        world.run_until(world.now() + LAST_PACKETS);
        let mut end = world.snapshot();
        world.inspect(&mut end);
        if let Some(why) = &mut unmet
            && let Some((_, expectations)) = acts.last()
            && let Some(at_end) = first_unmet(expectations, &end)
        {
            // The map shows the end, and two clients that disconnect each other may have swapped by
            // then.
            *why = at_end;
        }
        let mut scenes = teller::tell(&end, since, &done[first_step..], focus);
        let mut losses = lost_state::scenes(&done[first_step..], &end);
        for lost in &losses {
            let later = scenes.iter().position(|scene| scene.at > lost.at);
            scenes.insert(later.unwrap_or(scenes.len()), lost.clone());
        }
        losses.extend(selection::missed_change(&scenes, &end));
        let deciding = selection::deciding(&scenes, focus, &end);
        let result = selection::result(&deciding, losses, focus, &end);
        done.retain(|step| !step.action.is_wait());
        Ok(Self {
            system: Arc::new(System { steps: done, ..system }),
            scenes,
            played: deciding,
            result,
            since,
            end,
            unmet,
        })
    }

    /// For each scene, whether the other story has none like it. The order does not count, because
    /// it depends on latencies.
    pub fn unmatched_scenes(&self, other: &Self) -> Vec<bool> {
        let mut others: Vec<_> = other.scenes.iter().map(Scene::identity).collect();
        let mut is_unmatched = Vec::new();
        for identity in self.scenes.iter().map(Scene::identity) {
            let matching = others.iter().position(|other| *other == identity);
            if let Some(index) = matching {
                others.remove(index);
            }
            is_unmatched.push(matching.is_none());
        }
        is_unmatched
    }

    /// The final states that differ from those of the other story, in one line for each program or
    /// bridge: "anna: 2 received".
    pub fn differing_states(&self, other: &Self) -> Vec<String> {
        let other_states = other.states();
        let mut different = Vec::new();
        for (key @ (name, _), state) in self.states() {
            if other_states.get(&key) != Some(&state) {
                different.push((name, state));
            }
        }
        let lines = different.chunk_by(|(name, _), (next, _)| name == next).map(|states| {
            let (name, _) = states[0];
            let words: Vec<_> = states.iter().map(|(_, state)| state.as_str()).collect();
            format!("{}: {}", names::part(&self.system, name), words.join(", "))
        });
        lines.collect()
    }

    /// What the programs and bridges show at the end. The key is the name of the program or bridge,
    /// and the index among its states.
    fn states(&self) -> BTreeMap<(&str, usize), String> {
        let connected =
            |is_connected| if is_connected { "connected" } else { "not connected" }.to_owned();
        // Earlier messages belong to other acts.
        let began = self.end.entries.get(self.since).map_or(self.end.now, |entry| entry.at);
        let mut all = BTreeMap::new();
        for (_, program) in self.end.programs() {
            let shown = &program.state.shown;
            // A program is described by its last two messages, unless it has a summary to show.
            let new = shown.messages.iter().take(2).rev().filter(|message| message.at >= began);
            let last = new.map(|message| format!("{} \"{}\"", message.topic, message.payload));
            let last = last
                .reduce(|earlier, later| format!("{earlier} and {later}"))
                .map_or("received nothing".to_owned(), |last| format!("received {last}"));
            let sensors = program
                .state
                .sensors()
                .map(|sensor| format!("{} {}", sensor.name.title(), sensor.words()));
            let activity = match shown.summary() {
                Some((summary, _)) if !program.setup.can("publish") => summary,
                _ => last,
            };
            let states = [connected(program.is_online()), activity].into_iter().chain(sensors);
            all.extend(states.enumerate().map(|(at, state)| ((program.name.as_str(), at), state)));
        }
        for bridge in self.end.brokers().flat_map(|(_, broker)| &broker.bridges) {
            all.insert(
                (bridge.name.as_str(), 0),
                connected(matches!(bridge.state, BridgeState::Connected { .. })),
            );
        }
        all
    }
}

fn first_unmet(expectations: &[Expectation], snapshot: &Snapshot) -> Option<String> {
    expectations.iter().find_map(|expected| unmet::sentence(&expected.condition, snapshot))
}

/// Plays steps, and adds each to `done` with its time. Returns whether the last of them has failed.
async fn play_until_failure(
    player: &mut ScriptPlayer<'_, World>,
    steps: &[Step],
    done: &mut Vec<Step>,
) -> bool {
    let mut script = Script::new(steps.to_vec(), player.commands_sent);
    let known_loop = player.snapshot.found_loop.clone();
    let mut has_failed = false;
    let mut watch = |progress: Progress<'_>| {
        if let Progress::Step { step, now, failed, .. } = progress {
            done.push(Step { at: Some(now), ..step.clone() });
            has_failed = failed.is_some();
        }
    };
    loop {
        let Ok(flow) = player.play_turn(&mut script, known_loop.as_ref(), &mut watch);
        if flow.is_break() {
            return has_failed;
        }
        end_slice().await;
    }
}
