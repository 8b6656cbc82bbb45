//! Applies the access rules (`allow_anonymous`, `password_file`, `acl_file`) in a running broker:
//! at each CONNECT, for each message, and to the connected clients after the settings were
//! reloaded.
//!
//! The other nodes of a cluster are exempt if they know its secret.

use std::sync::Arc;

use super::acl::Action;
use super::{AccessRules, Login, user_of};
use crate::broker::bridges::peer;
use crate::broker::ids::SessionKey;
use crate::broker::{Broker, ConnId};
use crate::mqtt::packet::Connect;
use crate::mqtt::{Reason, Topic};

impl Broker {
    /// To be called before CONNECT: the certificate of a connection has proven this user, who needs no password.
    #[cfg(feature = "live")]
    pub(crate) fn certify(&mut self, conn: ConnId, user: &str) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.certified_user = Some(user.into());
            connection.is_password_correct = Some(true);
        }
    }

    /// Whether this is a node of the cluster, which may do everything.
    pub(in crate::broker) fn is_trusted_node(&self, connect: &Connect) -> bool {
        let cluster = self.settings.cluster.as_ref().filter(|cluster| !cluster.secret.is_empty());
        peer::is_peer(&connect.properties)
            && cluster.is_some_and(|cluster| cluster.has_secret(connect))
    }

    /// Whether the rules of the connection's listener accept the login in this CONNECT.
    pub(in crate::broker) fn accepts_login(&self, conn: ConnId, connect: &Connect) -> bool {
        let Some(connection) = self.connections.get(&conn) else { return false };
        let access = self.settings.access.at(connection.port);
        self.is_trusted_node(connect) || access.accepts(connect, connection.is_password_correct)
    }

    /// Disconnects the clients that the new rules do not accept, as mosquitto does.
    pub(in crate::broker) fn disconnect_refused(&mut self, old: &AccessRules) {
        let rules = Arc::clone(&self.settings.access);
        let uncertified =
            self.connections.iter().filter(|(_, connection)| connection.certified_user.is_none());
        let refused = uncertified.map(|(conn, _)| *conn).filter(|conn| {
            let session = self.session_of(*conn).map(|key| &self.sessions[key]);
            let login = session.and_then(|session| session.login.as_ref());
            login.is_some_and(|login| {
                !rules.at(login.port).keeps(login.user.as_deref(), old.at(login.port))
            })
        });
        let mut refused: Vec<_> = refused.collect();
        refused.sort_unstable();
        for conn in refused {
            let text = "the new settings do not accept the client";
            self.close_with_reason(conn, Reason::NotAuthorized, text);
        }
    }

    /// The login of an accepted client; none if it may do everything.
    pub(in crate::broker) fn login_of(&self, conn: ConnId, connect: &Connect) -> Option<Login> {
        let port = self.connections.get(&conn).and_then(|connection| connection.port);
        let user = user_of(connect).map(Arc::from);
        (!self.is_trusted_node(connect)).then_some(Login { user, port })
    }

    /// Whether the access list allows this to the client of a session.
    pub(in crate::broker) fn is_allowed(
        &self,
        key: SessionKey,
        action: Action,
        topic: &Topic,
    ) -> bool {
        let session = &self.sessions[key];
        self.settings.access.allows(session.login.as_ref(), &session.client, action, topic)
    }
}
