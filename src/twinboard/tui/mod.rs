//! Shows a run in simulated time in a terminal.
//!
//! ```text
//! keys ---> App::handle_key ---> Timeline (step, back, jump, command)
//!                                    |
//! screen <--- App::draw <------------+ entries, snapshot
//! ```
//!
//! The `App` has no terminal, no clock and no files, so tests can press its keys and read its
//! screen. Only this file uses them.

mod app;
mod draw;
mod menu;

#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyEventKind};
use twinboard_execution::report::new_file;
use twinboard_execution::run::timeline::Timeline;

use app::{App, NewFile};

/// The time between two frames while the run plays.
const FRAME_INTERVAL: Duration = Duration::from_millis(33);
/// The time between two frames while the run is paused, so that a new terminal size is noticed.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// The most time that one frame can add to the run, for example after the process was suspended.
const MAX_ELAPSED: Duration = Duration::from_millis(250);

/// Shows a run until the user quits.
///
/// # Errors
/// When standard output is not a terminal, or cannot be written.
pub(crate) fn run(timeline: Timeline) -> io::Result<()> {
    let mut terminal = ratatui::try_init()?;
    let mut app = App::new(timeline);
    let result = event_loop(&mut terminal, &mut app);
    ratatui::try_restore()?;
    result?;
    if let Some(run) = app.changed_run() {
        println!("To repeat the run with your changes: twinboard replay {run}");
    }
    Ok(())
}

fn event_loop(terminal: &mut DefaultTerminal, app: &mut App) -> io::Result<()> {
    let mut last = Instant::now();
    while !app.should_quit {
        terminal.draw(|frame| app.draw(frame))?;
        if event::poll(if app.playing { FRAME_INTERVAL } else { IDLE_INTERVAL })?
            && let Event::Key(key) = event::read()?
            && key.kind != KeyEventKind::Release
            && let Some(NewFile { stem, text }) = app.handle_key(key)
        {
            app.saved(save(&stem, &text));
        }
        let now = Instant::now();
        app.advance((now - last).min(MAX_ELAPSED));
        last = now;
    }
    Ok(())
}

/// Writes a new file in the working directory.
fn save(stem: &str, text: &str) -> io::Result<PathBuf> {
    new_file::write(Path::new("."), stem, "toml", text.as_bytes()).map(PathBuf::from)
}
