//! Records the values that devices have published, so that `reading/truth.rs` can check whether the
//! displays show them.
//!
//! A *device* is a client outside the system, such as a real thermometer. The lab cannot look into
//! a device, so its last message counts as the true value.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twinboard_configuration::system::{HostName, NodeName, System, Target};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::sensors::TileReader;
use twinboard_messaging::program::{SensorName, SensorState, Setup};

use super::{ChangeKind, Lane, push};
use crate::trace::Entry;
use crate::verdict::journey::JourneyKey;
use crate::verdict::ledger::{Ledger, Publication, SessionKey};
use crate::world::reading::crossing::{self, Crossing};

/// The value that one tile should show.
#[derive(Debug, Clone)]
pub struct Reading {
    viewer: Arc<Viewer>,
    /// Unknown until the device has published a value, and while the order of its messages is not
    /// known.
    pub state: SensorState,
    /// The changes of the value, oldest first.
    pub lane: Arc<Lane>,
    /// The last message with a value.
    pub journey: Option<JourneyKey>,
    /// The client that has published the value last.
    pub device: Option<SessionKey>,
}

/// A tile, the setup of the program that shows it, and where its messages come from.
#[derive(Debug, PartialEq)]
struct Viewer {
    setup: Setup,
    tile: TileReader,
    /// The topics on which the tile's messages can be published, each with its brokers; without
    /// any, all brokers count.
    sources: BTreeMap<Topic, BTreeSet<HostName>>,
}

// Callers may keep a `LabView` across `catch_unwind`. The function in `setup` is never called from
// here.
impl std::panic::RefUnwindSafe for Viewer {}

/// All readings, by the names of the program and of its tile.
#[derive(Debug, Clone, Default)]
pub struct Readings(BTreeMap<(NodeName, SensorName), Reading>);

impl Reading {
    fn new(viewer: Arc<Viewer>) -> Self {
        let state = SensorState::unknown(viewer.tile.sensor.name.clone(), 0);
        Self { viewer, state, lane: Arc::default(), journey: None, device: None }
    }

    pub fn tile(&self) -> &TileReader {
        &self.viewer.tile
    }

    /// Whether a message is one for this tile.
    fn follows(&self, message: &Publication<'_>) -> bool {
        let Some(brokers) = self.viewer.sources.get(message.topic) else { return false };
        let Some(board) = message.broker.as_board() else { return false };
        brokers.is_empty() || brokers.contains(board)
    }

    /// Takes the value from a message for this tile, if the payload has one.
    fn record(&mut self, entry: &Entry, message: &Publication<'_>, ledger: &Ledger) {
        let Some(state) = self.viewer.tile.read(message.payload, entry.at) else { return };
        // A will that is seen late may be older than the last value, so neither can be trusted.
        let state = if message.may_be_old { SensorState::unknown(state.name, 0) } else { state };
        if !message.is_will {
            let broker = ledger.broker_of(message.broker);
            self.device =
                message.client.map(|client| SessionKey { broker, client: client.clone() });
        }
        if (state.state, &state.text) != (self.state.state, &self.state.text) {
            push(&mut self.lane, entry, ChangeKind::Value(state.state, state.text.clone()));
            self.state = state;
        }
        self.journey = Some(message.journey);
    }

    /// Reads what was published before the tile's program started, from the last retained message
    /// on. The program cannot know the others.
    fn catch_up(mut self, ledger: &Ledger) -> Self {
        let all =
            ledger.entries().iter().filter_map(|entry| Some((entry, ledger.publication(entry)?)));
        let messages: Vec<_> = all.filter(|(_, message)| self.follows(message)).collect();
        let retained = messages.iter().rposition(|(_, message)| message.retain);
        for (entry, message) in &messages[retained.unwrap_or(messages.len())..] {
            self.record(entry, message, ledger);
        }
        self
    }

    /// Goes on with the lane of the tile before an edit, which may have read messages in another way.
    fn after(mut self, old: &Self, ledger: &Ledger) -> Self {
        self.lane = Arc::clone(&old.lane);
        let SensorState { state, text, .. } = &self.state;
        if (*state, text) != (old.state.state, &old.state.text)
            && let Some(now) = ledger.entries().iter().next_back()
        {
            push(&mut self.lane, now, ChangeKind::Value(*state, text.clone()));
        }
        self
    }
}

impl Readings {
    /// The readings for a new system: one for each tile that shows a device, and not a sensor of a
    /// program. A tile whose program is unchanged keeps its reading.
    pub(super) fn of(&self, system: &System, ledger: &Ledger) -> Self {
        if system.programs().all(|(.., program)| program.setup.tiles.is_empty()) {
            return Self::default();
        }
        // The sensors of the system's own programs, by their names and by their keys in payloads.
        let setups = system.programs().map(|(.., program)| &program.setup);
        let sensors = setups.flat_map(|setup| {
            setup
                .facts
                .buttons()
                .flat_map(|name| [Some(name.as_str()), setup.key_of(name)])
                .flatten()
        });
        let sensors: BTreeSet<_> = sensors.collect();
        let crossings = Crossing::all_of(system);
        let mut readings = BTreeMap::new();
        for (_, name, program) in system.programs() {
            let has_sensor = |tile: &TileReader| {
                [tile.sensor.name.as_str(), &tile.sensor.key]
                    .iter()
                    .any(|sensor| sensors.contains(sensor))
            };
            for tile in
                program.setup.tiles.iter().filter(|tile| tile.is_of_device || !has_sensor(tile))
            {
                let sources = sources(system, &crossings, &program.target, tile);
                let viewer =
                    Arc::new(Viewer { setup: program.setup.clone(), tile: tile.clone(), sources });
                let key = (name.clone(), tile.sensor.name.clone());
                let reading = match self.0.get(&key) {
                    Some(old) if old.viewer.setup == viewer.setup => {
                        Reading { viewer, ..old.clone() }
                    }
                    Some(old) => Reading::new(viewer).catch_up(ledger).after(old, ledger),
                    None => Reading::new(viewer).catch_up(ledger),
                };
                readings.insert(key, reading);
            }
        }
        Self(readings)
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

    /// Gives a published message to the tiles that show it. The ledger must have recorded the
    /// entry.
    pub(super) fn record(readings: &mut Arc<Self>, entry: &Entry, ledger: &Ledger) {
        let Some(message) = ledger.publication(entry) else { return };
        // Snapshots share the readings, so they are copied only if one of them is concerned.
        if readings.iter().any(|reading| reading.follows(&message)) {
            for reading in
                Arc::make_mut(readings).0.values_mut().filter(|reading| reading.follows(&message))
            {
                reading.record(entry, &message, ledger);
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

/// The topics and brokers at which a device can publish for a tile: all from which bridges bring
/// messages to `target`, the broker of the tile's program. The board that the tile names counts
/// even if no bridge does that.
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
    let viewer_board = match target {
        Target::Node(name) => board(name.as_str()),
        Target::Outside(_) => None,
    };
    let mut boards_by_topic = crossing::sources(crossings, viewer_board, tile.topic(), false);
    let named = tile.sensor.of.as_deref().and_then(board);
    if let Some(named) = named
        && viewer_board.is_some()
        && boards_by_topic.values().all(|boards| !boards.contains(named))
    {
        boards_by_topic.entry(tile.topic().clone()).or_default().insert(named);
    }
    boards_by_topic
        .into_iter()
        .map(|(topic, boards)| (topic, boards.into_iter().cloned().collect()))
        .collect()
}
