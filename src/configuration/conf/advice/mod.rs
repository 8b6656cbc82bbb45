//! What the linter, the Lab and the saved files must agree on when they advise a line of a config file.

pub mod allow;
pub mod bugs;
pub(crate) mod correction;
pub mod inflight;
pub mod new_rule;
pub(crate) mod version_2_0;
