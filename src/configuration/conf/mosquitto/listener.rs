//! Parses the listeners of a `mosquitto.conf`. At the end, [`Listeners::finish`] checks them
//! together, for example for two on one port.
//!
//! The *default listener* is mosquitto's older form, without a `listener` line: `port` and
//! `bind_address` describe it. A *text listener* has Twinboard's `protocol text`, and speaks lines
//! of text in place of MQTT packets.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;
use std::sync::Arc;

use twinboard_messaging::broker::transport::Protocol;
use twinboard_messaging::broker::{Limits, Settings};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{QoS, Topic};

use super::Listener;
use super::address::{DEFAULT_PORT, TLS_PORT, is_host};
use super::line::Line;
use super::options::{ConfOption, Section};
use super::reader::ConfReader;
use super::transport::{self, TransportOptions};
use super::value::{Kind, Remarks, extra_word_remark, parse_in_range};
use crate::conf::engine::Engine;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::site::Image;

/// With one of these options, other brokers connect to this one.
const PARTNER_OPTIONS: [&str; 7] = [
    "standby",
    "standby_of",
    "cluster_listener",
    "cluster_node",
    "cluster_secret",
    "cluster_seeds",
    "cluster_share_sessions",
];

/// The names of the loopback interface on Linux, and on macOS and BSD.
pub(super) const LOOPBACK_INTERFACES: [&str; 2] = ["lo", "lo0"];

/// The advice for an option that opens the default listener beside others. To move it closes that port.
pub(super) const KEEP_DEFAULT_PORT: &str = "it opens port 1883: if clients use that, add `listener 1883` \
                                            above it; if not, move it below a `listener` line";

/// The listeners that have been read so far.
#[derive(Default)]
pub(super) struct Listeners {
    /// The listeners in the order of their lines. Those on Unix sockets have the port 0, and are
    /// left out at the end.
    found: Vec<Listener>,
    /// The index of the last listener in the current file: the next options belong to it.
    pub(super) current: Option<usize>,
    /// The index of the listener that `port` and `bind_address` describe.
    pub(super) default: Option<usize>,
    /// The limits of each listener, by its index; the key `None` is for those above the first
    /// listener. They are applied at the end, on top of the limits of the whole broker.
    options: BTreeMap<Option<usize>, Vec<ListenerOption>>,
    /// For each listener, the options for TLS and WebSocket. `None` stands for those before the
    /// first listener: they belong to the one that `port` describes.
    transports: BTreeMap<Option<usize>, TransportOptions>,
}

/// Identifies a listener that has a TCP port, and not a Unix socket.
#[derive(Clone, Copy)]
pub(super) struct TcpListenerRef {
    /// The index among all listeners, in the order of their lines.
    pub index: usize,
    pub port: u16,
    /// The number of the line that begins the listener.
    pub line: usize,
}

/// Sets the value of an option that holds for one listener.
type ListenerOption = Box<dyn Fn(&mut Limits)>;

/// Reads the line if it is an option of listeners.
pub(super) fn read(reader: &mut ConfReader<'_>, line: &Line<'_>) -> Result<bool, Mistake> {
    match line.option {
        "listener" => add_listener(reader, line)?,
        "port" => {
            let port = line.number();
            let listener = reader.listeners.default_listener(line.number);
            listener.port = port;
            reader.note(line, "`port` is an old option: write `listener` instead".to_owned());
        }
        "bind_address" => {
            let address = line.value.to_owned();
            reader.remarks.extend(invalid_host_remark(&address));
            let listener = reader.listeners.default_listener(line.number);
            listener.bind_address = Some(address);
            let better = "`bind_address` is an old option: write `listener PORT ADDRESS` instead";
            reader.note(line, better.to_owned());
        }
        "max_connections" => {
            let most = line.limit();
            add_option(reader, move |limits| limits.max_connections = most);
        }
        "max_qos" => {
            let qos = QoS::from_level(line.number()).unwrap_or(QoS::ExactlyOnce);
            add_option(reader, move |limits| limits.max_qos = qos);
        }
        "max_topic_alias" => {
            let most = line.number();
            add_option(reader, move |limits| limits.max_topic_alias = most);
        }
        "max_topic_alias_broker" => {
            let most = line.number();
            add_option(reader, move |limits| limits.max_topic_alias_broker = most);
        }
        "accept_protocol_versions" => {
            let levels = protocol_levels(line, &mut reader.remarks);
            add_option(reader, move |limits| limits.levels.clone_from(&levels));
        }
        "use_username_as_clientid" => {
            let is_set = line.flag();
            add_option(reader, move |limits| limits.username_as_client_id = is_set);
        }
        "listener_auto_id_prefix" => {
            let prefix = line.value.to_owned();
            add_option(reader, move |limits| limits.auto_id_prefix.clone_from(&prefix));
        }
        "mount_point" => {
            let topic = line.value;
            Topic::parse(topic)
                .map_err(|why| Mistake::new(format!("`{topic}` is not a valid topic: {why}")))?;
            let topic: Arc<str> = topic.into();
            add_option(reader, move |limits| limits.mount_point = Some(topic.clone()));
        }
        "protocol" => {
            let transport = reader.listeners.transport();
            transport.text_line = if line.is_text_protocol() { Some(line.number) } else { None };
            transport.protocol = match line.value {
                "websockets" => Protocol::WebSockets,
                "http_api" => Protocol::Http,
                _ => Protocol::Mqtt,
            }
        }
        "socket_domain" => {
            let all = if line.value == "ipv4" { "0.0.0.0" } else { "::" };
            if let Some(listener) = reader.listeners.current() {
                listener.bind_address.get_or_insert(all.to_owned());
            }
        }
        _ => return transport::read(reader, line),
    }
    Ok(true)
}

/// Parses the value of `accept_protocol_versions`, such as `4,5`.
fn protocol_levels(line: &Line<'_>, remarks: &mut Remarks) -> Vec<ProtocolLevel> {
    let mut levels = Vec::new();
    for word in line.value.split([',', ' ', '\t']).filter(|word| !word.is_empty()) {
        match word {
            "3" => levels.push(ProtocolLevel::V31),
            "4" => levels.push(ProtocolLevel::V311),
            "5" => levels.push(ProtocolLevel::V5),
            other => remarks.push(Mistake::misleading(
                format!("`{other}` is not an MQTT version, and is ignored"),
                "it takes 3 for MQTT 3.1, 4 for 3.1.1 and 5: `4,5`",
            )),
        }
    }
    levels
}

/// Parses `PORT [ADDRESS]`.
pub(super) fn port_and_address(line: &Line<'_>) -> Result<(u16, Option<String>), Mistake> {
    let mut words = line.words();
    let port = parse_in_range("port", words.next().unwrap_or(line.value), &(1..=u16::MAX.into()))?;
    Ok((port, words.next().map(str::to_owned)))
}

fn invalid_host_remark(address: &str) -> Option<Mistake> {
    let help = match address {
        "*" => {
            return Some(Mistake::misleading(
                "`*` is not an address on every system",
                "leave the address out, to listen on all",
            ));
        }
        "websockets" | "websocket" => "move it to a line of its own: `protocol websockets`",
        _ if address.parse::<NonZeroU16>().is_ok() => "give each port its own `listener` line",
        _ if is_host(address) => return None,
        _ => "write only an IP address or a host name",
    };
    let what = format!("`{address}` is not a valid address for a listener");
    Some(Mistake::refused(what, help))
}

/// Whether two listeners with these addresses cannot have the same port.
fn overlap(one: Option<&str>, other: Option<&str>) -> bool {
    let (Some(one), Some(other)) = (one, other) else { return true };
    let covers = |wide: &str, narrow: &str| match wide {
        "0.0.0.0" => !narrow.contains(':'),
        "::" => narrow.contains(':'),
        "localhost" => matches!(narrow, "127.0.0.1" | "::1"),
        _ => false,
    };
    one == other || covers(one, other) || covers(other, one)
}

fn add_listener(reader: &mut ConfReader<'_>, line: &Line<'_>) -> Result<(), Mistake> {
    if line.is_for_socket() && line.words().count() >= 2 {
        if !reader.for_mosquitto {
            let what = "this listener is left out: Twinboard does not support Unix sockets";
            let note = Mistake::new(what).with_kind(MistakeKind::Unsupported);
            reader.config.notes.push(reader.mistake(line, note));
        }
        reader.listeners.push(Listener::new(0, None, line.number));
        return Ok(());
    }
    let (port, address) = port_and_address(line)?;
    if let Some(remark) = address
        .as_deref()
        .and_then(invalid_host_remark)
        .or_else(|| extra_word_remark(line.words().nth(2)))
    {
        reader.remarks.push(remark);
    }
    let listener = Listener::new(port, address, line.number);
    reader.listeners.push(listener);
    Ok(())
}

fn add_option(reader: &mut ConfReader<'_>, set: impl Fn(&mut Limits) + 'static) {
    reader.listeners.options.entry(reader.listeners.current).or_default().push(Box::new(set));
}

/// The first line above the listeners for which mosquitto opens the default listener.
fn line_that_opens_default<'a>(reader: &ConfReader<'a>) -> Option<Line<'a>> {
    let sections = &reader.order.sections;
    if !reader.config.is_before_2_1() {
        return Some(reader.line(sections.default_listener?));
    }
    let opening = reader.order.last.iter().filter(|((section, _), (line, option))| {
        let is_early = section.is_none() || *section == sections.default_listener;
        let is_of_listener = option.section != Section::Security || sections.per_listener;
        is_early && is_of_listener && opens_default_in_2_0(line, option)
    });
    opening.map(|(_, (line, _))| *line).min_by_key(|line| line.number)
}

/// Mosquitto 2.0 opens the default listener only if one of these settings differs from its default.
/// [Tried with mosquitto 2.0.11 and 2.0.21]
fn opens_default_in_2_0(line: &Line<'_>, option: &ConfOption) -> bool {
    let value = line.words().next().unwrap_or_default();
    match option.name {
        "max_connections" => !value.starts_with('-'),
        "max_qos" => value != "2",
        "protocol" => value != "mqtt",
        "tls_keyform" => value != "pem",
        "allow_zero_length_clientid" => !line.flag(),
        "cafile" | "plugin" | "psk_file" => true,
        _ => option.section == Section::AnyListener && (option.kind != Kind::Flag || line.flag()),
    }
}

impl Listeners {
    /// Makes the default listener the current one. If there is none yet, it begins at `line`.
    pub(super) fn default_listener(&mut self, line: usize) -> &mut Listener {
        let index = self.default.unwrap_or_else(|| {
            self.push(Listener::new(DEFAULT_PORT, None, line));
            self.found.len() - 1
        });
        self.default = Some(index);
        self.current = Some(index);
        &mut self.found[index]
    }

    pub(super) fn leave_out_default(&mut self) {
        if let Some(index) = self.default {
            self.found[index].port = 0;
        }
    }

    fn push(&mut self, listener: Listener) {
        self.current = Some(self.found.len());
        self.found.push(listener);
    }

    /// The listener to which the next option belongs.
    pub(super) fn current(&mut self) -> Option<&mut Listener> {
        self.found.get_mut(self.current?)
    }

    /// The listeners that have a TCP port.
    pub(super) fn on_tcp(&self) -> impl Iterator<Item = TcpListenerRef> {
        let all = self.found.iter().enumerate().filter(|(_, listener)| listener.port != 0);
        all.map(|(index, listener)| TcpListenerRef {
            index,
            port: listener.port,
            line: listener.line,
        })
    }

    /// The options of the last listener for TLS and WebSocket.
    pub(super) fn transport(&mut self) -> &mut TransportOptions {
        self.transports.entry(self.current).or_default()
    }

    /// Whether every client of the listener in this line has a certificate that names its user.
    pub(super) fn certificates_name_users(&self, line: usize) -> bool {
        self.transports_in_line(line).next().is_some_and(TransportOptions::certificates_name_users)
    }

    pub(super) fn requires_certificate(&self, line: usize) -> bool {
        self.transports_in_line(line).next().is_some_and(|options| options.require_certificate)
    }

    /// Whether the listener in this line lacks its certificate or its key.
    pub(super) fn has_half_certificate(&self, line: usize) -> bool {
        self.transports_in_line(line).any(|options| options.half_certificate().is_some())
    }

    fn transports_in_line(&self, line: usize) -> impl Iterator<Item = &TransportOptions> {
        self.transports_of(self.found.binary_search_by_key(&line, |listener| listener.line).ok())
    }

    /// The options of a listener for TLS and WebSocket: those below its line, then those above
    /// `port`.
    fn transports_of(&self, index: Option<usize>) -> impl Iterator<Item = &TransportOptions> {
        let early = if self.default == index { self.transports.get(&None) } else { None };
        self.transports.get(&index).into_iter().chain(early)
    }

    /// Gives each listener its transport, and reports the mistakes in the options.
    fn finish_transports(&mut self, reader: &mut ConfReader<'_>) {
        for (listener, options) in std::mem::take(&mut self.transports) {
            let mistake = match listener.or(self.default) {
                None => {
                    let opens_further_port = line_that_opens_default(reader).is_some()
                        && !self.found.is_empty()
                        && !self.has_default_port();
                    options.without_listener(&mut reader.config.notes, opens_further_port)
                }
                Some(index) => {
                    let listener = &mut self.found[index];
                    if let Some(line) = options.half_certificate() {
                        reader.config.access_sources.half_certificates.insert(listener.line, line);
                    }
                    let (transport, mistake) = options.listener();
                    listener.transport = transport;
                    mistake
                }
            };
            if let Some(mistake) = mistake {
                reader.reject_unless_for_mosquitto(mistake);
            }
        }
    }

    /// The numbers of the lines that begin text listeners. Reports where `protocol text` cannot
    /// work.
    fn find_text_listeners(&self, reader: &mut ConfReader<'_>) -> BTreeSet<usize> {
        let mut found = BTreeSet::new();
        let mut last = None;
        for (index, options) in &self.transports {
            let Some(line) = options.text_line.map(|number| reader.line(number)) else { continue };
            let Some(index) = index.or(self.default) else {
                let what = "this option is before the `listener` that it belongs to";
                let help = "move it below a `listener` line of this file";
                reader.add_mistake(&line, Mistake::new(what).with_help(help));
                continue;
            };
            if *reader.engine != Engine::Native {
                let what = format!(
                    "the engine `{}` does not support `protocol text`",
                    reader.engine.name()
                );
                let help = "run this board with Twinboard's broker: `engine = \"native\"`";
                let mistake = Mistake::new(what).with_help(help);
                reader.add_mistake(&line, mistake.with_kind(MistakeKind::Unsupported));
            }
            found.insert(self.found[index].line);
            last = Some(line);
        }
        let has = |option| reader.config.lines.options.contains_key(option);
        let has_partner = PARTNER_OPTIONS.into_iter().any(has);
        let has_only_text = self.on_tcp().all(|listener| found.contains(&listener.line));
        if has_partner
            && has_only_text
            && let Some(line) = last
        {
            let what = "the other brokers cannot connect: they need MQTT, but all listeners have \
                        `protocol text`";
            let help = "add a `listener` without `protocol text`";
            reader.add_mistake(&line, Mistake::new(what).with_help(help));
        }
        found
    }

    /// Warns if port 8883 has no TLS and another listener has: the options may be below the wrong
    /// one.
    fn check_tls_port(&self, reader: &mut ConfReader<'_>) {
        let first_tls_line =
            |index| self.transports_of(Some(index)).find_map(TransportOptions::first_line);
        let is_secured_otherwise = |index| {
            let has =
                |option| reader.order.last.contains_key(&(self.section(index, reader), option));
            has("psk_hint") || has("enable_proxy_protocol")
        };
        let plain = self.on_tcp().find(|listener| {
            listener.port == TLS_PORT
                && first_tls_line(listener.index).is_none()
                && !is_secured_otherwise(listener.index)
        });
        let with_tls = self
            .on_tcp()
            .find_map(|listener| Some((listener.port, first_tls_line(listener.index)?)));
        if let Some(TcpListenerRef { line, .. }) = plain
            && let Some((port, first)) = with_tls
        {
            let what = format!(
                "this is the usual port for TLS, but this listener has no TLS: the TLS options \
                 that begin in {} apply only to port {port}",
                reader.config.place(first, line)
            );
            let note = Mistake::misleading(
                what,
                "if all clients of this port use TLS, repeat them below this line",
            );
            reader.config.notes.push(reader.mistake(&reader.line(line), note));
        }
    }

    /// Moves the listeners and their limits into the result, and checks them.
    pub(super) fn finish(mut self, reader: &mut ConfReader<'_>) {
        self.check_tls_port(reader);
        let text_listeners = self.find_text_listeners(reader);
        self.finish_transports(reader);
        self.check_loopback_interfaces(reader);
        self.note_doubtful_addresses(reader);
        self.check_port_conflicts(reader);
        self.check_option_above_listeners(reader);
        self.set_limits(&mut reader.config.settings);
        self.found.retain(|listener| listener.port != 0);
        if !reader.for_mosquitto {
            // Other nodes of a cluster connect to the first listener.
            self.found.sort_by_key(|listener| {
                (
                    listener.transport.protocol == Protocol::Http,
                    text_listeners.contains(&listener.line),
                )
            });
        }
        let indexes =
            (0..self.found.len()).filter(|index| text_listeners.contains(&self.found[*index].line));
        reader.config.text_listeners = indexes.collect();
        reader.config.listeners = self.found;
    }

    /// Notes the listeners that `bind_interface` keeps on the loopback, and reports those that have that
    /// interface as their address. Before mosquitto 2.1, a WebSocket listener ignores the former, and
    /// accepts the latter. [Tried with mosquitto 2.0.11 and 2.1.2]
    fn check_loopback_interfaces(&self, reader: &mut ConfReader<'_>) {
        for (index, listener) in self.found.iter().enumerate() {
            let is_websocket = listener.transport.protocol == Protocol::WebSockets;
            let interface = reader.order.last.get(&(self.section(index, reader), "bind_interface"));
            if interface.is_some_and(|(line, _)| LOOPBACK_INTERFACES.contains(&line.value))
                && (!is_websocket || reader.config.image() == Some(Image::V2_1))
            {
                reader.config.access_sources.on_loopback_interface.insert(listener.line);
            }
            let Some(address) = listener.bind_address.as_deref() else { continue };
            let is_accepted = is_websocket && reader.config.is_before_2_1();
            if LOOPBACK_INTERFACES.contains(&address) && !is_accepted {
                let what = format!("`{address}` is the name of an interface, and not an address");
                let more = listener.further_advice_for_loopback();
                let note = Mistake::refused(what, format!("write `127.0.0.1` in its place{more}"));
                reader.config.notes.push(reader.mistake(&reader.line(listener.line), note));
            }
        }
    }

    /// Notes the WebSocket listeners on an IPv4 loopback address that may listen on all addresses.
    /// Before 2.1, mosquitto leaves the address to libwebsockets, which before 4.2.1 ignores an IPv4
    /// address for its IPv6 socket. The official images have 4.2.1 since 2.0.13. [`lws_interface_to_sa`;
    /// tried with Debian's 2.0.11 and 2.0.21, and with 2.0.22 on libwebsockets 4.2.1]
    fn note_doubtful_addresses(&self, reader: &mut ConfReader<'_>) {
        if matches!(reader.config.image(), Some(Image::V2_0(13..) | Image::V2_1)) {
            return;
        }
        for (index, listener) in self.found.iter().enumerate() {
            let address = listener.bind_address.as_deref().unwrap_or_default();
            let domain = reader.order.last.get(&(self.section(index, reader), "socket_domain"));
            if listener.transport.protocol == Protocol::WebSockets
                && address.starts_with("127.")
                && domain.is_none_or(|(line, _)| line.value != "ipv4")
            {
                reader.config.access_sources.doubtful_addresses.insert(listener.line);
            }
        }
    }

    /// The line that begins the section with the options of a listener.
    fn section(&self, index: usize, reader: &ConfReader<'_>) -> Option<usize> {
        if self.default == Some(index) {
            reader.order.sections.default_listener
        } else {
            Some(self.found[index].line)
        }
    }

    /// Reports listeners that need the same port on the same address.
    fn check_port_conflicts(&self, reader: &mut ConfReader<'_>) {
        let mut by_port: BTreeMap<u16, Vec<&Listener>> = BTreeMap::new();
        for (index, listener) in
            self.found.iter().enumerate().filter(|(_, listener)| listener.port != 0)
        {
            let others = by_port.entry(listener.port).or_default();
            let Some(other) = others.iter().find(|other| {
                overlap(listener.bind_address.as_deref(), other.bind_address.as_deref())
            }) else {
                others.push(listener);
                continue;
            };
            let what =
                format!("{} already listens there", reader.config.place(other.line, listener.line));
            let mistake = reader.mistake(
                &reader.line(listener.line),
                Mistake::new(what).with_help("keep one of the two listeners"),
            );
            if other.bind_address == listener.bind_address && self.default != Some(index) {
                reader.mistakes.push(mistake);
            } else {
                reader.config.notes.push(mistake.only_in_mosquitto());
            }
        }
    }

    /// Warns of a listener option above the first `listener`, for which mosquitto opens the default
    /// listener.
    fn check_option_above_listeners(&self, reader: &mut ConfReader<'_>) {
        let Some(early) = line_that_opens_default(reader) else { return };
        // A `port` line that opens no listener has a wrong value, and that is reported already.
        if self.default.is_some() || self.found.is_empty() || early.option == "port" {
            return;
        }
        let what = "this option is before the `listener` that it belongs to";
        let note = if self.has_default_port() {
            let help = "move it below the `listener` line: here, mosquitto would open another \
                        listener on port 1883";
            Mistake::refused(what, help)
        } else {
            Mistake::misleading(what, KEEP_DEFAULT_PORT)
        };
        reader.config.notes.push(reader.mistake(&early, note));
    }

    fn has_default_port(&self) -> bool {
        self.on_tcp().any(|listener| listener.port == DEFAULT_PORT)
    }

    /// Gives each listener its limits. A program of the lab that names no port gets those of the
    /// first listener.
    fn set_limits(&self, settings: &mut Settings) {
        let common = settings.limits.clone();
        let limits_of = |listener: usize| {
            let mut limits = common.clone();
            let has_early = self.default == Some(listener) || self.found.is_empty();
            let early = if has_early { self.options.get(&None) } else { None };
            for set in early.into_iter().chain(self.options.get(&Some(listener))).flatten() {
                set(&mut limits);
            }
            limits
        };
        // The lab's programs see the broker's topics as they are, without a mount point.
        settings.limits = Limits { mount_point: None, ..limits_of(0) };
        let by_port = self.on_tcp().map(|listener| (listener.port, limits_of(listener.index)));
        let by_port: BTreeMap<_, _> = by_port.collect();
        let has_limit = by_port.len() > 1 && settings.limits.max_connections.is_some();
        if has_limit || by_port.values().any(|limits| *limits != settings.limits) {
            // The limit of connections holds for each listener, not for all together.
            settings.limits.max_connections = None;
            settings.limits_by_port = by_port;
        }
    }
}
