//! The names of boards, nodes, bridges and cables. Each has its own string type, so that one kind
//! of name cannot be passed for another. All are cheap to clone.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize,
        )]
        #[serde(transparent)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Creates a name. The text is not checked.
            #[must_use]
            pub fn new(text: &str) -> Self {
                Self(text.into())
            }

            /// The name as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

name! {
    /// The name of a board, for example `board1`.
    HostName
}
name! {
    /// The name of a node, for example `card1_monitor`. It is unique in the scenario.
    NodeName
}
name! {
    /// The `connection` name of a bridge. It is unique in the scenario.
    BridgeName
}
name! {
    /// The name of a cable: the name of the bridge or program that connects through the cable. The
    /// cable of a board's public port has the board's name. The cable from a balancer to a board is
    /// `BALANCER_to_BOARD`. A standby has its cable's name in its settings.
    CableName
}
