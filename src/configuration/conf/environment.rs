//! Builds a broker's configuration from environment variables, for `twinboard broker`. The
//! variables describe a *gateway*: a broker with an HTTP interface, and with one bridge for each
//! `MQTT_NAME_HOST`. They correspond to lines of a `mosquitto.conf`:
//!
//! ```text
//! MQTT_BROKER_PORT=1883                   listener 1883
//! MQTT_OFFICE_HOST=office            -->  connection office
//! MQTT_OFFICE_CLIENT_ID=gateway           address office:1883 …
//! ```
//!
//! The settings fail closed: a name or a value that is unclear is an error, and never turns a
//! protection off. MQTT opens only if a variable asks for it, and HTTP is no more open than MQTT
//! unless one of its own variables says so.

#[cfg(test)]
mod tests;
mod variables;

use std::collections::BTreeMap;

use twinboard_messaging::broker::password::{PasswordHash, Users};
use twinboard_messaging::broker::transport::{
    Authorities, BridgeTls, ListenerTls, Protocol, TlsVersion,
};
use twinboard_messaging::broker::{Access, AccessRules, Address, BridgeSettings, Transport, http};
use twinboard_messaging::mqtt::{BridgeRule, BridgeRules, ClientId, Direction, QoS, Topic};

pub(crate) use self::variables::value_of;
use self::variables::{NAME, Variables, missing, mistake, neither_true_nor_false, not_a_host};
use super::error::{ConfError, Mistake};
use super::mosquitto::{Config, DEFAULT_PORT, Listener};

const DEFAULT_HTTP_PORT: u16 = 8080;

const ENABLED: &str = "MQTT_BROKER_ENABLED";
const HOST: &str = "MQTT_BROKER_HOST";
const PORT: &str = "MQTT_BROKER_PORT";
const TLS_ENABLED: &str = "MQTT_BROKER_TLS_ENABLED";
const CERT_FILE: &str = "MQTT_BROKER_TLS_CERT_FILE";
const KEY_FILE: &str = "MQTT_BROKER_TLS_KEY_FILE";
const AUTH_ENABLED: &str = "MQTT_BROKER_AUTH_ENABLED";
const ALLOW_ANONYMOUS: &str = "MQTT_BROKER_ALLOW_ANONYMOUS";
const CREDENTIALS: &str = "MQTT_BROKER_CREDENTIALS";
const HTTP_HOST: &str = "MQTT_BROKER_HTTP_HOST";
const HTTP_PORT: &str = "MQTT_BROKER_HTTP_PORT";
const KEYS_ENABLED: &str = "API_KEY_ENABLED";
const KEYS: &str = "API_KEYS";
const DEFAULT_CONNECTION: &str = "MQTT_DEFAULT_CONNECTION";
const BRIDGE_USER: &str = "MQTT_AUTH_USERNAME";
const BRIDGE_PASSWORD: &str = "MQTT_AUTH_PASSWORD";
const BRIDGE_TLS_ENABLED: &str = "MQTT_TLS_ENABLED";
const BRIDGE_CA_FILE: &str = "MQTT_TLS_CA_FILE";
const BRIDGE_VERIFY_PEER: &str = "MQTT_TLS_VERIFY_PEER";

/// The names above, and one that needs no effect: the broker always logs.
const KNOWN_NAMES: [&str; 20] = [
    ENABLED,
    HOST,
    PORT,
    TLS_ENABLED,
    CERT_FILE,
    KEY_FILE,
    AUTH_ENABLED,
    ALLOW_ANONYMOUS,
    CREDENTIALS,
    HTTP_HOST,
    HTTP_PORT,
    KEYS_ENABLED,
    KEYS,
    DEFAULT_CONNECTION,
    BRIDGE_USER,
    BRIDGE_PASSWORD,
    BRIDGE_TLS_ENABLED,
    BRIDGE_CA_FILE,
    BRIDGE_VERIFY_PEER,
    "MQTT_BROKER_LOGGING_ENABLED",
];

/// Each of these asks for the MQTT listener.
const MQTT_NAMES: [&str; 8] =
    [HOST, PORT, TLS_ENABLED, CERT_FILE, KEY_FILE, AUTH_ENABLED, ALLOW_ANONYMOUS, CREDENTIALS];

/// The beginning of the names that are about the broker itself.
const PREFIX: &str = "MQTT_BROKER_";

/// An unknown name with one of these words after [`PREFIX`] is meant to protect the broker.
const SECURITY_WORDS: [&str; 7] = ["ANONYM", "AUTH", "CRED", "PASS", "SSL", "TLS", "USER"];

/// The words in `MQTT_NAME_HOST` that name no connection.
const NO_CONNECTIONS: [&str; 6] = ["", "BROKER", "BROKER_HTTP", "TLS", "AUTH", "DEFAULT"];

/// The configuration in these variables; none if they are not about a gateway. The second value has
/// warnings about variables that have no effect.
///
/// # Errors
/// When a value is not valid, a name is mistyped, or two variables contradict each other.
pub fn read(
    variables: &BTreeMap<String, String>,
    host: &str,
) -> Option<Result<(Config, Vec<String>), ConfError>> {
    let variables = Variables(variables);
    let connections = variables.names().filter_map(|name| {
        let connection = name.strip_prefix("MQTT_")?.strip_suffix("_HOST")?;
        if NO_CONNECTIONS.contains(&connection) { None } else { Some(connection) }
    });
    let connections: Vec<_> = connections.collect();
    let is_mentioned =
        variables.names().any(|name| name.starts_with(PREFIX) || name == KEYS_ENABLED);
    if !is_mentioned && connections.is_empty() {
        return None;
    }
    let mut gateway = Gateway { variables, connections, notes: Vec::new() };
    Some(gateway.config(host).map(|config| (config, gateway.notes)).map_err(ConfError::from))
}

/// Turns the variables into a [`Config`], and collects warnings on the way.
struct Gateway<'a> {
    variables: Variables<'a>,
    /// The names in `MQTT_NAME_HOST`.
    connections: Vec<&'a str>,
    notes: Vec<String>,
}

impl Gateway<'_> {
    fn config(&mut self, host: &str) -> Result<Config, Mistake> {
        self.check_names()?;
        let is_set = |name: &&str| name.starts_with(PREFIX) && self.variables.exists(name);
        if self.connections.is_empty() && !KNOWN_NAMES.iter().any(is_set) {
            self.notes.push(format!("there is no HTTP listener: set `{PORT}` to start a gateway"));
            return Ok(Config::default());
        }
        let mut config = Config { file: NAME.to_owned(), ..Config::default() };
        let mut mqtt = self.listener(HOST, PORT, DEFAULT_PORT)?;
        mqtt.transport.tls = self.listener_tls()?;
        let common = self.mqtt_access()?;
        let has_mqtt = self.has_mqtt_listener()?;
        let (http, http_access) = self.http_listener(&mqtt, &common, has_mqtt)?;
        let by_port = [(http.port, http_access)].into();
        if has_mqtt {
            if mqtt.port == http.port {
                let what = format!("MQTT and HTTP both have port {}", http.port);
                return Err(mistake(what, format!("change `{PORT}` or `{HTTP_PORT}`")));
            }
            config.listeners.push(mqtt);
        }
        config.listeners.push(http);
        config.is_disabled = !has_mqtt;
        config.settings.access = AccessRules { common, by_port }.into();
        config.settings.bridges = self.bridges(host)?;
        if self.variables.switch("WEBHOOK_ENABLED")? == Some(true) {
            self.no_effect("WEBHOOK_ENABLED", "the broker calls no webhooks");
        }
        if self.variables.has_value("DB_CONNECTION") {
            self.no_effect("DB_CONNECTION", "the broker keeps no database of messages");
        }
        Ok(config)
    }

    fn no_effect(&mut self, name: &str, why: &str) {
        self.notes.push(format!("`{}` has no effect: {why}", name.escape_debug()));
    }

    /// Finds mistyped names. Other unknown names are allowed: Kubernetes, for one, adds some with
    /// [`PREFIX`].
    fn check_names(&mut self) -> Result<(), Mistake> {
        for name in self.variables.names().filter(|name| !KNOWN_NAMES.contains(name)) {
            let of_connection = |connection| name.starts_with(&format!("MQTT_{connection}_"));
            if self.connections.iter().any(of_connection) {
                continue;
            }
            let unknown = || format!("`{}` is not a known variable", name.escape_debug());
            let plain = name.trim_matches(|c: char| !c.is_ascii_alphanumeric()).to_uppercase();
            // One typo in eight letters: `APP_KEY` is not meant as `API_KEYS`.
            let similar = KNOWN_NAMES
                .iter()
                .map(|known_name| (strsim::osa_distance(&plain, known_name), known_name));
            let similar =
                similar.filter(|(typos, known_name)| *typos <= known_name.len() / 8).min();
            if let Some((_, known_name)) = similar
                && !self.variables.exists(known_name)
            {
                return Err(mistake(unknown(), format!("did you mean `{known_name}`?")));
            }
            let Some(rest) = name.strip_prefix(PREFIX) else { continue };
            if SECURITY_WORDS.iter().any(|word| rest.contains(word)) {
                let help = format!(
                    "remove it; logins need `{AUTH_ENABLED}` and `{CREDENTIALS}`, and TLS needs \
                     `{TLS_ENABLED}`, `{CERT_FILE}` and `{KEY_FILE}`"
                );
                return Err(mistake(unknown(), help));
            }
            self.no_effect(name, "it is not a known variable");
        }
        Ok(())
    }

    /// Whether a protection is on. Without its switch, it is on if one of its `settings` has a
    /// value.
    fn is_on(&mut self, switch: &str, settings: &[&str]) -> Result<bool, Mistake> {
        let given = settings.iter().find(|name| self.variables.has_value(name));
        match (self.variables.switch(switch)?, given) {
            (Some(false), Some(name)) => {
                self.no_effect(name, &format!("`{switch}` is false"));
                Ok(false)
            }
            (Some(is_on), _) => Ok(is_on),
            (None, Some(_)) => Ok(true),
            // An empty value is often a `${NAME}` that was not set.
            (None, None) if self.variables.exists(switch) => Err(neither_true_nor_false(switch)),
            (None, None) => match settings.iter().find(|name| self.variables.exists(name)) {
                Some(name) => Err(missing(name, switch)),
                None => Ok(false),
            },
        }
    }

    fn has_mqtt_listener(&self) -> Result<bool, Mistake> {
        if !self.variables.exists(ENABLED) {
            let asks_for_mqtt = |name: &&str| {
                self.variables.has_value(name) && self.variables.switch(name) != Ok(Some(false))
            };
            return Ok(MQTT_NAMES.iter().any(asks_for_mqtt));
        }
        self.variables.switch(ENABLED)?.ok_or_else(|| neither_true_nor_false(ENABLED))
    }

    /// The HTTP listener and its rules. What its own variables do not say is as for MQTT: the address,
    /// and the logins with their TLS.
    fn http_listener(
        &mut self,
        mqtt: &Listener,
        mqtt_access: &Access,
        has_mqtt: bool,
    ) -> Result<(Listener, Access), Mistake> {
        let mut http = self.listener(HTTP_HOST, HTTP_PORT, DEFAULT_HTTP_PORT)?;
        http.transport.protocol = Protocol::Http;
        let access = if self.variables.exists(KEYS_ENABLED) || self.variables.exists(KEYS) {
            self.access_by_keys()?
        } else {
            http.transport.tls.clone_from(&mqtt.transport.tls);
            mqtt_access.clone()
        };
        if http.bind_address.is_none() {
            // Without MQTT, no variable asks for anonymous clients from the network.
            let is_local = !has_mqtt && access.allow_anonymous;
            http.bind_address =
                if is_local { Some("localhost".to_owned()) } else { mqtt.bind_address.clone() };
        }
        Ok((http, access))
    }

    /// `host` and `port` are the names of the variables that describe the listener.
    fn listener(&self, host: &str, port: &str, default_port: u16) -> Result<Listener, Mistake> {
        let port = self.variables.port(port)?.unwrap_or(default_port);
        let bind_address = self.variables.host(host)?;
        Ok(Listener { port, bind_address, line: 0, transport: Transport::default() })
    }

    fn listener_tls(&mut self) -> Result<Option<ListenerTls>, Mistake> {
        if !self.is_on(TLS_ENABLED, &[CERT_FILE, KEY_FILE])? {
            return Ok(None);
        }
        let file = |name| self.variables.required(name, TLS_ENABLED);
        Ok(Some(ListenerTls::new(file(CERT_FILE)?.into(), file(KEY_FILE)?.into())))
    }

    fn mqtt_access(&mut self) -> Result<Access, Mistake> {
        let anonymous = self.variables.switch(ALLOW_ANONYMOUS)?;
        if !self.is_on(AUTH_ENABLED, &[CREDENTIALS])? {
            if anonymous == Some(false) {
                let what =
                    format!("`{ALLOW_ANONYMOUS}` is false, but `{AUTH_ENABLED}` is not true");
                let help = format!(
                    "set `{AUTH_ENABLED}=true` and `{CREDENTIALS}`; or, to accept every client, \
                     `{ALLOW_ANONYMOUS}=true`"
                );
                return Err(mistake(what, help));
            }
            return Ok(Access::default());
        }
        let users = self.users(CREDENTIALS, "write `name:password,name:password`", |entry| {
            let (name, password) = entry.split_once(':')?;
            if password.is_empty() { None } else { Some((name.trim(), password.trim())) }
        })?;
        let allow_anonymous = anonymous == Some(true);
        if users.is_empty() && !allow_anonymous {
            return Err(missing(CREDENTIALS, AUTH_ENABLED));
        }
        Ok(Access { allow_anonymous, users: Some(users), acl: None })
    }

    fn access_by_keys(&mut self) -> Result<Access, Mistake> {
        if !self.is_on(KEYS_ENABLED, &[KEYS])? {
            return Ok(Access::default());
        }
        let help = "write `key,key`; in a key with a colon, the part before it is a user name";
        let users = self.users(KEYS, help, |key| Some(http::login_of_key(key)))?;
        if users.is_empty() {
            return Err(missing(KEYS, KEYS_ENABLED));
        }
        Ok(Access { allow_anonymous: false, users: Some(users), acl: None })
    }

    /// The users in a list; `login` splits an entry into name and password. The hashes are quick to
    /// check, because the passwords can be read in the environment anyway.
    fn users(
        &self,
        list: &str,
        help: &str,
        login: fn(&str) -> Option<(&str, &str)>,
    ) -> Result<Users, Mistake> {
        let mut users = Users::new();
        for (entry, number) in self.variables.secrets(list)?.into_iter().zip(1..) {
            let wrong = |why| mistake(format!("entry {number} of `{list}` {why}"), help);
            let login = login(entry).filter(|(name, _)| !name.is_empty());
            let (name, password) = login.ok_or_else(|| wrong("lacks a name or a password"))?;
            let hash = PasswordHash::unsalted(password.as_bytes());
            if users.insert(name.to_owned(), hash.clone()).is_some_and(|other| other != hash) {
                return Err(wrong("has the same user name as an earlier one"));
            }
        }
        Ok(users)
    }

    fn bridges(&mut self, host: &str) -> Result<Vec<BridgeSettings>, Mistake> {
        let default = self.variables.text(DEFAULT_CONNECTION)?;
        let is_default =
            |name: &str| default.is_some_and(|default| default.eq_ignore_ascii_case(name));
        if default.is_some() && !self.connections.iter().any(|name| is_default(name)) {
            self.no_effect(DEFAULT_CONNECTION, "there is no `MQTT_NAME_HOST` with that name");
        }
        if self.connections.is_empty() {
            return Ok(Vec::new());
        }
        let tls = self.bridge_tls()?;
        let user = self.variables.text(BRIDGE_USER)?.map(str::to_owned);
        let password = self.variables.secret(BRIDGE_PASSWORD)?.map(str::to_owned);
        if password.is_some() && user.is_none() {
            // [MQTT-3.1.2-22]
            let what = format!("`{BRIDGE_PASSWORD}` needs a user name");
            return Err(mistake(what, format!("set `{BRIDGE_USER}`")));
        }
        let bridges = self.connections.iter().map(|name| {
            Ok(BridgeSettings {
                remote_username: user.clone(),
                remote_password: password.clone(),
                tls: tls.clone(),
                ..self.bridge(name, is_default(name), host)?
            })
        });
        bridges.collect()
    }

    /// The default bridge forwards all topics, and each other one the topics below its name.
    fn bridge(&self, name: &str, is_default: bool, host: &str) -> Result<BridgeSettings, Mistake> {
        let variable = |what: &str| format!("MQTT_{name}_{what}");
        let mut bridge = BridgeSettings::new(&name.to_lowercase(), host);
        bridge.addresses = vec![Address {
            host: self
                .variables
                .host(&variable("HOST"))?
                .ok_or_else(|| not_a_host(&variable("HOST")))?,
            port: self.variables.port(&variable("PORT"))?.unwrap_or(DEFAULT_PORT),
        }];
        if let Some(id) = self.variables.text(&variable("CLIENT_ID"))? {
            bridge.remote_clientid = ClientId::new(id);
        }
        // The client id is a part of the bridge's notification topic.
        if Topic::parse(&format!("$SYS/broker/connection/{}/state", bridge.remote_clientid))
            .is_err()
        {
            let what = format!("the client id of the bridge `{}` is not valid", bridge.name);
            return Err(mistake(what, format!("set `{}`, without + and #", variable("CLIENT_ID"))));
        }
        bridge.cleansession = self.variables.switch(&variable("CLEAN_SESSION"))?.unwrap_or(false);
        bridge.local_cleansession = bridge.cleansession;
        let prefix = if is_default { String::new() } else { format!("{}/", bridge.name) };
        let rule =
            BridgeRule::new("#", Direction::Out, QoS::ExactlyOnce, &prefix, "").map_err(|_| {
                mistake(format!("`{}` does not name a bridge", variable("HOST")), "remove + and #")
            })?;
        bridge.rules = BridgeRules::new(vec![rule], bridge.attempt_unsubscribe);
        Ok(bridge)
    }

    fn bridge_tls(&mut self) -> Result<Option<BridgeTls>, Mistake> {
        let any_host = self.variables.switch(BRIDGE_VERIFY_PEER)? == Some(false);
        if !self.is_on(BRIDGE_TLS_ENABLED, &[BRIDGE_CA_FILE])? {
            return Ok(None);
        }
        let file = self.variables.text(BRIDGE_CA_FILE)?;
        let authorities =
            Authorities { system: file.is_none(), file: file.map(Into::into), folder: None };
        let oldest = TlsVersion::default();
        Ok(Some(BridgeTls { authorities, certificate: None, any_host, oldest, protocol: None }))
    }
}
