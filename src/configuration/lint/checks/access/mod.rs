//! The checks of who may connect to a broker, and who may publish there.

pub(super) mod no_publisher;
pub(super) mod open_listener;
