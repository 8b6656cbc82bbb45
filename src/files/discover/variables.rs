//! The variables of a `.env` file, and texts of compose files with their values. Those of this process do not count.

use std::collections::BTreeMap;

use crate::conf::characters::MARK;

/// No path, port or name is longer, in bytes.
const MAX_TEXT: usize = 4096;

#[derive(Clone, Default)]
pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(crate) fn parse(text: &str) -> Self {
        let mut all = Self([("PWD".to_owned(), ".".to_owned())].into());
        for (name, value) in
            text.trim_start_matches(MARK).lines().filter_map(|line| line.split_once('='))
        {
            let value = value.trim();
            let quoted = ['"', '\'']
                .into_iter()
                .find_map(|quote| value.strip_prefix(quote)?.split(quote).next());
            let value = all.fill(
                quoted.unwrap_or_else(|| value.split(" #").next().unwrap_or_default().trim()),
            );
            all.0.insert(name.trim().trim_start_matches("export ").to_owned(), value);
        }
        all
    }

    /// Adds the variables of an outer project, which win.
    pub(super) fn overridden_by(mut self, outer: &Self) -> Self {
        self.0.extend(outer.0.clone());
        self
    }

    /// The first variable in a text that has neither a value nor a default.
    pub(super) fn first_unset<'a>(&self, text: &'a str) -> Option<&'a str> {
        text.split("$$").flat_map(|part| part.split('$').skip(1)).find_map(|rest| {
            let rest = rest.trim_start_matches('{');
            let (name, rule) = rest.split_at(
                rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(rest.len()),
            );
            let has_default = rule.trim_start_matches(':').starts_with(['-', '+']);
            (!name.is_empty() && !has_default && !self.0.contains_key(name)).then_some(name)
        })
    }

    /// Replaces `$A`, `${A}`, `${A:-default}` and similar forms, from the right: so inner ones come first.
    pub(crate) fn fill(&self, text: &str) -> String {
        let mut text = text.replace("$$", "\0");
        let mut before = text.len();
        while let Some(start) = text[..before].rfind('$').filter(|_| text.len() <= MAX_TEXT) {
            let rest = &text[start + 1..];
            let braces = rest.strip_prefix('{').and_then(|rest| Some(rest.split_once('}')?.0));
            let name = braces
                .unwrap_or(rest)
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next()
                .unwrap_or_default();
            let rule = braces.map_or("", |inside| &inside[name.len()..]);
            let value =
                self.0.get(name).filter(|value| !(value.is_empty() && rule.starts_with(':')));
            let new = match (value, rule.trim_start_matches(':').split_at_checked(1)) {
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
