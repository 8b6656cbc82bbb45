//! Makes names that boards, bridges and programs may have.

use crate::conf::remote::short_name;

/// The first part of a host name, as the name of a board.
pub(crate) fn plain(name: &str) -> String {
    let (host, port) = name.rsplit_once(':').unwrap_or((name, ""));
    let name =
        plain_letters(&[short_name(host), port].join(if port.is_empty() { "" } else { "_" }));
    if name.is_empty() { "broker".to_owned() } else { name }
}

/// With only the characters that names may have.
pub(crate) fn plain_letters(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_")
}

pub(crate) fn unique(name: String, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{name}_{number}"));
    let mut names = std::iter::once(name.clone()).chain(numbered);
    names.find(|name| !is_taken(name)).unwrap_or(name)
}
