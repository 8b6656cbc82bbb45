//! Checks the files that the lines name: whether they are there, and whether they have what the line needs. Password
//! files and access lists have readers of their own.

use std::path::Path;

use super::include::OtherFiles;
use super::line::Line;
use super::options::{ConfOption, Section};
use super::reader::Reader;
use super::value::{Content, Kind};
use crate::compat::markers::unreadable;
use crate::conf::error::Mistake;

/// Mosquitto's packages and images have these folders, also if this machine has not.
const OF_PACKAGES: [&str; 10] = [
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

/// Adds a note for each file that mosquitto cannot use.
pub(super) fn check(reader: &mut Reader<'_>) {
    let last = &reader.order.last;
    let found = last.iter().filter_map(|((section, name), (line, option))| {
        let is_used = match *name {
            "password_file" | "acl_file" => false,
            "persistence_location" => reader.config.settings.persistence,
            "crlfile" => last.contains_key(&(*section, "certfile")),
            // The reader checks each of them.
            _ => !option.loads_plugin(),
        };
        Some(reader.mistake(line, is_used.then(|| of_line(reader.others, line, option))??))
    });
    let found: Vec<_> = found.collect();
    reader.config.notes.extend(found);
}

/// What is wrong with the file that a line names.
pub(super) fn of_line(
    others: &dyn OtherFiles,
    line: &Line<'_>,
    option: &ConfOption,
) -> Option<Mistake> {
    let (content, path) = match option.kind {
        Kind::Path(content) => (content, line.value),
        _ if option.loads_plugin() => (Content::Other, line.value.split_once(' ')?.1),
        _ => return None,
    };
    let path = Some(path.trim_ascii()).filter(|path| !path.is_empty())?;
    let what = problem(others, content, path)?;
    let help = "correct the path, or put the right file there";
    Some(match content {
        _ if option.section == Section::Bridge => {
            Mistake::misleading(format!("{what}, so the bridge never connects"), help)
        }
        Content::Folder => Mistake::misleading(format!("{what}, so it accepts no client"), help),
        Content::OutputFolder => {
            Mistake::misleading(format!("{what}, so mosquitto saves nothing"), CREATE_FOLDER)
        }
        Content::OutputFile => Mistake::refused(what, CREATE_FOLDER),
        _ => Mistake::refused(what, help),
    })
}

/// Why a path does not have this content.
pub(crate) fn problem(others: &dyn OtherFiles, content: Content, path: &str) -> Option<String> {
    let path =
        if content == Content::OutputFile { Path::new(path).parent()?.to_str()? } else { path };
    let is_output = matches!(content, Content::OutputFile | Content::OutputFolder);
    if is_output
        && (path.is_empty()
            || others.exists(path)
            || OF_PACKAGES.contains(&path.trim_end_matches('/')))
    {
        return None;
    }
    if let Err(why) = others.check(path) {
        return Some(unreadable(format_args!("`{path}`"), why));
    }
    let (label, name) = match content {
        Content::Certificates => ("CERTIFICATE-----", "certificate"),
        Content::Key => ("PRIVATE KEY-----", "private key"),
        Content::Revoked => ("X509 CRL-----", "list of revoked certificates"),
        Content::Folder => {
            let is_hashed = |name: &String| {
                name.rsplit_once('.').is_some_and(|(_, end)| end.parse::<u8>().is_ok())
            };
            let has_none = !others.names_in(path).ok()?.iter().any(is_hashed);
            return has_none.then(|| {
                format!("the folder `{path}` has no certificate with the file name that `openssl rehash` gives it")
            });
        }
        Content::Other | Content::OutputFile | Content::OutputFolder => return None,
    };
    let text = others.lossy_text(path)?;
    if content == Content::Key && text.contains("ENCRYPTED") {
        return Some(format!(
            "the key in `{path}` is protected by a password, which mosquitto cannot ask for when it \
             runs as a service"
        ));
    }
    (!text.contains(label)).then(|| format!("`{path}` has no {name} in PEM format"))
}
