//! Checks the files and folders that a config file names, such as `certfile` or
//! `persistence_location`: whether they exist, and whether their content fits the option. Password
//! files and ACL files are checked in `access.rs`.

use std::path::Path;

use super::Entry;
use super::include::OtherFiles;
use super::line::Line;
use super::options::{ConfOption, Section};
use super::reader::ConfReader;
use super::value::{Content, Kind};
use crate::conf::characters::first_odd;
use crate::conf::error::Mistake;

/// Mosquitto's packages and images have these folders, also if this machine has not.
const PACKAGE_FOLDERS: [&str; 10] = [
    "/mosquitto",
    "/mosquitto/data",
    "/mosquitto/log",
    "/var/lib/mosquitto",
    "/var/log/mosquitto",
    "/var/log",
    "/run/mosquitto",
    "/run",
    "/var/run/mosquitto",
    "/var/run",
];

/// The help for a missing folder.
pub(super) const CREATE_FOLDER: &str = "create the folder; in a container, mount a volume there";

pub(crate) fn names_tls_file(entry: &Entry<'_>) -> bool {
    entry.option.is_some_and(|option| option.is_for_tls && matches!(option.kind, Kind::Path(_)))
}

/// Whether a line names a certificate, a key or a file with logins.
pub(crate) fn names_secret_file(entry: &Entry<'_>) -> bool {
    let has_logins = matches!(entry.name(), "password_file" | "acl_file" | "psk_file");
    let path = entry.text();
    // A path that is written wrongly has a finding of its own.
    let is_plain = || {
        !path.is_empty()
            && !path.contains(['#', '"', '\'', '$', '~', '='])
            && first_odd(path).is_none()
    };
    (has_logins || names_tls_file(entry)) && is_plain()
}

/// Adds a note for each file that mosquitto cannot use.
pub(super) fn check(reader: &mut ConfReader<'_>) {
    let last = &reader.order.last;
    for ((section, name), (line, option)) in last {
        let is_used = match *name {
            "password_file" | "acl_file" => false,
            "persistence_location" => reader.config.settings.persistence,
            "crlfile" => last.contains_key(&(*section, "certfile")),
            // There can be several plugins, so each is checked when its line is read.
            _ => !option.loads_plugin(),
        };
        if is_used && let Some(note) = file_remark(reader.others, line, option) {
            reader.config.notes.push(reader.mistake(line, note));
        }
    }
}

/// What is wrong with the file that a line names.
pub(super) fn file_remark(
    others: &dyn OtherFiles,
    line: &Line<'_>,
    option: &ConfOption,
) -> Option<Mistake> {
    let (content, path) = match option.kind {
        Kind::Path(content) => (content, line.value),
        _ if option.loads_plugin() => (Content::Other, line.value.split_once(' ')?.1),
        _ => return None,
    };
    let path = path.trim_ascii();
    if path.is_empty() {
        return None;
    }
    let problem = problem(others, content, path)?;
    let help = "correct the path, or put the right file there";
    Some(match content {
        _ if option.section == Section::Bridge => problem.so("the bridge never connects", help),
        Content::Folder => problem.so("it accepts no client", help),
        Content::OutputFolder => problem.so("mosquitto saves nothing", CREATE_FOLDER),
        Content::OutputFile => problem.with_help(CREATE_FOLDER).only_in_mosquitto(),
        _ => problem.with_help(help).only_in_mosquitto(),
    })
}

/// Why `path` cannot serve as this kind of content; none if nothing is known to be wrong.
pub(crate) fn problem(others: &dyn OtherFiles, content: Content, path: &str) -> Option<Mistake> {
    let path =
        if content == Content::OutputFile { Path::new(path).parent()?.to_str()? } else { path };
    let is_output = matches!(content, Content::OutputFile | Content::OutputFolder);
    if is_output
        && (path.is_empty()
            || others.exists(path)
            || PACKAGE_FOLDERS.contains(&path.trim_end_matches('/')))
    {
        return None;
    }
    // Each machine and each image has this folder.
    if content == Content::Other && path.trim_end_matches('/') == "/tmp" {
        return None;
    }
    if let Err(why) = others.check(path) {
        return Some(Mistake::unreadable(format_args!("`{path}`"), why));
    }
    let (label, name) = match content {
        Content::Certificates => ("CERTIFICATE-----", "certificate"),
        Content::Key => ("PRIVATE KEY-----", "private key"),
        Content::Revoked => ("X509 CRL-----", "list of revoked certificates"),
        Content::Folder => {
            let is_hashed = |name: &String| {
                name.rsplit_once('.').is_some_and(|(_, end)| end.parse::<u8>().is_ok())
            };
            if others.names_in(path).ok()?.iter().any(is_hashed) {
                return None;
            }
            return Some(Mistake::new(format!(
                "the folder `{path}` has no certificate with the file name that `openssl rehash` \
                 gives it"
            )));
        }
        Content::Other | Content::OutputFile | Content::OutputFolder => return None,
    };
    let text = others.lossy_text(path)?;
    if content == Content::Key && text.contains("ENCRYPTED") {
        return Some(Mistake::new(format!(
            "the key in `{path}` is protected by a password, which mosquitto cannot ask for when \
             it runs as a service"
        )));
    }
    if text.contains(label) {
        None
    } else {
        Some(Mistake::new(format!("`{path}` has no {name} in PEM format")))
    }
}
