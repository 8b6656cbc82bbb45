//! Finds loops across bridges, and proposes the rules or bridges to remove.
//!
//! A *round* is the [`Hop`]s that take a message once around a loop. Many messages run into the
//! same loop, so this check picks one example for each set of bridges.

use std::collections::{BTreeMap, BTreeSet};

use crate::lint::fix::Change;
use crate::lint::fix::spare_bridges::removals;
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "loop",
    about: "bridges that bring a message back to a broker",
    why: "A message circulates forever if it comes back with a topic that is sent out again, and \
          every subscriber on the way gets a copy in each round. One message is enough to keep \
          brokers and network busy until a bridge is removed.\n\
          \n\
          `try_private` and MQTT 5's no-local only stop the direct echo: a message does not go \
          back over the bridge that brought it. Three brokers in a triangle, two bridges between \
          the same brokers, or a bridge from each side are still loops, because a message \
          that came over one bridge leaves over another. Brokers of Twinboard can share all messages \
          without a loop: see the option `peer`.\n\
          \n\
          If the rules change prefixes, the topic may get one more prefix in each round. The loop \
          ends when the topic has more than 200 levels or 65,535 bytes, long after it has filled \
          every broker with unwanted retained topics.\n\
          \n\
          Test messages go through the rules with their prefixes: a triangle is not \
          reported if no topic passes all three bridges. Each rule is tested with example topics, \
          such as `sensors/x` for `sensors/#`.",
    find,
};

/// An example of a loop.
struct Loop<'a> {
    round: Vec<&'a Hop>,
    /// Whether other messages go around the same bridges in the opposite direction.
    both_ways: bool,
}

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    report_loops(system, &walks, &links, found);
    if !walks.is_complete
        && let Some(node) = system.nodes.first()
    {
        let what = format!(
            "there are too many paths between the brokers: only {} messages were simulated, so some loops may be \
             missing here",
            walks.all.len()
        );
        found.add(
            Severity::Note,
            (node.conf.beginning().0, None),
            what,
            "check fewer files at a time",
        );
    }
}

fn report_loops(system: &System, walks: &Walks, links: &[Link<'_>], found: &mut Findings) {
    let mut loops = Vec::from_iter(loops_by_bridges(walks));
    if loops.is_empty() {
        return;
    }
    loops.sort_by_key(|(_, example)| example.round.len());
    let rules_to_try = if loops.len() == 1 { 3 } else { 1 };
    let rounds = loops.iter().flat_map(|(_, example)| example.round.iter().copied());
    let for_all_loops = removals(system, walks, links, rounds);
    let mut reported = BTreeSet::new();
    for (bridges, Loop { round, both_ways }) in loops {
        // A mesh has many more loops than bridges, so each finding must name a new bridge.
        if bridges.is_subset(&reported) {
            continue;
        }
        reported.extend(bridges);
        report(found, &walks.names, links, &round, both_ways);
        // Such a bridge has a wrong address, and no simulation can tell the right one.
        if leads_to_itself(&round) {
            continue;
        }
        for hop in round.iter().rev().take(rules_to_try) {
            let link = &links[hop.link];
            found.propose([if both_ways {
                Change::Rule { link: hop.link, rule: hop.rule, new: None }
            } else {
                Change::without(link, hop.rule, hop.direction)
            }]);
        }
        for changes in &for_all_loops {
            found.propose(changes.iter().cloned());
        }
    }
}

/// The best example of a loop for each set of bridges.
fn loops_by_bridges(walks: &Walks) -> BTreeMap<BTreeSet<usize>, Loop<'_>> {
    let mut loops = BTreeMap::new();
    let (examples, of_programs): (Vec<_>, Vec<_>) =
        walks.all.iter().partition(|walk| walk.client.is_none());
    for walk in examples.into_iter().chain(of_programs) {
        for round in &walk.loops {
            let mut round: Vec<_> = round.iter().map(|index| &walk.hops[*index]).collect();
            // A round that brings back the same topic can begin at any of its hops.
            while round[0].sent_topic == round[round.len() - 1].topic
                && !ends_with_last_rule(&round)
            {
                round.rotate_left(1);
            }
            let best = loops
                .entry(round.iter().map(|hop| hop.link).collect())
                .or_insert_with(|| Loop { round: round.clone(), both_ways: false });
            best.both_ways |= round.iter().all(|hop| {
                best.round
                    .iter()
                    .all(|other| (other.link, other.direction) != (hop.link, hop.direction))
            });
            if !ends_with_last_rule(&best.round) && ends_with_last_rule(&round) {
                best.round = round;
            }
        }
    }
    loops
}

/// Whether a round ends with that of its rules which is the last in the files. The finding says
/// that this rule closes the loop.
fn ends_with_last_rule(round: &[&Hop]) -> bool {
    let place = |hop: &&Hop| (hop.link, hop.rule);
    round.last().map(place) == round.iter().map(place).max()
}

fn report(
    found: &mut Findings,
    names: &[String],
    links: &[Link<'_>],
    round: &[&Hop],
    both_ways: bool,
) {
    let first = round[0];
    let last = round[round.len() - 1];
    let mut path = names[first.from].clone();
    for hop in round {
        let name = &links[hop.link].settings.name;
        let (file, line) = links[hop.link].rule_at(hop.rule);
        path += &format!(" -> {} ({file}:{line}, bridge {name}, {})", names[hop.to], hop.direction);
    }
    let topic = &first.sent_topic;
    let returned = &last.topic;
    let what = if topic == returned {
        "circulates forever".to_owned()
    } else {
        format!(
            "comes back as `{returned}`, and its topic gets longer in each round until the topic is too long"
        )
    };
    let other_way =
        if both_ways { "; messages also circulate in the opposite direction" } else { "" };
    let what = format!(
        "a message on a topic such as `{topic}` {what}: {path}. The rule in this line closes the \
         loop{other_way}"
    );
    let fix = match (leads_to_itself(round), links[last.link].conf.container()) {
        (true, Some(_)) => {
            "the bridge connects to its own broker, because `localhost` in a container is that container: write the \
             name of the other service in `address`"
        }
        (true, None) => "the bridge connects to its own broker: correct its `address`",
        (false, _) => {
            "use a different prefix for the topics of each broker, and forward each only away from its broker"
        }
    };
    found.add(Severity::Error, links[last.link].rule_at(last.rule), what, fix);
}

fn leads_to_itself(round: &[&Hop]) -> bool {
    round.iter().all(|hop| hop.from == hop.to)
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::{found, system};

    /// Checks one broker for each text: `a` on port 1, `b` on port 2, and so on.
    fn check(texts: &[&str], expected: &[&str]) {
        let names = ["a.conf", "b.conf", "c.conf", "d.conf"];
        let text =
            |(index, text): (usize, &&str)| format!("listener {} localhost\n{text}", index + 1);
        let texts: Vec<_> = texts.iter().enumerate().map(text).collect();
        let files: Vec<_> =
            names.iter().zip(&texts).map(|(name, text)| (*name, text.as_str())).collect();
        assert_eq!(found(&CHECK, &system(&files)), expected, "\n{}", texts.join("\n"));
    }

    fn bridge(name: &str, port: u8, rules: &str) -> String {
        format!("connection {name}\naddress localhost:{port}\n{rules}\n")
    }

    #[test]
    fn a_triangle() {
        let rule = "topic # both 2";
        let ab = bridge("ab", 2, rule);
        let bc = bridge("bc", 3, rule);
        let ca = bridge("ca", 1, rule);
        check(
            &[&ab, &bc, &ca],
            &[
                "c.conf:4 error: a message on a topic such as `x` circulates forever: a -> b (a.conf:4, bridge ab, out) -> c (b.conf:4, bridge bc, \
                 out) -> a (c.conf:4, bridge ca, out). The rule in this line closes the loop; messages also \
                 circulate in the opposite direction",
            ],
        );
        // Every topic goes in one direction only.
        let out = |name, port| bridge(name, port, "topic # out 2");
        check(
            &[&out("ab", 2), &out("bc", 3), &out("ca", 1)],
            &[
                "c.conf:4 error: a message on a topic such as `x` circulates forever: a -> b (a.conf:4, bridge ab, out) -> c \
               (b.conf:4, bridge bc, out) -> a (c.conf:4, bridge ca, out). The rule in this line closes the loop",
            ],
        );
        check(&[&out("ab", 2), &out("bc", 3), &bridge("ca", 1, "topic # in 2")], &[]);
        // A chain has no loop.
        check(&[&ab, &bc, ""], &[]);
    }

    #[test]
    fn a_triangle_without_a_loop() {
        let out = |name, port, pattern: &str| bridge(name, port, &format!("topic {pattern} out 2"));
        let ab = out("ab", 2, "a/#");
        let bc = out("bc", 3, "+/b");
        check(&[&ab, &bc, &out("ca", 1, "+/c")], &[]);
        check(&[&ab, &bc, &out("ca", 1, "b/+")], &[]);
        check(
            &[&ab, &bc, &out("ca", 1, "a/+")],
            &[
                "c.conf:4 error: a message on a topic such as `a/b` circulates forever: a -> b (a.conf:4, bridge ab, out) -> c \
               (b.conf:4, bridge bc, out) -> a (c.conf:4, bridge ca, out). The rule in this line closes the loop",
            ],
        );
    }

    #[test]
    fn two_brokers() {
        let rule = "topic t/# both 1";
        let out = bridge("one", 2, rule);
        let back = bridge("two", 1, rule);
        check(&[&out, ""], &[]);
        let message = "a message on a topic such as `t/x` circulates forever: a -> b (a.conf:4, bridge one, out) -> a (";
        check(
            &[&out, &back],
            &[&format!(
                "b.conf:4 error: {message}b.conf:4, bridge two, out). The rule in this line closes the loop; \
                 messages also circulate in the opposite direction"
            )],
        );
        let twice = format!("{out}{}", bridge("more", 2, rule));
        check(
            &[&twice, ""],
            &[&format!(
                "a.conf:7 error: {message}a.conf:7, bridge more, in). The rule in this line closes the loop; \
                 messages also circulate in the opposite direction"
            )],
        );
        // One bridge sends the topic, the other brings it back.
        let both =
            format!("{}{}", bridge("one", 2, "topic a out 1"), bridge("two", 2, "topic + in 1"));
        check(
            &[&both, ""],
            &[
                "a.conf:7 error: a message on a topic such as `a` circulates forever: a -> b (a.conf:4, bridge one, out) -> a \
               (a.conf:7, bridge two, in). The rule in this line closes the loop",
            ],
        );
        // An echo comes back once, and is not sent again.
        check(&[&bridge("one", 2, "topic # both 2\ntry_private false"), ""], &[]);
    }

    #[test]
    fn a_bridge_to_its_own_broker() {
        check(
            &[&bridge("me", 1, "topic # out 0")],
            &[
                "a.conf:4 error: a message on a topic such as `x` circulates forever: a -> a (a.conf:4, bridge me, out). The rule in this line \
                 closes the loop",
            ],
        );
        check(&[&bridge("me", 1, "topic a/# out 0 \"\" b/")], &[]);
    }

    #[test]
    fn rules_that_change_topics() {
        let there = bridge("there", 2, "topic # out 0 \"\" a/");
        let same = "topic # out 0 a/ \"\"";
        let other = "topic # out 0 b/ \"\"";
        let message = "circulates forever: a -> b (a.conf:4, bridge there, out) -> a (b.conf:4, \
                       bridge back, out). The rule in this line closes the loop";
        check(
            &[&there, &bridge("back", 1, same)],
            &[&format!("b.conf:4 error: a message on a topic such as `x` {message}")],
        );
        check(&[&there, &bridge("back", 1, other)], &[]);
        // The topic gets one more prefix in each round.
        check(
            &[&there, &bridge("back", 1, "topic # out 0")],
            &[
                "b.conf:4 error: a message on a topic such as `x` comes back as `a/x`, and its topic gets longer in each round until \
               the topic is too long: a -> b (a.conf:4, bridge there, out) -> a \
               (b.conf:4, bridge back, out). The rule in this line closes the loop",
            ],
        );
        // The longer topic does not match the first rule.
        let narrow = bridge("there", 2, "topic + out 0 \"\" a/");
        check(&[&narrow, &bridge("back", 1, "topic # out 0")], &[]);
        // The topic loses a prefix in each round, so the loop ends.
        let shorter = |pattern| bridge("there", 2, &format!("topic {pattern} out 0 a/ \"\""));
        check(&[&shorter("+/#"), &bridge("back", 1, "topic # out 0")], &[]);
        // `a` matches `a/#`, and has no prefix to lose.
        check(
            &[&shorter("#"), &bridge("back", 1, "topic # out 0")],
            &[&format!("b.conf:4 error: a message on a topic such as `a` {message}")],
        );
        // The topic is the same again after two rounds.
        let swap = bridge("swap", 1, "topic # out 0 a/ b/\ntopic # out 0 b/ a/");
        check(
            &[&bridge("there", 2, "topic # out 0"), &swap],
            &[
                "b.conf:5 error: a message on a topic such as `a/x` circulates forever: a -> b (a.conf:4, bridge there, \
               out) -> a (b.conf:4, bridge swap, out) -> b (a.conf:4, bridge there, out) -> \
               a (b.conf:5, bridge swap, out). The rule in this line closes the loop",
            ],
        );
    }

    #[test]
    fn the_first_in_rule_changes_the_topic() {
        // The filters alone look like a loop, but the earlier rule gives the message another topic.
        let out = bridge("out", 2, "topic a/x out 0");
        let back = "topic + in 0 b/ a/\ntopic # in 0";
        check(&[&format!("{out}{}", bridge("in", 2, back)), ""], &[]);
        let wider = bridge("out", 2, "topic a/# out 0");
        check(
            &[&format!("{wider}{}", bridge("in", 2, back)), ""],
            &[
                "a.conf:8 error: a message on a topic such as `a/x/x` circulates forever: a -> b (a.conf:4, bridge out, \
               out) -> a (a.conf:8, bridge in, in). The rule in this line closes the loop",
            ],
        );
    }
}
