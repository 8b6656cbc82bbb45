//! The inspector: the state of the part that is selected on the map, and the buttons that change
//! it. It is one column.
//!
//! A part is a board, a node, a cable, an outside client or an HTTP listener. `show` hands each
//! kind to its submodule; boards and built-in programs are shown here.

mod balancer;
mod broker;
mod cable;
mod client;
mod cluster;
mod http;
mod standby;

use egui::{Align, Label, Layout, RichText, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, BridgeName, CableName, Command, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::Pending;
use twinboard_execution::world::snapshot::{
    HostView, NodeView, ProgramView, RunState, SessionView,
};

use crate::gui::boards::content::show_body;
use crate::gui::boards::program_window::{self, ProgramWindow};
use crate::gui::boards::sensors;
use crate::gui::context::outbox::{AppRequest, Outbox};
use crate::gui::context::view::ViewContext;
use crate::gui::map::Selection;
use crate::gui::parts::{self, queue::Queue};
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::texts::clients::OutsideClient;
use crate::gui::texts::event_text;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::part_text::pending_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{IN_BROWSER, controls};

/// The two parts of what is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Section {
    /// The name, the state, the buttons, and what is special about this kind of part.
    Main,
    /// Folded sections.
    More,
}

/// Whether the system still has this part.
pub(crate) fn exists(snapshot: &Snapshot, part: &Selection) -> bool {
    match part {
        Selection::Host(name) => snapshot.hosts.iter().any(|host| host.name == *name),
        Selection::Node(name) => snapshot.node(name).is_some(),
        Selection::Client(session) => OutsideClient::find(snapshot, session).is_some(),
        Selection::Http(board) => parts::http::Listener::of(snapshot, board).is_some(),
        Selection::Cable(name) => {
            snapshot.bridge_of(name).is_some()
                || snapshot.cables.iter().any(|cable| cable.name == *name)
        }
    }
}

/// Shows a section about a part. A board lists its parts; this returns the one that the user selects there.
pub(crate) fn show(
    ui: &mut Ui,
    cx: &ViewContext,
    part: &Selection,
    section: Section,
    outbox: &Outbox,
) -> Option<Selection> {
    match (part, section) {
        (Selection::Host(name), Section::Main) => {
            let host = cx.hosts.iter().find(|host| host.name == *name)?;
            let node = board(ui, cx, host, outbox);
            return client::list(ui, cx, host)
                .map(|client| Selection::Client(client.session))
                .or(node);
        }
        (Selection::Http(board), Section::Main) => http::show(ui, cx, board, outbox),
        (Selection::Host(_) | Selection::Http(_), Section::More) => {}
        (Selection::Node(name), Section::Main) => {
            let (host, view) = cx.node(name)?;
            node(ui, cx, host, view, outbox);
        }
        (Selection::Node(name), Section::More) => {
            let (host, view) = cx.node(name)?;
            node_sections(ui, cx, host, view, outbox);
        }
        (Selection::Client(session), Section::Main) => {
            client::show_outside(ui, cx, &OutsideClient::find(cx, session)?, outbox);
        }
        (Selection::Client(session), Section::More) => {
            client::messages(ui, &cx.clock, OutsideClient::find(cx, session)?.seen?);
        }
        (Selection::Cable(name), Section::More) => {
            // The cable with the name of a broker is that of its public port: list its clients.
            let (host, NodeView::Broker(_)) = cx.node(&NodeName::new(name.as_str()))? else {
                return None;
            };
            return client::list(ui, cx, host).map(|client| Selection::Client(client.session));
        }
        (Selection::Cable(name), Section::Main) => {
            let opposite = cx.system.opposite_bridge(&BridgeName::new(name.as_str()));
            let opposite = opposite.map(|bridge| CableName::new(bridge.as_str()));
            if let Some(opposite) = &opposite {
                cable::show_pair(ui, cx, [name, opposite], outbox);
            }
            for cable in [name].into_iter().chain(&opposite) {
                if opposite.is_some() {
                    ui.separator();
                }
                ui.push_id(cable, |ui| cable::show(ui, cx, cable, outbox));
            }
        }
    }
    None
}

/// The name of a part. It leaves room for the button that closes the inspector.
pub(crate) fn heading(ui: &mut Ui, name: &str) {
    let size = vec2(ui.available_width() - theme::sizes(ui).control, 0.0);
    ui.allocate_ui(size, |ui| {
        ui.set_min_height(theme::sizes(ui).target);
        ui.add(Label::new(RichText::new(name).heading()).wrap());
    });
}

/// Begins a part of the column that is always open.
fn subheading(ui: &mut Ui, title: &str) {
    ui.separator();
    ui.add(Label::new(theme::bold(title)).wrap());
}

/// A row of a table: a name at the left, and its state at the right.
fn row(ui: &mut Ui, name: &str, (state, level): (&str, Level)) {
    let size = vec2(ui.available_width(), theme::sizes(ui).line());
    ui.allocate_ui_with_layout(size, Layout::right_to_left(Align::Center), |ui| {
        ui.spacing_mut().item_spacing.x = space::S;
        let (fill, colour) = event_text::tint(theme::palette(ui), level);
        ui.label(
            RichText::new(format!("\u{a0}{state}\u{a0}")).color(colour).background_color(fill),
        );
        ui.with_layout(Layout::left_to_right(Align::Center), |ui| {
            ui.add(Label::new(name).truncate())
        });
    });
}

/// A board's power, and its parts. Returns the one that is clicked.
fn board(ui: &mut Ui, cx: &ViewContext, host: &HostView, outbox: &Outbox) -> Option<Selection> {
    heading(ui, &host.title);
    let button = if host.power { Button::new("Power off") } else { Button::primary("Power on") };
    let hint = controls::power_hint(host.power);
    if button.icon(Icon::Power).of(&format!("the board {}", host.title)).hint(hint).clicked(ui) {
        outbox.send(Command::Power { board: host.name.clone(), on: !host.power });
    }
    client::network(ui, cx, host, outbox);
    let nodes = host.nodes.iter().map(|node| Selection::Node(node.name().clone()));
    let bridges = host.broker().into_iter().flat_map(|broker| &broker.bridges);
    let bridges = bridges.map(|bridge| Selection::Cable(CableName::new(bridge.name.as_str())));
    let list = ui.scope(|ui| {
        ui.spacing_mut().item_spacing.y = 0.0;
        let mut clicked = None;
        for part in nodes.chain(bridges) {
            if Button::item(cx.name_of(part.name())).icon(Icon::ChevronRight).clicked(ui) {
                clicked = Some(part);
            }
        }
        clicked
    });
    list.inner
}

/// The main section of a broker, a program or a balancer, below its heading and its settings.
fn node(ui: &mut Ui, cx: &ViewContext, host: &HostView, node: &NodeView, outbox: &Outbox) {
    let id = node.name();
    let name = cx.name_of(node.name().as_str());
    if cx.system.remote_address(id.as_str()).is_none()
        && let Some(action) = controls::actions(ui, name, cx.own_run(node), host.power, true)
    {
        outbox.send(Command::Node { node: id.clone(), action });
        if matches!(action, Action::Start | Action::Restart) {
            outbox.request(AppRequest::Reopen(id.clone()));
        }
    }
    match node {
        NodeView::Broker(view) => {
            cluster::show(ui, cx, host, outbox);
            broker::show_state(ui, cx, host, view);
            client::network(ui, cx, host, outbox);
            standby::show(ui, cx, host);
        }
        NodeView::Program(program) if program.setup.is_built_in() => match cx.successor(id) {
            Some(successor) => client::show_successor(ui, cx, &successor.client),
            None => show_built_in(ui, cx, host, program),
        },
        NodeView::Program(program) => client::show_program(ui, cx, host, program),
        NodeView::Balancer(view) => balancer::show(ui, cx, host, view, outbox),
    }
}

/// The folded sections of a broker, a program or a balancer.
fn node_sections(ui: &mut Ui, cx: &ViewContext, host: &HostView, node: &NodeView, outbox: &Outbox) {
    if let NodeView::Program(program) = node {
        if let Some(command) = cx.lab.command(&program.name) {
            client::output(ui, command);
        }
        let window = ProgramWindow::new(cx, host, program);
        if program.setup.has_window_content() && window.runs() {
            ui.separator();
            content(ui, &window, outbox);
        }
        let successor = cx.successor(&program.name).map(|successor| &successor.client);
        if let Some(seen) = successor.or(cx.lab.client_of(&program.name)) {
            client::messages(ui, &cx.clock, seen);
        }
    }
    let name = CableName::new(node.name().as_str());
    let is_program = matches!(node, NodeView::Program(_));
    if let Some(cable) = cx.cables.iter().find(|found| found.name == name)
        && controls::section(
            ui,
            "cable",
            "Cable and faults",
            is_program || !cable.faults.is_empty(),
        )
    {
        cable::faults(ui, cx, &name, outbox);
    }
    if let NodeView::Broker(view) = node {
        broker::show_sections(ui, cx, host, view, outbox);
    }
}

/// What the window of a running program shows, without the title and the buttons that the inspector has already.
fn content(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let program = window.program;
    let sizes = theme::sizes(ui);
    let height = sensors::least_height(program, sizes) - sizes.control;
    let (_, rect) = ui.allocate_space(vec2(ui.available_width(), height));
    controls::show_in(ui, "window", rect, |ui| show_body(ui, &window.in_lab(), outbox));
    sensors::show_notes(ui, &window.in_lab());
    ui.horizontal_wrapped(|ui| {
        if let Some((button, command)) = program_window::publish_button(window)
            && button.clicked(ui)
        {
            outbox.send(command);
        }
        let button = Button::quiet("Own window").icon(Icon::AppWindow).of(&window.heading());
        if !IN_BROWSER && button.hint("Show this program in a window, too").clicked(ui) {
            outbox.request(AppRequest::OwnWindow(program.name.clone()));
        }
    });
}

/// The queue of a session, and the subscriber whose long queue delays the session's own messages.
fn waiting_text(session: &SessionView) -> String {
    let queued = pending_text(Pending::of_session(session));
    match &session.waits_for {
        None => queued,
        Some(subscriber) => format!("{queued}, paused until the queue of {subscriber} has room"),
    }
}

/// A program's session at the broker of its board. If it connects elsewhere, the session follows
/// from the program's own connection state.
fn session_of(board: &HostView, program: &ProgramView) -> Option<SessionView> {
    let name = program.name.as_str();
    if program.uses_own_broker
        && let Some(broker) = board.broker()
    {
        broker.sessions.iter().find(|session| session.client == name).cloned()
    } else if program.state.connection.is_online() {
        Some(SessionView::connected(name.to_owned()))
    } else {
        None
    }
}

/// The state, the session and the subscriptions of a built-in program.
fn show_built_in(ui: &mut Ui, snapshot: &Snapshot, board: &HostView, program: &ProgramView) {
    if parts::is_http_client(&snapshot.system, &program.name) {
        controls::part_state(ui, board.power, &program.run);
        controls::remark(ui, parts::http::CLIENT);
        return;
    }
    if board.power && program.run == RunState::Running {
        let session = session_of(board, program);
        let queued = session.as_ref().map_or_default(waiting_text);
        if session.is_some_and(|session| session.connected) {
            controls::status(ui, Level::Good, &format!("Connected{queued}"));
        } else {
            controls::status(ui, Level::Warn, &format!("Not connected{queued}"));
        }
    } else {
        controls::part_state(ui, board.power, &program.run);
        if let Some(queue) = Queue::of(snapshot, program) {
            ui.add(Label::new(queue.sentence(snapshot, program)).wrap());
        }
    }
    let facts = &program.setup.facts;
    let session = if facts.session.clean_session { "clean" } else { "persistent" };
    let filters: Vec<_> =
        facts.subscribes.iter().map(|(filter, qos)| format!("{filter} ({qos})")).collect();
    let filters = if filters.is_empty() { "nothing".to_owned() } else { filters.join(", ") };
    controls::remark(
        ui,
        format!(
            "Client id \"{}\", {session} session, subscribed to {filters}",
            facts.session.client_id
        ),
    );
}
