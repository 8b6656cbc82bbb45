//! The header's verdict about a broken promise. It has no number, because breaches are counted for
//! each hop. The account adds what they have meant for the subscribers.

use twinboard_execution::trace::{Endpoint, Event};
use twinboard_execution::verdict::{Breach, Cause, Diagnosis, RumqttdLimit};
use twinboard_messaging::text::capitalized;

use super::{BreachKind, Evidence, Level, Snapshot, Verdict, WITHOUT_PERSISTENCE};

impl Verdict {
    /// Its evidence adds the cause that explains it, and the fix.
    pub(super) fn of_breach(snapshot: &Snapshot, breach: &Breach) -> Self {
        let diagnosis = diagnosis_of(snapshot, breach);
        let cause = diagnosis.map(|diagnosis| diagnosis.cause);
        let (text, short) = match breach.kind {
            BreachKind::Lost => ("A broker has lost what it had accepted", "Loss"),
            BreachKind::Doubled => ("A duplicate violates the QoS", "QoS violated"),
            BreachKind::Reordered => ("Messages have come out of order", "Out of order"),
            BreachKind::Forgot => ("A broker has lost a session", "Session lost"),
            BreachKind::Loop => ("Messages have circulated in a loop", "Loop"),
            BreachKind::Disagree => ("The brokers retain different messages", "Brokers differ"),
            BreachKind::Shows => ("A program shows a wrong state", "Wrong state"),
            BreachKind::Claims => ("A program claims an acknowledgement", "False claim"),
            // Beside the count of a duplicate that QoS 1 allows, the general words would blame that.
            BreachKind::Conduct if cause == Some(Cause::Rumqttd(RumqttdLimit::DupFlag)) => {
                ("rumqttd has sent a wrong DUP flag", "Wrong DUP flag")
            }
            BreachKind::Conduct => ("The MQTT standard is violated", "Violation"),
        };
        let why = match (cause, breach.kind) {
            (Some(Cause::NoDisk), BreachKind::Lost | BreachKind::Forgot) => WITHOUT_PERSISTENCE,
            (Some(Cause::CutHandshake), _) => ": a handshake of rumqttd was cut",
            _ => "",
        };
        let mut description = breach.description.clone();
        if let Some(diagnosis) = diagnosis {
            description += &format!(". {}", capitalized(&diagnosis.what));
            description.extend(diagnosis.fix.map(|fix| format!(". Fix: {fix}")));
        }
        let entry = breach.entries.first().map(|entry| entry.number);
        let verdict = Self::new(Level::Bad, format!("{text}{why}"), short);
        Self { without_reason: Some(text.to_owned()), ..verdict }
            .leading_to(Evidence::Breach(description, entry))
    }
}

/// The cause that can explain a breach, in the broker that comes first in its packets. The receiver
/// of a packet comes before its sender. Any broker can explain a breach that has no packets.
fn diagnosis_of<'a>(snapshot: &'a Snapshot, breach: &Breach) -> Option<&'a Diagnosis> {
    let mut fitting = snapshot.lab.causes.iter().filter(|it| can_explain(it.cause, breach.kind));
    let packets = breach.entries.iter().filter_map(|entry| match &entry.event {
        Event::Packet(packet) => Some([packet.receiver(), packet.sender()]),
        _ => None,
    });
    let mut ends = packets.flatten().peekable();
    if ends.peek().is_none() {
        return fitting.next();
    }
    // A standby counts as its primary.
    let pairs = snapshot.system.same_brokers();
    let broker_of = |end: &Endpoint| {
        let pair = pairs.iter().find(|(machine, _)| end.as_board() == Some(machine));
        pair.map_or_else(|| end.clone(), |(_, primary)| Endpoint::Board(primary.clone()))
    };
    ends.find_map(|end| fitting.clone().find(|it| broker_of(&it.session.broker) == broker_of(end)))
}

fn can_explain(cause: Cause, kind: BreachKind) -> bool {
    use RumqttdLimit::{DupFlag, FirstQos, KeepAlive, PacketId, Unsubscribe, UnsubscribeAnswers};
    match cause {
        Cause::Rumqttd(DupFlag | FirstQos | KeepAlive | Unsubscribe | UnsubscribeAnswers) => {
            kind == BreachKind::Conduct
        }
        Cause::Rumqttd(PacketId) => kind != BreachKind::Forgot,
        Cause::CutHandshake => !matches!(kind, BreachKind::Conduct | BreachKind::Forgot),
        cause => cause.is_of_broker() && !matches!(kind, BreachKind::Conduct | BreachKind::Loop),
    }
}
