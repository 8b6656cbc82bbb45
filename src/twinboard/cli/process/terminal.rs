//! Finds the width of the terminal, and shows the progress of long commands on standard error.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::output::errln;

/// The terminal's width in columns; none when it is unknown or standard output is not a terminal.
pub(crate) fn width() -> Option<usize> {
    width_of(&super::output::data())
}

pub(crate) fn width_of(stream: &impl IsTerminal) -> Option<usize> {
    if !stream.is_terminal() {
        return None;
    }
    let (columns, _) = ratatui::crossterm::terminal::size().ok()?;
    // Some terminals report 0 columns.
    if columns == 0 { None } else { Some(usize::from(columns)) }
}

/// In a build without optimization, tells the user that another build would be faster.
pub(crate) fn note_slow_build() {
    if !crate::IS_OPTIMIZED {
        errln!("{}", crate::SLOW_BUILD);
    }
}

/// Shows the time, a prefix and a message while something takes long. Print other lines with its
/// `suspend`.
pub(crate) fn spinner() -> ProgressBar {
    let style = ProgressStyle::with_template("  {spinner} {elapsed}  {prefix}  {msg}");
    let spinner = ProgressBar::new_spinner();
    spinner.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    spinner.enable_steady_tick(Duration::from_millis(100));
    spinner
}

/// A progress bar that looks like `template`.
pub(crate) fn progress_bar(length: u64, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template);
    ProgressBar::new(length).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
