//! Decides which entries of the trace have a row in the *Packets* tab. This file draws nothing.
//!
//! The user sets switches and types words. For example, `PUBLISH sensors/# -board2` keeps the
//! PUBLISH packets on these topics that `board2` has neither sent nor received.

use std::collections::BTreeSet;

use twinboard_execution::trace::{Endpoint, Event, PacketEvent};
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::{Filter, Packet};
use twinboard_messaging::{broker, standby};

use super::wording::standby_label;

/// What the user wants to see.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a switch of its own")]
pub(crate) struct RowFilter {
    words: Vec<Word>,
    /// Whether each packet has a row. Otherwise they [share rows](super::folds).
    pub each_packet: bool,
    /// The first packets of the rows that are unfolded.
    pub unfolded: BTreeSet<u64>,
    /// The columns between which hops may share a row; none if the rows are only text.
    pub columns: Vec<Endpoint>,
    /// Whether pings, `$SYS` messages, and the log lines of other brokers are shown.
    pub background: bool,
    /// Whether the commits of brokers are marked.
    pub commits: bool,
    /// Whether an HTTP request is shown as the MQTT packets that carry it.
    pub mqtt_of_http: bool,
}

/// One word of the typed filter.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Word {
    text: String,
    /// The word as a topic filter, if it has wildcards and is valid.
    topics: Option<Filter>,
    /// Whether rows with this word are hidden.
    is_excluded: bool,
}

impl RowFilter {
    /// Lets everything have a row that is not folded into a message.
    pub(crate) fn show_all_kinds(&mut self) {
        self.words.clear();
        self.background = true;
        self.mqtt_of_http = true;
    }

    /// Sets the words that a row must have. A word with a minus sign before it must be absent.
    pub(crate) fn set_words(&mut self, text: &str) {
        let words = text.split_whitespace().map(|word| {
            let is_excluded = word.starts_with('-');
            let text = word.strip_prefix('-').unwrap_or(word);
            let has_wildcards = text.contains(['#', '+']);
            let topics = if has_wildcards { Filter::parse(text).ok() } else { None };
            Word { text: text.to_owned(), topics, is_excluded }
        });
        self.words = words.filter(|word| !word.text.is_empty()).collect();
    }

    /// Whether an entry has a row.
    pub(crate) fn matches(&self, event: &Event) -> bool {
        let is_shown = match event {
            // Commits are marks between the rows, and a release shows in the packet that follows.
            Event::Program { .. }
            | Event::Cable { command: CableCommand::Release { .. }, .. }
            | Event::Bridges(_)
            | Event::SameBrokers(_)
            | Event::AccessLists(_)
            | Event::Fact(_)
            | Event::Broker { event: broker::Event::Committed { .. }, .. } => return false,
            Event::Missed { .. } | Event::Fresh | Event::Note(_) => return true,
            // Commands explain what happens to the packets after them.
            event if event.is_command() => return true,
            Event::Packet(packet) => !packet.outcome.arrived() || self.shows_kind(packet),
            Event::EngineSays { .. } => self.background || !self.words.is_empty(),
            Event::Broker { event, .. } => !is_visible_in_packets(event),
            _ => true,
        };
        is_shown && self.has_words(event)
    }

    /// Whether the event has all wanted words, and none of the excluded ones.
    pub(crate) fn has_words(&self, event: &Event) -> bool {
        self.words.iter().all(|word| word.is_in(event) != word.is_excluded)
    }

    fn shows_kind(&self, packet: &PacketEvent) -> bool {
        let is_ping = packet.packet().is_some_and(|packet| packet.kind().is_ping());
        let is_about_broker = packet.topic().is_some_and(|it| it.as_str().starts_with("$SYS/"));
        let is_standby_routine =
            !self.each_packet && packet.publish().is_some_and(standby::is_routine);
        let needs_word = is_about_broker || is_standby_routine;
        self.background || !(is_ping || needs_word && self.words.is_empty())
    }
}

/// Whether the packets beside the event say the same.
fn is_visible_in_packets(event: &broker::Event) -> bool {
    use broker::Event as E;
    match event {
        E::Connected { .. }
        | E::Disconnected { .. }
        | E::Published { .. }
        | E::TakenOut { .. }
        | E::Queued { .. }
        | E::Sent { .. }
        | E::Delivered { .. }
        | E::Subscribed { .. }
        | E::Unsubscribed { .. }
        | E::BridgeDials { .. }
        | E::BridgeUp { .. }
        | E::BridgeDown { .. } => true,
        E::Refused { .. }
        | E::SessionExpired { .. }
        | E::SessionMoved { .. }
        | E::SessionUnreachable { .. }
        | E::SessionLost { .. }
        | E::NodeQueueLost { .. }
        | E::Dropped { .. }
        | E::Outdated { .. }
        | E::TooSlow { .. }
        | E::Committed { .. }
        | E::RemoteForgot { .. }
        | E::SubscriptionRefused { .. }
        | E::StoreFails { .. }
        | E::StoreWorks
        | E::Standby { .. } => false,
    }
}

impl Word {
    /// Whether the word is part of a node's name, the kind of packet, the topic or a standby's label.
    fn is_in(&self, event: &Event) -> bool {
        let Event::Packet(packet) = event else {
            return contains(&event.describe(), &self.text);
        };
        let kind = packet.packet().map_or("", Packet::name);
        let names = [packet.sender().name(), packet.receiver().name(), kind];
        names.iter().any(|name| contains(name, &self.text))
            || self.is_in_topics(packet)
            || standby_label(packet).is_some_and(|label| contains(&label, &self.text))
    }

    fn is_in_topics(&self, packet: &PacketEvent) -> bool {
        let is_in = |filter: &Filter| contains(filter.as_str(), &self.text);
        match (packet.topic(), packet.packet()) {
            (Some(topic), _) => {
                contains(topic.as_str(), &self.text)
                    || self.topics.as_ref().is_some_and(|filter| filter.matches(topic))
            }
            (None, Some(Packet::Subscribe(packet))) => {
                packet.filters.iter().any(|(filter, _)| is_in(filter))
            }
            (None, Some(Packet::Unsubscribe(packet))) => packet.filters.iter().any(is_in),
            _ => false,
        }
    }
}

/// Whether `text` contains `word`, in upper or lower case. It allocates nothing, because a new
/// filter reads the whole log.
fn contains(text: &str, word: &str) -> bool {
    let mut parts = text.as_bytes().windows(word.len());
    parts.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
}
