//! Shows the settings of the selected bridge: its rules with their prefixes, and its session.
//! [`show`] turns the user's input into a [`Change`]. [`apply`] makes that change in the config
//! file, also for the switches on the map.

use egui::{Label, Sense, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{BridgeName, HostName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::HostView;
use twinboard_messaging::mqtt::{BridgeRule, BridgeRules, Direction, Filter, QoS};

use super::Files;
use super::Suggestion;
use super::board::field;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::tokens::space;
use crate::gui::style::{text, theme};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls::begin_form;
use crate::gui::widgets::rule_switch::{self, Switch};

/// The widths of the field of a topic and of a prefix, in points.
const TOPIC_WIDTH: f32 = 150.0;
const PREFIX_WIDTH: f32 = 84.0;
/// The estimated width of a letter, as a part of the font's size.
const LETTER_WIDTH: f32 = 0.6;

/// What the user has changed. Rules are named by their index.
pub(super) enum Change {
    Switch(usize, Switch),
    /// The pattern, the local prefix and the remote prefix.
    Texts(usize, [String; 3]),
    Add(String, Direction),
    Remove(usize),
    CleanSession(bool),
    Delete,
}

/// Shows the form of a bridge that the system has.
///
/// # Errors
/// Why a change is not possible.
pub(crate) fn show(
    ui: &mut Ui,
    snapshot: &Snapshot,
    name: &BridgeName,
    files: &mut Files,
    outbox: &Outbox,
) -> Result<(), String> {
    let Some((here, bridge)) = snapshot.bridge(name) else { return Ok(()) };
    let (node, index) = snapshot.system.bridge_index(name)?;
    let Some(broker) = snapshot.system.node(node).as_broker() else { return Ok(()) };
    let settings = &broker.settings.bridges[index];
    let remote = snapshot.hosts.iter().find(|host| Some(&host.name) == bridge.remote.as_ref());
    let ends = [&*here.title, remote.map_or("the remote broker", |host| &host.title)];
    begin_form(ui);
    let mut change = None;
    let mut is_persistent = !settings.cleansession;
    let hint =
        "With `cleansession true`, no broker queues messages for the bridge while it is offline";
    if ui.checkbox(&mut is_persistent, "Persistent session").on_hover_text(hint).changed() {
        change = Some(Change::CleanSession(!is_persistent));
    }
    ui.add(
        Label::new(theme::bold(format!("Rules in {}'s {}", here.title, broker.conf.file_name())))
            .wrap(),
    );
    for (index, rule) in settings.rules.iter().enumerate() {
        let can_remove = settings.rules.len() > 1;
        let shown = ui.push_id(index, |ui| show_rule(ui, index, rule, ends, can_remove));
        if shown.inner.is_some() {
            change = shown.inner;
        }
        ui.separator();
    }
    ui.horizontal_wrapped(|ui| {
        let topic = typed(ui, "", TOPIC_WIDTH, "Another topic", "Topic of a new rule");
        if let Some(topic) = topic
            && !topic.is_empty()
        {
            change = Some(Change::Add(topic, Direction::Out));
        }
        for (direction, source) in
            [(Direction::Out, Some(&here.name)), (Direction::In, bridge.remote.as_ref())]
        {
            for topic in missing_topics(snapshot, source, &settings.rules, direction) {
                let text = format!("{topic} {direction}");
                if Button::new(&text)
                    .icon(Icon::Plus)
                    .named(format!("Add the rule {text}"))
                    .clicked(ui)
                {
                    change = Some(Change::Add(topic, direction));
                }
            }
        }
    });
    if Button::new("Delete bridge").icon(Icon::Trash2).named(format!("Delete {name}")).clicked(ui) {
        change = Some(Change::Delete);
    }
    change.map_or(Ok(()), |change| apply(change, name.as_str(), files, outbox))
}

/// Makes a change in the file of a bridge, and runs the system with it.
///
/// The rules are read from the file: the running system may not have the change before this one yet.
pub(super) fn apply(
    change: Change,
    bridge: &str,
    files: &mut Files,
    outbox: &Outbox,
) -> Result<(), String> {
    let rules = files.source.folder.rules_of(bridge)?;
    let rule = |index: usize| {
        rules.get(index).ok_or_else(|| format!("the file of {bridge} no longer has this rule"))
    };
    let new_rule = |[pattern, local, remote]: [&str; 3], direction, qos| {
        BridgeRule::new(pattern, direction, qos, local, remote).map_err(|why| why.to_string())
    };
    // A change of the rules replaces `old` by `new`. Without `old` it adds, and without `new` it
    // removes.
    let (old, new) = match change {
        Change::Delete => {
            return files.change(&format!("Deleted the bridge {bridge}"), outbox, |folder| {
                folder.remove_bridge(bridge)
            });
        }
        Change::CleanSession(is_clean) => {
            let what = format!("Set \"cleansession {is_clean}\"");
            return files
                .change(&what, outbox, |folder| folder.set_clean_session(bridge, is_clean));
        }
        Change::Switch(index, switch) => (Some(rule(index)?), Some(switch.apply(rule(index)?)?)),
        Change::Texts(index, texts) => {
            let old = rule(index)?;
            (
                Some(old),
                Some(new_rule(texts.each_ref().map(String::as_str), old.direction(), old.qos())?),
            )
        }
        Change::Add(pattern, direction) => {
            (None, Some(new_rule([&pattern, "", ""], direction, QoS::ExactlyOnce)?))
        }
        Change::Remove(index) => (Some(rule(index)?), None),
    };
    let what = match (old, &new) {
        (Some(_), Some(new)) => format!("Changed the rule to \"{new}\""),
        (None, Some(new)) => format!("Added the rule \"{new}\""),
        (Some(old), None) => format!("Removed the rule \"{old}\""),
        (None, None) => return Ok(()),
    };
    files.change(&what, outbox, |folder| folder.change_rule(bridge, old, new.as_ref()))?;
    let is_both = |rule: &BridgeRule| rule.direction() == Direction::Both;
    if let Some(new) = &new
        && is_both(new)
        && !old.is_some_and(is_both)
    {
        files.suggest(Suggestion::of_rule(&*files.system()?, bridge, new));
    }
    files.name_last(short_name(old, new.as_ref()));
    Ok(())
}

/// The change from the rule `old` to `new` in a word or two, for the button *Undo*.
fn short_name(old: Option<&BridgeRule>, new: Option<&BridgeRule>) -> String {
    match (old, new) {
        (Some(old), Some(new)) if old.qos() != new.qos() => new.qos().to_string(),
        (Some(old), Some(new)) if old.direction() != new.direction() => {
            format!("\"{}\"", new.direction())
        }
        (Some(old), Some(new)) if old.pattern() != new.pattern() => "Topic".to_owned(),
        (Some(_), Some(_)) => "Prefix".to_owned(),
        (None, _) => "New rule".to_owned(),
        (_, None) => "Removed rule".to_owned(),
    }
}

/// Shows the fields of the rule with this index. `ends` are the names of the local and the remote broker.
fn show_rule(
    ui: &mut Ui,
    index: usize,
    rule: &BridgeRule,
    ends: [&str; 2],
    can_remove: bool,
) -> Option<Change> {
    let sizes = theme::sizes(ui);
    let name = rule.pattern();
    let old = [name, rule.local_prefix(), rule.remote_prefix()].map(str::to_owned);
    let mut texts = old.clone();
    let mut change = None;
    ui.horizontal_wrapped(|ui| {
        if let Some(pattern) =
            typed(ui, name, TOPIC_WIDTH, "Topic", &format!("Topic of the rule for {name}"))
        {
            texts[0] = pattern;
        }
        let (rect, response) =
            ui.allocate_exact_size(vec2(rule_switch::width(sizes), sizes.control), Sense::hover());
        let switch =
            rule_switch::show(ui, response.id.with("switch"), rect, sizes, rule, ends, name);
        change = switch.map(|switch| Change::Switch(index, switch));
        let remove =
            Button::symbol(Icon::Trash2, format!("Remove the rule for {name}")).enabled(can_remove);
        if remove.hint(if can_remove { "" } else { "A bridge needs at least one rule" }).clicked(ui)
        {
            change = Some(Change::Remove(index));
        }
    });
    // `at` is the index in `texts`: 1 for the local prefix, and 2 for the remote one.
    let mut show_prefix = |ui: &mut Ui, at: usize| {
        let label = format!("Prefix at {}", ends[at - 1]);
        ui.label(&label);
        if let Some(prefix) =
            typed(ui, &old[at], PREFIX_WIDTH, "none", &format!("{label} for {name}"))
        {
            // A prefix is nearly always meant as a level of its own. The *Files* tab takes any other one.
            let needs_slash = !prefix.is_empty()
                && !prefix.ends_with('/')
                && !name.is_empty()
                && !name.starts_with('/');
            texts[at] = if needs_slash { prefix + "/" } else { prefix };
        }
    };
    let label_letters = ends.concat().len() + 2 * "Prefix at ".len();
    // The two prefixes share a row if there is room for both.
    let is_wide = ui.available_width()
        > 2.0 * (PREFIX_WIDTH + space::XL) + sizes.text * LETTER_WIDTH * text::times(label_letters);
    for row in [1, 2].chunks(if is_wide { 2 } else { 1 }) {
        ui.horizontal_wrapped(|ui| row.iter().for_each(|at| show_prefix(ui, *at)));
    }
    if change.is_none() && texts != old {
        return Some(Change::Texts(index, texts));
    }
    change
}

/// A field with the text `old`. Returns the new text when the user has left the field.
pub(super) fn typed(ui: &mut Ui, old: &str, width: f32, hint: &str, label: &str) -> Option<String> {
    let id = ui.scope_id().with((label, old));
    let mut text = ui.data_mut(|data| data.remove_temp(id)).unwrap_or_else(|| old.to_owned());
    if field(ui, &mut text, width, hint, label) {
        return Some(text.trim().to_owned());
    }
    ui.data_mut(|data| data.insert_temp(id, text));
    None
}

/// The topics for which the form offers a new rule: those that the programs of `host` publish and that no rule forwards
/// in this direction, and last `#`.
fn missing_topics(
    snapshot: &Snapshot,
    host: Option<&HostName>,
    rules: &BridgeRules,
    direction: Direction,
) -> Vec<String> {
    let programs = snapshot.hosts.iter().filter(|board| Some(&board.name) == host);
    let programs = programs.flat_map(HostView::programs).filter(|program| program.uses_own_broker);
    let topics =
        programs.flat_map(|program| &program.setup.facts.publishes).map(|(topic, _)| topic);
    let missing = topics.filter(|topic| rules.forward(direction, topic).is_none());
    let mut topics: Vec<_> = missing.map(|topic| Filter::from(topic).to_string()).collect();
    topics.sort_unstable();
    topics.dedup();
    if !rules.iter().any(|rule| rule.goes(direction) && rule.pattern() == "#") {
        topics.push("#".to_owned());
    }
    topics
}
