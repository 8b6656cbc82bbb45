//! The payload of the selected message: JSON as a tree, and anything else as text.

use bytes::Bytes;
use egui::{Label, RichText, Ui};
use serde_json::Value;

use crate::gui::panels::ladder;
use crate::gui::widgets::tokens::space;
use crate::gui::widgets::{controls, theme};
use crate::text::{counted, shortened, visible};

/// A longer payload is shown as text; in bytes.
const MAX_JSON: usize = 64 * 1024;
/// How many rows a tree has at most, and how many characters a key or a value.
const MAX_ROWS: usize = 200;
const MAX_CHARS: usize = 200;
/// Deeper rows are not indented any further.
const MAX_INDENT: u8 = 8;

/// The JSON of a payload, unless that is too long to be read in each frame.
pub(super) fn json(payload: &[u8]) -> Option<Value> {
    (payload.len() <= MAX_JSON).then(|| serde_json::from_slice(payload).ok())?
}

#[derive(Debug, PartialEq, Eq)]
struct Row {
    depth: u8,
    key: String,
    /// The keys from the root to here, joined by dots.
    path: String,
    text: String,
    is_branch: bool,
}

#[derive(Debug, Default)]
pub(super) struct Payload {
    bytes: Bytes,
    /// Empty unless it is a JSON object or array.
    rows: Vec<Row>,
}

impl Payload {
    pub(super) fn update(&mut self, bytes: &Bytes) {
        if (self.bytes.as_ptr(), self.bytes.len()) != (bytes.as_ptr(), bytes.len()) {
            *self = Self { bytes: bytes.clone(), rows: Vec::new() };
            self.add_children(&json(bytes).unwrap_or_default(), 0, "");
        }
    }

    fn add_children(&mut self, value: &Value, depth: u8, path: &str) {
        let members =
            value.as_object().into_iter().flatten().map(|(key, value)| (key.clone(), value));
        let items = value
            .as_array()
            .into_iter()
            .flatten()
            .enumerate()
            .map(|(index, value)| (index.to_string(), value));
        for (key, value) in members.chain(items) {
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

    pub(super) fn show(&self, ui: &mut Ui) {
        ui.spacing_mut().item_spacing.y = 0.0;
        if self.rows.is_empty() {
            let text = if self.bytes.is_empty() {
                "(empty)".to_owned()
            } else {
                ladder::payload(&self.bytes)
            };
            ui.add(Label::new(RichText::new(text).monospace()).wrap());
        }
        let (sizes, palette, mut closed_at) = (theme::sizes(ui), theme::palette(ui), None);
        for (index, row) in self.rows.iter().enumerate() {
            closed_at = closed_at.filter(|depth| row.depth > *depth);
            if closed_at.is_some() {
                continue;
            }
            ui.horizontal(|ui| {
                ui.add_space(space::L * f32::from(row.depth.min(MAX_INDENT)));
                if row.is_branch {
                    let look =
                        (&*format!("{} ({})", row.key, row.text), sizes.code_font(), palette.weak);
                    let is_open = controls::fold(
                        ui,
                        egui::Id::unique(("json", index, &row.path)),
                        look,
                        true,
                    );
                    closed_at = (!is_open).then_some(row.depth);
                } else {
                    ui.add(
                        Label::new(RichText::new(format!("{}: {}", row.key, row.text)).monospace())
                            .truncate(),
                    );
                }
            });
        }
        if self.rows.len() == MAX_ROWS {
            controls::remark(ui, format!("Only the first {MAX_ROWS} rows are shown."));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: impl Into<Bytes>) -> Vec<String> {
        let mut payload = Payload::default();
        payload.update(&text.into());
        payload.rows.iter().map(|row| format!("{} {} {}", row.depth, row.path, row.text)).collect()
    }

    #[test]
    fn json_is_a_tree_of_bounded_size_and_anything_else_is_text() {
        let tree = rows(r#"{"a": {"b": [1, "x"]}, "c": null}"#);
        assert_eq!(tree, ["0 a 1 key", "1 a.b 2 items", "2 a.b.0 1", "2 a.b.1 \"x\"", "0 c null"]);
        assert_eq!(rows(format!("[{}1]", "1,".repeat(5_000))).len(), MAX_ROWS);
        let (deep, long) =
            ("[".repeat(5_000) + &"]".repeat(5_000), format!("[{}1]", "1,".repeat(1_000_000)));
        for text in ["21.5".to_owned(), "{\"a\": ".to_owned(), deep, long] {
            assert!(rows(text).is_empty());
        }
    }
}
