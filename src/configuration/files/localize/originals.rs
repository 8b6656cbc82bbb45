//! Remembers the user's original files behind the lab's copies: where each line of a copy came from,
//! and which real port each port of the lab stands for. `merge.rs` needs that to carry edits back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use twinboard_messaging::broker::Address;
use twinboard_messaging::text::with_slashes;

use super::conf_copy::ConfCopy;
use crate::conf::mosquitto::{Document, OtherFiles};
use crate::conf::paths::{name, parent};
use crate::conf::site::Source;
use crate::files::discover::{Found, Project};

/// The index of one of [`Original::files`], and the number of a line in it. Line 0 is its top.
pub(super) type Place = (usize, usize);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Originals {
    /// The originals by the file names of their copies. A broker that only simulates one elsewhere
    /// has an original without files.
    pub brokers: BTreeMap<String, Original>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Original {
    /// The main conf file, those that it includes, and those that they name.
    pub files: Vec<File>,
    /// The copy before any change.
    pub copy: String,
    /// Where each line of the copy comes from; none for a line that the lab has added.
    pub(super) lines: Vec<Option<Place>>,
    /// The real ports, by those in the lab.
    pub ports: BTreeMap<u16, RealPort>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its path from the folder of the main file.
    pub name: String,
    /// Where it is on the disk; none if no file there has this text.
    pub path: Option<PathBuf>,
    pub text: String,
}

/// How a bridge reaches a real listener.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RealPort {
    /// The host of the machine; none if no file names it.
    pub host: Option<String>,
    pub port: u16,
    /// The lines that a bridge needs for TLS there.
    pub tls: Vec<String>,
}

impl Originals {
    /// `copies` are those of the project's brokers, and then those of the brokers `outside`.
    pub(crate) fn new(
        project: &Project,
        copies: &[ConfCopy],
        outside: &BTreeMap<Address, u16>,
    ) -> Self {
        let from_bridges = real_ports_in_bridges(project, copies, outside);
        let simulated = outside.values().map(|port| Original {
            ports: [(*port, RealPort::default())].into(),
            ..Original::default()
        });
        let all = project
            .brokers
            .iter()
            .zip(copies)
            .map(|(broker, copy)| Original::new(broker, copy))
            .chain(simulated);
        let named = all.zip(copies).map(|(mut original, copy)| {
            for (lab, real) in &mut original.ports {
                if let Some(from_bridge) = from_bridges.get(lab) {
                    real.clone_from(from_bridge);
                }
            }
            original.copy = copy.document.to_string();
            (format!("{}.conf", copy.name), original)
        });
        Self { brokers: named.collect() }
    }
}

/// For each port of the lab to which a bridge leads, how the first such bridge really connects.
fn real_ports_in_bridges(
    project: &Project,
    copies: &[ConfCopy],
    outside: &BTreeMap<Address, u16>,
) -> BTreeMap<u16, RealPort> {
    let mut ports = BTreeMap::new();
    for broker in &project.brokers {
        let mut tls_lines: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for entry in Document::new(&broker.joined.text).entries() {
            if entry.option.is_some_and(|option| option.is_for_tls) {
                tls_lines.entry(entry.section).or_default().push(entry.line.text.to_owned());
            }
        }
        for (bridge, lines) in broker.conf.settings.bridges.iter().zip(&broker.conf.lines.bridges) {
            for address in &bridge.addresses {
                let in_project =
                    broker.lead(address).broker().map(|(to, port)| copies[to].port(port));
                let Some(lab_port) = in_project.or(outside.get(address).copied()) else { continue };
                ports.entry(lab_port).or_insert(RealPort {
                    host: Some(address.host.clone()),
                    port: address.port,
                    tls: tls_lines.get(&Some(lines.connection)).cloned().unwrap_or_default(),
                });
            }
        }
    }
    ports
}

impl RealPort {
    /// What a broker's own files say about one of its ports: its container or its bind address.
    fn of_listener(broker: &Found, port: u16) -> Self {
        let host = if let Some(container) = broker.conf.container() {
            Some(container.service.clone())
        } else {
            let listener = broker.conf.listeners.iter().find(|listener| listener.port == port);
            let bound = listener.and_then(|listener| listener.bind_address.clone());
            bound.filter(|host| !matches!(&**host, "0.0.0.0" | "::"))
        };
        Self { host, port, tls: Vec::new() }
    }
}

impl Original {
    /// For each line of the copy, the user's file and line. A line of the lab counts as the one
    /// above it.
    pub(crate) fn users_lines(&self) -> impl Iterator<Item = (String, usize)> {
        self.lines.iter().scan((0, 1), |last, line| {
            *last = line.unwrap_or(*last);
            let (file, number) = *last;
            let File { name, path, .. } = self.files.get(file)?;
            Some((path.as_ref().map_or(name.clone(), with_slashes), number))
        })
    }

    fn new(broker: &Found, copy: &ConfCopy) -> Self {
        let paths = &broker.paths;
        let file = |path: &Path, text: &str| {
            let inside = path.strip_prefix(&paths.folder).map(with_slashes);
            let name = inside.unwrap_or_else(|_| {
                format!("{}/{}", name(parent(path)), name(path)).trim_start_matches('/').to_owned()
            });
            File {
                name,
                path: if paths.tree.is_on_disk() { Some(path.to_owned()) } else { None },
                text: text.to_owned(),
            }
        };
        let is_file = matches!(broker.source, Source::File | Source::Package);
        let main = file(&broker.path, if is_file { &broker.text } else { &broker.joined.text });
        let mut files = vec![File {
            name: "mosquitto.conf".to_owned(),
            path: if broker.source == Source::File { main.path } else { None },
            ..main
        }];
        let mut indexes = BTreeMap::new();
        let mut named = broker.named_files();
        for (path, text) in &broker.joined.included {
            let found = paths.find(path).unwrap_or_else(|_| path.into());
            indexes.insert(paths.shown(path), files.len());
            files.push(file(&found, text));
            named.remove(&found);
        }
        // A stranger's conf file may name any file of this machine.
        let named = named.iter().filter(|path| path.starts_with(&paths.tree.root));
        files.extend(named.filter_map(|path| Some(file(path, &paths.tree.text(path).ok()?))));
        let place = |line: usize| {
            let (file, number) = broker.conf.at(line);
            if is_file { (indexes.get(file).copied().unwrap_or(0), number) } else { (0, line) }
        };
        let ports =
            copy.ports.iter().map(|(real, lab)| (*lab, RealPort::of_listener(broker, *real)));
        let lines = copy.document.lines().map(|(_, origin)| origin.map(place)).collect();
        Self { files, copy: String::new(), lines, ports: ports.collect() }
    }
}
