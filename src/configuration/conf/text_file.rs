//! Reads a user's text file, such as a config file. A size limit keeps a wrong or endless file from
//! filling the memory. The text must be UTF-8, but comments may be in Latin-1, as mosquitto allows.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The largest file, in bytes: about 200,000 `topic` lines.
pub const MAX_BYTES: usize = 10_000_000;
/// The advice for a file that [`read`] refuses.
pub(crate) const HELP: &str = "check the path, and that the file is UTF-8 text of at most 10 MB";

/// The text of a file.
///
/// # Errors
/// When it cannot be read, is too large, or is not UTF-8.
pub fn read(path: &Path) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// The text that comes from a file or from standard input.
///
/// # Errors
/// As [`read`].
pub fn read_from(from: impl Read) -> io::Result<String> {
    decode(bytes(from)?).map_err(io::Error::other)
}

/// The bytes of a file that is not too large.
pub(super) fn bytes(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_BYTES {
        return Err(io::Error::other(format!("it has more than {} MB", MAX_BYTES / 1_000_000)));
    }
    Ok(bytes)
}

fn decode(bytes: Vec<u8>) -> Result<String, String> {
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        return Err("it is in UTF-16: save it as UTF-8".to_owned());
    }
    // Such a file would be one line, and often one comment.
    let lone_returns =
        bytes.array_windows().filter(|[one, next]| *one == b'\r' && !b"\r\n".contains(next));
    if lone_returns.count() > bytes.split(|byte| *byte == b'\n').skip(1).count() {
        return Err("its lines end with CR alone: save it with LF or CRLF".to_owned());
    }
    let bytes = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error.into_bytes(),
    };
    let mut text = String::new();
    for (index, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        let comment = line.iter().position(|byte| *byte == b'#').unwrap_or(line.len());
        let (start, comment) = line.split_at(comment);
        let Ok(start) = str::from_utf8(start) else {
            return Err(format!(
                "line {} has characters that are not UTF-8: save it as UTF-8",
                index + 1
            ));
        };
        text.push_str(start);
        match str::from_utf8(comment) {
            Ok(comment) => text.push_str(comment),
            // The first 256 characters of Unicode are those of Latin-1.
            Err(_) => text.extend(comment.iter().copied().map(char::from)),
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_comments_may_be_in_latin_1() {
        let check = |bytes: &[u8], expected: Result<&str, &str>| {
            let read = read_from(bytes).map_err(|why| why.to_string());
            assert_eq!(read.as_deref().map_err(String::as_str), expected, "{bytes:?}");
        };
        check("# Küche\n".as_bytes(), Ok("# Küche\n"));
        check(b"port 1 # K\xfcche\r\n# \xe4\nport 2", Ok("port 1 # Küche\r\n# ä\nport 2"));
        let why = "line 2 has characters that are not UTF-8: save it as UTF-8";
        check(b"port 1\ntopic K\xfcche\n", Err(why));
        check(b"\xff\xfep\0", Err("it is in UTF-16: save it as UTF-8"));
    }

    #[test]
    fn a_file_whose_lines_end_with_cr_is_refused() {
        for text in ["# a\rport 1\r", "# a\rport 1", "# a\r\rport 1\rlog_type all\r\n"] {
            let why = read_from(text.as_bytes()).expect_err(text).to_string();
            assert_eq!(why, "its lines end with CR alone: save it with LF or CRLF");
        }
        for text in ["port 1\r", "# a\r\nport 1\r\n", "# a\r\r\nport 1", "# a\rb\nport 1\n"] {
            assert_eq!(read_from(text.as_bytes()).expect(text), text);
        }
    }

    #[test]
    fn a_file_beyond_the_limit_is_refused() {
        let text = |size| read_from(io::repeat(b'a').take(size)).map(|text| text.len());
        assert_eq!(text(MAX_BYTES as u64).expect("a text"), MAX_BYTES);
        let error = read_from(io::repeat(b'a')).expect_err("an endless file").to_string();
        assert_eq!(error, "it has more than 10 MB");
    }
}
