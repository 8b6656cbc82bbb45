//! Knows which findings depend on something that `check` has not followed, such as a start script or
//! an unknown compose key. Such a finding is not an error, and says when it does not hold.

use std::collections::BTreeMap;

use super::{Finding, System};
use crate::conf::site::Effect;

/// For each doubtful place, the rest of the sentence "you can ignore this if …".
pub(super) struct Doubts<'a> {
    by_file: BTreeMap<&'a str, String>,
    /// The lines of compose files, and those of bridges that lead to a doubtful broker.
    by_line: BTreeMap<(&'a str, usize), String>,
}

impl<'a> Doubts<'a> {
    pub(super) fn of(system: &'a System) -> Self {
        let mut doubts = Self { by_file: BTreeMap::new(), by_line: BTreeMap::new() };
        let mut by_node = BTreeMap::new();
        for (index, node) in system.nodes.iter().enumerate() {
            let Some(site) = node.conf.site() else { continue };
            let Some(doubt) = site.script(Effect::ChangesConfig) else { continue };
            let Some(container) = &site.container else { continue };
            for (file, line) in
                container.ports.iter().map(|ports| &ports.place).chain([&container.place])
            {
                doubts.by_line.insert((file, *line), doubt.clone());
            }
            for file in node.conf.files().filter(|file| *file != container.place.0) {
                doubts.by_file.insert(file, doubt.clone());
            }
            by_node.insert(index, doubt);
        }
        if by_node.is_empty() {
            return doubts;
        }
        for link in system.links() {
            let Some(doubt) = link.remote_node.and_then(|node| by_node.get(&node)) else {
                continue;
            };
            let rules = link.lines.rules.iter().map(|rule| &rule.line);
            for line in rules.chain(link.lines.options.values()).chain([&link.lines.connection]) {
                doubts.by_line.entry(link.at(*line)).or_insert_with(|| doubt.clone());
            }
        }
        doubts
    }

    pub(super) fn about(&self, finding: &Finding) -> Option<String> {
        // The parser's findings get their conditions from `Site::doubt`.
        if finding.is_from_parser() {
            return None;
        }
        let of_line = || {
            let line = finding.line.filter(|_| finding.depends_on_other_files())?;
            self.by_line.get(&(finding.file.as_str(), line)).cloned()
        };
        self.by_file.get(finding.file.as_str()).cloned().or_else(of_line)
    }
}
