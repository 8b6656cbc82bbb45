//! Finds out what the brokers have queued for a program that is not running, so that the user sees
//! what it will get at its next start.

use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{BrokerView, ProgramView};
use twinboard_messaging::text::counted;

use super::is_http_client;

/// How many messages are queued for a program, or why there is no such number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Queue {
    Messages(usize),
    CleanSession,
    /// This many are in the session that the program had before an edit made it clean.
    ToBeDiscarded(usize),
    /// Nobody can say what the broker will have when it starts.
    BrokerIsDown,
}

impl Queue {
    /// None for a program that receives no messages, or whose session only its own code knows.
    pub(crate) fn of(snapshot: &Snapshot, program: &ProgramView) -> Option<Self> {
        let facts = &program.setup.facts;
        if !program.setup.is_built_in()
            || facts.subscribes.is_empty()
            || is_http_client(&snapshot.system, &program.name)
        {
            return None;
        }
        let client = &facts.session.client_id;
        let queued_at = |broker: &BrokerView| {
            if !broker.reports_status {
                return snapshot.lab.journeys.queued_for(broker.name.as_str(), client);
            }
            let mut sessions = broker.sessions.iter();
            let session = sessions.find(|session| session.client == client.as_str());
            session.map_or(0, |session| session.queued)
        };
        let brokers = snapshot.brokers().map(|(_, broker)| broker);
        // Behind a balancer, several brokers may each have queued the same messages.
        let longest = brokers.filter(|broker| broker.run.is_alive()).map(queued_at).max();
        if facts.session.clean_session {
            let old = longest.filter(|count| *count > 0 && !program.run.is_alive());
            return Some(old.map_or(Self::CleanSession, Self::ToBeDiscarded));
        }
        let longest = longest?;
        let is_down = |board| super::is_down(snapshot, board);
        if longest == 0 && snapshot.broker_of(program).is_some_and(is_down) {
            return Some(Self::BrokerIsDown);
        }
        Some(Self::Messages(longest))
    }

    /// Describes the queue. Notifications about a bridge's state are named separately, because the
    /// count in the Lab's header leaves them out.
    pub(crate) fn sentence(self, snapshot: &Snapshot, program: &ProgramView) -> String {
        let notifications = queued_notifications(snapshot, program);
        match self {
            // The broker goes on sending to a frozen program, until it notices.
            Self::Messages(count) if count > 0 && program.run.is_alive() => {
                format!("It has not acknowledged {} yet.", counted(count, "message"))
            }
            Self::Messages(count) if notifications > 0 && count > 0 => {
                let verb = if count == 1 { "is" } else { "are" };
                format!(
                    "{} {verb} queued for it, including {} about the bridge.",
                    counted(count, "message"),
                    counted(notifications, "notification")
                )
            }
            Self::Messages(0) => "No message is queued for it.".to_owned(),
            Self::Messages(1) => "1 message is queued for it.".to_owned(),
            Self::Messages(count) => format!("{} are queued for it.", counted(count, "message")),
            Self::CleanSession => {
                "Nothing is queued for it, because it has a clean session.".to_owned()
            }
            Self::ToBeDiscarded(count) => format!(
                "It will start with a clean session, which discards {}.",
                counted(count, "queued message")
            ),
            Self::BrokerIsDown => "Its broker is not running.".to_owned(),
        }
    }
}

/// How many of the queued messages are notifications about the state of a bridge.
fn queued_notifications(snapshot: &Snapshot, program: &ProgramView) -> usize {
    let client = program.setup.facts.session.client_id.as_str();
    let sessions = snapshot.brokers().flat_map(|(_, broker)| &broker.sessions);
    let counts = sessions.filter(|session| session.client == client).map(|session| {
        let topics = session.waiting.iter().map(|message| message.topic.as_str());
        topics.filter(|topic| topic.starts_with("$SYS/broker/connection/")).count()
    });
    counts.max().unwrap_or(0)
}
