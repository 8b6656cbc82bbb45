//! Notes the messages that a native broker has refused by closing their connection, as it must with
//! MQTT 3.1.1.

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::broker::reasons::Ending;
use twinboard_messaging::mqtt::ClientId;

use crate::trace::Endpoint;
use crate::verdict::journey::Refusal;
use crate::verdict::ledger::message::RECENT;
use crate::verdict::ledger::{Ledger, SessionKey};

impl Ledger {
    pub(in crate::verdict::ledger) fn note_closed_connection(
        &mut self,
        board: &HostName,
        event: &BrokerEvent,
    ) {
        match event {
            BrokerEvent::Disconnected { client, reason } => {
                let code = || Ending::parse(reason)?.refusal().map(Refusal::Code);
                if let Some(reason) =
                    DropReason::of_ending(reason).map(Refusal::Reported).or_else(code)
                {
                    self.note_refused_messages(board, client, reason);
                }
            }
            BrokerEvent::BridgeDown { bridge, reason } => {
                if let Some(reason) = DropReason::of_ending(reason)
                    && let Some(facts) = self.bridges.named(bridge)
                {
                    let client = facts.local_key().client.clone();
                    self.note_refused_messages(board, &client, Refusal::Reported(reason));
                }
            }
            _ => {}
        }
    }

    fn note_refused_messages(&mut self, board: &HostName, client: &ClientId, reason: Refusal) {
        let broker = self.broker_of(&Endpoint::Board(board.clone()));
        let session = SessionKey { broker, client: client.clone() };
        let client = self.assigned_ids.get(&session).unwrap_or(client);
        let unanswered = self.messages.iter().rev().take(RECENT).filter(|message| {
            !message.promised
                && message.number.is_none()
                && message.publisher.client == *client
                && message.broker == session.broker
        });
        for message in unanswered {
            self.journeys.note_refusal_by_closing(message.key, reason);
        }
    }
}
