//! A broker's sessions, its conf file and the last lines of its log. Its messages are in `topics`.

use std::sync::Arc;

use egui::{CollapsingHeader, Grid, Label, RichText, ScrollArea, Ui};

use crate::conf::mosquitto::without_passwords;
use crate::conf::reach::{COLUMNS, Reach};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::context::ViewContext;
use crate::gui::widgets::event_text::{self, Level};
use crate::gui::widgets::outbox::{AppRequest, Outbox};
use crate::gui::widgets::part_text::queued_text;
use crate::gui::widgets::{controls, names};
use crate::mqtt::ClientId;
use crate::program::fence::is_fence;
use crate::system::{Command, Role};
use crate::trace::{Entry, Event};
use crate::world::Snapshot;
use crate::world::snapshot::{BrokerView, HostView, SessionView};
use lucide_icons::Icon;

/// How many lines of the log are shown.
const MAX_LOG: usize = 50;

/// Shows the details of a host's broker.
pub(crate) fn show(
    ui: &mut Ui,
    cx: &ViewContext,
    host: &HostView,
    broker: &BrokerView,
    outbox: &Outbox,
) {
    let runs = host.power && broker.run.is_alive();
    // A simulated run cannot record a new client.
    if runs && cx.run_status.is_none() {
        let hint = "Add a client to the scenario that subscribes to everything";
        if Button::new("Add client").icon(Icon::Plus).of(&host.title).hint(hint).clicked(ui) {
            outbox.request(AppRequest::AddClient(host.name.clone()));
        }
    }
    if runs {
        sessions(ui, cx, host, broker, outbox);
    }
    if let Some(Role::Broker(settings)) = cx.system.find(&broker.name).map(|node| &node.role) {
        reach(ui, &settings.conf.origins.reach);
    }
    log(ui, cx, host);
    if let Some(Role::Broker(settings)) = cx.system.find(&broker.name).map(|node| &node.role)
        && !settings.conf.text.is_empty()
    {
        CollapsingHeader::new(format!("Config file {}", settings.conf.file)).id_salt("conf").show(
            ui,
            |ui| {
                ScrollArea::horizontal().show(ui, |ui| {
                    let text = without_passwords(&settings.conf.text);
                    ui.add(Label::new(RichText::new(text).monospace()).extend());
                });
            },
        );
    }
}

/// Who can reach each port of the real broker.
fn reach(ui: &mut Ui, ports: &[Reach]) {
    CollapsingHeader::new("Who can reach it")
        .default_open(ports.iter().any(|port| port.from_network || !port.from_machine))
        .show(ui, |ui| {
            ScrollArea::horizontal().show(ui, |ui| {
                Grid::new("reach").striped(true).show(ui, |ui| {
                    for row in [COLUMNS.map(str::to_owned)]
                        .into_iter()
                        .chain(ports.iter().map(Reach::cells))
                    {
                        for cell in row {
                            ui.add(Label::new(cell).extend());
                        }
                        ui.end_row();
                    }
                });
            });
        });
}

fn sessions(
    ui: &mut Ui,
    snapshot: &Snapshot,
    host: &HostView,
    broker: &BrokerView,
    outbox: &Outbox,
) {
    let title = format!("Clients' sessions: {}", broker.sessions.len());
    CollapsingHeader::new(title).id_salt("sessions").default_open(true).show(ui, |ui| {
        for session in &broker.sessions {
            self::session(ui, snapshot, session);
            if session.connected || !broker.reports_status {
                continue;
            }
            let hint = "Remove the session of this client, with its queued messages";
            if Button::new("Remove")
                .of(&format!("session {}", session.client))
                .hint(hint)
                .clicked(ui)
            {
                let (board, client) = (host.name.clone(), ClientId::new(&session.client));
                outbox.send(Command::EndSession { board, client });
            }
        }
    });
}

fn session(ui: &mut Ui, snapshot: &Snapshot, session: &SessionView) {
    let state = if session.connected { "connected" } else { "not connected" };
    let level = if session.connected { Level::Good } else { Level::Warn };
    let waits_for = session.waits_for.iter();
    let waits_for =
        waits_for.map(|subscriber| format!(", paused until the queue of {subscriber} has room"));
    let queued = queued_text(session.queued);
    let text = format!(
        "{}: {state}{queued}{}",
        names::client(&snapshot.system, &session.client),
        waits_for.collect::<String>()
    );
    controls::status(ui, level, &text);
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
    let is_own = |entry: &&Arc<Entry>| match &entry.event {
        Event::Broker { board, .. }
        | Event::EngineSays { board, .. }
        | Event::EngineDrops { board, .. } => {
            *board == host.name && !event_text::is_internal(&entry.event)
        }
        _ => false,
    };
    CollapsingHeader::new("Log").id_salt("log").show(ui, |ui| {
        let last: Vec<_> = cx.trace.iter().rev().filter(is_own).take(MAX_LOG).collect();
        for entry in last.into_iter().rev() {
            ui.horizontal_wrapped(|ui| event_text::show(ui, cx, entry));
        }
    });
}
