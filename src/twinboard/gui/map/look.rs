//! How large the cards of the map are, and how much they show.

use crate::gui::style::tokens::{Sizes, space};

/// How much the cards show. If the map does not fit, they show less; their text never gets smaller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detail {
    /// A board is a tile with one line about its state. This is for a system of many boards.
    Tile,
    /// A program has its count beside its name, instead of on a line. The same goes for its
    /// sensors, in a system with a balancer, a cluster, a standby or an HTTP listener.
    Least,
    /// One line for each part, and for each row of sensors.
    Compact,
    /// Without sessions and subscriptions.
    Brief,
    Full,
}

/// The amount of detail and the scale that all cards share in one frame.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Look {
    pub detail: Detail,
    /// More than 1 on a map that has room to spare.
    pub scale: f32,
    pub sizes: Sizes,
}

impl Look {
    pub(super) fn new(detail: Detail, scale: f32, sizes: Sizes) -> Self {
        Self { detail, scale, sizes: sizes.scaled(scale) }
    }

    /// All looks for a system of few boards, the largest first.
    pub(super) fn all(sizes: Sizes) -> [Self; 6] {
        use Detail::{Brief, Compact, Full, Least};
        [(Full, 1.4), (Full, 1.2), (Full, 1.0), (Brief, 1.0), (Compact, 1.0), (Least, 1.0)]
            .map(|(detail, scale)| Self::new(detail, scale, sizes))
    }

    /// The distance of a card's content from its left and right edge.
    pub(super) fn padding(self) -> f32 {
        if self.detail >= Detail::Brief { space::M } else { space::S }
    }

    /// The distance between the parts of a card, and below the last one.
    pub(super) fn gap(self) -> f32 {
        if self.detail == Detail::Full { space::S } else { space::XS }
    }

    /// The height of a title with buttons beside it.
    pub(super) fn head(self) -> f32 {
        self.sizes.target + if self.sizes.is_touch() { 0.0 } else { self.gap() }
    }

    /// Whether the cards of nodes have room for switches. A finger needs more than a line.
    pub(super) fn has_switches(self) -> bool {
        self.detail == Detail::Full && !self.sizes.is_touch()
    }

    /// The sizes of the buttons on a card.
    pub(super) fn button_sizes(self) -> Sizes {
        Sizes { control: self.sizes.target, ..self.sizes }
    }
}
