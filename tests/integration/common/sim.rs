//! What several tests do with simulated brokers.

use twinboard_execution::trace::Event;
use twinboard_execution::world::sim::client::Client;
use twinboard_execution::world::sim::{ClientNumber, NodeNumber, Sim};
use twinboard_messaging::broker;
use twinboard_messaging::program::{ConnectOptions, Program};

/// Starts a program that connects to that broker.
pub fn add_program(
    sim: &mut Sim,
    node: NodeNumber,
    (options, program): (ConnectOptions, Box<dyn Program>),
) -> ClientNumber {
    let client = Client::new(node, options.client_id.as_str(), options.clean_session);
    let number = sim.add_client(client);
    sim.restart_program(number, program);
    number
}

/// What a broker has reported since [`Sim::watch`].
pub fn events(sim: &Sim, node: NodeNumber) -> impl Iterator<Item = &broker::Event> {
    let name = format!("board{}", node.0 + 1);
    sim.trace().iter().filter_map(move |entry| match &entry.event {
        Event::Broker { board, event } if board.as_str() == name => Some(event),
        _ => None,
    })
}
