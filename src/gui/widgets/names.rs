//! The one name that the windows use for each part of a system. Files, traces and the command line use ids instead.
//!
//! | id | name |
//! | --- | --- |
//! | the board `board1` | its title, "Board 1" |
//! | its broker | "Board 1's broker" |
//! | the program `card1_monitor` | its heading, which by default is "Card 1 monitor" |
//! | a bridge | the name in its `connection` line |

use super::text::capitalized;
use crate::experiment::Failure;
use crate::system::{Host, Node, Role, System};
use crate::trace::Endpoint;

/// The name of a board. One that the system does not have keeps its id.
pub(crate) fn board(system: &System, id: &str) -> String {
    let host = system.hosts.iter().find(|host| host.name.as_str() == id);
    host.map_or(id, |host| &host.title).to_owned()
}

/// The name of a broker, a program or a balancer. Anything else, such as a bridge, keeps its id.
pub(crate) fn part(system: &System, id: &str) -> String {
    find(system, id).map_or_else(|| id.to_owned(), |(host, node)| of_node(host, node))
}

/// The name of a board, or else of another part.
pub(crate) fn place(system: &System, id: &str) -> String {
    let is_board = system.hosts.iter().any(|host| host.name.as_str() == id);
    if is_board { board(system, id) } else { part(system, id) }
}

/// The name of one end of a connection. A broker has that of its board there.
pub(crate) fn endpoint(system: &System, endpoint: &Endpoint) -> String {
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
pub(crate) fn fill_in(pattern: &str, board: &str, program: &str) -> String {
    pattern.replace("{board}", board).replace("{name}", &in_words(program))
}

/// "Card 1 monitor" for `card1_monitor`.
pub(crate) fn in_words(id: &str) -> String {
    let mut words = String::new();
    for (before, letter) in [' '].into_iter().chain(id.chars()).zip(id.chars()) {
        if before.is_alphabetic() && letter.is_ascii_digit() {
            words.push(' ');
        }
        words.push(if letter == '_' { ' ' } else { letter });
    }
    capitalized(words.trim())
}

/// Replaces the ids in a sentence by names, and the client ids of bridges by the names of these bridges.
///
/// Topics, paths, and all in quotes stay. An id of letters only may be an ordinary word or a topic there, so it gets at most
/// a capital, and only where it can be neither.
pub(crate) fn in_text(system: &System, text: &str) -> String {
    let is_part_of_word = |letter: char| letter.is_alphanumeric() || "_-./#+$".contains(letter);
    let (mut is_quoted, mut before) = (false, "");
    let mut pieces = text.split_inclusive(|letter| !is_part_of_word(letter)).peekable();
    let mut named = String::new();
    while let Some(piece) = pieces.next() {
        let id = piece.trim_end_matches(|letter| !is_part_of_word(letter)).trim_end_matches('.');
        let is_name = |name: &String| {
            !id.chars().all(char::is_alphabetic)
                || *name == capitalized(id)
                    && !["the", "a", "an", "each", "its", "no", "on"].contains(&before)
                    && pieces.peek() != Some(&"\"")
                    && !is_topic(system, id)
        };
        let may_be_id = !is_quoted && id.starts_with(char::is_alphabetic);
        let name = may_be_id.then(|| name_in_text(system, id)).flatten().filter(is_name);
        named += name.as_deref().unwrap_or(id);
        named += &piece[id.len()..];
        (is_quoted, before) = (is_quoted ^ piece.ends_with(['"', '`']), id);
    }
    named
}

fn is_topic(system: &System, text: &str) -> bool {
    system.programs().map(|(.., program)| &program.setup.facts).any(|facts| {
        facts.publishes.iter().any(|(topic, _)| topic.as_str() == text)
            || facts.subscribes.iter().any(|(filter, _)| filter.as_str() == text)
    })
}

/// "Board 1's broker is killed".
pub(crate) fn failure(system: &System, failure: &Failure) -> String {
    let name = if matches!(failure, Failure::PowerLoss(_)) { board } else { part };
    format!("{} {}", name(system, failure.part()), failure.predicate())
}

/// The same for a sentence of the command line, which has its ids in backticks. The names of parts need none.
pub(crate) fn unquoted(system: &System, text: &str) -> String {
    let pieces = text.split('`').enumerate().map(|(index, piece)| match index % 2 {
        0 => piece.to_owned(),
        _ => name_in_text(system, piece).unwrap_or_else(|| format!("\"{piece}\"")),
    });
    pieces.collect()
}

fn name_in_text(system: &System, id: &str) -> Option<String> {
    if let Some(host) = system.hosts.iter().find(|host| host.name.as_str() == id) {
        return Some(host.title.clone());
    }
    find(system, id).map(|(host, node)| of_node(host, node)).or_else(|| bridge_of(system, id))
}

/// The name of the bridge or the program that has this client id; otherwise the id itself.
pub(crate) fn client(system: &System, id: &str) -> String {
    let mut programs = system.programs();
    let program = programs.find(|(.., own)| own.setup.facts.session.client_id.as_str() == id);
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
    use crate::gui::fixtures::builtin_system;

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

    #[test]
    fn only_ids_are_replaced_in_a_sentence() {
        let system = builtin_system("dual-board");
        for (text, expected) in [
            ("board1 -> card1_monitor: hello", "Board 1 -> Card 1 monitor: hello"),
            ("Kill board2. (global_display)", "Kill Board 2. (Global display)"),
            ("board1's disk", "Board 1's disk"),
            (
                "board1.conf, a/board1, board1/#, board12",
                "board1.conf, a/board1, board1/#, board12",
            ),
            ("\"to board1\" and `board1` at board1", "\"to board1\" and `board1` at Board 1"),
        ] {
            assert_eq!(in_text(&system, text), expected);
        }
        let text = "from house to the house, on house: house \"wet\"";
        assert_eq!(
            in_text(&builtin_system("greenhouse"), text),
            text.replacen("house", "House", 1)
        );
    }
}
