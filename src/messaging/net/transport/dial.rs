//! Opens the outgoing TCP connections of bridges and cables. It looks up a host's name, tries each
//! of its addresses within one time limit, and explains a failure in words for the user.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};

use crate::broker::reasons::ConnectFailure;
use crate::broker::{Address, BridgeNumber};

/// How long [`dial`] may take for the look-up and all IP addresses of a host together.
pub(in crate::net) const DIAL_LIMIT: Duration = Duration::from_secs(5);

/// Finds the address to dial in place of a bridge's configured address: for another board of the
/// lab, the listener of the cable. None means to dial the configured address.
pub type Route = Box<dyn Fn(BridgeNumber, &Address) -> Option<SocketAddr> + Send + Sync>;

/// Connects to `routed` if it is given, else to `address`.
///
/// # Errors
/// With the reason: "connection refused at 127.0.0.1:1883".
pub(in crate::net) async fn dial(
    address: &Address,
    routed: Option<SocketAddr>,
) -> Result<TcpStream, String> {
    let deadline = Instant::now() + DIAL_LIMIT;
    let targets = match routed {
        Some(target) => vec![target],
        None => look_up(address, deadline).await?,
    };
    let mut reason = format!("{} has no address", address.host);
    for (index, target) in targets.iter().enumerate() {
        // An IP address that does not answer must leave time for the next.
        let left = deadline.saturating_duration_since(Instant::now());
        let share = u32::try_from(targets.len() - index).map_or(left, |parts| left / parts);
        match connect(*target, Instant::now() + share).await {
            Ok(stream) => return Ok(stream),
            Err(error) => reason = error,
        }
    }
    Err(reason)
}

/// Connects to `target` within [`DIAL_LIMIT`].
///
/// # Errors
/// As [`dial`].
pub(in crate::net) async fn dial_addr(target: SocketAddr) -> Result<TcpStream, String> {
    connect(target, Instant::now() + DIAL_LIMIT).await
}

async fn connect(target: SocketAddr, deadline: Instant) -> Result<TcpStream, String> {
    let connected = timeout_at(deadline, TcpStream::connect(target)).await;
    let stream = match connected {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Err(error_text(&error, target)),
        Err(_) => return Err(ConnectFailure::NoAnswer.at(target)),
    };
    stream.set_nodelay(true).map_err(|error| error_text(&error, target))?;
    Ok(stream)
}

async fn look_up(address: &Address, deadline: Instant) -> Result<Vec<SocketAddr>, String> {
    let Address { host, port } = address;
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![(ip, *port).into()]);
    }
    match timeout_at(deadline, lookup_host((host.as_str(), *port))).await {
        Ok(Ok(found)) => Ok(found.collect()),
        Ok(Err(error)) => Err(format!("the host {host:?} is not known: {error}")),
        Err(_) => Err(format!("looking up the host {host:?} takes too long")),
    }
}

fn error_text(error: &io::Error, target: SocketAddr) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => ConnectFailure::Refused.at(target),
        io::ErrorKind::HostUnreachable => format!("no route to the host of {target}"),
        io::ErrorKind::NetworkUnreachable => format!("no route to the network of {target}"),
        _ => format!("{target}: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::ports::free_address;

    fn address(host: &str, port: u16) -> Address {
        Address { host: host.to_owned(), port }
    }

    #[tokio::test]
    async fn errors_say_why() {
        let port = free_address().port();
        let check = async |address: &Address, routed: Option<SocketAddr>, expected: &str| {
            let reason = dial(address, routed).await.expect_err("no listener there");
            assert!(reason.contains(expected), "{reason}");
        };
        let refused = format!("connection refused at 127.0.0.1:{port}");
        check(&address("127.0.0.1", port), None, &refused).await;
        let routed = SocketAddr::from(([127, 0, 0, 1], port));
        check(&address("board1.example", 1883), Some(routed), &refused).await;
        check(&address("no such host", 1883), None, "is not known").await;
    }
}
