//! Hands the snapshots of the world to the windows, and decides how soon they repaint: at once
//! after a command, and less often during steady traffic.
//!
//! Every window reads the newest snapshot by itself, and not through the Lab, because a desktop
//! gives no frames to a window that is out of sight.

use std::collections::BTreeSet;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crossbeam_channel::{Receiver, TryRecvError};
use egui::Context;
use twinboard_configuration::system::NodeName;
use twinboard_execution::world::Snapshot;
use web_time::Instant;

use super::geometries::viewport;
use crate::gui::boards::program_window::ProgramWindow;
use crate::gui::context::view::ViewContext;

/// More trace entries in a second than this are a flood: nobody can follow single packets then.
const FLOOD_RATE: u128 = 1_000;
/// The time between two frames of the Lab during such a flood. A key has to wait while a frame is painted, and without a
/// graphics card the frames would follow each other without a gap.
const FLOOD_DELAY: Duration = Duration::from_millis(100);
/// How long the windows wait with a change that no command has caused. So steady traffic takes few frames.
const STEADY_DELAY: Duration = Duration::from_millis(400);
/// For this long after a command, its effects are shown without these delays.
const EFFECT_TIME: Duration = Duration::from_millis(300);

/// Receives the world's snapshots. The windows and the world's thread share it.
#[derive(Debug)]
pub(crate) struct Feed {
    snapshots: Receiver<Arc<Snapshot>>,
    state: Mutex<State>,
    received: Condvar,
}

#[derive(Debug, Default)]
struct State {
    newest: Option<Arc<ViewContext>>,
    has_ended: bool,
    /// The programs that have a window of their own. Only these may be repainted: egui would open an empty window for
    /// any other.
    windows: BTreeSet<NodeName>,
    /// When the user last clicked in one of these windows.
    clicked: Option<Instant>,
    /// The time of the last snapshot that showed a new command.
    last_command: Option<Duration>,
    /// How long the windows may wait before they show the newest snapshot.
    delay: Duration,
}

impl State {
    /// Makes the context of a snapshot that has just arrived, and decides how long the windows may wait before they show it.
    fn context(&mut self, new: Arc<Snapshot>) -> ViewContext {
        let mut cx = ViewContext::new(new);
        let Some(old) = &self.newest else { return cx };
        if !cx.clock.is_real_time() {
            return cx;
        }
        if cx.commands_done != old.commands_done {
            self.last_command = Some(cx.now);
        }
        let entries =
            u128::from(cx.entries.last_number().saturating_sub(old.entries.last_number()));
        let elapsed_ms = cx.now.saturating_sub(old.now).as_millis();
        let is_flood = entries * 1_000 > FLOOD_RATE * elapsed_ms;
        let is_effect = self.last_command.is_some_and(|at| cx.now < at + EFFECT_TIME);
        self.delay = if is_effect { Duration::ZERO } else { STEADY_DELAY };
        if is_flood && !is_effect {
            cx.frame_delay = FLOOD_DELAY;
        }
        cx
    }
}

impl Feed {
    pub(crate) fn new(snapshots: Receiver<Arc<Snapshot>>) -> Arc<Self> {
        Arc::new(Self { snapshots, state: Mutex::default(), received: Condvar::new() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the snapshots that wait, and repaints the programs' windows that they change.
    pub(crate) fn receive(&self, ctx: &Context) {
        let mut state = self.state();
        let mut last = None;
        loop {
            match self.snapshots.try_recv() {
                Ok(snapshot) => last = Some(snapshot),
                Err(error) => {
                    state.has_ended = error == TryRecvError::Disconnected;
                    break;
                }
            }
        }
        let Some(last) = last else { return };
        let new = Arc::new(state.context(last));
        let old = state.newest.replace(Arc::clone(&new));
        for name in &state.windows {
            let window = |cx| ProgramWindow::find(cx, name);
            let delay = match (old.as_deref().and_then(window), window(&new)) {
                (Some(old), Some(new)) if old.looks_like(&new) => continue,
                // A program without sensors shows numbers, which change all the time. A sensor changes seldom.
                (Some(_), Some(new)) if new.program.state.sensors().next().is_none() => state.delay,
                _ => Duration::ZERO,
            };
            ctx.request_repaint_after_for(delay, viewport(name));
        }
        self.received.notify_all();
    }

    /// `None` before the first snapshot.
    pub(crate) fn newest(&self) -> Option<Arc<ViewContext>> {
        self.state().newest.clone()
    }

    /// Whether the world has ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.state().has_ended
    }

    /// The programs that have a window of their own.
    pub(crate) fn windows(&self) -> BTreeSet<NodeName> {
        self.state().windows.clone()
    }

    /// Call this in each frame of the Lab, with the windows that it shows.
    pub(crate) fn set_windows(&self, windows: BTreeSet<NodeName>) {
        self.state().windows = windows;
    }

    /// Notes a click in a program's window.
    pub(crate) fn note_click(&self) {
        self.state().clicked = Some(Instant::now());
    }

    /// How long the Lab waits before it shows a new snapshot.
    #[cfg(not(target_arch = "wasm32"))]
    pub(crate) fn delay_of_lab(&self) -> Duration {
        /// One thread paints all windows, and a frame of the Lab takes longest. So the programs' windows get this time to show
        /// the result of a click first.
        const HEAD_START: Duration = Duration::from_millis(120);
        let state = self.state();
        let head_start =
            state.clicked.map_or(Duration::ZERO, |at| HEAD_START.saturating_sub(at.elapsed()));
        head_start.max(state.delay)
    }

    /// Waits until there is a newer snapshot than `shown`. Returns false after `timeout`.
    #[cfg_attr(
        target_arch = "wasm32",
        expect(
            clippy::disallowed_methods,
            reason = "only a deferred window waits; a page has none"
        )
    )]
    pub(crate) fn wait_for_newer(&self, shown: &Arc<ViewContext>, timeout: Duration) -> bool {
        let is_shown = |state: &mut State| {
            state.newest.as_ref().is_some_and(|newest| Arc::ptr_eq(newest, shown))
        };
        let waited = self.received.wait_timeout_while(self.state(), timeout, is_shown);
        waited.is_ok_and(|(_, result)| !result.timed_out())
    }

    /// Waits until the world has ended, or has sent nothing for `timeout`.
    #[cfg(not(target_arch = "wasm32"))]
    pub(crate) fn wait_for_end(&self, timeout: Duration) {
        while self.snapshots.recv_timeout(timeout).is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::system::Command;

    use super::*;
    use crate::gui::fixtures::{SimLab, dual_board, program_mut};

    const LONG: Duration = Duration::from_mins(1);

    #[test]
    fn a_snapshot_repaints_the_open_windows_that_it_changes() {
        let (world, snapshots) = crossbeam_channel::unbounded();
        let feed = Feed::new(snapshots);
        let names = ["card1_monitor", "card2_monitor", "global_display"].map(NodeName::new);
        let mut snapshot = dual_board();
        world.send(Arc::new(snapshot.clone())).expect("the feed listens");
        feed.receive(&Context::default());
        feed.set_windows(names[..2].iter().cloned().collect());
        for changed in ["card1_monitor", "global_display"] {
            program_mut(&mut snapshot, changed).state.note = "new".to_owned();
        }
        world.send(Arc::new(snapshot)).expect("the feed listens");
        let ctx = Context::default();
        let repainted = Arc::new(Mutex::new(Vec::new()));
        let requests = Arc::clone(&repainted);
        ctx.set_request_repaint_callback(move |request| {
            requests.lock().expect("no panic").push(request.viewport_id);
        });
        // A viewport that has had no frame yet expects one anyway.
        for _ in 0..2 {
            for name in &names {
                let input = egui::RawInput { viewport_id: viewport(name), ..Default::default() };
                drop(ctx.run_logic(&input, |_| {}));
            }
        }
        repainted.lock().expect("no panic").clear();
        feed.receive(&ctx);
        assert_eq!(*repainted.lock().expect("no panic"), [viewport(&names[0])]);
    }

    #[test]
    fn the_lab_has_fewer_frames_during_a_flood_but_not_after_a_command() {
        let (world, snapshots) = crossbeam_channel::unbounded();
        let feed = Feed::new(snapshots);
        let mut lab = SimLab::builtin("counting");
        // Publishes `numbers` messages, and feeds a snapshot with this time and count of commands.
        // Returns how long the Lab waits with that snapshot, and between its frames.
        let mut delays_after = |numbers, ms, commands_done| {
            if numbers > 0 {
                lab.execute(Command::Publish { program: NodeName::new("counter"), count: numbers });
            }
            let now = Duration::from_millis(ms);
            world
                .send(Arc::new(Snapshot { now, commands_done, ..lab.snapshot() }))
                .expect("the feed listens");
            feed.receive(&Context::default());
            (feed.delay_of_lab(), feed.newest().expect("a snapshot").frame_delay)
        };
        let none = (Duration::ZERO, Duration::ZERO);
        let flood = (STEADY_DELAY, FLOOD_DELAY);
        assert_eq!(delays_after(0, 0, 0), none);
        assert_eq!(delays_after(50, 30, 0), flood);
        assert_eq!(delays_after(50, 60, 1), none, "the effect of a command");
        assert_eq!(delays_after(200, 400, 1), flood);
        assert_eq!(delays_after(1, 60_000, 1), (STEADY_DELAY, Duration::ZERO), "the flood is over");
    }

    #[test]
    fn a_window_can_wait_for_the_next_snapshot() {
        let (world, snapshots) = crossbeam_channel::unbounded();
        let feed = Feed::new(snapshots);
        let send = || {
            world.send(Arc::new(dual_board())).expect("the feed listens");
            feed.receive(&Context::default());
        };
        send();
        let shown = feed.newest().expect("a snapshot");
        assert!(!feed.wait_for_newer(&shown, Duration::ZERO));
        std::thread::scope(|scope| {
            scope.spawn(send);
            assert!(feed.wait_for_newer(&shown, LONG));
        });
    }

    #[test]
    fn waiting_for_the_end_outlasts_the_last_snapshots() {
        let (world, snapshots) = crossbeam_channel::bounded(0);
        let feed = Feed::new(snapshots);
        let last_snapshots = std::thread::spawn(move || {
            (0..3).all(|_| world.send_timeout(Arc::new(dual_board()), LONG).is_ok())
        });
        feed.wait_for_end(LONG);
        feed.receive(&Context::default());
        assert!(feed.has_ended());
        assert!(last_snapshots.join().expect("no panic"));
    }
}
