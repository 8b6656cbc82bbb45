//! The user's own clients as the map and the inspector show them: which are from outside the system, and their sessions in words.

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
    pub at_broker: Option<&'a SessionView>,
    pub is_cut: bool,
}

impl<'a> OutsideClient<'a> {
    /// Those of a board, in the order in which they came. One that has left counts only with a session or a mistake.
    pub(crate) fn all(snapshot: &'a Snapshot, host: &'a HostView) -> Vec<Self> {
        let mut all = Self::known(snapshot, host);
        all.retain(|client| {
            !client.is_gone()
                || snapshot.lab.mistakes.iter().any(|mistake| mistake.session == client.session)
        });
        all
    }

    fn known(snapshot: &'a Snapshot, host: &'a HostView) -> Vec<Self> {
        let Some(broker) = host.broker() else { return Vec::new() };
        let board = Endpoint::Board(host.name.clone());
        // A standby and its primary have the same sessions. A client is shown at the machine to which it has connected.
        let is_here = |own: &&Client| match snapshot
            .hosts
            .iter()
            .find(|host| host.name.as_str() == own.cable.as_str())
        {
            Some(other) if other.broker().is_some() => other.name == host.name,
            _ => own.session.broker == board,
        };
        let known = || snapshot.lab.clients.iter().filter(is_here);
        let is_cut = |cable: &CableName, client: &ClientId| {
            snapshot
                .lab
                .live
                .as_ref()
                .is_some_and(|live| live.cut_clients.contains(&(cable.clone(), client.clone())))
        };
        let at_broker =
            |id: &ClientId| broker.sessions.iter().find(|own| own.client == id.as_str());
        let seen = known()
            .filter(|own| own.program.is_none() && !http::is_for_http(&own.connect))
            .map(|own| (own.session.clone(), Some(own)));
        let stored = broker.sessions.iter().filter(|session| {
            let mut programs = snapshot.programs().map(|(_, own)| &own.setup.facts.session.client_id);
            let is_shown = |own: &Client| own.program.as_ref().is_none_or(|name| snapshot.program(name).is_some());
            programs.all(|id| id.as_str() != session.client)
                && !http::is_client(&ClientId::new(&session.client))
                && snapshot.bridge(&BridgeName::new(&session.client)).is_none()
                && !known().any(|own| own.session.client.as_str() == session.client && is_shown(own))
                // The broker invents an id for a client that has none.
                && !(session.connected && known().any(|own| own.is_anonymous() && own.connection.is_some()))
        });
        let stored = stored.map(|own| {
            let session = SessionKey { broker: board.clone(), client: ClientId::new(&own.client) };
            let seen = known().find(|own| own.session == session);
            (session, seen)
        });
        let front = CableName::new(host.name.as_str());
        let all = seen.chain(stored).map(|(session, seen)| Self {
            at_broker: at_broker(&session.client),
            is_cut: is_cut(seen.map_or(&front, |own| &own.cable), &session.client),
            session,
            seen,
        });
        all.collect()
    }

    pub(crate) fn find(snapshot: &'a Snapshot, session: &SessionKey) -> Option<Self> {
        let (own, others): (Vec<_>, Vec<_>) =
            snapshot.hosts.iter().partition(|host| Some(&host.name) == session.broker.as_board());
        let mut all = own.into_iter().chain(others).flat_map(|host| Self::known(snapshot, host));
        all.find(|own| own.session == *session)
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
        self.seen
            .map_or(self.at_broker.is_some_and(|own| own.connected), |own| own.connection.is_some())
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
        is_possible
            .then(|| LiveRequest::CutClient { session: self.session.clone(), is_cut: !self.is_cut })
    }

    /// See [`session_texts`].
    pub(crate) fn session_texts(&self) -> Vec<String> {
        let stored =
            || self.at_broker.iter().flat_map(|own| &own.subscriptions).map(|(filter, _)| filter);
        self.seen.map_or_else(|| session_texts(true, stored()), texts_of)
    }
}

/// A session and its subscriptions, in ever fewer words.
pub(crate) fn session_texts<'a>(
    is_persistent: bool,
    filters: impl Iterator<Item = &'a Filter>,
) -> Vec<String> {
    let session = if is_persistent { "Persistent session" } else { "Clean session" };
    let filters: Vec<_> = filters.map(visible).collect();
    let texts = [
        format!("{session}, subscribed to {}", filters.join(", ")),
        format!("{session}: {}", filters.join(", ")),
        format!("{session}, {}", counted(filters.len(), "subscription")),
        session.to_owned(),
    ];
    texts[if filters.is_empty() { 3 } else { 0 }..].to_vec()
}

/// The same for one of the user's clients, with its will.
pub(crate) fn texts_of(client: &Client) -> Vec<String> {
    let mut texts = session_texts(client.connect.keeps_session(), client.subscriptions.keys());
    if let Some(will) = &client.connect.will {
        texts.insert(0, format!("{}, will on {}", texts[0], visible(&will.message.topic)));
    }
    texts
}

/// The mistakes of the clients that `is_own` accepts.
pub(crate) fn mistakes(
    snapshot: &Snapshot,
    is_own: impl Fn(&Client) -> bool,
) -> impl Iterator<Item = &Diagnosis> {
    snapshot.lab.mistakes.iter().filter(move |mistake| {
        snapshot
            .lab
            .clients
            .iter()
            .any(|client| client.session == mistake.session && is_own(client))
    })
}
