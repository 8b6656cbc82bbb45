//! A message with the number by which queues, retained messages and the store refer to it.

use std::sync::Arc;

use super::durable::MessageId;
use crate::mqtt::Message;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberedMessage {
    pub id: MessageId,
    /// The message, shared by all its deliveries.
    pub message: Arc<Message>,
}
