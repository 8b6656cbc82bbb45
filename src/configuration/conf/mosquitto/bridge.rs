//! Parses the bridges of a `mosquitto.conf`. A `connection` line begins a bridge, and each bridge
//! option belongs to the last such line in the same file.
//!
//! At the end of the text, [`finish`] checks each bridge as a whole, and fills in the defaults that
//! depend on other options.

use core::num::NonZeroU16;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::broker::settings::{Restart, StartType};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{BridgeRule, BridgeRules, ClientId, Direction, QoS, Topic};

use super::line::Line;
use super::reader::{ConfReader, not_for_mosquitto};
use super::transport::TransportOptions;
use super::value::{Remarks, extra_word_remark, loose_number};
use super::{address, is_bridge_option, topic};
use crate::conf::advice::correction::Correction;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::line_numbers::{BridgeLineNumbers, RuleLine};

/// A CONNACK of MQTT 3.1 has no session present flag. [MQTT 3.1, section 3.2]
const V31_NOTE: &str = "MQTT 3.1 does not say whether the remote broker kept the bridge's session: \
                        messages in flight when a connection ends are sent again as new ones, and \
                        may arrive twice";

/// A bridge of which some lines have been read.
pub(super) struct BridgeSection<'a> {
    settings: BridgeSettings,
    rules: Vec<BridgeRule>,
    pub(super) lines: BridgeLineNumbers,
    local_clientid: Option<ClientId>,
    local_cleansession: Option<bool>,
    /// The line with the version of MQTT.
    level: Option<Line<'a>>,
    connection: Line<'a>,
    /// The line with the remote password.
    password: Option<Line<'a>>,
    /// The line with the option `peer`.
    peer: Option<Line<'a>>,
    tls: TransportOptions,
}

/// Reads the line if it is an option of bridges.
pub(super) fn read<'a>(reader: &mut ConfReader<'a>, line: &Line<'a>) -> Result<bool, Mistake> {
    if !is_bridge_option(line.option) {
        return Ok(line.option == "connection");
    }
    let Some(section) = reader.current_bridge.map(|at| &mut reader.bridges[at]) else {
        return Ok(false);
    };
    if line.option.starts_with("bridge_") {
        section.tls.read(line, line.mistake(&reader.config.file, Mistake::default()))?;
    }
    read_address_or_name(section, line, &mut reader.remarks)?;
    read_behaviour(section, line, &mut reader.remarks)?;
    if line.option == "address" {
        check_port_after_space(reader, line);
    }
    Ok(true)
}

/// Begins a bridge, also if its line has a mistake: then the lines below are not reported as well.
pub(super) fn begin<'a>(reader: &mut ConfReader<'a>, line: &Line<'a>) {
    let text = line.all_words().next().unwrap_or_default();
    reader.current_bridge = Some(reader.bridges.len());
    reader.bridges.push(BridgeSection {
        settings: BridgeSettings::new(text, reader.host),
        rules: Vec::new(),
        lines: BridgeLineNumbers { connection: line.number, ..BridgeLineNumbers::default() },
        local_clientid: None,
        local_cleansession: None,
        level: None,
        connection: *line,
        password: None,
        peer: None,
        tls: TransportOptions::default(),
    });
}

/// Adds a remark if an `address` line has a space in place of the colon.
fn check_port_after_space(reader: &mut ConfReader<'_>, line: &Line<'_>) {
    let mut meant: Vec<String> = Vec::new();
    let mut what = None;
    for word in line.words() {
        let Some(last) = meant.last().filter(|_| word.parse::<u16>().is_ok()).cloned() else {
            meant.push(word.to_owned());
            continue;
        };
        let host = last.rsplit_once(':').map_or(last.as_str(), |(host, _)| host);
        what.get_or_insert_with(|| {
            format!("`{word}` is read as a second host, and not as the port of `{host}`")
        });
        if host == last {
            meant.pop();
        }
        meant.push(format!("{host}:{word}"));
    }
    if let Some(what) = what {
        let correction = Correction::write(line.number, &format!("address {}", meant.join(" ")));
        let remark = Mistake::new(what).with_kind(MistakeKind::Misleading);
        reader.remarks.push(reader.config.advise(remark, correction));
    }
}

/// Reads the options for the remote addresses, the client ids, the login and the notification
/// topic.
fn read_address_or_name<'a>(
    section: &mut BridgeSection<'a>,
    line: &Line<'a>,
    remarks: &mut Remarks,
) -> Result<(), Mistake> {
    let settings = &mut section.settings;
    let value = line.value;
    match line.option {
        "address" => {
            settings.addresses = line
                .words()
                .map(|word| address::of_bridge(word, remarks))
                .collect::<Result<_, _>>()?;
            if settings.addresses.is_empty() {
                return Err(Mistake::new("`address` needs a host: `#` begins a comment"));
            }
        }
        "remote_clientid" => {
            check_remote_clientid(value)?;
            settings.remote_clientid = ClientId::new(value);
        }
        "local_clientid" => section.local_clientid = Some(ClientId::new(value)),
        "remote_username" => settings.remote_username = Some(value.to_owned()),
        "remote_password" => {
            settings.remote_password = Some(value.to_owned());
            section.password = Some(*line);
        }
        "notification_topic" => {
            let topic = Topic::parse(value).map_err(|why| {
                Mistake::new(format!("`{value}` is not a valid topic: {why}"))
                    .with_kind(MistakeKind::Misleading)
            })?;
            settings.notification_topic = Some(topic);
        }
        _ => {}
    }
    Ok(())
}

/// Reads the options that say what the bridge forwards, and how it connects and reconnects.
fn read_behaviour<'a>(
    section: &mut BridgeSection<'a>,
    line: &Line<'a>,
    remarks: &mut Remarks,
) -> Result<(), Mistake> {
    let settings = &mut section.settings;
    match line.option {
        "topic" => {
            let Some((rule, has_qos)) = topic::parse(line, &section.rules, remarks)? else {
                return Ok(());
            };
            section.rules.push(rule);
            section.lines.rules.push(RuleLine { line: line.number, has_qos });
        }
        "cleansession" => settings.cleansession = line.flag(),
        "local_cleansession" => section.local_cleansession = Some(line.flag()),
        "try_private" => settings.try_private = line.flag(),
        "notifications" => settings.notifications = line.flag(),
        "notifications_local_only" => settings.notifications_local_only = line.flag(),
        "round_robin" => settings.round_robin = line.flag(),
        "bridge_attempt_unsubscribe" => settings.attempt_unsubscribe = line.flag(),
        "bridge_outgoing_retain" => settings.outgoing_retain = line.flag(),
        "bridge_session_expiry_interval" => {
            settings.session_expiry_s = line.number();
        }
        "bridge_receive_maximum" => settings.receive_maximum = NonZeroU16::new(line.number()),
        "bridge_max_packet_size" => {
            let most: usize = line.number();
            settings.max_packet_size = if most > 0 { Some(most) } else { None };
        }
        "bridge_max_topic_alias" => settings.max_topic_alias = line.number(),
        "threshold" => settings.threshold = line.number(),
        "peer" => {
            settings.peer = line.flag();
            section.peer = Some(*line);
        }
        "start_type" => {
            settings.start = match line.value {
                "once" => StartType::Once,
                "lazy" => StartType::Lazy,
                _ => StartType::Automatic,
            }
        }
        "bridge_protocol_version" => {
            section.level = Some(*line);
            settings.level = match line.value {
                "mqttv31" => ProtocolLevel::V31,
                "mqttv50" => ProtocolLevel::V5,
                _ => ProtocolLevel::V311,
            }
        }
        "keepalive_interval" => {
            settings.keepalive_interval =
                clamp("a keepalive interval", line.number(), 5..=i64::MAX, remarks);
        }
        "restart_timeout" => settings.restart = restart_timeout(line, settings.restart, remarks)?,
        _ => {}
    }
    Ok(())
}

/// Moves a time into its allowed range, as mosquitto does, with a remark if that changes it.
fn clamp(
    what: &str,
    seconds: i64,
    allowed: RangeInclusive<i64>,
    remarks: &mut Remarks,
) -> Duration {
    let used = seconds.clamp(*allowed.start(), *allowed.end());
    if used != seconds {
        let what = format!("{what} of {seconds} seconds is not possible: {used} seconds are used");
        remarks.push(Mistake::misleading(what, format!("write {used}")));
    }
    Duration::from_secs(used.unsigned_abs())
}

/// Parses `restart_timeout BASE [CAP [STABLE]]`. Without STABLE, that of `before` stays.
fn restart_timeout(
    line: &Line<'_>,
    before: Restart,
    remarks: &mut Remarks,
) -> Result<Restart, Mistake> {
    let mut number = |index: usize, least: i64| {
        line.words()
            .nth(index)
            .map(|word| loose_number::<i64>(line.option, word, &(least..=i64::MAX), remarks))
            .transpose()
    };
    let base = number(0, i64::MIN)?;
    let cap = number(1, 0)?;
    let stable = number(2, 0)?;
    if cap.is_none() && line.all_words().nth(1).is_some() {
        remarks.push(Mistake::refused(
            "the comment is read as the second value, which is the longest wait",
            "give the comment a line of its own",
        ));
    }
    remarks.extend(extra_word_remark(line.words().nth(3)));
    let base = clamp("a restart timeout", base.unwrap_or(0), 1..=3600, remarks);
    let cap = cap.map_or(base, |cap| clamp("a maximum wait", cap, 0..=7200, remarks));
    if cap < base {
        return Err(Mistake::new(
            "the second value of `restart_timeout` (the longest wait) is below the first one \
             (the shortest wait)",
        )
        .with_help("write the shortest wait first: `restart_timeout 5 30`"));
    }
    Ok(Restart {
        base,
        cap,
        stable: stable.map_or(before.stable, |seconds| Duration::from_secs(seconds.unsigned_abs())),
    })
}

/// Checks that a remote client id can be a part of the bridge's notification topic.
fn check_remote_clientid(id: &str) -> Result<(), Mistake> {
    Topic::parse(&format!("$SYS/broker/connection/{id}/state")).map(drop).map_err(|why| {
        Mistake::new(format!("`{id}` cannot be used in the bridge's notification topic: {why}"))
            .with_help("choose a `remote_clientid` without + and #")
            .with_kind(MistakeKind::Misleading)
    })
}

/// Checks a bridge with `peer true`, Twinboard's option for brokers that share all messages without
/// a loop. Such a bridge needs MQTT 5, which becomes its default here.
fn check_peer(
    settings: &mut BridgeSettings,
    has_level: bool,
    for_mosquitto: bool,
) -> Result<(), Mistake> {
    if for_mosquitto {
        return Err(not_for_mosquitto("peer"));
    }
    if !has_level {
        settings.level = ProtocolLevel::V5;
    }
    if settings.level != ProtocolLevel::V5 {
        return Err(Mistake::new("peers need MQTT 5")
            .with_help("write `bridge_protocol_version mqttv50`, or leave it out"));
    }
    let only_subscribes = |rule: &BridgeRule| {
        rule.direction() == Direction::In && rule.local_filter() == rule.remote_filter()
    };
    if !settings.rules.iter().all(only_subscribes) {
        return Err(Mistake::new(
            "a bridge to a peer can only bring messages in; the peer needs its own bridge for \
             the other direction",
        )
        .with_help("write `topic # in 2`, without prefixes"));
    }
    Ok(())
}

/// Checks each bridge as a whole, and moves it into the configuration.
pub(super) fn finish(reader: &mut ConfReader<'_>) {
    let mut names = BTreeSet::new();
    let mut names_by_local_id = BTreeMap::new();
    for mut section in std::mem::take(&mut reader.bridges) {
        let rules = std::mem::take(&mut section.rules);
        section.settings.rules = BridgeRules::new(rules, section.settings.attempt_unsubscribe);
        let name = section.settings.name.clone();
        if !names.insert(name.clone()) {
            let error = Mistake::new(format!("there is already a bridge `{name}`"))
                .with_help("give each `connection` a name of its own");
            reader.add_mistake(&section.connection, error);
        }
        section.check_required_options(reader);
        section.check_login(reader);
        section.check_protocol_version(reader);

        let mut settings = section.settings;
        let (tls, mistake) = section.tls.bridge();
        settings.tls = tls;
        if let Some(mistake) = mistake {
            reader.reject_unless_for_mosquitto(mistake);
        }
        settings.local_cleansession = section.local_cleansession.unwrap_or(settings.cleansession);
        settings.local_clientid = section
            .local_clientid
            .unwrap_or_else(|| ClientId::new(&format!("local.{}", settings.remote_clientid)));
        let id = &settings.local_clientid;
        if let Some(other) = names_by_local_id.insert(id.clone(), name.clone())
            && other != name
        {
            let what = format!("`{name}` and `{other}` have the same local client id `{id}`");
            let help = "give one of them a `local_clientid` or a `remote_clientid` of its own";
            reader.add_mistake(&section.connection, Mistake::new(what).with_help(help));
        }
        reader.config.settings.bridges.push(settings);
        reader.config.lines.bridges.push(section.lines);
    }
}

impl BridgeSection<'_> {
    fn check_required_options(&self, reader: &mut ConfReader<'_>) {
        let name = &self.settings.name;
        if !self.lines.options.contains_key("address") {
            let what = format!("the bridge `{name}` has no address");
            let help = "add the remote broker: `address HOST:PORT`";
            reader.add_mistake(&self.connection, Mistake::new(what).with_help(help));
        }
        if !self.lines.options.contains_key("topic") {
            let what = format!("the bridge `{name}` has no topic, so it would forward nothing");
            let help = "add the topics to forward: `topic PATTERN in|out|both QOS`";
            reader.add_mistake(&self.connection, Mistake::new(what).with_help(help));
        }
    }

    /// Checks the remote client id and password. An invalid id is replaced, so that the settings
    /// stay usable for further checks.
    fn check_login(&mut self, reader: &mut ConfReader<'_>) {
        let id = &mut self.settings.remote_clientid;
        if let Err(error) = check_remote_clientid(id.as_str()) {
            *id = ClientId::new(&id.as_str().replace(|c: char| !c.is_alphanumeric(), "_"));
            reader.add_mistake(&self.connection, error);
        }
        if let Some(line) = &self.password
            && self.settings.remote_username.is_none()
        {
            // [MQTT-3.1.2-22]
            let help = "add `remote_username NAME`, or remove this line if the remote broker \
                        needs no login";
            reader.add_mistake(line, Mistake::misleading("a password needs a user name", help));
        }
    }

    /// Checks what a peer needs, and warns if the MQTT version can duplicate or lose messages.
    fn check_protocol_version(&mut self, reader: &mut ConfReader<'_>) {
        let settings = &mut self.settings;
        if settings.peer
            && let Some(line) = self.peer
            && let Err(error) = check_peer(settings, self.level.is_some(), reader.for_mosquitto)
        {
            reader.add_mistake(&line, error);
        }
        let Some(line) = self.level else { return };
        if settings.level == ProtocolLevel::V31 {
            reader.note(&line, V31_NOTE.to_owned());
        }
        let loses_session = settings.level == ProtocolLevel::V5
            && !(settings.peer || settings.cleansession || settings.session_expiry_s > 0)
            && settings
                .rules
                .subscribing(Direction::In)
                .any(|(_, rule)| rule.qos() > QoS::AtMostOnce);
        if loses_session {
            let what = "with MQTT 5, the remote broker keeps no session of this bridge, although \
                        `cleansession` is false: messages that are published there while it is \
                        disconnected are lost";
            // The remote broker may refuse MQTT 3. Only the table of losses knows that, and offers it.
            let expiry = "bridge_session_expiry_interval";
            let correction = if reader.config.may_know(expiry) {
                Correction::set(
                    self.lines.options.get(expiry),
                    line.number,
                    &format!("{expiry} 86400"),
                )
                .followed_by(", which needs mosquitto 2.1")
            } else {
                Correction::write(line.number, "bridge_protocol_version mqttv311")
            };
            let remark = Mistake::new(what).with_kind(MistakeKind::Misleading);
            reader
                .config
                .notes
                .push(reader.mistake(&line, reader.config.advise(remark, correction)));
        }
    }
}
