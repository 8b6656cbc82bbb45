//! Shows the payload of the message that is selected in the *Topics* tab: JSON as a tree that
//! folds, and anything else as text.
//!
//! Each single value is a button. The caller attaches a menu to it, with which the user puts the
//! value on a display, as a tile.

use bytes::Bytes;
use egui::{CursorIcon, Label, Response, RichText, Sense, Ui};
use lucide_icons::Icon;
use serde_json::Value;
use twinboard_messaging::program::sensors::payload::{MAX_BYTES, children};
use twinboard_messaging::text::{counted, shortened, visible};

use crate::gui::panels::ladder;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// How many rows a tree has at most.
const MAX_ROWS: usize = 200;
/// How many characters of a key or a value are shown.
const MAX_CHARS: usize = 200;
/// Deeper rows are not indented any further.
const MAX_INDENT: u8 = 8;

/// The JSON of a payload, unless that is too long to be read in each frame.
pub(super) fn json(payload: &[u8]) -> Option<Value> {
    if payload.len() > MAX_BYTES {
        return None;
    }
    serde_json::from_slice(payload).ok()
}

/// One key of the JSON tree. A branch is an object or an array.
#[derive(Debug, PartialEq, Eq)]
struct Row {
    depth: u8,
    key: String,
    /// The keys from the root to here, joined by dots.
    path: String,
    text: String,
    is_branch: bool,
}

/// The parsed payload, which is kept between frames.
#[derive(Debug, Default)]
pub(super) struct Payload {
    /// The first bytes, which the broker's table of topics has.
    beginning: Bytes,
    /// All bytes, if they are still known.
    bytes: Bytes,
    /// Whether the whole payload is a text that a tile can show.
    is_value: bool,
    /// Empty unless it is a JSON object or array.
    rows: Vec<Row>,
}

impl Payload {
    /// Reads a payload, unless it is the same as before. `whole` finds all of its bytes.
    pub(super) fn update(&mut self, beginning: &Bytes, whole: impl FnOnce() -> Option<Bytes>) {
        if (self.beginning.as_ptr(), self.beginning.len()) != (beginning.as_ptr(), beginning.len())
        {
            let whole = whole();
            let is_value = whole.as_ref().is_some_and(|bytes| {
                (1..=MAX_BYTES).contains(&bytes.len()) && std::str::from_utf8(bytes).is_ok()
            });
            let bytes = whole.unwrap_or_else(|| beginning.clone());
            let tree = json(&bytes).unwrap_or_default();
            *self = Self { beginning: beginning.clone(), bytes, is_value, rows: Vec::new() };
            self.add_children(&tree, 0, "");
        }
    }

    fn add_children(&mut self, value: &Value, depth: u8, path: &str) {
        for (key, value) in children(value) {
            if self.rows.len() == MAX_ROWS {
                return;
            }
            let (text, is_branch) = match value {
                Value::Object(all) => (counted(all.len(), "key"), true),
                Value::Array(all) => (counted(all.len(), "item"), true),
                _ => (visible(shortened(&value.to_string(), MAX_CHARS)), false),
            };
            let path = if depth == 0 { key.clone() } else { format!("{path}.{key}") };
            let key = visible(shortened(&key, MAX_CHARS));
            self.rows.push(Row { depth, key, path: path.clone(), text, is_branch });
            self.add_children(value, depth.saturating_add(1), &path);
        }
    }

    /// Shows the payload. `menu` is called with the button and the key of each value; the key is
    /// `None` for the whole payload. Without `menu`, the values are plain text.
    pub(super) fn show(&self, ui: &mut Ui, mut menu: Option<impl FnMut(&Response, Option<&str>)>) {
        ui.spacing_mut().item_spacing.y = 0.0;
        if self.rows.is_empty() {
            let text = if self.bytes.is_empty() {
                "(empty)".to_owned()
            } else {
                ladder::payload(&self.bytes)
            };
            let label = Label::new(RichText::new(text).monospace()).wrap();
            if self.is_value
                && let Some(menu) = &mut menu
            {
                menu(&ui.horizontal(|ui| value_button(ui, label, "the payload")).inner, None);
            } else {
                ui.add(label);
            }
        }
        let sizes = theme::sizes(ui);
        let palette = theme::palette(ui);
        // The depth of the closed branch whose rows are being skipped.
        let mut closed_at = None;
        for (index, row) in self.rows.iter().enumerate() {
            closed_at = closed_at.filter(|depth| row.depth > *depth);
            if closed_at.is_some() {
                continue;
            }
            ui.horizontal(|ui| {
                ui.add_space(space::L * f32::from(row.depth.min(MAX_INDENT)));
                if row.is_branch {
                    let is_open = controls::fold(
                        ui,
                        egui::Id::unique(("json", index, &row.path)),
                        &format!("{} ({})", row.key, row.text),
                        sizes.code_font(),
                        palette.weak,
                        true,
                    );
                    if !is_open {
                        closed_at = Some(row.depth);
                    }
                } else {
                    let text = RichText::new(format!("{}: {}", row.key, row.text)).monospace();
                    let label = Label::new(text).truncate();
                    match &mut menu {
                        Some(menu) => menu(&value_button(ui, label, &row.key), Some(&row.path)),
                        None => drop(ui.add(label)),
                    }
                }
            });
        }
        if self.rows.len() == MAX_ROWS {
            controls::remark(ui, format!("Only the first {MAX_ROWS} rows are shown."));
        }
    }
}

/// A symbol and a value, which are clicked as one.
fn value_button(ui: &mut Ui, value: Label, name: &str) -> Response {
    let button = Button::symbol(Icon::MonitorUp, format!("Show {name} on a display")).show(ui);
    let value = ui.add(value.selectable(false).sense(Sense::CLICK));
    button | value.on_hover_cursor(CursorIcon::PointingHand).on_hover_text("Show it on a display")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: impl Into<Bytes>) -> Vec<String> {
        let mut payload = Payload::default();
        let bytes = text.into();
        payload.update(&bytes, || Some(bytes.clone()));
        payload.rows.iter().map(|row| format!("{} {} {}", row.depth, row.path, row.text)).collect()
    }

    #[test]
    fn json_is_a_tree_of_bounded_size_and_anything_else_is_text() {
        let tree = rows(r#"{"a": {"b": [1, "x"]}, "c": null}"#);
        assert_eq!(tree, ["0 a 1 key", "1 a.b 2 items", "2 a.b.0 1", "2 a.b.1 \"x\"", "0 c null"]);
        assert_eq!(rows(format!("[{}1]", "1,".repeat(5_000))).len(), MAX_ROWS);
        let deep = "[".repeat(5_000) + &"]".repeat(5_000);
        let long = format!("[{}1]", "1,".repeat(1_000_000));
        for text in ["21.5".to_owned(), "{\"a\": ".to_owned(), deep, long] {
            assert!(rows(text).is_empty());
        }
    }
}
