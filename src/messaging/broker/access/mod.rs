//! Who may connect, and what each client may read and publish.
//!
//! ```text
//! CONNECT ---> Access::accepts (user name, password) ---> Login, kept in the session
//!                                                           |
//! PUBLISH, delivery, will ---> Broker::is_allowed <---------+--- Acl
//! ```
//!
//! As in mosquitto, every SUBSCRIBE is granted: the list decides about each message.
//!
//! This folder owns passwords, access lists and the limits of public services. Only `checks` and `service_limits`
//! know the broker.

pub mod acl;
mod checks;
pub mod password;
pub mod service;
pub(super) mod service_limits;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::acl::{Acl, Action};
use self::password::{PasswordHash, Users};
use super::connections::http::is_for_http;
use crate::mqtt::packet::Connect;
use crate::mqtt::{ClientId, Topic};

/// The rules for clients, of the whole broker or of one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// `allow_anonymous`: whether clients without a user name may connect.
    pub allow_anonymous: bool,
    /// `password_file`. Without it, every user name is accepted if `allow_anonymous` is true.
    pub users: Option<Users>,
    /// `acl_file`. Without it, all clients may use all topics.
    pub acl: Option<Acl>,
}

impl Default for Access {
    fn default() -> Self {
        Self { allow_anonymous: true, users: None, acl: None }
    }
}

impl Access {
    /// The hash that the password of this client must have; none if that does not matter.
    pub fn hash_for(&self, connect: &Connect) -> Option<&PasswordHash> {
        self.users.as_ref()?.get(user_of(connect)?)
    }

    /// Whether the client may connect. `is_correct` is the result if its password was checked, and
    /// true if a certificate has proven its user name.
    fn accepts(&self, connect: &Connect, is_correct: Option<bool>) -> bool {
        if is_correct == Some(true) {
            return true;
        }
        if user_of(connect).is_none() || self.users.is_none() {
            return self.allow_anonymous;
        }
        let Some(hash) = self.hash_for(connect) else { return false };
        is_correct.unwrap_or_else(|| is_password(connect, hash) || is_key(connect, hash))
    }

    /// Whether a client without a certificate, which the old rules accepted, may stay connected.
    fn keeps(&self, user: Option<&str>, old: &Self) -> bool {
        let (Some(user), Some(users)) = (user, &self.users) else { return self.allow_anonymous };
        let old_hash = old.users.as_ref().and_then(|users| users.get(user));
        old_hash.is_some() && users.get(user) == old_hash
    }
}

/// Whether the password in CONNECT has this hash. This takes long: see [`self::password`].
pub fn is_password(connect: &Connect, hash: &PasswordHash) -> bool {
    // As in mosquitto, an empty password is none.
    let password = connect.password.as_ref().filter(|password| !password.is_empty());
    password.is_some_and(|password| hash.is_of(password))
}

/// Whether an HTTP request logs in with a key: the name of a user whose password is empty.
pub(crate) fn is_key(connect: &Connect, hash: &PasswordHash) -> bool {
    let password = connect.password.as_deref().unwrap_or_default();
    is_for_http(connect) && password.is_empty() && hash.is_of(password)
}

/// Whether the CONNECT of a standby or of a cluster's node has this secret as its password.
pub(crate) fn knows_secret(connect: &Connect, secret: &str) -> bool {
    let password = connect.password.as_deref().unwrap_or_default();
    // Hashes are compared, so that the time does not tell how much of the password is right.
    PasswordHash::unsalted(secret.as_bytes()).is_of(password)
}

/// The user name, if it is not empty.
fn user_of(connect: &Connect) -> Option<&str> {
    connect.username.as_deref().filter(|name| !name.is_empty())
}

/// The rules of all listeners.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessRules {
    /// For all listeners that have no rules of their own.
    pub common: Access,
    /// With `per_listener_settings`: the rules of each listener, by its port.
    pub by_port: BTreeMap<u16, Access>,
}

impl AccessRules {
    /// The rules for clients that came in at this port.
    pub fn at(&self, port: Option<u16>) -> &Access {
        port.and_then(|port| self.by_port.get(&port)).unwrap_or(&self.common)
    }

    /// Whether the ACL at this port differs from the common one.
    pub fn has_own_acl(&self, port: u16) -> bool {
        self.at(Some(port)).acl != self.common.acl
    }

    /// Whether the access list allows this to a client.
    pub(super) fn allows(
        &self,
        login: Option<&Login>,
        client: &ClientId,
        action: Action,
        topic: &Topic,
    ) -> bool {
        let Some(login) = login else { return true };
        let acl = self.at(login.port).acl.as_ref();
        acl.is_none_or(|acl| acl.allows(action, topic, client, login.user.as_deref()))
    }
}

/// The name and the port with which a session's client connected last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    user: Option<Arc<str>>,
    port: Option<u16>,
}
