//! The monitor of card 1. It publishes its sensors on `sensors/card1`.

use rumqttc::QoS;
use shared::{Board, CARD1_SENSORS, Event, Outcome, Program, Session, States, restore};

const QOS: QoS = QoS::ExactlyOnce;
/// The broker keeps the last message of the topic, and gives it to each new subscriber.
const RETAIN: bool = true;

pub const PROGRAM: Program =
    Program { title: "Card 1 monitor", id: "card1_monitor", sensors: CARD1_SENSORS, run };

fn main() {
    shared::run_alone(PROGRAM, 1883);
}

fn run(board: &Board) -> Outcome {
    // 1. Restore, before anything is published. If nothing is retained, the sensors stay unknown
    // for now, because card 2 may still know them.
    let mut states = States::unknown(CARD1_SENSORS);
    board.show(&states);
    if restore(board, "sensors/all", &mut states)? {
        states.default_to_ok(CARD1_SENSORS);
    }
    // While the bridge is cut, `sensors/all` lacks the last clicks. So the own last message wins.
    if RETAIN {
        restore(board, "sensors/card1", &mut states)?;
    }

    // 2. Open a persistent session: the broker queues messages while this program is away.
    let mut session = Session::open(board);

    // 3. Handle one event after the other. Unless it ends with `continue`, publish the states.
    loop {
        board.show(&states);
        let unknown = states.unknown_sensors();
        match session.next_event()? {
            // The broker may have lost its data, so subscribe after each connection.
            Event::Connected { .. } => {
                session.subscribe("sensors/all", QOS)?;
                session.subscribe("sensors/card1", QOS)?;
            }
            Event::Click(click) => states.apply(click),
            // Card 2 publishes `sensors/all` after each `sensors/card1`, with the states it knows.
            Event::Message(message) if message.topic == "sensors/all" && !unknown.is_empty() => {
                let Some(all) = board.read(&message) else { continue };
                states.update(&unknown, &all);
                states.default_to_ok(&unknown);
            }
            // This is its own topic. If another client has published other states, replace them.
            Event::Message(message) if message.topic == "sensors/card1" => {
                if !session.needs_correction(&message, &states) {
                    continue;
                }
            }
            Event::Message(_) => continue,
            Event::Stop => return session.close(),
        }
        session.publish("sensors/card1", QOS, RETAIN, &states)?;
    }
}
