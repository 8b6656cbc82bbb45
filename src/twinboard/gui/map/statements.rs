//! What the cards of a map say, as plain data. The tests in `gui/tests/judge` compare it with the
//! state of the system, without painting the cards.

use super::Selection;
use super::board::Abilities;
use super::cards::Cards;
use super::line::{Line, StripPart};
pub(crate) use super::node::{RetainedStates, RetainedTopic};
use super::traffic::Traffic;
use crate::gui::context::view::ViewContext;

/// What one card says.
#[derive(Debug)]
pub(crate) struct Statement {
    pub part: Selection,
    /// Its state, and the longest text of each line.
    pub texts: Vec<String>,
    /// How many messages a running broker is said to retain, and to have queued.
    pub holdings: Option<(usize, usize)>,
    /// What the diagram says that a broker retains.
    pub retained: Vec<RetainedTopic>,
    /// How many messages are said to be queued for a program.
    pub queued: usize,
    /// Whether a node is shown as running, or a cable as one that packets pass.
    pub works: bool,
}

/// Builds the cards as the map does, and returns what each node's and each cable's card says.
pub(crate) fn statements(cx: &ViewContext) -> Vec<Statement> {
    let cards = Cards::new(cx, &cx.lab.account, &Traffic::default(), None, Abilities::default());
    let nodes = cards.boards.into_iter().flat_map(|board| board.nodes).map(|node| {
        let lines = node.lines.iter().filter_map(|line| match line {
            Line::State(texts, _)
            | Line::Session(texts)
            | Line::Numbers(texts, _)
            | Line::Publisher(texts, _) => texts.first().cloned(),
            Line::Strip(parts) => {
                Some(parts.iter().flat_map(StripPart::texts).collect::<Vec<_>>().join(", "))
            }
            _ => None,
        });
        let holdings = node.holdings.as_ref().filter(|holdings| holdings.after_end.is_none());
        let pending = holdings
            .filter(|holdings| holdings.pending.total > 0)
            .map(|holdings| holdings.pending.short());
        Statement {
            part: node.part.clone(),
            texts: lines
                .chain([node.state.0.clone()])
                .chain(pending)
                .chain(node.exception_texts().into_iter().next())
                .collect(),
            holdings: holdings.map(|holdings| (holdings.retained, holdings.pending.total)),
            queued: node.queued,
            works: node.runs,
            retained: node.retained,
        }
    });
    let cables = cards.cables.iter().map(|cable| Statement {
        part: Selection::Cable(cable.id.clone()),
        texts: cable.label.notes.iter().take(1).chain(&cable.state.0[..1]).cloned().collect(),
        holdings: None,
        retained: Vec::new(),
        queued: 0,
        works: cable.condition.works(),
    });
    nodes.chain(cables).collect()
}
