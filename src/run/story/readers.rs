//! The programs and bridges that may get a message from a broker, and the captions for those that do not get it.

use super::scene::{Caption, Stop, Tone};
use crate::mqtt::{ClientId, Direction, Filter, QoS, Topic};
use crate::system::{HostName, NodeName};
use crate::trace::{BridgeFacts, Endpoint};
use crate::world::Snapshot;

/// A program, or one end of a bridge.
pub(super) struct Reader {
    /// Its cable has this name, too.
    pub name: String,
    pub broker: HostName,
    pub id: ClientId,
    pub filters: Vec<Filter>,
    /// For a bridge: the direction in which it forwards from this broker, and the host with its config file.
    pub bridge: Option<(Direction, Endpoint)>,
    pub is_persistent: bool,
}

pub(super) fn readers(end: &Snapshot) -> Vec<Reader> {
    let programs = end.programs().filter_map(|(_, program)| {
        let facts = &program.setup.facts;
        Some(Reader {
            name: program.name.to_string(),
            broker: end.broker_of(program)?.clone(),
            id: facts.session.client_id.clone(),
            filters: facts.subscribes.iter().map(|(filter, _)| filter.clone()).collect(),
            bridge: None,
            is_persistent: !facts.session.clean_session,
        })
    });
    let mut all: Vec<_> = programs.collect();
    let settings = end.system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    for (bridge, settings) in BridgeFacts::of(&end.system).into_iter().zip(settings) {
        for (broker, id, direction, is_clean) in [
            (&bridge.local, bridge.local_session, Direction::Out, settings.local_cleansession),
            (&bridge.remote, bridge.remote_session, Direction::In, settings.cleansession),
        ] {
            let Endpoint::Board(broker) = broker else { continue };
            let filters =
                bridge.rules.subscribing(direction).map(|(_, rule)| rule.filter(direction));
            all.push(Reader {
                name: bridge.cable.to_string(),
                broker: broker.clone(),
                id,
                filters: filters.cloned().collect(),
                bridge: Some((direction, bridge.local.clone())),
                is_persistent: !is_clean,
            });
        }
    }
    all
}

/// Whether the program or bridge with this cable sends a packet again on a new connection.
pub(crate) fn has_persistent_session(snapshot: &Snapshot, cable: &str) -> bool {
    readers(snapshot).iter().all(|own| own.name != cable || own.is_persistent)
}

/// "Board 1's broker", or "the broker" if there is only one.
pub(super) fn broker_title(end: &Snapshot, board: &HostName) -> String {
    match end.hosts.iter().find(|host| host.name == *board) {
        Some(host) if end.brokers().nth(1).is_some() => format!("{}'s broker", host.title),
        _ => "the broker".to_owned(),
    }
}

/// A program or a bridge in a sentence. The only bridge of a system needs no name.
pub(super) fn title(end: &Snapshot, name: &str) -> String {
    let bridges = || end.brokers().flat_map(|(_, broker)| &broker.bridges);
    match bridges().any(|bridge| bridge.name.as_str() == name) {
        true if bridges().nth(1).is_none() => "the bridge".to_owned(),
        true => format!("the bridge `{name}`"),
        false => format!("`{name}`"),
    }
}

impl Reader {
    pub(super) fn wants(&self, topic: &Topic) -> Option<&Filter> {
        self.filters.iter().find(|filter| filter.matches(topic))
    }

    /// It is offline, and a broker has no queue for it.
    pub(super) fn away(&self, end: &Snapshot, is_retained: bool) -> Caption {
        let name = title(end, &self.name);
        let session =
            if self.is_persistent { "has no session there yet" } else { "has a clean session" };
        let why = format!("The broker queues nothing for {name}, which is offline and {session}.");
        let caption = if is_retained {
            Caption::at(&self.broker, Tone::Waits, format!(": not queued for {name}"))
                .because(format!("{why} The retained message is sent at the next subscription."))
        } else {
            Caption::at(&self.broker, Tone::Lost, format!(": lost for {name}")).because(why)
        };
        caption.stops(Stop::Missed(self.name.clone()))
    }

    /// None of its rules or subscriptions matches the topic.
    pub(super) fn does_not_match(&self, end: &Snapshot, topic: &Topic, qos: QoS) -> Caption {
        let name = title(end, &self.name);
        let caption = if let Some((direction, local)) = &self.bridge {
            let broker =
                end.system.find(&NodeName::new(local.name())).and_then(|node| node.as_broker());
            let file = broker.map_or("", |broker| broker.conf.file_name());
            let file = if file.is_empty() { "its config file" } else { file };
            let rule = format!("topic {topic} {direction} {}", qos.level());
            Caption::at(&self.name, Tone::Ends, format!(": not forwarded by {name}")).because(
                format!(
                    "No rule matches it in this direction. Add a rule such as \"{rule}\" to {file}."
                ),
            )
        } else {
            let filters: Vec<_> = self.filters.iter().map(Filter::as_str).collect();
            Caption::at(&self.broker, Tone::Ends, format!(": not sent to {name}")).because(format!(
                "The topic does not match that client's subscription to {}.",
                filters.join(", ")
            ))
        };
        caption.stops(Stop::Missed(self.name.clone()))
    }
}

/// A broker has queued a message for an offline program, bridge or other client.
pub(super) fn queued(end: &Snapshot, board: &HostName, name: &str) -> Caption {
    let reader = title(end, name);
    Caption::at(board, Tone::Waits, format!(": queued at {}", broker_title(end, board)))
        .because(format!(
            "It is delivered when {reader} connects again, because its session there is persistent."
        ))
        .stops(Stop::Queued(name.to_owned()))
}

/// No client and no bridge wants a message. `before` is the topic that it had before a bridge renamed it.
pub(super) fn unwanted(
    end: &Snapshot,
    board: &HostName,
    topic: &Topic,
    before: Option<&Topic>,
) -> Caption {
    let broker = broker_title(end, board);
    let caption = match before {
        Some(before) => Caption::at(board, Tone::Ends, format!(": renamed, and not delivered by {broker}"))
            .because(format!("The prefix of a bridge's rule changed {before} to {topic}, and no client subscribes to that topic.")),
        None => Caption::at(board, Tone::Ends, format!(": not delivered by {broker}"))
            .because(format!("No client subscribes to {topic}.")),
    };
    caption.stops(Stop::Here)
}
