//! Tests the export of a run's packets as a `.pcapng` file for Wireshark. The writer invents the
//! TCP and IP headers around each MQTT packet, so the tests read the file again, also with
//! tshark.
//!
//! In the sample `both_versions`, the clients `old` (MQTT 3.1.1) and `new` (MQTT 5) talk to
//! `board1`. The cable of `old` drops, delays and repeats a packet, and is then cut.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use etherparse::{NetHeaders, PacketHeaders, TransportHeader};
use pcap_file::DataLink;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::blocks::name_resolution::{Ipv4Record, Record};
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::blocks::section_header::SectionHeaderOption;
use pcap_file::pcapng::{Block, PcapNgReader};

use super::{PcapNg, *};
use crate::report::fixtures;

/// The bytes of the `.pcapng` file for these trace entries.
fn file(entries: &[Arc<Entry>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut format = PcapNg::new("a test");
    format.begin(&mut bytes).expect("memory takes all");
    for entry in entries {
        format.entry(entry, &mut bytes).expect("memory takes all");
    }
    bytes
}

/// The blocks after the section header.
fn blocks(file: &[u8]) -> Vec<Block<'static>> {
    let mut reader = PcapNgReader::new(file).expect("a section header");
    assert_eq!(
        reader.section().options[0],
        SectionHeaderOption::Common(CommonOption::Comment("a test".into()))
    );
    let mut blocks = Vec::new();
    while let Some(block) = reader.next_block() {
        blocks.push(block.expect("a valid block").0.into_owned());
    }
    blocks
}

fn packets(blocks: &[Block<'static>]) -> Vec<EnhancedPacketBlock<'static>> {
    let packets = blocks.iter().filter_map(|block| match block {
        Block::EnhancedPacket(packet) => Some(packet.clone()),
        _ => None,
    });
    packets.collect()
}

/// What one end has sent: the next sequence number, and the payload.
#[derive(Default)]
struct Sent {
    next: u32,
    bytes: Vec<u8>,
}

#[test]
fn streams_have_no_gaps() {
    let entries = fixtures::both_versions();
    let mut sent: BTreeMap<_, Sent> = BTreeMap::new();
    for packet in packets(&blocks(&file(&entries))) {
        let headers = PacketHeaders::from_ip_slice(&packet.data).expect("a valid packet");
        let (Some(NetHeaders::Ipv4(ip, _)), Some(TransportHeader::Tcp(tcp))) =
            (headers.net, headers.transport)
        else {
            panic!("not TCP");
        };
        let from = (ip.source, tcp.source_port);
        let to = (ip.destination, tcp.destination_port);
        if tcp.ack {
            let received = sent.get(&(to, from)).map_or(0, |sent| sent.next);
            assert_eq!(tcp.acknowledgment_number, received, "acknowledged");
        }
        let this = sent.entry((from, to)).or_default();
        assert_eq!(tcp.sequence_number, this.next, "the sequence goes on");
        let payload = headers.payload.slice();
        this.bytes.extend_from_slice(payload);
        this.next += u32::try_from(payload.len()).expect("small") + u32::from(tcp.syn || tcp.fin);
    }
    // The streams contain what the clients and brokers sent, in the same order.
    let mut carried: Vec<Vec<u8>> = sent.into_values().map(|sent| sent.bytes).collect();
    let mut expected: BTreeMap<(u64, twinboard_messaging::cable::Direction), Vec<u8>> =
        BTreeMap::new();
    for entry in &entries {
        if let Event::Packet(packet) = &entry.event {
            let way = expected.entry((packet.connection.number, packet.direction)).or_default();
            way.extend_from_slice(&packet.bytes);
        }
    }
    let mut expected: Vec<Vec<u8>> = expected.into_values().collect();
    carried.sort();
    expected.sort();
    assert!(carried == expected, "what was carried is not what was sent");
}

#[test]
fn names_times_and_comments() {
    let entries = fixtures::both_versions();
    let blocks = blocks(&file(&entries));
    let names = blocks.iter().filter_map(|block| match block {
        Block::NameResolution(names) => Some(&names.records[0]),
        _ => None,
    });
    let name = |last: u8, name: &'static str| {
        let ip_addr = Ipv4Addr::new(10, 0, 0, last);
        Record::Ipv4(Ipv4Record { ip_addr, names: vec![name.into()] })
    };
    let expected = [name(1, "old"), name(2, "board1"), name(3, "new")];
    assert!(names.take(3).eq(&expected), "{blocks:?}");
    let options = vec![
        InterfaceDescriptionOption::IfName("new".into()),
        InterfaceDescriptionOption::IfDescription("the cable of new to board1".into()),
        InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO),
    ];
    let interface = InterfaceDescriptionBlock { linktype: DataLink::RAW, snaplen: 0, options };
    assert!(blocks.contains(&Block::InterfaceDescription(interface)), "{blocks:?}");
    let packets = packets(&blocks);
    assert_eq!(packets[0].timestamp, entries[0].at);
    let comments = packets.iter().flat_map(|packet| &packet.options).map(|option| match option {
        EnhancedPacketOption::Common(CommonOption::Comment(text)) => text,
        other => panic!("{other:?}"),
    });
    let comments: Vec<_> = comments.collect();
    let expected = [
        "before this: ** old: drop the next packet **",
        "DROPPED by the cable: it never arrived (drop)",
        "arrived after 37.0 ms at the cable (delay)",
        "repeated by the cable (repeat)",
        "arrived, and the connection was cut behind it (cut_after)",
        "the connection ended: cut",
        "the connection ended: both ends closed the connection",
    ];
    assert_eq!(comments.len(), expected.len(), "{comments:?}");
    for (comment, expected) in comments.iter().zip(expected) {
        assert_eq!(*comment, expected);
    }
}

#[test]
fn long_texts_are_cut() {
    let mut writer = fixtures::TraceWriter::new();
    // 65,534 bytes: with any text around them, they exceed the 16-bit length of an option.
    let name = "é".repeat(32_767);
    writer.add(Event::Note(name.clone()));
    writer.connect(1, &name, twinboard_messaging::mqtt::packet::ProtocolLevel::V5);
    assert!(blocks(&file(&writer.entries)).len() > 5);
}

/// The output of tshark for a file.
fn tshark(file: &std::path::Path, arguments: &[&str]) -> String {
    let options = ["-o", "tcp.check_checksum:TRUE", "-o", "ip.check_checksum:TRUE"];
    let run = Command::new("tshark").arg("-r").arg(file).args(options).args(arguments).output();
    let run = run.expect("tshark is installed");
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
    String::from_utf8(run.stdout).expect("text")
}

#[test]
#[ignore = "needs tshark"]
fn tshark_decodes_every_packet() {
    let entries = fixtures::both_versions();
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("trace.pcapng");
    std::fs::write(&path, file(&entries)).expect("a file");
    let fields = ["-Y", "mqtt", "-T", "fields", "-E", "occurrence=a"];
    let fields = [&fields[..], &["-e", "mqtt.msgtype", "-e", "mqtt.topic"]].concat();
    let found = tshark(&path, &fields);
    let packets = entries.iter().filter_map(|entry| match &entry.event {
        Event::Packet(packet) => Some(packet),
        _ => None,
    });
    let expected: Vec<_> =
        packets.map(|packet| u32::from(packet.bytes[0] >> 4).to_string()).collect();
    let kinds: Vec<_> =
        found.lines().map(|line| line.split('\t').next().unwrap_or_default()).collect();
    assert_eq!(kinds, expected, "{found}");
    for topic in ["news/1", "news/2", "news/long", "a/long/name", "lost"] {
        assert!(found.contains(topic), "{topic}: {found}");
    }
    let wrong = "_ws.malformed || tcp.analysis.flags \
                 || tcp.checksum.status == 0 || ip.checksum.status == 0";
    assert_eq!(tshark(&path, &["-Y", wrong]), "");
    let good = tshark(&path, &["-Y", "tcp.checksum.status == 1"]);
    assert!(good.lines().count() > expected.len(), "the checksums were looked at");
    let dropped = tshark(&path, &["-Y", "frame.comment contains \"DROPPED\""]);
    assert_eq!(dropped.lines().count(), 1);
}
