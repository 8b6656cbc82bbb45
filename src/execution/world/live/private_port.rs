//! The login for the *private port* of a native broker. Only the lab itself uses that port, for
//! relays and trials, and it passes by the logins and the ACL of the config file.

use std::sync::LazyLock;

use twinboard_messaging::broker::Access;
use twinboard_messaging::broker::password::PasswordHash;

use super::seed;

const USER: &str = "twinboard";
/// It is new in each process.
static PASSWORD: LazyLock<String> = LazyLock::new(|| format!("{:016x}{:016x}", seed(), seed()));

/// The user name and the password.
pub(super) fn login() -> (&'static str, &'static str) {
    (USER, &PASSWORD)
}

/// The rules that let in only that login.
pub(super) fn access() -> Access {
    let users = [(USER.to_owned(), PasswordHash::unsalted(PASSWORD.as_bytes()))];
    Access { allow_anonymous: false, users: Some(users.into()), acl: None }
}
