//! Finds free ports of loopback, for brokers in other processes and for tests.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use socket2::{Domain, Socket, Type};

/// Private ports of brokers are chosen from `FIRST_PORT..FIRST_PORT + PORT_COUNT`.
const FIRST_PORT: u16 = 12_000;
const PORT_COUNT: u64 = 18_000;
/// How many random ports are tried before the search for free ports fails.
const MAX_TRIES: usize = 1_000;

/// `count` different ports that are free now, below the range that systems use for outgoing
/// connections. None if there are not so many.
pub fn free(count: usize) -> Option<Vec<u16>> {
    // The ports are taken in turn, because that of a stopped broker is free but still needed.
    static NEXT: LazyLock<AtomicU64> =
        LazyLock::new(|| (RandomState::new().hash_one(0) % PORT_COUNT).into());
    let offset =
        || u16::try_from(NEXT.fetch_add(1, Ordering::Relaxed) % PORT_COUNT).unwrap_or_default();
    let tries = (0..MAX_TRIES).map(|_| FIRST_PORT + offset());
    let ports: Vec<_> = tries.filter(|port| try_port(*port).is_ok()).take(count).collect();
    if ports.len() == count { Some(ports) } else { None }
}

/// A free port on the loopback that no other test gets while it is closed. A port found by binding
/// to port 0 would not do: the system may hand it out again at once.
#[cfg(test)]
pub(crate) fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free(1).expect("a free port")[0]).into()
}

/// Binds a port without listening on it. A process that another thread starts now has a copy of
/// this socket for a moment, and a listening copy would keep the port from the broker.
fn try_port(port: u16) -> std::io::Result<()> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(cfg!(unix))?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())
}
