//! Reads the values of environment variables strictly, as texts, switches (true or false), ports,
//! hosts or secrets. What each variable means is decided in `conf/environment.rs`.
//!
//! `docker run --env-file` keeps the quotes, blanks and comments of a line, so they are removed
//! here. No message shows a value, because a secret can be in any variable by mistake.

use std::collections::BTreeMap;

use crate::conf::error::Mistake;
use crate::conf::mosquitto::is_host;

/// What messages call the environment.
pub(super) const NAME: &str = "environment variables";

const QUOTES: [char; 2] = ['"', '\''];

pub(super) struct Variables<'a>(pub(super) &'a BTreeMap<String, String>);

pub(super) fn mistake(what: impl Into<String>, help: impl Into<String>) -> Mistake {
    Mistake::of_file(NAME, what, help)
}

impl<'a> Variables<'a> {
    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.0.keys().map(String::as_str)
    }

    /// Whether the variable exists, even with an empty value.
    pub(super) fn exists(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Whether the variable has a value, even one that is not valid.
    pub(super) fn has_value(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|raw| !value_of(raw).is_empty())
    }

    /// The value; none if the variable is missing or empty.
    pub(super) fn text(&self, name: &str) -> Result<Option<&'a str>, Mistake> {
        let value = self.0.get(name).map_or("", |raw| value_of(raw));
        if value.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER) {
            let what = format!("`{name}` has a control character, or is not valid UTF-8");
            return Err(mistake(what, "write the value as text on one line"));
        }
        Ok(if value.is_empty() { None } else { Some(value) })
    }

    /// The value of a variable that must be set, because the feature of the variable `switch` is
    /// on.
    pub(super) fn required(&self, name: &str, switch: &str) -> Result<&'a str, Mistake> {
        self.text(name)?.ok_or_else(|| missing(name, switch))
    }

    /// A value with passwords or keys. An unquoted ` #` in it is an error, because a wrong guess
    /// would shorten a password, or turn a comment into a key.
    pub(super) fn secret(&self, name: &str) -> Result<Option<&'a str>, Mistake> {
        let value = self.text(name)?;
        let raw = self.0.get(name).map_or("", String::as_str);
        if value.is_some() && quoted(raw).is_none() && without_comment(raw) != raw {
            let what = format!("`{name}` has a ` #`, which may begin a comment");
            return Err(mistake(what, "remove the comment, or put the value in quotes"));
        }
        Ok(value)
    }

    /// The secrets between commas. Each one can have its own quotes.
    pub(super) fn secrets(&self, name: &str) -> Result<Vec<&'a str>, Mistake> {
        let entries = self.secret(name)?.unwrap_or_default().split(',');
        let entries = entries.map(|entry| quoted(entry).unwrap_or(entry).trim());
        let entries: Vec<_> = entries.filter(|entry| !entry.is_empty()).collect();
        if entries.iter().any(|entry| entry.starts_with(QUOTES)) {
            let what = format!("the quotes in `{name}` do not match");
            return Err(mistake(what, "put the whole value in one pair of quotes, or in none"));
        }
        Ok(entries)
    }

    pub(super) fn switch(&self, name: &str) -> Result<Option<bool>, Mistake> {
        let Some(value) = self.text(name)? else { return Ok(None) };
        match value.trim().to_ascii_lowercase().as_str() {
            "true" | "1" | "yes" | "on" => Ok(Some(true)),
            "false" | "0" | "no" | "off" => Ok(Some(false)),
            _ => Err(neither_true_nor_false(name)),
        }
    }

    pub(super) fn port(&self, name: &str) -> Result<Option<u16>, Mistake> {
        let Some(value) = self.text(name)? else { return Ok(None) };
        match value.trim().parse::<u16>() {
            Ok(port) if port > 0 => Ok(Some(port)),
            _ => Err(mistake(format!("`{name}` is not a port"), "write a number from 1 to 65535")),
        }
    }

    pub(super) fn host(&self, name: &str) -> Result<Option<String>, Mistake> {
        let Some(value) = self.text(name)? else { return Ok(None) };
        let host = value.trim().trim_start_matches('[').trim_end_matches(']');
        if is_host(host) { Ok(Some(host.to_ascii_lowercase())) } else { Err(not_a_host(name)) }
    }
}

pub(super) fn missing(name: &str, switch: &str) -> Mistake {
    let help = format!("give it a value, or set `{switch}=false`");
    mistake(format!("`{name}` is missing or empty"), help)
}

pub(super) fn neither_true_nor_false(name: &str) -> Mistake {
    let help = format!("write `{name}=true` or `{name}=false`");
    mistake(format!("`{name}` is neither true nor false"), help)
}

pub(super) fn not_a_host(name: &str) -> Mistake {
    let what = format!("`{name}` is not a host name or an IP address");
    mistake(what, "write only the host, without a scheme or a port")
}

/// The value without the quotes and blanks around it, and without a comment.
pub(crate) fn value_of(raw: &str) -> &str {
    quoted(raw).unwrap_or_else(|| without_comment(raw).trim())
}

/// The text between a pair of quotes; none if there is more than a comment outside them.
fn quoted(raw: &str) -> Option<&str> {
    QUOTES.iter().find_map(|quote| {
        let (inside, rest) = raw.trim_start().strip_prefix(*quote)?.split_once(*quote)?;
        if without_comment(rest).trim().is_empty() { Some(inside) } else { None }
    })
}

/// A comment begins with a `#` after a blank.
fn without_comment(raw: &str) -> &str {
    let mut starts = raw.match_indices('#').map(|(at, _)| &raw[..at]);
    starts.find(|before| before.ends_with([' ', '\t'])).unwrap_or(raw)
}
