//! Reads from a snapshot the HTTP listener of a board's broker, and puts its requests into words.

use twinboard_configuration::system::{Broker, HostName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::requests::HttpRequest;
use twinboard_messaging::broker::transport::Protocol;
use twinboard_messaging::text::visible;

use crate::gui::texts::event_text::Level;

/// What is said of a program with HTTP in place of its session.
pub(crate) const CLIENT: &str = "HTTP client: one request for each message";

/// The first listener of a broker with `protocol http_api`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Listener {
    /// Its position among all listeners of its broker.
    pub index: usize,
    pub port: u16,
    pub has_tls: bool,
    pub needs_login: bool,
}

pub(super) fn listener_index(broker: &Broker) -> Option<usize> {
    broker.transports.iter().position(|transport| transport.protocol == Protocol::Http)
}

/// The port that a listener of a board's broker has now.
pub(crate) fn port(snapshot: &Snapshot, board: &HostName, listener: usize) -> Option<u16> {
    let live = snapshot.lab.live.as_ref().and_then(|live| live.ports.get(board)?.get(listener));
    let configured = super::broker(&snapshot.system, board)?.listen.get(listener)?.port();
    Some(live.copied().unwrap_or(configured))
}

impl Listener {
    pub(crate) fn of(snapshot: &Snapshot, board: &HostName) -> Option<Self> {
        let broker = super::broker(&snapshot.system, board)?;
        let index = listener_index(broker)?;
        let access = broker.settings.access.at(Some(broker.listen.get(index)?.port()));
        Some(Self {
            index,
            port: port(snapshot, board, index)?,
            has_tls: broker.transports[index].tls.is_some(),
            needs_login: !access.allow_anonymous,
        })
    }

    pub(crate) fn url(self) -> String {
        format!("http{}://localhost:{}", if self.has_tls { "s" } else { "" }, self.port)
    }
}

/// The last requests to a board, the newest first.
pub(crate) fn requests<'a>(
    snapshot: &'a Snapshot,
    board: &'a HostName,
) -> impl Iterator<Item = &'a HttpRequest> {
    snapshot.lab.history.requests.all.iter().rev().filter(move |request| request.board == *board)
}

/// The method and the path of a request, such as "POST /publish".
pub(crate) fn line(request: &HttpRequest) -> String {
    visible(request.line.as_deref().unwrap_or("HTTP request"))
}

/// The status of a request with its name, such as "200 OK". `None` stands for no answer.
pub(crate) fn status(status: Option<u16>) -> (String, Level) {
    let Some(status) = status else { return ("no answer".to_owned(), Level::Warn) };
    let name = match status {
        200 => " OK",
        400 => " Bad Request",
        401 => " Unauthorized",
        403 => " Forbidden",
        404 => " Not Found",
        503 => " Unavailable",
        504 => " Timeout",
        _ => "",
    };
    (format!("{status}{name}"), if status < 400 { Level::Good } else { Level::Bad })
}
