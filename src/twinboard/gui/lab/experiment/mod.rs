//! Leads through an *experiment*: the user turns a switch off, and then causes the failure in which
//! that switch matters. This file finds the clicks for that, from the present state. Each change of
//! a switch also ends the results of the experiment before it.

pub(super) mod changed_switch;

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{Action, CableName, HostName, NodeName, System};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::recovery::last_start;
use twinboard_execution::world::reading::truth::Tile;
use twinboard_execution::world::snapshot::{CableState, ProgramView, RunState};
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::program::{SensorName, SensorState};

use self::changed_switch::ChangedSwitch;
use super::notice::Notice;
use super::notice_line::Action as NoticeAction;
use super::{FrameContext, Lab};
use crate::gui::context::view::ViewContext;
use crate::gui::dialogs::why_restore::WhyRestore;
use crate::gui::map::Request;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::node_switch;

#[derive(Debug, Default)]
pub(super) struct Experiments {
    /// The snapshot of the last frame.
    before: Option<Arc<Snapshot>>,
    /// That of the last switch that was turned off, while it is off.
    pub current: Option<Experiment>,
    /// The switches that the user has turned off so far.
    pub tried: Vec<NodeSwitch>,
    /// After a change of a rule: how many requests the windows had sent then, until they send another.
    sent_at_rule: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Experiment {
    node: NodeName,
    switch: NodeSwitch,
    began: Duration,
    /// The node's own sensors at that time.
    sensors: Vec<SensorState>,
    /// The last entry of the trace when nothing but the failure and the start was left to do.
    ready_at: Option<u64>,
    /// Whether that start has come.
    pub has_started: bool,
    /// The cable that the user must mend after that start, until it is mended.
    to_mend: Option<CableName>,
}

/// One thing that the user clicks.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Node(NodeName, Action),
    PowerOn(HostName),
    PowerOffAndOn(HostName),
    Cut(CableName),
    Mend(CableName),
    Sensor { program: NodeName, sensor: SensorName, is_twice: bool },
}

impl Lab {
    /// Follows the switches and the present experiment. Call it in each frame.
    pub(super) fn follow_experiment(&mut self, FrameContext { cx, outbox, .. }: FrameContext<'_>) {
        let before = self.experiments.before.replace(Arc::clone(cx.snapshot()));
        // A changed rule restarts its broker. What a client misses meanwhile is told until the next click.
        if self.experiments.sent_at_rule.take_if(|sent| *sent != outbox.sent()).is_some()
            && let Some(before) = &before
        {
            self.line.dismissed_account.dismiss(before);
        }
        if let Some(before) = before.filter(|it| !Arc::ptr_eq(&it.system, &cx.system)) {
            let switched = ChangedSwitch::all(&before.system, &cx.system);
            let has_other_rules = has_other_rules(&before.system, &cx.system);
            self.experiments.sent_at_rule = has_other_rules.then(|| outbox.sent());
            if !switched.is_empty() || has_other_rules {
                self.line.known_losses.close_all(&before);
                self.line.dismissed_account.dismiss(&before);
                self.fates.close_delivered();
                self.experiments.current = None;
            }
            if let [ChangedSwitch::OfNode(node, switch)] = &switched[..]
                && !switch.is_on()
            {
                self.experiments.tried.push(*switch);
                self.experiments.current = Some(Experiment::new(cx, node, *switch));
            }
        }
        if let Some(experiment) = &mut self.experiments.current {
            experiment.follow(cx);
        }
    }
}

/// Whether a bridge that both systems have has other rules in `new`, also added or removed ones.
fn has_other_rules(old: &System, new: &System) -> bool {
    let mut bridges = new.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    bridges.any(|bridge| {
        let mut before = old.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
        before.any(|it| it.name == bridge.name && !it.rules.iter().eq(bridge.rules.iter()))
    })
}

impl Experiment {
    fn new(cx: &ViewContext, node: &NodeName, switch: NodeSwitch) -> Self {
        let sensors = cx.program(node).map(|(_, program)| program.state.own_sensors.clone());
        Self {
            node: node.clone(),
            switch,
            began: cx.now,
            sensors: sensors.unwrap_or_default(),
            ready_at: None,
            has_started: false,
            to_mend: None,
        }
    }

    fn follow(&mut self, cx: &ViewContext) {
        let start = last_start(cx).map(|start| start.number);
        self.has_started |= self.ready_at.is_some() && start > self.ready_at;
        if self.has_started {
            self.to_mend.take_if(|cable| cut_cables(cx).all(|cut| cut != *cable));
            return;
        }
        let is_preparation = |step: &Step| {
            matches!(step, Step::Sensor { .. } | Step::Cut(_) | Step::Node(_, Action::Stop))
        };
        let steps = self.steps(cx);
        let is_ready = steps.as_ref().is_some_and(|steps| !steps.iter().any(is_preparation));
        if let Some([.., Step::Mend(cable)]) = steps.as_deref() {
            self.to_mend = Some(cable.clone());
        }
        self.ready_at =
            if is_ready { self.ready_at.or(Some(cx.entries.last_number())) } else { None };
    }

    /// The sentence with the clicks that are left; `None` if there are none, or none are known.
    fn instruction(&self, cx: &ViewContext) -> Option<String> {
        let steps = self.steps(cx)?;
        let mut texts: Vec<_> = steps.iter().map(|step| step.text(cx)).collect();
        let last = texts.pop()?;
        Some(if texts.is_empty() {
            format!("To see the effect, click {last}.")
        } else {
            format!("To see the effect, click {}, and then {last}.", texts.join(", "))
        })
    }

    /// The notice with the clicks that are left.
    pub(super) fn notice(&self, cx: &ViewContext) -> Option<Notice> {
        let name = cx.name_of(self.node.as_str());
        let label = node_switch::label(self.switch);
        let title = match self.switch {
            NodeSwitch::Qos(_) => format!("{name} uses {label}."),
            _ => format!("\"{label}\" is off on {name}."),
        };
        let notice = Notice::new(Level::Normal, self.instruction(cx)?).titled(title);
        Some(notice.closable("Close the steps", NoticeAction::CloseExperiment))
    }

    /// The button beside the result, which ends the experiment.
    pub(super) fn switch_back(&self) -> (Button<'static>, NoticeAction) {
        let (text, switch) = match self.switch {
            NodeSwitch::Qos(_) => ("Back to QoS 2", NodeSwitch::Qos(QoS::ExactlyOnce)),
            NodeSwitch::Retain(_) => ("Switch it on", NodeSwitch::Retain(true)),
            NodeSwitch::PersistentSession(_) => {
                ("Switch it on", NodeSwitch::PersistentSession(true))
            }
            NodeSwitch::Disk(_) => ("Switch it on", NodeSwitch::Disk(true)),
        };
        (Button::new(text), NoticeAction::Map(Request::SwitchNode(self.node.clone(), switch)))
    }

    fn steps(&self, cx: &ViewContext) -> Option<Vec<Step>> {
        // Sensors of other kinds may change by themselves, and restore by other rules.
        if !WhyRestore::fits(&cx.system) {
            return None;
        }
        match self.switch {
            _ if self.has_started => Some(vec![Step::Mend(self.to_mend.clone()?)]),
            NodeSwitch::Retain(_) => self.restart(cx),
            NodeSwitch::PersistentSession(_) | NodeSwitch::Qos(QoS::AtMostOnce) => self.absence(cx),
            NodeSwitch::Disk(_) => self.power_failure(cx),
            NodeSwitch::Qos(_) => None,
        }
    }

    /// Without the retain flag, a restart loses a change, unless another board has a copy.
    fn restart(&self, cx: &ViewContext) -> Option<Vec<Step>> {
        let (host, program) = cx.program(&self.node)?;
        let bridge = bridge_to_copy(cx, program);
        let mut steps = starts(cx, |board, node| {
            let is_own = node.as_str() == board.as_str() || *node == self.node;
            bridge.is_some() || (*board == host.name && is_own)
        });
        if self.ready_at.is_none() || program.run.is_alive() {
            let mut pairs = program.state.own_sensors.iter().zip(&self.sensors);
            let has_changed = pairs.any(|(now, before)| {
                now.state.zip(before.state).is_some_and(|(now, before)| now != before)
            });
            steps.extend(put_at_risk(cx, program, bridge.as_ref(), has_changed)?);
            steps.push(Step::Node(self.node.clone(), Action::Restart));
        }
        Some(steps)
    }

    /// Without a queue, a stopped program misses all changes but the last.
    fn absence(&self, cx: &ViewContext) -> Option<Vec<Step>> {
        let is_qos = matches!(self.switch, NodeSwitch::Qos(_));
        let of_owner = |tile: &&Tile<'_>| {
            is_qos && tile.owner.program().is_some_and(|owner| owner.name == self.node)
        };
        let own = cx.tiles().iter().find(|tile| tile.viewer.name == self.node);
        let viewer = own.or_else(|| cx.tiles().iter().find(of_owner))?.viewer;
        let tiles = || cx.tiles().iter().filter(|tile| tile.viewer.name == viewer.name);
        let (host, _) = cx.program(&viewer.name)?;
        let mut steps = starts(cx, |_, node| *node != viewer.name);
        steps.extend(cut_cables(cx).map(Step::Mend));
        // One tile for each change that the stopped program has not got.
        let mut changes: Vec<&Tile<'_>> = Vec::new();
        let mut lane = cx.lab.history.part(viewer.name.as_str()).iter();
        let stop = lane.rfind(|change| change.command().is_some()).map(|change| change.at);
        // A session keeps the old QoS until its program subscribes again.
        let has_old_qos = is_qos && viewer.name == self.node && stop <= Some(self.began);
        if viewer.run.is_alive() || !host.power {
            steps.push(Step::Node(viewer.name.clone(), Action::Stop));
        } else if has_old_qos {
            steps.extend(
                [Action::Start, Action::Stop].map(|it| Step::Node(viewer.name.clone(), it)),
            );
        } else {
            let since = stop.unwrap_or_default().max(self.began);
            for tile in tiles() {
                let lane = tile.owner.lane(cx, &tile.truth.name).iter();
                changes.extend(lane.filter(|change| change.at > since).map(|_| tile));
            }
        }
        match changes[..] {
            [] => steps.push(click(tiles().find_map(|tile| tile.owner.program())?, true)?),
            [tile] => steps.push(Step::Sensor {
                program: tile.owner.program()?.name.clone(),
                sensor: tile.truth.name.clone(),
                is_twice: false,
            }),
            _ => {}
        }
        steps.push(Step::Node(viewer.name.clone(), Action::Start));
        Some(steps)
    }

    /// Without a disk, a power failure loses a KO, unless another board has a copy.
    fn power_failure(&self, cx: &ViewContext) -> Option<Vec<Step>> {
        let (host, _) = cx.node(&self.node)?;
        let (_, owner) = cx.programs().find(|(board, program)| {
            board.name == host.name && !program.state.own_sensors.is_empty()
        })?;
        let bridge = bridge_to_copy(cx, owner);
        let mut steps = starts(cx, |board, _| *board == host.name || bridge.is_some());
        if self.ready_at.is_none() || host.power {
            let has_ko = owner.state.own_sensors.iter().any(|it| it.state == Some(false));
            steps.extend(put_at_risk(cx, owner, bridge.as_ref(), has_ko)?);
            steps.push(Step::PowerOffAndOn(host.name.clone()));
        }
        // The old copy then comes back over the bridge.
        steps.extend(bridge.map(Step::Mend));
        Some(steps)
    }
}

/// The bridge over which another board sends a copy of the program's own states.
fn bridge_to_copy(cx: &ViewContext, owner: &ProgramView) -> Option<CableName> {
    let place = owner.state.own_sensors.first()?.place;
    owner.setup.sensor_topics.iter().find(|topic| topic.from.is_some() && topic.has(place))?;
    let bridge = cx.brokers().flat_map(|(_, broker)| &broker.bridges).next()?;
    Some(CableName::new(bridge.name.as_str()))
}

/// The steps after which a program has a state that a failure would lose. Without a `bridge` to a
/// copy, `has_changed` says whether it has one already.
fn put_at_risk(
    cx: &ViewContext,
    owner: &ProgramView,
    bridge: Option<&CableName>,
    has_changed: bool,
) -> Option<Vec<Step>> {
    let uncut = bridge.filter(|bridge| cut_cables(cx).all(|cable| cable != **bridge));
    let mut steps = Vec::from_iter(uncut.cloned().map(Step::Cut));
    let mut wrong = cx.tiles().iter().filter(|tile| tile.is_wrong());
    let is_at_risk = if bridge.is_some() {
        uncut.is_none() && wrong.any(|tile| tile.is_of(owner, &tile.truth.name))
    } else {
        has_changed
    };
    if !is_at_risk || !owner.run.is_alive() {
        steps.push(click(owner, false)?);
    }
    Some(steps)
}

/// A click on an own sensor, if possible on one that then becomes KO.
fn click(program: &ProgramView, is_twice: bool) -> Option<Step> {
    let sensors = &program.state.own_sensors;
    let sensor = sensors.iter().find(|it| it.state != Some(false)).or(sensors.first())?;
    Some(Step::Sensor { program: program.name.clone(), sensor: sensor.name.clone(), is_twice })
}

/// The steps after which the needed nodes run.
fn starts(snapshot: &Snapshot, is_needed: impl Fn(&HostName, &NodeName) -> bool) -> Vec<Step> {
    let mut steps = Vec::new();
    for host in &snapshot.hosts {
        let nodes = host.nodes.iter().filter(|node| !node.is_of_console());
        for node in nodes.filter(|node| is_needed(&host.name, node.name())) {
            let step = match node.run() {
                _ if !host.power => Step::PowerOn(host.name.clone()),
                RunState::Running => continue,
                RunState::Frozen => Step::Node(node.name().clone(), Action::Thaw),
                _ => Step::Node(node.name().clone(), Action::Start),
            };
            steps.push(step);
        }
    }
    steps.dedup();
    steps
}

fn cut_cables(snapshot: &Snapshot) -> impl Iterator<Item = CableName> {
    let cut = snapshot.cables.iter().filter(|cable| cable.state != CableState::Whole);
    cut.map(|cable| cable.name.clone())
}

impl Step {
    /// What to click.
    fn text(&self, cx: &ViewContext) -> String {
        let board = |name: &HostName| names::board(&cx.system, name.as_str());
        match self {
            Self::Node(node, action) => {
                let button = match action {
                    Action::Stop => "Stop",
                    Action::Restart => "Restart",
                    Action::Thaw => "Thaw",
                    _ => "Start",
                };
                format!("\"{button}\" on {}", cx.name_of(node.as_str()))
            }
            Self::PowerOn(name) => format!("the power button of {}", board(name)),
            Self::PowerOffAndOn(name) => format!("the power button of {} twice", board(name)),
            Self::Cut(_) => "\"Cut\" at the bridge".to_owned(),
            Self::Mend(cable) if cx.bridge_of(cable).is_some() => {
                "\"Mend\" at the bridge".to_owned()
            }
            Self::Mend(cable) => {
                format!("\"Mend\" in the details of {}", cx.name_of(cable.as_str()))
            }
            Self::Sensor { program, sensor, is_twice } => {
                let times = if *is_twice { " twice" } else { "" };
                format!("{} of {}{times}", sensor.title(), cx.name_of(program.as_str()))
            }
        }
    }
}
