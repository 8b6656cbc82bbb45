//! All sessions of a broker, by key and by client id.
//!
//! Subscriptions, connections and timers name a session by its [`SessionKey`], an index into this
//! table, so that delivering a message hashes no client id. The key of a removed session is reused.

use std::collections::HashMap;
use std::ops::{Index, IndexMut};

use super::session::Session;
use crate::broker::ids::SessionKey;
use crate::broker::shrink::Shrink;
use crate::mqtt::ClientId;

#[derive(Debug, Clone, Default)]
pub(crate) struct Sessions {
    /// Boxed, so that a free slot takes little memory.
    slots: Vec<Option<Box<Session>>>,
    free: Vec<usize>,
    by_client: HashMap<ClientId, SessionKey>,
}

impl Sessions {
    /// Adds a session. Its client must not have one yet.
    pub(crate) fn add(&mut self, session: Session) -> SessionKey {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let previous = self.by_client.insert(session.client.clone(), SessionKey(index));
        debug_assert!(previous.is_none(), "the client already has a session");
        self.slots[index] = Some(Box::new(session));
        SessionKey(index)
    }

    /// Removes a session.
    pub(crate) fn remove(&mut self, key: SessionKey) -> Session {
        let session = self.slots[key.0].take().expect("no session has this key");
        self.by_client.remove(&session.client);
        self.by_client.shrink();
        self.free.push(key.0);
        *session
    }

    /// The session with this key, unless it has ended.
    pub(crate) fn get(&self, key: SessionKey) -> Option<&Session> {
        self.slots[key.0].as_deref()
    }

    pub(crate) fn find(&self, client: &ClientId) -> Option<SessionKey> {
        self.by_client.get(client).copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_client.len()
    }

    /// All sessions, in the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Session> {
        self.slots.iter().flatten().map(|session| &**session)
    }
}

impl Index<SessionKey> for Sessions {
    type Output = Session;

    #[inline]
    fn index(&self, key: SessionKey) -> &Session {
        self.slots[key.0].as_ref().expect("no session has this key")
    }
}

impl IndexMut<SessionKey> for Sessions {
    #[inline]
    fn index_mut(&mut self, key: SessionKey) -> &mut Session {
        self.slots[key.0].as_mut().expect("no session has this key")
    }
}
