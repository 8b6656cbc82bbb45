//! Reads the variables of a `.env` file, and fills them into the texts of Docker Compose files and
//! Dockerfiles: with `TAG=2.0`, `mosquitto:${TAG:-2}` becomes `mosquitto:2.0`.
//!
//! The environment of this process is never used, so the result depends only on the files.

use std::collections::BTreeMap;
use std::path::Path;

use crate::conf::characters::MARK;
use crate::conf::environment::value_of;
use crate::conf::secrets::Secrets;
use crate::conf::text_file;

/// Filling stops when a text has more bytes than this. No path, port or name is that long.
const MAX_TEXT: usize = 4096;

#[derive(Clone, Default)]
pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    /// Parses the `NAME=VALUE` lines of a `.env` file. A value may use the variables above it.
    pub(crate) fn parse(text: &str) -> Self {
        let mut variables = Self([("PWD".to_owned(), ".".to_owned())].into());
        for assignment in assignments(text) {
            variables.assign(&assignment);
        }
        variables
    }

    /// Sets a variable, and returns its value.
    fn assign(&mut self, &Assignment { name, value, is_literal }: &Assignment<'_>) -> String {
        let value = if is_literal { value.to_owned() } else { self.fill(value) };
        self.0.insert(name.to_owned(), value.clone());
        value
    }

    /// Adds the variables of an outer project, which win.
    pub(super) fn overridden_by(mut self, outer: &Self) -> Self {
        self.0.extend(outer.0.clone());
        self
    }

    /// The values of the variables that a text uses.
    pub(super) fn values_named_in(&self, text: &str) -> impl Iterator<Item = String> {
        let names = text.split('$').skip(1).map(|rest| split_name(rest.trim_start_matches('{')).0);
        names.filter_map(|name| self.0.get(name).cloned())
    }

    /// The first variable in a text that has neither a value nor a default.
    pub(super) fn first_unset<'a>(&self, text: &'a str) -> Option<&'a str> {
        text.split("$$").flat_map(|part| part.split('$').skip(1)).find_map(|rest| {
            let rest = rest.trim_start_matches('{');
            let (name, modifier) = split_name(rest);
            let has_default = modifier.trim_start_matches(':').starts_with(['-', '+']);
            let is_unset = !name.is_empty() && !has_default && !self.0.contains_key(name);
            if is_unset { Some(name) } else { None }
        })
    }

    /// Replaces `$A`, `${A}`, `${A:-default}` and similar forms, from the right: so inner ones come
    /// first.
    pub(crate) fn fill(&self, text: &str) -> String {
        // `$$` is a literal dollar sign, which is hidden until the end.
        let mut text = text.replace("$$", "\0");
        let mut before = text.len();
        while text.len() <= MAX_TEXT
            && let Some(start) = text[..before].rfind('$')
        {
            let rest = &text[start + 1..];
            let braces = rest.strip_prefix('{').and_then(|rest| Some(rest.split_once('}')?.0));
            let (name, _) = split_name(braces.unwrap_or(rest));
            let modifier = braces.map_or("", |inside| &inside[name.len()..]);
            // With a colon, an empty variable counts as unset.
            let value =
                self.0.get(name).filter(|value| !(value.is_empty() && modifier.starts_with(':')));
            let new = match (value, modifier.trim_start_matches(':').split_at_checked(1)) {
                (None, Some(("-", other))) | (Some(_), Some(("+", other))) => other.to_owned(),
                (value, _) => value.cloned().unwrap_or_default(),
            };
            let end = start + braces.map_or(name.len(), |inside| inside.len() + 2);
            text.replace_range(start..=end, &new);
            before = start;
        }
        text.replace('\0', "$")
    }
}

/// A line of a `.env` file, without its quotes and its comment.
struct Assignment<'a> {
    name: &'a str,
    value: &'a str,
    /// Whether the value was in single quotes, where `$` begins no variable.
    is_literal: bool,
}

fn assignments(text: &str) -> impl Iterator<Item = Assignment<'_>> {
    let lines = text.trim_start_matches(MARK).lines();
    lines.filter_map(|line| line.split_once('=')).map(|(name, written)| Assignment {
        name: name.trim().trim_start_matches("export "),
        value: value_of(written),
        is_literal: written.trim_start().starts_with('\''),
    })
}

/// Tells `secrets` the values of the `.env` file in a folder, which a program may read and print.
pub fn add_env_file_to(secrets: &mut Secrets, folder: &Path) {
    let path = folder.join(".env");
    // What Twinboard cannot read, the programs that it starts cannot read either.
    if path.is_file()
        && let Ok(text) = text_file::read(&path)
    {
        let mut variables = Variables::default();
        for assignment in assignments(&text) {
            let name = assignment.name.to_uppercase();
            // Not each program replaces the variables in a value.
            for value in [assignment.value, &variables.assign(&assignment)] {
                secrets.add_unlisted(value);
                // Other values may be topics or their levels, which reports need.
                if ["PASS", "SECRET", "TOKEN", "KEY"].iter().any(|word| name.contains(word)) {
                    secrets.password(value);
                }
            }
        }
    }
}

/// Splits a text behind the name of the variable with which it begins.
fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_quotes_keep_a_dollar_sign() {
        let variables = Variables::parse("A=1\nB='x$A'\nC=\"x$A\"\nexport D = x$A # y\r\n");
        assert_eq!(variables.fill("$B $C $D"), "x$A x1 x1");
    }

    #[test]
    fn a_report_has_no_password_even_if_a_topic_has_it() {
        for (line, password) in [
            ("MQTT_PASSWORD=Tr0ub4dor", "Tr0ub4dor"),
            ("token='Tr0ub$dor'", "Tr0ub$dor"),
            ("API_KEY=Tr0ub$dor", "Tr0ub$dor"),
            ("A=Tr0ub\nSECRET=\"${A}4dor\"", "Tr0ub4dor"),
        ] {
            let folder = tempfile::tempdir().expect("a folder");
            let text = format!("{line}\nTOPIC=home/kitchen/set");
            std::fs::write(folder.path().join(".env"), text).expect("a file");
            let mut secrets = Secrets::default();
            add_env_file_to(&mut secrets, folder.path());
            let topic = format!("home/kitchen/set/{password}");
            secrets.add_topic(&topic);
            let report = secrets.hide_in_report(&topic);
            let last_level = report.strip_prefix("home/kitchen/set/").expect(&report);
            assert!(crate::conf::secrets::is_placeholder(last_level), "{line}: {report}");
        }
    }
}
