//! Orders the columns of the *Packets* tab. Those of the system keep their order, whichever clients
//! from outside come and go, because the arrows of one row must not come to lie over each other.

use twinboard_execution::trace::Endpoint;
use twinboard_execution::verdict::ladder::Columns;
use twinboard_execution::world::Snapshot;

pub(super) fn of_system(snapshot: &Snapshot) -> Vec<Endpoint> {
    let mut columns = Columns::default();
    for cable in &snapshot.cables {
        columns.add_ends(cable.dialer.as_ref(), &cable.target);
    }
    columns.list()
}

/// Adds the ends of a connection that have no column yet. A client stands beyond the other clients
/// of the first or the last broker, and directly beside any other broker.
pub(super) fn add_ends(columns: &mut Vec<Endpoint>, dialer: &Endpoint, target: &Endpoint) {
    let broker = columns.iter().position(|column| column == target).unwrap_or_else(|| {
        columns.push(target.clone());
        columns.len() - 1
    });
    if columns.contains(dialer) {
        return;
    }
    let has_broker = |part: &[Endpoint]| part.iter().any(|column| column.as_board().is_some());
    let place = if !has_broker(&columns[broker + 1..]) {
        columns.len()
    } else if !has_broker(&columns[..broker]) {
        0
    } else {
        broker + 1
    };
    columns.insert(place, dialer.clone());
}
