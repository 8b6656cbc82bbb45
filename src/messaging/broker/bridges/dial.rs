//! Decides when a bridge dials, which of its addresses it uses, how long it waits after a failure,
//! and when it gives up a silent connection.
//!
//! ```text
//! Waiting --deadline--> Dialling --> AwaitingConnack --CONNACK--> Up
//!    ^                     |                |                     |
//!    +---------------------+----------------+---------------------+      Stop: --> Stopped
//! ```
//!
//! A bridge that uses a fallback address probes its first address now and then, in order to return
//! to it.

use std::time::Duration;

use super::bridge::Link;
use super::peer;
use crate::broker::Broker;
use crate::broker::connections::connection::{Connection, PeerKind};
use crate::broker::connections::topic_aliases::Aliases;
use crate::broker::event::Event;
use crate::broker::ids::{BridgeNumber, ConnId};
use crate::broker::io::{BridgeCommand, Output};
use crate::broker::reasons::ConnectFailure;
use crate::broker::reasons::Ending;
use crate::broker::settings::differences::Difference;
use crate::broker::settings::{Restart, StartType};
use crate::broker::timers::Timer;
use crate::mqtt::codec::LARGER_FROM_BROKER;
use crate::mqtt::packet::{Connect, ProtocolLevel, Will};
use crate::mqtt::{Message, Packet, Properties, Property, QoS};

/// How long the remote broker may take to send CONNACK.
const CONNACK_TIMEOUT: Duration = Duration::from_secs(10);
const MOSQUITTO_CONNACK_TIMEOUT: Duration = Duration::from_secs(32);
/// How often the first address is dialled while another one is in use.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// After this time at another address, mosquitto dials the first one again.
const MOSQUITTO_PROBE_AFTER: Duration = Duration::from_secs(5);
/// How long mosquitto then waits for a refusal.
const MOSQUITTO_PROBE_WAIT: Duration = Duration::from_secs(1);
/// How often a bridge with `start_type lazy` counts the messages that wait for it.
const LAZY_INTERVAL: Duration = Duration::from_secs(1);

impl Broker {
    /// Starts, stops or retries a bridge. A command that does not fit its state is ignored.
    pub(in crate::broker) fn command_bridge(
        &mut self,
        bridge: BridgeNumber,
        command: BridgeCommand,
    ) {
        match (command, &self.bridges[bridge.0].link) {
            (BridgeCommand::Start, Link::Stopped)
            | (BridgeCommand::Retry, Link::Waiting { .. }) => {
                self.expect_more_nodes_until(self.now);
                self.dial(bridge);
            }
            (BridgeCommand::Retry, Link::Dialling | Link::AwaitingConnack { .. }) => {
                self.bridges[bridge.0].retries_at_once = true;
            }
            (BridgeCommand::Stop, Link::Up { conn, .. }) => {
                let conn = *conn;
                self.bridges[bridge.0].link = Link::Stopped;
                self.notify_remote(bridge, conn, false, false);
                let notice = self.disconnect_notice();
                self.send(conn, Packet::Disconnect(notice), false);
                self.close(conn, "the bridge was stopped");
            }
            (BridgeCommand::Stop, Link::AwaitingConnack { conn })
            | (BridgeCommand::Kill, Link::AwaitingConnack { conn } | Link::Up { conn, .. }) => {
                let conn = *conn;
                self.bridges[bridge.0].link = Link::Stopped;
                self.close(conn, "the bridge was stopped");
            }
            (BridgeCommand::Stop | BridgeCommand::Kill, _) => {
                self.bridges[bridge.0].link = Link::Stopped;
                self.set_link_timer(bridge, None);
            }
            _ => {}
        }
    }

    /// Asks the caller to open a connection to the bridge's current address.
    fn dial(&mut self, bridge: BridgeNumber) {
        self.bridges[bridge.0].link = Link::Dialling;
        self.set_link_timer(bridge, None);
        let key = self.bridges[bridge.0].session;
        if self.settings.limits.has(Difference::MiscountedWindow) {
            // Mosquitto counts the first queued messages as in flight from now on.
            self.sessions[key].outgoing.stage(&self.settings.limits);
        }
        if self.settings.limits.has(Difference::RetainedAgain) {
            if self.sessions[key].persistent {
                // Once for each try, and again when it is connected. [mosquitto 2.1.2, `src/bridge.c`]
                self.deliver_retained_out(bridge);
            }
            if !std::mem::replace(&mut self.bridges[bridge.0].has_dialled, true) {
                self.notify_locally(bridge, false);
            }
        }
        let settings = self.bridge_settings(bridge);
        let address = settings.addresses[self.bridges[bridge.0].address_index].clone();
        let name = settings.name.clone();
        let level = self.bridge_level(bridge);
        self.emit_event(Event::BridgeDials { bridge: name, address: address.to_string() });
        self.outputs.push(Output::Dial { bridge, address, level });
    }

    /// Handles a connection that the caller has opened: sends CONNECT if the bridge is to use it.
    pub(in crate::broker) fn dialled(&mut self, bridge: BridgeNumber, conn: ConnId) {
        match self.bridges[bridge.0].link {
            Link::Dialling => {}
            Link::Up { probing: true, .. } if self.settings.limits.has(Difference::HastyReturn) => {
                self.end_probe(bridge);
                self.bridges[bridge.0].probe = Some(conn);
                return;
            }
            Link::Up { conn: old, probing: true, .. } => {
                // The first address works again: the bridge changes back to it.
                self.bridges[bridge.0].address_index = 0;
                self.close(old, "the first address is back");
            }
            _ => {
                let reason = "the bridge does not need this connection".to_owned();
                return self.outputs.push(Output::Close { conn, reason });
            }
        }
        let mut connection = Connection::new(PeerKind::RemoteBroker(bridge), self.now, None);
        connection.level = self.bridge_settings(bridge).level;
        connection.aliases = Aliases::new(self.bridge_settings(bridge).max_topic_alias, 0);
        connection.omits_reasons = self.settings.limits.has(Difference::Packets);
        self.connections.insert(conn, connection);
        self.bridges[bridge.0].link = Link::AwaitingConnack { conn };
        self.bridges[bridge.0].pending_subscribes.clear();
        self.bridges[bridge.0].pending_unsubscribes.clear();
        let timeout = if self.settings.limits.has(Difference::NextAddress) {
            MOSQUITTO_CONNACK_TIMEOUT
        } else {
            CONNACK_TIMEOUT
        };
        self.set_link_timer(bridge, Some(self.now + timeout));
        let connect = self.connect_packet(bridge);
        self.send(conn, Packet::Connect(Box::new(connect)), false);
    }

    fn connect_packet(&self, bridge: BridgeNumber) -> Connect {
        let settings = self.bridge_settings(bridge);
        let notifies = settings.notifications && !settings.notifications_local_only;
        let keep_alive_s = settings.keepalive_interval.as_secs();
        let level = self.bridge_level(bridge);
        let v5 = level == ProtocolLevel::V5;
        let will = if notifies {
            let message = self.notification(bridge, false, QoS::AtLeastOnce);
            let is_retained =
                settings.outgoing_retain && self.bridges[bridge.0].accepts_retained_will;
            Some(Message { retain: message.retain && is_retained, ..message })
        } else {
            None
        };
        Connect {
            level,
            // MQTT 5 has subscription options instead of the bridge bit.
            bridge: !v5 && settings.try_private && self.bridges[bridge.0].accepts_bridge_bit,
            client_id: settings.remote_clientid.clone(),
            clean_start: settings.cleansession || self.starts_anew_at_node(bridge),
            keep_alive_s: u16::try_from(keep_alive_s).unwrap_or(u16::MAX),
            will: will.map(Will::from),
            username: settings.remote_username.clone(),
            password: settings.remote_password.clone().map(Into::into),
            properties: if v5 { self.connect_properties(bridge) } else { Properties::NONE },
        }
    }

    /// This broker's limits, for the remote broker. [MQTT 5.0, section 3.1.2.11]
    fn connect_properties(&self, bridge: BridgeNumber) -> Properties {
        let limits = &self.settings.limits;
        let settings = self.bridge_settings(bridge);
        let mut all = Vec::new();
        if settings.max_topic_alias > 0 && !limits.has(Difference::NoAliases) {
            all.push(Property::TopicAliasMaximum(settings.max_topic_alias));
        }
        let keeps_session = settings.peer || self.is_bridge_to_node(self.bridges[bridge.0].session);
        let expiry_s =
            if keeps_session { self.bridge_expiry_s() } else { settings.session_expiry_s };
        if (!settings.cleansession || limits.has(Difference::Packets)) && expiry_s > 0 {
            all.push(Property::SessionExpiryInterval(expiry_s));
        }
        if settings.peer {
            all.extend([peer::PEER_PROPERTY, Property::ReceiveMaximum(peer::MAX_IN_FLIGHT)]);
            if !self.settings.persistence {
                all.push(peer::NO_STORE_PROPERTY);
            }
        } else if let Some(most) = settings.receive_maximum {
            all.push(Property::ReceiveMaximum(most.get()));
        } else if limits.max_inflight_messages > 0 {
            all.push(Property::ReceiveMaximum(limits.max_inflight_messages));
        }
        if let Ok(size) = u32::try_from(limits.max_packet_size.saturating_add(LARGER_FROM_BROKER))
            && !limits.has(Difference::Packets)
        {
            all.push(Property::MaximumPacketSize(size));
        }
        Properties::of(&all)
    }

    /// The keep-alive of the link. The remote broker's value has priority. [MQTT-3.2.2-21]
    pub(super) fn keep_alive_interval(&self, bridge: BridgeNumber) -> Duration {
        let default = self.bridge_settings(bridge).keepalive_interval;
        self.bridges[bridge.0].server_keep_alive.unwrap_or(default)
    }

    /// Handles a connection that could not be opened. If the link is up, that was only a probe. A
    /// bridge like mosquitto's does not count a missing answer as a failed probe.
    pub(in crate::broker) fn dial_failed(&mut self, bridge: BridgeNumber, reason: &str) {
        let failure = ConnectFailure::parse(reason);
        match &mut self.bridges[bridge.0].link {
            Link::Dialling => {
                self.link_failed(bridge, None, reason);
                if failure == Some(ConnectFailure::Refused) {
                    self.forget_dead_node(bridge);
                }
            }
            Link::Up { .. }
                if failure == Some(ConnectFailure::NoAnswer)
                    && self.settings.limits.has(Difference::HastyReturn) => {}
            Link::Up { probing, .. } => {
                *probing = false;
                self.plan_probe(bridge);
            }
            _ => {}
        }
    }

    /// Handles the end of a connection that lasted `lasted`, or of an attempt to connect (`None`).
    pub(super) fn link_failed(
        &mut self,
        bridge: BridgeNumber,
        lasted: Option<Duration>,
        reason: &str,
    ) {
        let settings = self.bridge_settings(bridge);
        let restart = settings.restart;
        let addresses = settings.addresses.len();
        let once = settings.start == StartType::Once;
        let round_robin = settings.round_robin;
        let name = settings.name.clone();
        self.emit_event(Event::BridgeDown { bridge: name, reason: reason.to_owned() });
        let random = self.random.next_u64();
        let rotates_like_mosquitto = self.settings.limits.has(Difference::NextAddress);
        let state = &mut self.bridges[bridge.0];
        if once && lasted.is_some() {
            state.link = Link::Stopped;
            return self.set_link_timer(bridge, None);
        }
        if lasted.is_some_and(|lasted| lasted >= restart.stable) {
            state.last_wait = Duration::ZERO;
        }
        // After a working connection, the bridge normally begins with the first address again.
        state.address_index = match lasted {
            Some(_) if !round_robin && !rotates_like_mosquitto => 0,
            _ => (state.address_index + 1) % addresses,
        };
        let retries_at_once = std::mem::take(&mut state.retries_at_once);
        // The bridge waits only after it has tried every address.
        let has_untried_address = state.address_index != 0 && !rotates_like_mosquitto;
        let wait = if lasted.is_none() && (has_untried_address || retries_at_once) {
            Duration::ZERO
        } else {
            state.last_wait = restart.wait(state.last_wait, random);
            state.last_wait
        };
        state.link = Link::Waiting { reason: reason.to_owned() };
        self.set_link_timer(bridge, Some(self.now + wait));
    }

    /// Sets the one timer of a bridge's link, or cancels it.
    pub(in crate::broker) fn set_link_timer(&mut self, bridge: BridgeNumber, at: Option<Duration>) {
        self.timers.reset(&mut self.bridges[bridge.0].deadline, at, Timer::Link(bridge));
    }

    /// Dials again, gives up waiting for CONNACK, or checks the keep-alive, by the link's state.
    pub(in crate::broker) fn link_timer_due(&mut self, bridge: BridgeNumber) {
        let state = &self.bridges[bridge.0];
        if state.deadline.is_none_or(|at| at > self.now) {
            return;
        }
        match state.link {
            Link::Stopped | Link::Dialling => {}
            Link::Waiting { .. } if self.waits_for_messages(bridge) => {
                self.set_link_timer(bridge, Some(self.now + LAZY_INTERVAL));
            }
            Link::Waiting { .. } => self.dial(bridge),
            Link::AwaitingConnack { conn } => self.close(conn, "no CONNACK came"),
            Link::Up { conn, pinged, .. } => self.keep_alive(bridge, conn, pinged),
        }
    }

    /// Whether this is a bridge with `start_type lazy` for which too few messages wait.
    ///
    /// Mosquitto 2.1.2 has an `idle_timeout` for these bridges, too, but none ever reaches it: PINGREQ counts as
    /// activity.
    fn waits_for_messages(&self, bridge: BridgeNumber) -> bool {
        let settings = self.bridge_settings(bridge);
        let waiting = self.sessions[self.bridges[bridge.0].session].outgoing.len();
        settings.start == StartType::Lazy && waiting < settings.threshold
    }

    /// Sends PINGREQ when it is due, and tries the first address again. [MQTT-3.1.2-20; 3.1.1:
    /// MQTT-3.1.2-23]
    fn keep_alive(&mut self, bridge: BridgeNumber, conn: ConnId, pinged: Option<Duration>) {
        let interval = self.keep_alive_interval(bridge);
        if interval.is_zero() {
            self.set_link_timer(bridge, Some(self.now + PROBE_INTERVAL));
            return self.probe_first_address(bridge);
        }
        if pinged.is_some_and(|at| at + interval <= self.now) {
            return self.close(conn, Ending::NoPingAnswer.text());
        }
        let Some(connection) = self.connections.get(&conn) else { return };
        // A bridge that only sends would not notice a dead connection, so both directions count.
        let quiet_since = connection.last_sent.min(connection.last_received);
        let next = if let Some(at) = pinged {
            at + interval
        } else if quiet_since + interval <= self.now {
            if let Link::Up { pinged, .. } = &mut self.bridges[bridge.0].link {
                *pinged = Some(self.now);
            }
            self.send(conn, Packet::PingReq, false);
            self.now + interval
        } else {
            quiet_since + interval
        };
        self.set_link_timer(bridge, Some(next));
        self.probe_first_address(bridge);
    }

    /// Sets when a bridge like mosquitto's tests its first address: see [`Difference::HastyReturn`].
    /// [mosquitto 2.1.2, `src/bridge.c`]
    pub(super) fn plan_probe(&mut self, bridge: BridgeNumber) {
        let returns = self.settings.limits.has(Difference::HastyReturn)
            && !self.bridge_settings(bridge).round_robin;
        self.end_probe(bridge);
        let state = &mut self.bridges[bridge.0];
        let will_probe = returns && state.address_index != 0;
        let at = if will_probe { Some(self.now + MOSQUITTO_PROBE_AFTER) } else { None };
        self.timers.reset(&mut state.probe_at, at, Timer::Probe(bridge));
    }

    /// Probes as mosquitto does: the first call dials the first address, and the second one returns
    /// to that address, unless it has refused meanwhile.
    pub(in crate::broker) fn probe_timer_due(&mut self, bridge: BridgeNumber) {
        self.end_probe(bridge);
        let settings = &self.settings.bridges[bridge.0];
        let state = &mut self.bridges[bridge.0];
        let Link::Up { conn, ref mut probing, .. } = state.link else { return };
        if std::mem::replace(probing, true) {
            // The first address is the next one.
            state.address_index = settings.addresses.len() - 1;
            return self
                .close(conn, "the first address has not refused, so mosquitto returns to it");
        }
        self.timers.reset(
            &mut state.probe_at,
            Some(self.now + MOSQUITTO_PROBE_WAIT),
            Timer::Probe(bridge),
        );
        self.outputs.push(Output::Dial {
            bridge,
            address: settings.addresses[0].clone(),
            level: settings.level,
        });
    }

    /// Treats the end of a probe's connection as a refusal, because a cable refuses by closing.
    /// Ignores other connections.
    pub(in crate::broker) fn probe_closed(&mut self, conn: ConnId) {
        let Some(at) = self.bridges.iter().position(|bridge| bridge.probe == Some(conn)) else {
            return;
        };
        self.bridges[at].probe = None;
        if matches!(self.bridges[at].link, Link::Up { .. }) {
            self.dial_failed(BridgeNumber(at), ConnectFailure::Refused.text());
        }
    }

    fn end_probe(&mut self, bridge: BridgeNumber) {
        if let Some(conn) = self.bridges[bridge.0].probe.take() {
            let reason = "it only tested the address".to_owned();
            self.outputs.push(Output::Close { conn, reason });
        }
    }

    /// Dials the first address if the bridge has used another one for [`PROBE_INTERVAL`].
    fn probe_first_address(&mut self, bridge: BridgeNumber) {
        let round_robin = self.bridge_settings(bridge).round_robin;
        let address = self.bridge_settings(bridge).addresses[0].clone();
        let level = self.bridge_settings(bridge).level;
        let state = &mut self.bridges[bridge.0];
        let uses_other_address = state.address_index != 0
            && !round_robin
            && !self.settings.limits.has(Difference::HastyReturn);
        if let Link::Up { probing, since, .. } = &mut state.link
            && uses_other_address
        {
            if !*probing && *since + PROBE_INTERVAL <= self.now {
                *probing = true;
                self.outputs.push(Output::Dial { bridge, address, level });
            }
            let at =
                state.deadline.unwrap_or(self.now + PROBE_INTERVAL).min(self.now + PROBE_INTERVAL);
            self.set_link_timer(bridge, Some(at));
        }
    }
}

impl Restart {
    /// The wait after a wait of `last`: a random time between `base` and three times `last`, at
    /// most `cap`, so that many bridges do not connect at the same time.
    pub fn wait(&self, last: Duration, random: u64) -> Duration {
        let max = (last * 3).clamp(self.base, self.cap.max(self.base));
        let range_ms = u64::try_from(max.saturating_sub(self.base).as_millis()).unwrap_or(u64::MAX);
        self.base + Duration::from_millis(random % (range_ms.saturating_add(1)))
    }
}
