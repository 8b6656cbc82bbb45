//! What the inspector shows of a broker: its state and ports, its sessions, who can reach it, the
//! end of its log, and its config file. The broker's messages are in the *Topics* tab.
//!
//! A broker that does not report its counts (`reports_status`) shows less.

use std::sync::Arc;

use egui::{Grid, Label, RichText, ScrollArea, Ui};
use twinboard_configuration::conf::mosquitto::without_passwords;
use twinboard_configuration::conf::reach::{COLUMNS, ListenerReach};
use twinboard_configuration::system::{Broker, Command};
use twinboard_execution::trace::{Entry, Event};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::snapshot::{BrokerView, HostView, SessionView};
use twinboard_messaging::broker::transport::Protocol;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::program::fence::is_fence;
use twinboard_messaging::text::counted;

use crate::gui::context::outbox::{AppRequest, Outbox};
use crate::gui::context::view::ViewContext;
use crate::gui::parts;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, dialog};
use lucide_icons::Icon;

/// How many lines of the log are shown.
const MAX_LOG: usize = 50;

/// Shows whether the broker runs, its ports, what it holds, and any trouble with its storage.
pub(super) fn show_state(ui: &mut Ui, snapshot: &Snapshot, board: &HostView, broker: &BrokerView) {
    if let Some((words, level)) = parts::remote::unreached(snapshot, broker) {
        controls::status(ui, level, &format!("{words}: no client of the lab is connected to it"));
    } else {
        controls::part_state(ui, board.power, &broker.run);
    }
    controls::remark(
        ui,
        format!("Port {} on 127.0.0.1, broker software: {}", broker.port, broker.engine),
    );
    let settings = parts::broker(&snapshot.system, &board.name);
    let transports = settings.into_iter().flat_map(|broker| &broker.transports);
    for (index, transport) in transports.enumerate().skip(1) {
        let is_text = settings.is_some_and(|broker| broker.text_listeners.contains(&index));
        let protocol = match transport.protocol {
            _ if is_text => "lines of text",
            Protocol::Mqtt => "MQTT",
            Protocol::WebSockets => "WebSockets",
            Protocol::Http => "HTTP",
        };
        if let Some(port) = parts::http::port(snapshot, &board.name, index) {
            controls::remark(ui, format!("Port {port} for {protocol}"));
        }
    }
    for warning in settings.into_iter().flat_map(Broker::short_warnings) {
        controls::remark(ui, warning);
    }
    if let Some(text) = holdings_text(board.power, broker) {
        controls::remark(ui, text);
    }
    if !broker.persistent {
        controls::status(ui, Level::Warn, "Memory only").on_hover_text(
            "This broker loses its data when it stops. With `persistence true` in its config file, it keeps them.",
        );
    }
    if broker.counts.refused > 0 {
        dialog::error(ui, &format!("Refused because a queue was full: {}", broker.counts.refused));
    }
    if let Some(trouble) = &broker.store_trouble {
        dialog::error(ui, trouble);
    }
}

/// What the broker holds, or what it had on disk when it last ran.
fn holdings_text(power: bool, broker: &BrokerView) -> Option<String> {
    if !broker.reports_status {
        return None;
    }
    let counts = broker.counts;
    let text = format!(
        "{} retained · {} · {}",
        counts.retained,
        counted(counts.sessions, "session"),
        Pending::of_broker(broker)
    );
    let holds_anything = counts.retained + counts.sessions + counts.queued > 0;
    let alive = broker.run.is_alive();
    match (power && alive, broker.persistent) {
        (true, _) => Some(text),
        (false, true) if holds_anything => Some(format!("On disk: {text}")),
        (false, _) => None,
    }
}

/// Shows the sections that fold: the sessions, who can reach it, the log and the config file.
pub(super) fn show_sections(
    ui: &mut Ui,
    cx: &ViewContext,
    host: &HostView,
    broker: &BrokerView,
    outbox: &Outbox,
) {
    let runs = host.power && broker.run.is_alive();
    let title = format!("Clients' sessions: {}", broker.sessions.len());
    if runs && controls::section(ui, "sessions", &title, !parts::has_any(&cx.system)) {
        sessions(ui, cx, host, broker, outbox);
    }
    let Some(configured) = parts::broker(&cx.system, &host.name) else { return };
    let (conf, ports) = (&configured.conf, &configured.reach);
    let is_unusual = ports.iter().any(|port| port.from_network || !port.from_machine);
    if controls::section(ui, "reach", "Who can reach it", is_unusual) {
        reach(ui, ports);
    }
    if controls::section(ui, "log", "Log", false) {
        log(ui, cx, host);
    }
    let title = format!("Config file {}", conf.file_name());
    if !conf.text.is_empty() && controls::section(ui, "conf", &title, false) {
        ScrollArea::horizontal().id_salt("conf").show(ui, |ui| {
            ui.add(Label::new(RichText::new(without_passwords(&conf.text)).monospace()).extend());
        });
    }
}

/// Who can reach each port of the real broker.
fn reach(ui: &mut Ui, ports: &[ListenerReach]) {
    ScrollArea::horizontal().id_salt("reach").show(ui, |ui| {
        Grid::new("reach").striped(true).show(ui, |ui| {
            for row in [COLUMNS.map(str::to_owned)]
                .into_iter()
                .chain(ports.iter().map(ListenerReach::cells))
            {
                for cell in row {
                    ui.add(Label::new(cell).extend());
                }
                ui.end_row();
            }
        });
    });
}

/// Lists the sessions. That of a disconnected client has a button that removes it.
fn sessions(
    ui: &mut Ui,
    snapshot: &Snapshot,
    host: &HostView,
    broker: &BrokerView,
    outbox: &Outbox,
) {
    for session in &broker.sessions {
        self::session(ui, snapshot, session);
        if session.connected || !broker.reports_status {
            continue;
        }
        let hint = "Remove the session of this client, with its queued messages";
        if Button::new("Remove").of(&format!("session {}", session.client)).hint(hint).clicked(ui) {
            let board = host.name.clone();
            let client = ClientId::new(&session.client);
            outbox.send(Command::EndSession { board, client });
        }
    }
    // A simulated run cannot record a new client.
    let hint = "Add a client to the scenario that subscribes to everything";
    let add = Button::new("Add client").icon(Icon::Plus).of(&host.title).hint(hint);
    if snapshot.run_status.is_none() && add.clicked(ui) {
        outbox.request(AppRequest::AddClient(host.name.clone()));
    }
}

fn session(ui: &mut Ui, snapshot: &Snapshot, session: &SessionView) {
    let state = if session.connected { "connected" } else { "not connected" };
    let level = if session.connected { Level::Good } else { Level::Warn };
    let text = format!(
        "{}: {state}{}",
        names::client(&snapshot.system, &session.client),
        super::waiting_text(session)
    );
    controls::status(ui, level, &text);
    // The topic of a fence is internal.
    let subscriptions =
        session.subscriptions.iter().filter(|(filter, _)| !is_fence(filter.as_str()));
    let subscriptions: Vec<_> =
        subscriptions.map(|(filter, qos)| format!("{filter} ({qos})")).collect();
    if !subscriptions.is_empty() {
        let text = RichText::new(format!("Subscribes to {}", subscriptions.join(", ")));
        ui.indent("line", |ui| ui.add(Label::new(text.weak()).wrap()));
    }
}

fn log(ui: &mut Ui, cx: &ViewContext, host: &HostView) {
    let is_of_broker = |entry: &&Arc<Entry>| match &entry.event {
        Event::Broker { board, .. }
        | Event::EngineSays { board, .. }
        | Event::EngineDrops { board, .. } => {
            *board == host.name && !event_text::is_internal(&entry.event)
        }
        _ => false,
    };
    let since_reset = cx.trace.iter().rev().take_while(|it| !matches!(it.event, Event::Fresh));
    let last: Vec<_> = since_reset.filter(is_of_broker).take(MAX_LOG).collect();
    if last.is_empty() {
        controls::remark(
            ui,
            "No recent lines. The Packets tab shows what this broker sends and receives.",
        );
    }
    for entry in last.into_iter().rev() {
        ui.horizontal_wrapped(|ui| event_text::show(ui, cx, entry));
    }
}

#[cfg(test)]
mod tests {
    use twinboard_execution::world::snapshot::{BrokerCounts, RunState};

    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn counts_are_shown_for_a_running_broker_or_from_disk() {
        let check = |power, run: RunState, persistent, counts, expected: Option<&str>| {
            let mut broker = fixtures::dual_board().hosts[0].broker().expect("a broker").clone();
            broker.run = run;
            broker.persistent = persistent;
            broker.counts = counts;
            assert_eq!(holdings_text(power, &broker).as_deref(), expected);
        };
        let some = BrokerCounts { retained: 3, sessions: 2, queued: 4, refused: 0 };
        let live = "3 retained · 2 sessions · 4 queued";
        let on_disk = "On disk: 3 retained · 2 sessions · 4 queued";
        // The board's power, the broker's state, its persistence, its counts, and the expected
        // text.
        check(true, RunState::Running, true, some, Some(live));
        check(true, RunState::Running, false, some, Some(live));
        check(true, RunState::Frozen, false, some, Some(live));
        check(true, RunState::Stopped, true, some, Some(on_disk));
        check(false, RunState::Running, true, some, Some(on_disk));
        check(true, RunState::Stopped, false, some, None);
        check(true, RunState::Stopped, true, BrokerCounts::default(), None);
    }
}
