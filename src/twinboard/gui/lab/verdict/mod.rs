//! Chooses what the badge in the Lab's header says. It answers two questions: do the displays show
//! the true states of the sensors, and has each subscriber got each message once? It is yellow for
//! a miss or a duplicate that MQTT allows or a switch explains, and red for a broken promise.
//!
//! `snapshot.verdict` is not this file's [`Verdict`], but one of its inputs.

mod badge;
mod breach;
mod messages;
mod settings;

use std::collections::BTreeSet;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::CableName;
use twinboard_configuration::system::NodeName;
use twinboard_configuration::system::Target;
use twinboard_execution::run::story::Subject;
use twinboard_execution::trace::Endpoint;
use twinboard_execution::verdict::Breach;
use twinboard_execution::verdict::Cause;
use twinboard_execution::verdict::account::{Account, Doubt, Outcome, Reason, Wait};
use twinboard_execution::world::reading::loss_text;
use twinboard_execution::world::reading::lost_states::LostState;
use twinboard_execution::world::reading::pending;
use twinboard_execution::world::reading::truth::Tile;
use twinboard_execution::world::snapshot::{CableState, RunState};
use twinboard_execution::world::{Snapshot, is_at_rest};
use twinboard_messaging::program::SensorState;
use twinboard_messaging::text::{counted, shortened, visible};

use self::messages::unfinished;
use crate::gui::context::truth::is_paused_after;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::remote;
use crate::gui::parts::standby::Replication;
use crate::gui::style::text;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// Ends a verdict whose cause is a rumqttd without its journal.
const WITHOUT_PERSISTENCE: &str = ": rumqttd runs without persistence";

/// The most characters of a client id.
const MAX_NAME: usize = 30;

/// What the badge says, in up to three lengths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub text: String,
    /// The text without its reason, for a header that has no room for both.
    without_reason: Option<String>,
    /// For a narrow header.
    short: String,
    pub level: Level,
    evidence: Evidence,
    /// The program whose missing retain flag explains the wrong tiles.
    pub source_without_retain: Option<NodeName>,
}

/// What a click on the verdict shows.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Evidence {
    /// The callout on the map that says why a tile is wrong, or where a message has ended.
    Callout,
    Node(NodeName),
    /// The description of a breach, and its first trace entry.
    Breach(String, Option<u64>),
    /// A message that has not arrived exactly once.
    Account,
    Timeline,
}

impl Default for Verdict {
    fn default() -> Self {
        Self::new(Level::Normal, "No messages yet", "No messages")
    }
}

impl Verdict {
    fn new(level: Level, text: impl Into<String>, short: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            without_reason: None,
            short: short.into(),
            level,
            evidence: Evidence::Timeline,
            source_without_retain: None,
        }
    }

    fn leading_to(self, evidence: Evidence) -> Self {
        Self { evidence, ..self }
    }

    /// Judges a snapshot: the worst thing that it shows decides.
    ///
    /// `wrong` are the tiles that are marked. `account` and `losses` lack what the user has
    /// dismissed. `lasts` says whether a condition with this name has been true for long enough to
    /// count.
    pub(crate) fn of(
        cx: &ViewContext,
        account: &Account,
        wrong: &[Tile<'_>],
        losses: &[&LostState],
        lasts: impl Fn(&str, bool) -> bool,
    ) -> Self {
        let tiles = cx.tiles();
        let account = &account.warnings();
        // In healthy traffic, some message is often in flight.
        let pending = Self::of_pending(cx);
        let stays_pending = lasts("pending", pending.is_some());
        let pending = pending.filter(|verdict| verdict.level == Level::Warn || stays_pending);
        // A wrong tile is final when no message is under way, and none is held back in a cable.
        let is_held = is_held_in_cable(cx);
        let stays_wrong = lasts("wrong", !wrong.is_empty() && is_at_rest(cx) && !is_held);
        let has_lasting_breach = lasts("found", !cx.lab.breaches.is_empty());
        let mut breach = cx.verdict.breaches.first();
        let mut of_disk = breach.take_if(|_| settings::are_breaches_of_disk(cx));
        of_disk.take_if(|_| settings::are_losses_outdated(cx, account));
        if breach.is_none() && has_lasting_breach {
            let is_of_disk = |found: &&Breach| settings::is_retained_lost_without_disk(cx, found);
            breach = cx.lab.breaches.iter().find(|found| !is_of_disk(found));
            of_disk = of_disk.or(cx.lab.breaches.iter().find(is_of_disk));
        }
        if let Some(crash) = Self::of_crash(cx) {
            return crash;
        }
        if let Some(split) = Self::of_split_brain(cx) {
            return split;
        }
        if let Some(takeovers) = Self::of_takeovers(cx) {
            return takeovers;
        }
        if let Some(disconnected) = Self::of_disconnected(cx) {
            return disconnected.with_counts(account);
        }
        // The loop protection has cut the bridges, so the loop is the cause of all else.
        if let Some(found) = cx.verdict.breaches.iter().find(|found| found.kind == BreachKind::Loop)
            && cx.cables.iter().any(|cable| cable.state != CableState::Whole)
        {
            return Self::of_breach(cx, found);
        }
        // A sensor that has lost its state, and has none now, explains its wrong tiles. It is
        // reported below as a lost state, so only other wrong tiles count here.
        let is_of_lost_state = |tile: &Tile<'_>| {
            let subject = Subject::of(tile);
            let mut unsent = losses.iter().filter(|loss| loss.is.is_none());
            unsent.any(|loss| subject == Subject::Sensor(loss.program.clone(), loss.sensor.clone()))
        };
        if !wrong.iter().all(is_of_lost_state) {
            // An earlier breach says nothing about a message that can still arrive.
            let may_arrive = is_held
                || unfinished_for_displays(cx).is_some()
                || cx
                    .brokers()
                    .any(|(_, broker)| broker.bridges.iter().any(|bridge| bridge.queued > 0));
            let is_final = stays_wrong || (breach.is_some() && !may_arrive);
            if is_final && let Some(verdict) = Self::of_missing_retain(cx, wrong) {
                return verdict;
            }
            return Self::of_wrong_tiles(cx, wrong, is_final).with_counts(account);
        }
        if let Some(breach) = breach {
            return Self::of_breach(cx, breach).with_effect(breach.kind, cx, account);
        }
        let missed = cx.verdict.counts.missed;
        if missed > 0 {
            let text = format!("Incomplete: {} not seen", counted(missed, "packet"));
            return Self::new(Level::Warn, text, "Incomplete");
        }
        if losses.is_empty()
            && let Some(breach) = of_disk
        {
            return Self::of_missing_disk(cx, breach).with_effect(breach.kind, cx, account);
        }
        Self::of_lost_states(losses)
            .or_else(|| Self::of_isolated_node(cx))
            .or_else(|| Self::of_dropped_lines(cx))
            .or_else(|| Self::of_unprocessed(cx))
            .or_else(|| Self::of_remote(cx, tiles))
            .or_else(|| Self::of_unknown_tiles(cx, tiles))
            .map_or_else(
                || Self::of_messages(cx, account, !tiles.is_empty(), pending).unless_down(cx),
                |verdict| verdict.with_counts(account),
            )
    }

    /// Whether this verdict must not replace `before` yet. A wrong tile is marked only after a moment, and a warning
    /// must not turn green for that moment.
    fn is_premature_after(&self, before: &Self, cx: &ViewContext) -> bool {
        self.level == Level::Good
            && matches!(before.level, Level::Warn | Level::Bad)
            && cx.tiles().iter().any(Tile::is_wrong)
    }

    /// The verdict if a broker has ended by itself or could not start.
    fn of_crash(snapshot: &Snapshot) -> Option<Self> {
        let (_, broker) = snapshot.brokers().find(|(host, broker)| {
            matches!(broker.run, RunState::Failed(_))
                && (snapshot.lab.totals.crashes.contains_key(&host.name)
                    || snapshot.lab.history.has_failed(&host.name))
        })?;
        let name = names::part(&snapshot.system, broker.name.as_str());
        let verdict = Self::new(Level::Bad, format!("{name} has failed"), "Broker failed");
        Some(verdict.leading_to(Evidence::Node(broker.name.clone())))
    }

    /// The verdict if a primary and its standby both serve clients.
    fn of_split_brain(snapshot: &Snapshot) -> Option<Self> {
        let mut links =
            snapshot.system.brokers().filter_map(|(.., broker)| broker.settings.standby.as_ref());
        links.find(|link| {
            Replication::of(snapshot, &CableName::new(&link.cable)) == Some(Replication::Split)
        })?;
        let verdict =
            Self::new(Level::Bad, "Split brain: both machines serve clients", "Split brain");
        Some(verdict.explained_by(snapshot, Cause::SplitBrain))
    }

    /// The verdict if another client at an external broker has the id of one of the lab's
    /// programs.
    fn of_takeovers(snapshot: &Snapshot) -> Option<Self> {
        let cause = remote::programs(snapshot).find_map(|program| snapshot.takeovers(program))?;
        let id = visible(shortened(cause.session.client.as_str(), MAX_NAME));
        let verdict = Self::new(
            Level::Warn,
            format!("The client id {id} may be in use elsewhere"),
            "Id in use?",
        );
        Some(verdict.leading_to(Evidence::Breach(cause.to_string(), None)))
    }

    /// The verdict if no machine of a pair serves, or a part stays disconnected without a fault.
    /// [`Self::of_remote`] speaks for the programs at external brokers.
    fn of_disconnected(snapshot: &Snapshot) -> Option<Self> {
        if let Some((machine, text)) = snapshot.unserved_pair() {
            return Some(
                Self::new(Level::Bad, text, "Nobody serves").leading_to(Evidence::Node(machine)),
            );
        }
        let mut parts = snapshot.disconnected_parts().into_iter();
        let part = parts.find(|part| {
            remote::programs(snapshot).all(|program| program.name.as_str() != part.name)
        })?;
        let text = text::capitalized(&names::unquoted(&snapshot.system, &part.sentence));
        let name = text::capitalized(&names::cable(&snapshot.system, &part.name));
        let level = if snapshot.verdict.breaches.is_empty() { Level::Warn } else { Level::Bad };
        let verdict = Self::new(level, text, "Not connected")
            .leading_to(Evidence::Breach(part.sentence, None));
        Some(Self { without_reason: Some(format!("{name} is not connected")), ..verdict })
    }

    /// The verdict if all cables between a running node and the rest of its cluster are cut.
    fn of_isolated_node(snapshot: &Snapshot) -> Option<Self> {
        let brokers = snapshot.brokers().zip(snapshot.system.brokers());
        let nodes: Vec<_> = brokers
            .filter(|((_, view), (.., broker))| {
                view.run.is_alive() && broker.settings.cluster.is_some()
            })
            .map(|((host, _), _)| host)
            .collect();
        let is_node = |end: &Endpoint| nodes.iter().any(|it| end.as_board() == Some(&it.name));
        let isolated = nodes.iter().find(|node| {
            let mut links = snapshot
                .cables
                .iter()
                .filter(|cable| {
                    let Some(dialer) = &cable.dialer else { return false };
                    let ends = [dialer, &cable.target];
                    ends.into_iter().all(is_node)
                        && ends.map(Endpoint::as_board).contains(&Some(&node.name))
                })
                .peekable();
            links.peek().is_some() && links.all(|cable| cable.state != CableState::Whole)
        })?;
        let text = format!("{} is cut off from the cluster", isolated.title);
        let node = NodeName::new(isolated.name.as_str());
        Some(Self::new(Level::Warn, text, "Node cut off").leading_to(Evidence::Node(node)))
    }

    /// The verdict if a worker was ended before it had processed all that it had received.
    fn of_unprocessed(snapshot: &Snapshot) -> Option<Self> {
        let (_, worker) = snapshot.programs().find(|(_, it)| snapshot.unprocessed(&it.name) > 0)?;
        let count = snapshot.unprocessed(&worker.name);
        let name = names::part(&snapshot.system, worker.name.as_str());
        let text = format!("{name} received {} that it never processed", counted(count, "message"));
        Some(
            Self::new(Level::Warn, text, format!("{count} never processed"))
                .explained_by(snapshot, Cause::Unprocessed),
        )
    }

    /// The verdict if an external broker is not reached, its bridge is down, or heartbeats
    /// are missing. If the lab only listens there, it cannot know what is lost.
    fn of_remote(snapshot: &Snapshot, tiles: &[Tile<'_>]) -> Option<Self> {
        let programs: Vec<_> = remote::programs(snapshot).collect();
        let first = programs.first()?;
        if let Some(offline) = programs.iter().find(|program| !program.is_online()) {
            let name = names::part(&snapshot.system, offline.name.as_str());
            let verdict =
                Self::new(Level::Warn, format!("{name} is not connected"), "Not connected");
            return Some(verdict.leading_to(Evidence::Node(offline.name.clone())));
        }
        if programs.iter().any(|program| matches!(program.state.bridge, Some((false, _)))) {
            return Some(Self::new(Level::Warn, "The bridge is not connected", "Bridge is down"));
        }
        let list = |test: fn(&SensorState) -> bool| {
            programs.iter().find_map(|program| program.state.list_remote(test))
        };
        if let Some(gone) = list(SensorState::is_source_gone) {
            return Some(Self::new(Level::Warn, format!("No heartbeat for {gone}"), "Out of date"));
        }
        if let Some(sensors) = list(SensorState::is_not_confirmed) {
            return Some(Self::new(
                Level::Normal,
                format!("Not confirmed: {sensors}"),
                "Not confirmed",
            ));
        }
        let only_listens =
            snapshot.programs().all(|(_, program)| program.setup.facts.publishes.is_empty());
        if !only_listens || !tiles.is_empty() {
            return None;
        }
        let board = names::board(&snapshot.system, snapshot.broker_of(first)?.as_str());
        Some(Self::new(Level::Good, format!("Connected to {board}"), "Connected"))
    }

    /// The verdict if sensors have lost their states in a restart.
    fn of_lost_states(losses: &[&LostState]) -> Option<Self> {
        let program = losses.first()?.program.clone();
        let verdict = Self::new(Level::Warn, loss_text::title(losses), "State lost");
        Some(verdict.leading_to(Evidence::Node(program)))
    }

    /// The verdict if a standby broker has dropped text lines.
    fn of_dropped_lines(snapshot: &Snapshot) -> Option<Self> {
        let count =
            snapshot.lab.totals.dropped_lines.values().copied().reduce(u64::saturating_add)?;
        let text = format!("The standby has dropped {}", counted(count, "text line"));
        Some(
            Self::new(Level::Warn, text, format!("{count} dropped"))
                .explained_by(snapshot, Cause::LinesDropped),
        )
    }

    /// Lets a click show the diagnosis with this cause and its fix, if the snapshot has one.
    fn explained_by(self, snapshot: &Snapshot, cause: Cause) -> Self {
        match snapshot.lab.causes.iter().find(|diagnosis| diagnosis.cause == cause) {
            Some(diagnosis) => self.leading_to(Evidence::Breach(diagnosis.to_string(), None)),
            None => self,
        }
    }

    /// Turns a good verdict into a warning while a broker is down, even if nothing is lost.
    fn unless_down(self, snapshot: &Snapshot) -> Self {
        let down = brokers_down(snapshot);
        let what = match down[..] {
            [] => return self,
            _ if matches!(self.level, Level::Warn | Level::Bad) => return self,
            [one] => why_down(snapshot, one, "is down"),
            _ => format!("{} brokers are down", down.len()),
        };
        let has_no_disk = down.iter().any(|name| has_lost_all(snapshot, name));
        let is_complete =
            snapshot.lab.account.exceptions(&[Outcome::Missed, Outcome::Unknown]).is_empty();
        let rest = if has_no_disk {
            WITHOUT_PERSISTENCE
        } else if is_complete {
            "; nothing is lost so far"
        } else {
            ""
        };
        let verdict = Self::new(Level::Warn, format!("{what}{rest}"), "A broker is down");
        Self { without_reason: Some(what), ..verdict }.leading_to(Evidence::Node(down[0].clone()))
    }

    /// The verdict about wrong tiles. `is_final` says that no message is going to correct them.
    fn of_wrong_tiles(snapshot: &Snapshot, wrong: &[Tile<'_>], is_final: bool) -> Self {
        let viewers: BTreeSet<_> = wrong.iter().map(|tile| &tile.viewer.name).collect();
        let (who, is, shows) = match viewers.len() {
            1 => (names::part(&snapshot.system, wrong[0].viewer.name.as_str()), "is", "shows"),
            _ => ("The displays".to_owned(), "are", "show"),
        };
        let is_paused = |tile: &Tile<'_>| {
            tile.truth.origin.is_some_and(|(_, at)| is_paused_after(snapshot, at))
        };
        let verdict = if is_final {
            let is_one = wrong.iter().all(|tile| Subject::of(tile) == Subject::of(&wrong[0]));
            let what = if is_one { "a wrong state" } else { "wrong states" };
            Self::new(Level::Bad, format!("{who} {shows} {what}"), "Wrong state")
        } else if wrong.iter().all(is_paused) && cut_bridges(snapshot).is_none() {
            Self::new(Level::Normal, format!("{who} {is} behind: the run is paused"), "Paused")
        } else {
            // Queued messages cannot explain a state that no broker has received.
            let why = if wrong.iter().all(|tile| tile.truth.unsent) {
                ": a change is not acknowledged".to_owned()
            } else if snapshot.lab.account.has_reason(Reason::Doubt(Doubt::FullQueue)) {
                ": a queue is full".to_owned()
            } else {
                unfinished_for_displays(snapshot).map_or_default(|words| format!(": {words}"))
            };
            let (behind, short) = match cut_bridges(snapshot) {
                Some(cut) if viewers.len() == 1 => {
                    (format!("{cut}, and {who} is behind"), "Bridge is cut")
                }
                Some(cut) => (format!("{cut}, and the displays are behind"), "Bridge is cut"),
                None => (format!("{who} {is} behind"), "Display is behind"),
            };
            let verdict = Self::new(Level::Warn, format!("{behind}{why}"), short);
            Self { without_reason: Some(behind), ..verdict }
        };
        verdict.leading_to(Evidence::Callout)
    }

    /// The verdict if no tile is wrong, but one cannot be seen or compared.
    fn of_unknown_tiles(snapshot: &Snapshot, tiles: &[Tile<'_>]) -> Option<Self> {
        let mut programs =
            tiles.iter().flat_map(|tile| tile.owner.program().into_iter().chain([tile.viewer]));
        if let Some(down) = programs.find(|program| {
            program.run != RunState::Running && !snapshot.system.is_spare(&program.name)
        }) {
            let text = why_down(snapshot, &down.name, "does not run");
            return Some(
                Self::new(Level::Warn, text, "A program is down")
                    .leading_to(Evidence::Node(down.name.clone())),
            );
        }
        if let Some(device) = tiles.iter().find_map(|tile| tile.offline_device(snapshot)) {
            let name = names::client(&snapshot.system, device.session.client.as_str());
            let text = format!("The device {} is offline", visible(shortened(&name, MAX_NAME)));
            return Some(Self::new(Level::Warn, text, "Device offline"));
        }
        let tile = tiles.iter().find(|tile| {
            tile.truth.state.is_none()
                && tile.owner.program().is_none_or(|owner| owner.run.is_alive())
        })?;
        let name = tile.truth.name.label();
        let (text, place) = match tile.owner.program() {
            Some(owner) => (format!("{name} has no state yet"), owner),
            None => (format!("{name} waits for its device to publish"), tile.viewer),
        };
        Some(
            Self::new(Level::Warn, text, "State unknown")
                .leading_to(Evidence::Node(place.name.clone())),
        )
    }
}

/// Whether a cable holds a packet, or is cut silently while a message is in flight.
pub(super) fn is_held_in_cable(snapshot: &Snapshot) -> bool {
    let is_in_flight = snapshot.lab.account.has_reason(Reason::Wait(Wait::InFlight));
    snapshot
        .cables
        .iter()
        .any(|cable| !cable.held.is_empty() || (is_in_flight && cable.state == CableState::Silent))
}

/// "The bridge is cut", if one is.
fn cut_bridges(snapshot: &Snapshot) -> Option<String> {
    let bridges = || snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
    // The bridges between peers are called links.
    let cut = bridges().filter(|bridge| {
        bridge.cable != CableState::Whole && snapshot.system.opposite_bridge(&bridge.name).is_none()
    });
    match (cut.count(), bridges().count()) {
        (0, _) => None,
        (1, 1) => Some("The bridge is cut".to_owned()),
        (1, _) => Some("A bridge is cut".to_owned()),
        (count, _) => Some(format!("{count} bridges are cut")),
    }
}

/// The brokers that should run and do not. A spare board may stay switched off.
fn brokers_down(snapshot: &Snapshot) -> Vec<&NodeName> {
    let down = snapshot.brokers().filter(|(host, broker)| {
        broker.run != RunState::Running && (host.power || !snapshot.system.is_spare(&broker.name))
    });
    down.map(|(_, broker)| &broker.name).collect()
}

/// Says that a node is frozen or that its board has no power, or else `usual`.
fn why_down(snapshot: &Snapshot, node: &NodeName, usual: &str) -> String {
    let name = names::part(&snapshot.system, node.as_str());
    match snapshot.node(node) {
        Some((host, _)) if !host.power => format!("{} has no power", host.title),
        Some((_, view)) if *view.run() == RunState::Frozen => format!("{name} is frozen"),
        _ if snapshot.is_successor_offline(node) => {
            format!("Your client in the place of {name} is offline")
        }
        _ => format!("{name} {usual}"),
    }
}

/// Whether a broker has ended and is a rumqttd that keeps nothing on a disk.
fn has_lost_all(snapshot: &Snapshot, broker: &NodeName) -> bool {
    snapshot.system.is_plain_rumqttd(&Target::Node(broker.clone()))
        && snapshot.node(broker).is_some_and(|(_, node)| !node.run().is_alive())
}

/// What is [`unfinished`], without the messages for clients from outside and from the console,
/// which keep no display waiting.
fn unfinished_for_displays(snapshot: &Snapshot) -> Option<String> {
    let is_guest = |id: &str| {
        let mut programs = snapshot.programs().map(|(_, program)| &program.setup);
        snapshot.bridge_of(&CableName::new(id)).is_none()
            && !programs
                .any(|setup| setup.line().is_none() && setup.facts.session.client_id.as_str() == id)
    };
    let mut counts = snapshot.verdict.counts;
    let sessions = snapshot.brokers().flat_map(|(_, broker)| pending::sessions(broker));
    let (guests, own): (Vec<_>, Vec<_>) = sessions.partition(|session| is_guest(session.client));
    if !guests.is_empty() {
        let total = |is_connected| {
            let sessions = own.iter().filter(|session| session.is_connected == is_connected);
            sessions.map(|session| session.total as u64).sum()
        };
        counts.waiting = counts.waiting.min(total(false));
        counts.under_way = counts.under_way.min(total(true));
    }
    unfinished(&counts, &snapshot.lab.account.of(|it| !is_guest(it.session.client.as_str())))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use twinboard_execution::world::snapshot::NodeView;

    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn a_warning_stays_while_a_tile_is_wrong_but_not_marked_yet() {
        let mut lab = fixtures::SimLab::builtin("dual-board");
        let warning = Verdict::new(Level::Warn, "Card 1 monitor does not run", "");
        let stays = |snapshot| {
            let cx = fixtures::context(&snapshot);
            Verdict::of(&cx, &cx.lab.account, &[], &[], |_, holds| holds)
                .is_premature_after(&warning, &cx)
        };
        assert!(stays(lab.cut("bridge_to_broker1").click("card1_monitor", 1).snapshot()));
        assert!(!stays(lab.mend("bridge_to_broker1").snapshot()));
    }

    #[test]
    fn a_crash_is_named_until_the_broker_runs_again() {
        let mut snapshot = fixtures::SimLab::builtin("dual-board").snapshot();
        let text = |snapshot: &Snapshot| {
            Verdict::of(
                &fixtures::context(snapshot),
                &snapshot.lab.account,
                &[],
                &[],
                |_, holds| holds,
            )
            .text
        };
        let crashes = &mut Arc::make_mut(&mut snapshot.lab.totals).crashes;
        crashes.insert(snapshot.hosts[0].name.clone(), "a panic".to_owned());
        assert_eq!(text(&snapshot), "The displays are up to date");
        for node in &mut snapshot.hosts[0].nodes {
            if let NodeView::Broker(broker) = node {
                broker.run = RunState::Failed("a panic".to_owned());
            }
        }
        assert_eq!(text(&snapshot), "Board 1's broker has failed");
    }

    #[test]
    fn without_displays_the_verdict_says_what_became_of_the_messages() {
        use twinboard_execution::verdict::{self, Counts};
        let mut snapshot = fixtures::counting();
        snapshot.lab.history = twinboard_execution::world::history::History::default();
        snapshot.lab.account = Arc::default();
        let settled = Counts { published: 12, delivered: 30, ..Counts::default() };
        for (counts, expected) in [
            (Counts::default(), "No messages yet"),
            (Counts { under_way: 2, ..settled }, "2 messages are in flight"),
            (Counts { waiting: 1, ..settled }, "1 message is queued"),
            (Counts { missed: 300, ..settled }, "Incomplete: 300 packets not seen"),
        ] {
            snapshot.verdict = Arc::new(verdict::Verdict { counts, ..verdict::Verdict::default() });
            let cx = fixtures::context(&snapshot);
            assert_eq!(
                Verdict::of(&cx, &cx.lab.account, &[], &[], |_, holds| holds).text,
                expected
            );
        }
    }
}
