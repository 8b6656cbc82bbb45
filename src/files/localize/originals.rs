//! The way back from the lab's copies to the user's conf files: what the user changes in a copy is changed in the
//! original, and nothing else. It reads and writes no files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use similar::{Algorithm, capture_diff_slices};

use super::conf_copy::{ConfCopy, LEFT_OUT};
use crate::broker::Address;
use crate::conf::mosquitto::{Document, Line, OtherFiles, bridge_address, is_own_option};
use crate::conf::paths::{name, parent};
use crate::conf::site::Source;
use crate::files::discover::{Found, Project};
use crate::text::with_slashes;

/// What a file for mosquitto has in place of `protocol text`.
pub(crate) const WITHOUT_TEXT: &str =
    "# Only in Twinboard: protocol text (mosquitto expects MQTT on this port)";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Originals {
    /// By the name of the copy. Simulated brokers have one without files.
    pub brokers: BTreeMap<String, Original>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Original {
    /// The main conf file, those that it includes, and those that they name.
    pub files: Vec<File>,
    /// The copy before any change.
    pub copy: String,
    /// For each of its lines, the index of the file and the number of the line; none for a line of the lab.
    lines: Vec<Option<(usize, usize)>>,
    /// The real ports, by those in the lab.
    pub ports: BTreeMap<u16, RealPort>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct File {
    /// Its path from the folder of the main file.
    pub name: String,
    /// None if no file on the disk has this text.
    pub path: Option<PathBuf>,
    pub text: String,
}

/// How a bridge reaches a real listener.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RealPort {
    /// None if no file says where the machine is.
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
        let mut dialled = BTreeMap::new();
        for broker in &project.brokers {
            let document = Document::new(&broker.joined.text);
            let mut tls: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for entry in document
                .entries()
                .filter(|entry| entry.option.is_some_and(|option| option.is_for_tls))
            {
                tls.entry(entry.section).or_default().push(entry.line.text.to_owned());
            }
            for (bridge, lines) in
                broker.conf.settings.bridges.iter().zip(&broker.conf.lines.bridges)
            {
                for address in &bridge.addresses {
                    let port = broker
                        .lead(address)
                        .broker()
                        .map(|(to, port)| copies[to].port(port))
                        .or(outside.get(address).copied());
                    let tls = tls.get(&Some(lines.connection)).cloned().unwrap_or_default();
                    dialled.entry(port).or_insert(RealPort {
                        host: Some(address.host.clone()),
                        port: address.port,
                        tls,
                    });
                }
            }
        }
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
                *real = dialled.get(&Some(*lab)).unwrap_or(real).clone();
            }
            (
                format!("{}.conf", copy.name),
                Original { copy: copy.document.to_string(), ..original },
            )
        });
        Self { brokers: named.collect() }
    }
}

/// What becomes of a line of an original: the line itself unless it is removed, and new ones below it.
#[derive(Default)]
struct Change {
    replaced: Option<Vec<String>>,
    below: Vec<String>,
}

impl Original {
    /// For each line of the copy, the user's file and line. A line of the lab counts as the one above it.
    pub(crate) fn users_lines(&self) -> impl Iterator<Item = (String, usize)> {
        self.lines.iter().scan((0, 1), |last, line| {
            *last = line.unwrap_or(*last);
            let File { name, path, .. } = self.files.get(last.0)?;
            Some((path.as_ref().map_or(name.clone(), with_slashes), last.1))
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
                path: paths.tree.is_on_disk().then(|| path.to_owned()),
                text: text.to_owned(),
            }
        };
        let is_file = matches!(broker.source, Source::File | Source::Package);
        let main = file(&broker.path, if is_file { &broker.text } else { &broker.joined.text });
        let mut files = vec![File {
            name: "mosquitto.conf".to_owned(),
            path: main.path.filter(|_| broker.source == Source::File),
            ..main
        }];
        let (mut indexes, mut named) = (BTreeMap::new(), broker.named_files());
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
        let real = |port: u16| {
            let bound = broker
                .conf
                .listeners
                .iter()
                .find(|own| own.port == port)
                .and_then(|own| own.bind_address.clone());
            let host = broker
                .conf
                .container()
                .map(|container| container.service.clone())
                .or(bound.filter(|host| !matches!(&**host, "0.0.0.0" | "::")));
            RealPort { host, port, tls: Vec::new() }
        };
        let lines = copy.document.lines().map(|(_, origin)| origin.map(place)).collect();
        Self {
            files,
            copy: String::new(),
            lines,
            ports: copy.ports.iter().map(|(old, new)| (*new, real(*old))).collect(),
        }
    }

    /// The texts of the files, with the changes that turn the copy into `edited`.
    ///
    /// `real` gives the lines for the real machine in place of a new `address` line of the lab, in the named bridge.
    /// `moved` has the new addresses of ports of the lab whose machines the user has changed.
    pub(crate) fn merge(
        &self,
        edited: &str,
        real: &mut dyn FnMut(&str, &str) -> Vec<String>,
        moved: &BTreeMap<u16, Address>,
    ) -> Vec<String> {
        let mut documents: Vec<_> =
            self.files.iter().map(|file| Document::new(&file.text)).collect();
        let texts: Vec<Vec<_>> = self
            .files
            .iter()
            .map(|file| file.text.trim_start_matches('\u{feff}').lines().collect())
            .collect();
        let (old, new) = (with_bridges(&self.copy), with_bridges(edited));
        let place = |row: usize| {
            self.lines.get(row).copied().flatten().filter(|(file, number)| {
                texts.get(*file).is_some_and(|lines| (1..=lines.len()).contains(number))
            })
        };
        let rows = pair(&old, &new);
        let mut changes: BTreeMap<(usize, usize), Change> = BTreeMap::new();
        let kept: BTreeSet<_> = rows.iter().flatten().collect();
        for row in
            (0..old.len()).filter(|row| !kept.contains(row) && !old[*row].1.starts_with(LEFT_OUT))
        {
            let Some((file, number)) = place(row) else { continue };
            // A listener or a bridge takes the lines with it that the lab has left out.
            let begins = matches!(option(old[row].1), "connection" | "listener");
            let section = begins
                .then(|| documents[file].entries().filter(|entry| entry.section == Some(number)))
                .into_iter()
                .flatten();
            for number in section.map(|entry| entry.line.number).chain([number]) {
                changes.entry((file, number)).or_default().replaced = Some(Vec::new());
            }
        }
        let (mut above, mut commented) = ((0, 0), BTreeSet::new());
        for (&(bridge, text), row) in new.iter().zip(&rows) {
            let mut for_machine = |text: &str| {
                if option(text).starts_with("address") {
                    real(bridge, text)
                } else {
                    vec![text.to_owned()]
                }
            };
            match row.map(|row| (old[row].1, place(row))) {
                Some((base, Some(at))) => {
                    let original = texts[at.0][at.1 - 1];
                    let new_line =
                        with_changed_words(original, base, text, moved, &mut for_machine);
                    changes.extend(new_line.map(|line| {
                        (at, Change { replaced: Some(vec![line]), below: Vec::new() })
                    }));
                    above = at;
                }
                Some((base, None)) if base == text => {}
                _ if is_text_protocol(text) => {
                    changes.entry(above).or_default().below.push(WITHOUT_TEXT.to_owned());
                }
                _ if text.starts_with(LEFT_OUT) || is_own_option(option(text)) => {}
                _ => {
                    // A new section takes no line from the one above it.
                    if matches!(option(text), "connection" | "listener") {
                        let document = &documents[above.0];
                        let start = document
                            .all(option(text))
                            .map(|entry| entry.line.number)
                            .take_while(|line| *line <= above.1)
                            .last();
                        let section = document
                            .entries()
                            .filter(|entry| start.is_some() && entry.section == start)
                            .map(|entry| entry.line.number);
                        let is_left_out = |number: &usize| {
                            self.lines
                                .iter()
                                .position(|line| *line == Some((above.0, *number)))
                                .is_none_or(|row| old[row].1.starts_with(LEFT_OUT))
                        };
                        above.1 = section.filter(is_left_out).fold(above.1, usize::max);
                    }
                    // A line that becomes a comment keeps its real value.
                    let code = text.trim_start_matches(['#', ' ']);
                    let was = (0..old.len()).take_while(|_| text.starts_with('#')).find(|row| {
                        old[*row].1 == code && !kept.contains(row) && commented.insert(*row)
                    });
                    let text = &was.and_then(place).map_or(text.to_owned(), |at| {
                        format!("{}{}", &text[..text.len() - code.len()], texts[at.0][at.1 - 1])
                    });
                    changes.entry(above).or_default().below.extend(for_machine(text));
                }
            }
        }
        for (file, document) in documents.iter_mut().enumerate() {
            let edits = changes.range((file, 1)..(file + 1, 0)).map(|(&(_, number), change)| {
                let own = change
                    .replaced
                    .clone()
                    .unwrap_or_else(|| vec![texts[file][number - 1].to_owned()]);
                (number, [own, change.below.clone()].concat())
            });
            document.replace(edits);
            document
                .insert(0, changes.get(&(file, 0)).into_iter().flat_map(|change| &change.below));
        }
        documents.iter().map(Document::to_string).collect()
    }
}

fn is_text_protocol(text: &str) -> bool {
    Line::parse(0, text).is_some_and(|line| line.is_text_protocol())
}

fn option(text: &str) -> &str {
    Line::parse(0, text).map_or("", |line| line.option)
}

/// The lines, each with the name of the last bridge above it. So equal lines of two bridges differ.
fn with_bridges(text: &str) -> Vec<(&str, &str)> {
    let lines = text.lines().scan("", |bridge, raw| {
        *bridge = Line::parse(0, raw)
            .filter(|line| line.option == "connection")
            .and_then(|line| line.words().next())
            .unwrap_or(bridge);
        Some((*bridge, raw))
    });
    lines.collect()
}

/// For each new line, the index of the old one from which it comes: an equal one, or one with its option at its place.
fn pair(old: &[(&str, &str)], new: &[(&str, &str)]) -> Vec<Option<usize>> {
    let mut rows = vec![None; new.len()];
    let (before, after): (BTreeSet<_>, BTreeSet<_>) =
        (old.iter().map(|line| line.0).collect(), new.iter().map(|line| line.0).collect());
    // A line of a bridge never becomes that of another one, but a bridge may get a new name.
    let may_become = |row: usize, at: usize| {
        let (from, to) = (old[row].0, new[at].0);
        from == to
            || !(after.contains(from) || before.contains(to))
            || !(matches!(option(old[row].1), "" | "connection")
                || crate::conf::mosquitto::is_bridge_option(option(old[row].1)))
    };
    for hunk in capture_diff_slices(Algorithm::Patience, old, new) {
        let mut free = hunk.old_range();
        for at in hunk
            .new_range()
            .filter(|at| !new[*at].1.is_empty() || hunk.old_range().len() == hunk.new_range().len())
        {
            let (text, name) = (new[at].1, option(new[at].1));
            let candidates = free.clone().filter(|row| may_become(*row, at));
            rows[at] = candidates.clone().find(|row| old[*row].1 == text).or_else(|| {
                candidates.clone().find(|row| !name.is_empty() && option(old[*row].1) == name)
            });
            free.start = rows[at].map_or(free.start, |row| row + 1);
        }
    }
    // A line that was moved is still that line, also one of the lab. It stays where it is, with those that are left out.
    let used: BTreeSet<_> = rows.iter().flatten().copied().collect();
    let is_single =
        |row: &usize| !used.contains(row) && !matches!(option(old[*row].1), "" | "topic");
    let key = |(bridge, text): (&str, &str)| {
        (
            if crate::conf::mosquitto::is_bridge_option(option(text)) { bridge } else { "" }
                .to_owned(),
            text.to_owned(),
        )
    };
    let mut left: BTreeMap<_, _> =
        (0..old.len()).filter(is_single).map(|row| (key(old[row]), row)).collect();
    rows.iter().zip(new).map(|(row, line)| row.or_else(|| left.remove(&key(*line)))).collect()
}

/// The `original` line with the words that differ between its copy `base` and the `new` one; none if it stays.
fn with_changed_words(
    original: &str,
    base: &str,
    new: &str,
    moved: &BTreeMap<u16, Address>,
    for_machine: &mut dyn FnMut(&str) -> Vec<String>,
) -> Option<String> {
    let is_address = option(base).starts_with("address");
    let moved = |word: &str| {
        Some(moved.get(&bridge_address(word).filter(|_| is_address)?.port)?.to_string())
    };
    let words = |text| Line::parse(0, text).iter().flat_map(Line::words).collect::<Vec<_>>();
    if base == new && words(base).into_iter().all(|word| moved(word).is_none()) {
        return None;
    } else if is_text_protocol(new) {
        return Some(WITHOUT_TEXT.to_owned());
    } else if base == original && !is_address {
        return Some(new.to_owned());
    }
    let (theirs, ours) = (words(original), words(base));
    let merged =
        words(new).into_iter().filter_map(|word| match ours.iter().position(|own| *own == word) {
            Some(at) => moved(word).or_else(|| Some((*theirs.get(at)?).to_owned())),
            None => Some(
                for_machine(&format!("{} {word}", option(new)))
                    .first()?
                    .split_once(' ')?
                    .1
                    .to_owned(),
            ),
        });
    let comment = original.find(" #").map_or("", |at| &original[at..]);
    Some(
        Document::new(original)
            .entries()
            .next()?
            .with_value(&(merged.collect::<Vec<_>>().join(" ") + comment)),
    )
}

#[cfg(test)]
mod tests {
    use super::{WITHOUT_TEXT, with_changed_words};
    use crate::files::folder::Folder;

    const START: &str = "listener 1883\n# made with the password SECRET\npassword_file pw\n";
    const ONE: &str =
        "connection one\naddress one.invalid:8883\ntopic a out 1\nbridge_capath /etc\n";
    const TWO: &str =
        "connection two\naddress two.invalid:8883\ntopic b out 1\n\nbridge_capath /usr\n";

    fn folder() -> Folder {
        let users = format!("ann:{}\n", crate::broker::password::PasswordHash::quick(b"x"));
        let files = [("m.conf".to_owned(), [START, ONE, TWO].concat()), ("pw".to_owned(), users)];
        Folder::from_files("site", &files.into(), &[]).expect("a broker")
    }

    /// The lines of the real file after a change of its copy.
    fn merged(change: impl Fn(&str) -> String) -> String {
        let original = &folder().home.originals.brokers["m.conf"];
        original
            .merge(&change(&original.copy), &mut |_, line| vec![line.to_owned()], &[].into())
            .remove(0)
            .replace("\n\n", "\n")
    }

    #[test]
    fn a_bridge_keeps_its_address_and_its_tls() {
        let same = merged(str::to_owned);
        let swapped = merged(|copy| {
            let mut parts: Vec<_> = copy.split("connection ").collect();
            parts.swap(1, 2);
            parts.join("connection ")
        });
        assert_eq!(swapped, same);
        let three = "connection three\naddress three\ntopic c\n";
        assert_eq!(
            merged(|copy| copy.replace("topic b out 1\n", &format!("topic b out 1\n{three}"))),
            format!("{same}{three}")
        );
        assert_eq!(
            merged(|copy| copy.replace("address", "#address")),
            same.replace("address", "#address")
        );
    }

    #[test]
    fn the_text_protocol_does_not_get_into_the_file_of_a_mosquitto() {
        let saved = merged(|copy| format!("{copy}listener 8080\nprotocol text\n"));
        assert!(saved.contains(&format!("listener 8080\n{WITHOUT_TEXT}\n")), "{saved}");
        let [mqtt, text] = ["protocol mqtt", "protocol text"];
        let changed = |base| with_changed_words(base, base, text, &[].into(), &mut |_| Vec::new());
        assert_eq!([changed(mqtt), changed(text)], [Some(WITHOUT_TEXT.to_owned()), None]);
    }

    #[test]
    fn nothing_of_the_lab_goes_home_with_a_pasted_board_and_no_comment_into_a_link() {
        assert!(folder().without_secrets().files.values().all(|text| !text.contains("SECRET")));
        let other = Folder::builtin("counting").expect("a scenario");
        for (mut target, has_original) in [(folder(), true), (other, false)] {
            let name = target.paste(&folder().copy_board("m").expect("a board")).expect("a copy");
            target.set_machine(&name, "there").expect("a board");
            let all: String = target.machine_files().into_values().collect();
            assert_eq!(
                (all.matches(":$").count(), all.contains("two.invalid:8883")),
                (1, has_original),
                "{all}"
            );
        }
    }
}
