//! The menu "Show this value on", which opens from a value in the *Topics* tab.
//!
//! It lists the displays of each board, and returns the choice as a `NewTile`; it changes no file
//! itself. Bridges may add prefixes, so the tile gets the topic that the message has at its board.

use egui::Ui;
use twinboard_configuration::files::edit::NewTile;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{HostName, NodeName};
use twinboard_execution::trace::Endpoint;
use twinboard_messaging::mqtt::Topic;

use super::tree::Place;
use crate::gui::context::view::ViewContext;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// The width of the menu, in points.
pub(super) const MENU_WIDTH: f32 = 300.0;

/// Lists the displays of all boards, and a new one for each board that has none. Returns the tile that the user wants.
pub(super) fn menu(
    ui: &mut Ui,
    cx: &ViewContext,
    folder: &Folder,
    place: &Place,
    key: Option<&str>,
) -> Option<NewTile> {
    controls::remark(ui, "Show this value on");
    let takes_tiles = folder.takes_tiles();
    let mut chosen = None;
    for (host, _) in cx.brokers() {
        let programs =
            host.programs().filter(|program| takes_tiles(program.name.as_str(), &program.setup));
        let mut displays: Vec<_> = programs.map(|program| Some(&program.name)).collect();
        if displays.is_empty() {
            // This stands for a new display.
            displays.push(None);
        }
        for display in displays {
            let name = display.map_or("A new display", |name| cx.name_of(name.as_str()));
            if Button::item(name).of(&host.title).remark(&host.title).clicked(ui) {
                chosen = Some(tile(cx, place, key, &host.name, display));
            }
        }
    }
    chosen
}

/// The tile that shows the value at `place` on a display of `board`, with the topic that it has there.
fn tile(
    cx: &ViewContext,
    place: &Place,
    key: Option<&str>,
    board: &HostName,
    display: Option<&NodeName>,
) -> NewTile {
    let (source, topic) = source(cx, place).unwrap_or_else(|| place.clone());
    let topic = cx.crossings().route(&source, &topic, board).map_or(topic, |route| route.topic);
    NewTile {
        source: source.to_string(),
        topic,
        key: key.map(str::to_owned),
        board: board.to_string(),
        display: display.map(ToString::to_string),
    }
}

/// Where the last message at a place was published. The user may have clicked its copy behind a bridge.
fn source(cx: &ViewContext, (board, topic): &Place) -> Option<(HostName, Topic)> {
    let journey =
        cx.follower().journey(cx.lab.journeys.last_on(&Endpoint::Board(board.clone()), topic)?)?;
    let first = journey.visits.first()?;
    Some((first.broker.as_board()?.clone(), first.topic.clone()))
}
