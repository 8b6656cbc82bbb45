//! Where the store of a broker in a container is, and whether mosquitto can keep it there.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::Found;
use super::compose::DATA;
use crate::conf::error::Mistake;
use crate::conf::mosquitto::value::Content;
use crate::conf::mosquitto::{Document, named_files};
use crate::conf::paths::{clean, parent};
use crate::conf::site::{Container, Image, Mount, Store, StoreFault};

/// In mosquitto's image, the user `mosquitto` may write only below these folders, and to volumes.
const WRITABLE: [&str; 2] = ["/mosquitto", "/tmp"];

impl Found {
    pub(crate) fn store(&self) -> Store {
        let Some(container) =
            self.paths.container.as_ref().filter(|_| self.conf.settings.persistence)
        else {
            return Store::Kept;
        };
        if self.store_fault().is_some() {
            return Store::Lost;
        }
        let file = self.store_file(container);
        // The image's own volume hides a mount above it.
        let is_hidden = container.image.is_some()
            && file.starts_with(DATA)
            && !container
                .mounts
                .keys()
                .any(|target| target.starts_with(DATA) && file.starts_with(target));
        match container.source(&file.to_string_lossy()) {
            Some(Mount::Path(_) | Mount::Volume | Mount::Namesake(_)) if !is_hidden => Store::Kept,
            _ => Store::InContainer,
        }
    }

    /// Why its store does not survive a restart, or would not with `persistence true`.
    pub(super) fn store_fault(&self) -> Option<StoreFault> {
        let container = self.paths.container.as_ref()?;
        let needs_location = self.needs_location();
        let file = if needs_location {
            Path::new(DATA).join(&self.conf.persistence_file)
        } else {
            self.store_file(container)
        };
        let folder = parent(&file).to_owned();
        let is_plain_image = container.image.is_some_and(|image| image != Image::V1)
            && !container.is_custom
            && !Document::new(&self.joined.text).all("user").any(|user| user.word() == "root");
        match file.ancestors().find_map(|above| container.mounts.get_key_value(above)) {
            _ if self.lacks_location_folder() => Some(StoreFault::NoFolder(folder)),
            Some((_, Mount::Memory)) => Some(StoreFault::InMemory(folder)),
            Some((target, _)) if container.read_only.contains(target) => {
                Some(StoreFault::ReadOnly(folder))
            }
            _ if needs_location => {
                (is_plain_image && self.conf.settings.persistence).then_some(StoreFault::NoLocation)
            }
            None if is_plain_image && !WRITABLE.iter().any(|top| file.starts_with(top)) => {
                Some(StoreFault::NoFolder(folder))
            }
            _ => None,
        }
    }

    /// Whether nothing names a folder for the store, and the container has the usual one.
    pub(super) fn needs_location(&self) -> bool {
        self.paths.container.as_ref().is_some_and(|container| {
            self.conf.persistence_location.is_none()
                && parent(&self.store_file(container)) == Path::new("/")
                && (container.image.is_some() || container.source(DATA).is_some())
        })
    }

    fn lacks_location_folder(&self) -> bool {
        self.conf.persistence_location.as_ref().is_some_and(|folder| {
            let folder = folder.to_string_lossy();
            named_files::problem(&self.paths, Content::OutputFolder, &folder).is_some()
        })
    }

    /// Mosquitto puts the location in front of the file, also if that is an absolute path.
    fn store_file(&self, container: &Container) -> PathBuf {
        let document = Document::new(&self.joined.text);
        let named = document.all("persistence_file").last().map(|entry| entry.text());
        let file = named.unwrap_or(&self.conf.persistence_file);
        let path = match &self.conf.persistence_location {
            Some(folder) => folder.join(file.trim_start_matches('/')),
            None => file.into(),
        };
        clean(&Path::new("/").join(&container.working_dir).join(path))
    }

    fn add_store_note(&mut self, what: String, help: String) {
        let options = &self.conf.lines.options;
        let line = options.get("persistence_location").or(options.get("persistence"));
        let (file, line) = self.conf.at(line.copied().unwrap_or(1));
        let (file, line) = (file.to_owned(), Some(line));
        self.conf.notes.push(Mistake { file, line, ..Mistake::misleading(what, help) });
    }
}

/// Adds a note to each broker that cannot keep its store, or shares it with another one.
pub(super) fn check(brokers: &mut [Found]) {
    let mut owners = BTreeMap::new();
    for broker in brokers.iter_mut().filter(|broker| broker.conf.settings.persistence) {
        let Some(container) = &broker.paths.container else { continue };
        let store = container.source(&broker.store_file(container).to_string_lossy());
        match (broker.store_fault(), store) {
            // The reader has a note for it.
            _ if broker.lacks_location_folder() => {}
            (Some(fault), _) => {
                let help = fault.advice(container);
                broker.add_store_note(format!("nothing survives a restart: {fault}"), help);
            }
            (None, Some(Mount::Path(path))) => {
                let key = (container.place.0.clone(), path);
                let owner = owners.entry(key).or_insert_with(|| broker.name.clone());
                if *owner != broker.name {
                    broker.add_store_note(
                        format!("the broker `{owner}` saves its data in the same file, and each overwrites what the \
                             other has saved"),
                        "give each broker a folder of its own, or another `persistence_file`".to_owned(),
                    );
                }
            }
            _ => {}
        }
    }
}
