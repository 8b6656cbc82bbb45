//! The global display. It shows the sensors in `sensors/all`, and publishes no states.

use rumqttc::QoS;
use shared::{Board, Event, Outcome, Program, Session, States, all_sensors, restore};

const QOS: QoS = QoS::ExactlyOnce;

pub const PROGRAM: Program =
    Program { title: "Global display", id: "global_display", sensors: &[], run };

fn main() {
    shared::run_alone(PROGRAM, 1884);
}

fn run(board: &Board) -> Outcome {
    // 1. Restore from the retained `sensors/all`.
    let mut states = States::unknown(&all_sensors());
    board.show(&states);
    restore(board, "sensors/all", &mut states)?;

    // 2. Open a persistent session: it brings the messages that this program has missed.
    let mut session = Session::open(board);

    // 3. Handle one event after the other.
    loop {
        board.show(&states);
        match session.next_event()? {
            // The broker may have lost its data, so subscribe after each connection.
            Event::Connected { .. } => session.subscribe("sensors/all", QOS)?,
            Event::Message(message) if message.topic == "sensors/all" => {
                let Some(all) = board.read(&message) else { continue };
                states.update(&all_sensors(), &all);
            }
            Event::Message(_) | Event::Click(_) => {}
            Event::Stop => return session.close(),
        }
    }
}
