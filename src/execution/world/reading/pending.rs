//! Divides the messages that a broker has for its sessions into *queued* ones, which wait at the
//! broker, and those *in flight*, which it has sent on an open connection. Both are *pending*.

use std::fmt;
use std::iter::Sum;

use twinboard_messaging::broker::durable::Stage;
use twinboard_messaging::broker::status::{BridgeState, WaitingMessage};

use crate::world::Snapshot;
use crate::world::snapshot::{BridgeView, BrokerView, RunState, SessionView};

/// It is displayed as "3 queued", "1 in flight", or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pending {
    pub total: usize,
    /// `None` if there are more than a snapshot lists.
    in_flight: Option<usize>,
}

impl Pending {
    /// `first` are the oldest messages of a session. Those that were sent on an earlier connection
    /// are queued again.
    pub fn new(total: usize, first: &[WaitingMessage], is_connected: bool) -> Self {
        let sent =
            first.iter().filter(|message| is_connected && message.stage != Stage::Queued).count();
        let may_be_more = sent > 0 && sent == first.len() && sent < total;
        Self { total, in_flight: if may_be_more { None } else { Some(sent) } }
    }

    pub fn of_session(session: &SessionView) -> Self {
        Self::new(session.queued, &session.waiting, session.connected)
    }

    pub fn of_broker(broker: &BrokerView) -> Self {
        let sum: Self = sessions(broker).map(|session| session.pending()).sum();
        // A standby also has copies of its primary's queues.
        Self { total: broker.counts.queued, ..sum }
    }

    /// The messages that are to cross a bridge, in both directions.
    pub fn at_bridge(snapshot: &Snapshot, bridge: &BridgeView) -> Self {
        let all = snapshot.brokers().flat_map(|(_, broker)| sessions(broker));
        all.filter(|session| session.client == bridge.name.as_str())
            .map(|session| session.pending())
            .sum()
    }

    /// One number, for a card: that of the queued messages, if there are any.
    pub fn short(self) -> String {
        match self.in_flight {
            None => format!("{} pending", self.total),
            Some(sent) if sent > 0 && sent >= self.total => format!("{sent} in flight"),
            Some(sent) => format!("{} queued", self.total - sent),
        }
    }
}

impl Sum for Pending {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self { total: 0, in_flight: Some(0) }, |sum, next| Self {
            total: sum.total + next.total,
            in_flight: sum.in_flight.zip(next.in_flight).map(|(sum, next)| sum + next),
        })
    }
}

impl fmt::Display for Pending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.in_flight {
            None => write!(f, "{} queued or in flight", self.total),
            Some(sent) if sent > 0 && sent < self.total => {
                write!(f, "{} and {sent} in flight", self.short())
            }
            Some(_) => f.write_str(&self.short()),
        }
    }
}

/// The session of a client or a bridge, with pending messages.
pub struct BusySession<'a> {
    pub client: &'a str,
    pub total: usize,
    pub first: &'a [WaitingMessage],
    pub is_connected: bool,
}

impl BusySession<'_> {
    pub fn pending(&self) -> Pending {
        Pending::new(self.total, self.first, self.is_connected)
    }
}

pub fn sessions(broker: &BrokerView) -> impl Iterator<Item = BusySession<'_>> {
    let clients = broker.sessions.iter().map(|session| BusySession {
        client: &session.client,
        total: session.queued,
        first: &session.waiting,
        is_connected: broker.run == RunState::Running && session.connected,
    });
    let bridges = broker.bridges.iter().map(|bridge| BusySession {
        client: bridge.name.as_str(),
        total: bridge.queued,
        first: &bridge.waiting,
        is_connected: broker.run == RunState::Running
            && matches!(bridge.state, BridgeState::Connected { .. }),
    });
    clients.chain(bridges).filter(|session| session.total > 0)
}
