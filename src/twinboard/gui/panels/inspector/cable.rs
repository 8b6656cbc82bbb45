//! What the inspector shows of a cable: its faults, with the buttons that set them. If a bridge
//! uses the cable, its state, its rules and its counts follow.

use std::time::Duration;

use egui::{ComboBox, Label, RichText, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, Command};
use twinboard_execution::trace::Endpoint;
use twinboard_execution::trace::{Event, PacketEvent, fault_text};
use twinboard_execution::verdict::UnfinishedMessage;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::snapshot::CableView;
use twinboard_execution::world::snapshot::{
    BridgeState, BridgeView, CableState, HostView, RunState,
};
use twinboard_messaging::cable::fault::{CutBefore, Delay, Drop, Hold};
use twinboard_messaging::cable::{CableCommand, Direction, Fault, PacketSelector};
use twinboard_messaging::mqtt::{BridgeRule, Packet, PacketKind, QoS};

use crate::gui::boards::keys::cut_or_mend;
use crate::gui::context::clock::Clock;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::{self, standby::Replication};
use crate::gui::style::theme;
use crate::gui::style::tokens::{Palette, space};
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::texts::part_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// The delay that the button sets, in milliseconds.
const DELAY_MS: u64 = 500;
/// The packets that can be dropped by a button.
const KINDS: [PacketKind; 5] = [
    PacketKind::PUBLISH,
    PacketKind::PUBACK,
    PacketKind::PUBREC,
    PacketKind::PUBREL,
    PacketKind::PUBCOMP,
];

/// Shows one button that cuts or mends both cables between two peers.
pub(super) fn show_pair(ui: &mut Ui, cx: &ViewContext, cables: [&CableName; 2], outbox: &Outbox) {
    let bridges = cables.into_iter().filter_map(|cable| cx.bridge_of(cable));
    let name = bridges.clone().map(|(host, _)| &*host.title).collect::<Vec<_>>().join(" and ");
    super::heading(ui, &name);
    let button = if bridges.into_iter().all(|(_, bridge)| bridge.cable == CableState::Whole) {
        Button::new("Cut both directions").icon(Icon::Scissors)
    } else {
        Button::primary("Mend both directions").icon(Icon::Plug)
    };
    if button.clicked(ui) {
        cut_or_mend(cx, cables[0], outbox);
    }
}

/// Shows the name of a cable, its faults, and what uses it.
pub(super) fn show(ui: &mut Ui, cx: &ViewContext, name: &CableName, outbox: &Outbox) {
    super::heading(ui, cx.name_of(name.as_str()));
    if let Some((host, bridge)) = cx.bridge_of(name) {
        if cx.system.is_remote_bridge(name.as_str()) {
            let (words, level) = parts::remote::bridge_state(cx, bridge);
            controls::status(ui, level, words);
            controls::remark(
                ui,
                "An external broker runs this bridge. The Lab knows only its notification.",
            );
            return show_rules(ui, cx, host, bridge);
        }
        let run = if bridge.state == BridgeState::Stopped {
            RunState::Stopped
        } else {
            RunState::Running
        };
        let has_broker =
            host.power && host.broker().is_some_and(|broker| broker.run == RunState::Running);
        if let Some(action) = controls::actions(ui, bridge.name.as_str(), &run, has_broker, false) {
            outbox.send(Command::Bridge { bridge: bridge.name.clone(), action });
        }
    }
    faults(ui, cx, name, outbox);
    ui.scope(|ui| show_bridge(ui, cx, name, outbox));
    if let Some(behind) = parts::balancer::behind(cx, name) {
        super::balancer::show_broker(ui, &behind);
    }
    if let Some(replication) = Replication::of(cx, name) {
        super::standby::show_link(ui, cx, name.as_str(), replication);
    }
}

/// Shows the connection, the rules and the counts of a cable's bridge, if it has one.
fn show_bridge(ui: &mut Ui, cx: &ViewContext, name: &CableName, outbox: &Outbox) {
    let Some((host, bridge)) = cx.bridge_of(name) else { return };
    ui.spacing_mut().item_spacing.y = space::XS;
    let palette = theme::palette(ui);
    show_bridge_state(ui, bridge, &cx.clock, outbox);
    show_rules(ui, cx, host, bridge);
    show_end_states(ui, palette, cx, host, bridge);
    // Only Twinboard's broker and the relay count the messages of a bridge.
    let reports_status = host.broker().is_some_and(|broker| broker.reports_status);
    if !reports_status && bridge.crossed == (0, 0) {
        return;
    }
    let (sent, received) = bridge.crossed;
    let blocked_by = match &bridge.waits_for {
        Some(subscriber) => format!(" · paused until the queue of {subscriber} has room"),
        None => String::new(),
    };
    let pending = Pending::at_bridge(cx, bridge);
    let text = format!("{sent} out · {received} in · {pending}{blocked_by}");
    ui.label(RichText::new(text).color(palette.weak));
}

fn show_rules(ui: &mut Ui, cx: &ViewContext, host: &HostView, bridge: &BridgeView) {
    let remote = cx.hosts.iter().find(|host| Some(&host.name) == bridge.remote.as_ref());
    let remote = remote.map_or("the remote broker", |remote| remote.title.as_str());
    let Ok((node, index)) = cx.system.bridge_index(&bridge.name) else { return };
    let Some(broker) = cx.system.node(node).as_broker() else { return };
    for rule in broker.settings.bridges[index].rules.iter() {
        ui.add(Label::new(sentence(rule, [&host.title, remote])).wrap());
    }
    for topic in part_text::addressed_topics(&cx.system, bridge.name.as_str()) {
        let text =
            format!("{topic} goes to {remote} without a rule: its requests name this bridge");
        ui.add(Label::new(text).wrap());
    }
}

/// What a rule of a bridge does: "a goes from Board 1 to Board 2 with up to QoS 2 (exactly once)".
/// A message that was published with a lower QoS keeps that, unless `upgrade_outgoing_qos` is set.
fn sentence(rule: &BridgeRule, ends: [&str; 2]) -> String {
    let [from, to] = part_text::topics(rule);
    let qos = rule.qos();
    let renamed = if from == to { String::new() } else { format!(" as {to}") };
    let up_to = if qos > QoS::AtMostOnce { "up to " } else { "" };
    format!(
        "{from} goes {}{renamed} with {up_to}{qos} ({})",
        part_text::way(rule.direction(), ends),
        part_text::guarantee(qos)
    )
}

/// The faults of a cable, with the buttons that set and remove them.
pub(super) fn faults(ui: &mut Ui, cx: &ViewContext, name: &CableName, outbox: &Outbox) {
    let palette = theme::palette(ui);
    let cable = cx.cables.iter().find(|cable| cable.name == *name);
    let bridge = cx.bridge_of(name).map(|(_, bridge)| bridge.cable);
    let state = bridge.or(cable.map(|cable| cable.state));
    let (level, text) = match state.unwrap_or_default() {
        CableState::Whole => (Level::Good, "plugged in"),
        CableState::Cut => (Level::Bad, "cut"),
        CableState::Silent => (Level::Bad, "cut silently"),
    };
    // The cable at a broker's public port has no fixed dialer.
    let is_public = cable.is_some_and(|cable| cable.dialer.is_none());
    let cable_text = if is_public { "Cable for clients from outside" } else { "Cable" };
    let faults = cable.map_or(&[][..], |cable| &cable.faults);
    let held = cable.map_or(&[][..], |cable| &cable.held);
    let is_held = cable.is_some_and(CableView::is_holding);
    let is_whole = state == Some(CableState::Whole);
    let cut = if is_whole && faults.is_empty() {
        (Button::new("Cut").icon(Icon::Scissors).hint("Both ends notice it"), CableCommand::cut())
    } else {
        (
            Button::primary("Mend").icon(Icon::Plug).hint("Remove all faults of this cable"),
            CableCommand::Mend,
        )
    };
    let what = format!("the cable of {}", cx.name_of(name.as_str()));
    // Some buttons change their texts. Their least `width`, in font sizes, keeps the row still.
    let show = |ui: &mut Ui, (button, command): (Button<'_>, CableCommand), width: f32| {
        let response = button.of(&what).min_width(width * theme::sizes(ui).text).show(ui);
        if response.clicked() && !response.double_clicked() {
            outbox.send(Command::Cable { cable: name.clone(), command });
        }
    };
    ui.horizontal_wrapped(|ui| {
        show(ui, cut, 6.2);
        controls::status(ui, level, &format!("{cable_text} {text}"));
    });
    let id = ui.scope_id().with(("faults", name));
    let font = theme::sizes(ui).font();
    if controls::fold(ui, id, "More faults", font, palette.text, is_held) {
        ui.horizontal_wrapped(|ui| {
            ui.spacing_mut().item_spacing = vec2(space::XS, space::XS);
            let widths = [0.0, 8.0, 0.0];
            for (button, width) in rare_faults(cable, is_whole).into_iter().zip(widths) {
                show(ui, button, width);
            }
        });
        ui.add_enabled_ui(is_whole, |ui| show_next_packet_faults(ui, name, &what, outbox));
    }
    // Below the buttons, which stay in their places while faults and packets come and go.
    // The state above the buttons says that it is cut.
    if is_whole {
        for fault in faults {
            let text = format!("The cable {}.", fault_text::predicate(fault));
            ui.add(Label::new(RichText::new(text).color(palette.warn)).wrap());
        }
    }
    if state == Some(CableState::Silent) {
        show_notice_times(ui, cx, name);
    }
    for packet in held {
        let text = format!("Held on the cable: {}", packet.description);
        ui.add(Label::new(text).wrap());
    }
    let unfinished = cable.map_or(&[][..], |cable| &cable.unfinished);
    for message in unfinished {
        let sender = Endpoint::Outside(names::endpoint(&cx.system, &message.sender));
        ui.add(Label::new(UnfinishedMessage { sender, ..message.clone() }.to_string()).wrap());
    }
}

/// The buttons under *More faults*, each with its command. `is_whole` tells that the cable is not cut.
fn rare_faults(cable: Option<&CableView>, is_whole: bool) -> [(Button<'static>, CableCommand); 3] {
    let silent =
        Button::new("Cut silently").hint("Neither end notices the cut until an answer is overdue");
    let hold = if let Some(cable) = cable
        && cable.is_holding()
    {
        // A direction without a held packet would let the next one pass later.
        let direction = cable.held.first().map_or(Direction::In, |packet| packet.direction);
        (
            Button::new("Release one").hint("Let the first held packet pass"),
            CableCommand::Release { direction: Some(direction), packets: 1 },
        )
    } else {
        (
            Button::new("Hold packets").hint("Let them pass one by one"),
            CableCommand::Set(Fault::both(Hold::default())),
        )
    };
    let delay = (
        Button::new("Delay").hint("Each packet takes half a second more"),
        CableCommand::Set(Fault::both(Delay { ms: DELAY_MS, ..Delay::default() })),
    );
    [(silent, CableCommand::cut_silently()), hold, delay]
        .map(|(button, command)| (button.enabled(is_whole), command))
}

/// After a silent cut: how long it takes until each end notices it, at the latest.
fn show_notice_times(ui: &mut Ui, cx: &ViewContext, name: &CableName) {
    let packets = || {
        cx.entries.iter().rev().filter_map(|entry| match &entry.event {
            Event::Packet(event) if event.connection.cable == *name => Some((entry.at, event)),
            _ => None,
        })
    };
    let Some((_, last)) = packets().next() else { return };
    let connection = &last.connection;
    let is_on_connection = |event: &PacketEvent| event.connection.number == connection.number;
    let keep_alive = packets().find_map(|(_, event)| match event.packet() {
        Some(Packet::Connect(connect)) if is_on_connection(event) => Some(connect.keep_alive_s),
        _ => None,
    });
    let Some(keep_alive) = keep_alive.filter(|seconds| *seconds > 0) else { return };
    let keep_alive = Duration::from_secs(keep_alive.into());
    // The broker waits one and a half times the keep-alive [MQTT-3.1.2-24]. The other end sends a PINGREQ
    // after the keep-alive, and waits as long for the answer.
    for (end, direction, wait) in [
        (&connection.target, Direction::Out, keep_alive * 3 / 2),
        (&connection.dialer, Direction::In, keep_alive * 2),
    ] {
        let arrived = |(_, event): &(Duration, &PacketEvent)| {
            event.direction == direction && event.outcome.arrived() && is_on_connection(event)
        };
        let Some((at, _)) = packets().find(arrived) else { continue };
        let left = cx.clock.until(at + wait);
        if left.is_zero() {
            continue;
        }
        let end = names::endpoint(&cx.system, end);
        let text = format!("{end} notices it in {:.0} s at the latest", left.as_secs_f32().ceil());
        ui.label(RichText::new(text).color(theme::palette(ui).warn));
        cx.clock.count_down(ui.ctx(), left);
    }
}

/// Drops the next packet of a kind, or cuts before it.
fn show_next_packet_faults(ui: &mut Ui, name: &CableName, what: &str, outbox: &Outbox) {
    let id = ui.scope_id().with(("next packet", name));
    let mut chosen = ui.data(|data| data.get_temp::<usize>(id)).unwrap_or_default();
    ui.horizontal_wrapped(|ui| {
        ui.label(RichText::new("At the next"));
        let combo = ComboBox::from_id_salt(id).width(80.0);
        combo.show_index(ui, &mut chosen, KINDS.len(), |index| KINDS[index].to_string());
        let selector = || PacketSelector::next_of(KINDS[chosen]);
        for (text, fault, hint) in [
            ("drop it", Fault::both(Drop(selector())), "MQTT repeats it on a new connection"),
            ("cut", Fault::both(CutBefore(selector())), "The connection ends before it"),
        ] {
            if Button::new(text).of(what).hint(hint).clicked(ui) {
                let command = CableCommand::Set(fault);
                outbox.send(Command::Cable { cable: name.clone(), command });
            }
        }
    });
    ui.data_mut(|data| data.insert_temp(id, chosen));
}

/// The bridge's state, with the countdown to the next attempt.
fn show_bridge_state(ui: &mut Ui, bridge: &BridgeView, clock: &Clock, outbox: &Outbox) {
    match &bridge.state {
        BridgeState::Stopped => {
            controls::status(ui, Level::Normal, "Stopped");
        }
        BridgeState::Connecting => {
            controls::status(ui, Level::Warn, "Connecting…");
        }
        BridgeState::Connected { since } => {
            let text = format!("Connected since {}", clock.hms(*since));
            controls::status(ui, Level::Good, &text);
        }
        BridgeState::Waiting { until, reason } => {
            let text = format!("Not connected: {reason}");
            controls::status(ui, Level::Bad, &text);
            let left = clock.until(*until);
            ui.horizontal_wrapped(|ui| {
                let seconds = left.as_secs_f32().ceil();
                let text = format!("Tries again in {seconds:.0} s");
                ui.label(RichText::new(text));
                // A simulated run cannot record this command, so it has no button.
                if clock.is_real_time()
                    && Button::new("Retry now").of(bridge.name.as_str()).clicked(ui)
                {
                    outbox.send(Command::RetryNow { bridge: bridge.name.clone() });
                }
            });
            clock.count_down(ui.ctx(), left);
        }
    }
}

/// Whether each end considers the bridge connected. The ends differ after a silent cut.
fn show_end_states(
    ui: &mut Ui,
    palette: &Palette,
    snapshot: &Snapshot,
    board: &HostView,
    bridge: &BridgeView,
) {
    let run = board.broker().map(|broker| &broker.run);
    let alive = board.power && run.is_some_and(RunState::is_alive);
    let here = matches!(bridge.state, BridgeState::Connected { .. });
    let remote = snapshot.hosts.iter().find(|host| Some(&host.name) == bridge.remote.as_ref());
    let differs = bridge.connected_at_remote.is_some_and(|remote| remote != here)
        || (here && bridge.cable != CableState::Whole);
    let here = if alive { Some(here) } else { None };
    let colour = if differs { palette.warn } else { palette.weak };
    let ends = [(Some(board), here), (remote, bridge.connected_at_remote)];
    let ends = ends.into_iter().filter_map(|(board, connected)| Some((board?, connected)));
    // Not every broker reports its connections.
    let reports = |board: &HostView| board.broker().is_some_and(|broker| broker.reports_status);
    for (board, connected) in ends.filter(|(board, _)| reports(board)) {
        let text = match connected {
            Some(true) => format!("Seen by {}: connected", board.title),
            Some(false) => format!("Seen by {}: not connected", board.title),
            None => format!("{}'s broker is not running", board.title),
        };
        ui.add(Label::new(RichText::new(text).color(colour)).wrap());
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::mqtt::Direction::{Both, In, Out};

    use super::*;

    #[test]
    fn rules_are_sentences() {
        let check = |pattern, direction, qos, prefix, expected: &str| {
            let rule = BridgeRule::new(pattern, direction, qos, prefix, "").expect("a rule");
            assert_eq!(sentence(&rule, ["Board 2", "Board 1"]), expected);
        };
        check(
            "a",
            In,
            QoS::ExactlyOnce,
            "",
            "a goes from Board 1 to Board 2 with up to QoS 2 (exactly once)",
        );
        check(
            "a",
            Out,
            QoS::AtLeastOnce,
            "x/",
            "x/a goes from Board 2 to Board 1 as a with up to QoS 1 (at least once)",
        );
        check(
            "#",
            Both,
            QoS::AtMostOnce,
            "",
            "# goes between Board 2 and Board 1 with QoS 0 (at most once)",
        );
    }
}
