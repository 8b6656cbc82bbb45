//! A system's [`Home`] is what Twinboard knows about the real machines on which it will run: the
//! user's original config files, and the passwords and certificates made for them.
//!
//! This file also names the files that keep such data, and tells which files have secrets. Those
//! are saved with private permissions.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::security::Security;
use crate::conf::mosquitto::without_passwords;
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::files::localize::originals::Originals;

/// The file beside `scenario.toml` that stores the [`Home`].
pub(crate) const HOME_FILE: &str = "machines.json";
/// The file in which a draft notes the folder that it came from, and the texts of the files there.
pub(crate) const ORIGIN_FILE: &str = "origin.json";
/// The folder with a folder of files for each real machine.
pub(crate) const MACHINES: &str = "machines";
/// The list of the users and passwords at the real brokers.
pub(crate) const LOGINS_FILE: &str = "machines/logins.txt";

/// What only the real machines need. It is never a part of a shared link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Home {
    pub originals: Originals,
    pub security: Security,
}

/// Whether a file has a password, the hash of one, or a key.
pub fn has_secrets(name: &str, text: &str) -> bool {
    let has_secret_line = || is_conf(name.as_ref()) && without_passwords(text) != text;
    [HOME_FILE, ORIGIN_FILE, LOGINS_FILE].iter().any(|file| Path::new(file).ends_with(name))
        || ["PRIVATE KEY", ":$6$", ":$7$", ":$argon2"].iter().any(|sign| text.contains(sign))
        || ["passw", "psk"].iter().any(|sign| name.contains(sign))
        || (name == SCENARIO_FILE && text.contains("password"))
        || has_secret_line()
}
