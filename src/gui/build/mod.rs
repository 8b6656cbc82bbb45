//! Builds a system by hand: boards, sensors and bridges. All of it changes files, and nothing else.
//!
//! ```text
//! "Add board", the forms, a bridge drawn on the map ---> Files ---> Command::ChangeSystem
//! ```
//!
//! It owns the edited files and their undo. It may use `widgets`.

mod board;
pub(crate) mod bridge;
mod files;
mod new_board;
mod origin;
pub(crate) mod program;
mod save_check;
mod save_dialog;
mod saving;
mod suggestion;
#[cfg(test)]
mod tests;

pub(crate) use self::suggestion::Suggestion;
pub(crate) use board::{BoardForm, add_bridge};
pub use files::{Disk, Source};
pub(crate) use files::{Files, Message, TEXT};
pub(crate) use new_board::NewBoard;
pub(crate) use saving::{SaveAction, Saving};
