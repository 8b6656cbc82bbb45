//! The global display. It shows the six sensors in `sensors/all`, and publishes no states.

use rumqttc::QoS;
use shared::{ALL_SENSORS, Board, Event, Outcome, States, mqtt};

const QOS: QoS = QoS::ExactlyOnce;

fn main() {
    shared::run("Global display", &[], display);
}

fn display(board: &Board) -> Outcome {
    let mut options = mqtt::options("global_display", 1884)?;
    let mut states = States::unknown(ALL_SENSORS);
    board.show(&states);

    // 1. Restore from the retained `sensors/all`.
    if let Some(all) = mqtt::read_retained(&options, "sensors/all", board)? {
        states.update(ALL_SENSORS, &all);
    }

    // 2. Open a persistent session: it brings the messages that this program has missed.
    options.set_clean_session(false);
    let client = mqtt::connect(options, board);

    // 3. Handle one event after the other.
    loop {
        board.show(&states);
        match board.next_event()? {
            // The broker may have lost its data, so subscribe after each connection.
            Event::Connected => client.subscribe("sensors/all", QOS)?,
            Event::Message(message) if message.topic == "sensors/all" => {
                let Some(all) = board.read(&message) else { continue };
                states.update(ALL_SENSORS, &all);
            }
            Event::Message(_) | Event::Click(_) => {}
        }
    }
}
