//! One end of a [relay](super). An [`End`] makes the CONNECT and the SUBSCRIBE of one client from
//! the bridge's settings, and remembers across connections what its broker has answered.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::SystemTime;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::rumqttd::MAX_RETAINED;
use twinboard_configuration::system::Broker;
use twinboard_messaging::broker::{BridgeSettings, Limits};
use twinboard_messaging::mqtt::packet::{
    Connect, FilterAck, Packet, ProtocolLevel, Publish, Subscribe,
};
use twinboard_messaging::mqtt::{
    ClientId, Direction, Filter, Message, PacketId, QoS, Reason, TopicSet,
};
use twinboard_messaging::net::{QueryClient, RetainedQuery};
use twinboard_messaging::program::driver::{describe_io, describe_refusal};

use super::memory::Progress;
use crate::engine::mosquitto::{self, SavedState};
use crate::world::live::private_port;

/// Stands for the start of an external broker, which may have restarted while Twinboard did not run.
static OWN_START: LazyLock<SystemTime> = LazyLock::new(SystemTime::now);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerKind {
    Native,
    PlainRumqttd,
    RumqttdWithJournal,
    Other,
}

impl BrokerKind {
    pub(super) fn is_rumqttd(self) -> bool {
        matches!(self, Self::PlainRumqttd | Self::RumqttdWithJournal)
    }
}

/// What tells whether a resumed session still has all its subscriptions.
#[derive(Debug)]
pub(super) enum Storage {
    /// The broker saves a subscription before its SUBACK, or saves nothing.
    Reliable,
    /// After a kill, mosquitto resumes the sessions of its last save, which is in this folder.
    Mosquitto(PathBuf),
    External,
}

/// What a relay knows of one of its two brokers.
#[derive(Debug)]
pub(super) struct End {
    /// The direction of this broker's messages: `Out` for the local one.
    pub way: Direction,
    pub address: SocketAddr,
    pub kind: BrokerKind,
    /// Its `max_inflight_messages`.
    pub max_inflight: u16,
    pub progress: Progress,
    pub storage: Storage,
    /// The filters of the SUBSCRIBE that has no SUBACK yet.
    requested: Vec<(Filter, QoS)>,
    /// The filters that the last SUBACK has refused.
    refused: Vec<(Filter, QoS)>,
    /// False once the broker has refused the bridge flag.
    takes_flag: bool,
}

impl End {
    /// An end that has not connected yet. `broker` is `None` if it is outside the system.
    pub(super) fn new(way: Direction, address: SocketAddr, broker: Option<&Broker>) -> Self {
        Self {
            way,
            address,
            kind: match broker {
                Some(broker) if broker.has_journal() => BrokerKind::RumqttdWithJournal,
                Some(broker) if broker.is_plain_rumqttd() => BrokerKind::PlainRumqttd,
                Some(broker) if broker.engine == Engine::Native => BrokerKind::Native,
                _ => BrokerKind::Other,
            },
            max_inflight: broker.map_or_else(
                || Limits::default().max_inflight_messages,
                |broker| broker.settings.limits.max_inflight_messages,
            ),
            progress: Progress::default(),
            storage: Storage::Reliable,
            requested: Vec::new(),
            refused: Vec::new(),
            takes_flag: true,
        }
    }

    fn client<'a>(&self, bridge: &'a BridgeSettings) -> &'a ClientId {
        if self.way == Direction::Out { &bridge.local_clientid } else { &bridge.remote_clientid }
    }

    /// Connects, and returns the connection and whether its session is new. If the broker refuses
    /// the bridge flag (`try_private`), it tries again without that flag.
    pub(super) async fn connect(
        &mut self,
        bridge: &BridgeSettings,
    ) -> Result<(QueryClient, bool), String> {
        let is_remote = self.way == Direction::In;
        // The bridge's login is only for the remote broker, and a password needs a user name.
        let (username, password) = match bridge.remote_username.as_deref() {
            Some(username) if is_remote => (Some(username), bridge.remote_password.as_deref()),
            _ if !is_remote && self.kind == BrokerKind::Native => {
                let (user, password) = private_port::login();
                (Some(user), Some(password))
            }
            _ => (None, None),
        };
        loop {
            let connect = Connect {
                client_id: self.client(bridge).clone(),
                bridge: self.takes_flag && (bridge.try_private || !is_remote),
                clean_start: if is_remote {
                    bridge.cleansession
                } else {
                    bridge.local_cleansession
                },
                keep_alive_s: bridge.keepalive_interval.as_secs().try_into().unwrap_or(u16::MAX),
                username: username.map(str::to_owned),
                password: password.map(|password| password.to_owned().into()),
                will: self.state_message(bridge, false).map(Into::into),
                ..Connect::unknown(ProtocolLevel::V311)
            };
            let has_flag = connect.bridge;
            let has_login = connect.username.is_some();
            let describe = |error| describe_io(&error, self.address);
            let mut socket = QueryClient::open(self.address, connect).await.map_err(describe)?;
            let Packet::ConnAck(answer) = socket.receive().await.map_err(describe)? else {
                return Err("the broker did not answer with CONNACK".to_owned());
            };
            match answer.reason {
                Reason::Success => {
                    if !answer.session_present {
                        self.progress.granted.clear();
                    }
                    self.forget_unsaved(bridge);
                    self.requested.clear();
                    return Ok((socket, !answer.session_present));
                }
                Reason::UnsupportedProtocolVersion if has_flag => self.takes_flag = false,
                reason => return Err(describe_refusal(reason, has_login)),
            }
        }
    }

    /// Forgets the subscriptions that the broker may have lost, if it has started since they were granted.
    fn forget_unsaved(&mut self, bridge: &BridgeSettings) {
        let start = match &self.storage {
            Storage::Reliable => return,
            Storage::Mosquitto(folder) => mosquitto::last_start(folder),
            Storage::External => Some(*OWN_START),
        };
        if std::mem::replace(&mut self.progress.broker_start, start) == start {
            return;
        }
        let mut granted = std::mem::take(&mut self.progress.granted);
        if let Storage::Mosquitto(folder) = &self.storage {
            let saved = SavedState::read(folder);
            granted.retain(|filter, qos| saved.has_subscription(self.client(bridge), filter, *qos));
        } else {
            // Nothing tells, so the relay renews those whose retained messages can do no harm.
            granted.retain(|filter, _| self.is_two_way(bridge, filter));
        }
        self.progress.granted = granted;
    }

    /// Whether the bridge also brings messages for this filter to this broker. Then the other broker
    /// may have a newer retained message than this one.
    pub(super) fn is_two_way(&self, bridge: &BridgeSettings, filter: &Filter) -> bool {
        let outgoing = TopicSet::of(filter);
        let mut incoming = bridge.rules.subscribing(self.way.opposite());
        incoming
            .any(|(_, rule)| TopicSet::of(rule.filter(self.way)).intersection(&outgoing).is_some())
    }

    /// A filter of the open SUBSCRIBE with which a resumed session gets retained messages that
    /// nobody has asked for, and that may be outdated. rumqttd sends none for a known filter.
    pub(super) fn risky_renewal(&self, bridge: &BridgeSettings) -> Option<Filter> {
        if self.kind.is_rumqttd() {
            return None;
        }
        let requests = self.requested.iter().filter(|request| !self.refused.contains(request));
        let mut filters = requests.map(|(filter, _)| filter);
        filters.find(|it| !self.progress.owed.contains(*it) && self.is_two_way(bridge, it)).cloned()
    }

    pub(super) fn filters(&self, bridge: &BridgeSettings) -> impl Iterator<Item = (Filter, QoS)> {
        bridge
            .rules
            .subscribing(self.way)
            .map(|(_, rule)| (rule.filter(self.way).clone(), rule.qos()))
    }

    /// The other broker has begun a new session, so it needs all retained messages of this one.
    pub(super) fn owe_all_retained(&mut self, bridge: &BridgeSettings) {
        self.progress.owed = self.filters(bridge).map(|(filter, _)| filter).collect();
    }

    /// The SUBSCRIBE for the filters that the session lacks, and for those that `is_wanted_again`;
    /// none if there are none. Any other filter would bring its retained messages once more.
    pub(super) fn subscribe(
        &mut self,
        bridge: &BridgeSettings,
        is_wanted_again: impl Fn(&Filter) -> bool,
    ) -> Option<Packet> {
        // Of two rules with one filter, the later one sets the QoS.
        let wanted: BTreeMap<_, _> = self.filters(bridge).collect();
        let missing = self.filters(bridge).filter(|(filter, _)| {
            self.progress.granted.get(filter) != wanted.get(filter) || is_wanted_again(filter)
        });
        self.request(missing.collect())
    }

    pub(super) fn awaits_suback(&self) -> bool {
        !self.requested.is_empty()
    }

    /// The SUBSCRIBE for the filters that the broker has refused; none if there are none, or a
    /// SUBACK is still missing.
    pub(super) fn subscribe_again(&mut self) -> Option<Packet> {
        if self.awaits_suback() {
            return None;
        }
        self.request(self.refused.clone())
    }

    fn request(&mut self, filters: Vec<(Filter, QoS)>) -> Option<Packet> {
        if filters.is_empty() {
            return None;
        }
        let options = filters.iter().map(|(filter, qos)| (filter.clone(), (*qos).into())).collect();
        self.requested = filters;
        // The other broker's messages have the low ids.
        Some(Packet::Subscribe(Subscribe::new(PacketId::MAX, options)))
    }

    pub(super) fn has_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Follows a SUBACK. Returns a sentence for each filter that is refused for the first time, or
    /// granted at last.
    pub(super) fn subscribed(&mut self, answers: &FilterAck) -> Vec<String> {
        let broker = if self.way == Direction::Out { "local" } else { "remote" };
        let refused_before = std::mem::take(&mut self.refused);
        let mut news = Vec::new();
        for (request, reason) in self.requested.drain(..).zip(&answers.reasons) {
            let filter = &request.0;
            match (refused_before.contains(&request), reason.is_error()) {
                (false, true) => news.push(format!(
                    "the {broker} broker refused a subscription to {filter}; the bridge tries again"
                )),
                (true, false) => {
                    news.push(format!("the {broker} broker accepted the subscription to {filter}"));
                }
                (true, true) | (false, false) => {}
            }
            if reason.is_error() {
                self.progress.granted.remove(filter);
                self.refused.push(request);
            } else {
                self.progress.granted.insert(request.0, request.1);
            }
        }
        news
    }

    /// Reads the owed retained messages on a second connection. Also returns the filters
    /// that may have more.
    pub(super) async fn retained(
        &self,
        bridge: &BridgeSettings,
    ) -> Result<(Vec<Publish>, Vec<Filter>), String> {
        let filters = self.progress.owed.iter().cloned().collect();
        let query = RetainedQuery::on_behalf_of(self.client(bridge), filters);
        let answers =
            query.ask(self.address).await.map_err(|error| describe_io(&error, self.address))?;
        let mut incomplete = Vec::new();
        for (filter, answer) in query.filters.into_iter().zip(&answers) {
            if answer.len() >= MAX_RETAINED {
                incomplete.push(filter);
            }
        }
        Ok((answers.concat(), incomplete))
    }

    /// Publishes the state of the bridge, if `notifications` asks for it.
    pub(super) fn notify(&self, socket: &mut QueryClient, bridge: &BridgeSettings, is_up: bool) {
        if let Some(message) = self.state_message(bridge, is_up) {
            socket.queue(&Packet::Publish(Publish::of(&message, None)));
        }
    }

    /// The retained "1" or "0" that tells whether the bridge is up; `None` if this broker gets
    /// none.
    fn state_message(&self, bridge: &BridgeSettings, is_up: bool) -> Option<Message> {
        let is_wanted = bridge.notifications
            && (self.way == Direction::Out || !bridge.notifications_local_only);
        if !is_wanted {
            return None;
        }
        let payload = if is_up { "1" } else { "0" };
        Some(Message::new(bridge.notification_topic(), payload, QoS::AtMostOnce, true))
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::mosquitto::Config;

    use super::*;

    /// The record that mosquitto 2.0.11 saves for a subscription of `me` to `a` with QoS 1.
    const SAVED: &[u8] = b"\0\0\0\0\0\x02\0\x01\x01\x0c\0\0mea";

    #[test]
    fn only_a_new_start_of_the_broker_renews_what_it_may_not_have_saved() {
        let text = "connection b\naddress a\nremote_clientid me\ntopic a in 1\ntopic b both 1\n";
        let bridge =
            Config::parse("b.conf", text, "host").expect("valid").settings.bridges.remove(0);
        let folder = tempfile::tempdir().expect("a folder");
        let state = folder.path().to_owned();
        std::fs::write(state.join("mosquitto.conf"), "persistence_file a.db\n").expect("written");
        std::fs::write(state.join("a.db"), SAVED).expect("written");
        for (storage, kept) in [
            (Storage::Reliable, &["a", "b"][..]),
            (Storage::Mosquitto(state), &["a"]),
            (Storage::External, &["b"]),
        ] {
            let mut end =
                End { storage, ..End::new(Direction::In, ([127, 0, 0, 1], 0).into(), None) };
            for expected in [kept, &["a", "b"]] {
                end.progress.granted = end.filters(&bridge).collect();
                end.forget_unsaved(&bridge);
                let granted: Vec<_> = end.progress.granted.keys().map(Filter::as_str).collect();
                assert_eq!(granted, expected, "{:?}", end.storage);
            }
        }
    }
}
