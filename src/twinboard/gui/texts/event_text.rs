//! Turns an event of the trace into a subject, a text and a [`Level`] that says how good or bad it
//! is. The colours and the icon of each level are here, too, for all windows.

use egui::Color32;
use lucide_icons::Icon;
use twinboard_configuration::system::System;
use twinboard_execution::trace::Entry;
use twinboard_execution::trace::Event;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::broker;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::program::Event as ProgramEvent;
use twinboard_messaging::program::fence::is_fence;

use super::names;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::style::tokens::Palette;
use egui::{Label, RichText, Ui};

pub(crate) use twinboard_execution::trace::action_text::Level;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EventText {
    /// The part that the event is about: "Board 1's broker", "Card 1 monitor".
    pub subject: String,
    pub text: String,
    pub level: Level,
}

impl EventText {
    /// The text of `event`, with the names of the parts of `snapshot`.
    pub(crate) fn of(snapshot: &Snapshot, event: &Event) -> Self {
        Self::in_system(&snapshot.system, event)
    }

    /// The text of `event`, with the names that the user knows from `system`.
    pub(crate) fn in_system(system: &System, event: &Event) -> Self {
        let lab = || "Lab".to_owned();
        let (subject, (text, level)) = match event {
            Event::Broker { board, event } => (
                names::part(system, board.as_str()),
                broker_text(&event.with_client(|id| names::client(system, id.as_str()))),
            ),
            Event::Program { program, event } => {
                (names::part(system, program.as_str()), program_text(event))
            }
            Event::Packet(packet) => {
                let text = format!(
                    "{} to {}",
                    packet.describe(),
                    names::endpoint(system, packet.receiver())
                );
                let level = if packet.outcome.arrived() { Level::Normal } else { Level::Bad };
                (names::endpoint(system, packet.sender()), (text, level))
            }
            Event::ConnectionEnded { connection, reason } => {
                let text = format!(
                    "connection to {} ended: {reason}",
                    names::endpoint(system, &connection.target)
                );
                (names::endpoint(system, &connection.dialer), (text, Level::Warn))
            }
            Event::EngineSays { board, line } => {
                // The words of another program stay as they are.
                let subject = names::board(system, board.as_str());
                return Self { subject, text: line.clone(), level: Level::Normal };
            }
            Event::EngineDrops { board, client } => {
                let client = names::client(system, client.as_str());
                let text = format!("drops messages for {client}: its queue is full");
                (names::board(system, board.as_str()), (text, Level::Bad))
            }
            Event::Missed { packets } => {
                let text = format!("{packets} packets are not listed, because they came too fast");
                (lab(), (text, Level::Warn))
            }
            Event::Fresh => {
                let text = "all brokers and programs start again without data".to_owned();
                (lab(), (text, Level::Normal))
            }
            Event::Note(text) => (lab(), (text.clone(), Level::Normal)),
            _ => match event.action_text() {
                Some(action) if matches!(event, Event::Power { .. } | Event::Disk { .. }) => {
                    (names::board(system, action.subject), (action.long, action.level))
                }
                Some(action) => (names::part(system, action.subject), (action.long, action.level)),
                None => (lab(), (event.describe(), Level::Normal)),
            },
        };
        Self { subject, text, level }
    }
}

/// Whether an event is about a fence, which the windows hide.
pub(crate) fn is_internal(event: &Event) -> bool {
    use broker::Event as E;
    let name = match event {
        Event::Packet(packet) => packet.topic().map_or("", |topic| topic.as_str()),
        Event::Broker { event: E::Subscribed { filter, .. }, .. } => filter.as_str(),
        Event::Broker {
            event: E::Published { topic, .. } | E::Sent { topic, .. } | E::Dropped { topic, .. },
            ..
        } => topic.as_str(),
        _ => "",
    };
    is_fence(name)
}

fn broker_text(event: &broker::Event) -> (String, Level) {
    use broker::Event as E;
    let level = match event {
        E::Published { .. }
        | E::TakenOut { .. }
        | E::Queued { .. }
        | E::Outdated { .. }
        | E::Sent { .. }
        | E::Delivered { .. }
        | E::Subscribed { .. }
        | E::Unsubscribed { .. }
        | E::Committed { .. }
        | E::BridgeDials { .. } => Level::Normal,
        E::Connected { .. } | E::SessionMoved { .. } | E::BridgeUp { .. } | E::StoreWorks => {
            Level::Good
        }
        E::Disconnected { .. }
        | E::SessionExpired { .. }
        | E::SessionUnreachable { .. }
        | E::RemoteForgot { .. }
        | E::Standby { .. }
        | E::TooSlow { .. }
        | E::Dropped { reason: DropReason::Away, .. } => Level::Warn,
        E::Refused { .. }
        | E::SessionLost { .. }
        | E::NodeQueueLost { .. }
        | E::Dropped { .. }
        | E::BridgeDown { .. }
        | E::SubscriptionRefused { .. }
        | E::StoreFails { .. } => Level::Bad,
    };
    (event.to_string(), level)
}

fn program_text(event: &ProgramEvent) -> (String, Level) {
    use ProgramEvent as E;
    let level = match event {
        E::Connected { .. } | E::Restored => Level::Good,
        E::Disconnected { .. } | E::ClicksDropped { .. } | E::Odd { .. } => Level::Bad,
        E::Sensor { state: Some(false), .. } | E::Ignored { .. } => Level::Warn,
        E::Sensor { .. } | E::LimitReached { .. } => Level::Normal,
    };
    (event.to_string(), level)
}

/// Adds the time, the subject and the text of an event to a row.
pub(crate) fn show(ui: &mut Ui, cx: &ViewContext, entry: &Entry) {
    let palette = theme::palette(ui);
    let EventText { subject, text, level } = EventText::of(cx, &entry.event);
    // Simulated time is often stepped event by event, so it needs milliseconds.
    let at =
        if cx.clock.is_real_time() { cx.clock.hms(entry.at) } else { cx.clock.hms_milli(entry.at) };
    let at = RichText::new(at).monospace().color(palette.weak);
    ui.label(at).on_hover_text(format!("{}, event {}", cx.clock.hms_milli(entry.at), entry.number));
    ui.add(Label::new(theme::bold(subject)));
    ui.label(RichText::new(text.replace('\n', " ")).color(colour(palette, level)));
}

pub(crate) fn colour(palette: &Palette, level: Level) -> Color32 {
    match level {
        Level::Normal => palette.text,
        Level::Good => palette.good,
        Level::Warn => palette.warn,
        Level::Bad => palette.bad,
    }
}

/// The colour for the state of a part. One that is stopped is neither good nor bad, and looks pale.
pub(crate) fn state_colour(palette: &Palette, level: Level) -> Color32 {
    if level == Level::Normal { palette.weak } else { colour(palette, level) }
}

/// The colours of a badge: its background and its text.
pub(crate) fn tint(palette: &Palette, level: Level) -> (Color32, Color32) {
    let fill = match level {
        Level::Normal => palette.button,
        Level::Good => palette.good_fill,
        Level::Warn => palette.warn_fill,
        Level::Bad => palette.bad_fill,
    };
    (fill, colour(palette, level))
}

pub(crate) fn icon(level: Level) -> Icon {
    match level {
        Level::Normal => Icon::Info,
        Level::Good => Icon::Check,
        Level::Warn => Icon::TriangleAlert,
        Level::Bad => Icon::CircleAlert,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use twinboard_configuration::system::Action;
    use twinboard_configuration::system::{CableName, HostName, NodeName};
    use twinboard_messaging::broker::event::{Cause, IncomingPacket, WaitReason};
    use twinboard_messaging::broker::{ConnId, MessageId};
    use twinboard_messaging::cable::CableCommand;
    use twinboard_messaging::cable::Fault;
    use twinboard_messaging::cable::fault::Delay;
    use twinboard_messaging::mqtt::{ClientId, QoS, Topic};
    use twinboard_messaging::program::SensorName;
    use twinboard_messaging::program::count::{self, Anomaly, CounterRun};

    use super::*;
    use crate::gui::fixtures;

    /// Asserts the level of an event, and its "subject: text" in the system `dual-board`.
    fn check(event: &Event, expected: &str, level: Level) {
        let event_text = EventText::of(&fixtures::dual_board(), event);
        assert_eq!(format!("{}: {}", event_text.subject, event_text.text), expected);
        assert_eq!(event_text.level, level, "{expected}");
    }

    #[test]
    fn broker_events() {
        use broker::Event as E;
        let check_text = |event: broker::Event, expected: &str, level| {
            let board = HostName::new("board1");
            let expected = format!("Board 1's broker: {expected}");
            check(&Event::Broker { board, event }, &expected, level);
        };
        let client = ClientId::new("c");
        let topic = Topic::parse("a/b").expect("a topic");
        let bridge = || String::from("up");
        let reason = || String::from("why");
        let qos = QoS::ExactlyOnce;
        let connected = |session_present, clean_session| E::Connected {
            conn: ConnId(1),
            client: client.clone(),
            session_present,
            clean_session,
        };
        check_text(connected(false, true), "c connected with a clean session", Level::Good);
        check_text(connected(true, false), "c connected and resumes its session", Level::Good);
        check_text(
            connected(false, false),
            "c connected with a new persistent session",
            Level::Good,
        );
        let refused = |client| E::Refused { client, reason: reason() };
        check_text(refused(None), "refused a connection: why", Level::Bad);
        let without_id = refused(Some(ClientId::default()));
        check_text(without_id, "refused a client without an id: why", Level::Bad);
        check_text(refused(Some(client.clone())), "refused c: why", Level::Bad);
        let disconnected = E::Disconnected { client: client.clone(), reason: reason() };
        check_text(disconnected, "c disconnected: why", Level::Warn);
        let published = |client, retain, size_bytes| E::Published {
            message: MessageId(1),
            packet: None,
            client,
            topic: topic.clone(),
            qos,
            retain,
            size_bytes,
        };
        let by = Some(client.clone());
        check_text(
            published(by, true, 52),
            "published the will message of c on a/b (QoS 2, retained, 52 bytes)",
            Level::Normal,
        );
        let own = published(None, false, 1);
        check_text(own, "the broker published a/b (QoS 2, 1 byte)", Level::Normal);
        for (reason, text) in [
            (DropReason::QueueFull, "its queue is full"),
            (DropReason::SlowReader, "it does not read"),
            (DropReason::ReservedTopic, "only the broker publishes there"),
        ] {
            let dropped = E::Dropped {
                message: None,
                client: client.clone(),
                topic: topic.clone(),
                qos,
                reason,
            };
            check_text(dropped, &format!("a/b (QoS 2) was not queued for c: {text}"), Level::Bad);
        }
        let too_large = E::Dropped {
            message: None,
            client: client.clone(),
            topic: topic.clone(),
            qos,
            reason: DropReason::TooLarge,
        };
        let text = "a/b (QoS 2) of c was not accepted: it exceeds message_size_limit";
        check_text(too_large, text, Level::Bad);
        let dialling = E::BridgeDials { bridge: bridge(), address: String::from("h:1") };
        check_text(dialling, "up connects to h:1", Level::Normal);
        let up = |session_present| E::BridgeUp { bridge: bridge(), session_present };
        check_text(
            up(true),
            "up is connected; the remote broker had kept its session",
            Level::Good,
        );
        check_text(
            up(false),
            "up is connected; the remote broker began a new session",
            Level::Good,
        );
        let down = E::BridgeDown { bridge: bridge(), reason: reason() };
        check_text(down, "up is not connected: why", Level::Bad);
        for (in_flight, rest) in [
            (0, "no message was in flight"),
            (1, "1 message is sent again"),
            (7, "7 messages are sent again"),
        ] {
            let forgot = E::RemoteForgot { bridge: bridge(), in_flight };
            let expected = format!("the remote broker of up has lost its session; {rest}");
            check_text(forgot, &expected, Level::Warn);
        }
        let fails = E::StoreFails { reason: reason() };
        check_text(fails, "the store does not accept new messages: why", Level::Bad);
        check_text(E::StoreWorks, "the store accepts new messages again", Level::Good);
    }

    #[test]
    fn broker_events_about_single_messages() {
        use broker::Event as E;
        let check_text = |event: broker::Event, expected: &str| {
            let board = HostName::new("board1");
            let expected = format!("Board 1's broker: {expected}");
            check(&Event::Broker { board, event }, &expected, Level::Normal);
        };
        let topic = Topic::parse("a/b").expect("a topic");
        let qos = QoS::ExactlyOnce;
        let client = || ClientId::new("c");
        let packet = IncomingPacket {
            conn: ConnId(1),
            packet_id: None,
            rule: Some("topic # in 2".to_owned()),
        };
        let published = E::Published {
            message: MessageId(1),
            packet: Some(Box::new(packet)),
            client: Some(client()),
            topic: topic.clone(),
            qos,
            retain: false,
            size_bytes: 1,
        };
        let expected = "c published a/b (QoS 2, 1 byte), forwarded by topic # in 2";
        check_text(published, expected);
        let message = MessageId(1);
        let becomes = MessageId(2);
        let rule = "topic # out 2".to_owned();
        let out = E::TakenOut { message, becomes, client: client(), rule, topic: topic.clone() };
        check_text(out, "goes out by c as a/b (topic # out 2)");
        for (behind, text) in [
            (WaitReason::Offline, "it is not connected"),
            (WaitReason::Window, "too many messages are in flight, or the broker is computing"),
            (WaitReason::SlowReader, "it does not read"),
        ] {
            let waits = E::Queued { message, client: client(), qos, cause: Cause::Live, behind };
            check_text(waits, &format!("queued for c: {text}"));
        }
        for (cause, text) in [
            (Cause::Live, ""),
            (Cause::Subscribed, ", retained, because it subscribed"),
            (Cause::BridgeConnected, ", retained, because the bridge connected"),
        ] {
            let sent = E::Sent {
                message: Some(message),
                client: client(),
                conn: ConnId(1),
                packet_id: None,
                topic: topic.clone(),
                qos,
                retain: false,
                dup: false,
                cause,
            };
            check_text(sent, &format!("sent a/b (QoS 2) to c{text}"));
        }
        let delivered = E::Delivered { message, client: client() };
        check_text(delivered, "c has acknowledged it");
        let committed = E::Committed { number: 3, records: 2 };
        check_text(committed, "commit 3 is durable (2 records)");
    }

    #[test]
    fn program_events() {
        use ProgramEvent as E;
        let check_text = |event: ProgramEvent, expected: &str, level| {
            let program = NodeName::new("p");
            check(&Event::Program { program, event }, &format!("p: {expected}"), level);
        };
        let connected = |session_present| E::Connected { session_present };
        check_text(connected(true), "connected, and resumed its session", Level::Good);
        check_text(connected(false), "connected with a new session", Level::Good);
        let reason = || String::from("why");
        check_text(E::Disconnected { reason: reason() }, "not connected: why", Level::Bad);
        check_text(E::Restored, "has received its retained and queued messages", Level::Good);
        let sensor = |state| E::Sensor { sensor: SensorName::from(4), state, value: None };
        check_text(sensor(Some(true)), "sensor 4 is OK", Level::Normal);
        check_text(sensor(Some(false)), "sensor 4 is KO", Level::Warn);
        check_text(sensor(None), "sensor 4 is unknown", Level::Normal);
        let ignored = E::Ignored { topic: String::from("t"), reason: reason() };
        check_text(ignored, "ignored a message on t: why", Level::Warn);
        check_text(E::LimitReached { limit: 9 }, "counted to its limit of 9", Level::Normal);
        let odd = |so_far| {
            let at = Duration::ZERO;
            let run = CounterRun::new(1);
            let topic = Topic::parse("t").expect("a topic");
            let odd =
                Anomaly { at, fault: count::AnomalyKind::Doubled, numbers: (7, 7), run, topic };
            E::Odd { odd, so_far }
        };
        check_text(odd(1), "number 7 came again (run 00000001 on t)", Level::Bad);
        check_text(odd(10), "number 7 came again (run 00000001 on t); 10 so far", Level::Bad);
    }

    #[test]
    fn other_events() {
        let cable = CableName::new("up");
        let slow = CableCommand::Set(Fault::both(Delay { ms: 5, ..Delay::default() }));
        for (command, expected, level) in [
            (
                CableCommand::cut(),
                "up: its cable is cut, and both ends notice that at once",
                Level::Bad,
            ),
            (
                CableCommand::cut_silently(),
                "up: its cable is cut silently, so neither end notices",
                Level::Bad,
            ),
            (slow, "up: its cable delays packets by 5 ms", Level::Bad),
            (
                CableCommand::Clear("hold".to_owned()),
                "up: its cable no longer holds packets",
                Level::Warn,
            ),
            (
                CableCommand::Release { direction: None, packets: 1 },
                "up: its cable lets 1 held packet pass",
                Level::Warn,
            ),
            (CableCommand::Mend, "up: its cable is mended", Level::Good),
        ] {
            check(&Event::Cable { cable: cable.clone(), command }, expected, level);
        }
        let power = |board: &str, on| Event::Power { board: HostName::new(board), on };
        check(&power("board2", true), "Board 2: power on", Level::Good);
        check(&power("board2", false), "Board 2: power off", Level::Bad);
        check(&power("elsewhere", true), "elsewhere: power on", Level::Good);
        for (action, expected) in [
            (Action::Start, "x: started"),
            (Action::Stop, "x: stopped"),
            (Action::Restart, "x: restarted"),
            (Action::Kill, "x: killed, without a clean shutdown"),
            (Action::Freeze, "x: frozen"),
            (Action::Thaw, "x: thawed"),
        ] {
            check(&Event::Node { node: NodeName::new("x"), action }, expected, Level::Warn);
        }
        check(&Event::Note(String::from("fresh start")), "Lab: fresh start", Level::Normal);
    }
}
