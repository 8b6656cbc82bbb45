//! Dialogs that the Lab opens. Each owns what was entered in it.

pub(super) mod chooser;
pub(super) mod consent;
mod download;
pub(super) mod drafts;
pub(super) mod export;
mod folder_picker;
pub(super) mod fresh_start;
mod lessons;
pub(super) mod save_run;
mod systems;
pub(super) mod unclear_files;
pub(super) mod what_if;
pub(super) mod why_restore;
