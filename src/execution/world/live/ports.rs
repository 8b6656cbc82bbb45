//! Chooses and opens the *public ports* of a broker or balancer in the live world: those at which
//! clients from outside connect. They come from the config file, but 1883 is often taken by an
//! installed mosquitto, so [`PortChoice`] says when another port may be used.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use twinboard_messaging::net;

use crate::engine::free_ports;

/// Instead of a port that is in use, the one that is this much higher is tried first: 11883 for 1883.
/// So clients find the broker at the same port after each start.
const SPARE_PORT_OFFSET: u16 = 10_000;

/// Which ports brokers and balancers listen on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortChoice {
    /// Those of the conf files. A node whose port is in use does not start, unless that is an
    /// additional port for text.
    Conf,
    /// Those of the conf files, and a free one for each that is in use.
    ConfOrFree,
    /// Free ports, whatever the config files say.
    Free,
}

/// The ports of one node, in the order of its listeners.
pub(crate) struct PublicPorts {
    choice: PortChoice,
    /// As in the conf file.
    configured: Vec<SocketAddr>,
    /// The addresses that are really used.
    listen: Vec<SocketAddr>,
    /// The indexes of the ports for lines of text.
    text: BTreeSet<usize>,
    /// Free ports, kept open until the first start.
    reserved: Vec<TcpListener>,
    /// For each port that was replaced by a free one: "listens on port …, because …".
    notes: Vec<String>,
}

impl PublicPorts {
    /// The ports of a node that does not run yet.
    ///
    /// # Errors
    /// If there is no free port.
    pub(crate) fn new(mut listen: Vec<SocketAddr>, choice: PortChoice) -> io::Result<Self> {
        let configured = listen.clone();
        let mut reserved = Vec::new();
        // Port 0 means any free port. It stays the same after a restart.
        if choice == PortChoice::Free || listen.iter().any(|address| address.port() == 0) {
            for address in &mut listen {
                // No ephemeral port: another program could get that while the node is down.
                let port = free_ports(1).map_or(0, |ports| ports[0]);
                let bind = |port| net::bind(SocketAddr::new(address.ip(), port));
                let listener = bind(port).or_else(|_| bind(0)).map_err(io::Error::other)?;
                *address = listener.local_addr()?;
                reserved.push(listener);
            }
        }
        Ok(Self { choice, configured, listen, text: BTreeSet::new(), reserved, notes: Vec::new() })
    }

    /// Marks the listeners with these indexes as text ports.
    pub(crate) fn with_text(self, text: &BTreeSet<usize>) -> Self {
        Self { text: text.clone(), ..self }
    }

    /// Takes the ports of the node that this one replaces, if the conf file did not change them.
    pub(crate) fn keep(&mut self, old: &mut Self) {
        if (&self.configured, &self.text) == (&old.configured, &old.text) {
            std::mem::swap(self, old);
        }
    }

    /// Where clients from outside connect.
    pub(crate) fn address(&self) -> SocketAddr {
        reachable(self.listen[0])
    }

    /// Where clients from outside connect to the listener with this index.
    pub(crate) fn address_of(&self, listener: usize) -> Option<SocketAddr> {
        self.listen.get(listener).copied().map(reachable)
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.listen
    }

    /// The port of each listener.
    pub(crate) fn all(&self) -> Vec<u16> {
        self.listen.iter().map(SocketAddr::port).collect()
    }

    /// The second port, if there is one.
    pub(crate) fn second(&self) -> Option<u16> {
        self.listen.get(1).map(SocketAddr::port)
    }

    /// Opens the ports.
    ///
    /// # Errors
    /// If a port is taken or not allowed. The text says what to do.
    pub(crate) fn open(&mut self) -> Result<Vec<TcpListener>, String> {
        if !self.reserved.is_empty() {
            return Ok(std::mem::take(&mut self.reserved));
        }
        let bound = (0..self.listen.len()).map(|index| self.bind(index));
        bound.collect::<Result<_, _>>().map_err(|error| match error {
            net::BindError::Taken { .. } => format!("{error}, or let `--ports auto` choose"),
            other => other.to_string(),
        })
    }

    /// Opens the port of one listener. If that is not available and may be replaced, opens another
    /// port and leaves a note for the user.
    fn bind(&mut self, index: usize) -> Result<TcpListener, net::BindError> {
        let address = self.listen[index];
        let ip = address.ip();
        let port = address.port();
        // Text often has port 8080, as many other programs do. The rest of the system does not
        // depend on that port.
        let may_move = match self.choice {
            PortChoice::Conf => index > 0 && self.text.contains(&index),
            PortChoice::ConfOrFree => true,
            PortChoice::Free => false,
        };
        if !may_move {
            return net::bind(address);
        }
        let why = match net::bind(address) {
            Err(net::BindError::Taken { owner: Some(owner), .. }) => format!("{owner} has"),
            Err(net::BindError::Taken { .. }) => "another program has".to_owned(),
            // Windows also says this about a port that another program has reserved.
            Err(net::BindError::Denied(_)) => "this user may not open".to_owned(),
            result => return result,
        };
        let spare = port.checked_add(SPARE_PORT_OFFSET).unwrap_or(0);
        let listener = net::bind((ip, spare).into()).or_else(|_| net::bind((ip, 0).into()))?;
        let free =
            listener.local_addr().map_err(|source| net::BindError::Other { address, source })?;
        self.listen[index] = free;
        let whom = if self.text.contains(&index) { " for text clients" } else { "" };
        self.notes
            .push(format!("listens{whom} on port {}, because {why} port {port}", free.port()));
        Ok(listener)
    }

    /// Which ports were replaced since the last call, and why.
    pub(crate) fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notes)
    }

    /// Frees the ports that were reserved for a first start.
    pub(crate) fn release(&mut self) {
        self.reserved.drain(..).map(net::PortGuard::new).for_each(drop);
    }
}

/// The address at which this machine reaches a listener.
fn reachable(listen: SocketAddr) -> SocketAddr {
    if listen.ip().is_unspecified() {
        return SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), listen.port());
    }
    listen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_free_port_is_below_the_ephemeral_ports() {
        // In the rare case that another program is quicker, the system chooses.
        let mut ports = (0..3).map(|_| {
            PublicPorts::new(vec![(Ipv4Addr::LOCALHOST, 1).into()], PortChoice::Free)
                .expect("a free port")
        });
        assert!(ports.any(|ports| ports.address().port() < 32_768));
    }

    #[test]
    fn the_port_of_a_stopped_node_is_not_given_to_another_one() {
        let ports = (0..1_000).flat_map(|_| free_ports(1).expect("a free port"));
        assert_eq!(ports.collect::<std::collections::BTreeSet<_>>().len(), 1_000);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_released_port_is_free_although_a_copy_of_its_socket_is_open() {
        let listen = vec![(Ipv4Addr::LOCALHOST, 1).into()];
        let mut ports = PublicPorts::new(listen, PortChoice::Free).expect("a free port");
        let _copy = ports.reserved[0].try_clone().expect("a copy");
        ports.release();
        ports.open().expect("the port is free again");
    }

    #[test]
    fn an_additional_text_port_that_is_in_use_is_replaced() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let taken = taken.local_addr().map(|address| (taken, address)).expect("its address");
        let free = (Ipv4Addr::LOCALHOST, free_ports(1).expect("a free port")[0]).into();
        let ports = |text: &[usize]| {
            let ports = PublicPorts::new(vec![free, taken.1], PortChoice::Conf).expect("ports");
            ports.with_text(&text.iter().copied().collect())
        };
        assert!(ports(&[]).open().is_err());
        let mut with_text = ports(&[1]);
        assert_eq!(with_text.open().expect("another port").len(), 2);
        assert_eq!(with_text.take_notes().len(), 1);
    }
}
