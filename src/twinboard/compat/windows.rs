//! Keeps the public function that opens the windows working for users of the library. Its callers
//! give it a channel of [`Command`]s to their world, but the windows send the wider, private type
//! `Request`. A thread converts between the two.

use std::sync::{Arc, OnceLock};
use std::thread;

use crossbeam_channel::{Receiver, Sender, bounded};
use twinboard_configuration::system::Command;
use twinboard_configuration::system::command::to_command;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::{MAX_WAITING_REQUESTS, Request};

use crate::gui::{self, Choice, DisplayError, Options, Waker};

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
    thread::spawn(move || pass_on(&received, &commands, || waker.get()?.live_world()));
    gui::open(options, snapshots, requests, move |waker| {
        on_ready(slot.get_or_init(|| waker).clone());
    })
}

/// Sends each request as a command. No command can stand for a live request, because a script must not be able to give
/// consent. Such a request goes straight to the world that the windows show.
fn pass_on(
    requests: &Receiver<Request>,
    commands: &Sender<Command>,
    live_world: impl Fn() -> Option<Sender<Request>>,
) {
    for request in requests {
        let is_last = matches!(request, Request::Command(Command::Quit));
        let is_sent = match request {
            Request::Command(command) => commands.send(command).is_ok(),
            Request::Step(step) => commands.send(to_command(&step.into())).is_ok(),
            Request::Live(_) => live_world().is_some_and(|world| world.send(request).is_ok()),
        };
        if is_last || !is_sent {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::scenario::PrivateStep;
    use twinboard_execution::world::request::LiveRequest;

    use super::*;

    #[test]
    fn steps_become_commands_and_consent_does_not() {
        let (to_world, at_world) = bounded(4);
        let step = Request::Step(PrivateStep::Console("mosquitto_sub -t a".to_owned()));
        let decline = Request::Live(LiveRequest::Decline);
        let quit = Request::from(Command::Quit);
        let (requests, received) = bounded(4);
        let (commands, sent) = bounded(4);
        for request in [&step, &decline, &quit] {
            requests.send(request.clone()).expect("it has room");
        }
        pass_on(&received, &commands, || Some(to_world.clone()));
        assert_eq!(sent.try_iter().map(Request::from).collect::<Vec<_>>(), [step, quit]);
        assert_eq!(at_world.try_iter().collect::<Vec<_>>(), [decline]);
    }
}
