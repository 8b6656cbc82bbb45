//! The monitor of card 2. It adds the sensors of card 1 to its own, and publishes all of them on
//! `sensors/all`.

use rumqttc::QoS;
use shared::{Board, CARD1_SENSORS, CARD2_SENSORS, Event, Outcome, Program, Session, States};
use shared::{all_sensors, restore};

const QOS: QoS = QoS::ExactlyOnce;
/// The broker keeps the last message of the topic, and gives it to each new subscriber.
const RETAIN: bool = true;

pub const PROGRAM: Program =
    Program { title: "Card 2 monitor", id: "card2_monitor", sensors: CARD2_SENSORS, run };

fn main() {
    shared::run_alone(PROGRAM, 1884);
}

fn run(board: &Board) -> Outcome {
    // 1. Restore, before anything is published. The retained `sensors/all` is this program's own
    // last message. At the very first start there is none, and its sensors begin as OK.
    let mut states = States::unknown(&all_sensors());
    board.show(&states);
    restore(board, "sensors/all", &mut states)?;
    states.default_to_ok(CARD2_SENSORS);

    // 2. Open a persistent session: it brings what card 1 has published while this program was away.
    let mut session = Session::open(board);

    // 3. Handle one event after the other. Unless it ends with `continue`, publish the states.
    loop {
        board.show(&states);
        match session.next_event()? {
            // The broker may have lost its data, so subscribe after each connection.
            Event::Connected { .. } => {
                session.subscribe("sensors/card1", QOS)?;
                session.subscribe("sensors/all", QOS)?;
            }
            Event::Click(click) => states.apply(click),
            Event::Message(message) if message.topic == "sensors/card1" => {
                let Some(card1) = board.read(&message) else { continue };
                states.update(CARD1_SENSORS, &card1);
            }
            // This is its own topic. If another client has published other states, replace them.
            Event::Message(message) if message.topic == "sensors/all" => {
                if !session.needs_correction(&message, &states) {
                    continue;
                }
            }
            Event::Message(_) => continue,
            Event::Stop => return session.close(),
        }
        session.publish("sensors/all", QOS, RETAIN, &states)?;
    }
}
