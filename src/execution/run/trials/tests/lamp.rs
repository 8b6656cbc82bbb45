//! The client with which the tests check `twinboard test`: a model of a user's program.
//!
//! It is a lamp that obeys `lamp/set`, retains its state and its online status, and publishes a
//! temperature regularly. It reconnects with the timings of a real [`Library`], and has at most one
//! [`Habit`].

use std::time::Duration;

use twinboard_messaging::mqtt::packet::{Connect, Notice, ProtocolLevel, Publish, Subscribe};
use twinboard_messaging::mqtt::{
    ClientId, Filter, Message, Packet, PacketId, Properties, Property, QoS, Topic,
};

use super::network::Network;

/// The timings of a real MQTT library, in seconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Library {
    pub name: &'static str,
    pub keep_alive: u16,
    /// After this time, it gives up a connection on which nothing arrives.
    pub silence_limit: u64,
    /// The pause between two attempts to connect doubles from the first to the longest.
    pub first_pause: u64,
    pub longest_pause: u64,
}

const fn library(
    name: &'static str,
    keep_alive: u16,
    silence_limit: u64,
    first_pause: u64,
    longest_pause: u64,
) -> Library {
    Library { name, keep_alive, silence_limit, first_pause, longest_pause }
}

/// Libraries with their default settings. Where the program must reconnect by itself, it pauses for
/// five seconds.
pub(super) const LIBRARIES: [Library; 15] = [
    // Name, keep-alive, silence limit, first pause, longest pause.
    library("paho Python", 60, 120, 1, 120),
    library("aiomqtt", 60, 120, 5, 5),
    library("paho C", 60, 150, 1, 60),
    library("paho Java", 60, 121, 1, 128),
    library("paho Go", 30, 40, 1, 600),
    library("MQTT.js", 60, 90, 1, 1),
    library("rumqttc", 60, 120, 5, 5),
    library("HiveMQ", 60, 120, 1, 120),
    library("MQTTnet", 15, 23, 5, 5),
    library("esp-mqtt", 120, 120, 10, 10),
    library("PubSubClient", 15, 30, 5, 5),
    library("ESPHome", 15, 15, 5, 5),
    library("Tasmota", 30, 60, 10, 120),
    library("umqtt.simple", 0, u64::MAX, 5, 5),
    library("umqtt.robust", 0, u64::MAX, 2, 2),
];

/// How the lamp differs from a plain, correct one: by a mistake, or by a harmless oddity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Habit {
    Correct,
    RandomTopics,
    /// It publishes events only in its first nine seconds.
    StartUpTopic,
    IrregularTopic,
    ManyTopics,
    TwoConnections,
    NeedsBroker,
    Crashes,
    NeverReconnects,
    SecondConnectionDies,
    NoPause,
    GivesUpIfRefused,
    NeverNotices,
    SubscribesOnce,
    CleanSession,
    OnlineOnce,
    StateOnce,
    StopsPublishing,
    DropsReadings,
    AddsTimers,
    AddsHandlers,
    AddsSubscriptions,
    ChangesTopic,
    AnswersOnOldConnection,
    ForgetsState,
    NeedsUtf8,
    NeedsObject,
    DiesOfRequest,
    SmallBuffer,
    HandlerDies,
    NoWill,
    WillNotRetained,
    LeavesSilently,
    IgnoresSigterm,
    ResetsState,
    /// It publishes each event on a new topic, but only until it reconnects.
    EventsDie,
    LeavesAfterEachMessage,
    /// It runs no network loop, and so never pings.
    NoLoop,
    ShortPause,
    QuickBackOff,
    RandomId,
    NoExpiry,
    AlwaysStartsClean,
    OnlineNotRetained,
    FarewellNotRetained,
    /// It has no will, and does not retain its status.
    OnlyAnnounces,
    /// Like `OnlyAnnounces`, but it repeats the status with each reading.
    Heartbeat,
    DiesOfBrokenRequest,
    NeedsCorrelationData,
    /// It ends a second after bytes that are not UTF-8.
    DiesLater,
    /// It never reconnects, and ends with success after eleven seconds if it is connected then.
    FinishesOrHangs,
    /// It publishes its state with each reading.
    RegularState,
    /// Like `RegularState`, and an answer begins a new period.
    AnswerResetsTimer,
    /// The same as `RegularState`, but it obeys only on its first connection.
    RegularStateGoesDeaf,
    /// It logs a traceback for each bad payload and each lost connection, and then pauses for 40 s.
    LogsErrors,
    PayloadEndsThread,
    LossEndsThread,
    /// Like `LossEndsThread`, but it starts a new thread after 20 s.
    RestartsThread,
    /// It subscribes to `lamp/+`, and obeys only `lamp/set`.
    Wildcard,
    /// Like `Wildcard`, and it dies of an empty command.
    DiesBehindWildcard,
    /// After a reconnect, it also subscribes to `lamp/poweroff`, and ends at any message there.
    SubscribesLater,
    /// Its will is `OFF` on the topic of its state, and it has no other status.
    WillIsOff,
    /// Like `WillIsOff`, but it does not publish its state after a reconnect.
    WillStaysOff,
    /// It queues `offline` when it loses its connection, and sends that after the next `online`.
    QueuesOffline,
    SecondStatus,
    /// It publishes its status with each reading, and not after a reconnect.
    StatusWithReadings,
    /// Like `NeedsBroker`, but with an uncaught error.
    CrashesWithoutBroker,
    /// It runs on without trying again, after a failed attempt as after a lost connection.
    EndsClient,
    /// Its first process subscribes to `lamp/register`, and later ones to `lamp/poweroff`.
    ReplacesSubscription,
    /// Like `RandomId`, and it subscribes to a topic with that id.
    IdInTopic,
    /// Like `Wildcard`, and it dies of any message for a lamp that it does not know.
    DiesOfTopic,
    /// In its first 30 seconds, it reads no packets.
    BusyAtFirst,
    /// In its first 30 seconds, it ignores the command.
    DeafAtFirst,
    /// An error ends its thread for the readings when it loses its connection.
    LossEndsReadings,
    /// It subscribes with QoS 2, and answers each PUBREL.
    Qos2,
    /// Like `Qos2`, but it closes its connection at the PUBREL of an earlier connection's message.
    HangsUpAtPubrel,
    /// Like `HangsUpAtPubrel`, and it then connects again at once.
    HangsUpWithoutPause,
    /// Like `HangsUpAtPubrel`, but it answers the third such PUBREL.
    HangsUpTwice,
    /// Like `Qos2`, but it ends at such a PUBREL.
    DiesOfPubrel,
    /// Like `Qos2`, but it does not answer such a PUBREL.
    IgnoresPubrel,
}

impl Habit {
    fn qos(self) -> QoS {
        match self {
            Self::Qos2
            | Self::HangsUpAtPubrel
            | Self::HangsUpWithoutPause
            | Self::HangsUpTwice
            | Self::DiesOfPubrel
            | Self::IgnoresPubrel
            | Self::CleanSession
            | Self::AlwaysStartsClean => QoS::ExactlyOnce,
            _ => QoS::AtLeastOnce,
        }
    }
}

/// What Python prints after its heading, for an error in a callback of paho.
const TRACEBACK: &str = "Traceback (most recent call last):
  File \"/lib/python3.11/site-packages/paho/mqtt/client.py\", line 2297, in loop_forever
  File \"/app/lamp.py\", line 31, in callback
ValueError: bad
";

/// A kind of lamp. `period` is the time between two temperature readings.
#[derive(Debug, Clone, Copy)]
pub(super) struct Model {
    pub library: Library,
    pub period: Duration,
    pub habit: Habit,
}

/// One process of the program. An `Err` from its methods means that it has crashed.
pub(super) struct Lamp {
    model: Model,
    name: String,
    started: Duration,
    /// The number of its open connection.
    link: Option<u64>,
    /// How often it has connected.
    connections: usize,
    next_attempt: Duration,
    failed_attempts: usize,
    pause: u64,
    last_heard: Duration,
    next_ping: Duration,
    next_reading: Duration,
    /// The readings that wait for a connection.
    unsent: usize,
    pub is_on: bool,
    /// Whether it still acknowledges commands, but no longer obeys them.
    is_deaf: bool,
    has_network_thread: bool,
    crashes_at: Duration,
    /// The last message for which it has sent PUBREC on this connection.
    received: Option<PacketId>,
    hang_ups: usize,
}

impl Lamp {
    /// `was_on` is the state of the process before.
    pub(super) fn start(model: Model, now: Duration, was_on: bool) -> Self {
        let id = if model.habit == Habit::RandomTopics {
            format!("-{}", now.as_millis())
        } else {
            String::new()
        };
        Self {
            model,
            name: format!("lamp{id}"),
            started: now,
            link: None,
            connections: 0,
            next_attempt: now,
            failed_attempts: 0,
            pause: model.library.first_pause,
            last_heard: now,
            next_ping: now,
            next_reading: now + model.period,
            unsent: 0,
            is_on: was_on && model.habit != Habit::ForgetsState,
            is_deaf: false,
            has_network_thread: true,
            crashes_at: Duration::MAX,
            received: None,
            hang_ups: 0,
        }
    }

    fn has(&self, habit: Habit) -> bool {
        self.model.habit == habit
    }

    /// Whether the lamp has this habit and has reconnected, which is when such a habit shows.
    fn has_after_reconnect(&self, habit: Habit) -> bool {
        self.has(habit) && self.connections > 1
    }

    fn is_starting(&self, habit: Habit, now: Duration) -> bool {
        self.has(habit) && now < self.started + Duration::from_secs(30)
    }

    fn has_state_as_will(&self) -> bool {
        self.has(Habit::WillIsOff) || self.has(Habit::WillStaysOff)
    }

    /// One tick of the main loop: connects or handles packets, and publishes what is due.
    pub(super) fn run(&mut self, network: &mut Network) -> Result<(), ()> {
        let now = network.now;
        match self.link {
            _ if now >= self.crashes_at => return Err(()),
            _ if !self.has_network_thread => network.output += "ERROR: no news\n",
            None if now >= self.next_attempt => self.connect(network)?,
            None => {}
            Some(_) if self.model.habit == Habit::NoLoop => return Ok(()),
            Some(_) if self.is_starting(Habit::BusyAtFirst, now) => {}
            Some(link) if network.is_silent() => {
                let silence = now.saturating_sub(self.last_heard).as_secs();
                if silence >= self.model.library.silence_limit && !self.has(Habit::NeverNotices) {
                    network.close(link);
                    self.lose_link(network)?;
                }
            }
            Some(link) => match network.receive(link) {
                Some(packets) => self.serve(network, packets)?,
                None => self.lose_link(network)?,
            },
        }
        self.measure(network);
        Ok(())
    }

    pub(super) fn has_finished(&self, now: Duration) -> bool {
        self.has(Habit::FinishesOrHangs)
            && self.link.is_some()
            && now >= self.started + Duration::from_secs(11)
    }

    /// Handles SIGTERM. Returns whether the process ends.
    pub(super) fn stop(&self, network: &mut Network) -> bool {
        if self.has(Habit::IgnoresSigterm) {
            return false;
        }
        if !self.has(Habit::LeavesSilently) {
            self.publish(network, "status", "offline", !self.has(Habit::FarewellNotRetained));
        }
        self.send(network, Packet::Disconnect(Notice::default()));
        true
    }

    fn lose_link(&mut self, network: &mut Network) -> Result<(), ()> {
        self.link = None;
        self.schedule_attempt(
            network.now,
            self.has(Habit::NeverReconnects) || self.has(Habit::FinishesOrHangs),
        );
        match self.model.habit {
            Habit::LogsErrors => {
                network.output += TRACEBACK;
                self.next_attempt = network.now + Duration::from_secs(40);
            }
            Habit::OnlineOnce => {
                let line = format!("[{:.2?}] ERROR: the broker has gone\n", network.now);
                network.output += &line;
            }
            Habit::LossEndsReadings => {
                network.output += "Exception in thread readings:\n";
                network.output += &TRACEBACK.replace("paho/mqtt/client", "threading");
                self.next_reading = Duration::MAX;
            }
            Habit::LossEndsThread => self.end_thread(network),
            Habit::RestartsThread => {
                self.end_thread(network);
                self.has_network_thread = true;
                self.next_attempt = network.now + Duration::from_secs(20);
            }
            _ => {}
        }
        self.failed_attempts = 0;
        if self.has(Habit::Crashes) { Err(()) } else { Ok(()) }
    }

    fn end_thread(&mut self, network: &mut Network) {
        network.output += "Exception in thread paho-mqtt-client-lamp:\n";
        network.output += TRACEBACK;
        self.has_network_thread = false;
    }

    fn schedule_attempt(&mut self, now: Duration, for_ever: bool) {
        self.next_attempt = if for_ever || self.has(Habit::EndsClient) {
            Duration::MAX
        } else {
            now + Duration::from_secs(self.pause)
        };
        self.pause = self.model.library.longest_pause.min(2 * self.pause);
    }

    fn connect(&mut self, network: &mut Network) -> Result<(), ()> {
        let is_clean = self.has(Habit::CleanSession);
        let will = if self.has_state_as_will() {
            self.message("state", "OFF", true)
        } else {
            self.message("status", "offline", !self.has(Habit::WillNotRetained))
        };
        let has_will =
            ![Habit::NoWill, Habit::OnlyAnnounces, Habit::Heartbeat].contains(&self.model.habit);
        let id = if self.has(Habit::RandomId) || self.has(Habit::IdInTopic) {
            self.started.as_millis()
        } else {
            0
        };
        let connect = Connect {
            client_id: ClientId::new(&format!("lamp-{id}")),
            keep_alive_s: self.model.library.keep_alive,
            clean_start: is_clean || self.has(Habit::AlwaysStartsClean),
            will: if has_will { Some(will.into()) } else { None },
            properties: Properties::of(&[Property::SessionExpiryInterval(
                if is_clean || self.has(Habit::NoExpiry) { 0 } else { 86_400 },
            )]),
            ..Connect::unknown(ProtocolLevel::V5)
        };
        let instant_retries = match self.model.habit {
            Habit::NoPause => 500,
            Habit::ShortPause => 2,
            Habit::QuickBackOff if self.failed_attempts == 0 => 30,
            _ => 0,
        };
        self.failed_attempts += 1;
        let mut result = network.dial(connect.clone());
        for _ in 0..instant_retries {
            if result.is_err() {
                result = network.dial(connect.clone());
            }
        }
        match result {
            Ok(link) => self.greet(network, link),
            Err(_) if self.has(Habit::NeedsBroker) && self.connections == 0 => return Err(()),
            Err(_) if self.has(Habit::CrashesWithoutBroker) => {
                network.output += TRACEBACK;
                return Err(());
            }
            Err(_) if self.has(Habit::ShortPause) => {}
            Err(is_refused) => {
                self.schedule_attempt(network.now, is_refused && self.has(Habit::GivesUpIfRefused));
            }
        }
        Ok(())
    }

    /// The connect callback: subscribes, and publishes the status and the state.
    fn greet(&mut self, network: &mut Network, link: u64) {
        self.link = Some(link);
        self.connections += 1;
        self.received = None;
        if self.has(Habit::TwoConnections)
            || self.has(Habit::SecondConnectionDies) && self.connections == 1
        {
            network
                .dial(Connect {
                    client_id: ClientId::new("second"),
                    ..Connect::unknown(ProtocolLevel::V5)
                })
                .expect("the broker is there");
        }
        let filter = match self.model.habit {
            Habit::Wildcard | Habit::DiesBehindWildcard | Habit::DiesOfTopic => "lamp/+",
            Habit::IdInTopic => &format!("lamp/{}/set", self.started.as_millis()),
            Habit::ReplacesSubscription if self.started.as_secs() < 3 => "lamp/register",
            Habit::ReplacesSubscription => "lamp/poweroff",
            Habit::SubscribesLater if self.connections > 1 => "lamp/poweroff",
            _ => "lamp/set",
        };
        let filter = Filter::parse(filter).expect("a filter");
        for _ in 0..self.times(Habit::AddsSubscriptions, Habit::SubscribesOnce) {
            self.send(
                network,
                Packet::Subscribe(Subscribe::new(
                    PacketId::MIN,
                    vec![(filter.clone(), self.model.habit.qos().into())],
                )),
            );
        }
        if self.has(Habit::ManyTopics) {
            for index in 0..120 {
                self.publish(network, &format!("{index}/config"), "{}", true);
            }
        }
        if !self.has_after_reconnect(Habit::OnlineOnce)
            && !self.has_after_reconnect(Habit::StatusWithReadings)
            && !self.has_state_as_will()
        {
            let unretained = [Habit::OnlineNotRetained, Habit::OnlyAnnounces, Habit::Heartbeat];
            self.publish(network, "status", "online", !unretained.contains(&self.model.habit));
        }
        if self.has_after_reconnect(Habit::QueuesOffline) {
            self.publish(network, "status", "offline", true);
        }
        if self.has(Habit::SecondStatus) {
            self.publish(network, "availability", "online", true);
        }
        self.is_on &= !self.has_after_reconnect(Habit::ResetsState);
        if !self.has_after_reconnect(Habit::StateOnce)
            && !self.has_after_reconnect(Habit::WillStaysOff)
        {
            self.publish_state(network);
        }
    }

    /// How often the lamp does something that it should do once. With the habit `adds`, it does it
    /// once for each connection so far. With `stops`, it no longer does it after a reconnect.
    fn times(&self, adds: Habit, stops: Habit) -> usize {
        if self.has(adds) { self.connections } else { (!self.has_after_reconnect(stops)).into() }
    }

    /// The network loop of a healthy connection: pings, and handles the messages that have arrived.
    fn serve(&mut self, network: &mut Network, packets: Vec<Packet>) -> Result<(), ()> {
        let Library { name, keep_alive, first_pause, .. } = self.model.library;
        self.last_heard = network.now;
        // paho Go goes on doubling its pause after a short connection.
        if name != "paho Go" || network.now > self.next_attempt + Duration::from_mins(1) {
            self.pause = first_pause;
        }
        if keep_alive > 0 && network.now >= self.next_ping {
            self.next_ping = network.now + Duration::from_secs(keep_alive.into());
            self.send(network, Packet::PingReq);
        }
        for packet in packets {
            if let Packet::Publish(publish) = packet {
                self.handle(network, &publish)?;
                if self.has(Habit::LeavesAfterEachMessage) {
                    self.send(network, Packet::Disconnect(Notice::default()));
                }
            } else if let Packet::PubRel(ack) = packet {
                self.release(network, ack.id)?;
            }
        }
        Ok(())
    }

    /// Handles a PUBREL.
    fn release(&mut self, network: &mut Network, id: PacketId) -> Result<(), ()> {
        let is_known = self.received == Some(id);
        let hangs_up =
            self.has(Habit::HangsUpAtPubrel) || self.has(Habit::HangsUpTwice) && self.hang_ups < 2;
        match (self.model.habit, self.link) {
            (Habit::DiesOfPubrel, _) if !is_known => return Err(()),
            (Habit::IgnoresPubrel, _) if !is_known => {}
            (Habit::HangsUpWithoutPause, Some(link)) if !is_known => {
                network.close(link);
                self.connect(network)?;
            }
            (_, Some(link)) if !is_known && hangs_up => {
                self.hang_ups += 1;
                network.close(link);
            }
            _ => self.send(network, Packet::PubComp(id.into())),
        }
        Ok(())
    }

    /// The message callback.
    fn handle(&mut self, network: &mut Network, publish: &Publish) -> Result<(), ()> {
        let payload = &publish.payload[..];
        let properties = || publish.properties.iter();
        let is_request =
            properties().any(|property| matches!(property, Property::ResponseTopic(_)));
        match self.model.habit {
            _ if publish.topic.as_str() == "lamp/poweroff" => return Err(()),
            Habit::DiesOfTopic if publish.topic.as_str() == "lamp/test" => return Err(()),
            _ if publish.topic.as_str() != "lamp/set" => {}
            Habit::DiesBehindWildcard if payload.is_empty() => return Err(()),
            Habit::DiesOfBrokenRequest if is_request && payload == b"{\"" => return Err(()),
            Habit::NeedsCorrelationData
                if is_request
                    && !properties()
                        .any(|property| matches!(property, Property::CorrelationData(_))) =>
            {
                return Err(());
            }
            Habit::LogsErrors if payload != b"ON" => network.output += TRACEBACK,
            Habit::PayloadEndsThread if payload != b"ON" => {
                self.end_thread(network);
                return Ok(());
            }
            Habit::RegularStateGoesDeaf => self.is_deaf = self.connections > 1,
            Habit::AnswerResetsTimer if payload == b"ON" => {
                self.next_reading = network.now + self.model.period;
            }
            Habit::DiesLater if str::from_utf8(payload).is_err() => {
                self.crashes_at = self.crashes_at.min(network.now + Duration::from_secs(1));
            }
            Habit::NeedsUtf8 if str::from_utf8(payload).is_err() => return Err(()),
            Habit::NeedsObject if payload.starts_with(b"[") => return Err(()),
            Habit::DiesOfRequest if publish.properties != Properties::default() => return Err(()),
            Habit::SmallBuffer if payload.len() > 10_240 => return Err(()),
            Habit::HandlerDies => self.is_deaf |= payload == b"null",
            _ => {}
        }
        // Behind a wildcard, it also receives its own messages, which have QoS 0.
        let Some(id) = publish.packet_id else { return Ok(()) };
        if publish.qos == QoS::ExactlyOnce {
            self.received = Some(id);
            self.send(network, Packet::PubRec(id.into()));
        } else {
            self.send(network, Packet::PubAck(id.into()));
        }
        if payload == b"ON" && !self.is_deaf && !self.is_starting(Habit::DeafAtFirst, network.now) {
            self.is_on = true;
            (0..self.times(Habit::AddsHandlers, Habit::AnswersOnOldConnection))
                .for_each(|_| self.publish_state(network));
        }
        Ok(())
    }

    /// Publishes the readings that are due, and the events of some habits.
    fn measure(&mut self, network: &mut Network) {
        if network.now >= self.next_reading {
            self.next_reading += self.model.period;
            self.unsent += 1;
        }
        if self.link.is_some() && !network.is_silent()
            || self.has(Habit::DropsReadings)
            || self.has(Habit::StatusWithReadings)
        {
            let topic =
                if self.has_after_reconnect(Habit::ChangesTopic) { "None" } else { "temperature" };
            for _ in 0..std::mem::take(&mut self.unsent)
                * self.times(Habit::AddsTimers, Habit::StopsPublishing)
            {
                match self.model.habit {
                    Habit::RegularState
                    | Habit::AnswerResetsTimer
                    | Habit::RegularStateGoesDeaf => self.publish_state(network),
                    Habit::StatusWithReadings => self.publish(network, "status", "online", true),
                    Habit::Heartbeat => self.publish(network, "status", "online", false),
                    _ => self.publish(network, topic, "21", false),
                }
            }
        }
        let age = network.now.saturating_sub(self.started);
        let is_due = match self.model.habit {
            Habit::StartUpTopic => age.as_secs() < 9,
            Habit::IrregularTopic => [2, 3, 11, 30, 32, 58, 140].contains(&age.as_secs()),
            _ => false,
        };
        // A tick lasts 250 ms, so events are published in the first tick of a second.
        if self.has(Habit::EventsDie) && self.connections == 1 && age.subsec_millis() < 250 {
            self.publish(network, &format!("events/{}", network.now.as_secs()), "1", false);
        }
        if is_due && age.subsec_millis() < 250 {
            self.publish(network, "event", "1", false);
        }
    }

    fn publish_state(&self, network: &mut Network) {
        self.publish(network, "state", if self.is_on { "ON" } else { "OFF" }, true);
    }

    fn message(&self, level: &str, payload: &'static str, retain: bool) -> Message {
        Message::new(
            Topic::parse(&format!("{}/{level}", self.name)).expect("a topic"),
            payload,
            QoS::AtMostOnce,
            retain,
        )
    }

    fn publish(&self, network: &mut Network, level: &str, payload: &'static str, retain: bool) {
        self.send(
            network,
            Packet::Publish(Publish::of(&self.message(level, payload, retain), None)),
        );
    }

    fn send(&self, network: &mut Network, packet: Packet) {
        if let Some(link) = self.link {
            network.send(link, packet);
        }
    }
}
