//! Plays a [`Timeline`] in a thread. A window sends it requests and gets snapshots, just as with
//! the [live world](crate::world::live::start). While the run is paused, the thread sleeps.
//!
//! ```text
//! Request --> thread "timeline" --> Snapshot with RunStatus
//!               Controller <-- the real clock
//! ```

use std::io;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError, bounded};

use super::Timeline;
use super::controller::Controller;
use crate::world::RunningWorld;
use crate::world::request::{MAX_WAITING_REQUESTS, Request};
use crate::world::snapshot_sender::SnapshotSender;

/// The time between two snapshots while simulated time passes.
const FRAME: Duration = Duration::from_millis(33);
/// The time between two snapshots while simulated time passes but no turn happens.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);

/// The time between two snapshots during a long jump. A shorter one shows only its end.
const LONG_TASK: Duration = Duration::from_millis(200);

/// Plays a run from its current position. Links begin with `page`. Calls `changed`, which must not
/// block, after each new snapshot.
///
/// # Errors
/// When the thread cannot be started.
pub fn play(
    timeline: Timeline,
    page: String,
    changed: Box<dyn Fn() + Send>,
) -> io::Result<RunningWorld> {
    let (requests, receiver) = bounded(MAX_WAITING_REQUESTS);
    let (snapshot_sender, snapshots) = SnapshotSender::new(changed);
    RunningWorld::spawn("timeline", requests, snapshots, move || {
        let mut controller = Controller::new(timeline);
        controller.page = page;
        run(controller, &receiver, snapshot_sender);
    })
}

/// The thread's loop: sends a snapshot, waits for a request or the next frame, and advances the
/// run.
fn run(mut controller: Controller, requests: &Receiver<Request>, snapshot_sender: SnapshotSender) {
    let mut advanced_at = Instant::now();
    let mut shown_position = None;
    let mut shown_at = advanced_at;
    loop {
        let position = Some(controller.timeline.position());
        if position != shown_position || advanced_at >= shown_at + IDLE_INTERVAL {
            snapshot_sender.put(controller.snapshot());
            shown_position = position;
            shown_at = advanced_at;
        }
        let was_busy = controller.is_busy();
        let next = if was_busy {
            requests.recv_timeout(Duration::ZERO)
        } else if controller.playing {
            requests.recv_deadline(advanced_at + FRAME)
        } else {
            requests.recv().map_err(|_| RecvTimeoutError::Disconnected)
        };
        let first_request = match next {
            Ok(request) => Some(request),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => break,
        };
        let now = Instant::now();
        controller.advance(now - advanced_at);
        advanced_at = now;
        // A request may change what is shown without moving the run, so it forces a snapshot.
        if first_request.is_some() || was_busy {
            shown_position = None;
        }
        let waiting = requests.try_iter().take(MAX_WAITING_REQUESTS);
        controller.submit(first_request.into_iter().chain(waiting));
        if controller.work_while(|| now.elapsed() < LONG_TASK).is_break() {
            break;
        }
    }
    snapshot_sender.close();
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::system::Command;
    use twinboard_configuration::system::run_control::RunControl;

    use super::*;
    use crate::run::timeline::controller::tests::timeline;

    #[test]
    fn the_thread_plays_pauses_and_ends() {
        let (notify, notified) = crossbeam_channel::unbounded();
        let changed = move || notify.send(()).expect("the test listens");
        let worker = play(timeline(), String::new(), Box::new(changed)).expect("a thread");
        let next = || {
            let snapshot = worker.snapshots.recv().expect("a snapshot");
            snapshot.run_status.clone().expect("a simulated run")
        };
        while next().at == Duration::ZERO {}
        worker
            .requests
            .send(Command::RunControl(RunControl::Pause).into())
            .expect("the thread runs");
        while next().playing {}
        notified.recv().expect("`changed` was called");
        assert!(worker.snapshots.try_recv().is_err(), "nothing is new while it is paused");
        worker.end();
    }
}
