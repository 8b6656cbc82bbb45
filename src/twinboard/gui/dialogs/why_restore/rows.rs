//! Arranges a [`Recovery`] for the [picture](super::picture), and has its words. Each program gets
//! a card, with one row for each source of its states. This file knows no sizes.

use std::collections::BTreeSet;

use twinboard_configuration::system::System;
use twinboard_execution::world::reading::recovery::{KeptAs, Recovery, RestoredTile, Source};
use twinboard_messaging::program::SensorState;
use twinboard_messaging::text::{capitalized, counted};

use crate::gui::texts::{names, restore_text};

#[derive(Debug)]
pub(super) struct Card {
    pub program: String,
    pub rows: Vec<Row>,
}

/// One source, its arrow, and the tiles at which that points.
#[derive(Debug)]
pub(super) struct Row {
    pub source: Source,
    /// Where the states were: "Board 2's disk".
    pub place: String,
    /// In what form they were there: "retained message".
    pub form: &'static str,
    /// The labels of the arrow: the topic, and the bridges on the way.
    pub way: Vec<String>,
    pub sensors: Vec<SensorState>,
}

pub(super) fn cards(system: &System, recovery: &Recovery) -> Vec<Card> {
    let mut cards = Vec::new();
    for (_, program, _) in system.programs() {
        let mut groups: Vec<Vec<&RestoredTile>> = Vec::new();
        for tile in recovery.tiles().filter(|tile| tile.program == *program) {
            let has_same_way =
                |other: &RestoredTile| other.source == tile.source && other.bridges == tile.bridges;
            match groups.iter_mut().find(|group| has_same_way(group[0])) {
                Some(group) => group.push(tile),
                None => groups.push(vec![tile]),
            }
        }
        if !groups.is_empty() {
            let rows = groups.iter().map(|tiles| Row::new(system, tiles)).collect();
            cards.push(Card { program: names::part(system, program.as_str()), rows });
        }
    }
    cards
}

impl Row {
    /// There must be at least one tile, and all must have the same source.
    fn new(system: &System, tiles: &[&RestoredTile]) -> Self {
        let RestoredTile { source, bridges, .. } = tiles[0];
        let mut way = Vec::new();
        let topics: BTreeSet<_> = tiles.iter().filter_map(|tile| tile.topic()).collect();
        // An arrow has room for two labels.
        if topics.len() + usize::from(*bridges > 0) > 2 {
            way.push(counted(topics.len(), "topic"));
        } else {
            way.extend(topics.iter().map(ToString::to_string));
        }
        match bridges {
            0 => {}
            1 => way.push("over the bridge".to_owned()),
            _ => way.push(format!("over {bridges} bridges")),
        }
        let (place, form) = words(system, source);
        let sensors = tiles.iter().map(|tile| tile.sensor.clone()).collect();
        Self { source: source.clone(), place: capitalized(&place), form, way, sensors }
    }

    /// The text for screen readers: "Card 2 monitor has sensor 4 OK. Source: Board 2's disk, …".
    pub(super) fn label(&self, program: &str) -> String {
        let state = |sensor: &SensorState| format!("{} {}", sensor.name.title(), sensor.words());
        let states: Vec<_> = self.sensors.iter().map(state).collect();
        let way: String = self.way.iter().map(|label| format!(", {label}")).collect();
        format!("{program} has {}. Source: {}, {}{way}.", states.join(", "), self.place, self.form)
    }
}

/// The place and the form of a source.
fn words(system: &System, source: &Source) -> (String, &'static str) {
    match source {
        Source::Disk(broker, kept) => (restore_text::disk(system, broker), kept_words(*kept)),
        Source::Broker(broker, kept) => (names::broker(system, broker), kept_words(*kept)),
        Source::Publisher(client) => (names::endpoint(system, client), "published after the start"),
        Source::Default => ("Default".to_owned(), "no state was restored"),
        Source::Memory => ("Its own memory".to_owned(), "the program kept running"),
        Source::Changed => ("The sensor".to_owned(), "changed after the start"),
        Source::Missing => ("Nothing".to_owned(), "no state has arrived"),
        Source::Untraced => ("Not known".to_owned(), "not found in the trace"),
    }
}

fn kept_words(kept: KeptAs) -> &'static str {
    match kept {
        KeptAs::Retained => "retained message",
        KeptAs::QueuedForProgram => "queued for the program",
        KeptAs::QueuedForBridge => "queued for the bridge",
        KeptAs::Unknown => "a message",
    }
}
