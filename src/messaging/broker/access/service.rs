//! What public MQTT services, such as Azure IoT Hub, accept from their clients: protocol versions,
//! logins, QoS and topics. Each service is a TOML file in the folder `services`, which names its
//! source.
//!
//! `twinboard check` recognizes a service by a bridge's host name or topics, and reports what the
//! service would reject. A broker can also imitate a service: see `service_limits.rs`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use derive_more::Display;
use include_dir::{Dir, include_dir};
use serde::Deserialize;

use crate::broker::settings::address::Address;
use crate::broker::settings::transport::BridgeTls;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{BridgeRules, ClientId, Direction, Filter, QoS, Topic};

static FOLDER: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/broker/access/services");

/// A service, and what it does with a client that asks for more than it accepts.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Service {
    /// The name of its file, without `.toml`.
    #[serde(skip)]
    pub id: String,
    pub name: String,
    /// Its host names; `*` stands for any characters.
    hosts: Vec<String>,
    /// Topics that only this service has, in the same form.
    #[serde(default)]
    topics: Vec<String>,
    /// The ports where it expects TLS. With no ports at all, it may listen anywhere.
    #[serde(default)]
    tls_ports: Vec<u16>,
    /// The ports where it expects none.
    #[serde(default)]
    plain_ports: Vec<u16>,
    /// The values of `bridge_protocol_version` that it accepts.
    pub versions: Vec<String>,
    max_qos: u8,
    /// What happens to a message with a higher QoS.
    pub above_max_qos: Option<Reaction>,
    /// What it does if `try_private` is true; none if it accepts that.
    pub bridge_bit: Option<Reaction>,
    /// The login that it demands; `None` if it demands none.
    pub login: Option<Login>,
    /// A login that it accepts in place of `login`, if the account is set up for that.
    other_login: Option<Login>,
    /// The port at which a client with a certificate needs a `bridge_alpn`, and its value.
    pub certificate_alpn: Option<(u16, String)>,
    /// Whether it grants its highest QoS to a subscription that asks for more.
    #[serde(default)]
    pub lowers_subscriptions: bool,
    /// Whether it has shared subscriptions.
    #[serde(default = "yes")]
    pub shares: bool,
    /// Whether an account can have other topics than those of `publish` and `subscribe`.
    #[serde(default)]
    pub has_topics_by_account: bool,
    /// What `remote_clientid` must be.
    pub client_id: Option<String>,
    /// The only topics to which it lets a client publish; empty if there is no such limit. `%c` stands for the client id.
    #[serde(default)]
    publish: Vec<String>,
    /// The only filters to which it lets a client subscribe, in the form of `publish`.
    #[serde(default)]
    subscribe: Vec<String>,
    /// The topic or filter that `check` advises for a rule that sends to the service, and for one that receives from it.
    usual_out: Option<String>,
    usual_in: Option<String>,
    /// What happens to a message on another topic.
    other_topics: Option<Reaction>,
    /// What happens to a message on a topic that begins with `$`, such as the state of a bridge.
    dollar_topics: Option<Reaction>,
    /// It closes the connection of a client that publishes on a topic with more slashes, and refuses such a subscription.
    max_slashes: Option<usize>,
    /// It closes the connection of a client that publishes anything but JSON on these topics.
    #[serde(default)]
    json: Vec<String>,
    /// Whether a dot in a topic becomes a slash.
    #[serde(default)]
    pub(crate) dots_are_slashes: bool,
    /// The largest payload, in bytes. It closes the connection of a client that sends more.
    pub max_payload: Option<usize>,
    /// How many messages a client may send in a second. It never acknowledges more.
    pub messages_per_second: Option<u32>,
    pub max_subscriptions: Option<usize>,
    /// Whether it stores retained messages.
    #[serde(default = "yes")]
    pub retains: bool,
    /// Whether a subscription with a wildcard gets retained messages.
    #[serde(default = "yes")]
    pub retained_for_wildcards: bool,
    /// How long it keeps the session of a client that is away, in seconds.
    pub session_s: Option<u32>,
    /// Where all this is written.
    pub source: String,
    /// The keys above that are known from reports only.
    #[serde(default)]
    unsure: Vec<String>,
}

fn yes() -> bool {
    true
}

/// What a service does with what it does not accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Display)]
#[serde(rename_all = "lowercase")]
pub enum Reaction {
    /// It answers CONNECT with a refusal.
    #[display("it refuses the connection")]
    Refuses,
    #[display("it closes the connection")]
    Closes,
    /// It acknowledges the message, and nobody gets it.
    #[display("it acknowledges the message and drops it")]
    Drops,
    /// It does not acknowledge the message.
    #[display("it never acknowledges the message")]
    Ignores,
    /// It passes on the message with its highest QoS.
    #[display("it lowers the QoS")]
    Lowers,
}

/// How a client must identify itself to a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Login {
    /// The client needs a certificate.
    Certificate,
    /// It needs a user name.
    User,
    /// It needs a user name and a password.
    Password,
}

/// `service` and `service_client` (not in mosquitto): this broker has the limits of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct AsService {
    pub service: &'static Service,
    /// The clients for which the limits hold; empty means all. The value is `Some(reason)` for a
    /// client whose connection the service closes at once.
    pub clients: BTreeMap<ClientId, Option<String>>,
}

impl Service {
    pub fn max_qos(&self) -> QoS {
        QoS::from_level(self.max_qos).unwrap_or_default()
    }

    /// The same service for any client and any topic. Its limits on QoS, retained messages and sessions stay.
    pub fn open_to_all(&self) -> &'static Self {
        static OPEN: LazyLock<Vec<Service>> = LazyLock::new(|| {
            let versions = [ProtocolLevel::V31, ProtocolLevel::V311, ProtocolLevel::V5];
            let open = |service: &Service| Service {
                versions: versions.map(|level| version_name(level).to_owned()).into(),
                bridge_bit: None,
                login: None,
                publish: Vec::new(),
                subscribe: Vec::new(),
                dollar_topics: None,
                messages_per_second: None,
                ..service.clone()
            };
            all().map(open).collect()
        });
        OPEN.iter().find(|open| open.id == self.id).expect("each service has a file")
    }

    pub fn accepts(&self, level: ProtocolLevel) -> bool {
        self.versions.iter().any(|version| version == version_name(level))
    }

    /// What a client with this id may publish; empty if there is no limit. With `+`, it is what any client may publish.
    pub fn publish(&self, client: &str) -> Vec<Filter> {
        filters(&self.publish, client)
    }

    /// What a client with this id may subscribe to; empty if there is no limit.
    pub fn subscribe(&self, client: &str) -> Vec<Filter> {
        filters(&self.subscribe, client)
    }

    /// What most bridges use in this direction. `client` is `+` if the client id is not known.
    pub fn usual_topic(&self, direction: Direction, client: &str) -> Option<String> {
        let usual = if direction == Direction::Out { &self.usual_out } else { &self.usual_in };
        let client = if client == "+" { "DEVICE" } else { client };
        Some(filters(usual.as_slice(), client).first()?.to_string())
    }

    /// What happens to a message on this topic, and the key of the TOML file that says so; `None`
    /// if the service accepts it. Unless the file has a `publish` list, the service's own `topics`
    /// are exempt from `dollar_topics`.
    pub fn reaction_to(&self, topic: &Topic, client: &str) -> Option<(Reaction, &'static str)> {
        if self.is_too_deep(topic.as_str()) {
            return Some((Reaction::Closes, "max_slashes"));
        }
        if topic.is_dollar()
            && self.topics.iter().any(|pattern| matches_glob(pattern, topic.as_str()))
            && self.publish.is_empty()
        {
            return None;
        }
        let accepted = self.publish(client);
        if accepted.iter().any(|filter| filter.matches(topic)) {
            return None;
        }
        if topic.is_dollar()
            && let Some(reaction) = self.dollar_topics
        {
            return Some((reaction, "dollar_topics"));
        }
        if accepted.is_empty() {
            return None;
        }
        Some((self.other_topics?, "other_topics"))
    }

    /// Whether a topic has more than `max_slashes`. Topics that begin with `$` are exempt.
    pub fn is_too_deep(&self, topic: &str) -> bool {
        !topic.starts_with('$')
            && self.max_slashes.is_some_and(|most| topic.matches('/').count() > most)
    }

    pub(crate) fn wants_json(&self, topic: &Topic) -> bool {
        self.json.iter().any(|json_topic| json_topic == topic.as_str())
    }

    /// Why a bridge with these TLS options cannot connect at this port.
    pub fn transport_problem(&self, port: u16, tls: Option<&BridgeTls>) -> Option<&'static str> {
        let has_certificate = tls.is_some_and(|tls| tls.certificate.is_some());
        let lacks_certificate = self.login == Some(Login::Certificate) && !has_certificate;
        match self.port_problem(port, tls.is_some()) {
            None if lacks_certificate => Some("it knows its clients by certificates"),
            problem => problem,
        }
    }

    /// As [`Self::transport_problem`], for a bridge, which may have the service's other login.
    pub fn bridge_problem(
        &self,
        port: u16,
        tls: Option<&BridgeTls>,
        has_user: bool,
    ) -> Option<&'static str> {
        if self.has_other_login(tls, has_user) {
            return self.port_problem(port, tls.is_some());
        }
        let lacks_both = self.accepts_certificates() && !has_user;
        match self.transport_problem(port, tls) {
            None if lacks_both => Some("it needs a user name or a certificate"),
            problem => problem,
        }
    }

    /// Whether a bridge has what `other_login` asks for.
    pub fn has_other_login(&self, tls: Option<&BridgeTls>, has_user: bool) -> bool {
        match self.other_login {
            Some(Login::Certificate) => tls.is_some_and(|tls| tls.certificate.is_some()),
            Some(Login::User | Login::Password) => has_user,
            None => false,
        }
    }

    /// Whether a certificate, which a simulated client does not show, can replace the user name.
    pub(in crate::broker) fn accepts_certificates(&self) -> bool {
        self.other_login == Some(Login::Certificate)
    }

    /// Why no client can connect at this port with TLS, or without it.
    pub fn port_problem(&self, port: u16, has_tls: bool) -> Option<&'static str> {
        let takes_tls = self.tls_ports.contains(&port);
        let takes_plain = self.plain_ports.contains(&port);
        match has_tls {
            _ if self.tls_ports.is_empty() && self.plain_ports.is_empty() => None,
            _ if !takes_tls && !takes_plain => Some("it does not listen on this port"),
            false if !takes_plain => Some("it expects TLS on this port"),
            true if !takes_tls => Some("it expects no TLS on this port"),
            _ => None,
        }
    }

    /// A remark to append to a sentence about this key, if its value is known from reports only; otherwise empty.
    pub fn certainty(&self, key: &str) -> &'static str {
        if self.unsure.iter().any(|unsure| unsure == key) {
            " (this is not certain: it is known from reports)"
        } else {
            ""
        }
    }
}

/// The value of `bridge_protocol_version`.
pub fn version_name(level: ProtocolLevel) -> &'static str {
    match level {
        ProtocolLevel::V31 => "mqttv31",
        ProtocolLevel::V5 => "mqttv50",
        ProtocolLevel::V311 | ProtocolLevel::Unknown(_) => "mqttv311",
    }
}

/// Parses filters in which `%c` stands for the client id. Invalid ones are left out.
fn filters(texts: &[String], client: &str) -> Vec<Filter> {
    // At Azure IoT Hub, a module has the client id DEVICE/MODULE.
    let client = &client.replacen('/', "/modules/", 1);
    texts.iter().filter_map(|text| Filter::parse(&text.replace("%c", client)).ok()).collect()
}

/// The service with this host name.
pub fn find(host: &str) -> Option<&'static Service> {
    let host = host.to_ascii_lowercase();
    all().find(|service| service.hosts.iter().any(|pattern| matches_glob(pattern, &host)))
}

/// The service to which a bridge leads, by its host name or by its topics.
pub fn of_bridge(address: &Address, rules: &BridgeRules) -> Option<&'static Service> {
    let has = |pattern: &String| {
        rules.iter().any(|rule| matches_glob(pattern, rule.remote_filter().as_str()))
    };
    find(&address.host).or_else(|| all().find(|service| service.topics.iter().any(has)))
}

pub fn all() -> impl Iterator<Item = &'static Service> {
    SERVICES.iter()
}

static SERVICES: LazyLock<Vec<Service>> = LazyLock::new(|| {
    let files = FOLDER
        .files()
        .filter(|file| file.path().extension().is_some_and(|ending| ending == "toml"));
    let read = files.map(|file| {
        let text = file.contents_utf8().unwrap_or_default();
        let service: Service = toml::from_str(text).expect("the files of services are tested");
        let id = file.path().file_stem().unwrap_or_default().to_string_lossy().into_owned();
        Service { id, ..service }
    });
    read.collect()
});

/// Whether a host name or a topic matches a pattern in which `*` stands for any characters.
fn matches_glob(pattern: &str, host: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == host };
    let Some(mut left) = host.strip_prefix(first) else { return false };
    let parts: Vec<_> = rest.split('*').collect();
    let Some((last, middle)) = parts.split_last() else { return true };
    for part in middle {
        let Some((_, after)) = left.split_once(part) else { return false };
        left = after;
    }
    left.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_known_by_their_hosts() {
        let check = |host: &str, expected: Option<&str>| {
            assert_eq!(find(host).map(|service| service.name.as_str()), expected, "{host}");
        };
        check("a1b2-ats.iot.eu-west-1.amazonaws.com", Some("AWS IoT Core"));
        check("MyHub.azure-devices.net", Some("Azure IoT Hub"));
        check("x.s1.eu.hivemq.cloud", Some("HiveMQ Cloud"));
        check("rabbitmq.example.org", Some("RabbitMQ"));
        check("eu1.cloud.thethings.network", Some("The Things Stack"));
        check("demo.thingsboard.io", Some("ThingsBoard"));
        check("iot.amazonaws.com.example.org", None);
        check("test.mosquitto.org", None);
    }

    #[test]
    fn the_files_have_only_valid_topics_and_versions() {
        for service in all() {
            let name = &service.name;
            assert_eq!(service.publish("x").len(), service.publish.len(), "{name}");
            assert_eq!(service.subscribe("x").len(), service.subscribe.len(), "{name}");
            assert!(service.accepts(ProtocolLevel::V311), "{name}");
            assert_eq!(service.publish.is_empty(), service.other_topics.is_none(), "{name}");
        }
    }
}
