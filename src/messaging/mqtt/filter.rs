//! Topic filters. [MQTT 5.0, sections 4.7 and 4.8.2]

use std::sync::Arc;

use derive_more::Display;

use super::topic::{Topic, TopicError, check_text};

/// The prefix of a shared subscription's filter.
const SHARE: &str = "$share/";

/// A topic filter such as `a/+/#`, or of a shared subscription: `$share/group/a/+/#`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
#[display("{text}")]
pub struct Filter {
    text: Arc<str>,
    /// The byte index after the prefix `$share/group/`; 0 without one.
    filter_start: usize,
}

impl Filter {
    /// Parses a topic filter.
    ///
    /// # Errors
    /// The rule of section 4.7 or 4.8.2 that `text` breaks.
    pub fn parse(text: &str) -> Result<Self, TopicError> {
        check_text(text)?;
        let filter_start = match text.strip_prefix(SHARE) {
            None => 0,
            Some(rest) => SHARE.len() + group_len(rest).ok_or(TopicError::Share)? + 1,
        };
        let mut levels = text[filter_start..].split('/').peekable();
        while let Some(level) = levels.next() {
            if level.contains('#') && (level != "#" || levels.peek().is_some()) {
                return Err(TopicError::MultiLevel);
            }
            if level.contains('+') && level != "+" {
                return Err(TopicError::SingleLevel);
            }
        }
        Ok(Self { text: text.into(), filter_start })
    }

    /// The whole filter, including `$share/group/`.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The group of a shared subscription (`ShareName`).
    pub fn group(&self) -> Option<&str> {
        self.text.get(SHARE.len()..self.filter_start.checked_sub(1)?)
    }

    /// The levels, without `$share/group/`.
    pub fn levels(&self) -> impl Iterator<Item = &str> {
        self.text[self.filter_start..].split('/')
    }

    /// Whether the filter matches `topic`. A leading wildcard does not match a topic that begins
    /// with `$` [MQTT-4.7.2-1]. `a/#` also matches `a` [MQTT-4.7.1-2].
    pub fn matches(&self, topic: &Topic) -> bool {
        if topic.is_dollar() && self.text[self.filter_start..].starts_with(['+', '#']) {
            return false;
        }
        let mut names = topic.levels();
        for level in self.levels() {
            if level == "#" {
                return true;
            }
            match names.next() {
                Some(name) if level == "+" || level == name => {}
                _ => return false,
            }
        }
        names.next().is_none()
    }
}

/// The filter that matches only this topic.
impl From<&Topic> for Filter {
    fn from(topic: &Topic) -> Self {
        Self { text: topic.as_str().into(), filter_start: 0 }
    }
}

/// The length of the group at the start of `rest`. `None` if the group or its filter is invalid.
fn group_len(rest: &str) -> Option<usize> {
    let (group, filter) = rest.split_once('/')?;
    let valid = !group.is_empty() && !filter.is_empty() && !group.contains(['+', '#']);
    valid.then_some(group.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_are_parsed() {
        let check = |text: &str, expected: Result<(), TopicError>| {
            assert_eq!(Filter::parse(text).map(drop), expected, "{text:?}");
        };
        for valid in ["#", "+", "a/#", "+/a/+", "/", "a//b", "$SYS/#", "+/#"] {
            check(valid, Ok(()));
        }
        check("", Err(TopicError::Empty));
        check("a#", Err(TopicError::MultiLevel));
        check("#/a", Err(TopicError::MultiLevel));
        check("a/#/b", Err(TopicError::MultiLevel));
        check("a+", Err(TopicError::SingleLevel));
        check("a/+b/c", Err(TopicError::SingleLevel));
        check("a\0", Err(TopicError::Null));
        for bad in ["$share/", "$share/g", "$share//a", "$share/g/", "$share/+/a", "$share/g#/a"] {
            check(bad, Err(TopicError::Share));
        }
        check("$share/g/a#", Err(TopicError::MultiLevel));
        check("$share", Ok(()));
    }

    #[test]
    fn shared_subscriptions() {
        let shared = Filter::parse("$share/g/+/b").expect("a filter");
        assert_eq!(shared.group(), Some("g"));
        assert_eq!(shared.levels().collect::<Vec<_>>(), ["+", "b"]);
        assert!(shared.matches(&Topic::parse("a/b").expect("a topic")));
        assert!(!shared.matches(&Topic::parse("$SYS/b").expect("a topic")));
        assert_eq!(Filter::parse("$share").expect("a filter").group(), None);
        assert_eq!(Filter::parse("a/b").expect("a filter").group(), None);
    }

    #[test]
    fn filters_match_topics() {
        let check = |filter: &str, topic: &str, expected: bool| {
            let filter = Filter::parse(filter);
            let topic = Topic::parse(topic);
            let filter = filter.expect("a filter");
            let topic = topic.expect("a topic");
            assert_eq!(filter.matches(&topic), expected, "{filter} on {topic}");
        };
        check("a/b", "a/b", true);
        check("a/b", "a/B", false);
        check("a/b", "a", false);
        check("a", "a/b", false);
        check("a/#", "a", true);
        check("a/#", "a/b/c", true);
        check("a/#", "ab", false);
        check("#", "a/b", true);
        check("#", "/", true);
        check("+", "a", true);
        check("+", "/a", false);
        check("+/+", "/a", true);
        check("/+", "/a", true);
        check("a/+/c", "a//c", true);
        check("a/+", "a", false);
        check("a/+", "a/", true);
        check("#", "$SYS/x", false);
        check("+/x", "$SYS/x", false);
        check("$SYS/#", "$SYS/x", true);
        check("$SYS/+", "$SYS/x", true);
        check("+/+/#", "a/b", true);
    }
}
