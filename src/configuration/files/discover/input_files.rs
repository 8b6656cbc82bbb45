//! Sorts the files that a broker reads besides its config, such as certificates and password files:
//! which are absent here, which are outside the user's folder, which only its image can have, and
//! which depend on its working folder.

use std::path::Path;

use twinboard_messaging::text::with_slashes;

use super::Found;
use super::store::is_in_installation;
use crate::conf::mosquitto::context::outside::Outside;
use crate::conf::mosquitto::named_files::{names_secret_file, names_tls_file};
use crate::conf::mosquitto::value::{Content, Kind};
use crate::conf::mosquitto::{Document, Entry};
use crate::conf::paths::clean;
use crate::conf::site::Source;

impl Found {
    /// The wanted ones of the lines that name a certificate, a key or a file with logins, each with its path.
    fn secret_files(&self, is_wanted: impl Fn(&Entry<'_>) -> bool) -> Vec<(usize, String)> {
        let document = Document::new(&self.joined.text);
        let named = document.entries().filter(|entry| names_secret_file(entry) && is_wanted(entry));
        named.map(|entry| (entry.line.number, entry.text().to_owned())).collect()
    }

    /// Whether the broker's container certainly lacks a file, whatever its machine has.
    fn is_unmounted(&self, path: &str) -> bool {
        self.paths
            .container
            .as_ref()
            .is_some_and(|container| !container.is_custom && container.source(path).is_none())
    }

    /// See [`Site::absent_files`](crate::conf::site::Site::absent_files).
    pub(super) fn absent_files(&self) -> Vec<(usize, String)> {
        self.secret_files(|entry| {
            let path = entry.text();

            self.paths.find(path).is_err() && !self.is_unmounted(path)
        })
    }

    /// See [`Site::relative_files`](crate::conf::site::Site::relative_files). A missing password file
    /// stops the broker with a clear message, so it counts only if the broker is known to be deployed.
    pub(super) fn relative_files(&self) -> Vec<(usize, String)> {
        if !self.is_mosquitto() {
            return Vec::new();
        }
        let is_deployed = self.is_deployed();
        self.secret_files(|entry| {
            let path = entry.text();
            let is_absolute = path.starts_with(['/', '\\']) || path.get(1..2) == Some(":");
            let is_settled = match &self.paths.container {
                Some(container) => {
                    container.source(path).is_some()
                        || container.image_may_have(path)
                        || self.is_unmounted(path)
                }
                None => {
                    is_deployed
                        && is_in_installation(&format!("/{}", path.trim_start_matches("./")))
                }
            };
            !is_absolute
                && !is_settled
                && (is_deployed || names_tls_file(entry) && self.paths.find(path).is_ok())
        })
    }

    pub(super) fn outside(&self) -> Outside {
        let if_outside = |path: &Path| {
            (!clean(path).starts_with(&self.paths.tree.root)).then(|| with_slashes(path))
        };
        let mut outside = Outside::of(&self.text, &self.joined.text, |path| {
            if_outside(&self.paths.find(path).ok()?)
        });
        if self.source == Source::File {
            outside.paths.extend(if_outside(&self.path));
        }
        outside
    }

    /// The lines that name a file to read, which is not here and which the container's image may
    /// have.
    pub(super) fn image_files(&self) -> Vec<usize> {
        let document = Document::new(&self.joined.text);
        let named = document.entries().filter_map(|entry| {
            let option = entry.option?;
            let path = match option.kind {
                Kind::Path(Content::OutputFile | Content::OutputFolder) => return None,
                Kind::Path(_) => entry.text(),
                _ if option.loads_plugin() => entry.line.words().last()?,
                _ => return None,
            };
            Some((entry.line.number, path))
        });
        // In the joined text, an `include_dir` line is a comment.
        let includes = self.conf.unread.includes.iter().filter_map(|number| {
            let text = self.joined.text.lines().nth(number - 1)?;
            Some((*number, text.split_whitespace().last()?))
        });
        let unseen = named
            .chain(includes)
            .filter(|(_, path)| self.paths.may_be_in_image(path) && self.paths.find(path).is_err());
        unseen.map(|(line, _)| line).collect()
    }
}
