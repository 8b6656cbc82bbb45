//! Packs texts into a zip file without compression, so that the web version can offer a folder as
//! one download.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Write};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, System, ZipWriter};

use crate::files::folder::home::has_secrets;

/// The bytes of a zip file with these files. The names are paths.
///
/// # Errors
/// When the texts are too large for the format.
pub fn zip(files: &BTreeMap<String, String>) -> io::Result<Vec<u8>> {
    let options = SimpleFileOptions::DEFAULT.compression_method(CompressionMethod::Stored);
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in files {
        let is_secret = has_secrets(name.rsplit('/').next().unwrap_or(name), text);
        let mode = if is_secret { 0o600 } else { 0o644 };
        zip.start_file(name, options.system(System::Unix).unix_permissions(mode))?;
        zip.write_all(text.as_bytes())?;
    }
    Ok(zip.finish()?.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_has_each_text_and_only_its_owner_can_read_a_password() {
        let files = [("a/b.conf", "remote_password x\n", 0o600), ("ü.toml", "", 0o644)];
        let texts = files.map(|(name, text, _)| (name.to_owned(), text.to_owned()));
        let bytes = zip(&texts.into()).expect("small files");
        let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).expect("an archive");
        for (name, text, mode) in files {
            let file = archive.by_name(name).expect(name);
            assert_eq!(file.unix_mode().map(|mode| mode & 0o777), Some(mode));
            assert_eq!(io::read_to_string(file).expect("a text"), text);
        }
    }
}
