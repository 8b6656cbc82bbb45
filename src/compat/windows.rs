//! The released way to open the windows, with a channel that takes [`Command`]s.

use std::sync::{Arc, OnceLock};
use std::thread;

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::gui::{self, Choice, DisplayError, Options, Waker};
use crate::system::Command;
use crate::system::command::to_command;
use crate::world::Snapshot;
use crate::world::request::{MAX_WAITING_REQUESTS, Request};

/// Opens the windows and returns after the last one is closed: with the scenario that the user wants to
/// open next, if there is one. Only the main thread may call it.
///
/// `on_ready` gets the waker before the first frame. Closing the Lab sends [`Command::Quit`]. If
/// the world drops its end of `snapshots`, the windows close. After this returns, the caller must
/// wait until the world has ended.
///
/// # Errors
/// [`DisplayError`], if there is no display. Its text names the command that needs none.
pub fn run(
    options: Options,
    snapshots: Receiver<Arc<Snapshot>>,
    commands: Sender<Command>,
    on_ready: impl FnOnce(Waker) + 'static,
) -> Result<Option<Choice>, DisplayError> {
    let (requests, received) = bounded(MAX_WAITING_REQUESTS);
    let waker: Arc<OnceLock<Waker>> = Arc::default();
    let slot = Arc::clone(&waker);
    // The windows send `Quit` last, or else the world has ended.
    thread::spawn(move || pass_on(&received, &commands, || waker.get()?.snapshot()));
    gui::open(options, snapshots, requests, move |waker| {
        on_ready(slot.get_or_init(|| waker).clone());
    })
}

/// Sends each request as a command. No command can stand for a live request, because a script must not be able to give
/// consent. Such a request goes straight to the world that has made the newest snapshot.
fn pass_on(
    requests: &Receiver<Request>,
    commands: &Sender<Command>,
    newest: impl Fn() -> Option<Arc<Snapshot>>,
) {
    for request in requests {
        let is_last = matches!(request, Request::Command(Command::Quit));
        let is_sent = match request {
            Request::Command(command) => commands.send(command).is_ok(),
            Request::Step(step) => commands.send(to_command(&step.into())).is_ok(),
            Request::Live(_) => newest()
                .and_then(|snapshot| snapshot.lab.live.as_ref()?.requests.send(request).ok())
                .is_some(),
        };
        if is_last || !is_sent {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::conf::scenario::PrivateStep;
    use crate::world::fixtures::dual_board;
    use crate::world::lab_view::LiveView;
    use crate::world::request::LiveRequest;

    #[test]
    fn steps_become_commands_and_consent_does_not() {
        let (to_world, at_world) = bounded(4);
        let mut snapshot = dual_board();
        snapshot.lab.live = Some(LiveView {
            requests: to_world,
            programs: BTreeMap::new(),
            awaiting_consent: BTreeMap::new(),
            cut_clients: BTreeSet::new(),
            network: BTreeMap::new(),
        });
        let snapshot = Arc::new(snapshot);
        let step = Request::Step(PrivateStep::Console("mosquitto_sub -t a".to_owned()));
        let (decline, quit) = (Request::Live(LiveRequest::Decline), Request::from(Command::Quit));
        let ((requests, received), (commands, sent)) = (bounded(4), bounded(4));
        for request in [&step, &decline, &quit] {
            requests.send(request.clone()).expect("it has room");
        }
        pass_on(&received, &commands, || Some(Arc::clone(&snapshot)));
        assert_eq!(sent.try_iter().map(Request::from).collect::<Vec<_>>(), [step, quit]);
        assert_eq!(at_world.try_iter().collect::<Vec<_>>(), [decline]);
    }
}
