//! The scenes of what brokers do with messages: they retain, queue or drop them, or find no receiver.

use super::{Content, Teller};
use crate::broker::event::{DropReason, WaitReason};
use crate::broker::reasons::Ending;
use crate::broker::{Event as BrokerEvent, MessageId};
use crate::cable::CableCommand;
use crate::mqtt::packet::Publish;
use crate::mqtt::{self, QoS, Topic};
use crate::run::story::readers::{self, Reader, broker_title, title};
use crate::run::story::scene::Detail;
use crate::run::story::scene::{Caption, Stop, Tone};
use crate::system::{HostName, NodeName};
use crate::trace::PacketEvent;

/// A message that has come to a broker.
struct Arrival<'a> {
    board: &'a HostName,
    content: &'a Content,
    /// The name of the program or bridge that brought it.
    publisher: &'a str,
    qos: QoS,
    retain: bool,
    /// Its number there; none if the broker reports no events.
    number: Option<MessageId>,
}

impl<'a> Teller<'a> {
    /// For a broker that reports no events, its packets and the config files say what becomes of a message.
    pub(super) fn infer_arrival(&mut self, event: &PacketEvent, publish: &Publish, topic: &Topic) {
        let (end, cable) = (self.end, event.connection.cable.as_str());
        let is_receiver = |name| event.receiver().as_board() == Some(name);
        let Some((host, _)) =
            end.brokers().find(|(host, own)| !own.reports_status && is_receiver(&host.name))
        else {
            return;
        };
        let broker =
            end.system.find(&NodeName::new(host.name.as_str())).and_then(|node| node.as_broker());
        let own = broker
            .into_iter()
            .flat_map(|broker| &broker.settings.bridges)
            .find(|own| own.name == cable);
        let renamed = own.and_then(|bridge| bridge.rules.rename(mqtt::Direction::In, topic));
        let content = &(renamed.unwrap_or_else(|| topic.clone()), publish.payload.clone());
        let (qos, retain) = (publish.qos, publish.retain);
        self.arrival(&Arrival {
            board: &host.name,
            content,
            publisher: cable,
            qos,
            retain,
            number: None,
        });
    }

    pub(super) fn broker(&mut self, board: &'a HostName, event: &'a BrokerEvent) {
        let is_it =
            |reader: &&Reader| reader.broker == *board && Some(&reader.id) == event.client();
        // Of two with the same id, the one that has connected last.
        let reader = self
            .readers
            .iter()
            .filter(is_it)
            .max_by_key(|reader| self.known.connected.get(&*reader.name));
        let name =
            reader.map(|reader| reader.name.clone()).or(event.client().map(ToString::to_string));
        let (name, end) = (name.unwrap_or_default(), self.end);
        let (caption, number) = match event {
            BrokerEvent::Published { message, topic, packet, retain, qos, .. } => {
                let payload = match packet {
                    Some(packet) => {
                        self.known.payloads.get(&(board, &name, packet.packet_id)).cloned()
                    }
                    None => self.will(&name),
                };
                let Some(content) = payload.map(|payload| (topic.clone(), payload)) else { return };
                if packet.is_none() {
                    self.known.first_topics.insert(content.1.clone(), None);
                    let words = format!(": the broker publishes the will message of `{name}`");
                    let why = "Its connection has ended without DISCONNECT.";
                    self.add(Caption::at(board, Tone::Waits, words).because(why), Some(&content));
                }
                let (qos, retain, number) = (*qos, *retain, Some(*message));
                self.arrival(&Arrival {
                    board,
                    content: &content,
                    publisher: &name,
                    qos,
                    retain,
                    number,
                });
                return self.known.messages.extend([((board, *message), content)]);
            }
            BrokerEvent::TakenOut { message, becomes, .. } => {
                let content = self.known.messages.get(&(board, *message)).cloned();
                return self.known.messages.extend(content.map(|own| ((board, *becomes), own)));
            }
            BrokerEvent::Dropped { message: None, topic, reason, .. } => {
                let caption = Caption::at(
                    board,
                    Tone::Lost,
                    format!(": refused by {}", broker_title(end, board)),
                );
                let caption = caption.because(drop_reason(*reason, "the client")).stops(Stop::Here);
                return self.add(caption, Some(&(topic.clone(), self.known.last_payload.clone())));
            }
            BrokerEvent::Dropped { message: Some(message), reason, .. } => {
                let caption = Caption::at(
                    board,
                    Tone::Lost,
                    format!(": dropped by {}", broker_title(end, board)),
                );
                (
                    caption
                        .because(drop_reason(*reason, &title(end, &name)))
                        .stops(Stop::Missed(name)),
                    message,
                )
            }
            BrokerEvent::Queued { message, behind: WaitReason::Offline, .. } => {
                let content = self.known.messages.get(&(board, *message));
                self.known
                    .queued
                    .extend(content.map(|(_, payload)| (name.clone(), payload.clone())));
                (readers::queued(end, board, &name), message)
            }
            BrokerEvent::Sent { message: Some(message), qos, .. }
                if self.known.faults.get(&*name) == Some(&&CableCommand::cut_silently()) =>
            {
                let why = match qos {
                    QoS::AtMostOnce => "With QoS 0, a message is never sent again.",
                    _ => "A persistent session keeps it until it is acknowledged.",
                };
                let caption =
                    Caption::at(&name, Tone::Lost, ": sent into a cable that is cut silently");
                (caption.because(why).stops(Stop::Missed(name)), message)
            }
            _ => return self.connection(board, event, &name),
        };
        if let Some(content) = self.known.messages.get(&(board, *number)).cloned() {
            self.add(caption, Some(&content));
        }
    }

    /// Tells of an event that is about no message. `name` is that of its client.
    fn connection(&mut self, board: &HostName, event: &'a BrokerEvent, name: &str) {
        let caption = match event {
            BrokerEvent::Subscribed { client, filter, .. }
                if self.is_named_client(name)
                    && self.known.retained_at.get(client).copied() < self.now =>
            {
                Caption::at(
                    board,
                    Tone::Ends,
                    format!("`{name}` subscribes to {filter} and receives nothing"),
                )
                .because("The broker has no retained message for this subscription.")
            }
            BrokerEvent::BridgeUp { bridge, .. } => {
                return self.known.bridges_up.extend([bridge.as_str()]);
            }
            BrokerEvent::BridgeDown { bridge, .. }
                if self.known.bridges_up.remove(bridge.as_str()) =>
            {
                // After a silent cut, it matters when that is noticed.
                let is_usual =
                    self.known.faults.get(bridge.as_str()) != Some(&&CableCommand::cut_silently());
                Caption::at(
                    bridge,
                    Tone::Normal,
                    format!("The connection of {} ends", title(self.end, bridge)),
                )
                .detail(is_usual.then_some(Detail::Connection))
            }
            // A program that restarts may also replace its own connection.
            BrokerEvent::Disconnected { reason, client }
                if Ending::parse(reason) == Some(Ending::TakenOver)
                    && self.readers.iter().filter(|own| own.id == *client).count() != 1 =>
            {
                Caption::at(board, Tone::Lost, "The broker closes the older connection")
                    .because("Another client has connected with the same client id.")
            }
            _ => return,
        };
        self.add(caption, None);
    }

    /// Whether the story is about this program, and it is a plain client.
    fn is_named_client(&self, name: &str) -> bool {
        self.focus.readers.contains(name)
            && self.setup(name).is_some_and(|setup| setup.can("received"))
    }

    /// Tells whether a broker retains a message, and who does not get it. A broker reports nothing about clients of which
    /// it has no subscription.
    fn arrival(&mut self, arrival: &Arrival<'_>) {
        let &Arrival { board, content: content @ (topic, payload), publisher, qos, retain, number } =
            arrival;
        let (end, mut captions) = (self.end, Vec::new());
        if retain {
            let what =
                if payload.is_empty() { "deletes its retained message" } else { "retains it" };
            captions.push(
                Caption::at(board, Tone::Waits, format!(": {} {what}", broker_title(end, board)))
                    .detail(Some(Detail::Retained)),
            );
        }
        let takers = number.and_then(|number| self.known.takers.get(&(board, number)));
        let others = self.readers.iter().filter(|reader| {
            reader.broker == *board
                && reader.name != publisher
                && takers.is_none_or(|takers| !takers.contains(&reader.id))
        });
        let (mut is_wanted, mut is_explained) = (takers.is_some(), retain);
        for reader in others {
            let is_named = reader.bridge.is_some() || self.focus.readers.contains(&reader.name);
            if let Some(filter) = reader.wants(topic) {
                is_wanted = true;
                if !is_named
                    || filter.group().is_some()
                    || self.known.connected.contains_key(&*reader.name)
                {
                    continue;
                }
                let is_queued = number.is_none() && reader.is_persistent && qos > QoS::AtMostOnce;
                captions.push(if is_queued {
                    readers::queued(end, board, &reader.name)
                } else {
                    reader.away(end, retain)
                });
            } else if reader.bridge.is_some()
                || !reader.filters.is_empty() && self.is_named_client(&reader.name)
            {
                is_explained |= reader.bridge.is_some();
                captions.push(reader.does_not_match(end, topic, qos));
            }
        }
        let before =
            self.known.first_topics.get(payload).copied().flatten().filter(|own| *own != topic);
        if !is_wanted && (before.is_some() || !is_explained) {
            captions.retain(|own| own.tone != Tone::Ends || own.place.id() != board.as_str());
            captions.push(readers::unwanted(end, board, topic, before));
        }
        for caption in captions {
            self.add(caption, Some(content));
        }
    }
}

/// Why a broker does not send a message to `reader`.
fn drop_reason(reason: DropReason, reader: &str) -> String {
    match reason {
        DropReason::Away => {
            format!("A broker does not queue QoS 0 messages, and {reader} is offline.")
        }
        DropReason::QueueFull => format!("The queue of {reader} is full."),
        DropReason::SlowReader => {
            format!("It has QoS 0, and {reader} is not reading from its connection.")
        }
        DropReason::NotAllowed => format!("The ACL does not allow this topic for {reader}."),
        DropReason::Expired => format!("It has expired in the queue of {reader}."),
        other => format!("The reason: {other}."),
    }
}
