//! Opens TCP listeners so that they behave alike on Linux, macOS and Windows. An error tells the
//! user what to do, and names the program that has the port. This file also finds the address at
//! which other machines reach a page that is served here.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use derive_more::Display;
use socket2::{Domain, Protocol, Socket, Type};
use thiserror::Error;

/// How many connections may wait until they are accepted.
const BACKLOG: i32 = 1024;

/// How long to wait for a listener on this machine to answer. Windows takes two seconds to refuse a
/// connection.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(50);

/// Why a listener could not be opened.
#[derive(Debug, Error)]
pub enum BindError {
    /// Another listener has the port.
    #[error("port {} on {} is in use{}",
            .address.port(), .address.ip(), owner_and_advice(.owner.as_ref()))]
    Taken { address: SocketAddr, owner: Option<PortOwner> },
    /// The system does not allow this user to listen on the port.
    #[error("this user may not listen on port {} of {}; choose a port of 1024 or above",
            .0.port(), .0.ip())]
    Denied(SocketAddr),
    /// The address does not belong to this machine.
    #[error("{} is not an address of this machine; choose 127.0.0.1, 0.0.0.0 or one that it has",
            .0.ip())]
    NoSuchAddress(SocketAddr),
    /// Any other error of the system.
    #[error("cannot listen on {address}: {source}")]
    Other { address: SocketAddr, source: io::Error },
}

/// The process that listens on a port.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{name} (process {pid})")]
pub struct PortOwner {
    pub pid: u32,
    /// The program's name.
    pub name: String,
}

/// The end of the message for a port that is taken.
fn owner_and_advice(owner: Option<&PortOwner>) -> String {
    if owner.is_some_and(|owner| owner.pid == std::process::id()) {
        return " by another board or listener of this program; give one of them another port"
            .to_owned();
    }
    let by = owner.map_or_else(String::new, |owner| format!(" by {owner}"));
    format!("{by}; end the program that listens there, or choose another port")
}

/// Where `twinboard web` serves its page, unless the user chooses another port.
pub const PAGE_PORT: u16 = 8000;

/// The address of a web page on this machine, as others in the network open it. No packet is sent
/// to find it.
pub fn page_address(port: u16) -> String {
    let local_ip = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
        // An address for documentation [RFC 5737]: the system only chooses the interface that leads
        // outside.
        socket.connect((Ipv4Addr::new(192, 0, 2, 1), PAGE_PORT))?;
        Ok(socket.local_addr()?.ip())
    });
    let host = match local_ip {
        Ok(ip) if !ip.is_unspecified() => ip.to_string(),
        _ => "localhost".to_owned(),
    };
    format!("http://{host}:{port}/")
}

/// Opens a listener on `address`; with port 0 the system chooses a free port. A port can be used
/// again immediately after its last listener has closed.
///
/// # Errors
/// See [`BindError`].
pub fn bind(address: SocketAddr) -> Result<TcpListener, BindError> {
    bind_with(address, |_| Ok(()))
}

/// Opens a listener that drops all packets, so that a client gets no answer to its SYN. This works
/// only on Linux.
pub(in crate::net) fn bind_deaf(address: SocketAddr) -> Result<TcpListener, BindError> {
    // The BPF instruction `ret #0`. [socket(7)]
    #[cfg(target_os = "linux")]
    return bind_with(address, |socket| {
        socket.attach_filter(&[socket2::SockFilter::new(0x06, 0, 0, 0)])
    });
    #[cfg(not(target_os = "linux"))]
    Err(BindError::Other { address, source: io::ErrorKind::Unsupported.into() })
}

/// Sets further options on a socket before it is bound.
type Preparation = fn(&Socket) -> io::Result<()>;

fn bind_with(address: SocketAddr, prepare: Preparation) -> Result<TcpListener, BindError> {
    let taken = || BindError::Taken { address, owner: port_owner(address.port()) };
    // Windows and macOS let 127.0.0.1 and 0.0.0.0 be bound side by side. One of the two listeners
    // would then get the local clients of the other.
    if !cfg!(target_os = "linux") && has_listener(address) {
        return Err(taken());
    }
    listen(address, prepare).map_err(|source| match source.kind() {
        io::ErrorKind::AddrInUse => taken(),
        io::ErrorKind::PermissionDenied => BindError::Denied(address),
        io::ErrorKind::AddrNotAvailable => BindError::NoSuchAddress(address),
        _ => BindError::Other { address, source },
    })
}

fn listen(address: SocketAddr, prepare: Preparation) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        // Another listener can then use the same port with IPv4.
        socket.set_only_v6(true)?;
    }
    // On Windows this option would let two programs share the port.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    prepare(&socket)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Whether a listener already answers the local clients of `address`.
fn has_listener(address: SocketAddr) -> bool {
    let ip = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    // A config file can name another machine's address, and that machine must not be contacted.
    let is_of_this_machine = || UdpSocket::bind((ip, 0)).is_ok();
    address.port() != 0
        && is_of_this_machine()
        && TcpStream::connect_timeout(&(ip, address.port()).into(), ANSWER_TIMEOUT).is_ok()
}

/// The process that listens on TCP port `port`, on any address, if this user may see it.
fn port_owner(port: u16) -> Option<PortOwner> {
    let listener = listeners::get_all().ok()?.into_iter().find(|socket| {
        socket.protocol == listeners::Protocol::TCP
            && socket.state == listeners::SocketState::Listen
            && socket.socket.port() == port
    })?;
    Some(PortOwner { pid: listener.process.pid, name: listener.process.name })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::os::ports::free_address;

    #[test]
    fn error_names_the_taken_port_and_its_owner() {
        let first = bind(free_address()).expect("a free port");
        let address = first.local_addr().expect("bound");
        let error = bind(address).expect_err("the port is taken").to_string();
        assert!(error.starts_with(&format!("port {} on 127.0.0.1 is in use", address.port())));
        let advice = "is in use by another board or listener of this program; give one of them \
                      another port";
        assert!(error.ends_with(advice), "{error}");
        let other = PortOwner { pid: u32::MAX, name: "mosquitto".to_owned() };
        let expected = " by mosquitto (process 4294967295); end the program that listens there, or \
                        choose another port";
        assert_eq!(owner_and_advice(Some(&other)), expected);
        drop(first);
        bind(address).expect("free again");
    }

    #[test]
    fn error_says_which_address_to_choose() {
        let address = "192.0.2.1:0".parse().expect("an address");
        let error = bind(address).expect_err("cannot listen there").to_string();
        assert!(error.contains("not an address of this machine; choose 127.0.0.1"), "{error}");
    }

    #[test]
    fn a_listener_on_all_addresses_and_one_on_the_loopback_exclude_each_other() {
        let ips = [Ipv4Addr::UNSPECIFIED, Ipv4Addr::LOCALHOST];
        for [first, second] in [ips, [ips[1], ips[0]]] {
            let listener = bind((first, 0).into()).expect("a free port");
            let address = (second, listener.local_addr().expect("bound").port()).into();
            assert!(has_listener(address), "{address}");
            assert_matches!(bind(address), Err(BindError::Taken { owner: Some(_), .. }));
        }
        assert!(!has_listener((Ipv4Addr::LOCALHOST, 0).into()));
    }
}
