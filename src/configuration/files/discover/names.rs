//! Makes valid and unique names for the boards, bridges and programs of a generated scenario, from
//! texts that may have any character, such as the names of hosts and files.

use crate::conf::remote::short_name;

/// A name for a host and an optional port: `hub.example.org:8883` becomes `hub_8883`.
pub(crate) fn plain(name: &str) -> String {
    let (host, port) = name.rsplit_once(':').unwrap_or((name, ""));
    let name =
        plain_letters(&[short_name(host), port].join(if port.is_empty() { "" } else { "_" }));
    if name.is_empty() { "broker".to_owned() } else { name }
}

/// Replaces each character that a name may not have by `_`.
pub(crate) fn plain_letters(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_")
}

/// The first of `name`, `name_2`, `name_3` and so on that is not taken.
pub(crate) fn unique(name: String, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{name}_{number}"));
    let mut names = std::iter::once(name.clone()).chain(numbered);
    names.find(|name| !is_taken(name)).unwrap_or(name)
}
