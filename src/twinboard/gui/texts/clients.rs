//! Finds the *outside clients* of a board: those that the system has not started, such as the
//! user's device or a `mosquitto_sub`. They are known from their packets, or only from a session at
//! the broker. This file also describes sessions in words, for the map and the inspector.
//!
//! The cable at a board's public port has the board's name.

use std::net::IpAddr;

use twinboard_configuration::system::{BridgeName, CableName};
use twinboard_execution::trace::Endpoint;
use twinboard_execution::verdict::ledger::SessionKey;
use twinboard_execution::verdict::{Client, Diagnosis};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::LiveRequest;
use twinboard_execution::world::snapshot::{HostView, ProgramView, SessionView};
use twinboard_messaging::broker::http;
use twinboard_messaging::mqtt::{ClientId, Filter};
use twinboard_messaging::text::{counted, visible};

use super::event_text::Level;

#[derive(Debug, Clone)]
pub(crate) struct OutsideClient<'a> {
    pub session: SessionKey,
    /// What its packets have shown. `None` if it has not connected in this run: the broker then has
    /// its session from an earlier one.
    pub seen: Option<&'a Client>,
    /// The client's session as the broker reports it; `None` if the broker reports none.
    pub at_broker: Option<&'a SessionView>,
    /// Whether the user has cut this client off.
    pub is_cut: bool,
    /// Which one it is, from 1 on, if its board has several clients without an id.
    number: Option<usize>,
}

impl<'a> OutsideClient<'a> {
    /// The outside clients of a board, in the order in which they came. A client that has left
    /// counts only if it still has a session of its own, or has made a mistake.
    pub(crate) fn all(snapshot: &'a Snapshot, host: &'a HostView) -> Vec<Self> {
        let mut all = Self::including_gone(snapshot, host);
        all.retain(|client| {
            !(client.is_gone() || client.has_left_a_programs_place(snapshot))
                || snapshot.lab.mistakes.iter().any(|mistake| mistake.session == client.session)
        });
        all
    }

    /// As [`Self::all`], but with every client that has left. First come the clients that have
    /// connected in this run, and then those of which the broker only has a session.
    fn including_gone(snapshot: &'a Snapshot, host: &'a HostView) -> Vec<Self> {
        let Some(broker) = host.broker() else { return Vec::new() };
        let board = Endpoint::Board(host.name.clone());
        let seen_here =
            || snapshot.lab.clients.iter().filter(|client| is_shown_at(snapshot, client, host));
        let mut found = Vec::new();
        for client in seen_here() {
            if client.program.is_none() && !http::is_for_http(&client.connect) {
                found.push(Self::new(snapshot, host, client.session.clone(), Some(client)));
            }
        }
        for stored in &broker.sessions {
            if is_of_system(snapshot, stored)
                || seen_here().any(|client| stands_for(snapshot, client, stored))
            {
                continue;
            }
            let session =
                SessionKey { broker: board.clone(), client: ClientId::new(&stored.client) };
            let seen = seen_here().find(|client| client.session == session);
            found.push(Self::new(snapshot, host, session, seen));
        }
        let without_id =
            |client: &&mut Self| !client.is_gone() && client.seen.is_some_and(Client::is_anonymous);
        let anonymous: Vec<_> = found.iter_mut().filter(without_id).collect();
        if anonymous.len() > 1 {
            for (number, client) in (1..).zip(anonymous) {
                client.number = Some(number);
            }
        }
        found
    }

    /// Looks up what the broker of `host` reports about a session, and whether its client is cut.
    fn new(
        snapshot: &Snapshot,
        host: &'a HostView,
        session: SessionKey,
        seen: Option<&'a Client>,
    ) -> Self {
        let at_broker = host.broker().and_then(|broker| {
            broker.sessions.iter().find(|stored| stored.client == session.client.as_str())
        });
        let is_cut = snapshot.lab.live.as_ref().is_some_and(|live| {
            let cable = match seen {
                Some(client) => client.cable.clone(),
                None => CableName::new(host.name.as_str()),
            };
            live.cut_clients.contains(&(cable, session.client.clone()))
        });
        Self { session, seen, at_broker, is_cut, number: None }
    }

    /// The client with this session, even if it has left. The session's own board is searched
    /// first, and then the others, because the client may have connected to a standby.
    pub(crate) fn find(snapshot: &'a Snapshot, session: &SessionKey) -> Option<Self> {
        let (of_session, others): (Vec<_>, Vec<_>) =
            snapshot.hosts.iter().partition(|host| Some(&host.name) == session.broker.as_board());
        let hosts = of_session.into_iter().chain(others);
        let mut clients = hosts.flat_map(|host| Self::including_gone(snapshot, host));
        clients.find(|client| client.session == *session)
    }

    /// Whether it has left, and nothing of it is left at the broker.
    fn is_gone(&self) -> bool {
        !self.is_cut
            && self.seen.is_some_and(|client| {
                client.connection.is_none() && !client.connect.keeps_session()
            })
    }

    /// Whether it had the client id of a program, and has left. The session is then that program's again.
    fn has_left_a_programs_place(&self, snapshot: &Snapshot) -> bool {
        let has_its_id = |(_, program): (_, &ProgramView)| {
            program.setup.facts.session.client_id == self.session.client
                && snapshot.broker_of(program) == self.session.broker.as_board()
        };
        !self.is_cut && !self.is_connected() && snapshot.programs().any(has_its_id)
    }

    pub(crate) fn name(&self) -> String {
        match self.seen {
            _ if let Some(number) = self.number => format!("Client {number} without an id"),
            Some(client) if client.is_anonymous() => "Client without an id".to_owned(),
            _ => visible(&self.session.client),
        }
    }

    pub(crate) fn address(&self) -> Option<IpAddr> {
        Some(self.seen?.address?.ip())
    }

    pub(crate) fn is_connected(&self) -> bool {
        match self.seen {
            Some(client) => client.connection.is_some(),
            None => self.at_broker.is_some_and(|session| session.connected),
        }
    }

    pub(crate) fn state(&self) -> (&'static str, Level) {
        match (self.is_cut, self.is_connected(), self.is_gone()) {
            (true, ..) => ("Cable cut", Level::Bad),
            (false, true, _) => ("Connected", Level::Good),
            (false, false, true) => ("Disconnected", Level::Normal),
            (false, false, false) => ("Not connected", Level::Warn),
        }
    }

    /// The command that cuts it off, or lets it connect again; none if that is not possible.
    pub(crate) fn cut_or_mend(&self, snapshot: &Snapshot) -> Option<LiveRequest> {
        let is_possible = snapshot.lab.live.is_some() && (self.is_cut || self.is_connected());
        if !is_possible {
            return None;
        }
        Some(LiveRequest::CutClient { session: self.session.clone(), is_cut: !self.is_cut })
    }

    /// See [`session_texts`].
    pub(crate) fn session_texts(&self) -> Vec<String> {
        // The subscriptions of a resumed session may be older than the trace.
        let is_known = self.at_broker.is_some_and(|session| !session.subscriptions.is_empty());
        if let Some(client) = self.seen
            && !(is_known && client.subscriptions.is_empty() && client.connect.keeps_session())
        {
            return texts_of(client);
        }
        let subscriptions = self.at_broker.iter().flat_map(|session| &session.subscriptions);
        session_texts(true, subscriptions.map(|(filter, _)| filter))
    }
}

/// Whether a client belongs to this board. A primary broker and its standby have the same sessions,
/// so the port to which the client has connected decides, if that is a broker's.
fn is_shown_at(snapshot: &Snapshot, client: &Client, host: &HostView) -> bool {
    let entered = snapshot.hosts.iter().find(|other| other.name.as_str() == client.cable.as_str());
    match entered {
        Some(other) if other.broker().is_some() => other.name == host.name,
        _ => client.session.broker.as_board() == Some(&host.name),
    }
}

/// Whether `client` stands for this session of its broker, so that the session needs no entry of
/// its own. The client of a program that the system no longer has does not.
fn stands_for(snapshot: &Snapshot, client: &Client, session: &SessionView) -> bool {
    let is_shown = client.program.as_ref().is_none_or(|name| snapshot.program(name).is_some());
    if is_shown && client.session.client.as_str() == session.client {
        return true;
    }
    // The broker invents an id for a client that has none, so any connected session may be its.
    session.connected && client.is_anonymous() && client.connection.is_some()
}

/// Whether a session is that of a program, of a bridge or of the HTTP listener.
fn is_of_system(snapshot: &Snapshot, session: &SessionView) -> bool {
    let mut ids = snapshot.programs().map(|(_, program)| &program.setup.facts.session.client_id);
    ids.any(|id| id.as_str() == session.client)
        || http::is_client(&ClientId::new(&session.client))
        || snapshot.bridge(&BridgeName::new(&session.client)).is_some()
}

/// Texts for a session and its subscriptions, the longest first, so that the caller can take one
/// that fits.
pub(crate) fn session_texts<'a>(
    is_persistent: bool,
    filters: impl Iterator<Item = &'a Filter>,
) -> Vec<String> {
    let session = if is_persistent { "Persistent session" } else { "Clean session" };
    let filters: Vec<_> = filters.map(visible).collect();
    if filters.is_empty() {
        return vec![session.to_owned()];
    }
    vec![
        format!("{session}, subscribed to {}", filters.join(", ")),
        format!("{session}: {}", filters.join(", ")),
        format!("{session}, {}", counted(filters.len(), "subscription")),
        session.to_owned(),
    ]
}

/// The session, the subscriptions and the will of one of the user's clients, in ever fewer words.
pub(crate) fn texts_of(client: &Client) -> Vec<String> {
    let mut texts = session_texts(client.connect.keeps_session(), client.subscriptions.keys());
    if let Some(will) = &client.connect.will {
        texts.insert(0, format!("{}, will on {}", texts[0], visible(&will.message.topic)));
    }
    texts
}

/// The mistakes of the clients that `is_wanted` accepts.
pub(crate) fn mistakes(
    snapshot: &Snapshot,
    is_wanted: impl Fn(&Client) -> bool,
) -> impl Iterator<Item = &Diagnosis> {
    snapshot.lab.mistakes.iter().filter(move |mistake| {
        snapshot
            .lab
            .clients
            .iter()
            .any(|client| client.session == mistake.session && is_wanted(client))
    })
}
