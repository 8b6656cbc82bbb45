//! Writes the trace of a run as a `.pcapng` file that Wireshark opens and decodes as MQTT.
//!
//! ```text
//! Section Header
//! Name Resolution (10.0.0.1 board1, 10.0.0.2 counter, …)         as participants turn up
//! Interface Description (a cable)                                as cables turn up
//! Enhanced Packet (IPv4, TCP, MQTT)                              a packet of the trace
//! ```
//!
//! Each connection is a TCP stream with a handshake before its first packet and a FIN or RST after
//! its last. The stream contains what the sender sent, also packets that the cable dropped or cut:
//! so it has no gaps, and a comment says that such a packet never arrived. Other comments say which
//! faults and commands came before a packet. Filter by `frame.comment` to find them. Addresses,
//! ports and all other data below MQTT are invented. [draft-ietf-opsawg-pcapng-03]

mod stream;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::time::Duration;

use pcap_file::DataLink;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::blocks::name_resolution::{Ipv4Record, NameResolutionBlock, Record};
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::blocks::section_header::{SectionHeaderBlock, SectionHeaderOption};
use pcap_file::pcapng::{Block, PcapNgWriter};
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::cable::{self, Direction};

use self::stream::{Flags, Stream};
use super::format::Format;
use crate::report::entry_text;
use crate::trace::wall_clock::WallClock;
use crate::trace::{Connection, Endpoint, Entry, Event, PacketEvent, PacketOutcome};

/// The payload of one segment: with both headers, an IPv4 packet has at most 65,535 bytes.
const SEGMENT_BYTES: usize = 65_000;
/// Longer names and comments are cut. An option has at most 65,535 bytes; that of an address has 5
/// bytes more than the name.
const TEXT_BYTES: usize = 65_530;
/// At most this many events are kept for the comments of the next packet.
const MAX_REMARKS: usize = 50;

pub struct PcapNg {
    /// Holds the blocks that are not in the file yet.
    blocks: PcapNgWriter<Vec<u8>>,
    addresses: BTreeMap<Endpoint, Ipv4Addr>,
    interfaces: BTreeMap<CableName, u32>,
    streams: BTreeMap<u64, Stream>,
    /// Events since the last packet, for the comments of the next one.
    remarks: Vec<String>,
    /// The caller sets it if the entries do not begin with the first one of their trace.
    pub(super) wall_clock: WallClock,
}

impl PcapNg {
    /// `scenario` becomes the comment of the file.
    pub fn new(scenario: &str) -> Self {
        let program = concat!("twinboard ", env!("CARGO_PKG_VERSION"));
        let options = vec![
            SectionHeaderOption::Common(comment(scenario)),
            SectionHeaderOption::Common(comment(NOTICE)),
            SectionHeaderOption::UserApplication(program.into()),
        ];
        let section = SectionHeaderBlock { options, ..SectionHeaderBlock::default() };
        Self {
            blocks: PcapNgWriter::with_section_header(Vec::new(), section).expect("texts are cut"),
            addresses: BTreeMap::new(),
            interfaces: BTreeMap::new(),
            streams: BTreeMap::new(),
            remarks: Vec::new(),
            wall_clock: WallClock::default(),
        }
    }

    fn packet(&mut self, at: Duration, packet: &PacketEvent) {
        let connection = &packet.connection;
        if !self.streams.contains_key(&connection.number) {
            self.begin_stream(at, connection);
        }
        if let Some(remark) = remark(at, packet) {
            self.remarks.push(remark);
        }
        if packet.packet().is_none() {
            self.remarks.push(format!(
                "{}; bytes that may hold a password are overwritten",
                packet.describe()
            ));
        }
        let mut chunks = packet.bytes.chunks(SEGMENT_BYTES).peekable();
        while let Some(bytes) = chunks.next() {
            let flags = if chunks.peek().is_none() { Flags::Psh } else { Flags::Ack };
            self.segment(at, connection, packet.direction, flags, bytes);
        }
    }

    fn begin_stream(&mut self, at: Duration, connection: &Connection) {
        let client = self.address(&connection.dialer);
        let server = self.address(&connection.target);
        let interface = self.interface(connection);
        let stream = Stream::new(connection.number, interface, client, server);
        self.streams.insert(connection.number, stream);
        // The remarks are for the first MQTT packet.
        let remarks = std::mem::take(&mut self.remarks);
        self.segment(at, connection, Direction::Out, Flags::Syn, &[]);
        self.segment(at, connection, Direction::In, Flags::SynAck, &[]);
        self.segment(at, connection, Direction::Out, Flags::Ack, &[]);
        self.remarks = remarks;
    }

    fn end_stream(&mut self, at: Duration, connection: &Connection, how: &str) {
        if !self.streams.contains_key(&connection.number) {
            return;
        }
        self.remarks.push(format!("the connection ended: {how}"));
        // If a connection was not closed by both ends, the cable resets it at both.
        if how == cable::CLOSED_BY_BOTH {
            self.segment(at, connection, Direction::Out, Flags::Fin, &[]);
            self.segment(at, connection, Direction::In, Flags::Fin, &[]);
            self.segment(at, connection, Direction::Out, Flags::Ack, &[]);
        } else {
            self.segment(at, connection, Direction::In, Flags::Rst, &[]);
            self.segment(at, connection, Direction::Out, Flags::Rst, &[]);
        }
        self.streams.remove(&connection.number);
    }

    /// Writes a segment, with all remarks as its comments.
    fn segment(
        &mut self,
        at: Duration,
        connection: &Connection,
        direction: Direction,
        flags: Flags,
        payload: &[u8],
    ) {
        let Some(stream) = self.streams.get_mut(&connection.number) else { return };
        let data = stream.send(direction, flags, payload);
        let comments = self.remarks.drain(..).map(|text| comment(&text));
        let packet = EnhancedPacketBlock {
            interface_id: stream.interface,
            timestamp: self.wall_clock.time(at).min(Duration::from_nanos(u64::MAX)),
            original_len: u32::try_from(data.len()).expect("an IPv4 packet is short"),
            data: data.into(),
            options: comments.map(EnhancedPacketOption::Common).collect(),
        };
        self.write(&Block::EnhancedPacket(packet));
    }

    /// The address of an endpoint. A new endpoint gets the next free address, and its name is
    /// written.
    fn address(&mut self, endpoint: &Endpoint) -> Ipv4Addr {
        if let Some(address) = self.addresses.get(endpoint) {
            return *address;
        }
        let count = u32::try_from(self.addresses.len()).unwrap_or(u32::MAX);
        let ip_addr = Ipv4Addr::from_bits(0x0a00_0001_u32.wrapping_add(count));
        self.addresses.insert(endpoint.clone(), ip_addr);
        // The name ends with a zero byte, so it must not contain one.
        let name = truncated(endpoint.name()).replace('\0', "");
        let records = vec![Record::Ipv4(Ipv4Record { ip_addr, names: vec![name.into()] })];
        self.write(&Block::NameResolution(NameResolutionBlock { records, options: Vec::new() }));
        ip_addr
    }

    fn interface(&mut self, connection: &Connection) -> u32 {
        if let Some(number) = self.interfaces.get(&connection.cable) {
            return *number;
        }
        let number = u32::try_from(self.interfaces.len()).unwrap_or(u32::MAX);
        self.interfaces.insert(connection.cable.clone(), number);
        let about = format!("the cable of {} to {}", connection.cable, connection.target);
        let options = vec![
            InterfaceDescriptionOption::IfName(truncated(connection.cable.as_str()).into()),
            InterfaceDescriptionOption::IfDescription(truncated(&about).into()),
            InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO),
        ];
        let interface = InterfaceDescriptionBlock { linktype: DataLink::RAW, snaplen: 0, options };
        self.write(&Block::InterfaceDescription(interface));
        number
    }

    fn write(&mut self, block: &Block<'_>) {
        self.blocks.write_block(block).expect("texts and times are cut");
    }

    fn flush(&mut self, to: &mut dyn Write) -> io::Result<()> {
        to.write_all(&std::mem::take(self.blocks.get_mut()))
    }
}

impl Format for PcapNg {
    fn begin(&mut self, to: &mut dyn Write) -> io::Result<()> {
        self.flush(to)
    }

    fn entry(&mut self, entry: &Entry, to: &mut dyn Write) -> io::Result<()> {
        self.wall_clock.record(entry);
        match &entry.event {
            Event::Packet(packet) => self.packet(entry.at, packet),
            Event::ConnectionEnded { connection, reason } => {
                self.end_stream(entry.at, connection, reason);
            }
            Event::Cable { .. }
            | Event::Power { .. }
            | Event::Disk { .. }
            | Event::EngineDrops { .. }
            | Event::Node { .. }
            | Event::Bridge { .. }
            | Event::Fresh
            | Event::Missed { .. }
            | Event::Note(_) => {
                if self.remarks.len() < MAX_REMARKS {
                    self.remarks
                        .push(format!("before this: {}", entry_text::event_text(&entry.event)));
                }
            }
            Event::Fact(_)
            | Event::Bridges(_)
            | Event::SameBrokers(_)
            | Event::AccessLists(_)
            | Event::Broker { .. }
            | Event::Program { .. }
            | Event::EngineSays { .. } => {}
        }
        self.flush(to)
    }
}

fn comment(text: &str) -> CommonOption<'static> {
    CommonOption::Comment(truncated(text).to_owned().into())
}

fn truncated(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES)]
}

/// What the cable did to the packet; none if it only forwarded it.
fn remark(at: Duration, packet: &PacketEvent) -> Option<String> {
    let how = match packet.outcome {
        PacketOutcome::Arrived if packet.repeated => "repeated by the cable".to_owned(),
        PacketOutcome::Arrived if packet.faults.is_empty() => return None,
        PacketOutcome::Arrived => {
            let ms = at.saturating_sub(packet.received_at).as_secs_f64() * 1_000.0;
            format!("arrived after {ms:.1} ms at the cable")
        }
        PacketOutcome::ArrivedAndCut => "arrived, and the connection was cut behind it".to_owned(),
        PacketOutcome::Dropped => "DROPPED by the cable: it never arrived".to_owned(),
        PacketOutcome::Cut => "LOST: the connection was cut before it arrived".to_owned(),
    };
    let by = &packet.faults;
    Some(if by.is_empty() { how } else { format!("{how} ({})", by.join(", ")) })
}
