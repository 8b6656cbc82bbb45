//! Invents the TCP stream of a connection: ports, sequence numbers and checksums. A trace has only
//! MQTT packets, but Wireshark needs valid IPv4 and TCP headers around them.

use std::net::{Ipv4Addr, SocketAddrV4};

use etherparse::{PacketBuilder, TcpHeader, TcpOptionElement};
use twinboard_messaging::cable::Direction;

/// The port of brokers. [the registry of service names, mqtt]
const MQTT: u16 = 1883;
/// Clients get ports from this range, in turn.
const FIRST_PORT: u64 = 10_000;
const PORTS: u64 = 55_000;
const TIME_TO_LIVE: u8 = 64;
/// The options of a SYN: segments of up to 65,495 bytes, and a window scale of 16 KiB, so that no
/// window is ever full. [RFC 9293, section 3.7.1; RFC 7323, section 2.2]
const SYN_OPTIONS: [TcpOptionElement; 2] =
    [TcpOptionElement::MaximumSegmentSize(65_495), TcpOptionElement::WindowScale(14)];

/// The flags of a segment. All but `Syn` have the ACK flag, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flags {
    Syn,
    SynAck,
    Ack,
    Psh,
    Fin,
    Rst,
}

#[derive(Debug)]
pub(crate) struct Stream {
    /// The number of the cable's interface in the file.
    pub interface: u32,
    /// Client and server.
    ends: [SocketAddrV4; 2],
    /// The next sequence numbers of client and server.
    next: [u32; 2],
}

impl Stream {
    /// `number` is the number of the connection in the trace.
    pub(crate) fn new(number: u64, interface: u32, client: Ipv4Addr, server: Ipv4Addr) -> Self {
        let port = u16::try_from(FIRST_PORT + number % PORTS).unwrap_or(u16::MAX);
        let ends = [SocketAddrV4::new(client, port), SocketAddrV4::new(server, MQTT)];
        Self { interface, ends, next: [0, 0] }
    }

    /// The next segment in one direction, as an IPv4 packet. It acknowledges everything that the
    /// other end has sent.
    pub(crate) fn send(&mut self, direction: Direction, flags: Flags, payload: &[u8]) -> Vec<u8> {
        let (sender, receiver) = match direction {
            Direction::Out => (0, 1),
            Direction::In => (1, 0),
        };
        let from = self.ends[sender];
        let to = self.ends[receiver];
        let header = TcpHeader {
            acknowledgment_number: self.next[receiver],
            syn: matches!(flags, Flags::Syn | Flags::SynAck),
            ack: flags != Flags::Syn,
            psh: flags == Flags::Psh,
            fin: flags == Flags::Fin,
            rst: flags == Flags::Rst,
            ..TcpHeader::new(from.port(), to.port(), self.next[sender], u16::MAX)
        };
        // SYN and FIN take one sequence number each. [RFC 9293, section 3.4]
        let length = u32::try_from(payload.len()).unwrap_or(u32::MAX);
        let length = length.wrapping_add(u32::from(header.syn || header.fin));
        self.next[sender] = self.next[sender].wrapping_add(length);
        let options: &[_] = if header.syn { &SYN_OPTIONS } else { &[] };
        let ip = PacketBuilder::ipv4(from.ip().octets(), to.ip().octets(), TIME_TO_LIVE);
        let tcp = ip.tcp_header(header).options(options).expect("two options fit");
        let mut packet = Vec::new();
        tcp.write_to_vec(&mut packet, payload).expect("the payload fits into an IPv4 packet");
        packet
    }
}
