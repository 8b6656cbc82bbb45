//! One broker of a project: reads its config as its own version of mosquitto would, and records
//! where it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use twinboard_messaging::broker::Address;

use twinboard_messaging::broker::MosquittoVersion;

use super::candidates;
use super::paths::Paths;
use crate::conf::advice::correction::Correction;
use crate::conf::advice::version_2_0::{self, IMAGE_OF_2_1};
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::mosquitto::include::Joined;
use crate::conf::mosquitto::value::Kind;
use crate::conf::mosquitto::{
    Config, DEFAULT_PORT, Document, Listener, OtherFiles, include, is_new_in_2_1, is_own_option,
    read_for,
};
use crate::conf::paths::{name as file_name, parent};
use crate::conf::site::{Image, Lead, Site, Source, StoreRival};
use crate::conf::{Engine, vernemq};

/// A broker of a project.
#[derive(Debug, Clone)]
pub struct Found {
    pub name: String,
    /// Its name in earlier releases, under which it may have a stored state.
    pub old_name: Option<String>,
    pub path: PathBuf,
    pub source: Source,
    pub text: String,
    /// Its text together with the files that it includes.
    pub(crate) joined: Joined,
    /// Its container, and the way to the files that it names.
    pub paths: Paths,
    pub conf: Config,
    pub mistakes: Vec<Mistake>,
    /// See [`Site::refused_only_by_2_1`].
    refused_only_by_2_1: Vec<Mistake>,
}

impl Found {
    pub(super) fn read(
        path: &Path,
        text: String,
        source: Source,
        paths: Paths,
        host: &str,
    ) -> Self {
        let source = if vernemq::as_conf(&text).is_some() { Source::VerneMq } else { source };
        let file = paths.tree.shown(path);
        let mut joined = include::join(&file, &text, &paths);
        if source == Source::Toml || source.is_in_compose_file() {
            joined.place_all(
                &file,
                paths.container.as_ref().map_or(1, |container| container.place.1),
            );
        }
        if let Some(container) = &paths.container {
            joined.image = container.image.filter(|_| !container.has_unknown_version);
            joined.allowed.extend(container.allowed.iter().cloned());
        }
        let (mut conf, mut mistakes) = read_for(&Engine::Native, &file, &joined, host, &paths);
        conf.find_certificates(|path| paths.shown(&path.to_string_lossy()).into());
        if source == Source::VerneMq {
            // The notes are about lines that were made for mosquitto, and the mistakes quote such
            // lines.
            conf.notes.clear();
            conf.unread.options = vernemq::unexamined(&text);
            for mistake in &mut mistakes {
                mistake.text.clear();
            }
        }
        let mut found = Self {
            name: String::new(),
            old_name: None,
            path: path.to_owned(),
            source,
            text,
            joined,
            paths,
            conf,
            mistakes,
            refused_only_by_2_1: Vec::new(),
        };
        if found.is_mosquitto() {
            found.conf.count_plugin_as_persistence();
            if let Some(image) = found.image() {
                found.adapt_to_image(image);
            }
            found.compare_with_2_0(host);
        } else {
            found.conf.notes.retain(|note| note.kind != MistakeKind::Refused);
        }
        found
    }

    /// Notes the lines that stop mosquitto 2.1, if that version is only assumed, and 2.0 starts with all lines.
    fn compare_with_2_0(&mut self, host: &str) {
        const OLDER: Image = Image::V2_0(21);
        let refused_lines = |found: &Self| -> Vec<Mistake> {
            let all = found.start_mistakes();
            all.filter(|mistake| !mistake.is_about_unreadable).cloned().collect()
        };
        if self.conf.image().is_some() || refused_lines(self).is_empty() {
            return;
        }
        let mut older = self.clone();
        older.joined.image = Some(OLDER);
        (older.conf, older.mistakes) =
            read_for(&Engine::Native, &self.conf.file, &older.joined, host, &self.paths);
        older.adapt_to_image(OLDER);
        if !refused_lines(&older).is_empty() {
            return;
        }
        // A system that runs with these lines has 2.0, so the advice must not harm that version.
        let misleading =
            older.conf.notes.iter().filter(|note| note.kind == MistakeKind::Misleading);
        let helps: BTreeMap<_, _> =
            misleading.map(|note| ((note.file.clone(), note.line), &note.help)).collect();
        for note in &mut self.conf.notes {
            if note.kind == MistakeKind::Refused
                && !note.is_about_unreadable
                && let Some(help) = helps.get(&(note.file.clone(), note.line))
            {
                note.help.clone_from(help);
            }
        }
        self.refused_only_by_2_1 = refused_lines(self);
    }

    /// Records in its config where the broker runs, for the checks.
    pub(super) fn set_site(
        &mut self,
        leads: BTreeMap<Address, Lead>,
        store_rival: Option<StoreRival>,
    ) {
        self.conf.outside = self.outside();
        self.conf.deployment.site = Some(Arc::new(Site {
            source: self.source,
            container: self.paths.container.clone(),
            leads,
            store: self.store(),
            store_fault: self.store_fault(),
            location: self.location(),
            may_be_included: self.may_be_included(),
            is_part: self.is_part(),
            image_files: self.image_files(),
            absent_files: self.absent_files(),
            relative_files: self.relative_files(),
            login_files: self.conf.access_sources.files.clone(),
            is_deployed: self.is_deployed(),
            store_rival,
            refused_only_by_2_1: self.refused_only_by_2_1.clone(),
            folder: self.paths.folder.clone(),
        }));
        self.conf.deployment.other_broker =
            if self.source == Source::VerneMq { Some("VerneMQ") } else { None };
    }

    /// The name of its container's service.
    pub(super) fn service(&self) -> Option<&str> {
        Some(&self.paths.container.as_ref()?.service)
    }

    pub(crate) fn image(&self) -> Option<Image> {
        self.paths.container.as_ref()?.image
    }

    /// Whether the real broker is mosquitto. With an option that only Twinboard has, it is
    /// `twinboard broker`, unless it runs in mosquitto's image.
    pub(crate) fn is_mosquitto(&self) -> bool {
        !matches!(self.source, Source::VerneMq | Source::Toml)
            && (self.image().is_some() || !self.conf.is_only_for_twinboard())
    }

    /// Adapts the config to the version of mosquitto in the container's image, and notes the
    /// options which that version refuses.
    fn adapt_to_image(&mut self, image: Image) {
        let conf = &mut self.conf;
        if matches!(image, Image::V2_0(_)) {
            for version in conf.notes.iter_mut().flat_map(|note| &mut note.refused_by) {
                *version = MosquittoVersion::V2_0;
            }
        }
        for entry in Document::new(&self.joined.text).entries() {
            let line = entry.line.number;
            let newer =
                |advice: Correction| advice.followed_by(&format!(", or use `{IMAGE_OF_2_1}`"));
            let (unknown, correction) = match entry.name() {
                own if is_own_option(own) => (
                    own,
                    Correction::remove(line)
                        .followed_by(", or run the file with `twinboard broker`"),
                ),
                _ if image == Image::V2_1 => continue,
                new if is_new_in_2_1(new) => (new, newer(version_2_0::advice(new, line, conf))),
                _ => match version_2_0::advice_for_value(&entry.line) {
                    Some(advice) => (entry.word(), newer(advice)),
                    None => continue,
                },
            };
            let what = format!(
                "the mosquitto of this image does not know `{unknown}`, and does not start"
            );
            let note = conf.advise(Mistake::new(what).with_kind(MistakeKind::Refused), correction);
            let mut note = entry.line.mistake(&conf.file, note);
            conf.origins.place(&mut note);
            // Such a note would advise to keep the line.
            conf.notes.retain(|other| {
                other.kind != MistakeKind::Unsupported
                    || (&other.file, other.line) != (&note.file, note.line)
            });
            conf.notes.push(note);
        }
        // Older versions only tell an MQTT 5 client the limit, and refuse nobody. [mosquitto's
        // change log, 2.0.12]
        if matches!(image, Image::V1 | Image::V2_0(..12)) {
            let settings = &mut conf.settings;
            for limits in settings.limits_by_port.values_mut().chain([&mut settings.limits]) {
                limits.max_keepalive_s = 0;
            }
        }
        // Without a `listener` line, version 1 listens on all addresses.
        if image == Image::V1 && conf.listeners.is_empty() {
            conf.listeners.push(Listener::new(DEFAULT_PORT, None, 1));
        }
    }

    /// The path of its file in the folder.
    pub(crate) fn relative(&self) -> String {
        let path = self.paths.tree.relative(&self.path);
        if path.is_empty() { file_name(&self.path).to_owned() } else { path }
    }

    /// Its main file and the included ones, each with its name in messages, its path and its text.
    #[cfg(feature = "live")]
    pub fn conf_files(&self) -> Vec<(String, PathBuf, &str)> {
        let mut files = Vec::new();
        if self.source == Source::File {
            files.push((self.conf.file.clone(), self.path.clone(), self.text.as_str()));
        }
        for (named, text) in &self.joined.included {
            if let Ok(path) = self.paths.find(named) {
                files.push((self.paths.shown(named), path, text.as_str()));
            }
        }
        files
    }

    /// Why the real broker would not start, and what could make that false. A certain reason comes
    /// first.
    pub fn start_problem(&self) -> Option<(&Mistake, Option<String>)> {
        self.start_mistakes()
            .map(|mistake| (mistake, self.conf.site().and_then(|site| site.doubt(mistake))))
            .min_by_key(|(_, doubt)| doubt.is_some())
    }

    fn start_mistakes(&self) -> impl Iterator<Item = &Mistake> {
        let refused = self.conf.notes.iter().filter(|note| note.kind == MistakeKind::Refused);
        self.mistakes.iter().filter(|mistake| mistake.stops_mosquitto()).chain(refused)
    }

    /// The other files that it includes or names, as far as they are here.
    pub(crate) fn named_files(&self) -> BTreeSet<PathBuf> {
        let document = Document::new(&self.joined.text);
        let named = document
            .entries()
            .filter(|entry| entry.option.is_some_and(|option| matches!(option.kind, Kind::Path(_))))
            .map(|entry| entry.text());
        let all = named.chain(self.joined.included.iter().map(|(path, _)| path.as_str()));
        all.filter_map(|path| self.paths.find(path).ok())
            .filter(|path| *path != self.path)
            .collect()
    }

    /// Whether the user has only the bridges of a broker, and an unseen main file includes them.
    pub(super) fn is_part(&self) -> bool {
        let has_only_bridges = !self.conf.settings.bridges.is_empty()
            && self.conf.listeners.is_empty()
            && !self.conf.is_only_for_twinboard()
            && self.paths.container.is_none();
        has_only_bridges
            && match self.source {
                Source::File => !candidates::is_main_file(&self.path, &self.text),
                Source::Package => {
                    !self.joined.included.iter().any(|(_, text)| candidates::has_main_option(text))
                }
                _ => false,
            }
    }

    /// The addresses of its bridges, and that of its standby partner.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Address> {
        let settings = &self.conf.settings;
        settings
            .bridges
            .iter()
            .flat_map(|bridge| &bridge.addresses)
            .chain(settings.standby.iter().map(|standby| &standby.other))
    }

    /// Where one of its addresses leads.
    pub(crate) fn lead(&self, address: &Address) -> &Lead {
        self.conf.site().and_then(|site| site.leads.get(address)).unwrap_or(&Lead::Outside)
    }

    /// Whether both run in containers of one compose project. They would reach each other by name.
    pub(super) fn shares_compose_project(&self, other: &Self) -> bool {
        let folder = |found: &Self| {
            let container = found
                .paths
                .container
                .as_ref()
                .filter(|container| !container.has_only_dockerfile)?;
            Some(parent(container.place.0.as_ref()).to_owned())
        };
        folder(self).is_some() && folder(self) == folder(other)
    }

    /// Whether the two run at the same time. Services without a common profile need not.
    pub(super) fn runs_with(&self, other: &Self) -> bool {
        let (Some(own), Some(others)) = (&self.paths.container, &other.paths.container) else {
            return true;
        };
        own.profiles.is_empty()
            || others.profiles.is_empty()
            || !own.profiles.is_disjoint(&others.profiles)
    }

    pub(super) fn is_same_service(&self, other: &Self) -> bool {
        self.shares_compose_project(other) && self.service() == other.service()
    }
}
