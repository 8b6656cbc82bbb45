//! Finds the files that a broker's config file names, such as password files and certificates.
//!
//! The paths in it are often those of another machine or of a container. So they are looked up
//! through the container's mounts, or else by their ends: `/etc/mosquitto/certs/a.crt` may be
//! `certs/a.crt` in the user's folder. The config parser reads them through [`OtherFiles`].

use std::path::{Path, PathBuf};

use super::tree::Tree;
use crate::conf::mosquitto::{Disk, OtherFiles};
use crate::conf::paths::{clean, name, parent};
use crate::conf::site::{Container, Mount};

/// The files as one broker sees them.
#[derive(Debug, Clone)]
pub struct Paths {
    pub tree: Tree,
    /// The folder of the conf file.
    pub folder: PathBuf,
    pub container: Option<Container>,
}

impl Paths {
    /// The file or folder that a path means, if it is here.
    pub(crate) fn find(&self, named: &str) -> Result<PathBuf, String> {
        let container = self.container.as_ref();
        match self.mount(named) {
            Some(Mount::Path(path)) if self.tree.exists(&path) => return Ok(path),
            None if container.is_some_and(|container| !container.is_custom) => {
                let why = if named.starts_with('/') {
                    ""
                } else {
                    ", where a relative path does not begin in the folder of the config file"
                };
                return Err(format!("no volume mounts it into the container{why}"));
            }
            Some(Mount::Path(_)) if container.is_some_and(|container| !container.is_custom) => {
                return Err("it is not in the folder that the volume mounts".to_owned());
            }
            _ => {}
        }
        self.guess(named).ok_or_else(|| "it is not on this computer".to_owned())
    }

    /// Tries ever shorter ends of a path, beside the config file and in the folders above it.
    fn guess(&self, named: &str) -> Option<PathBuf> {
        let parts: Vec<_> = named.split(['/', '\\']).filter(|part| !part.is_empty()).collect();
        let folders = self
            .folder
            .ancestors()
            .take_while(|folder| *folder == self.folder || folder.starts_with(&self.tree.root));
        let parts = &parts[parts.len().saturating_sub(32)..];
        let ends = folders.flat_map(|folder| {
            (0..parts.len()).map(move |from| clean(&folder.join(parts[from..].join("/"))))
        });
        // The path as it is written comes first if it leads into the user's folder, and else last.
        let may_run_here = self.container.is_none() && self.tree.is_on_disk();
        let as_written = if may_run_here { std::path::absolute(named).ok() } else { None };
        let in_folder = as_written
            .clone()
            .filter(|path| Path::new(named).has_root() && path.starts_with(&self.tree.root));
        in_folder.into_iter().chain(ends).chain(as_written).find(|path| self.tree.exists(path))
    }

    pub(super) fn may_be_in_image(&self, named: &str) -> bool {
        self.container.as_ref().is_some_and(|container| container.image_may_have(named))
    }

    fn mount(&self, named: &str) -> Option<Mount> {
        self.container.as_ref()?.source(named)
    }
}

impl OtherFiles for Paths {
    fn text(&self, path: &str) -> Result<String, String> {
        match self.mount(path) {
            Some(Mount::Text(text)) => Ok(text),
            _ => self.tree.text(&self.find(path)?),
        }
    }

    fn names_in(&self, folder: &str) -> Result<Vec<String>, String> {
        let targets = self.container.iter().flat_map(|container| container.mounts.keys());
        let mut names: Vec<_> = targets
            .filter(|target| parent(target) == Path::new(folder))
            .map(|target| name(target).to_owned())
            .collect();
        match self.find(folder).and_then(|folder| self.tree.names_in(&folder)) {
            Err(why) if names.is_empty() => return Err(why),
            more => names.extend(more.unwrap_or_default()),
        }
        names.sort();
        names.dedup();
        Ok(names)
    }

    fn check(&self, path: &str) -> Result<(), String> {
        match self.mount(path) {
            Some(mount) if !matches!(mount, Mount::Path(_)) => Ok(()),
            None if self.may_be_in_image(path) => Ok(()),
            _ if self.tree.is_on_disk() => {
                Disk::default().check(&self.find(path)?.to_string_lossy())
            }
            _ => self.find(path).map(drop),
        }
    }

    /// Docker makes the folder of a volume. A path with a drive letter can be checked only on
    /// Windows.
    fn exists(&self, path: &str) -> bool {
        self.mount(path).is_some()
            || (!cfg!(windows) && self.container.is_none() && path.get(1..2) == Some(":"))
            || path.trim_end_matches('/') == "/tmp"
            || self.find(path).is_ok()
    }

    fn lossy_text(&self, path: &str) -> Option<String> {
        self.text(path).ok().or_else(|| Disk::default().lossy_text(self.find(path).ok()?.to_str()?))
    }

    fn shown(&self, path: &str) -> String {
        self.find(path).map_or_else(|_| path.to_owned(), |found| self.tree.shown(&found))
    }
}
