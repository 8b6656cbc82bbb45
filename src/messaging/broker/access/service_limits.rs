//! Lets the broker imitate a public [service](super::service), so that users can try their clients
//! and bridges against its limits. Without the option `service`, everything is accepted.

use std::time::Duration;

use super::service::{AsService, Login, Reaction, Service};
use crate::broker::Broker;
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::reasons::Refusal;
use crate::mqtt::packet::{Connect, Publish};
use crate::mqtt::{Filter, QoS, Reason, Topic, TopicSet};

impl Broker {
    /// The service's reaction to a CONNECT, with the reason code and an explanation; `None` if the
    /// service accepts the client.
    pub(in crate::broker) fn service_refusal(
        &self,
        connect: &Connect,
    ) -> Option<(Reaction, Reason, String)> {
        let AsService { service, clients } = self.settings.service.as_deref()?;
        let client = &connect.client_id;
        let closes = |text: &str| Some((Reaction::Closes, Reason::NotAuthorized, text.to_owned()));
        // A list of clients exempts all others. A client listed with a reason is closed at once.
        match clients.get(client) {
            None if !clients.is_empty() => return None,
            Some(Some(reason)) => return closes(reason),
            Some(None) | None => {}
        }
        if !service.accepts(connect.level) {
            let text = Refusal::ServiceLevel.to_string();
            return Some((Reaction::Refuses, Reason::UnsupportedProtocolVersion, text));
        }
        if let Some(reaction) = service.bridge_bit
            && connect.bridge
        {
            let text = Refusal::ServiceBridgeBit.to_string();
            return Some((reaction, Reason::UnsupportedProtocolVersion, text));
        }
        let lacks_user = connect.username.is_none();
        let lacks_login = match service.login {
            // Whoever has listed the client has seen its certificate.
            _ if service.accepts_certificates() && clients.contains_key(client) => false,
            Some(Login::User) => lacks_user,
            Some(Login::Password) => lacks_user || connect.password.is_none(),
            Some(Login::Certificate) | None => false,
        };
        if lacks_login {
            let text = Refusal::ServiceLogin.to_string();
            return Some((Reaction::Refuses, Reason::BadUserNameOrPassword, text));
        }
        // The will's topic must be acceptable, too, unless the service would only drop the will.
        let topic = &connect.will.as_ref()?.message.topic;
        let (reaction, _) = service.reaction_to(topic, client.as_str())?;
        if reaction == Reaction::Drops {
            return None;
        }
        closes(&format!("{} `{topic}`", Refusal::ServiceWillTopic))
    }

    /// Returns what the service does with a message that it does not accept, and why. A message that it accepts is
    /// changed as the service would change it: its retain flag, and the dots in its topic.
    pub(in crate::broker) fn limit_to_service(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        publish: &mut Publish,
    ) -> Option<(Reaction, String)> {
        let service = self.service_of(key)?;
        let client = self.sessions[key].client.as_str();
        if let Some((reaction, _)) = service.reaction_to(&publish.topic, client) {
            return Some((
                reaction,
                format!("the service accepts no message on `{}`", publish.topic),
            ));
        }
        if service.max_payload.is_some_and(|most| publish.payload.len() > most) {
            return Some((Reaction::Closes, "the payload is too large for the service".to_owned()));
        }
        if service.wants_json(&publish.topic)
            && serde_json::from_slice::<serde::de::IgnoredAny>(&publish.payload).is_err()
        {
            return Some((
                Reaction::Closes,
                format!("the service takes only JSON on `{}`", publish.topic),
            ));
        }
        if publish.qos > service.max_qos()
            && let Some(reaction) = service.above_max_qos
            && reaction != Reaction::Lowers
        {
            return Some((reaction, "the QoS is too high for the service".to_owned()));
        }
        if let Some(most) = service.messages_per_second
            && self.count_in_second(conn) > most
        {
            return Some((Reaction::Ignores, "the service takes no more in a second".to_owned()));
        }
        publish.retain &= service.retains;
        if service.dots_are_slashes
            && let Ok(topic) = Topic::parse(&publish.topic.as_str().replace('.', "/"))
        {
            publish.topic = topic;
        }
        None
    }

    /// The highest QoS that the service passes on, and so grants to any client.
    pub(in crate::broker) fn service_qos(&self) -> QoS {
        self.settings
            .service
            .as_deref()
            .map_or(QoS::ExactlyOnce, |stand_in| stand_in.service.max_qos())
    }

    /// Whether the service refuses a subscription.
    pub(in crate::broker) fn service_refuses(
        &self,
        key: SessionKey,
        filter: &Filter,
        qos: QoS,
    ) -> bool {
        let Some(service) = self.service_of(key) else { return false };
        let session = &self.sessions[key];
        let accepted = service.subscribe(session.client.as_str());
        let asked = TopicSet::of(filter);
        let is_accepted = accepted.is_empty()
            || accepted.iter().any(|allowed| TopicSet::of(allowed).is_superset(&asked));
        let is_ignored =
            qos > service.max_qos() && service.above_max_qos == Some(Reaction::Ignores);
        let has_room = session.subscriptions.contains_key(filter)
            || service.max_subscriptions.is_none_or(|most| session.subscriptions.len() < most);
        !is_accepted || is_ignored || !has_room || service.is_too_deep(filter.as_str())
    }

    /// Whether the service sends retained messages to a new subscription.
    pub(in crate::broker) fn service_sends_retained(
        &self,
        key: SessionKey,
        filter: &Filter,
    ) -> bool {
        let has_wildcard = filter.levels().any(|level| level == "#" || level == "+");
        !has_wildcard || self.service_of(key).is_none_or(|service| service.retained_for_wildcards)
    }

    /// The service whose limits hold for a client.
    fn service_of(&self, key: SessionKey) -> Option<&'static Service> {
        let AsService { service, clients } = self.settings.service.as_deref()?;
        let holds = clients.is_empty() || clients.contains_key(&self.sessions[key].client);
        holds.then_some(*service)
    }

    /// Counts one more message of a connection, and returns the count of the current second.
    fn count_in_second(&mut self, conn: ConnId) -> u32 {
        let second = Duration::from_secs(self.now.as_secs());
        let Some(connection) = self.connections.get_mut(&conn) else { return 0 };
        let (since, count) = &mut connection.messages_in_second;
        if *since != second {
            *since = second;
            *count = 0;
        }
        *count += 1;
        *count
    }
}
