//! The checks for messages that arrive more than once.

pub(super) mod echo;
pub(super) mod loops;
pub(super) mod overlap;
pub(super) mod split_group;
pub(super) mod two_ways;
