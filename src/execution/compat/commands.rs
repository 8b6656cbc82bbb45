//! Keeps the public channel of a world working. Users of the library send [`Command`]s, but the
//! world reads only the wider, private type [`Request`]. A thread converts the one into the other.

use std::{io, thread};

use crossbeam_channel::{Sender, bounded};
use twinboard_configuration::system::Command;

use crate::world::request::{MAX_WAITING_REQUESTS, Request};

/// A channel whose commands are passed on as requests. The world is told to quit when its last sender is dropped.
///
/// # Errors
/// If the operating system gives no thread.
pub(crate) fn channel_to(requests: Sender<Request>) -> io::Result<Sender<Command>> {
    let (sender, commands) = bounded(MAX_WAITING_REQUESTS);
    let pass_on = move || {
        let before_quit = commands.iter().take_while(|command| !matches!(command, Command::Quit));
        for command in before_quit.chain([Command::Quit]) {
            if requests.send(command.into()).is_err() {
                return;
            }
        }
    };
    thread::Builder::new().name("commands".to_owned()).spawn(pass_on)?;
    Ok(sender)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_arrive_in_order_and_a_dropped_channel_ends_the_world() {
        let (requests, received) = bounded(1);
        let commands = channel_to(requests).expect("a thread");
        commands.send(Command::FreshStart).expect("it has room");
        commands.send(Command::Judge).expect("it has room");
        drop(commands);
        let expected = [Command::FreshStart, Command::Judge, Command::Quit].map(Request::Command);
        assert_eq!(received.iter().collect::<Vec<_>>(), expected);
    }
}
