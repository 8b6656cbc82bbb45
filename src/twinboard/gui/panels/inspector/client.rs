//! What the inspector shows of MQTT clients that the user brings along: outside clients at a
//! broker's public port, the user's programs, and those of the console.
//!
//! The lab knows such a client from its packets: its session, its last messages, and its mistakes.
//! The switch that opens a broker to the network is here, too.

use egui::{Label, RichText, ScrollArea, Ui};
use lucide_icons::Icon;
use twinboard_execution::trace::payload_preview;
use twinboard_execution::verdict::Client;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::lab_view::CommandView;
use twinboard_execution::world::reading::conduct::Standing;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::request::LiveRequest;
use twinboard_execution::world::snapshot::{HostView, ProgramView, RunState};
use twinboard_messaging::program::{command, console};
use twinboard_messaging::text::{capitalized, counted, visible};

use crate::gui::context::clock::Clock;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::texts::clients::{self, OutsideClient};
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::texts::part_text::pending_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::gui::widgets::findings::show_mistake;

/// This many lines of a program's output are shown.
const MAX_OUTPUT_LINES: usize = 200;
/// The height of the output, in points.
const OUTPUT_HEIGHT: f32 = 220.0;

/// The name, the button and the session of a client from outside.
pub(super) fn show_outside(
    ui: &mut Ui,
    snapshot: &Snapshot,
    client: &OutsideClient<'_>,
    outbox: &Outbox,
) {
    let name = client.name();
    super::heading(ui, &name);
    let command = client.cut_or_mend(snapshot);
    let (state, level) = client.state();
    let button = if client.is_cut {
        Button::primary("Mend").icon(Icon::Plug).hint("Let this client connect again")
    } else if client.seen.is_some_and(Client::is_anonymous) {
        Button::new("Cut").icon(Icon::Scissors).hint(
            "End its connection once. Without an id, it is not recognized when it comes back.",
        )
    } else {
        Button::new("Cut").icon(Icon::Scissors).hint("End its connection, and refuse new ones")
    };
    if button.of(&format!("the cable of {name}")).enabled(command.is_some()).clicked(ui)
        && let Some(command) = command
    {
        outbox.send(command);
    }
    let queued =
        client.at_broker.map_or_default(|session| pending_text(Pending::of_session(session)));
    controls::status(ui, level, &format!("{state}{queued}"));
    for mistake in clients::mistakes(snapshot, |seen| seen.session == client.session) {
        show_mistake(ui, snapshot, mistake);
    }
    match client.seen {
        Some(seen) => session(ui, seen),
        None => drop(controls::remark(ui, format!("{}.", client.session_texts()[0]))),
    }
}

/// Lists the clients from outside. Returns the one that is clicked.
pub(super) fn list<'a>(
    ui: &mut Ui,
    snapshot: &'a Snapshot,
    host: &'a HostView,
) -> Option<OutsideClient<'a>> {
    let mut clicked = None;
    for (index, client) in OutsideClient::all(snapshot, host).into_iter().enumerate() {
        let text = format!("{}: {}", client.name(), client.state().0.to_lowercase());
        if ui.push_id(index, |ui| Button::item(text).icon(Icon::Wifi).clicked(ui)).inner {
            clicked = Some(client);
        }
    }
    clicked
}

/// The state and the session of one of the user's programs, or of a client of the console.
pub(super) fn show_program(
    ui: &mut Ui,
    snapshot: &Snapshot,
    host: &HostView,
    program: &ProgramView,
) {
    match (host.power && program.run == RunState::Running, program.is_online()) {
        (true, true) => drop(controls::status(ui, Level::Good, "Connected")),
        (true, false) => drop(controls::status(ui, Level::Warn, "Not connected")),
        (false, _) => controls::part_state(ui, host.power, &program.run),
    }
    let words = program.setup.command().map(|setup| command::shown(&setup.words));
    let text = words
        .or(program.setup.line().map(|line| visible(console::without_passwords(&line.text))))
        .unwrap_or_default();
    ui.add(Label::new(RichText::new(text).monospace()).wrap());
    if let Some(standing @ Standing::Away { is_overdue: true, .. }) = snapshot.standing(program) {
        controls::status(ui, Level::Bad, &visible(format!("This program {standing}.")));
    }
    for remark in snapshot.remarks_on(program) {
        controls::remark(ui, names::unquoted(&snapshot.system, &remark) + ".");
    }
    let is_of_program = |client: &Client| client.belongs_to(&program.name);
    for mistake in clients::mistakes(snapshot, is_of_program) {
        show_mistake(ui, snapshot, mistake);
    }
    if let Some(client) = snapshot.lab.client_of(&program.name) {
        session(ui, client);
    }
}

/// The session of a client that has taken the place of a built-in program.
pub(super) fn show_successor(ui: &mut Ui, snapshot: &Snapshot, client: &Client) {
    controls::status(ui, Level::Good, "Taken over by your client");
    controls::remark(
        ui,
        "The built-in program is stopped, and the Lab shows what your client publishes and receives. \
         Change its sensors in the client itself. End it before you click Start, because both use \
         the same client id.",
    );
    for mistake in clients::mistakes(snapshot, |seen| seen.session == client.session) {
        show_mistake(ui, snapshot, mistake);
    }
    session(ui, client);
}

/// Shows what the client's CONNECT said, and its subscriptions.
fn session(ui: &mut Ui, client: &Client) {
    let connect = &client.connect;
    let id = if client.is_anonymous() {
        "No client id".to_owned()
    } else {
        format!("Client id \"{}\"", connect.client_id)
    };
    let from = match client.address {
        Some(address) if client.program.is_none() => format!(" from {address}"),
        _ => String::new(),
    };
    let session = if connect.keeps_session() { "persistent" } else { "clean" };
    let filters: Vec<_> =
        client.subscriptions.iter().map(|(filter, qos)| format!("{filter} ({qos})")).collect();
    let will = connect.will.as_ref().map(|will| &will.message).map(|will| {
        let retained = if will.retain { ", retained" } else { "" };
        format!(
            "Will message: {} on {} ({}{retained})",
            payload_preview(&will.payload),
            will.topic,
            will.qos
        )
    });
    let lines = [
        format!(
            "{id}{from}, MQTT {}, {session} session, keep-alive {} s",
            connect.level.as_str(),
            connect.keep_alive_s
        ),
        format!(
            "Subscribed to {}",
            if filters.is_empty() { "nothing".to_owned() } else { filters.join(", ") }
        ),
        will.unwrap_or_else(|| "No will message".to_owned()),
    ];
    for line in lines {
        controls::remark(ui, visible(line));
    }
}

/// The last messages of a client, newest first.
pub(super) fn messages(ui: &mut Ui, clock: &Clock, client: &Client) {
    let title =
        format!("{} published, {} received", counted(client.published, "message"), client.received);
    if !controls::section(ui, "messages", &title, true) {
        return;
    }
    for seen in client.messages.iter() {
        let verb = if seen.is_published { "published" } else { "received" };
        controls::remark(
            ui,
            visible(format!(
                "{} {} {}: {}",
                clock.hms(seen.at),
                capitalized(verb),
                seen.topic,
                seen.payload
            )),
        );
    }
}

/// The end of what a program has printed.
pub(super) fn output(ui: &mut Ui, view: &CommandView) {
    if !controls::section(ui, "output", "Output", true) {
        return;
    }
    let lines = view.last_lines(MAX_OUTPUT_LINES);
    if lines.is_empty() {
        controls::remark(ui, "It has printed nothing yet.");
        return;
    }
    let area = ScrollArea::vertical().max_height(OUTPUT_HEIGHT).auto_shrink([false, true]);
    area.stick_to_bottom(true)
        .show(ui, |ui| ui.add(Label::new(RichText::new(lines.join("\n")).monospace()).wrap()));
}

/// The switch that lets devices on the network connect to a board, with the address that they need.
pub(super) fn network(ui: &mut Ui, snapshot: &Snapshot, host: &HostView, outbox: &Outbox) {
    let Some(view) = snapshot.lab.live.as_ref().and_then(|live| live.network.get(&host.name))
    else {
        return;
    };
    let mut is_open = view.is_open;
    let hint =
        "For a microcontroller, a phone or another computer. It is off again at the next start.";
    if !view.has_switch {
        controls::remark(ui, "Its config file lets devices on the network connect.");
    } else if ui
        .checkbox(&mut is_open, "Let devices on the network connect")
        .on_hover_text(hint)
        .changed()
    {
        outbox.send(LiveRequest::OpenToNetwork { board: host.name.clone(), is_open });
    }
    for address in &view.addresses {
        ui.horizontal_wrapped(|ui| {
            ui.label(theme::bold(format!("Host {}, port {}", address.ip(), address.port())));
            // There is a text, so this cannot fail.
            let _ = Button::quiet("Copy")
                .of(&address.to_string())
                .copies(ui, || Ok(address.ip().to_string()));
        });
    }
    if view.is_open && !view.needs_password {
        let text = "No password: everyone on the network can read and publish all topics.";
        let hint = "To ask for a password, set `allow_anonymous false` and a `password_file` in \
                    its config file.";
        controls::status(ui, Level::Warn, text).on_hover_text(hint);
    }
}
