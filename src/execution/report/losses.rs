//! Formats the table "What a failure loses" for a terminal.
//!
//! `lint/losses.rs` has simulated each failure, such as a killed broker or a cut bridge. A row
//! shows what became of the retained, the queued and the in-flight messages. Its cause and fix
//! follow below it.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::experiment::{Failure, Outcome, QUEUED};
use twinboard_configuration::lint::System;
use twinboard_configuration::lint::losses::{Advice, Losses, Row};
use twinboard_messaging::broker::MosquittoVersion;
use twinboard_messaging::text::{joined, listed, table, visible};

/// In a longer table, rows with the same failure and outcome become one.
const MAX_ROWS: usize = 16;
/// A merged row names at most this many brokers or bridges, and counts all.
const MAX_NAMES: usize = 2;

/// A sentence for each amount that a crash can lose, and for each limit of a bridge's queue.
pub fn trade_offs(losses: &Losses<'_>) -> String {
    // A broker that loses all its data has that row in the table.
    let faults = losses.faults().filter(|row| matches!(row.failure, Failure::NewContainer(_)));
    let without_volume: BTreeSet<_> = faults.map(|row| &row.broker).collect();
    let crashes = losses
        .rows
        .iter()
        .filter(|row| !without_volume.contains(&row.broker))
        .filter_map(|row| Some((row.broker.clone(), losses.crash_loss(row)?)));
    let cuts = losses.rows.iter().filter(|row| matches!(row.failure, Failure::Cut(_)));
    sentences(crashes, |names, loss| format!("A crash of {names} loses {loss}."))
        + &queue_limits(losses, cuts)
}

/// A sentence for each limit up to which these rows keep their queues.
pub fn queue_limits<'a>(losses: &Losses<'_>, rows: impl Iterator<Item = &'a Row>) -> String {
    let limits = rows.flat_map(|row| losses.queue_limits(row));
    sentences(limits, |names, limit| format!("A queue at {names} keeps only {limit}."))
}

/// A line for each fact, with all brokers for which it holds. `facts` are pairs of a broker and a fact.
fn sentences(
    facts: impl Iterator<Item = (String, String)>,
    sentence: fn(&str, &str) -> String,
) -> String {
    let mut brokers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (broker, fact) in facts {
        brokers.entry(fact).or_default().insert(format!("`{broker}`"));
    }
    let lines = brokers.iter().map(|(fact, names)| sentence(&listed(names, MAX_NAMES + 1), fact));
    lines.map(|line| visible(line) + "\n").collect()
}

/// The table of these rows, each with its advice below it; empty if there are none.
pub fn text(losses: &Losses<'_>, shown: &[&Row], advice: impl Fn(&Row) -> Vec<Advice>) -> String {
    let groups = groups(shown);
    if groups.is_empty() {
        return String::new();
    }
    // Bridges of different brokers can have the same name. Then the broker is named, too.
    let mut owners: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for row in &losses.rows {
        owners.entry((row.failure.noun(), row.failure.part())).or_default().insert(&row.broker);
    }
    let name = |row: &&Row| match &owners[&(row.failure.noun(), row.failure.part())] {
        brokers if brokers.len() > 1 => format!("`{}` of `{}`", row.failure.part(), row.broker),
        _ => format!("`{}`", row.failure.part()),
    };
    let mut rows = vec![["failure", "retained", "queued", "in flight"].map(str::to_owned).to_vec()];
    for group in &groups {
        let title = title(group, group.iter().map(name));
        rows.push([visible(title)].into_iter().chain(cells(group[0].outcome)).collect());
    }
    let mut lines = table(&rows).into_iter();
    let mut text = format!("What a failure loses, simulated as {}:\n", simulated_as(losses.system));
    if let Some(header) = lines.next() {
        text += &format!("  {header}\n");
    }
    let mut previous_advice = Vec::new();
    for (line, group) in lines.zip(&groups) {
        text += &format!("  {line}\n");
        let each = if group.len() > 1 { format!(" at {}", name(&group[0])) } else { String::new() };
        let mut advice_lines = Vec::new();
        for Advice { cause, remedy, .. } in advice(group[0]) {
            advice_lines.push(cause);
            if let Some(remedy) = remedy {
                advice_lines.push(format!("fix{each}: {remedy}"));
            }
        }
        for words in advice_lines.iter().filter(|words| !previous_advice.contains(*words)) {
            text += &format!("      {}\n", visible(words));
        }
        previous_advice = advice_lines;
    }
    text
}

/// The first cell of a group's row: what fails, and how. `names` are its brokers or bridges.
fn title(group: &[&Row], names: impl Iterator<Item = String>) -> String {
    let Row { failure, rules, .. } = group[0];
    let rules = rules.as_ref().map_or_default(|rules| format!(" (rules: {rules})"));
    let noun = failure.noun();
    let subject = if group.len() > MAX_NAMES {
        let first_names = names.take(MAX_NAMES).collect::<Vec<_>>().join(", ");
        format!("one of {} {noun}s ({first_names}, …)", group.len())
    } else {
        format!("{noun} {}", joined(names, "or"))
    };
    format!("{subject} {}{rules}", failure.predicate())
}

/// Groups the rows that are shown as one. In a short table, each row is a group by itself.
fn groups<'a>(rows: &[&'a Row]) -> Vec<Vec<&'a Row>> {
    let mut groups: Vec<Vec<&Row>> = Vec::new();
    for row in rows {
        let kind = |row: &Row| (row.failure.predicate(), row.outcome, row.rules.clone());
        match groups.iter_mut().find(|group| rows.len() > MAX_ROWS && kind(group[0]) == kind(row)) {
            Some(group) => group.push(row),
            None => groups.push(vec![row]),
        }
    }
    groups
}

fn cells(outcome: Option<Outcome>) -> [String; 3] {
    let none = || "-".to_owned();
    let Some(Outcome { lost, retained, in_flight, .. }) = outcome else {
        return [none(), "forwards nothing".to_owned(), none()];
    };
    [
        retained.map_or_else(none, |retained| retained.to_string()),
        if lost == 0 { "kept".to_owned() } else { format!("{lost} of {QUEUED} lost") },
        in_flight.map_or_else(none, |in_flight| in_flight.to_string()),
    ]
}

/// The kinds of brokers that stand for those of a system: "mosquitto 2.1".
fn simulated_as(system: &System) -> String {
    let simulated = system.nodes.iter().filter(|node| node.conf.deployment.other_broker.is_none());
    let kinds = simulated.map(|node| match &node.conf.settings.limits {
        limits if !limits.like_mosquitto => "Twinboard's broker",
        limits if limits.mosquitto_version == MosquittoVersion::V2_0 => "mosquitto 2.0.21",
        _ => "mosquitto 2.1",
    });
    joined(kinds.collect::<BTreeSet<_>>(), "and")
}
