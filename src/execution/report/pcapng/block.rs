//! Encodes the four kinds of blocks that a `.pcapng` file for Wireshark needs here.
//! [draft-ietf-opsawg-pcapng-03, sections 3 and 4]

use bytes::BufMut;

// The types of blocks.
const SECTION_HEADER: u32 = 0x0a0d_0d0a;
const INTERFACE_DESCRIPTION: u32 = 1;
const NAME_RESOLUTION: u32 = 4;
const ENHANCED_PACKET: u32 = 6;

// The codes of options and records.
const COMMENT: u16 = 1;
const IF_NAME: u16 = 2;
const IF_DESCRIPTION: u16 = 3;
const IF_TSRESOL: u16 = 9;
const RECORD_IPV4: u16 = 1;

const BYTE_ORDER_MAGIC: u32 = 0x1a2b_3c4d;
const LINKTYPE_RAW: u8 = 101;

/// A block that is being written. Its numbers are little-endian, and each part ends at a multiple
/// of four bytes.
pub(crate) struct Block(Vec<u8>);

impl Block {
    fn new(kind: u32) -> Self {
        let mut bytes = Vec::new();
        bytes.put_u32_le(kind);
        // `write` fills in the length.
        bytes.put_u32_le(0);
        Self(bytes)
    }

    /// The beginning of a file.
    pub(crate) fn section() -> Self {
        let mut block = Self::new(SECTION_HEADER);
        block.0.put_u32_le(BYTE_ORDER_MAGIC);
        // Version 1.0.
        block.0.put_slice(&[1, 0, 0, 0]);
        // The length of the section is not known.
        block.0.put_i64_le(-1);
        block
    }

    /// An interface whose packets begin with an IP header, have no limit of length, and have times
    /// in nanoseconds.
    pub(crate) fn interface(name: &str, about: &str) -> Self {
        let mut block = Self::new(INTERFACE_DESCRIPTION);
        block.0.put_slice(&[LINKTYPE_RAW, 0, 0, 0, 0, 0, 0, 0]);
        block
            .option(IF_NAME, name.as_bytes())
            .option(IF_DESCRIPTION, about.as_bytes())
            .option(IF_TSRESOL, &[9])
    }

    /// The name of an address.
    pub(crate) fn name(address: [u8; 4], name: &str) -> Self {
        Self::new(NAME_RESOLUTION).option(RECORD_IPV4, &[&address, name.as_bytes(), &[0]].concat())
    }

    pub(crate) fn packet(interface: u32, nanoseconds: u64, packet: &[u8]) -> Self {
        let mut block = Self::new(ENHANCED_PACKET);
        block.0.put_u32_le(interface);
        // The upper half of the time comes first.
        block.0.put_u64_le(nanoseconds.rotate_left(32));
        let length = u32::try_from(packet.len()).expect("an IPv4 packet is short");
        block.0.put_u32_le(length);
        block.0.put_u32_le(length);
        block.padded(packet)
    }

    pub(crate) fn comment(self, text: &str) -> Self {
        self.option(COMMENT, text.as_bytes())
    }

    /// Adds an option, or a record of the same form.
    pub(crate) fn option(mut self, code: u16, value: &[u8]) -> Self {
        self.0.put_u16_le(code);
        self.0.put_u16_le(u16::try_from(value.len()).expect("texts are cut"));
        self.padded(value)
    }

    fn padded(mut self, bytes: &[u8]) -> Self {
        self.0.put_slice(bytes);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    /// Appends the finished block to `to`.
    pub(crate) fn write(mut self, to: &mut Vec<u8>) {
        // The end of the options.
        self.0.put_u32_le(0);
        let length = u32::try_from(self.0.len() + 4).expect("a block is short");
        self.0[4..8].copy_from_slice(&length.to_le_bytes());
        self.0.put_u32_le(length);
        to.append(&mut self.0);
    }
}
