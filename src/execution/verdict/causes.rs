//! The *causes* of a run: the reasons why something does not work as its owner expects, whether or
//! not a promise of MQTT is broken. An example is "two clients have the same id".
//!
//! The ledger and `clients` find the causes. [`Causes`] counts them for each session, and turns
//! each into a [`Diagnosis`]: a sentence for the user, with its fix.

use std::collections::BTreeMap;
use std::fmt;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::reasons::Refusal;
use twinboard_messaging::mqtt::{Filter, Reason, Topic};
use twinboard_messaging::text::counted;

use super::ledger::Message;
use super::tracker::SessionKey;
use crate::trace::Endpoint;

/// For how many sessions one cause is kept. More would not help the reader.
const MAX_CAUSES: usize = 20;
/// How many different refusals of one kind are described for a session. Further ones are counted.
const MAX_REASONS: usize = 5;
/// Fewer takeovers are not reported: a client that has not noticed the end of its connection takes
/// it over once.
pub(super) const MIN_TAKEOVERS: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A broker has ended by itself.
    Crashed,
    /// Both machines of a broker with a standby serve clients, or have done so.
    SplitBrain,
    /// A machine of a broker with a standby has served clients without the other's newest state.
    Diverged,
    /// A machine of a broker with a standby has refused clients while it waited for the other one.
    WaitsForPartner,
    /// A step has given a broker an empty disk.
    DiskErased,
    /// A broker without persistence has ended.
    InMemory,
    /// A broker has discarded its queue for another node of its cluster.
    NodeRemoved,
    /// A node has discarded the queue of a client that has got a new session at another node.
    NotHandedOver,
    /// A broker has discarded messages that were queued before the run.
    StoredQueue,
    /// A standby has held messages of text clients, and has not taken over.
    LinesDropped,
    /// A rumqttd without a journal has ended.
    NoDisk,
    /// A connection of rumqttd has ended in the middle of a handshake of QoS 2.
    CutHandshake,
    Rumqttd(RumqttdLimit),
    /// The disk of a broker was full, or could not be written for another reason.
    StoreFails,
    /// A broker has refused the CONNECT of a client.
    Refused,
    SubscriptionRefused,
    /// Two clients have the same client id, and take the session from each other.
    SameId,
    /// The same, where one is a built-in program and the other a client of the user.
    IdOfBuiltIn,
    /// A client has connected again without closing its last connection.
    LeftOpen,
    /// A broker has disconnected a client that was silent for longer than its keep-alive.
    KeepAlive,
    /// A broker has ended a connection for another reason.
    Disconnected,
    /// The connection of a built-in program or a bridge ends in the same way each time.
    ClosedAgain,
    /// A client receives messages, but does not acknowledge them.
    Unacknowledged,
    /// A client is connected, but its will message is still retained.
    StaleWill,
    /// A program has come back with another client id, and has left a persistent session behind.
    AbandonedSession,
    /// An MQTT 5 client wants to resume its session, but sets no Session Expiry Interval.
    NoExpiry,
    /// A client has got a new session, and has not subscribed again.
    NoSubscribe,
    /// A client was offline, and its own subscription has QoS 0.
    Qos0Subscription,
    /// A subscriber was offline, and this client has published with QoS 0.
    Qos0Message,
    /// A client was offline, and had no session in which messages are queued.
    CleanSession,
    /// A publisher has not finished a QoS 2 handshake.
    NoPubrel,
    /// A publisher has repeated a PUBLISH where it had to repeat the PUBREL.
    PublishAfterPubrel,
    /// A subscriber closes its connection each time that its broker repeats a PUBREL.
    HangsUpAtPubrel,
    /// A client has received a message twice, because its filters overlap.
    Overlap,
    /// A client has received a command again, because that is retained.
    RetainedCommand,
    /// Some retained messages have not come, and no packet shows why.
    RetainedMissing,
    /// Retained messages have not come, because a broker without persistence has restarted.
    NoPersistence,
    /// A packet or a message exceeds a size limit of the broker or of its receiver.
    TooLarge,
    /// The same for a packet of a built-in program or a bridge, which the user cannot change.
    PacketLimit,
    /// A built-in program could not use a message.
    Ignored,
    /// A built-in program has ended before it processed the messages that it had received.
    Unprocessed,
    /// A client has replaced its retained state with its defaults at its start.
    Defaults,
    /// A client has restored its state from a topic with an older copy of it.
    OldCopy,
    Dropped(DropReason),
    /// A bridge has brought back a message that it had sent.
    Echo,
    /// A bridge has renamed the topic of a message, whose payload still contains an old topic.
    OldName,
}

/// The other limits that a run can meet if its broker is rumqttd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RumqttdLimit {
    /// It does not accept a client's CONNECT.
    Connect,
    /// It has closed a connection at a PUBLISH.
    Publish,
    /// It has not sent a client all its retained messages.
    Retained,
    /// A takeover has published the will of the new connection.
    TakeoverWill,
    /// Its own messages have kept a silent client connected.
    KeepAlive,
    /// A subscriber is further behind than its log reaches.
    Backlog,
    /// An empty message without the retain flag has deleted the retained one.
    EmptyMessage,
    /// It has used a packet id again too early.
    PacketId,
    /// It has sent a wrong DUP flag.
    DupFlag,
    /// A second SUBSCRIBE has not changed the QoS.
    FirstQos,
    /// It has ignored an UNSUBSCRIBE in a resumed session.
    Unsubscribe,
    /// A relay has dropped a message that rumqttd does not take.
    RelayMessage,
    /// A relay may not have got all retained messages.
    RelayRetained,
    /// It has not answered an UNSUBSCRIBE exactly once.
    UnsubscribeAnswers,
    /// It may lose or repeat the messages of a shared subscription.
    Group,
    /// It has sent a message of a shared subscription again.
    GroupRepeat,
    /// A relay has subscribed anew, which may have brought back old retained messages.
    RelayRenewed,
}

impl RumqttdLimit {
    /// Whether it concerns only one client, and not the messages of others.
    fn is_of_client(self) -> bool {
        matches!(self, Self::Connect | Self::Publish | Self::Retained | Self::TakeoverWill)
    }
}

/// A cause in words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    pub cause: Cause,
    /// The client that it is about.
    pub session: SessionKey,
    pub what: String,
    pub fix: Option<&'static str>,
    /// Whether it is over: the takeovers have ended, or only an earlier process of a program has
    /// caused it, which the user may have corrected since.
    pub is_outdated: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Causes {
    /// Only refusals have more than one item, one for each reason.
    found: BTreeMap<(Cause, SessionKey), Vec<Occurrences>>,
    /// Why the store of each broker has last failed.
    store_failures: BTreeMap<Endpoint, String>,
    /// The program that has first ignored a message of each client.
    first_to_ignore: BTreeMap<SessionKey, NodeName>,
    /// The causes that were counted in a list that had reached its limit.
    undercounted: Vec<Cause>,
}

/// How often a cause has happened to a session.
#[derive(Debug, Clone)]
struct Occurrences {
    count: u64,
    /// The sentence of the first time.
    what: String,
    is_outdated: bool,
}

impl Causes {
    /// Counts that a cause has happened to a session. `what` describes that in a sentence without
    /// its full stop. Except for refusals, it is called only the first time.
    pub(super) fn add(
        &mut self,
        cause: Cause,
        session: &SessionKey,
        what: impl FnOnce() -> String,
    ) {
        let key = (cause, session.clone());
        if !self.found.contains_key(&key)
            && self.found.keys().filter(|(other, _)| *other == cause).count() >= MAX_CAUSES
        {
            return;
        }
        let found = self.found.entry(key).or_default();
        let mut index = 0;
        if found.is_empty() || cause.is_refusal() {
            let mut what = what();
            let equal = found.iter().position(|earlier| earlier.what == what);
            index = equal.unwrap_or(found.len().min(MAX_REASONS));
            if index == found.len() {
                if index == MAX_REASONS {
                    what = format!("other refusals of this kind, such as: {what}");
                }
                found.push(Occurrences { count: 0, what, is_outdated: false });
            }
        }
        found[index].count += 1;
        found[index].is_outdated = false;
    }

    /// Notes that a cause may have happened more often than it was added.
    pub(super) fn note_undercounted(&mut self, cause: Cause) {
        self.undercounted.push(cause);
    }

    /// Notes that a program has ignored a client's message. The text names one program, so the
    /// others that ignore the same messages do not add to its count.
    pub(super) fn add_ignored(
        &mut self,
        program: &NodeName,
        session: &SessionKey,
        what: impl FnOnce() -> String,
    ) {
        let key = (Cause::Ignored, session.clone());
        if let Some(found) = self.found.get_mut(&key).and_then(|found| found.first_mut())
            && self.first_to_ignore.get(session) != Some(program)
        {
            found.is_outdated = false;
            return;
        }
        self.add(Cause::Ignored, session, what);
        if self.found.contains_key(&key) {
            self.first_to_ignore.insert(session.clone(), program.clone());
        }
    }

    /// Marks some causes as outdated, until they happen again.
    pub(super) fn outdate(&mut self, is_over: impl Fn(Cause, &SessionKey) -> bool) {
        let over = self.found.iter_mut().filter(|((cause, session), _)| is_over(*cause, session));
        for found in over.flat_map(|(_, found)| found) {
            found.is_outdated = true;
        }
    }

    /// Moves the causes of a client that has come back with another client id.
    pub(super) fn rename(&mut self, old: &SessionKey, new: &SessionKey) {
        if old != new {
            let moved: Vec<_> =
                self.found.extract_if(.., |(_, session), _| session == old).collect();
            self.found
                .extend(moved.into_iter().map(|((cause, _), found)| ((cause, new.clone()), found)));
        }
    }

    /// The words for a reason that `broker` has given. A broker tells its clients only that its
    /// store fails, but the user wants to know why.
    pub(super) fn explain(&self, broker: &Endpoint, reason: &str) -> String {
        let is_of_store =
            reason == Refusal::StoreFails.text() || reason == DropReason::Store.to_string();
        match self.store_failures.get(broker) {
            Some(why) if is_of_store => why.clone(),
            _ => reason.to_owned(),
        }
    }

    pub(super) fn refused(&mut self, session: &SessionKey, reason: &dyn fmt::Display) {
        let SessionKey { broker, client } = session;
        let reason = self.explain(broker, &reason.to_string());
        let client =
            if client.as_str().is_empty() { "a client without an id" } else { client.as_str() };
        self.add(Cause::Refused, session, || format!("{broker} refuses {client}: {reason}"));
    }

    pub(super) fn subscription_refused(
        &mut self,
        session: &SessionKey,
        filter: &Filter,
        reason: &dyn fmt::Display,
    ) {
        let SessionKey { broker, client } = session;
        self.add(Cause::SubscriptionRefused, session, || {
            format!("`{broker}` refused the subscription of `{client}` to {filter}: {reason}")
        });
    }

    /// A broker that does not report its reasons has answered a PUBLISH with an error.
    pub(super) fn message_refused(&mut self, message: &Message, reason: Reason) {
        let Message { broker, topic, publisher, .. } = message;
        let client = &publisher.client;
        let session = SessionKey { broker: broker.clone(), client: client.clone() };
        self.add(Cause::Dropped(DropReason::Refused), &session, || {
            format!("`{broker}` refused a message on {topic} from `{client}`: {reason}")
        });
    }

    /// A broker has discarded this many messages that were queued for a session before the run.
    pub(super) fn stored_queue_discarded(&mut self, session: &SessionKey, count: usize) {
        let SessionKey { broker, client } = session;
        if count > 0 {
            self.add(Cause::StoredQueue, session, || {
                format!(
                    "`{broker}` discarded {} that it had queued for `{client}` before this start, \
                     because that session has ended",
                    counted(count, "message")
                )
            });
        }
    }

    /// A broker accepts no new messages, because it cannot save them.
    pub(super) fn store_fails(&mut self, broker: &Endpoint, why: &str) {
        self.store_failures.insert(broker.clone(), why.to_owned());
        self.add(Cause::StoreFails, &SessionKey::of_whole_broker(broker), || {
            format!("`{broker}` could not save new messages: {why}")
        });
    }

    /// Forgets the earlier refusals of a client that has connected now.
    pub(super) fn connected(&mut self, session: &SessionKey) {
        for refusal in [Cause::Refused, Cause::Rumqttd(RumqttdLimit::Connect)] {
            self.found.remove(&(refusal, session.clone()));
        }
    }

    /// A broker has not accepted a message of this session.
    pub(super) fn dropped(&mut self, session: &SessionKey, topic: &Topic, reason: DropReason) {
        let SessionKey { broker, client } = session;
        let dropped = || format!("{broker} dropped a message on {topic} from {client}");
        if reason == DropReason::TooLarge {
            let what = || format!("{}: it is too large for `message_size_limit`", dropped());
            self.add(Cause::TooLarge, session, what);
        } else {
            let why = self.explain(broker, &reason.to_string());
            self.add(Cause::Dropped(reason), session, || format!("{}: {why}", dropped()));
        }
    }

    /// Looks for an old topic in a message that a bridge has renamed. Announcements of devices have
    /// such texts.
    pub(super) fn bridged(
        &mut self,
        session: &SessionKey,
        old: &Topic,
        new: &Topic,
        payload: &[u8],
    ) {
        let Some(level) = old.levels().next() else { return };
        if new.levels().next() == Some(level) {
            return;
        }
        // A quoted text counts as an old topic if it is short, and begins with the old first level.
        let mut texts = std::str::from_utf8(payload).unwrap_or_default().split('"');
        if let Some(named) = texts.find(|text| {
            text.len() < 200 && text.strip_prefix(level).is_some_and(|rest| rest.starts_with('/'))
        }) {
            self.add(Cause::OldName, session, || {
                let broker = &session.broker;
                format!(
                    "at `{broker}`, {old} arrives as {new}, but its payload still contains the \
                     topic `{named}`"
                )
            });
        }
    }

    pub(super) fn into_diagnoses(self) -> Vec<Diagnosis> {
        let mut diagnoses = Vec::new();
        for ((cause, session), found) in self.found {
            for Occurrences { count, what, is_outdated } in found {
                if count < cause.min_count() {
                    continue;
                }
                let bound = if self.undercounted.contains(&cause) { "at least " } else { "" };
                let what = if count == 1 { what } else { format!("{bound}{count} times: {what}") };
                let session = session.clone();
                diagnoses.push(Diagnosis { cause, session, what, fix: cause.fix(), is_outdated });
            }
        }
        diagnoses
    }
}

impl Cause {
    /// Whether its sentence says what a broker has refused, and why. Only equal ones are merged.
    fn is_refusal(self) -> bool {
        use RumqttdLimit::{Connect, Publish, RelayMessage};
        matches!(
            self,
            Self::Refused
                | Self::SubscriptionRefused
                | Self::Disconnected
                | Self::ClosedAgain
                | Self::TooLarge
                | Self::PacketLimit
                | Self::StoreFails
                | Self::Dropped(_)
                | Self::Rumqttd(Connect | Publish | RelayMessage)
        )
    }

    /// Whether it says why a built-in program or a bridge gets no lasting connection.
    pub(crate) fn keeps_out(self) -> bool {
        matches!(
            self,
            Self::Refused
                | Self::ClosedAgain
                | Self::PacketLimit
                | Self::Rumqttd(RumqttdLimit::Connect)
        )
    }

    /// Whether it says that two clients have one client id.
    pub(crate) fn is_twin(self) -> bool {
        matches!(self, Self::SameId | Self::IdOfBuiltIn)
    }

    /// How often it must happen to be reported.
    fn min_count(self) -> u64 {
        match self {
            Self::SameId | Self::IdOfBuiltIn | Self::LeftOpen => MIN_TAKEOVERS,
            Self::ClosedAgain => 2,
            _ => 1,
        }
    }

    /// Whether the fix is in a client, and not in a config file.
    pub(crate) fn is_client_mistake(self) -> bool {
        if let Self::Rumqttd(limit) = self {
            return limit.is_of_client();
        }
        !matches!(
            self,
            Self::Crashed
                | Self::SplitBrain
                | Self::Diverged
                | Self::DiskErased
                | Self::InMemory
                | Self::NodeRemoved
                | Self::NotHandedOver
                | Self::StoredQueue
                | Self::WaitsForPartner
                | Self::ClosedAgain
                | Self::PacketLimit
                | Self::LinesDropped
                | Self::NoDisk
                | Self::CutHandshake
                | Self::StoreFails
                | Self::Refused
                | Self::SubscriptionRefused
                | Self::LeftOpen
                | Self::Dropped(_)
                | Self::Unprocessed
                | Self::Echo
                | Self::OldName
        )
    }

    /// Whether it explains a loss, a duplicate or a wrong state anywhere in the system.
    pub fn is_of_broker(self) -> bool {
        if let Self::Rumqttd(limit) = self {
            return !limit.is_of_client();
        }
        matches!(
            self,
            Self::Crashed
                | Self::SplitBrain
                | Self::Diverged
                | Self::DiskErased
                | Self::InMemory
                | Self::NodeRemoved
                | Self::NotHandedOver
                | Self::NoDisk
                | Self::CutHandshake
        )
    }

    #[expect(clippy::too_many_lines, reason = "it is a table with one text for each cause")]
    pub(crate) fn fix(self) -> Option<&'static str> {
        Some(match self {
            Self::SplitBrain | Self::Diverged => {
                "write `without_standby refuse` in both config files; the primary then refuses \
                 clients while its standby is away"
            }
            Self::LinesDropped => {
                "let the publisher wait for each ACK, and go back to the primary when the standby \
                 answers ERROR"
            }
            Self::Rumqttd(RumqttdLimit::Connect | RumqttdLimit::Publish) => {
                "change that in the client, or use the engine native or mosquitto"
            }
            Self::Rumqttd(
                RumqttdLimit::Unsubscribe
                | RumqttdLimit::UnsubscribeAnswers
                | RumqttdLimit::Group
                | RumqttdLimit::GroupRepeat,
            ) => "write `persistence true` for Twinboard's journal, or use another engine",
            Self::Rumqttd(RumqttdLimit::RelayRenewed) => {
                "publish the present values again, or give each direction its own topics"
            }
            Self::Rumqttd(_) => "use the engine native or mosquitto",
            Self::CutHandshake => {
                "use the engine native or mosquitto, or let Twinboard's journal do rumqttd's \
                 handshakes, with `persistence true`"
            }
            Self::StoreFails => "give the broker a disk that has free space and can be written",
            Self::InMemory | Self::NoDisk => "write `persistence true` in its config file",
            Self::NotHandedOver => "let the client reconnect to the same node while that is away",
            Self::SameId => "give each client an id of its own",
            Self::IdOfBuiltIn => {
                "stop the built-in program if yours takes its place, or else give yours another id"
            }
            Self::KeepAlive => {
                "keep the library's network loop running, and do slow work outside of its \
                 callbacks; send DISCONNECT before a sleep"
            }
            Self::Unacknowledged => {
                "keep the library's network loop running, and do slow work outside of its callbacks"
            }
            Self::StaleWill => {
                "after each connection, publish the status on the topic of the will, with the \
                 retain flag"
            }
            Self::AbandonedSession => "use the same client id at each start, or a clean session",
            Self::CleanSession => {
                "if it needs them, give it a persistent session, which queues messages of QoS 1 and 2 \
                 for its client id"
            }
            Self::NoPersistence => {
                "write `persistence true` in the broker's config file, or publish the state again \
                 after each connection"
            }
            Self::NoExpiry => "set a Session Expiry Interval in its CONNECT",
            Self::NoSubscribe => {
                "subscribe after each connection: in the library's connect callback (in paho: \
                 `on_connect`), or after each call of `connect`"
            }
            Self::Qos0Subscription => "subscribe with QoS 1, because a broker need not keep QoS 0",
            Self::Qos0Message => {
                "publish with QoS 1, because a broker need not keep QoS 0; if the library \
                 cannot, as PubSubClient, retain the message"
            }
            Self::NoPubrel => {
                "keep the library's network loop running until each message is complete"
            }
            Self::PublishAfterPubrel => {
                "give each message an id by which its subscribers recognize a repeat; paho for \
                 Python repeats in this way after a failed attempt to reconnect"
            }
            Self::HangsUpAtPubrel => {
                "answer every PUBREL with PUBCOMP, also if its packet id is unknown [MQTT-4.3.3]; \
                 rumqttc 0.25 forgets the ids, so register them again after each connection, as \
                 `card2_monitor` in Twinboard's src/examples does"
            }
            Self::Overlap => "use filters that do not overlap, or keep only the wider one",
            Self::RetainedCommand => {
                "publish commands without the retain flag, and delete this one with an empty \
                 retained message"
            }
            Self::TooLarge => "send smaller messages, or raise the limit",
            Self::PacketLimit => "raise `max_packet_size` in that broker's config file",
            Self::Ignored => {
                "change the payload, or the sensor's `key`, `values` or `range` in scenario.toml, \
                 so that they fit"
            }
            Self::Defaults => "after subscribing, wait for the retained state before you publish",
            Self::OldCopy => "restore from the topic on which the client itself publishes",
            Self::Dropped(DropReason::InFlight) => "for a bridge, see `twinboard check --losses`",
            Self::Echo => {
                "write `try_private true`, or use rules that do not match the same topics in both \
                 directions"
            }
            Self::Crashed
            | Self::DiskErased
            | Self::Refused
            | Self::SubscriptionRefused
            | Self::LeftOpen
            | Self::Disconnected
            | Self::ClosedAgain
            | Self::NodeRemoved
            | Self::StoredQueue
            | Self::Dropped(_)
            | Self::WaitsForPartner
            | Self::Unprocessed
            | Self::RetainedMissing
            | Self::OldName => return None,
        })
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.fix.map_or(Ok(()), |fix| write!(f, ". Fix: {fix}"))
    }
}
