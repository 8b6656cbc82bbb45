//! The monitor of card 1. It has sensors 1 to 3, and publishes them on `sensors/card1`.

use rumqttc::QoS;
use shared::{Board, Event, Outcome, States, mqtt};

const OWN_SENSORS: &[u8] = &[1, 2, 3];
const QOS: QoS = QoS::ExactlyOnce;
/// The broker keeps the last message of the topic, and gives it to each new subscriber.
const RETAIN: bool = true;

fn main() {
    shared::run("Card 1 monitor", OWN_SENSORS, card1);
}

fn card1(board: &Board) -> Outcome {
    let mut options = mqtt::options("card1_monitor", 1883)?;
    let mut states = States::unknown(OWN_SENSORS);
    board.show(&states);

    // 1. Restore, before anything is published. While the bridge is cut, `sensors/all` lacks the
    // last clicks, so `sensors/card1` is read after it, and wins. If nothing is retained, the
    // sensors stay unknown for now, because card 2 may still know them.
    if let Some(all) = mqtt::read_retained(&options, "sensors/all", board)? {
        states.update(OWN_SENSORS, &all);
        states.default_to_ok(OWN_SENSORS);
    }
    if let Some(card1) = mqtt::read_retained(&options, "sensors/card1", board)? {
        states.update(OWN_SENSORS, &card1);
    }

    // 2. Open a persistent session: the broker queues messages while this program is away.
    options.set_clean_session(false);
    let client = mqtt::connect(options, board);

    // 3. Handle one event after the other, and publish the states after each.
    loop {
        board.show(&states);
        let unknown = states.unknown_sensors();
        match board.next_event()? {
            // The broker may have lost its data, so subscribe after each connection.
            Event::Connected => {
                client.subscribe("sensors/all", QOS)?;
                client.subscribe("sensors/card1", QOS)?;
            }
            Event::Click(click) => states.apply(click),
            // Card 2 publishes `sensors/all` after each `sensors/card1`, with the states it knows.
            Event::Message(message) if message.topic == "sensors/all" && !unknown.is_empty() => {
                let Some(all) = board.read(&message) else { continue };
                states.update(&unknown, &all);
                states.default_to_ok(&unknown);
            }
            // Mostly, this is its own last message. If it has other states, publish the true ones below.
            Event::Message(message) if message.topic == "sensors/card1" => {
                if board.read(&message).as_ref() == Some(&states) {
                    continue;
                }
            }
            Event::Message(_) => continue,
        }
        client.publish("sensors/card1", QOS, RETAIN, states.to_json())?;
    }
}
