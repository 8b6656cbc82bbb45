//! Says what a report may quote of a line in a user's file.

use std::path::Path;

use super::comments::Comments;
use super::{broker_files, scenario};
use crate::conf::mosquitto::without_passwords;
use crate::conf::paths::{is_conf, name};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::secrets::Secrets;
use crate::files::discover::compose::is_compose;

/// The line of this number, counted from 1, if it has no secret. A comment is left out.
pub fn public_line(
    path: &Path,
    text: &str,
    number: usize,
    secrets: &mut Secrets,
) -> Option<String> {
    let index = number.checked_sub(1)?;
    let line = text.lines().nth(index)?;
    let public = if is_conf(path) {
        let masked = without_passwords(line);
        if masked != line {
            return Some(masked);
        }
        broker_files::public_conf(line, Comments::OnlyListed, secrets)
    } else if path.ends_with(SCENARIO_FILE) {
        let public = scenario::public_scenario(text, Comments::OnlyListed, secrets);
        public.lines().nth(index)?.to_owned()
    } else if is_compose(name(path)) {
        let entry = line.trim();
        let is_listed =
            entry.ends_with(':') || entry.starts_with("image:") || entry.starts_with("- ");
        if is_listed && !entry.contains(['=', '#', '@']) {
            secrets.hide_in(line)
        } else {
            String::new()
        }
    } else if line.starts_with("user ") {
        broker_files::public_acl(line, Comments::OnlyListed, secrets)
    } else if line.starts_with("topic ") || line.starts_with("pattern ") {
        line.to_owned()
    } else {
        // Any line of a password file may be a password, and the file may have any name.
        String::new()
    };
    if !public.is_empty() && line.starts_with(&public) { Some(public) } else { None }
}
