//! Works out who can reach each port of a user's broker, with which login, and which lines decide
//! that. The answer combines the config file with the ports that the broker's container publishes.
//! `twinboard check` shows it as a table, with one [`ListenerReach`] in each row.

use twinboard_messaging::broker::transport::{Authorities, Protocol};

use super::mosquitto::{Config, DEFAULT_PORT, Listener};
use super::site::{Container, Published};

/// The titles of the columns of [`ListenerReach::cells`].
pub const COLUMNS: [&str; 6] =
    ["port", "localhost", "containers", "network", "login", "decided by"];

/// From where clients can connect to one listener, and how they log in.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts about one port")]
pub struct ListenerReach {
    /// If the file has no `listener` line, this is mosquitto's default, with the line 0.
    pub listener: Listener,
    /// Whether it has `protocol text`.
    pub is_text: bool,
    pub from_machine: bool,
    pub from_containers: bool,
    pub from_network: bool,
    /// The entry of `ports` in a compose file.
    pub published: Option<Published>,
    pub login: Login,
    /// The lines that decide all this, such as "mosquitto.conf:1,2; compose.yml:7".
    places: String,
    /// Whether more clients may reach it than the fields above say, depending on mosquitto's build.
    may_be_open: bool,
}

/// What a client needs to be accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Login {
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

    /// Like [`Self::reach`], but empty if the user's files do not show the broker's listeners.
    pub fn known_reach(&self) -> Vec<ListenerReach> {
        let is_made_up = self.has_unseen_main_file()
            || (self.listeners.is_empty() && self.may_have_unseen_listeners());
        if is_made_up { Vec::new() } else { self.reach() }
    }

    /// Who can reach each listener.
    pub fn reach(&self) -> Vec<ListenerReach> {
        let mut listeners = self.listeners.clone();
        if listeners.is_empty() {
            listeners.push(Listener::new(DEFAULT_PORT, Some("localhost".to_owned()), 0));
        }
        let is_text = |index| self.text_listeners.contains(&index);
        listeners
            .into_iter()
            .enumerate()
            .map(|(index, listener)| self.reach_of(listener, is_text(index)))
            .collect()
    }

    fn reach_of(&self, listener: Listener, is_text: bool) -> ListenerReach {
        let is_open = !listener.is_on_loopback()
            && !self.access_sources.on_loopback_interface.contains(&listener.line);
        let ports = self.container().into_iter().flat_map(|container| &container.ports);
        let published = ports
            .filter(|ports| ports.inside.contains(&listener.port))
            .min_by_key(|ports| ports.is_local)
            .cloned();
        let has_network_address =
            self.container().is_none_or(|container| container.is_in_the_network);
        let is_published_to_network = published.as_ref().is_some_and(|ports| !ports.is_local);
        ListenerReach {
            from_machine: self.container().is_none() || (is_open && published.is_some()),
            from_containers: is_open,
            from_network: is_open && (has_network_address || is_published_to_network),
            login: self.login_of_listener(&listener, is_text),
            places: self.deciding_lines(&listener, published.as_ref()),
            may_be_open: self.settings.limits.like_mosquitto
                && self.access_sources.doubtful_addresses.contains(&listener.line),
            listener,
            is_text,
            published,
        }
    }

    fn login_of_listener(&self, listener: &Listener, is_text: bool) -> Login {
        if self.access_sources.half_certificates.contains_key(&listener.line) {
            return Login::BrokenTls;
        }
        let access = self.settings.access.at(Some(listener.port));
        let client_certificates =
            listener.transport.tls.as_ref().and_then(|tls| tls.clients.as_ref());
        if let Some(certificates) = client_certificates {
            if certificates.authorities == Authorities::default() {
                return Login::Impossible;
            }
            if certificates.user.is_some() || access.allow_anonymous {
                return Login::Certificate;
            }
        }
        if access.allow_anonymous {
            return Login::None;
        }
        // A text client has no way to send a password.
        if is_text {
            return Login::Impossible;
        }
        let has_plugin = self.has_security_plugin() || self.lines.options.contains_key("psk_file");
        // The users are also empty if their file cannot be read here, but then there is no such
        // note.
        let refuses_all =
            || self.notes.iter().any(|note| note.kind == super::MistakeKind::RefusesAll);
        match &access.users {
            Some(users) if users.is_empty() && refuses_all() => Login::Impossible,
            Some(_) if client_certificates.is_some() => Login::CertificateAndPassword,
            Some(_) => Login::Password,
            None if has_plugin => Login::Plugin,
            None => Login::Impossible,
        }
    }

    /// Names the lines that open a listener, decide its login, and publish its port.
    fn deciding_lines(&self, listener: &Listener, published: Option<&Published>) -> String {
        let half_certificate = self.access_sources.half_certificates.get(&listener.line);
        let login_line = half_certificate.or(self.access_sources.logins.get(&listener.line));
        let lines = [&listener.line].into_iter().chain(login_line).filter(|line| **line > 0);
        let mut places: Vec<_> = lines.map(|line| self.at(*line)).collect();
        if let Some(Published { place: (file, line), .. }) = published {
            places.push((file, *line));
        }
        places.dedup();
        let mut texts = Vec::new();
        if listener.line == 0 {
            texts.push("no `listener` line".to_owned());
        }
        for in_one_file in places.chunk_by(|(file, _), (next_file, _)| file == next_file) {
            let (file, _) = in_one_file[0];
            let numbers: Vec<_> = in_one_file.iter().map(|(_, line)| line.to_string()).collect();
            texts.push(format!("{}:{}", super::paths::name(file.as_ref()), numbers.join(",")));
        }
        texts.join("; ")
    }
}

impl ListenerReach {
    /// Whether some builds of mosquitto ignore its loopback address, and listen on all addresses.
    pub fn may_be_open(&self) -> bool {
        self.may_be_open
    }

    /// How a compose file publishes the port, such as ` (1884:1883)`; empty if that changes nothing.
    pub(crate) fn mapping(&self) -> String {
        let port = self.listener.port;
        match &self.published {
            Some(ports) if !ports.text.is_empty() && ports.text != format!("{port}:{port}") => {
                format!(" ({})", ports.text)
            }
            _ => String::new(),
        }
    }

    /// The row of the table, in the order of [`COLUMNS`].
    pub fn cells(&self) -> [String; 6] {
        let Listener { port, transport, .. } = &self.listener;
        let protocol = match transport.protocol {
            Protocol::Mqtt if self.is_text => " text",
            Protocol::Mqtt => "",
            Protocol::WebSockets => " WebSocket",
            Protocol::Http => " HTTP",
        };
        let mapping = self.mapping();
        let tls = if transport.tls.is_some() { " TLS" } else { "" };
        let port = format!("{port}{protocol}{tls}{mapping}");
        let login = match self.login {
            Login::None => "no password",
            Login::Password => "password",
            Login::Certificate => "certificate",
            Login::CertificateAndPassword => "certificate and password",
            Login::Plugin => "a plugin or a key",
            Login::Impossible => "refuses all",
            Login::BrokenTls => "not known: its TLS is incomplete",
        };
        let otherwise = if self.may_be_open { "unknown" } else { "no" };
        let word = |can: bool| if can { "yes" } else { otherwise };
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
