//! Tests of who gets a message, and with which properties.

mod message_expiry;
mod pending_retained;
mod properties;
mod publish;
mod retained;
mod shared;
mod subscribe;
mod subscription_id;
