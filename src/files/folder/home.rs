//! What a folder knows of the real machines, and which of its files have secrets.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::security::Security;
use crate::conf::mosquitto::replace_secrets;
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::files::localize::originals::Originals;

/// It has the [`Home`], beside `scenario.toml`.
pub(crate) const HOME_FILE: &str = "machines.json";
/// In a draft: the folder that it came from, and the texts of the files there.
pub(crate) const ORIGIN_FILE: &str = "origin.json";
/// The folder with a folder of files for each real machine.
pub(crate) const MACHINES: &str = "machines";
pub(crate) const LOGINS_FILE: &str = "machines/logins.txt";

/// What the real machines have, and the lab has not. It gets into no link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Home {
    pub originals: Originals,
    pub security: Security,
}

/// Whether a file has a password, the hash of one, or a key.
pub(crate) fn has_secrets(name: &str, text: &str) -> bool {
    let has_secret_line =
        || is_conf(name.as_ref()) && replace_secrets(text, |_| String::new()) != text;
    [HOME_FILE, ORIGIN_FILE, LOGINS_FILE].iter().any(|file| Path::new(file).ends_with(name))
        || ["PRIVATE KEY", ":$6$", ":$7$", ":$argon2"].iter().any(|sign| text.contains(sign))
        || ["passw", "psk"].iter().any(|sign| name.contains(sign))
        || (name == SCENARIO_FILE && text.contains("password"))
        || has_secret_line()
}
