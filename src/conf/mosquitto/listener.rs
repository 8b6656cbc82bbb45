//! Parses listeners: `listener`, the older `port` and `bind_address`, and options of listeners.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Listener;
use super::address::{DEFAULT_PORT, TLS_PORT, is_host};
use super::line::Line;
use super::reader::Reader;
use super::transport::{self, TransportOptions};
use super::value::{ignored, parse_in_range};
use crate::broker::transport::Protocol;
use crate::broker::{Limits, Settings};
use crate::conf::engine::Engine;
use crate::conf::error::{Mistake, MistakeKind};
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{QoS, Topic};

/// With one of these options, other brokers connect to this one.
const PARTNER_OPTIONS: [&str; 6] = [
    "standby",
    "standby_of",
    "cluster_listener",
    "cluster_node",
    "cluster_secret",
    "cluster_seeds",
];

/// The listeners that have been read so far.
#[derive(Default)]
pub(super) struct Listeners {
    /// Those on Unix sockets have the port 0, and are left out at the end.
    found: Vec<Listener>,
    /// The index of the last one in this file: the next options belong to it.
    pub(super) current: Option<usize>,
    /// The index of the listener that `port` and `bind_address` describe.
    pub(super) default: Option<usize>,
    /// The options of each listener, by its index; none for those above the first one. They are checked when all listeners are known.
    options: BTreeMap<Option<usize>, Vec<ListenerOption>>,
    /// For each listener, the options for TLS and WebSocket. `None` stands for those before the
    /// first listener: they belong to the one that `port` describes.
    transports: BTreeMap<Option<usize>, TransportOptions>,
}

/// Sets the value of an option that holds for one listener.
type ListenerOption = Box<dyn Fn(&mut Limits)>;

/// Reads the line if it is an option of listeners.
pub(super) fn read(reader: &mut Reader<'_>, line: &Line<'_>) -> Result<bool, Mistake> {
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
            reader.remarks.extend(no_host(&address));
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
            let words = line.value.split([',', ' ', '\t']).filter(|word| !word.is_empty());
            let levels = words.filter_map(|word| match word {
                "3" => Some(ProtocolLevel::V31),
                "4" => Some(ProtocolLevel::V311),
                "5" => Some(ProtocolLevel::V5),
                other => {
                    let help = "it takes 3 for MQTT 3.1, 4 for 3.1.1 and 5: `4,5`";
                    reader.remarks.push(Mistake::misleading(
                        format!("`{other}` is not an MQTT version, and is ignored"),
                        help,
                    ));
                    None
                }
            });
            let levels: Vec<_> = levels.collect();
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
            transport.text_line = line.is_text_protocol().then_some(line.number);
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

/// Parses `PORT [ADDRESS]`.
pub(super) fn port_and_address(line: &Line<'_>) -> Result<(u16, Option<String>), Mistake> {
    let mut words = line.words();
    let port = parse_in_range("port", words.next().unwrap_or(line.value), &(1..=u16::MAX.into()))?;
    Ok((port, words.next().map(str::to_owned)))
}

fn no_host(address: &str) -> Option<Mistake> {
    (!is_host(address)).then(|| {
        Mistake::refused(
            format!("`{address}` is not a valid address for a listener"),
            "write only an IP address or a host name",
        )
    })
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

fn add_listener(reader: &mut Reader<'_>, line: &Line<'_>) -> Result<(), Mistake> {
    if line.is_for_socket() && line.words().count() >= 2 {
        if !reader.for_mosquitto {
            let what = "this listener is left out: Twinboard does not support Unix sockets";
            let note = Mistake::new(what).with_kind(MistakeKind::Unsupported);
            reader.config.notes.push(reader.mistake(line, note));
        }
        reader.listeners.push(Listener::new(0, None, line.number));
        return Ok(());
    }
    let (number, address) = port_and_address(line)?;
    reader
        .remarks
        .extend(address.as_deref().and_then(no_host).or_else(|| ignored(line.words().nth(2))));
    let listener = Listener::new(number, address, line.number);
    reader.listeners.push(listener);
    Ok(())
}

fn add_option(reader: &mut Reader<'_>, set: impl Fn(&mut Limits) + 'static) {
    reader.listeners.options.entry(reader.listeners.current).or_default().push(Box::new(set));
}

impl Listeners {
    /// The listener that `port` and `bind_address` describe together.
    pub(super) fn default_listener(&mut self, line: usize) -> &mut Listener {
        let index = self.default.unwrap_or_else(|| {
            self.push(Listener::new(DEFAULT_PORT, None, line));
            self.found.len() - 1
        });
        (self.default, self.current) = (Some(index), Some(index));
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

    /// The index, the port and the line of each listener with a port.
    pub(super) fn places(&self) -> impl Iterator<Item = (usize, u16, usize)> {
        let all = self.found.iter().enumerate().filter(|(_, listener)| listener.port != 0);
        all.map(|(index, listener)| (index, listener.port, listener.line))
    }

    /// The options of the last listener for TLS and WebSocket.
    pub(super) fn transport(&mut self) -> &mut TransportOptions {
        self.transports.entry(self.current).or_default()
    }

    /// Whether every client of the listener in this line has a certificate that names its user.
    pub(super) fn certificates_name_users(&self, line: usize) -> bool {
        let index = self.found.binary_search_by_key(&line, |listener| listener.line).ok();
        self.transports_of(index).next().is_some_and(TransportOptions::certificates_name_users)
    }

    /// Whether the listener in this line lacks its certificate or its key.
    pub(super) fn has_half_certificate(&self, line: usize) -> bool {
        let index = self.found.binary_search_by_key(&line, |listener| listener.line).ok();
        self.transports_of(index).any(|own| own.half_certificate().is_some())
    }

    /// The options of a listener for TLS and WebSocket: those below its line, then those above `port`.
    fn transports_of(&self, index: Option<usize>) -> impl Iterator<Item = &TransportOptions> {
        let early = self.transports.get(&None).filter(|_| self.default == index);
        self.transports.get(&index).into_iter().chain(early)
    }

    /// Gives each listener its transport, and reports the mistakes in the options.
    fn finish_transports(&mut self, reader: &mut Reader<'_>) {
        for (listener, options) in std::mem::take(&mut self.transports) {
            let mistake = match listener.or(self.default) {
                None => options.without_listener(&mut reader.config.notes),
                Some(listener) => {
                    let half =
                        options.half_certificate().map(|line| (self.found[listener].line, line));
                    reader.config.origins.half_certificates.extend(half);
                    let mistake;
                    (self.found[listener].transport, mistake) = options.listener();
                    mistake
                }
            };
            if let Some(mistake) = mistake {
                reader.stop_twinboard(mistake);
            }
        }
    }

    /// The `listener` lines of those with `protocol text`. Reports where the option cannot work.
    fn find_text_listeners(&self, reader: &mut Reader<'_>) -> BTreeSet<usize> {
        let (mut found, mut last) = (BTreeSet::new(), None);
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
        let has_only_text = self.places().all(|(.., line)| found.contains(&line));
        if let Some(line) = last.filter(|_| has_partner && has_only_text) {
            let what = "the other brokers cannot connect: they need MQTT, but all listeners have `protocol text`";
            let help = "add a `listener` without `protocol text`";
            reader.add_mistake(&line, Mistake::new(what).with_help(help));
        }
        found
    }

    /// Warns if port 8883 has no TLS and another listener has: the options may be below the wrong one.
    fn check_tls_port(&self, reader: &mut Reader<'_>) {
        let first_of =
            |index| self.transports_of(Some(index)).find_map(TransportOptions::first_line);
        let is_secured_otherwise = |index, line| {
            let is_default = self.default == Some(index);
            let section =
                if is_default { reader.order.sections.default_listener } else { Some(line) };
            let has = |option| reader.order.last.contains_key(&(section, option));
            has("psk_hint") || has("enable_proxy_protocol")
        };
        let plain = self.places().find(|(index, port, line)| {
            *port == TLS_PORT && first_of(*index).is_none() && !is_secured_otherwise(*index, *line)
        });
        let other = self.places().find_map(|(index, port, _)| Some((port, first_of(index)?)));
        if let (Some((.., line)), Some((port, first))) = (plain, other) {
            let what = format!(
                "this is the usual port for TLS, but this listener has no TLS: the TLS options that begin in {} \
                 apply only to port {port}",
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
    pub(super) fn finish(mut self, reader: &mut Reader<'_>) {
        self.check_tls_port(reader);
        let text = self.find_text_listeners(reader);
        self.finish_transports(reader);
        self.check_ports(reader);
        self.set_limits(&mut reader.config.settings);
        self.found.retain(|listener| listener.port != 0);
        if !reader.for_mosquitto {
            // Other nodes of a cluster connect to the first listener.
            self.found.sort_by_key(|listener| {
                (listener.transport.protocol == Protocol::Http, text.contains(&listener.line))
            });
        }
        let indexes = (0..self.found.len()).filter(|index| text.contains(&self.found[*index].line));
        reader.config.origins.text_listeners = indexes.collect();
        reader.config.listeners = self.found;
    }

    /// Finds listeners that get in each other's way, and the one that an option above the first `listener` opens.
    fn check_ports(&self, reader: &mut Reader<'_>) {
        let mut by_port: BTreeMap<u16, Vec<&Listener>> = BTreeMap::new();
        for (index, own) in self.found.iter().enumerate().filter(|(_, own)| own.port != 0) {
            let others = by_port.entry(own.port).or_default();
            let Some(other) = others
                .iter()
                .find(|other| overlap(own.bind_address.as_deref(), other.bind_address.as_deref()))
            else {
                others.push(own);
                continue;
            };
            let what =
                format!("{} already listens there", reader.config.place(other.line, own.line));
            let mistake = reader.mistake(
                &reader.line(own.line),
                Mistake::new(what).with_help("keep one of the two listeners"),
            );
            if other.bind_address == own.bind_address && self.default != Some(index) {
                reader.mistakes.push(mistake);
            } else {
                reader.config.notes.push(mistake.only_in_mosquitto());
            }
        }
        let early = reader
            .order
            .sections
            .default_listener
            .filter(|_| self.default.is_none() && !self.found.is_empty())
            // A `port` line that opens no listener has a wrong value, and that is reported already.
            .filter(|number| reader.line(*number).option != "port");
        let what = "this option is before the `listener` that it belongs to";
        let help = "move it below the `listener` line: here, mosquitto would open another listener on port 1883";
        let Some(early) = early else { return };
        let note = if by_port.contains_key(&DEFAULT_PORT) {
            Mistake::refused(what, help)
        } else {
            Mistake::misleading(what, help)
        };
        reader.config.notes.push(reader.mistake(&reader.line(early), note));
    }

    /// Gives each listener its limits. In a lab, clients come in through cables: they have those of the first one.
    fn set_limits(&self, settings: &mut Settings) {
        let common = settings.limits.clone();
        let limits_of = |listener: usize| {
            let mut limits = common.clone();
            let has_early = self.default == Some(listener) || self.found.is_empty();
            let early = self.options.get(&None).filter(|_| has_early);
            early
                .into_iter()
                .chain(self.options.get(&Some(listener)))
                .flatten()
                .for_each(|set| set(&mut limits));
            limits
        };
        // The topics of the lab's programs are those of the broker.
        settings.limits = Limits { mount_point: None, ..limits_of(0) };
        let by_port = self.places().map(|(listener, port, _)| (port, limits_of(listener)));
        let by_port: BTreeMap<_, _> = by_port.collect();
        let has_limit = by_port.len() > 1 && settings.limits.max_connections.is_some();
        if has_limit || by_port.values().any(|limits| *limits != settings.limits) {
            // The limit of connections holds for each listener, not for all together.
            settings.limits.max_connections = None;
            settings.limits_by_port = by_port;
        }
    }
}
