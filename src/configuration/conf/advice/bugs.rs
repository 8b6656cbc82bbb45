//! The known bugs of mosquitto, with their versions and their fixes. `check` reports them, and the
//! files for real machines get the fixes.
//!
//! The versions come from mosquitto's change log and from the source of its tags.
//! The texts of `--explain burst` and `--explain old-mosquitto` repeat them.

use std::ops::RangeInclusive;

use derive_more::Display;
use twinboard_messaging::broker::BridgeSettings;

use super::inflight::NO_LIMIT;
use crate::conf::site::Image;

#[derive(Display)]
#[display("{} {effect}", self.releases())]
pub(crate) struct Bug<C = ()> {
    /// The patch numbers of the releases 2.0.x that have it; none if all versions have it.
    patches: Option<RangeInclusive<u8>>,
    /// The rest of a sentence that begins with those releases.
    effect: &'static str,
    pub cure: C,
}

/// The line that avoids a bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
#[display("{option} {value}")]
pub struct Cure {
    pub option: &'static str,
    pub value: &'static str,
    /// Where it belongs, in words.
    pub place: &'static str,
}

/// The acknowledgement of the bridge's own state message widens its window by one. This cure is for a
/// remote broker that cannot get [`NO_LIMIT`].
pub(crate) const WIDE_WINDOW: Bug<Cure> = Bug {
    patches: None,
    effect: "loses every 21st message of QoS 2 after a cut",
    cure: Cure { option: "notifications_local_only", value: "true", place: "in the bridge" },
};

/// The sending broker has it. Debian 12 installs 2.0.11. [`src/database.c` of 2.0.13 counts the messages
/// in flight correctly]
pub(crate) const STALLED_BRIDGE: Bug<Cure> = Bug {
    patches: Some(0..=12),
    effect: "lose most messages of QoS 2 that were queued for a bridge",
    cure: NO_LIMIT,
};

/// A bridge with `cleansession true` has it, whatever its `local_cleansession` is.
pub(crate) const UNSAVED_BRIDGE: Bug<Cure> = Bug {
    patches: Some(0..=14),
    effect: "do not save the messages that are queued for a bridge",
    cure: Cure { option: "cleansession", value: "false", place: "in the bridge" },
};

/// Each bridge has it, whatever its session is. [Change log of 2.0.16]
pub(crate) const EXPIRED_BRIDGE: Bug = Bug {
    patches: Some(15..=15),
    effect: "drops the saved messages of a bridge when it starts",
    cure: (),
};

/// The receiving broker has it: its limit is 1, whatever `max_inflight_messages` is. [`src/context.c` of
/// 2.0.16; change log of 2.0.17]
pub(crate) const SINGLE_HANDSHAKE: Bug = Bug {
    patches: Some(16..=16),
    effect: "drops a message of QoS 2 that arrives during the handshake of another one",
    cure: (),
};

/// A broker with `per_listener_settings true` has it. [`lib/net_mosq.c` of 2.0.12; change log of 2.0.23]
pub(crate) const NO_OFFLINE_QUEUES: Bug = Bug {
    patches: Some(12..=22),
    effect: "queue no messages for offline clients and bridges",
    cure: (),
};

pub(crate) const KEPT_MOUNT_POINT: Bug = Bug {
    patches: Some(0..=11),
    effect: "do not remove the `mount_point` from the topics of the messages that they deliver",
    cure: (),
};

impl<C> Bug<C> {
    /// The releases that have it, in words: "mosquitto 2.0.0 to 2.0.12".
    pub(crate) fn releases(&self) -> String {
        match self.patches.clone().map(RangeInclusive::into_inner) {
            None => "mosquitto".to_owned(),
            Some((first, last)) if first == last => format!("mosquitto 2.0.{first}"),
            Some((first, last)) => format!("mosquitto 2.0.{first} to 2.0.{last}"),
        }
    }

    pub(crate) fn is_in(&self, image: Image) -> bool {
        self.patches
            .as_ref()
            .is_none_or(|patches| matches!(image, Image::V2_0(patch) if patches.contains(&patch)))
    }
}

impl Bug<Cure> {
    /// The cure for a config file, below a comment with its reason.
    pub(crate) fn lines(&self) -> [String; 2] {
        [format!("# Without this, {self}."), self.cure.to_string()]
    }
}

/// Whether a bridge has [`WIDE_WINDOW`] when it sends with QoS 2.
pub(crate) fn has_wide_window(bridge: &BridgeSettings) -> bool {
    bridge.notifications && !bridge.notifications_local_only
}
