//! Packs texts into a zip file without compression, so that the web version can offer a folder as
//! one download. [PKWARE's APPNOTE, sections 4.3.7, 4.3.12 and 4.3.16]
//!
//! A zip file has each file behind a local header, then a central directory that lists them all,
//! and last a record that says where the directory is.

use std::collections::BTreeMap;

use flate2::Crc;

use crate::files::folder::home::has_secrets;

/// The bytes of a zip file with these files. The names are paths.
///
/// # Errors
/// When the texts are too large for the format.
pub fn zip(files: &BTreeMap<String, String>) -> Result<Vec<u8>, String> {
    let mut zip = Vec::new();
    let mut directory = Vec::new();
    for (name, text) in files {
        let start = size(zip.len())?;
        let head = header_fields(name, text)?;
        zip.extend(b"PK\x03\x04");
        zip.extend(&head);
        zip.extend(name.as_bytes());
        zip.extend(text.as_bytes());
        directory.extend(b"PK\x01\x02\x14\x03");
        directory.extend(&head);
        // No comment, the first disk, and the rights of Unix.
        directory.extend([0; 8]);
        let is_secret = has_secrets(name.rsplit('/').next().unwrap_or(name), text);
        directory.extend(if is_secret { 0o100_600_u16 } else { 0o100_644 }.to_le_bytes());
        directory.extend(start.to_le_bytes());
        directory.extend(name.as_bytes());
    }
    let count = u16::try_from(files.len()).map_err(|_| "there are too many files")?.to_le_bytes();
    let start = size(zip.len())?;
    let length = size(directory.len())?;
    zip.extend(directory);
    zip.extend(b"PK\x05\x06\x00\x00\x00\x00");
    zip.extend([count, count].concat());
    zip.extend(length.to_le_bytes());
    zip.extend(start.to_le_bytes());
    zip.extend([0; 2]);
    Ok(zip)
}

/// The fields that a file's local header and its entry in the central directory have in common.
fn header_fields(name: &str, text: &str) -> Result<Vec<u8>, String> {
    let mut crc = Crc::new();
    crc.update(text.as_bytes());
    let mut head = Vec::new();
    // Version 2.0, names in UTF-8, no compression, and 1980-01-01, the first day of the format.
    for field in [20_u16, 1 << 11, 0, 0, 0x21] {
        head.extend(field.to_le_bytes());
    }
    for field in [crc.sum(), size(text.len())?, size(text.len())?] {
        head.extend(field.to_le_bytes());
    }
    let name_length = u16::try_from(name.len()).map_err(|_| format!("{name} is too long"))?;
    head.extend(name_length.to_le_bytes());
    // There is no extra field.
    head.extend([0; 2]);
    Ok(head)
}

fn size(size: usize) -> Result<u32, String> {
    u32::try_from(size).map_err(|_| "the files are too large".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `unzip -t` has accepted these bytes.
    #[test]
    fn two_files_become_an_archive() {
        let files = [("a/b.conf", "port 1\n"), ("ü.toml", "")];
        let files = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let bytes = zip(&files.into()).expect("small files");
        let mut crc = Crc::new();
        crc.update(&bytes);
        assert_eq!((bytes.len(), crc.sum()), (211, 0xe239_ebcb));
    }
}
