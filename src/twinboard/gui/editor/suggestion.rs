//! Suggests a next edit after the user has made one, for the Lab's notice line. After a board was
//! added, for example, it offers a tile for that board's sensor on a display.

use twinboard_configuration::files::edit::NewTile;
use twinboard_configuration::system::{BridgeName, Command, HostName, NodeName, System};
use twinboard_execution::trace::names;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::mqtt::{BridgeRule, Message, QoS, Topic};
use twinboard_messaging::text::{joined, visible};

use super::Files;
use crate::gui::context::outbox::Outbox;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Suggestion {
    /// A second bridge between the same boards, with this rule. Many expect a loop from one rule that goes both ways, but a
    /// loop needs that second bridge.
    Loop { from: HostName, to: HostName, rule: BridgeRule },
    /// A tile for the sensor of a new board on the display with this title, and the bridge that it needs.
    Tile(NewTile, String),
    /// The deletion of retained messages that nothing replaces any more, through this program.
    DeleteRetained(NodeName, Vec<Topic>),
}

impl Suggestion {
    /// The suggestion after a rule has got the direction `both`. None if the system may have a loop already, or if the
    /// bridge leads out of the system.
    pub(super) fn of_rule(system: &System, bridge: &str, rule: &BridgeRule) -> Option<Self> {
        let mut bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
        if system.findings.iter().any(|finding| finding.id == "loop")
            || bridges.any(|other| !other.is_known_as_bridge())
        {
            return None;
        }
        let (node, index) = system.bridge_index(&BridgeName::new(bridge)).ok()?;
        let to = system.node(node).as_broker()?.bridges[index].remote.as_ref()?;
        Some(Self::Loop {
            from: system.hosts[node.host].name.clone(),
            to: HostName::new(to.as_str()),
            rule: rule.clone(),
        })
    }

    /// The suggestion after a board was added. None if the board publishes nothing, or if the system has no display.
    pub(super) fn of_board(files: &Files, board: &str) -> Option<Self> {
        let system = files.system().ok()?;
        let takes_tiles = files.source.folder.takes_tiles();
        let programs = || {
            system.programs().map(|(index, name, program)| {
                (&system.hosts[index.host], name.as_str(), &program.setup)
            })
        };
        let (topic, _) = programs()
            .filter(|(host, ..)| host.name.as_str() == board)
            .find_map(|(.., setup)| setup.facts.publishes.first())?;
        let (host, display, _) = programs()
            .find(|(host, name, setup)| host.broker().is_some() && takes_tiles(name, setup))?;
        let tile = NewTile {
            source: board.to_owned(),
            topic: topic.clone(),
            key: None,
            board: host.name.to_string(),
            display: Some(display.to_owned()),
        };
        Some(Self::Tile(tile, names::part(&system, display)))
    }

    /// The suggestion after a program has stopped retaining.
    pub(crate) fn of_old_retained(snapshot: &Snapshot, program: &NodeName) -> Option<Self> {
        let (_, owner) = snapshot.program(program)?;
        let retained = owner.setup.sensor_topics.iter().filter(|topic| topic.publish);
        let topics = retained.map(|topic| topic.topic.clone()).collect();
        let other = snapshot.broker_of(owner).and_then(|board| snapshot.publisher_at(board));
        // An ACL may let only the owner write its topics.
        let sender = if owner.is_online() { owner } else { other.unwrap_or(owner) };
        Some(Self::DeleteRetained(sender.name.clone(), topics))
    }

    /// Whether it completes the edit. Only then is its button blue; the other offers are optional.
    pub(crate) fn is_next_step(&self) -> bool {
        matches!(self, Self::Tile(..))
    }

    /// Its sentence, and the text of its button.
    pub(crate) fn texts(&self) -> (&'static str, String) {
        match self {
            Self::Loop { .. } => (
                "This makes no loop: no broker sends a message back over the bridge that brought it. A second bridge with this rule would.",
                "Add that bridge".to_owned(),
            ),
            Self::DeleteRetained(..) => (
                "Its last retained message stays at the broker, so a restart would bring back that old state.",
                "Delete that message".to_owned(),
            ),
            Self::Tile(_, display) => (
                "Its sensor needs a bridge to reach the other boards.",
                format!("Show it on {display}"),
            ),
        }
    }

    pub(crate) fn apply(&self, files: &mut Files, outbox: &Outbox) -> Result<(), String> {
        let system = files.system()?;
        match self {
            Self::Loop { from, to, rule } => files.change("Added a bridge", outbox, |folder| {
                let bridge =
                    folder.add_bridge(from.as_str(), to.as_str(), system.known_login(to))?;
                let first_rules = folder.rules_of(&bridge)?;
                folder.change_rule(&bridge, None, Some(rule))?;
                first_rules.iter().try_for_each(|old| folder.change_rule(&bridge, Some(old), None))
            }),
            Self::DeleteRetained(program, topics) => {
                for topic in topics {
                    let message = Message::new(topic.clone(), "", QoS::ExactlyOnce, true);
                    outbox.send(Command::Message { program: program.clone(), message });
                }
                let topics = joined(topics.iter().map(visible), "and");
                let text = format!(
                    "Published an empty retained message on {topics}, which deletes the old one."
                );
                files.message = Some(super::files::Message::new(text));
                Ok(())
            }
            Self::Tile(tile, _) => files.change("Added a tile and its bridge", outbox, |folder| {
                let login = system.known_login(&HostName::new(&tile.board));
                folder.add_bridge(&tile.source, &tile.board, login)?;
                folder.add_tile(tile, login)
            }),
        }
    }
}
