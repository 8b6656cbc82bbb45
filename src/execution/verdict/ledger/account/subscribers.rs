//! The table of the account's subscribers. A subscriber can outlast its sessions: a built-in
//! program is one subscriber through all its restarts, at whichever broker.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{CableName, NodeName};
use twinboard_messaging::mqtt::{Filter, Topic};

use super::receipts::Inbox;
use crate::verdict::account::{SubscriberAccount, SubscriberId, SubscriberName};
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::filter_index::FilterIndex;
use crate::verdict::tracker::{SessionKey, TrackedConnection};

/// This many clients that have left keep accounts of their own. Older ones are summed up.
const MAX_DEPARTED: usize = 200;
/// The id of [`SubscriberName::Former`], which comes last.
const FORMER: SubscriberId = SubscriberId(u64::MAX);

/// By what a subscriber is recognized.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Identity {
    /// A built-in program, which wants its messages even while it is stopped.
    Program(NodeName),
    /// Any other client, which wants them as long as it has a session; or a shared subscription.
    Session(SessionKey),
}

/// What the last CONNECT of a client or a bridge has shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Login {
    pub user: Option<String>,
    /// See [`Connection::acl_port`](crate::trace::Connection::acl_port).
    pub acl_port: Option<u16>,
    pub is_clean: bool,
    pub cable: CableName,
    /// The number and the time of the entry with that CONNECT.
    pub entry: u64,
    pub at: Duration,
}

impl Login {
    pub(super) fn of(connection: &TrackedConnection) -> Self {
        Self {
            user: connection.connect.username.clone(),
            acl_port: connection.ends.acl_port,
            is_clean: !connection.connect.keeps_session(),
            cable: connection.ends.cable.clone(),
            entry: connection.connect_entry,
            at: connection.began,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Subscriber {
    pub identity: Identity,
    /// It has only the settled items.
    pub account: SubscriberAccount,
    /// `None` for a group, and for a restored session whose client has not connected yet.
    pub login: Option<Login>,
    /// Its filters, each with the option No Local.
    pub filters: BTreeMap<Filter, bool>,
    pub gap: Option<Gap>,
    /// Whether it has not renewed a subscription in time on its last connection.
    pub has_forgotten_filter: bool,
    pub inbox: Inbox,
    /// Its last two connections. A packet of the older one may still be on its way.
    connections: [Option<u64>; 2],
}

/// The time since a client's session has ended. Its messages count only if the client comes back,
/// and subscribes to one of these filters again, or forgets to.
#[derive(Debug, Clone)]
pub(super) struct Gap {
    pub filters: BTreeSet<Filter>,
    pub first_message: JourneyKey,
    /// The entry of the SUBSCRIBE that has ended it; 0 while it lasts.
    pub last_entry: u64,
    /// Whether the client has left with DISCONNECT, and had a clean session and QoS 0.
    pub is_voluntary: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Subscribers {
    all: BTreeMap<SubscriberId, Subscriber>,
    by_identity: BTreeMap<Identity, SubscriberId>,
    by_connection: BTreeMap<u64, SubscriberId>,
    index: Arc<FilterIndex<SubscriberId>>,
    /// Those whose sessions have ended, oldest first. Some may have come back.
    departed: VecDeque<SubscriberId>,
    former: Option<SubscriberAccount>,
    next: u64,
}

impl Subscribers {
    pub(super) fn get(&self, id: SubscriberId) -> Option<&Subscriber> {
        self.all.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: SubscriberId) -> Option<&mut Subscriber> {
        self.all.get_mut(&id)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Subscriber> {
        self.all.values()
    }

    pub(super) fn find(&self, identity: &Identity) -> Option<SubscriberId> {
        self.by_identity.get(identity).copied()
    }

    pub(super) fn of_program(&self, program: &NodeName) -> Option<SubscriberId> {
        self.find(&Identity::Program(program.clone()))
    }

    /// The filters of a subscriber, each with the option No Local.
    pub(super) fn filters_of(&self, id: SubscriberId) -> BTreeMap<Filter, bool> {
        self.get(id).map_or_default(|subscriber| subscriber.filters.clone())
    }

    pub(super) fn on_connection(&self, number: u64) -> Option<SubscriberId> {
        self.by_connection.get(&number).copied()
    }

    pub(super) fn accounts(&self) -> BTreeMap<SubscriberId, SubscriberAccount> {
        let accounts = self.iter().map(|subscriber| &subscriber.account).chain(&self.former);
        accounts.map(|account| (account.id, account.clone())).collect()
    }

    pub(super) fn find_or_add(
        &mut self,
        identity: Identity,
        name: SubscriberName,
        session: &SessionKey,
    ) -> SubscriberId {
        if let Some(id) = self.find(&identity) {
            return id;
        }
        self.next += 1;
        let id = SubscriberId(self.next);
        let session = session.clone();
        self.by_identity.insert(identity.clone(), id);
        let subscriber = Subscriber {
            identity,
            account: SubscriberAccount { id, name, session, once: 0, exceptions: Vec::new() },
            login: None,
            filters: BTreeMap::new(),
            gap: None,
            has_forgotten_filter: false,
            inbox: Inbox::default(),
            connections: [None; 2],
        };
        self.all.insert(id, subscriber);
        id
    }

    /// Notes that a subscriber has this connection and this identity from now on.
    pub(super) fn attach(
        &mut self,
        id: SubscriberId,
        identity: Identity,
        name: SubscriberName,
        connection: &TrackedConnection,
    ) {
        let Some(subscriber) = self.all.get_mut(&id) else { return };
        self.by_identity.remove(&subscriber.identity);
        self.by_identity.insert(identity.clone(), id);
        let [older, newer] = subscriber.connections;
        if let Some(number) = older {
            self.by_connection.remove(&number);
        }
        subscriber.connections = [newer, Some(connection.ends.number)];
        self.by_connection.insert(connection.ends.number, id);
        let is_resumed =
            connection.may_be_resumed() && subscriber.account.session == *connection.session;
        subscriber.inbox.reconnect(is_resumed);
        subscriber.has_forgotten_filter = false;
        subscriber.identity = identity;
        subscriber.account.name = name;
        subscriber.account.session = SessionKey::clone(&connection.session);
        subscriber.login = Some(Login::of(connection));
    }

    /// Lets the subscribers of one session have another one.
    pub(super) fn move_session(&mut self, from: &SessionKey, to: &SessionKey) {
        for (id, subscriber) in self.all.iter_mut().filter(|(_, it)| it.account.session == *from) {
            subscriber.account.session = to.clone();
            if self.by_identity.get(&subscriber.identity) == Some(id)
                && matches!(subscriber.identity, Identity::Session(_))
            {
                self.by_identity.remove(&subscriber.identity);
                subscriber.identity = Identity::Session(to.clone());
                self.by_identity.insert(subscriber.identity.clone(), *id);
            }
        }
    }

    pub(super) fn add_filter(&mut self, id: SubscriberId, filter: &Filter, no_local: bool) {
        let Some(subscriber) = self.all.get_mut(&id) else { return };
        if subscriber.filters.insert(filter.clone(), no_local).is_none() {
            let all = self.all.iter().map(|(id, subscriber)| (*id, subscriber.filters.keys()));
            Arc::make_mut(&mut self.index).add(id, filter, || FilterIndex::of(all));
        }
    }

    /// All subscribers with a filter that matches, at any broker, and possibly some that had one.
    pub(super) fn candidates(&self, topic: &Topic) -> impl Iterator<Item = &Subscriber> + use<'_> {
        self.index.candidates(topic).into_iter().filter_map(|id| self.get(*id))
    }

    /// Notes that a subscriber has left, and sums up the one that has left longest ago.
    pub(super) fn depart(&mut self, id: SubscriberId) {
        self.departed.retain(|other| *other != id);
        self.departed.push_back(id);
        if self.departed.len() > MAX_DEPARTED
            && let Some(oldest) = self.departed.pop_front()
            && self.get(oldest).is_some_and(|subscriber| subscriber.filters.is_empty())
            && let Some(Subscriber { identity, account, .. }) = self.all.remove(&oldest)
        {
            self.by_identity.remove(&identity);
            self.by_connection.retain(|_, id| *id != oldest);
            let former = self.former.get_or_insert_with(|| SubscriberAccount {
                id: FORMER,
                name: SubscriberName::Former,
                session: SessionKey::of_whole_broker(&account.session.broker),
                once: 0,
                exceptions: Vec::new(),
            });
            former.once += account.once;
            for exception in account.exceptions {
                former.add(exception);
            }
        }
    }
}
