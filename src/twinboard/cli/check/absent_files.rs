//! Makes one entry of the findings about certificates, keys and files with logins that are not here.
//! People keep those out of their repositories, so in a clone they would hide the other findings.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::lint::{Finding, Fix, Severity};
use twinboard_execution::report::findings::Entry;
use twinboard_messaging::text::{counted, visible};

use super::read::Checked;

pub(super) struct AbsentFiles {
    /// It stands for all of them, at the first of their lines.
    pub finding: Finding,
    paths: Vec<String>,
}

impl AbsentFiles {
    /// Takes their errors and warnings out of `found`. A note says what may bring its file, and stays.
    pub(super) fn take(found: &mut Vec<(Finding, Option<Fix>)>, checked: &Checked) -> Option<Self> {
        let mut absent = BTreeMap::new();
        let mut other_sources = BTreeSet::new();
        for node in checked.systems.iter().flat_map(|system| &system.nodes) {
            let Some(site) = node.conf.site() else { continue };
            for (line, path) in &site.absent_files {
                if let Some(service) =
                    site.container.as_ref().and_then(|container| container.writer_of(path))
                {
                    other_sources
                        .insert(format!(", or if the service `{service}` makes them first"));
                }
                let (file, line) = node.conf.at(*line);
                // All lines of a config in a compose file have one place.
                absent.entry((file.to_owned(), Some(line))).or_insert_with(Vec::new).push(path);
            }
        }
        let place = |finding: &Finding| (finding.file.clone(), finding.line);
        let taken = found.extract_if(.., |(finding, _)| {
            finding.severity > Severity::Note
                && finding.is_about_unreadable
                && absent.contains_key(&place(finding))
        });
        let by_place: BTreeMap<_, _> =
            taken.map(|(finding, _)| (place(&finding), finding)).collect();
        let mut seen = BTreeSet::new();
        let paths =
            by_place.keys().flat_map(|place| &absent[place]).filter(|path| seen.insert(**path));
        let paths: Vec<_> = paths.map(|path| visible(format!("`{path}`"))).collect();
        let finding = Finding {
            severity: Severity::Warning,
            is_about_unreadable: false,
            message: format!(
                "{} for TLS or logins cannot be read here",
                counted(paths.len(), "file")
            ),
            fix: format!(
                "mosquitto needs each one: add it or correct its path; ignore this if the \
                 broker's machine has the files{}",
                String::from_iter(other_sources)
            ),
            ..by_place.into_values().next()?
        };
        Some(Self { finding, paths })
    }

    pub(super) fn entry(&self) -> Entry<'_> {
        let also = format!(": {}", self.paths.join(", "));
        Entry { finding: &self.finding, also, fix: visible(&self.finding.fix) }
    }
}
