//! Chooses what the notice line tells a user who has just started. It says what was found in the
//! user's folder, whose brokers run here as copies. Otherwise it gives hints, each once: to cause a message,
//! and to cut and mend a bridge, or to switch off a primary. For the dual board, they are the README's
//! four things, and then its three switches. A hint ends when it is followed, or when the user breaks something else, unless
//! a cable is cut. A step of the plan for a class gives its hints again, and ends with one of its own.

use std::collections::BTreeSet;
use std::time::Duration;

use lucide_icons::Icon;
use serde::{Deserialize, Serialize};
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{Action as NodeAction, NodeName};
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, ProgramView};
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, FaultKind};
use twinboard_messaging::program::Origin;
use twinboard_messaging::program::state::PUBLISHED;

use super::demo::can_play;
use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::dialogs::chooser::PlanPart;
use crate::gui::map::Map;
use crate::gui::style::text::capitalized;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::node_switch;
use crate::gui::{map, parts};

/// Which hints are still due.
#[derive(Debug, Default)]
pub(crate) struct Hints {
    /// Whether the user has followed the hints or closed them, now or at an earlier start.
    pub(super) are_done: bool,
    /// The hints before it are over, also at the next start.
    pub(super) stage: Stage,
    /// The number of the last command in the trace that the hints have seen; `None` before the first frame.
    seen_command: Option<u64>,
    /// The step of the plan for a class, if the user has asked for the hints by one.
    pub(super) part_of_plan: Option<PlanPart>,
    /// Whether a bridge has had a clean session during that step.
    has_seen_clean_bridge: bool,
    /// The text of the hint that is due.
    pub(super) next: Option<String>,
    /// Whether the brokers are copies of the user's, until the user has closed what is said about that.
    pub(super) has_copies: bool,
    /// Whether to say that the programs have no windows of their own here, and how to open them.
    pub tells_of_one_window: bool,
}

/// What a hint is about, in the order of the hints.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Stage {
    #[default]
    Message,
    Stop,
    Bridge,
    SlowMotion,
    Switches,
}

/// A hint that the user can close.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hint {
    Copies,
    NextStep,
}

impl Hints {
    /// The hint to show now; `None` when all were followed or closed. `tried` has the switches that were turned off.
    pub(super) fn notice(
        &mut self,
        snapshot: &Snapshot,
        map: &Map,
        tried: &[NodeSwitch],
    ) -> Option<Notice> {
        // The note about the single window ends with the user's first command.
        self.tells_of_one_window &= snapshot.commands_done == 0;
        if self.has_copies {
            return Some(copies_notice(snapshot));
        }
        self.next = if self.are_done { None } else { self.next_hint(snapshot, map, tried) };
        self.are_done = self.next.is_none();
        let why = "Separate windows would cover each other on this screen.";
        let notice = match &self.next {
            Some(next) => Notice::new(Level::Normal, next),
            None if self.tells_of_one_window => Notice::new(Level::Normal, why),
            None => return None,
        };
        let windows =
            Button::quiet("Separate windows").icon(Icon::AppWindow).of("anyway").hint(why);
        let notice = if self.tells_of_one_window {
            notice.with(windows, Action::ToggleWindows)
        } else {
            notice
        };
        Some(notice.closable("Close the hints", Action::Close(Hint::NextStep)))
    }

    /// The hint about what the user has not tried yet; `None` if all was tried.
    fn next_hint(
        &mut self,
        snapshot: &Snapshot,
        map: &Map,
        tried: &[NodeSwitch],
    ) -> Option<String> {
        if snapshot.hosts.is_empty() {
            return Some(
                "Add two boards with \"Add board\". Then drag from one board's \"Bridge\" button to the other board."
                    .to_owned(),
            );
        }
        let cards = Cards::of(snapshot);
        if cards.is_some() && !tried.is_empty() {
            self.stage = Stage::Switches;
        }
        if let Some(cards) = &cards {
            self.skip_if_ignored(snapshot, cards);
        }
        let message = message_hint(snapshot, map.has_windows);
        if self.stage == Stage::Message && !message.was_followed {
            return Some(message.text);
        }
        self.stage = self.stage.max(Stage::Stop);
        let Some(cards) = cards else {
            return bridge_hint(snapshot, message.again).or_else(|| failover_hint(snapshot));
        };
        let first = names::part(&snapshot.system, cards.first.name.as_str());
        let click = format!("click a sensor of {first}");
        loop {
            let (hint, next) = match self.stage {
                _ if has_cut(snapshot) && self.stage <= Stage::Bridge => {
                    (bridge_hint(snapshot, &click), Stage::SlowMotion)
                }
                Stage::Message | Stage::Stop => {
                    (cards.stop_hint(snapshot, map, &click), Stage::Bridge)
                }
                Stage::Bridge => (bridge_hint(snapshot, &click), Stage::SlowMotion),
                Stage::SlowMotion if self.part_of_plan == Some(PlanPart::Basics) => {
                    return Some("Click \"Lessons\" for the next step of the plan.".to_owned());
                }
                Stage::SlowMotion => (slow_motion_hint(snapshot, &click), Stage::Switches),
                Stage::Switches => {
                    let hint = cards.switch_hint(snapshot, tried, &map.with_switches);
                    if hint.is_none() && self.part_of_plan == Some(PlanPart::Switches) {
                        return self.bridge_session_hint(snapshot, &click);
                    }
                    return hint;
                }
            };
            if hint.is_some() {
                return hint;
            }
            self.stage = next;
        }
    }

    /// Ends the present hint if the user stops, starts or switches off a part that it does not name.
    fn skip_if_ignored(&mut self, snapshot: &Snapshot, cards: &Cards<'_>) {
        let command = snapshot.lab.history.last_command.as_ref();
        let number = command.map_or(0, |command| command.number);
        // A run that is opened again brings its old commands.
        let is_new = self.seen_command.replace(number).is_some_and(|seen| seen != number);
        let Some(command) = command else { return };
        let is_other_step = match &command.event {
            Event::Node { node, action: NodeAction::Stop | NodeAction::Start } => {
                self.stage > Stage::Stop || *node != cards.second.name
            }
            // A broker also restarts for an edit.
            Event::Node { node, .. } => snapshot.program(node).is_some(),
            // The hint about the second card then says how to get its power back.
            Event::Power { on: false, .. } => self.stage > Stage::Stop,
            _ => false,
        };
        // The hint to mend a bridge must stay, because the later ones need it.
        if is_new && is_other_step && self.part_of_plan.is_none() && !has_cut(snapshot) {
            self.stage = match self.stage {
                Stage::Message => Stage::Stop,
                Stage::Stop => Stage::Bridge,
                Stage::Bridge => Stage::SlowMotion,
                Stage::SlowMotion | Stage::Switches => Stage::Switches,
            };
        }
    }

    /// The last hints of the plan, until the bridge's session was switched off and on again.
    fn bridge_session_hint(&mut self, snapshot: &Snapshot, click: &str) -> Option<String> {
        let mut bridges = snapshot.system.brokers().flat_map(|(.., it)| &it.settings.bridges);
        if bridges.any(|bridge| bridge.cleansession) {
            self.has_seen_clean_bridge = true;
            return Some(format!(
                "Click \"Cut\", {click} twice, and click \"Mend\". Then switch the bridge's session on again."
            ));
        }
        let first = "Now click the bridge on the map, and switch its \"Persistent session\" off.";
        (!self.has_seen_clean_bridge).then(|| first.to_owned())
    }

    /// Gives the hints for a step of the plan, also if they were given before.
    pub(super) fn begin(&mut self, part: PlanPart) {
        self.are_done = false;
        self.part_of_plan = Some(part);
        self.has_seen_clean_bridge = false;
        self.stage = match part {
            PlanPart::Basics => Stage::Message,
            PlanPart::Switches => Stage::Switches,
        };
    }

    pub(super) fn close(&mut self, hint: Hint) {
        match hint {
            Hint::Copies => self.has_copies = false,
            Hint::NextStep => {
                self.are_done = true;
                self.tells_of_one_window = false;
            }
        }
    }
}

/// Says what was found in the user's folder: the first and the last line of the system's description.
fn copies_notice(snapshot: &Snapshot) -> Notice {
    let mut lines = snapshot.system.description.lines();
    let ends: Vec<_> = [lines.next(), lines.next_back()].into_iter().flatten().collect();
    let more = Button::quiet("More…").icon(Icon::Info).of("about the copies");
    let mut notice = Notice::new(Level::Normal, ends.join(" ")).with(more, Action::Help);
    if can_play(snapshot) {
        notice = notice.with(Button::primary("Send messages").icon(Icon::Play), Action::PlayDemo);
    }
    notice.closable("Close what was found", Action::Close(Hint::Copies))
}

/// The two monitors of a dual board.
struct Cards<'a> {
    first: &'a ProgramView,
    second: &'a ProgramView,
}

impl<'a> Cards<'a> {
    fn of(snapshot: &'a Snapshot) -> Option<Self> {
        let of_kind =
            |kind| snapshot.programs().map(|(_, it)| it).find(|it| it.setup.kind.name == kind);
        Some(Self { first: of_kind("card1")?, second: of_kind("card2")? })
    }

    /// Whether a client from outside has the place of the second monitor.
    fn is_replaced(&self, snapshot: &Snapshot) -> bool {
        let name = &self.second.name;
        snapshot.successor(name).is_some() || snapshot.is_successor_offline(name)
    }

    /// The hint to stop the second monitor, `click` a sensor, and start it, until it was started.
    fn stop_hint(&self, snapshot: &Snapshot, map: &Map, click: &str) -> Option<String> {
        let lane = snapshot.lab.history.part(self.second.name.as_str());
        let mut commands = lane.iter().filter_map(|change| Some((change.at, change.command()?)));
        let is_start =
            |event: &Event| matches!(event, Event::Node { action: NodeAction::Start, .. });
        if self.is_replaced(snapshot) || commands.clone().any(|(_, event)| is_start(event)) {
            return None;
        }
        let (board, _) = snapshot.program(&self.second.name)?;
        if !board.power {
            return Some(format!(
                "Click the power button of {} to switch it on again.",
                board.title
            ));
        }
        let name = names::part(&snapshot.system, self.second.name.as_str());
        let stopped = commands.next_back().filter(|_| !self.second.run.is_alive());
        let has_clicked = stopped.map(|(at, _)| was_clicked(self.first, at));
        if !map.has_windows && !map.has_stop_buttons {
            return Some(match has_clicked {
                None => format!("Click the name {name}, and stop it in its details."),
                Some(false) => format!("Now click \"Map\", and {click}."),
                Some(true) => format!("Now click the name {name}, and start it in its details."),
            });
        }
        let place =
            if map.has_windows { format!("in the window of {name}") } else { format!("on {name}") };
        Some(match has_clicked {
            None => format!("Click \"Stop\" {place}, {click}, and then click \"Start\"."),
            Some(false) => format!("{}, and then click \"Start\" {place}.", capitalized(click)),
            Some(true) => format!("Now click \"Start\" {place}."),
        })
    }

    /// The hint to turn off the next of the three switches that the user has not tried. `on_map` are
    /// the nodes whose switches the map has.
    fn switch_hint(
        &self,
        snapshot: &Snapshot,
        tried: &[NodeSwitch],
        on_map: &BTreeSet<NodeName>,
    ) -> Option<String> {
        if self.is_replaced(snapshot) {
            return None;
        }
        let monitor = self.second.name.clone();
        let broker = NodeName::new(snapshot.broker_of(self.second)?.as_str());
        let switches = [
            (&monitor, NodeSwitch::Retain(false), NodeSwitch::Retain(true)),
            (&monitor, NodeSwitch::PersistentSession(false), NodeSwitch::PersistentSession(true)),
            (&broker, NodeSwitch::Disk(false), NodeSwitch::Disk(true)),
        ];
        let has = |node: &NodeName, position: &NodeSwitch| {
            snapshot.system.find(node).is_some_and(|it| NodeSwitch::all_of(it).contains(position))
        };
        if let Some((node, off, _)) =
            switches.iter().find(|(node, off, _)| tried.contains(off) && has(node, off))
        {
            let name = names::part(&snapshot.system, node.as_str());
            return Some(format!("Switch \"{}\" on again on {name}.", node_switch::label(*off)));
        }
        let (node, _, on) =
            *switches.iter().find(|(node, off, on)| !tried.contains(off) && has(node, on))?;
        let name = names::part(&snapshot.system, node.as_str());
        let label = node_switch::label(on);
        Some(if on_map.contains(node) {
            format!("To see what \"{label}\" saves, switch it off on {name}, on the map.")
        } else {
            format!("To see what \"{label}\" saves, click {name} on the map, and switch it off.")
        })
    }
}

/// Whether a sensor of the program has been clicked after this time.
fn was_clicked(program: &ProgramView, after: Duration) -> bool {
    let mut origins = program.state.own_sensors.iter().filter_map(|sensor| sensor.origin);
    origins.any(|(origin, at)| origin == Origin::Clicked && at > after)
}

/// The hint to break a handshake, until slow motion was switched on. `click` says how to cause a message.
fn slow_motion_hint(snapshot: &Snapshot, click: &str) -> Option<String> {
    let is_hold = |event: &Event| match event {
        Event::Cable { command: CableCommand::Set(fault), .. } => {
            matches!(fault.kind, FaultKind::Hold(_))
        }
        _ => false,
    };
    let was_used = snapshot.trace.iter().any(|entry| is_hold(&entry.event));
    if was_used || !has_bridges(snapshot) || !map::has_open_cards(snapshot) {
        return None;
    }
    Some(format!(
        "Click \"Slow motion\" at the bridge, {click}, and then \"Next\" and \"Break here\"."
    ))
}

fn has_cut(snapshot: &Snapshot) -> bool {
    snapshot.cables.iter().any(|cable| cable.state != CableState::Whole)
}

fn has_bridges(snapshot: &Snapshot) -> bool {
    snapshot.brokers().any(|(_, broker)| {
        !broker.bridges.is_empty() && !parts::remote::is_remote(snapshot, broker)
    })
}

/// The hint to let a standby take over, until the user has broken anything. `None` without a standby.
fn failover_hint(snapshot: &Snapshot) -> Option<String> {
    snapshot.system.brokers().find(|(.., broker)| broker.settings.standby.is_some())?;
    if snapshot.lab.history.last_command.is_some() {
        return None;
    }
    let step = "switch off the board that serves the clients, and watch the other one take over.";
    Some(match snapshot.programs().find(|(_, program)| program.state.is_at_limit()) {
        Some((_, counter)) => format!(
            "{} has finished. Let it continue with its button on the map. Then {step}",
            names::part(&snapshot.system, counter.name.as_str())
        ),
        None => capitalized(step),
    })
}

/// The first hint, which says how to cause a message in this system.
struct MessageHint {
    text: String,
    /// The short form with which the second hint asks for another message.
    again: &'static str,
    was_followed: bool,
}

/// Suggests a click on a sensor; without sensors, a program that can publish; or else the console.
fn message_hint(snapshot: &Snapshot, has_windows: bool) -> MessageHint {
    let name = |program: &ProgramView| names::part(&snapshot.system, program.name.as_str());
    let programs = || snapshot.programs().map(|(_, program)| program);
    let sensors = || programs().flat_map(|program| &program.state.own_sensors);
    let counters = || snapshot.programs().filter(|(_, program)| program.setup.can("publish"));
    let with_sensors = programs().find(|program| !program.state.own_sensors.is_empty());
    match (with_sensors, counters().next()) {
        (Some(program), _) => MessageHint {
            text: if has_windows {
                format!("Click a sensor in the window of {}.", name(program))
            } else if parts::has_any(&snapshot.system) {
                format!(
                    "Click a sensor of {}. If you see none, click its name first.",
                    name(program)
                )
            } else {
                format!("Click a sensor of {} on the map.", name(program))
            },
            again: "click a sensor again",
            was_followed: sensors()
                .any(|sensor| matches!(sensor.origin, Some((Origin::Clicked, _)))),
        },
        (None, Some((host, counter))) => MessageHint {
            text: if map::has_program_cards(snapshot) {
                format!("Click \"Publish\" on {}.", name(counter))
            } else {
                format!(
                    "In {}, click \"{}\", and let it publish a message.",
                    host.title,
                    name(counter)
                )
            },
            again: "publish again",
            was_followed: counters()
                .any(|(_, program)| program.state.shown.number(PUBLISHED) != Some(0)),
        },
        (None, None) => MessageHint {
            text: "Open the Console tab, and type a mosquitto_sub or mosquitto_pub line."
                .to_owned(),
            again: "publish a message",
            // This hint is skipped, except in a live system without any program.
            was_followed: programs().next().is_some() || snapshot.run_status.is_some(),
        },
    }
}

/// The hint to cut a bridge, or to mend it. `again` says how to cause another message meanwhile. `None` without bridges,
/// and once one was mended.
fn bridge_hint(snapshot: &Snapshot, again: &str) -> Option<String> {
    // In slow motion, *Mend* clears the other faults one by one.
    let slow_motion = FaultKind::from(Hold::SLOW_MOTION).name();
    let is_mended = snapshot.trace.iter().any(|entry| match &entry.event {
        Event::Cable { command: CableCommand::Clear(fault), .. } => fault != slow_motion,
        Event::Cable { command, .. } => *command == CableCommand::Mend,
        _ => false,
    });
    if !has_bridges(snapshot) || is_mended {
        return None;
    }
    let commands =
        snapshot.cables.iter().flat_map(|it| snapshot.lab.history.part(it.name.as_str()));
    let cut_at = commands.filter(|change| change.command().is_some()).map(|it| it.at).max();
    let has_clicked =
        cut_at.is_some_and(|at| snapshot.programs().any(|(_, it)| was_clicked(it, at)));
    // Only the open card of a bridge has these buttons on the map.
    Some(match (map::has_open_cards(snapshot), has_cut(snapshot)) {
        (true, true) if has_clicked => "Now click \"Mend\".".to_owned(),
        (false, true) if has_clicked => "Now mend the link in its details.".to_owned(),
        (true, false) => format!("Click \"Cut\" at a bridge, and {again}."),
        (true, true) => format!("{}, and then click \"Mend\".", capitalized(again)),
        (false, false) if parts::has_cluster(&snapshot.system) => {
            format!(
                "Select the broker of a node, cut one of its links in the details, and {again}."
            )
        }
        (false, false) => {
            format!("Select a link between two brokers, cut it in the details, and {again}.")
        }
        (false, true) => format!("{}, and then mend the link in its details.", capitalized(again)),
    })
}
