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

/// Whether the cards of nodes have their switches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Switches {
    Hidden,
    Shown,
}

/// How the cards stand on the map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// Each board is a column of cards.
    Boards,
    /// The [diagram](super::diagram), with the programs beside their brokers.
    Diagram,
    /// The diagram with the programs above their brokers.
    UprightDiagram,
}

/// The amount of detail and the scale that all cards share in one frame.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Look {
    pub detail: Detail,
    pub switches: Switches,
    /// More than 1 on a map that has room to spare.
    pub scale: f32,
    pub sizes: Sizes,
    form: Form,
}

impl Look {
    pub(super) fn new(detail: Detail, scale: f32, sizes: Sizes) -> Self {
        // A finger needs more than a line.
        let has_room = detail == Detail::Full && !sizes.is_touch();
        let switches = if has_room { Switches::Shown } else { Switches::Hidden };
        let sizes = sizes.scaled(scale);
        Self { detail, switches, scale, sizes, form: Form::Boards }
    }

    /// A look for the diagram, where the detail decides only how large the tiles are.
    pub(super) fn of_diagram(detail: Detail, scale: f32, sizes: Sizes) -> Self {
        Self { switches: Switches::Shown, form: Form::Diagram, ..Self::new(detail, scale, sizes) }
    }

    /// The same for the upright diagram, which has no room for switches.
    pub(super) fn upright(detail: Detail, sizes: Sizes) -> Self {
        Self {
            switches: Switches::Hidden,
            form: Form::UprightDiagram,
            ..Self::of_diagram(detail, 1.0, sizes)
        }
    }

    /// Whether the cards are those of the diagram, upright or not.
    pub(super) fn is_diagram(self) -> bool {
        self.form != Form::Boards
    }

    pub(super) fn is_upright(self) -> bool {
        self.form == Form::UprightDiagram
    }

    /// The look of a cable's card. In the diagram, that is as high as the boards, and shows everything.
    pub(super) fn of_cable(self) -> Self {
        if self.is_diagram() { Self { detail: Detail::Full, ..self } } else { self }
    }

    /// Looks with a higher rank are tried first.
    pub(super) fn rank(self) -> (Switches, Detail, f32) {
        (self.switches, self.detail, self.scale)
    }

    /// All looks for a system of few boards, by their ranks. If it `keeps_switches`, other details
    /// go first.
    pub(super) fn all(sizes: Sizes, keeps_switches: bool) -> Vec<Self> {
        use Detail::{Brief, Compact, Full, Least};
        let plain = |detail| Self::new(detail, 1.0, sizes);
        let mut all = Vec::from([1.4, 1.2, 1.0].map(|scale| Self::new(Full, scale, sizes)));
        if keeps_switches && !sizes.is_touch() {
            all.extend([Brief, Compact].map(|it| Self { switches: Switches::Shown, ..plain(it) }));
        }
        all.extend([Brief, Compact, Least].map(plain));
        all
    }

    /// The distance of a card's content from its left and right edge.
    pub(super) fn padding(self) -> f32 {
        if self.is_upright() {
            return space::XS;
        }
        if self.detail >= Detail::Brief && !self.is_diagram() { space::M } else { space::S }
    }

    /// The distance between the parts of a card, and below the last one.
    pub(super) fn gap(self) -> f32 {
        if self.detail == Detail::Full && !self.is_diagram() { space::S } else { space::XS }
    }

    /// The height of a title with buttons beside it.
    pub(super) fn head(self) -> f32 {
        self.sizes.target + if self.sizes.is_touch() { 0.0 } else { self.gap() }
    }

    pub(super) fn has_switches(self) -> bool {
        self.switches != Switches::Hidden
    }

    /// The sizes of the buttons on a card.
    pub(super) fn button_sizes(self) -> Sizes {
        Sizes { control: self.sizes.target, ..self.sizes }
    }
}
