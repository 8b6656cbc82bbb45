//! The monitor of card 2. It has sensors 4 to 6, adds those of card 1, and publishes all six on
//! `sensors/all`.

use rumqttc::QoS;
use shared::{ALL_SENSORS, Board, Event, Outcome, States, mqtt};

const OWN_SENSORS: &[u8] = &[4, 5, 6];
const CARD1_SENSORS: &[u8] = &[1, 2, 3];
const QOS: QoS = QoS::ExactlyOnce;
/// The broker keeps the last message of the topic, and gives it to each new subscriber.
const RETAIN: bool = true;

fn main() {
    shared::run("Card 2 monitor", OWN_SENSORS, card2);
}

fn card2(board: &Board) -> Outcome {
    let mut options = mqtt::options("card2_monitor", 1884)?;
    let mut states = States::unknown(ALL_SENSORS);
    board.show(&states);

    // 1. Restore, before anything is published. The retained `sensors/all` is this program's own
    // last message. At the very first start there is none, and its sensors begin as OK.
    if let Some(all) = mqtt::read_retained(&options, "sensors/all", board)? {
        states.update(ALL_SENSORS, &all);
    }
    states.default_to_ok(OWN_SENSORS);

    // 2. Open a persistent session: it brings what card 1 has published while this program was away.
    options.set_clean_session(false);
    let client = mqtt::connect(options, board);

    // 3. Handle one event after the other, and publish the states after each.
    loop {
        board.show(&states);
        match board.next_event()? {
            // The broker may have lost its data, so subscribe after each connection.
            Event::Connected => {
                client.subscribe("sensors/card1", QOS)?;
                client.subscribe("sensors/all", QOS)?;
            }
            Event::Click(click) => states.apply(click),
            Event::Message(message) if message.topic == "sensors/card1" => {
                let Some(card1) = board.read(&message) else { continue };
                states.update(CARD1_SENSORS, &card1);
            }
            // Mostly, this is its own last message. If it has other states, publish the true ones below.
            Event::Message(message) if message.topic == "sensors/all" => {
                if board.read(&message).as_ref() == Some(&states) {
                    continue;
                }
            }
            Event::Message(_) => continue,
        }
        client.publish("sensors/all", QOS, RETAIN, states.to_json())?;
    }
}
