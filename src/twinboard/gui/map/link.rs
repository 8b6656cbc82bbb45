//! Decides how a cable between two boards looks. Its [`Condition`] gives the colour and the dashes
//! of its line, and [`label`] gives the words on that line, such as "cut, 3 queued".

use egui::Stroke;
use lucide_icons::Icon;
use twinboard_configuration::system::NodeName;
use twinboard_execution::trace::Endpoint;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::snapshot::{
    BridgeState, BridgeView, CableState, CableView, RunState,
};
use twinboard_messaging::mqtt::BridgeRule;
use twinboard_messaging::text::counted;

use super::board::Sources;
use super::label::Label;
use crate::gui::parts::standby::Replication;
use crate::gui::parts::{self, balancer};
use crate::gui::style::tokens::Palette;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::part_text;

/// How well a cable works. The variants are ordered from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Cut,
    /// A part at one of its ends does not run.
    Down,
    /// A part at one of its ends is frozen. The connection may still be open, but nothing is answered.
    Frozen,
    NotConnected,
    Idle,
    InUse,
}

impl Condition {
    pub(super) fn of(
        sources: &Sources<'_>,
        cable: &CableView,
        bridge: Option<&BridgeView>,
    ) -> Self {
        let snapshot = &**sources.cx;
        let ends = cable.dialer.iter().chain([&cable.target]);
        let nodes = ends.filter_map(|end| snapshot.node(&NodeName::new(end.name())));
        let states: Vec<_> = nodes.map(|(_, node)| node.run()).collect();
        // The broker behind a balancer, if this is one of the balancer's cables.
        let backend = match cable.dialer {
            Some(Endpoint::Balancer(_)) => balancer::behind(snapshot, &cable.name),
            _ => None,
        };
        if cable.state != CableState::Whole {
            Self::Cut
        } else if states.iter().any(|run| !run.is_alive()) {
            Self::Down
        } else if states.contains(&&RunState::Frozen) {
            Self::Frozen
        } else if let Some(backend) = backend {
            match backend.health {
                balancer::Health::FailsChecks => Self::NotConnected,
                _ if backend.clients.is_empty() => Self::Idle,
                _ => Self::InUse,
            }
        } else if !is_connected(snapshot, cable, bridge) {
            Self::NotConnected
        } else if sources.traffic.is_in_use(&cable.name) {
            Self::InUse
        } else {
            Self::Idle
        }
    }

    /// The condition of two cables that share a line: the busier if both work, or else the worse.
    pub(super) fn with(self, other: Self) -> Self {
        if self.works() && other.works() { self.max(other) } else { self.min(other) }
    }

    /// Whether packets can pass.
    pub(super) fn works(self) -> bool {
        self >= Self::Idle
    }

    /// Its line, and whether that is dashed.
    pub(super) fn stroke(self, palette: &Palette) -> (Stroke, bool) {
        match self {
            Self::Cut | Self::Down => (Stroke::new(2.0, palette.bad), true),
            Self::Frozen | Self::NotConnected => (Stroke::new(1.5, palette.warn), true),
            Self::Idle => (Stroke::new(1.5, palette.field_edge), false),
            Self::InUse => (Stroke::new(3.5, palette.accent), false),
        }
    }
}

/// The words for a cable that is cut without closing its connection. They say whether the
/// connecting end has noticed the cut. Not every broker reports this of its bridges.
pub(super) fn silent_cut(
    snapshot: &Snapshot,
    cable: &CableView,
    bridge: Option<&BridgeView>,
) -> &'static str {
    let broker = snapshot.bridge_of(&cable.name).and_then(|(host, _)| host.broker());
    if broker.is_some_and(|broker| !broker.reports_status) {
        "cut silently"
    } else if is_connected(snapshot, cable, bridge) {
        "cut, not noticed"
    } else {
        "cut, noticed"
    }
}

fn is_connected(snapshot: &Snapshot, cable: &CableView, bridge: Option<&BridgeView>) -> bool {
    if let Some(bridge) = bridge {
        return matches!(bridge.state, BridgeState::Connected { .. });
    }
    if let Some((_, program)) = snapshot.program(&NodeName::new(cable.name.as_str())) {
        return program.is_online();
    }
    Replication::of(snapshot, &cable.name)
        .is_none_or(|replication| replication == Replication::InSync)
}

pub(super) fn is_of_running_program(snapshot: &Snapshot, cable: &CableView) -> bool {
    let program = snapshot.program(&NodeName::new(cable.name.as_str()));
    program.is_some_and(|(_, program)| program.run.is_alive())
}

/// The label of a wire. `bridges` are those on the wire: two between peers.
/// `rules` are those of an ordinary bridge.
pub(super) fn label(
    sources: &Sources<'_>,
    cable: &CableView,
    condition: Condition,
    bridges: &[&BridgeView],
    rules: &[BridgeRule],
) -> Label {
    let (mut label, notes_tell_state) = usual_label(sources, cable, bridges, rules);
    let unless_in_notes = |fault| if notes_tell_state { None } else { Some(fault) };
    let (fault, level) = match condition {
        Condition::NotConnected
            if sources.cx.system.is_remote_bridge(cable.name.as_str())
                && bridges.iter().all(|bridge| bridge.state == BridgeState::Connecting) =>
        {
            (Some("not known"), Level::Normal)
        }
        Condition::Cut if cable.state == CableState::Silent => {
            (Some(silent_cut(sources.cx, cable, bridges.first().copied())), Level::Bad)
        }
        Condition::Cut => (Some("cut"), Level::Bad),
        // The label has the name of the program, which must not be called down while it runs.
        Condition::Down if is_of_running_program(sources.cx, cable) => {
            (Some("has no broker"), Level::Bad)
        }
        Condition::Down => (unless_in_notes("down"), Level::Bad),
        Condition::Frozen => (unless_in_notes("no answer"), Level::Warn),
        Condition::NotConnected => (unless_in_notes("not connected"), Level::Warn),
        _ if cable.is_holding() => (Some("holds packets"), Level::Warn),
        _ if !cable.faults.is_empty() => (Some("has a fault"), Level::Warn),
        Condition::Idle => (None, Level::Normal),
        Condition::InUse => (None, Level::Good),
    };
    label.level = level;
    label.is_special |= fault.is_some() || !condition.works();
    if let Some(fault) = fault {
        label.notes.clear();
        for bridge in bridges {
            let pending = Pending::at_bridge(sources.cx, bridge);
            if pending.total == 0 {
                continue;
            }
            let count = pending.short();
            if bridges.len() > 1
                && let Some((host, _)) = sources.cx.bridge(&bridge.name)
            {
                label.notes.push(format!("{fault}, {count} for {}", host.title));
            }
            label.notes.push(format!("{fault}, {count}"));
        }
        label.notes.push(fault.to_owned());
        label.icon = if condition == Condition::Cut { Icon::Scissors } else { Icon::Unplug };
    }
    label
}

/// The label of a wire without faults. Also returns whether its notes tell by themselves when an end is down.
fn usual_label(
    sources: &Sources<'_>,
    cable: &CableView,
    bridges: &[&BridgeView],
    rules: &[BridgeRule],
) -> (Label, bool) {
    let cx = sources.cx;
    let label = |name: &str, notes| Label {
        name: name.to_owned(),
        notes,
        level: Level::Normal,
        is_special: false,
        icon: Icon::Cable,
    };

    if let Some(backend) = balancer::behind(cx, &cable.name) {
        let notes = vec![backend.state_text(), backend.health.words().0.to_owned()];
        (label(&backend.rank_text(), notes), true)
    } else if bridges.is_empty()
        && let Some(replication) = Replication::of(cx, &cable.name)
    {
        let notes = replication.texts().iter().map(|text| (*text).to_owned()).collect();
        (label(Replication::title(&cx.system, &cable.name), notes), true)
    } else if bridges.len() > 1 {
        // These are two peers.
        (label("", Vec::new()), false)
    } else if bridges.is_empty() {
        // The cable of a program.
        let is_http = parts::is_http_client(&cx.system, &NodeName::new(cable.name.as_str()));
        let notes = if is_http { vec!["HTTP".to_owned()] } else { Vec::new() };
        (label(cx.name_of(cable.name.as_str()), notes), false)
    } else {
        let mut topics: Vec<_> = rules.iter().map(|rule| part_text::topics(rule)[0]).collect();
        topics.extend(part_text::addressed_topics(&cx.system, cable.name.as_str()));
        let notes = vec![topics.join(", "), counted(rules.len(), "rule")];
        (label(cable.name.as_str(), notes), false)
    }
}
