//! Builds all cards of one frame from a snapshot, and chooses the [`Style`] in which cables are shown.

use egui::{Rect, Ui};
use twinboard_execution::verdict::account::Account;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, HostView};

use super::board::{Abilities, BoardCard, Sources, shown_hosts};
use super::cable::{self, CableCard};
use super::cluster::network;
use super::diagram;
use super::grid::Structure;
use super::layout::Places;
use super::link::Condition;
use super::traffic::Traffic;
use super::wires::Wire;
use crate::gui::context::truth::Accuracies;
use crate::gui::context::view::ViewContext;
use crate::gui::parts;

/// With more boards than this, a cable is shown as a wire with a label, and not as a card.
pub(super) const FEW_BOARDS: usize = 2;
/// With more boards than this, each board is only a tile.
const MANY_BOARDS: usize = 8;

/// All that is on the map.
#[derive(Debug)]
pub(super) struct Cards {
    pub boards: Vec<BoardCard>,
    pub cables: Vec<CableCard>,
    /// One for each board on a network.
    pub taps: Vec<network::Tap>,
    pub structure: Structure,
    pub style: Style,
    /// Whether the map is the [diagram] if it is wide enough.
    pub is_dual_board: bool,
}

/// How the cables are shown, which depends on the number of boards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// As open cards, with their rules.
    Open,
    /// As lines with a label.
    Wires,
    /// As one network, if all boards are nodes of a cluster. Only a link with a fault has a wire.
    Network,
    /// As marks in the tiles of the boards.
    Tiles,
}

impl Style {
    fn of(snapshot: &Snapshot, hosts: &[&HostView]) -> Self {
        let is_node = |host: &&HostView| parts::cluster::is_node(&snapshot.system, &host.name);
        match hosts.len() {
            1..=MANY_BOARDS if hosts.iter().all(is_node) => Self::Network,
            ..=FEW_BOARDS => Self::Open,
            count if count <= MANY_BOARDS => Self::Wires,
            _ => Self::Tiles,
        }
    }

    pub(super) fn has_wires(self) -> bool {
        matches!(self, Self::Wires | Self::Network)
    }
}

/// Whether the map shows each cable as a card, with its rules and buttons.
pub(crate) fn has_open_cards(snapshot: &Snapshot) -> bool {
    Style::of(snapshot, &shown_hosts(snapshot)) == Style::Open
}

/// Whether the map has a card for each program, and not only a tile for each board.
pub(crate) fn has_program_cards(snapshot: &Snapshot) -> bool {
    Style::of(snapshot, &shown_hosts(snapshot)) != Style::Tiles
}

impl Cards {
    pub(super) fn new(
        cx: &ViewContext,
        account: &Account,
        traffic: &Traffic,
        accuracies: Option<&Accuracies>,
        abilities: Abilities,
    ) -> Self {
        let hosts = shown_hosts(cx);
        let style = Style::of(cx, &hosts);
        let are_tiles = style == Style::Tiles;
        let is_dual_board = style == Style::Open && diagram::suits(cx, &hosts);
        let cut = cx.cables.iter().filter(|cable| cable.state != CableState::Whole);
        let sources = Sources {
            cx,
            account,
            traffic,
            accuracies,
            abilities,
            cut: cut.map(|cable| cable.name.as_str()).collect(),
            are_tiles,
            is_dual_board,
            folds_sensors: style.has_wires() && parts::has_any(&cx.system),
            forwarding: match style {
                Style::Network => parts::cluster::last_forwarding(cx),
                Style::Open | Style::Wires | Style::Tiles => None,
            },
        };
        let boards: Vec<_> = hosts.iter().map(|host| BoardCard::new(&sources, host)).collect();
        let cables = cable::cables(&sources, &hosts);
        let structure = Structure {
            boards: boards.iter().map(|board| (board.id.to_string(), board.kind)).collect(),
            links: if are_tiles { Vec::new() } else { cable::possible_links(cx, &hosts, &cables) },
        };
        let taps = if style == Style::Network {
            hosts.iter().map(|host| network::Tap::new(&sources, host)).collect()
        } else {
            Vec::new()
        };
        Self { boards, cables, taps, structure, style, is_dual_board }
    }

    /// Lets the boards grow into the free room of the `map`, for the cards of their guests.
    pub(super) fn seat_guests(&mut self, ui: &Ui, places: &mut Places, wires: &[Wire], map: Rect) {
        let above = if self.style == Style::Network { network::HEIGHT } else { 0.0 };
        let legs = wires.iter().flat_map(|wire| wire.line.windows(2).map(Rect::from_points));
        let cards = places.cards().map(|card| card.with_min_y(card.top() - above));
        let obstacles: Vec<_> =
            cards.chain(legs).chain([Rect::everything_below(map.bottom())]).collect();
        let of_boards = places.boards.iter_mut().zip(&mut places.nodes);
        for (board, rects) in self.boards.iter_mut().zip(of_boards) {
            board.seat_guests(ui, rects, places.look, obstacles.iter().copied());
        }
    }

    /// Whether a cable has no wire of its own. The line of a node that is down stands for all its links.
    pub(super) fn is_on_network(&self, cable: &CableCard) -> bool {
        self.style == Style::Network
            && cable.opposite.is_some()
            && (!cable.label.is_special || cable.condition == Condition::Down)
    }
}
