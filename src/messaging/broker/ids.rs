//! The numbers and keys by which the parts of a broker name each other. It uses no other file of `broker`.

use serde::{Deserialize, Serialize};

/// A connection. The caller chooses the numbers and uses none twice for one broker.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Deserialize, Serialize,
)]
#[serde(transparent)]
pub struct ConnId(pub u64);

/// A bridge, by its index in the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BridgeNumber(pub usize);

/// Identifies a session until it ends. Later sessions reuse the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SessionKey(pub(super) usize);
