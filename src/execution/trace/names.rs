//! The one name that the windows use for each part of a system. Files, traces and the command line
//! use ids instead.
//!
//! | id | name |
//! | --- | --- |
//! | the board `board1` | its title, "Board 1" |
//! | its broker | "Board 1's broker" |
//! | the program `card1_monitor` | its heading, which by default is "Card 1 monitor" |
//! | a bridge | the name in its `connection` line |

use std::collections::BTreeMap;

use twinboard_configuration::system::{Host, Node, Role, System};
use twinboard_messaging::text::{capitalized, visible};

use super::Endpoint;

/// The name of a board. One that the system does not have keeps its id.
pub fn board(system: &System, id: &str) -> String {
    let host = system.hosts.iter().find(|host| host.name.as_str() == id);
    host.map_or(id, |host| &host.title).to_owned()
}

/// The name of a broker, a program or a balancer. Anything else, such as a bridge, keeps its id.
pub fn part(system: &System, id: &str) -> String {
    find(system, id).map_or_else(|| id.to_owned(), |(host, node)| of_node(host, node))
}

/// The names of all brokers, programs and balancers, by their ids.
pub fn of_parts(system: &System) -> BTreeMap<String, String> {
    let nodes =
        system.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, node)));
    nodes.map(|(host, node)| (node.name.to_string(), of_node(host, node))).collect()
}

/// The name of a board, or else of another part.
pub fn place(system: &System, id: &str) -> String {
    let is_board = system.hosts.iter().any(|host| host.name.as_str() == id);
    if is_board { board(system, id) } else { part(system, id) }
}

/// The name of one end of a connection. A broker has that of its board there.
pub fn endpoint(system: &System, endpoint: &Endpoint) -> String {
    match endpoint {
        Endpoint::Board(id) => board(system, id.as_str()),
        Endpoint::Program(id) | Endpoint::Balancer(id) => part(system, id.as_str()),
        Endpoint::Client(_) | Endpoint::Outside(_) => endpoint.to_string(),
    }
}

fn find<'a>(system: &'a System, id: &str) -> Option<(&'a Host, &'a Node)> {
    let mut hosts = system.hosts.iter();
    hosts.find_map(|host| Some((host, host.nodes.iter().find(|node| node.name.as_str() == id)?)))
}

fn of_node(host: &Host, node: &Node) -> String {
    match &node.role {
        Role::Broker(_) => format!("{}'s broker", host.title),
        Role::Program(program) => {
            fill_in(&program.setup.facts.window.heading, &host.title, node.name.as_str())
        }
        Role::Balancer(_) => in_words(node.name.as_str()),
    }
}

/// The title or the heading of a program's window.
pub fn fill_in(pattern: &str, board: &str, program: &str) -> String {
    pattern.replace("{board}", board).replace("{name}", &in_words(program))
}

/// "Card 1 monitor" for `card1_monitor`.
pub fn in_words(id: &str) -> String {
    let mut words = String::new();
    for (before, letter) in [' '].into_iter().chain(id.chars()).zip(id.chars()) {
        if before.is_alphabetic() && letter.is_ascii_digit() {
            words.push(' ');
        }
        words.push(if letter == '_' { ' ' } else { letter });
    }
    capitalized(words.trim())
}

/// A broker in a sentence: "Board 1's broker", or "the broker" if there is only one.
pub fn broker(system: &System, broker: &Endpoint) -> String {
    match broker {
        Endpoint::Board(_) if system.brokers().nth(1).is_none() => "the broker".to_owned(),
        _ => part(system, broker.name()),
    }
}

/// The owner of a cable in a sentence. The only bridge of a system needs no name.
pub fn cable(system: &System, id: &str) -> String {
    let bridges = || system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    // The bridges between peers have generated names, which the map does not show.
    for (_, host, broker) in system.brokers() {
        let mut own = broker.settings.bridges.iter().zip(&broker.bridges);
        if let Some((_, bridge)) = own.find(|(settings, _)| settings.peer && settings.name == id)
            && let Some(remote) = &bridge.remote
        {
            return format!(
                "the link between {} and {}",
                host.title,
                board(system, remote.as_str())
            );
        }
    }
    match bridges().any(|bridge| bridge.name == id) {
        true if bridges().nth(1).is_none() => "the bridge".to_owned(),
        true => format!("the bridge \"{id}\""),
        false => part(system, id),
    }
}

/// A sentence of the command line, which has its ids in backticks. The names of parts need none,
/// and other ids get quotes. Control characters, which a client can put into its id, are escaped.
pub fn unquoted(system: &System, text: &str) -> String {
    let name = |id| {
        let name = place(system, id);
        if name == id { bridge_of(system, id) } else { Some(name) }
    };
    let pieces = text.split('`').enumerate().map(|(index, piece)| match index % 2 {
        0 => piece.to_owned(),
        _ => name(piece).unwrap_or_else(|| format!("\"{piece}\"")),
    });
    visible(pieces.collect::<String>())
}

/// The name of the bridge or the program that has this client id; otherwise the id itself.
pub fn client(system: &System, id: &str) -> String {
    let mut programs = system.programs();
    let program =
        programs.find(|(.., program)| program.setup.facts.session.client_id.as_str() == id);
    match program {
        Some((index, ..)) => of_node(&system.hosts[index.host], system.node(index)),
        None => bridge_of(system, id).unwrap_or_else(|| id.to_owned()),
    }
}

fn bridge_of(system: &System, client_id: &str) -> Option<String> {
    let mut bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    let bridge = bridges.find(|bridge| {
        [&bridge.local_clientid, &bridge.remote_clientid].iter().any(|id| id.as_str() == client_id)
    });
    bridge.map(|bridge| bridge.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_become_words() {
        for (id, expected) in [
            ("card1_monitor", "Card 1 monitor"),
            ("tally12", "Tally 12"),
            ("anna", "Anna"),
            ("garden_sensors_2", "Garden sensors 2"),
            ("датчик1", "Датчик 1"),
        ] {
            assert_eq!(in_words(id), expected);
        }
    }
}
