//! Keeps the drafts of the web version in the browser's storage, so that they survive a reload, and
//! *Open* lists them by their labels. The desktop keeps its drafts in folders instead.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use twinboard_configuration::files::folder::Folder;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Drafts {
    /// The newest one first.
    all: Vec<Draft>,
    /// The files of the system that is shown. The stored run has them too, but without their
    /// secrets.
    shown: Option<Draft>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Draft {
    /// The titles of its boards and the time; empty before the first change.
    label: String,
    name: String,
    files: BTreeMap<String, String>,
    /// The files before the edits; empty if they are not known.
    #[serde(default)]
    original: BTreeMap<String, String>,
}

impl Drafts {
    pub(crate) fn labels(&self) -> Vec<String> {
        self.all.iter().map(|draft| draft.label.clone()).collect()
    }

    /// Remembers the system that is shown, and its `original`. Once its files have changed since the
    /// first call, it is listed among the drafts, too.
    pub(crate) fn update(&mut self, folder: &Folder, original: &Folder) {
        let (files, original) = (folder.own_files(), original.own_files());
        if let Some(shown) = self.shown.as_mut().filter(|shown| shown.files == files) {
            let listed = self.all.iter_mut().filter(|draft| draft.label == shown.label);
            for draft in listed {
                draft.original.clone_from(&original);
            }
            shown.original = original;
            return;
        }
        let label = match self.shown.take() {
            Some(before) => {
                self.discard(&before.label);
                label(folder, &now())
            }
            None => String::new(),
        };
        let is_taken = self.all.iter().any(|draft| draft.label == label);
        let label = if is_taken { format!("{label} ({})", self.all.len() + 1) } else { label };
        let draft = Draft { label, name: folder.name.clone(), files, original };
        if !draft.label.is_empty() {
            self.all.insert(0, draft.clone());
        }
        self.shown = Some(draft);
    }

    /// Keeps the draft that was shown until a reset to `original`, and returns its label.
    pub(crate) fn put_away(&mut self, original: &Folder) -> Option<String> {
        let kept = self.shown.take();
        if let Some(kept) = &kept {
            self.all.retain(|older| {
                older.label == kept.label || older.files != kept.files || kept.label.is_empty()
            });
        }
        self.update(original, original);
        kept.map(|draft| draft.label).filter(|label| !label.is_empty())
    }

    pub(crate) fn discard(&mut self, label: &str) {
        self.all.retain(|draft| draft.label != label);
    }

    /// Another system is shown from now on: the draft with this label, if there is one.
    pub(crate) fn open(&mut self, label: &str) {
        self.shown = self.all.iter().find(|draft| draft.label == label).cloned();
    }

    /// The system that is shown, as it was before its edits; `None` if that is not known.
    pub(crate) fn original(&self) -> Option<Folder> {
        let Draft { label, name, files, original } = self.shown.as_ref()?;
        match (original.is_empty(), label.is_empty()) {
            (false, _) => Folder::from_files(name, original, &[]).ok(),
            (true, true) => Folder::from_files(name, files, &[]).ok(),
            (true, false) => None,
        }
    }

    pub(crate) fn shown(&self) -> Option<Folder> {
        self.shown
            .as_ref()
            .and_then(|draft| Folder::from_files(&draft.name, &draft.files, &[]).ok())
    }
}

/// What the user knows an unsaved system by.
fn label(folder: &Folder, time: &str) -> String {
    let scenario = folder.scenario().parse::<toml::Table>().unwrap_or_default();
    let boards = scenario.get("board").and_then(toml::Value::as_array).into_iter().flatten();
    let boards = twinboard_configuration::files::discover::listed(
        boards.filter_map(|board| Some(board.get("title")?.as_str()?.to_owned())),
    );
    format!(
        "Unsaved, from {time}: {} ({boards})",
        scenario.get("title").and_then(toml::Value::as_str).unwrap_or_default()
    )
}

/// The label of a draft that knows its origin, so that the drafts of one system differ.
pub(crate) fn label_with_edits(
    draft: &twinboard_configuration::files::save::draft::Draft,
    time: &str,
) -> String {
    let system = draft
        .origin
        .path()
        .map_or(draft.origin.name.as_str(), twinboard_configuration::conf::paths::name);
    format!(
        "Unsaved, from {time}: {} ({})",
        twinboard_messaging::text::visible(system),
        draft.summary()
    )
}

fn now() -> String {
    #[cfg(target_arch = "wasm32")]
    return eframe::web_sys::js_sys::Date::new_0()
        .to_locale_string("sv", &eframe::wasm_bindgen::JsValue::UNDEFINED)
        .into();
    #[cfg(not(target_arch = "wasm32"))]
    "today".to_owned()
}
