//! Invents the TCP stream of a connection: ports, sequence numbers and checksums. A trace has only
//! MQTT packets, but Wireshark needs valid IPv4 and TCP headers around them.

use std::net::{Ipv4Addr, SocketAddrV4};

use bytes::BufMut;
use twinboard_messaging::cable::Direction;

/// The port of brokers. [the registry of service names, mqtt]
const MQTT: u16 = 1883;
/// Clients get ports from this range, in turn.
const FIRST_PORT: u64 = 10_000;
const PORTS: u64 = 55_000;
const TIME_TO_LIVE: u8 = 64;
const PROTOCOL_TCP: u8 = 6;
const IPV4_HEADER_BYTES: u16 = 20;
/// The options of a SYN: segments of up to 65,495 bytes, and a window scale of 16 KiB, so that no
/// window is ever full. [RFC 9293, section 3.7.1; RFC 7323, section 2.2]
const SYN_OPTIONS: [u8; 8] = [2, 4, 0xff, 0xd7, 1, 3, 3, 14];

/// The flags of a segment, with their bits in the TCP header. All but `Syn` have the ACK flag, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flags {
    Syn = 0x02,
    SynAck = 0x12,
    Ack = 0x10,
    Psh = 0x18,
    Fin = 0x11,
    Rst = 0x14,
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
        let is_syn = matches!(flags, Flags::Syn | Flags::SynAck);
        // The upper four bits of `data_offset` are the header's length, in words of four bytes.
        let (options, data_offset): (&[u8], u8) =
            if is_syn { (&SYN_OPTIONS, 0x70) } else { (&[], 0x50) };
        let mut tcp = Vec::with_capacity(payload.len() + 64);
        tcp.put_u16(from.port());
        tcp.put_u16(to.port());
        tcp.put_u32(self.next[sender]);
        tcp.put_u32(self.next[receiver]);
        // The flags are followed by the largest window, the checksum and the urgent pointer.
        tcp.put_slice(&[data_offset, flags as u8, 0xff, 0xff, 0, 0, 0, 0]);
        tcp.put_slice(options);
        tcp.put_slice(payload);
        // SYN and FIN take one sequence number each. [RFC 9293, section 3.4]
        let length = u32::try_from(payload.len()).unwrap_or(u32::MAX);
        let length = length.wrapping_add(u32::from(is_syn || flags == Flags::Fin));
        self.next[sender] = self.next[sender].wrapping_add(length);
        ipv4(*from.ip(), *to.ip(), tcp)
    }
}

/// An IPv4 packet with this TCP segment, and the checksums of both. [RFC 791, section 3.1; RFC
/// 9293, section 3.1]
fn ipv4(from: Ipv4Addr, to: Ipv4Addr, mut tcp: Vec<u8>) -> Vec<u8> {
    let tcp_length =
        u16::try_from(tcp.len()).expect("the payload is short enough for an IPv4 packet");
    let addresses = [from.octets(), to.octets()].concat();
    let sum = checksum(&[&addresses, &[0, PROTOCOL_TCP], &tcp_length.to_be_bytes(), &tcp]);
    tcp[16..18].copy_from_slice(&sum);
    let mut packet = Vec::with_capacity(tcp.len() + 64);
    packet.put_slice(&[0x45, 0]);
    packet.put_u16(tcp_length.saturating_add(IPV4_HEADER_BYTES));
    // Not to be fragmented.
    packet.put_slice(&[0, 0, 0x40, 0, TIME_TO_LIVE, PROTOCOL_TCP, 0, 0]);
    packet.put_slice(&addresses);
    let sum = checksum(&[&packet]);
    packet[10..12].copy_from_slice(&sum);
    packet.append(&mut tcp);
    packet
}

/// The checksum over these parts. Only the last one may have an odd length. [RFC 1071]
fn checksum(parts: &[&[u8]]) -> [u8; 2] {
    let words = parts.iter().flat_map(|part| part.chunks(2));
    let sum: u32 = words
        .map(|word| u32::from(word[0]) << 8 | u32::from(word.get(1).copied().unwrap_or_default()))
        .sum();
    let sum = (sum & 0xffff) + (sum >> 16);
    let sum = (sum & 0xffff) + (sum >> 16);
    let [_, _, high, low] = (!sum).to_be_bytes();
    [high, low]
}
