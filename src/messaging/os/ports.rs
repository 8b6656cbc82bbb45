//! Finds free ports of loopback, for brokers in other processes and for tests.
//!
//! Such a port stays unbound until its broker listens, and again while that broker is stopped. So
//! that no other Twinboard process takes it then, each process takes its ports from a block that it
//! has claimed. A claim is a UDP socket on the block's first port. It ends with its process, or
//! when the block is used up, so that a long run does not gather them.

use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::LazyLock;

use parking_lot::Mutex;
use socket2::{Domain, Socket, Type};

/// Private ports of brokers are chosen from `FIRST_PORT..FIRST_PORT + PORT_COUNT`.
const FIRST_PORT: u16 = 12_000;
const PORT_COUNT: u16 = 18_000;
const BLOCK_SIZE: u16 = 50;
/// How many ports and claimed blocks are tried before the search for free ports fails.
const MAX_TRIES: usize = 1_000;

/// `count` different ports that are free now, below the range that systems use for outgoing
/// connections. None if there are not so many.
pub fn free(count: usize) -> Option<Vec<u16>> {
    static SEARCH: LazyLock<Mutex<Search>> = LazyLock::new(|| {
        let block = RandomState::new().hash_one(0) % u64::from(PORT_COUNT / BLOCK_SIZE);
        Search::from_block(u16::try_from(block).unwrap_or_default()).into()
    });
    SEARCH.lock().take(count)
}

/// Whether a program listens at this address.
pub fn is_in_use(address: SocketAddr) -> bool {
    try_address(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Takes the ports in turn, because that of a stopped broker is free but still needed.
struct Search {
    /// The next port, counted from [`FIRST_PORT`].
    offset: u16,
    claim: Option<UdpSocket>,
}

impl Search {
    fn from_block(block: u16) -> Self {
        Self { offset: block * BLOCK_SIZE, claim: None }
    }

    fn take(&mut self, count: usize) -> Option<Vec<u16>> {
        let tries = (0..MAX_TRIES).filter_map(|_| self.next_port());
        let is_free = |port: &u16| try_address((Ipv4Addr::LOCALHOST, *port).into()).is_ok();
        let ports: Vec<_> = tries.filter(is_free).take(count).collect();
        if ports.len() == count { Some(ports) } else { None }
    }

    /// None at the first port of a block, because a node of a cluster needs its port for UDP.
    fn next_port(&mut self) -> Option<u16> {
        let port = FIRST_PORT + self.offset;
        let begins_block = self.offset.is_multiple_of(BLOCK_SIZE);
        let step = if begins_block && !self.claim(port) { BLOCK_SIZE } else { 1 };
        self.offset = (self.offset + step) % PORT_COUNT;
        (!begins_block).then_some(port)
    }

    /// Returns false if another process has the block. Where UDP is forbidden, none has a claim.
    fn claim(&mut self, first_port: u16) -> bool {
        match UdpSocket::bind((Ipv4Addr::LOCALHOST, first_port)) {
            Ok(claim) => self.claim = Some(claim),
            Err(error) => return error.kind() != ErrorKind::AddrInUse,
        }
        true
    }
}

/// A free port on the loopback that no other test gets while it is closed. A port found by binding
/// to port 0 would not do: the system may hand it out again at once.
#[cfg(test)]
pub(crate) fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free(1).expect("a free port")[0]).into()
}

/// Binds a port without listening on it. A process that another thread starts now has a copy of
/// this socket for a moment, and a listening copy would keep the port from the broker.
fn try_address(address: SocketAddr) -> std::io::Result<()> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(cfg!(unix))?;
    socket.bind(&address.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_searches_that_begin_at_one_port_get_different_ones() {
        let mut searches = [Search::from_block(7), Search::from_block(7)];
        let [first, second] = searches.each_mut().map(|search| search.take(5).expect("5 ports"));
        assert!(first.iter().all(|port| !second.contains(port)), "{first:?} and {second:?}");
        let claim = searches[0].claim.as_ref().expect("a claim");
        assert!(!first.contains(&claim.local_addr().expect("it is bound").port()));
    }
}
