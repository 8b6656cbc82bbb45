//! Builds the map's cards for MQTT clients that the user brings along. There are three kinds:
//! outside clients, which connect to a broker's public port; programs of the kind `command`, which
//! the lab starts; and the `mosquitto_pub` and `mosquitto_sub` lines of the console.
//!
//! The lab knows their sessions only from their packets. A card also counts the client's mistakes.

use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, NodeName};
use twinboard_execution::trace::{Connection, Endpoint};
use twinboard_execution::verdict::Client;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{HostView, NodeView, ProgramView, RunState};
use twinboard_messaging::program::{command, console};
use twinboard_messaging::text::{counted, visible};

use super::Selection;
use super::board::Sources;
use super::line::Line;
use super::node::{CardAction, NodeCard};
use crate::gui::texts::clients::{self, OutsideClient};
use crate::gui::texts::event_text::Level;

/// The name of the line on which the packets of a connection move. A client from outside has its own.
pub(super) fn route_of(connection: &Connection) -> CableName {
    match (&connection.dialer, &connection.client) {
        (Endpoint::Client(_), Some(client)) if connection.balancer.is_none() => {
            CableName::new(&format!("{}/{client}", connection.target))
        }
        _ => connection.cable.clone(),
    }
}

/// The cards of the clients that connect to the public ports of the board's broker. One that has
/// taken the place of a program has that program's card.
pub(super) fn outside_cards(sources: &Sources<'_>, host: &HostView) -> Vec<NodeCard> {
    let snapshot = sources.cx;
    let successors = || snapshot.programs().filter_map(|(_, it)| snapshot.successor(&it.name));
    let mut all = OutsideClient::all(snapshot, host);
    all.retain(|client| successors().all(|it| it.client.session != client.session));
    all.iter().map(|client| outside_card(sources, host, client)).collect()
}

/// Whether the node is a client of the console that needs no card any more: it has ended, and has
/// neither a persistent session nor a mistake.
pub(super) fn has_left(snapshot: &Snapshot, node: &NodeView) -> bool {
    let NodeView::Program(program) = node else { return false };
    node.is_of_console()
        && program.run == RunState::Stopped
        && program.setup.facts.session.clean_session
        && clients::mistakes(snapshot, |client| client.belongs_to(&program.name)).next().is_none()
}

fn outside_card(sources: &Sources<'_>, host: &HostView, client: &OutsideClient<'_>) -> NodeCard {
    let snapshot = sources.cx;
    let id = if client.seen.is_some_and(Client::is_anonymous) {
        host.name.to_string()
    } else {
        format!("{}/{}", host.name, client.session.client)
    };
    let mut card = NodeCard::plain(
        Selection::Client(client.session.clone()),
        &NodeName::new(&id),
        client.name(),
    );
    let (state, level) = client.state();
    card.icon = Icon::Wifi;
    card.state = (state.to_owned(), level);
    card.runs = level != Level::Normal;
    card.remarks = client.address().iter().map(ToString::to_string).collect();
    card.action = client.cut_or_mend(snapshot).map(CardAction::Client);
    card.lines.push(Line::Session(client.session_texts()));
    let account = sources.account.of(|subscriber| subscriber.session == client.session);
    card.exceptions = account.warnings().each_count(&Outcome::WARNINGS);
    card.mark_mistakes(snapshot, |judged| judged.session == client.session);
    card
}

impl NodeCard {
    /// Describes a program of the user, or a client of the console.
    pub(super) fn describe_own(&mut self, snapshot: &Snapshot, program: &ProgramView) {
        let command_line = program.setup.command().map(|setup| command::shown(&setup.words));
        let console_flags = program.setup.line().map(|line| console::without_passwords(&line.text));
        let console_flags =
            console_flags.map(|text| visible(text.split_once(' ').map_or("", |(_, flags)| flags)));
        self.icon = if command_line.is_some() { Icon::FileCode } else { Icon::SquareTerminal };
        self.remarks =
            vec![if command_line.is_some() { "your program" } else { "console" }.to_owned()];
        let session = match snapshot.lab.client_of(&program.name) {
            Some(client) => clients::texts_of(client),
            None if command_line.is_some() && snapshot.lab.live.is_none() => {
                vec!["Left out in simulated time".to_owned(), "Left out".to_owned()]
            }
            None => vec!["Has not connected yet".to_owned()],
        };
        self.lines.retain(|line| matches!(line, Line::Received(_)));
        self.lines.splice(..0, command_line.or(console_flags).map(Line::Command));
        self.lines.push(Line::Session(session));
        self.mark_mistakes(snapshot, |client| client.belongs_to(&program.name));
    }

    /// Describes the client that has taken the place of a built-in program. The program's switches do
    /// not apply to it.
    pub(super) fn describe_successor(
        &mut self,
        snapshot: &Snapshot,
        host: &HostView,
        client: &Client,
    ) {
        // The lab cannot click in the client, so its own sensors look like received ones.
        for sensor in &mut self.sensors {
            sensor.state.of.get_or_insert_with(|| host.title.as_str().into());
        }
        self.icon = Icon::Wifi;
        self.state = ("Taken over".to_owned(), Level::Good);
        self.remarks = vec!["Taken over by your client".to_owned(), "Taken over".to_owned()];
        self.can_stop = false;
        self.has_switches = false;
        self.lines.retain(|line| matches!(line, Line::Received(_)));
        self.lines.push(Line::Session(vec![
            format!(
                "{} received, {} published",
                counted(client.received, "message"),
                client.published
            ),
            format!("{} received", client.received),
        ]));
        self.mark_mistakes(snapshot, |judged| judged.session == client.session);
    }

    fn mark_mistakes(&mut self, snapshot: &Snapshot, is_of_card: impl Fn(&Client) -> bool) {
        let count = clients::mistakes(snapshot, is_of_card).count();
        if count > 0 && matches!(self.state.1, Level::Good | Level::Normal) {
            self.state = (counted(count, "mistake"), Level::Warn);
        }
    }
}
