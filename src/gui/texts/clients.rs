//! Finds the *outside clients* of a board (a machine with a broker): those that the system has not
//! started, such as the user's device or a `mosquitto_sub`. They are known from their packets, or
//! only from a session at the broker. This file also describes sessions in words, for the map and
//! the inspector. A *cable* is the link through which a client connects, and which can be cut.

use std::net::IpAddr;

use super::event_text::Level;
use crate::broker::http;
use crate::mqtt::{ClientId, Filter};
use crate::system::{BridgeName, CableName};
use crate::text::{counted, visible};
use crate::trace::Endpoint;
use crate::verdict::ledger::SessionKey;
use crate::verdict::{Client, Diagnosis};
use crate::world::Snapshot;
use crate::world::request::LiveRequest;
use crate::world::snapshot::{HostView, SessionView};

/// A client that is no part of the system.
#[derive(Debug, Clone)]
pub(crate) struct OutsideClient<'a> {
    pub session: SessionKey,
    /// None if it has not connected in this run: the broker has its session from an earlier one.
    pub seen: Option<&'a Client>,
    /// The client's session as the broker reports it; `None` if the broker reports none.
    pub at_broker: Option<&'a SessionView>,
    pub is_cut: bool,
}

impl<'a> OutsideClient<'a> {
    /// The outside clients of a board, in the order in which they came. A client that has left
    /// counts only if it still has a session, or has made a mistake.
    pub(crate) fn all(snapshot: &'a Snapshot, host: &'a HostView) -> Vec<Self> {
        let mut all = Self::known(snapshot, host);
        all.retain(|client| {
            !client.is_gone()
                || snapshot.lab.mistakes.iter().any(|mistake| mistake.session == client.session)
        });
        all
    }

    /// The clients that have connected to a board in this run, and then those of which its broker only has a session.
    fn known(snapshot: &'a Snapshot, host: &'a HostView) -> Vec<Self> {
        let Some(broker) = host.broker() else { return Vec::new() };
        let board = Endpoint::Board(host.name.clone());
        // A standby and its primary have the same sessions. A client is shown at the machine to which it has connected.
        let is_here = |client: &&Client| {
            let entered =
                snapshot.hosts.iter().find(|other| other.name.as_str() == client.cable.as_str());
            match entered {
                Some(other) if other.broker().is_some() => other.name == host.name,
                _ => client.session.broker == board,
            }
        };
        let clients_here = || snapshot.lab.clients.iter().filter(is_here);
        let is_cut = |cable: &CableName, client: &ClientId| {
            snapshot
                .lab
                .live
                .as_ref()
                .is_some_and(|live| live.cut_clients.contains(&(cable.clone(), client.clone())))
        };
        let at_broker =
            |id: &ClientId| broker.sessions.iter().find(|session| session.client == id.as_str());
        let seen = clients_here()
            .filter(|client| client.program.is_none() && !http::is_for_http(&client.connect))
            .map(|client| (client.session.clone(), Some(client)));
        let is_only_stored = |session: &&SessionView| {
            let is_its_client = |client: &Client| {
                let is_shown =
                    client.program.as_ref().is_none_or(|name| snapshot.program(name).is_some());
                client.session.client.as_str() == session.client && is_shown
            };
            // The broker invents an id for a client that has none.
            let may_be_its_client = |client: &Client| {
                session.connected && client.is_anonymous() && client.connection.is_some()
            };
            !is_of_system(snapshot, session)
                && !clients_here().any(|client| is_its_client(client) || may_be_its_client(client))
        };
        let stored = broker.sessions.iter().filter(is_only_stored).map(|stored| {
            let session =
                SessionKey { broker: board.clone(), client: ClientId::new(&stored.client) };
            let seen = clients_here().find(|client| client.session == session);
            (session, seen)
        });
        let public_cable = CableName::new(host.name.as_str());
        let all = seen.chain(stored).map(|(session, seen)| Self {
            at_broker: at_broker(&session.client),
            is_cut: is_cut(seen.map_or(&public_cable, |client| &client.cable), &session.client),
            session,
            seen,
        });
        all.collect()
    }

    pub(crate) fn find(snapshot: &'a Snapshot, session: &SessionKey) -> Option<Self> {
        let (of_session, others): (Vec<_>, Vec<_>) =
            snapshot.hosts.iter().partition(|host| Some(&host.name) == session.broker.as_board());
        let mut all =
            of_session.into_iter().chain(others).flat_map(|host| Self::known(snapshot, host));
        all.find(|client| client.session == *session)
    }

    /// Whether it has left, and nothing of it is left at the broker.
    fn is_gone(&self) -> bool {
        !self.is_cut
            && self.seen.is_some_and(|client| {
                client.connection.is_none() && !client.connect.keeps_session()
            })
    }

    pub(crate) fn name(&self) -> String {
        match self.seen {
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
        if let Some(client) = self.seen {
            return texts_of(client);
        }
        let subscriptions = self.at_broker.iter().flat_map(|session| &session.subscriptions);
        session_texts(true, subscriptions.map(|(filter, _)| filter))
    }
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
