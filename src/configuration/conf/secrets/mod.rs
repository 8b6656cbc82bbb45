//! Gives each secret of a system a *placeholder*, such as `redacted-1`, which takes its place in
//! everything that is made for sharing. Equal secrets get equal placeholders, so the same logins
//! succeed and fail. `assets/manual/security.md` says what goes out.
//!
//! The callers know their formats, and ask [`Secrets`] about each value that they do not list as
//! public. A secret can also recur elsewhere, as in a client id or in a broker's log: `search.rs`
//! finds it there.

pub(crate) mod options;
mod search;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use twinboard_messaging::broker::Settings;
use twinboard_messaging::broker::password::PasswordHash;
use twinboard_messaging::program::console::{self, Line};
use twinboard_messaging::program::public_words::{self, Private};

use self::search::Spellings;
pub(crate) use self::search::is_distinctive;

/// What each export tells its user.
pub const NOTICE: &str = "Topics and payloads are included. Passwords, tokens and keys are not.";

/// A number follows in each placeholder.
const PLACEHOLDER: &str = "redacted-";
/// The placeholder of all passwords of which the files have only the hash.
const UNKNOWN_PASSWORD: &str = "redacted-0";

/// The secrets that were found so far, and the names that are known to be none.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    placeholders: BTreeMap<String, String>,
    /// The highest number in a placeholder.
    last_number: u64,
    passwords: BTreeSet<String>,
    /// The users of all password files. A hash is slow to check, so that waits until a name is used.
    hashes: BTreeMap<String, Vec<PasswordHash>>,
    public_names: BTreeSet<String>,
    secret_names: BTreeSet<String>,
    /// The words of values of which nothing is known, such as the arguments of commands.
    unlisted_words: BTreeSet<String>,
    /// The texts that go out anyway, one in each line.
    public_texts: String,
    /// The values of `clientid_prefixes`. A placeholder keeps them, so the broker still accepts it.
    id_prefixes: BTreeSet<String>,
    spellings: Spellings,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}

/// Whether a value already stands for a secret.
pub fn is_placeholder(value: &str) -> bool {
    value.strip_prefix(PLACEHOLDER).is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Tells [`Secrets`] about a system. Its public names and its users must come before its logins.
impl Secrets {
    /// Adds a name that goes out anyway, such as that of a board or a program.
    pub fn add_public_name(&mut self, name: &str) {
        if !self.secret_names.contains(name) {
            self.public_names.insert(name.to_owned());
        }
    }

    /// Adds a text that goes out anyway, such as Twinboard's own advice. An unlisted word that it
    /// has is no secret.
    pub fn add_public_text(&mut self, text: &str) {
        self.public_texts += text;
        self.public_texts.push('\n');
    }

    /// Adds a line of a password file.
    pub(crate) fn add_user(&mut self, name: &str, hash: &PasswordHash) {
        let hashes = self.hashes.entry(name.to_owned()).or_default();
        if !hashes.contains(hash) {
            hashes.push(hash.clone());
        }
        self.spellings.add(name);
    }

    /// Adds the value of a variable in a `.env` file. It is secret even as the name of a user who
    /// has a password.
    pub(crate) fn add_variable(&mut self, value: &str) {
        if !self.public_names.contains(value) {
            self.secret_names.insert(value.to_owned());
            self.spellings.add(value);
        }
    }

    /// Adds a value of which nothing is known, so that it and its words are found where they recur.
    pub(crate) fn add_unlisted(&mut self, value: &str) {
        let words = value.split(|letter: char| letter.is_whitespace() || "\"'=".contains(letter));
        for word in words.chain([value]) {
            let is_flag = word.starts_with("--");
            if !is_flag {
                self.add_unlisted_word(word);
            }
        }
    }

    /// Adds the environment that a user's program inherits. A value that leads to a file or a folder
    /// is no secret. The others count only as a whole: one may be a text with any words in it.
    #[cfg(feature = "live")]
    pub(crate) fn add_environment(&mut self) {
        static VALUES: std::sync::LazyLock<Vec<String>> = std::sync::LazyLock::new(|| {
            let values = std::env::vars_os().map(|(_, value)| value).filter(|value| {
                let first_path = std::env::split_paths(value).next();
                !first_path.is_some_and(|path| path.is_absolute() && path.exists())
            });
            values.map(|value| value.to_string_lossy().into_owned()).collect()
        });
        for value in VALUES.iter() {
            self.add_unlisted_word(value);
        }
    }

    fn add_unlisted_word(&mut self, word: &str) {
        self.unlisted_words.insert(word.to_owned());
        self.spellings.add(word);
    }

    pub(crate) fn add_id_prefix(&mut self, prefix: &str) {
        self.id_prefixes.insert(prefix.to_owned());
    }

    /// Adds the users and the logins of all brokers of a system.
    pub fn add_brokers<'a>(&mut self, brokers: impl IntoIterator<Item = &'a Settings>) {
        let brokers: Vec<_> = brokers.into_iter().collect();
        for settings in &brokers {
            for access in settings.access.by_port.values().chain([&settings.access.common]) {
                for (name, hash) in access.users.iter().flatten() {
                    self.add_user(name, hash);
                }
                for name in access.acl.iter().flat_map(|acl| acl.users.keys()) {
                    self.spellings.add(name);
                }
            }
            for bridge in &settings.bridges {
                self.add_public_name(&bridge.name);
            }
            if let Some(standby) = &settings.standby {
                self.password(&standby.secret);
            }
            if let Some(cluster) = &settings.cluster {
                self.add_public_name(&cluster.node);
                self.password(&cluster.secret);
            }
        }
        for bridge in brokers.iter().flat_map(|settings| &settings.bridges) {
            self.add_login(bridge.remote_username.as_deref(), bridge.remote_password.as_deref());
        }
    }

    pub fn add_login(&mut self, user: Option<&str>, password: Option<&str>) {
        self.user(user.unwrap_or_default());
        self.password(password.unwrap_or_default());
    }

    /// Keeps new placeholders apart from those that a text has from an earlier export.
    pub(crate) fn reserve_placeholders_in(&mut self, text: &str) {
        for rest in text.split(PLACEHOLDER).skip(1) {
            let digits = rest.split(|letter: char| !letter.is_ascii_digit()).next();
            if let Some(Ok(number)) = digits.map(str::parse::<u32>) {
                self.last_number = self.last_number.max(number.into());
            }
        }
    }

    /// Declares that all values so far were public already, so that each stands for itself.
    pub(crate) fn make_public(&mut self) {
        for (value, placeholder) in &mut self.placeholders {
            placeholder.clone_from(value);
        }
        self.public_names.append(&mut self.secret_names);
    }
}

/// Returns what goes out in place of a value.
impl Secrets {
    /// A user name stays only if a password file gives it a password. Any other name may be the
    /// whole login, as the token of a ThingsBoard device and the key of an HTTP client are.
    pub fn user(&mut self, name: &str) -> String {
        if self.is_public_name(name) {
            return name.to_owned();
        }
        self.secret_names.insert(name.to_owned());
        self.spellings.add(name);
        self.placeholder(name)
    }

    pub fn password(&mut self, password: &str) -> String {
        self.passwords.insert(password.to_owned());
        self.spellings.add(password);
        self.placeholder(password)
    }

    /// For a value of which nothing is known, such as an argument of a command.
    pub(crate) fn unlisted(&mut self, value: &str) -> String {
        self.add_unlisted(value);
        self.placeholder(value)
    }

    /// A client id stays, except for the secrets in it.
    pub(crate) fn client_id(&mut self, id: &str) -> String {
        if self.secret_names.contains(id) { self.placeholder(id) } else { self.hide_in(id) }
    }

    pub fn command(&mut self, words: &[String]) -> Vec<String> {
        public_words::replace(words, &mut |private, word| self.word(private, word))
    }

    pub fn console_line(&mut self, line: &str) -> String {
        console::replace_secrets(line, &mut |private, word| self.word(private, word))
    }

    /// As [`Self::console_line`], after the password files have got their placeholders. They have
    /// the same one for all passwords that were not known then.
    pub fn later_console_line(&mut self, line: &str) -> String {
        let login = Line::parse(line).map_or_default(|line| line.link);
        let hashes = login.username.and_then(|name| self.hashes.get(&name));
        let is_right_but_unknown = login.password.is_some_and(|password| {
            !self.passwords.contains(&password)
                && !is_placeholder(&password)
                && hashes.into_iter().flatten().any(|hash| hash.is_of(password.as_bytes()))
        });
        console::replace_secrets(line, &mut |private, word| match private {
            Private::Password if is_right_but_unknown && !word.is_empty() => {
                UNKNOWN_PASSWORD.to_owned()
            }
            _ => self.word(private, word),
        })
    }

    /// The hash of the placeholder for the password that has this hash.
    pub(crate) fn hash(&mut self, hash: &PasswordHash) -> String {
        let is_hashed = |password: &&String| hash.is_of(password.as_bytes());
        let password = self.passwords.iter().chain([&String::new()]).find(is_hashed).cloned();
        let placeholder = match password {
            Some(password) => self.placeholder(&password),
            None => UNKNOWN_PASSWORD.to_owned(),
        };
        PasswordHash::quick(placeholder.as_bytes())
    }

    /// Whether any value has got a placeholder.
    pub fn has_replaced_any(&self) -> bool {
        self.placeholders.iter().any(|(value, placeholder)| value != placeholder)
    }

    pub(crate) fn secret_names(&self) -> impl Iterator<Item = &str> {
        self.secret_names.iter().map(String::as_str)
    }

    fn word(&mut self, private: Private, word: &str) -> String {
        match private {
            Private::UserName => self.user(word),
            Private::Password => self.password(word),
            Private::ClientId => self.client_id(word),
            Private::Argument => self.unlisted(word),
        }
    }

    fn is_public_name(&mut self, name: &str) -> bool {
        if name.is_empty() || self.public_names.contains(name) {
            return true;
        }
        if self.secret_names.contains(name) {
            return false;
        }
        let Some(hashes) = self.hashes.get(name) else { return false };
        let is_key = hashes.iter().any(|hash| hash.is_of(b""));
        let names = if is_key { &mut self.secret_names } else { &mut self.public_names };
        names.insert(name.to_owned());
        !is_key
    }

    /// An empty value stays, because it is no login.
    fn placeholder(&mut self, value: &str) -> String {
        if let Some(placeholder) = self.placeholders.get(value) {
            return placeholder.clone();
        }
        let prefix = self.id_prefixes.iter().rfind(|prefix| value.starts_with(*prefix));
        let prefix = prefix.cloned().unwrap_or_default();
        if value.is_empty() || is_placeholder(value) || is_placeholder(&value[prefix.len()..]) {
            self.reserve_placeholders_in(value);
            return value.to_owned();
        }
        self.last_number += 1;
        let placeholder = format!("{prefix}{PLACEHOLDER}{}", self.last_number);
        self.placeholders.insert(value.to_owned(), placeholder.clone());
        placeholder
    }
}
