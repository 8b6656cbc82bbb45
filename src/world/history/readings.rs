//! What devices have published for the tiles that show them. A device is no part of the system, so its last message is the
//! only truth that the lab has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Lane, What, push};
use crate::mqtt::Topic;
use crate::program::sensors::TileReader;
use crate::program::{SensorName, SensorState, Setup};
use crate::system::{HostName, NodeName, System, Target};
use crate::trace::Entry;
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::{Ledger, SessionKey};
use crate::world::crossing::{self, Crossing};

/// The truth for one tile.
#[derive(Debug, Clone)]
pub(crate) struct Reading {
    viewer: Arc<Viewer>,
    /// Unknown until the device has published a value, and while the order of its messages is not known.
    pub state: SensorState,
    pub lane: Arc<Lane>,
    /// The last message with a value.
    pub journey: Option<JourneyKey>,
    /// The client that has published the value last.
    pub device: Option<SessionKey>,
}

#[derive(Debug, PartialEq)]
struct Viewer {
    setup: Setup,
    tile: TileReader,
    /// The topics on which the tile's messages can be published, each with its brokers; without any, all brokers count.
    sources: BTreeMap<Topic, BTreeSet<HostName>>,
}

/// By the program and the name of the tile.
#[derive(Debug, Clone, Default)]
pub(crate) struct Readings(BTreeMap<(NodeName, SensorName), Reading>);

impl Reading {
    fn new(viewer: Arc<Viewer>) -> Self {
        let state = SensorState::unknown(viewer.tile.sensor.name.clone(), 0);
        Self { viewer, state, lane: Arc::default(), journey: None, device: None }
    }

    pub(crate) fn tile(&self) -> &TileReader {
        &self.viewer.tile
    }

    /// Whether an entry is the publication of a message for this tile.
    fn follows(&self, entry: &Entry, ledger: &Ledger) -> bool {
        ledger.publication(entry).is_some_and(|own| {
            let brokers = self.viewer.sources.get(own.topic);
            brokers
                .zip(own.broker.as_board())
                .is_some_and(|(all, board)| all.is_empty() || all.contains(board))
        })
    }

    fn record(&mut self, entry: &Entry, ledger: &Ledger) {
        let Some(message) = ledger.publication(entry) else { return };
        let Some(state) = self.viewer.tile.read(message.payload, entry.at) else { return };
        let state = if message.may_be_old { SensorState::unknown(state.name, 0) } else { state };
        if !message.is_will {
            let broker = ledger.broker_of(message.broker);
            self.device =
                message.client.map(|client| SessionKey { broker, client: client.clone() });
        }
        if (state.state, &state.text) != (self.state.state, &self.state.text) {
            push(&mut self.lane, entry, What::Value(state.state, state.text.clone()));
            self.state = state;
        }
        self.journey = Some(message.journey);
    }

    /// Reads what was published before the tile's program started, from the last retained message on. The program
    /// cannot know the others.
    fn catch_up(mut self, ledger: &Ledger) -> Self {
        let entries = ledger.entries().iter().filter(|entry| self.follows(entry, ledger));
        let entries: Vec<_> = entries.collect();
        let retained = entries
            .iter()
            .rposition(|entry| ledger.publication(entry).is_some_and(|own| own.retain));
        for entry in &entries[retained.unwrap_or(entries.len())..] {
            self.record(entry, ledger);
        }
        self
    }
}

impl Readings {
    /// Those for the tiles of a system that have no sensor in it. A tile whose program goes on keeps its reading.
    pub(super) fn of(&self, system: &System, ledger: &Ledger) -> Self {
        if system.programs().all(|(.., program)| program.setup.tiles.is_empty()) {
            return Self::default();
        }
        let setups = system.programs().map(|(.., program)| &program.setup);
        let sensors = setups.flat_map(|setup| {
            setup
                .facts
                .buttons()
                .flat_map(|name| [Some(name.as_str()), setup.key_of(name)])
                .flatten()
        });
        let (sensors, crossings): (BTreeSet<_>, _) = (sensors.collect(), Crossing::all_of(system));
        let mut all = BTreeMap::new();
        for (_, name, program) in system.programs() {
            let has_sensor = |tile: &TileReader| {
                [tile.sensor.name.as_str(), &tile.sensor.key]
                    .iter()
                    .any(|own| sensors.contains(own))
            };
            for tile in
                program.setup.tiles.iter().filter(|tile| tile.is_of_device || !has_sensor(tile))
            {
                let sources = sources(system, &crossings, &program.target, tile);
                let viewer =
                    Arc::new(Viewer { setup: program.setup.clone(), tile: tile.clone(), sources });
                let key = (name.clone(), tile.sensor.name.clone());
                let reading = match self.0.get(&key).filter(|old| old.viewer.setup == viewer.setup)
                {
                    Some(old) => Reading { viewer, ..old.clone() },
                    None => Reading::new(viewer).catch_up(ledger),
                };
                all.insert(key, reading);
            }
        }
        Self(all)
    }

    /// The same tiles, of which nothing is known.
    pub(super) fn forgotten(&self) -> Self {
        Self(
            self.0
                .iter()
                .map(|(key, old)| (key.clone(), Reading::new(Arc::clone(&old.viewer))))
                .collect(),
        )
    }

    /// The ledger has recorded the entry already.
    pub(super) fn record(readings: &mut Arc<Self>, entry: &Entry, ledger: &Ledger) {
        if readings.iter().any(|own| own.follows(entry, ledger)) {
            for reading in
                Arc::make_mut(readings).0.values_mut().filter(|own| own.follows(entry, ledger))
            {
                reading.record(entry, ledger);
            }
        }
    }

    pub(crate) fn get(&self, program: &NodeName, tile: &SensorName) -> Option<&Reading> {
        self.0.get(&(program.clone(), tile.clone()))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Reading> {
        self.0.values()
    }
}

/// All places from which a rule brings messages to a tile, and the board that the tile names, even if none does.
fn sources(
    system: &System,
    crossings: &[Crossing<'_>],
    target: &Target,
    tile: &TileReader,
) -> BTreeMap<Topic, BTreeSet<HostName>> {
    let board = |name: &str| {
        let mut hosts = system.brokers().map(|(_, host, _)| host);
        hosts.find(|host| host.name.as_str() == name || host.title == name).map(|host| &host.name)
    };
    let own = match target {
        Target::Node(name) => board(name.as_str()),
        Target::Outside(_) => None,
    };
    let mut all = crossing::sources(crossings, own, tile.topic(), false);
    let named = tile.sensor.of.as_deref().and_then(board);
    if let Some(named) =
        named.filter(|named| own.is_some() && all.values().all(|boards| !boards.contains(named)))
    {
        all.entry(tile.topic().clone()).or_default().insert(named);
    }
    all.into_iter().map(|(topic, boards)| (topic, boards.into_iter().cloned().collect())).collect()
}
