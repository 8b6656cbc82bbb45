//! Writes what the user saves or exports, without overwriting an earlier file.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use twinboard_messaging::os::private;

/// Writes a new private file, and returns its name. If the name is taken, a number is added to `stem`.
pub fn write(folder: &Path, stem: &str, extension: &str, bytes: &[u8]) -> io::Result<String> {
    let mut number = 1;
    loop {
        let name = if number == 1 {
            format!("{stem}.{extension}")
        } else {
            format!("{stem}-{number}.{extension}")
        };
        match private::open(File::options().write(true).create_new(true), &folder.join(&name)) {
            Ok(mut file) => return file.write_all(bytes).map(|()| name),
            Err(why) if why.kind() == ErrorKind::AlreadyExists => number += 1,
            Err(why) => return Err(why),
        }
    }
}
