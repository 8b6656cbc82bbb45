//! Chooses the topics on which the trial `payloads` publishes.
//!
//! A client that subscribes to `lamp/+/set` usually ignores the lamps that it does not know. So a
//! wildcard must be replaced with real names, or the payloads never reach the code that parses them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde_json::Value;
use twinboard_messaging::mqtt::{Filter, Topic};

/// At most this many topics get the payloads.
pub(super) const MAX_TARGETS: usize = 200;
/// At most this many topics are derived from the client's own ones for one filter.
const MAX_SUGGESTIONS: usize = 5;
/// This name stands for one that the client does not know, which it must survive, too.
const UNKNOWN_NAME: &str = "test";
/// These levels mark the topic of a state, and are not the name of a thing.
const STATE_LEVELS: [&str; 8] =
    ["state", "status", "stat", "tele", "availability", "lwt", "$state", "config"];
/// These levels mark the topic of a command.
const COMMAND_LEVELS: [&str; 4] = ["set", "cmd", "cmnd", "command"];

/// What is known of the names behind a client's wildcards.
#[derive(Default)]
pub(super) struct Clues {
    /// The topics on which it is known to take commands.
    pub commands: Vec<Topic>,
    /// The topics on which it publishes.
    pub published: Vec<Topic>,
}

#[derive(Default)]
pub(super) struct Targets {
    pub topics: Vec<Topic>,
    /// The topics that the client is not known to expect.
    pub invented: BTreeSet<Topic>,
    /// The filters with a wildcard that match no known command topic.
    pub guessed: Vec<Filter>,
    /// Whether [`MAX_TARGETS`] has left out a subscription or a known command topic.
    pub is_incomplete: bool,
}

impl Targets {
    pub(super) fn new<'a>(filters: impl Iterator<Item = &'a Filter>, clues: &Clues) -> Self {
        let filters: Vec<_> = filters.filter(|filter| can_be_reached(filter)).collect();
        let mut targets = Self { is_incomplete: filters.len() > MAX_TARGETS, ..Self::default() };
        let wildcards = filters.iter().filter(|filter| filter.levels().any(is_wildcard)).count();
        // Each filter gets one topic, and those with a wildcard share the rest.
        let share = 1 + MAX_TARGETS.saturating_sub(filters.len()) / wildcards.max(1);
        for &filter in filters.iter().take(MAX_TARGETS) {
            let known = clues.commands.iter().filter(|topic| filter.matches(topic));
            let mut topics = distinct(known.cloned());
            targets.is_incomplete |= topics.len() > share;
            if filter.levels().any(is_wildcard) {
                if topics.is_empty() {
                    targets.guessed.push(filter.clone());
                }
                topics.extend(suggestions(filter, clues));
            }
            let unknown_names = filter.levels().filter(|level| is_wildcard(level));
            topics.extend(filled(filter, unknown_names.map(|_| UNKNOWN_NAME)));
            targets.topics.extend(distinct(topics).into_iter().take(share));
        }
        targets.topics = distinct(targets.topics);
        let is_known = |topic: &Topic| {
            clues.commands.contains(topic)
                || filters.iter().any(|filter| filter.levels().eq(topic.levels()))
        };
        targets.invented =
            targets.topics.iter().filter(|topic| !is_known(topic)).cloned().collect();
        targets
    }
}

/// The topics in few words. Those that differ in one level are written together, as `a/{b, c, d}/set`.
pub(super) fn folded(mut topics: Vec<&Topic>) -> Vec<String> {
    const MIN_FOLDED: usize = 4;
    let mut parts = Vec::new();
    while let Some(&first) = topics.first() {
        let levels: Vec<_> = first.levels().collect();
        let groups = (0..levels.len()).map(|at| {
            (at, topics.iter().filter_map(|topic| name_at(topic, &levels, at)).collect::<Vec<_>>())
        });
        match groups.max_by_key(|(_, names)| names.len()) {
            Some((at, names)) if names.len() >= MIN_FOLDED => {
                let names = format!("{{{}}}", names.join(", "));
                parts.push([&levels[..at], &[&names], &levels[at + 1..]].concat().join("/"));
                topics.retain(|topic| name_at(topic, &levels, at).is_none());
            }
            _ => parts.push(topics.remove(0).to_string()),
        }
    }
    parts
}

/// The level `at` of a topic that otherwise has these levels, if it can stand in a list.
fn name_at<'a>(topic: &'a Topic, levels: &[&str], at: usize) -> Option<&'a str> {
    let own: Vec<_> = topic.levels().collect();
    let is_alike =
        own.len() == levels.len() && own[..at] == levels[..at] && own[at + 1..] == levels[at + 1..];
    own.get(at)
        .copied()
        .filter(|name| is_alike && !name.is_empty() && !name.contains([',', ' ', '{', '}']))
}

/// Whether the topic `new` is `old` with another id, by which a name in CONNECT has changed, too.
pub(super) fn has_only_new_id([old, new]: [&Topic; 2], [old_name, new_name]: [&str; 2]) -> bool {
    let is_same_change = |(old, new): (&str, &str)| {
        old == new
            || old.replace(old_name, new_name) == new
            || old_name.replace(old, new) == new_name
    };
    !old_name.is_empty()
        && old_name != new_name
        && old.levels().count() == new.levels().count()
        && old.levels().zip(new.levels()).all(is_same_change)
}

/// Only the broker publishes below `$SYS`.
pub(super) fn can_be_reached(filter: &Filter) -> bool {
    filter.levels().next() != Some("$SYS")
}

/// The command topics in a discovery message for Home Assistant.
pub(super) fn declared_commands(payload: &[u8]) -> Vec<Topic> {
    serde_json::from_slice(payload).map_or_default(|message| commands_in(&message, ""))
}

/// A topic may abbreviate its beginning or its end as `~`, which stands for `base`.
fn commands_in(message: &Value, base: &str) -> Vec<Topic> {
    let base = message["~"].as_str().unwrap_or(base);
    let mut topics = Vec::new();
    for (key, value) in message.as_object().into_iter().flatten() {
        if let Some(text) = value.as_str()
            && (key.ends_with("command_topic") || key.ends_with("cmd_t"))
        {
            topics.extend(Topic::parse(&text.replacen('~', base, 1)));
        }
        topics.extend(commands_in(value, base));
    }
    topics
}

/// The topics of a filter that the client's other topics suggest. Those that have most levels in
/// common with the filter are asked first.
fn suggestions(filter: &Filter, clues: &Clues) -> Vec<Topic> {
    let mut others: Vec<_> = clues.published.iter().chain(&clues.commands).collect();
    others.sort_by_cached_key(|topic| {
        Reverse(topic.levels().filter(|level| has_level(filter, level)).count())
    });
    let mut topics = Vec::new();
    for topic in others.into_iter().flat_map(|other| suggested_by(filter, other)) {
        if topics.len() == MAX_SUGGESTIONS {
            break;
        }
        if !topics.contains(&topic) && !clues.commands.contains(&topic) {
            topics.push(topic);
        }
    }
    topics
}

/// `lamp/desk/set` for the filter `lamp/+/set` or `lamp/#`, and the topic `lamp/desk/state`.
fn suggested_by(filter: &Filter, other: &Topic) -> Vec<Topic> {
    let is_name = |level: &&str| {
        let word = level.to_lowercase();
        !has_level(filter, level)
            && !STATE_LEVELS.contains(&&*word)
            && !COMMAND_LEVELS.contains(&&*word)
    };
    let names = || other.levels().filter(is_name);
    let mut topics = Vec::new();
    let ends_with_wildcard = filter.levels().last().is_some_and(is_wildcard);
    if ends_with_wildcard && !COMMAND_LEVELS.iter().any(|word| has_level(filter, word)) {
        topics.extend(filled(filter, names().chain(["set"])));
    }
    topics.extend(filled(filter, names()));
    // If there are more names than wildcards, their positions decide.
    if topics.is_empty() && other.levels().any(|level| has_level(filter, level)) {
        let pairs = filter.levels().zip(other.levels()).filter(|(level, _)| is_wildcard(level));
        topics.extend(filled(filter, pairs.map(|(_, name)| name).filter(is_name)));
    }
    topics
}

/// The filter with these names in place of its wildcards. None if their number does not fit.
fn filled<'a>(filter: &'a Filter, mut names: impl Iterator<Item = &'a str>) -> Option<Topic> {
    let mut levels = Vec::new();
    for level in filter.levels() {
        levels.push(if is_wildcard(level) { names.next()? } else { level });
    }
    levels.extend(names);
    Topic::parse(&levels.join("/")).ok().filter(|topic| filter.matches(topic))
}

fn is_wildcard(level: &str) -> bool {
    matches!(level, "+" | "#")
}

fn has_level(filter: &Filter, level: &str) -> bool {
    filter.levels().any(|own| own == level)
}

fn distinct(topics: impl IntoIterator<Item = Topic>) -> Vec<Topic> {
    let mut seen = BTreeSet::new();
    topics.into_iter().filter(|topic| seen.insert(topic.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(text: &str) -> Topic {
        Topic::parse(text).expect("a topic")
    }

    fn filter(text: &str) -> Filter {
        Filter::parse(text).expect("a filter")
    }

    /// The conventions include those of Zigbee2MQTT, Tasmota, Homie and mqtt-smarthome.
    #[test]
    fn the_topic_of_a_state_suggests_that_of_its_command() {
        for (subscription, state, command) in [
            ("lamp/+/set", "lamp/desk/state", "lamp/desk/set"),
            ("lamp/+/set", "lamp/desk/brightness", "lamp/desk/set"),
            ("zigbee2mqtt/#", "zigbee2mqtt/hall", "zigbee2mqtt/hall/set"),
            ("cmnd/plug/#", "stat/plug/POWER", "cmnd/plug/POWER"),
            ("homie/fan/+/+/set", "homie/fan/motor/speed", "homie/fan/motor/speed/set"),
            ("hue/set/#", "hue/status/lights/hall", "hue/set/lights/hall"),
            ("radio/command/+", "radio/volume", "radio/command/volume"),
            ("lamp/+", "lamp/state", "lamp/set"),
            ("$share/all/+/in", "door/state", "door/in"),
        ] {
            let clues = Clues { published: vec![topic(state)], ..Clues::default() };
            let targets = Targets::new([filter(subscription)].iter(), &clues);
            assert_eq!(targets.topics[0], topic(command));
            assert_eq!(targets.guessed, [filter(subscription)]);
        }
    }

    #[test]
    fn a_declared_command_topic_is_no_guess() {
        for discovery in [
            r#"{"command_topic":"pc/mute/do","state_topic":"pc/loud/do"}"#,
            r#"{"~":"pc/mute","bri_cmd_t":"~/do"}"#,
            r#"{"~":"pc","cmps":{"a":{"cmd_t":"~/mute/do"}}}"#,
        ] {
            let commands = declared_commands(discovery.as_bytes());
            let filters = ["pc/+/do", "pc/ping", "$SYS/#"].map(filter);
            let targets = Targets::new(filters.iter(), &Clues { commands, ..Clues::default() });
            assert_eq!(targets.topics, ["pc/mute/do", "pc/test/do", "pc/ping"].map(topic));
            assert_eq!(targets.guessed, []);
        }
    }

    #[test]
    fn many_commands_of_one_filter_do_not_displace_another_filter() {
        let commands = (0..2_000).map(|number| topic(&format!("a/{number}"))).collect();
        let clues = Clues { commands, ..Clues::default() };
        let targets = Targets::new(["a/+", "b"].map(filter).iter(), &clues);
        assert_eq!((targets.topics.len(), targets.topics.last()), (200, Some(&topic("b"))));
        assert!(targets.is_incomplete);
    }
}
