//! The menu that puts a value on a display.

use egui::Ui;

use super::tree::Place;
use crate::files::edit::NewTile;
use crate::files::folder::Folder;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::context::ViewContext;
use crate::gui::widgets::controls;
use crate::mqtt::Topic;
use crate::system::{HostName, NodeName};
use crate::trace::Endpoint;

/// In points.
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
    let (takes_tiles, mut chosen) = (folder.takes_tiles(), None);
    for (host, _) in cx.brokers() {
        let own = host.programs().filter(|own| takes_tiles(own.name.as_str(), &own.setup));
        let mut own: Vec<_> = own.map(|own| Some(&own.name)).collect();
        own.extend(own.is_empty().then_some(None));
        for display in own {
            let name = display.map_or("A new display", |own| cx.name_of(own.as_str()));
            if Button::item(name).of(&host.title).remark(&host.title).clicked(ui) {
                chosen = Some(tile(cx, place, key, (&host.name, display)));
            }
        }
    }
    chosen
}

fn tile(
    cx: &ViewContext,
    place: &Place,
    key: Option<&str>,
    (board, display): (&HostName, Option<&NodeName>),
) -> NewTile {
    let (source, topic) = source(cx, place).unwrap_or_else(|| place.clone());
    let topic = cx.crossings().route((&source, &topic), board).map_or(topic, |route| route.topic);
    let (source, board, display) =
        (source.to_string(), board.to_string(), display.map(ToString::to_string));
    NewTile { source, topic, key: key.map(str::to_owned), board, display }
}

/// Where the last message at a place was published. The user may have clicked its copy behind a bridge.
fn source(cx: &ViewContext, (board, topic): &Place) -> Option<(HostName, Topic)> {
    let journey =
        cx.follower().journey(cx.lab.journeys.last_on(&Endpoint::Board(board.clone()), topic)?)?;
    let first = journey.visits.first()?;
    Some((first.broker.as_board()?.clone(), first.topic.clone()))
}
