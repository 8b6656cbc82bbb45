//! Carries edits from the lab's copy of a config file back to the user's original files.
//!
//! If the user changes `topic a out 1` to `topic a out 2` in the copy, [`Original::merge`] changes
//! that line in the file that has it, and the real addresses and certificates stay. Nothing here
//! writes to the disk.

use std::collections::{BTreeMap, BTreeSet};

use similar::{Algorithm, capture_diff_slices};
use twinboard_messaging::broker::Address;

use super::conf_copy::LEFT_OUT;
use super::originals::{Original, Place};
use crate::conf::mosquitto::{Document, Line, bridge_address, is_bridge_option, is_own_option};

/// What a file for mosquitto has in place of `protocol text`.
pub(crate) const WITHOUT_TEXT: &str =
    "# Only in Twinboard: protocol text (mosquitto expects MQTT on this port)";

impl Original {
    /// The texts of the files, with the changes that turn the copy into `edited`.
    ///
    /// `real` gives the lines for the real machine in place of a new `address` line of the lab, in
    /// the named bridge. `moved` has the new addresses of ports of the lab whose machines the user
    /// has changed.
    pub(crate) fn merge(
        &self,
        edited: &str,
        real: &mut dyn FnMut(&str, &str) -> Vec<String>,
        moved: &BTreeMap<u16, Address>,
    ) -> Vec<String> {
        let old = copy_lines(&self.copy);
        let new = copy_lines(edited);
        let rows = match_lines(&old, &new);
        let mut merge = Merge::new(self, old, &rows);
        merge.remove_deleted_lines();
        for (&CopyLine { bridge, text }, &row) in new.iter().zip(&rows) {
            let mut for_machine = |text: &str| {
                if option(text).starts_with("address") {
                    real(bridge, text)
                } else {
                    vec![text.to_owned()]
                }
            };
            merge.take_line(text, row, moved, &mut for_machine);
        }
        merge.into_texts()
    }
}

/// What becomes of a line of an original file.
#[derive(Default)]
struct Change {
    /// The lines in its place, which are empty if it is removed; none if it stays.
    replaced: Option<Vec<String>>,
    /// The new lines below it.
    below: Vec<String>,
}

/// Collects the changes to the original files while the edited copy is read from top to bottom. A
/// *row* is the index of a line in the copy before the edit.
struct Merge<'a> {
    /// The original files.
    documents: Vec<Document>,
    /// The lines of each original file.
    texts: Vec<Vec<&'a str>>,
    /// The copy before the edit.
    old: Vec<CopyLine<'a>>,
    /// Where each row comes from.
    places: &'a [Option<Place>],
    /// The rows that the edited copy still has, changed or not.
    kept: BTreeSet<usize>,
    /// The rows that were found again as comments.
    commented: BTreeSet<usize>,
    /// New lines go below this one.
    cursor: Place,
    changes: BTreeMap<Place, Change>,
}

impl<'a> Merge<'a> {
    /// `rows` is the result of [`match_lines`].
    fn new(original: &'a Original, old: Vec<CopyLine<'a>>, rows: &[Option<usize>]) -> Self {
        let texts = original.files.iter().map(|file| file.text.as_str());
        Self {
            documents: texts.clone().map(Document::new).collect(),
            texts: texts
                .map(|text| text.trim_start_matches('\u{feff}').lines().collect())
                .collect(),
            old,
            places: &original.lines,
            kept: rows.iter().flatten().copied().collect(),
            commented: BTreeSet::new(),
            cursor: (0, 0),
            changes: BTreeMap::new(),
        }
    }

    /// Where a row comes from, if the original files have that line.
    fn place(&self, row: usize) -> Option<Place> {
        self.places.get(row)?.filter(|(file, number)| {
            self.texts.get(*file).is_some_and(|lines| (1..=lines.len()).contains(number))
        })
    }

    fn original_line(&self, place: Place) -> &'a str {
        let (file, number) = place;
        self.texts[file][number - 1]
    }

    fn remove_deleted_lines(&mut self) {
        for (row, line) in self.old.iter().enumerate() {
            if self.kept.contains(&row) || line.text.starts_with(LEFT_OUT) {
                continue;
            }
            let Some((file, number)) = self.place(row) else { continue };
            let mut removed = vec![number];
            // A listener or a bridge takes the lines with it that the lab has left out.
            if begins_section(line.text) {
                removed.extend(section_lines(&self.documents[file], number));
            }
            for number in removed {
                self.changes.entry((file, number)).or_default().replaced = Some(Vec::new());
            }
        }
    }

    /// Takes over the next line of the edited copy, which comes from `row` or else is new.
    /// `for_machine` turns a line of the lab into the lines for the real machine.
    fn take_line(
        &mut self,
        text: &str,
        row: Option<usize>,
        moved: &BTreeMap<u16, Address>,
        for_machine: &mut dyn FnMut(&str) -> Vec<String>,
    ) {
        if let Some(row) = row {
            let base = self.old[row].text;
            if let Some(place) = self.place(row) {
                let original = self.original_line(place);
                if let Some(line) = with_changed_words(original, base, text, moved, for_machine) {
                    let change = Change { replaced: Some(vec![line]), below: Vec::new() };
                    self.changes.insert(place, change);
                }
                self.cursor = place;
                return;
            }
            if base == text {
                // The lab has added this line, and the user has not touched it.
                return;
            }
        }
        if is_text_protocol(text) {
            self.insert(vec![WITHOUT_TEXT.to_owned()]);
        } else if !text.starts_with(LEFT_OUT) && !is_own_option(option(text)) {
            if begins_section(text) {
                self.skip_left_out_lines(option(text));
            }
            let comment = self.comment_out_original(text);
            self.insert(for_machine(comment.as_deref().unwrap_or(text)));
        }
    }

    fn insert(&mut self, lines: Vec<String>) {
        self.changes.entry(self.cursor).or_default().below.extend(lines);
    }

    /// Moves the cursor past the lines that the lab has left out of the last section of this `kind`
    /// (`listener` or `connection`). Otherwise they would become a part of a new section.
    fn skip_left_out_lines(&mut self, kind: &str) {
        let (file, cursor_line) = self.cursor;
        let document = &self.documents[file];
        let starts = document.all(kind).map(|entry| entry.line.number);
        let Some(start) = starts.take_while(|start| *start <= cursor_line).last() else { return };
        let is_left_out = |number: &usize| {
            let row = self.places.iter().position(|place| *place == Some((file, *number)));
            row.is_none_or(|row| self.old[row].text.starts_with(LEFT_OUT))
        };
        let last = section_lines(document, start).filter(is_left_out).fold(cursor_line, usize::max);
        self.cursor = (file, last);
    }

    /// If `text` is a line of the copy that the user has commented out, returns the original line
    /// as a comment. So `#address 127.0.0.1:1884` keeps its real address.
    fn comment_out_original(&mut self, text: &str) -> Option<String> {
        if !text.starts_with('#') {
            return None;
        }
        let code = text.trim_start_matches(['#', ' ']);
        let row = (0..self.old.len()).find(|row| {
            self.old[*row].text == code && !self.kept.contains(row) && !self.commented.contains(row)
        })?;
        self.commented.insert(row);
        let prefix = &text[..text.len() - code.len()];
        Some(format!("{prefix}{}", self.original_line(self.place(row)?)))
    }

    /// Applies the changes, and returns the text of each file.
    fn into_texts(self) -> Vec<String> {
        let Self { mut documents, texts, changes, .. } = self;
        for (file, document) in documents.iter_mut().enumerate() {
            let edits = changes.range((file, 1)..(file + 1, 0)).map(|(&(_, number), change)| {
                let unchanged = || vec![texts[file][number - 1].to_owned()];
                let in_place = change.replaced.clone().unwrap_or_else(unchanged);
                (number, [in_place, change.below.clone()].concat())
            });
            document.replace(edits);
            if let Some(top) = changes.get(&(file, 0)) {
                document.insert(0, &top.below);
            }
        }
        documents.iter().map(Document::to_string).collect()
    }
}

/// The numbers of the lines in the section that begins in the line `start`.
fn section_lines(document: &Document, start: usize) -> impl Iterator<Item = usize> {
    let section = document.entries().filter(move |entry| entry.section == Some(start));
    section.map(|entry| entry.line.number)
}

fn begins_section(text: &str) -> bool {
    matches!(option(text), "connection" | "listener")
}

fn is_text_protocol(text: &str) -> bool {
    Line::parse(0, text).is_some_and(|line| line.is_text_protocol())
}

/// The option that a line sets; empty for a comment or a blank line.
fn option(text: &str) -> &str {
    Line::parse(0, text).map_or("", |line| line.option)
}

/// A line of a copy. It has the name of the last bridge above it, so that a diff tells equal lines
/// of two bridges apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct CopyLine<'a> {
    bridge: &'a str,
    text: &'a str,
}

impl CopyLine<'_> {
    /// What stays the same when the line is moved: the bridge counts only for a bridge's option.
    fn identity(self) -> Self {
        if is_bridge_option(option(self.text)) { self } else { Self { bridge: "", ..self } }
    }
}

fn copy_lines(copy: &str) -> Vec<CopyLine<'_>> {
    let mut lines = Vec::new();
    let mut bridge = "";
    for text in copy.lines() {
        if let Some(line) = Line::parse(0, text)
            && line.option == "connection"
            && let Some(name) = line.words().next()
        {
            bridge = name;
        }
        lines.push(CopyLine { bridge, text });
    }
    lines
}

/// For each new line, the index of the old line from which it comes. That is an equal line, or one
/// with the same option at the same place.
fn match_lines(old: &[CopyLine<'_>], new: &[CopyLine<'_>]) -> Vec<Option<usize>> {
    let old_bridges: BTreeSet<_> = old.iter().map(|line| line.bridge).collect();
    let new_bridges: BTreeSet<_> = new.iter().map(|line| line.bridge).collect();
    // A line of a bridge never becomes that of another one, but a bridge may get a new name.
    let may_become = |from: CopyLine<'_>, to: CopyLine<'_>| {
        if from.bridge == to.bridge {
            return true;
        }
        let is_renamed = !new_bridges.contains(from.bridge) && !old_bridges.contains(to.bridge);
        let name = option(from.text);
        let is_of_bridge = matches!(name, "" | "connection") || is_bridge_option(name);
        is_renamed || !is_of_bridge
    };
    let mut rows = vec![None; new.len()];
    for hunk in capture_diff_slices(Algorithm::Patience, old, new) {
        let mut free = hunk.old_range();
        let has_same_length = hunk.old_range().len() == hunk.new_range().len();
        for at in hunk.new_range() {
            let line = new[at];
            if line.text.is_empty() && !has_same_length {
                continue;
            }
            let name = option(line.text);
            let mut candidates = free.clone().filter(|row| may_become(old[*row], line));
            rows[at] = candidates.clone().find(|row| old[*row].text == line.text);
            if rows[at].is_none() && !name.is_empty() {
                rows[at] = candidates.find(|row| option(old[*row].text) == name);
            }
            if let Some(row) = rows[at] {
                free.start = row + 1;
            }
        }
    }
    match_moved_lines(old, new, &mut rows);
    rows
}

/// Completes `rows` with the lines that were only moved, except comments and `topic` lines. In the
/// original they stay where they are, beside the lines that the lab has left out.
fn match_moved_lines<'a>(old: &[CopyLine<'a>], new: &[CopyLine<'a>], rows: &mut [Option<usize>]) {
    let matched: BTreeSet<_> = rows.iter().flatten().copied().collect();
    let mut unmatched = BTreeMap::new();
    for (row, line) in old.iter().enumerate() {
        if !matched.contains(&row) && !matches!(option(line.text), "" | "topic") {
            unmatched.insert(line.identity(), row);
        }
    }
    for (row, line) in rows.iter_mut().zip(new) {
        if row.is_none() {
            *row = unmatched.remove(&line.identity());
        }
    }
}

/// The `original` line with the words that differ between its copy `base` and the `new` one; none
/// if it stays.
fn with_changed_words(
    original: &str,
    base: &str,
    new: &str,
    moved: &BTreeMap<u16, Address>,
    for_machine: &mut dyn FnMut(&str) -> Vec<String>,
) -> Option<String> {
    let is_address = option(base).starts_with("address");
    let moved = |word: &str| {
        if !is_address {
            return None;
        }
        moved.get(&bridge_address(word)?.port).map(Address::to_string)
    };
    let words = |text| Line::parse(0, text).iter().flat_map(Line::words).collect::<Vec<_>>();
    if base == new && words(base).into_iter().all(|word| moved(word).is_none()) {
        return None;
    } else if is_text_protocol(new) {
        return Some(WITHOUT_TEXT.to_owned());
    } else if base == original && !is_address {
        return Some(new.to_owned());
    }
    let original_words = words(original);
    let base_words = words(base);
    let merged = words(new).into_iter().filter_map(|word| {
        // A word that the copy had already stands for the original's word at the same index.
        if let Some(at) = base_words.iter().position(|old| *old == word) {
            return moved(word).or_else(|| original_words.get(at).copied().map(str::to_owned));
        }
        let lines = for_machine(&format!("{} {word}", option(new)));
        let (_, value) = lines.first()?.split_once(' ')?;
        Some(value.to_owned())
    });
    let comment = original.find(" #").map_or("", |at| &original[at..]);
    let document = Document::new(original);
    let entry = document.entries().next()?;
    Some(entry.with_value(&(merged.collect::<Vec<_>>().join(" ") + comment)))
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
        let users =
            format!("ann:{}\n", twinboard_messaging::broker::password::PasswordHash::quick(b"x"));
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
