//! Applies a click on a switch of a node, and says what it has done.

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::NodeName;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::NodeView;
use twinboard_messaging::text::counted;

use super::{Files, Suggestion};
use crate::gui::context::outbox::Outbox;
use crate::gui::parts::queue::Queue;
use crate::gui::texts::names;
use crate::gui::widgets::node_switch;

pub(super) fn apply(
    snapshot: &Snapshot,
    node: &NodeName,
    switch: NodeSwitch,
    files: &mut Files,
    outbox: &Outbox,
) -> Result<(), String> {
    let name = names::part(&snapshot.system, node.as_str());
    let label = node_switch::label(switch);
    let position = if switch.is_on() { "on" } else { "off" };
    let (what, short) = match switch {
        NodeSwitch::Qos(_) => (format!("Switched {name} to {label}"), label),
        _ => (format!("Switched \"{label}\" {position} for {name}"), format!("{label} {position}")),
    };
    files.change(&what, outbox, |folder| folder.set_switch(node.as_str(), switch))?;
    files.name_last(short);
    let Some(message) = &mut files.message else { return Ok(()) };
    if let count @ 1.. = discarded(snapshot, node, switch) {
        message.text += &format!(" That discards {}.", counted(count, "queued message"));
    }
    if switch == NodeSwitch::Retain(false) {
        message.suggestion = Suggestion::of_old_retained(snapshot, node);
    }
    Ok(())
}

/// How many queued messages a switch discards.
fn discarded(snapshot: &Snapshot, node: &NodeName, switch: NodeSwitch) -> usize {
    match (snapshot.node(node), switch) {
        (Some((_, NodeView::Broker(broker))), _) => broker.counts.queued,
        (Some((_, NodeView::Program(program))), NodeSwitch::PersistentSession(false))
            if let Some(Queue::Messages(count)) = Queue::of(snapshot, program) =>
        {
            count
        }
        _ => 0,
    }
}
