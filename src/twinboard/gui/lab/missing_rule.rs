//! Warns of a tile that no message can reach, because its device publishes at another board's
//! broker and no rule forwards the topic. The notice offers to add the missing rules.

use std::collections::BTreeSet;

use twinboard_configuration::conf::mosquitto::rule_line;
use twinboard_messaging::text::{joined, shortened, visible};

use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::context::view::ViewContext;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;

/// The most characters of a topic or a rule in the notice.
const MAX_CHARS: usize = 80;

/// The notice about the first tile that lacks a rule. `declined` are the titles of the notices that the user has closed.
pub(super) fn notice(cx: &ViewContext, declined: &BTreeSet<String>) -> Option<Notice> {
    let short = |text: &str| visible(shortened(text, MAX_CHARS));
    let mut tiles = cx
        .programs()
        .flat_map(|(_, viewer)| viewer.setup.tiles.iter().map(move |tile| (viewer, tile)));
    tiles.find_map(|(viewer, tile)| {
        if !tile.is_of_device {
            return None;
        }
        let to = cx.broker_of(viewer)?;
        let device_board = tile.sensor.of.as_deref()?;
        let (from, _) = cx.brokers().find(|(host, _)| host.name.as_str() == device_board)?;
        if cx.crossings().brings(&from.name, to, tile.topic()) {
            return None;
        }
        let board = names::board(&cx.system, to.as_str());
        let title = format!(
            "No bridge rule brings {} from {} to {board}.",
            short(tile.topic().as_str()),
            from.title
        );
        if declined.contains(&title) {
            return None;
        }
        let notice = match cx.crossings().route(&from.name, tile.topic(), to) {
            None => Notice::new(Level::Warn, "Add a bridge between these boards first."),
            Some(route) if route.topic != *tile.topic() => {
                let text = format!(
                    "It arrives as {}. Write that as the tile's topic in Files.",
                    short(route.topic.as_str())
                );
                Notice::new(Level::Warn, text)
            }
            Some(route) => {
                let rules = route
                    .missing
                    .iter()
                    .map(|(bridge, rule)| format!("\"{}\" in {bridge}", short(&rule_line(rule))));
                let text = format!("The tile needs {}.", joined(rules, "and"));
                Notice::new(Level::Warn, text)
                    .with(Button::primary("Add the rule"), Action::AddRules(route.missing))
            }
        };
        Some(
            notice.titled(&title).closable("Close the offer of a rule", Action::DeclineRule(title)),
        )
    })
}
