//! The checks for rules of bridges that have no effect, or that produce unintended topics.

pub(super) mod dead_rule;
pub(super) mod idle_rule;
pub(super) mod odd_name;
pub(super) mod prefix_slash;
pub(super) mod shadowed;
pub(super) mod stale_state;
pub(super) mod undone;
