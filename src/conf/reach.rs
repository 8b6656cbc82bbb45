//! Who can reach each port of a broker, with which login, and which lines decide that.

use super::mosquitto::{Config, DEFAULT_PORT, Listener};
use super::site::{Container, Published};
use crate::broker::is_loopback;
use crate::broker::transport::{Authorities, Protocol};

/// The titles of the columns of [`Reach::cells`].
pub(crate) const COLUMNS: [&str; 6] =
    ["port", "localhost", "containers", "network", "login", "decided by"];

#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts about one port")]
pub(crate) struct Reach {
    /// Without a `listener` line, its line is 0.
    pub listener: Listener,
    /// Whether it has `protocol text`.
    pub is_text: bool,
    pub from_machine: bool,
    pub from_containers: bool,
    pub from_network: bool,
    /// The entry of `ports` in a compose file.
    pub published: Option<Published>,
    pub login: Login,
    /// Files and lines, in words.
    places: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Login {
    None,
    Password,
    Certificate,
    CertificateAndPassword,
    Plugin,
    Impossible,
    /// The listener lacks its certificate or its key, so it does not open.
    BrokenTls,
}

impl Config {
    /// The container of the broker, if it has a network of its own.
    pub(crate) fn container(&self) -> Option<&Container> {
        self.site()?.container.as_ref().filter(|container| !container.has_host_network)
    }

    /// A row for each port that the user's files show.
    pub(crate) fn known_reach(&self) -> Vec<Reach> {
        let is_made_up = self.has_unseen_main_file()
            || (self.listeners.is_empty() && self.may_have_unseen_listeners());
        if is_made_up { Vec::new() } else { self.reach() }
    }

    /// A row for each port.
    pub(crate) fn reach(&self) -> Vec<Reach> {
        let default = self
            .listeners
            .is_empty()
            .then(|| Listener::new(DEFAULT_PORT, Some("localhost".to_owned()), 0));
        self.listeners
            .iter()
            .cloned()
            .chain(default)
            .enumerate()
            .map(|(index, own)| self.reach_of(own, self.origins.text_listeners.contains(&index)))
            .collect()
    }

    fn reach_of(&self, listener: Listener, is_text: bool) -> Reach {
        let is_open = listener.bind_address.as_deref().is_none_or(|host| !is_loopback(host));
        let ports = self.container().into_iter().flat_map(|container| &container.ports);
        let published = ports
            .filter(|ports| ports.inside.contains(&listener.port))
            .min_by_key(|ports| ports.is_local)
            .cloned();
        let access = self.settings.access.at(Some(listener.port));
        let has_plugin = self.has_security_plugin() || self.lines.options.contains_key("psk_file");
        let clients = listener.transport.tls.as_ref().and_then(|tls| tls.clients.as_ref());
        let half_certificate = self.origins.half_certificates.get(&listener.line);
        let login = match &access.users {
            _ if half_certificate.is_some() => Login::BrokenTls,
            _ if clients.is_some_and(|own| own.authorities == Authorities::default()) => {
                Login::Impossible
            }
            _ if clients.is_some_and(|own| own.user.is_some() || access.allow_anonymous) => {
                Login::Certificate
            }
            _ if access.allow_anonymous => Login::None,
            Some(users)
                if users.is_empty()
                    && self
                        .notes
                        .iter()
                        .any(|note| note.kind == super::MistakeKind::RefusesAll) =>
            {
                Login::Impossible
            }
            // A text client has no way to send a password.
            _ if is_text => Login::Impossible,
            Some(_) if clients.is_some() => Login::CertificateAndPassword,
            Some(_) => Login::Password,
            None if has_plugin => Login::Plugin,
            None => Login::Impossible,
        };
        let lines =
            [Some(&listener.line), half_certificate.or(self.origins.logins.get(&listener.line))]
                .into_iter()
                .flatten()
                .filter(|line| **line > 0);
        let mut places: Vec<_> = lines
            .map(|line| self.at(*line))
            .chain(published.iter().map(|ports| (&*ports.place.0, ports.place.1)))
            .collect();
        places.dedup();
        let files = places.chunk_by(|one, other| one.0 == other.0).map(|lines| {
            format!(
                "{}:{}",
                super::paths::name(lines[0].0.as_ref()),
                lines.iter().map(|(_, line)| line.to_string()).collect::<Vec<_>>().join(",")
            )
        });
        let places = (listener.line == 0)
            .then(|| "no `listener` line".to_owned())
            .into_iter()
            .chain(files)
            .collect::<Vec<_>>()
            .join("; ");
        let is_inside = self.container().is_some();
        Reach {
            from_machine: !is_inside || (is_open && published.is_some()),
            from_containers: is_open,
            from_network: is_open
                && (self.container().is_none_or(|own| own.is_in_the_network)
                    || published.as_ref().is_some_and(|ports| !ports.is_local)),
            listener,
            is_text,
            published,
            login,
            places,
        }
    }
}

impl Reach {
    pub(crate) fn cells(&self) -> [String; 6] {
        let Listener { port, transport, .. } = &self.listener;
        let protocol = match transport.protocol {
            Protocol::Mqtt if self.is_text => " text",
            Protocol::Mqtt => "",
            Protocol::WebSockets => " WebSocket",
            Protocol::Http => " HTTP",
        };
        let moved = self
            .published
            .as_ref()
            .filter(|ports| !ports.text.is_empty() && ports.text != format!("{port}:{port}"));
        let moved = moved.map(|ports| format!(" ({})", ports.text)).unwrap_or_default();
        let port =
            format!("{port}{protocol}{}{moved}", if transport.tls.is_some() { " TLS" } else { "" });
        let login = match self.login {
            Login::None => "no password",
            Login::Password => "password",
            Login::Certificate => "certificate",
            Login::CertificateAndPassword => "certificate and password",
            Login::Plugin => "a plugin or a key",
            Login::Impossible => "refuses all",
            Login::BrokenTls => "not known: its TLS is incomplete",
        };
        let word = |can: bool| if can { "yes" } else { "no" };
        [
            &port,
            word(self.from_machine),
            word(self.from_containers),
            word(self.from_network),
            login,
            &self.places,
        ]
        .map(str::to_owned)
    }
}
