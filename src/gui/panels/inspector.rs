//! The state of the part that is selected on the map, and the buttons that change it.

use egui::{Label, RichText, Ui, vec2};
use lucide_icons::Icon;

use super::{broker_details, cable_details, client_details};
use crate::gui::boards::content::show_content;
use crate::gui::boards::program_window::ProgramWindow;
use crate::gui::boards::sensors;
use crate::gui::map::Selection;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::clients::OutsideClient;
use crate::gui::widgets::context::ViewContext;
use crate::gui::widgets::event_text::Level;
use crate::gui::widgets::outbox::{AppRequest, Outbox};
use crate::gui::widgets::part_text::queued_text;
use crate::gui::widgets::{IN_BROWSER, controls, dialog, names, theme};
use crate::system::{Action, BridgeName, CableName, Command, NodeName};
use crate::text::counted;
use crate::world::Snapshot;
use crate::world::snapshot::{
    BalancerView, BrokerView, HostView, NodeView, ProgramView, RunState, SessionView,
};

/// The two parts of what is shown. A wide tab has them side by side.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Section {
    /// The name, the state and the buttons.
    Main,
    More,
}

/// Whether the system still has this part.
pub(crate) fn exists(snapshot: &Snapshot, part: &Selection) -> bool {
    match part {
        Selection::Host(name) => snapshot.hosts.iter().any(|host| host.name == *name),
        Selection::Node(name) => snapshot.node(name).is_some(),
        Selection::Client(session) => OutsideClient::find(snapshot, session).is_some(),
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
    (part, section): (&Selection, Section),
    outbox: &Outbox,
) -> Option<Selection> {
    match (part, section) {
        (Selection::Host(name), Section::Main) => {
            return board(ui, cx, cx.hosts.iter().find(|host| host.name == *name)?, outbox);
        }
        (Selection::Host(_), Section::More) => {}
        (Selection::Node(name), Section::Main) => {
            node(ui, cx, cx.node(name)?, outbox);
        }
        (Selection::Node(name), Section::More) => match cx.node(name)? {
            (host, NodeView::Broker(broker)) => {
                broker_details::show(ui, cx, host, broker, outbox);
            }
            (host, NodeView::Program(program)) => {
                cx.lab
                    .command(&program.name)
                    .into_iter()
                    .for_each(|own| client_details::output(ui, own));
                if program.setup.has_window_content() {
                    content(ui, &ProgramWindow::new(cx, host, program), outbox);
                }
                cx.lab
                    .client_of(&program.name)
                    .into_iter()
                    .for_each(|own| client_details::messages(ui, cx.clock, own));
            }
            (_, NodeView::Balancer(_)) => {}
        },
        (Selection::Client(session), Section::Main) => {
            client_details::show_outside(ui, cx, &OutsideClient::find(cx, session)?, outbox);
        }
        (Selection::Client(session), Section::More) => {
            client_details::messages(ui, cx.clock, OutsideClient::find(cx, session)?.seen?);
        }
        (Selection::Cable(name), Section::More)
            if let Some((host, NodeView::Broker(_))) = cx.node(&NodeName::new(name.as_str())) =>
        {
            return client_details::list(ui, cx, host)
                .map(|client| Selection::Client(client.session));
        }
        (Selection::Cable(name), _) => {
            let opposite = cx.system.opposite_bridge(&BridgeName::new(name.as_str()));
            let opposite = opposite.map(|bridge| CableName::new(bridge.as_str()));
            for cable in [name].into_iter().chain(&opposite) {
                ui.push_id(cable, |ui| match section {
                    Section::Main => cable_details::show(ui, cx, cable, outbox),
                    Section::More => cable_details::show_bridge(ui, cx, cable, outbox),
                });
            }
        }
    }
    None
}

/// A board's power, and its parts. Returns the one that is clicked.
fn board(ui: &mut Ui, cx: &ViewContext, host: &HostView, outbox: &Outbox) -> Option<Selection> {
    ui.heading(&host.title);
    let button = if host.power { Button::new("Power off") } else { Button::primary("Power on") };
    let hint = controls::power_hint(host.power);
    if button.icon(Icon::Power).of(&format!("the board {}", host.title)).hint(hint).clicked(ui) {
        outbox.send(Command::Power { board: host.name.clone(), on: !host.power });
    }
    client_details::network(ui, cx, host, outbox);
    let nodes = host.nodes.iter().map(|node| Selection::Node(node.name().clone()));
    let bridges = host.broker().into_iter().flat_map(|broker| &broker.bridges);
    let bridges = bridges.map(|bridge| Selection::Cable(CableName::new(bridge.name.as_str())));
    let list = ui.scope(|ui| {
        ui.spacing_mut().item_spacing.y = 0.0;
        let clicked = nodes.chain(bridges).filter(|part| {
            Button::item(cx.name_of(part.name())).icon(Icon::ChevronRight).clicked(ui)
        });
        clicked.fold(None, |_, part| Some(part))
    });
    list.inner
}

fn node(ui: &mut Ui, cx: &ViewContext, (host, node): (&HostView, &NodeView), outbox: &Outbox) {
    let (id, name) = (node.name(), cx.name_of(node.name().as_str()));
    ui.add(Label::new(RichText::new(name).heading()).wrap());
    if let Some(action) = controls::actions(ui, name, node.run(), host.power, true) {
        outbox.send(Command::Node { node: id.clone(), action });
        if matches!(action, Action::Start | Action::Restart) {
            outbox.request(AppRequest::Reopen(id.clone()));
        }
    }
    match node {
        NodeView::Broker(broker) => {
            broker_part(ui, host, broker);
            client_details::network(ui, cx, host, outbox);
        }
        NodeView::Program(program) if program.setup.is_built_in() => {
            program_part(ui, host, program);
        }
        NodeView::Program(program) => client_details::show_program(ui, cx, host, program),
        NodeView::Balancer(balancer) => balancer_part(ui, cx, host, balancer),
    }
    let cable = CableName::new(id.as_str());
    if cx.cables.iter().any(|found| found.name == cable) {
        ui.separator();
        cable_details::faults(ui, cx, &cable, outbox);
    }
}

/// What the window of a program shows.
fn content(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let (program, name) = (window.program, window.heading());
    let height = sensors::least_height(program, theme::sizes(ui));
    let (_, rect) = ui.allocate_space(vec2(ui.available_width(), height));
    controls::show_in(ui, "window", rect, |ui| show_content(ui, window, outbox));
    let own = Button::new("Own window")
        .icon(Icon::AppWindow)
        .of(&name)
        .hint("Show this program in a window, too");
    if !IN_BROWSER && own.clicked(ui) {
        outbox.request(AppRequest::OwnWindow(program.name.clone()));
    }
}

fn broker_part(ui: &mut Ui, board: &HostView, broker: &BrokerView) {
    controls::part_state(ui, board.power, &broker.run);
    controls::remark(
        ui,
        format!("Port {} on 127.0.0.1, broker software: {}", broker.port, broker.engine),
    );
    if let Some(text) = holdings_text(board.power, broker) {
        controls::remark(ui, text);
    }
    if !broker.persistent {
        controls::status(ui, Level::Warn, "Memory only").on_hover_text(
            "This broker loses its data when it stops. To keep the data, set `persistence true` in its config file.",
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
        "{} retained · {} · {} queued",
        counts.retained,
        counted(counts.sessions, "session"),
        counts.queued
    );
    let known = counts.retained + counts.sessions + counts.queued > 0;
    let alive = broker.run.is_alive();
    match (power && alive, broker.persistent) {
        (true, _) => Some(text),
        (false, true) if known => Some(format!("On disk: {text}")),
        (false, _) => None,
    }
}

/// The queue of a session, and the subscriber whose long queue delays the session's own messages.
fn waiting_text(session: &SessionView) -> String {
    let queued = queued_text(session.queued);
    match &session.waits_for {
        None => queued,
        Some(subscriber) => format!("{queued}, paused until the queue of {subscriber} has room"),
    }
}

/// A program's session at the broker of its board. If it connects elsewhere, the session follows
/// from the program's own connection state.
fn session_of(board: &HostView, program: &ProgramView) -> Option<SessionView> {
    let name = program.name.as_str();
    match board.broker().filter(|_| program.uses_own_broker) {
        Some(broker) => broker.sessions.iter().find(|session| session.client == name).cloned(),
        None => {
            program.state.connection.is_online().then(|| SessionView::connected(name.to_owned()))
        }
    }
}

fn program_part(ui: &mut Ui, board: &HostView, program: &ProgramView) {
    if board.power && program.run == RunState::Running {
        let session = session_of(board, program);
        let queued = session.as_ref().map(waiting_text).unwrap_or_default();
        if session.is_some_and(|session| session.connected) {
            controls::status(ui, Level::Good, &format!("Connected{queued}"));
        } else {
            controls::status(ui, Level::Warn, &format!("Not connected{queued}"));
        }
    } else {
        controls::part_state(ui, board.power, &program.run);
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

fn balancer_part(ui: &mut Ui, snapshot: &Snapshot, board: &HostView, balancer: &BalancerView) {
    controls::part_state(ui, board.power, &balancer.run);
    controls::remark(ui, format!("Port {} on 127.0.0.1", balancer.port));
    if let Some(http) = balancer.http.filter(|_| snapshot.run_status.is_none())
        && Button::new("Status page")
            .icon(Icon::ExternalLink)
            .hint(format!("Port {http}"))
            .clicked(ui)
    {
        ui.ctx().open_url(egui::OpenUrl::new_tab(format!("http://127.0.0.1:{http}/status")));
    }
    for target in &balancer.targets {
        let (name, clients) = (
            names::board(&snapshot.system, target.host.as_str()),
            counted(target.clients, "client"),
        );
        let (level, health) = if target.is_well {
            (Level::Good, "")
        } else {
            (Level::Bad, ", fails the health checks")
        };
        controls::status(ui, level, &format!("{name}: {clients}{health}"))
            .on_hover_text("A new client is connected to a healthy broker.");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures;
    use crate::world::snapshot::BrokerCounts;

    #[test]
    fn counts_are_shown_for_a_running_broker_or_from_disk() {
        let check = |power, run: RunState, persistent, counts, expected: Option<&str>| {
            let mut broker = fixtures::dual_board().hosts[0].broker().expect("a broker").clone();
            (broker.run, broker.persistent, broker.counts) = (run, persistent, counts);
            assert_eq!(holdings_text(power, &broker).as_deref(), expected);
        };
        let some = BrokerCounts { retained: 3, sessions: 2, queued: 4, refused: 0 };
        let live = "3 retained · 2 sessions · 4 queued";
        let on_disk = "On disk: 3 retained · 2 sessions · 4 queued";
        check(true, RunState::Running, true, some, Some(live));
        check(true, RunState::Running, false, some, Some(live));
        check(true, RunState::Frozen, false, some, Some(live));
        check(true, RunState::Stopped, true, some, Some(on_disk));
        check(false, RunState::Running, true, some, Some(on_disk));
        check(true, RunState::Stopped, false, some, None);
        check(true, RunState::Stopped, true, BrokerCounts::default(), None);
    }
}
