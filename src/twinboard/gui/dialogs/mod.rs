//! The dialogs of the Lab, and their helpers. Each dialog keeps what was entered in it, and the Lab
//! calls its `show` in every frame. Their common frame is `widgets::dialog`.

pub(super) mod chooser;
pub(super) mod consent;
mod download;
pub(super) mod drafts;
pub(super) mod export;
mod folder_picker;
pub(super) mod fresh_start;
mod lessons;
mod plan;
pub(super) mod save_run;
mod systems;
pub(super) mod unclear_files;
pub(super) mod what_if;
pub(super) mod why_restore;
