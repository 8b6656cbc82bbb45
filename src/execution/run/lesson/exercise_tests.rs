//! Tries right and wrong solutions of the built-in exercises, as *Try it* does. Each right one must
//! be accepted, and each wrong one rejected with one sentence that says what is missing.

use twinboard_configuration::conf::builtin::LESSONS;

use super::*;
use crate::run::loaded_lesson::play;
use crate::run::slices::finish;
use crate::run::story::Story;

/// Each solution is a text in place of the `new` text of the lesson's own solution.
struct Exercise {
    lesson: &'static str,
    right: &'static [&'static str],
    /// Each wrong solution has the end of the sentence that must reject it.
    wrong: &'static [(&'static str, &'static str)],
}

/// All exercises, in the order of the lessons.
const EXERCISES: [Exercise; 16] = [
    Exercise {
        lesson: "first-message",
        right: &["topics = ['window', 'door']", "topics = ['+']", "topics = ['#']"],
        wrong: &[
            ("topics = ['window']", r#"Ben has not received "open" on door"#),
            ("topics = ['door window']", r#"Ben has not received "shut" on window"#),
            ("topics = ['door', 'Window']", r#"Ben has not received "shut" on window"#),
        ],
    },
    Exercise {
        lesson: "topics",
        right: &["house/+", "+/kitchen"],
        wrong: &[
            ("House/+", r#"Carla has not received "21" on house/kitchen/temperature"#),
            ("/house/kitchen", r#"Carla has not received "21" on house/kitchen/temperature"#),
            ("+", r#"Carla has not received "21" on house/kitchen/temperature"#),
        ],
    },
    Exercise {
        lesson: "last-will",
        right: &["payload = 'gone', retain = true }, qos = 0"],
        wrong: &[
            (
                "payload = 'gone' }, topics = ['pump/state']",
                r#"Late has not received "gone" on pump/state"#,
            ),
            ("payload = 'gone' }, qos = 1", r#"Late has not received "gone" on pump/state"#),
        ],
    },
    Exercise {
        lesson: "last-will",
        right: &[
            "mosquitto_sub --will-payload stuck --will-topic pump/state -t pump/+ -q 1",
            "mosquitto_sub -t pump/set --will-topic pump/state --will-payload stuck --will-retain",
        ],
        wrong: &[
            (
                "mosquitto_sub -t other --will-topic pump/state --will-payload stuck",
                r#"mosquitto_sub 1 has not received "off" on pump/set"#,
            ),
            (
                "mosquitto_sub -t pump/set --will-topic pump/set --will-payload stuck",
                r#"Watcher has not received "stuck" on pump/state"#,
            ),
            ("mosquitto_sub -t pump/set", r#"Watcher has not received "stuck" on pump/state"#),
        ],
    },
    Exercise {
        lesson: "lower-qos",
        right: &["name = 'anna', kind = 'tally', topic = 'careful', qos = 2"],
        wrong: &[
            (
                "name = 'anna', kind = 'tally', topic = 'careful', qos = 1, clean_session = true",
                "Anna has missed 10 messages",
            ),
            (
                "name = 'anna', kind = 'tally', topic = 'fast', qos = 1",
                "Anna has received no message",
            ),
        ],
    },
    // In mosquitto.conf(5), 0 means no limit, and the default is 1000.
    Exercise {
        lesson: "who-remembers",
        right: &[
            "max_queued_messages 50",
            "max_queued_messages 0",
            "",
            "max_queued_messages 20\nmax_queued_messages 50",
        ],
        wrong: &[
            ("max_queued_messages 1", "Persistent has missed 49 messages"),
            ("max_queued_messages 49", "Persistent has missed 1 message"),
        ],
    },
    Exercise {
        lesson: "same-id",
        right: &[
            "name = 'second'\nkind = 'sensors'\nclient_id = 'Sensor'",
            "name = 'second'\nkind = 'sensors'\nclient_id = 'first'",
        ],
        wrong: &[
            (
                "name = 'second'\nkind = 'sensors'\nclient_id = 'sensor'\nforgets = true",
                " is not connected",
            ),
            (
                "name = 'second'\nkind = 'sensors'\nclient_id = 'sensor'\nclean_session = true",
                " is not connected",
            ),
        ],
    },
    Exercise {
        lesson: "passwords",
        right: &["allow_anonymous true # for guests"],
        wrong: &[("", "Ben is not connected"), ("# allow_anonymous true", "Ben is not connected")],
    },
    Exercise {
        lesson: "whose-in",
        right: &[
            "# both",
            "sensors/# out 2\ntopic sensors/# in",
            "sensors/window out 2\ntopic sensors/# in",
        ],
        wrong: &[
            ("sensors/# out", r#"Ben has not received "open" on sensors/door"#),
            ("sensors/door both", r#"Anna has not received "open" on sensors/window"#),
        ],
    },
    Exercise {
        lesson: "qos",
        right: &["topic qos0 out 2", "topic qos0 both 1"],
        wrong: &[
            ("topic qos0 in 1", "Tally 0 has received no message"),
            ("topic qos0 both 0", "Tally 0 has missed 50 messages"),
            ("topic qos0 out", "Tally 0 has missed 50 messages"),
            ("topic qos0 out 1\ncleansession true", "Tally 0 has missed 50 messages"),
        ],
    },
    Exercise {
        lesson: "retained",
        right: &["topic room/# out 1\nbridge_outgoing_retain false"],
        wrong: &[
            (
                "bridge_outgoing_retain true\ntopic room/# out 1",
                r#"Late 2 has received "21" on room/temperature"#,
            ),
            ("topic room/# out 0", r#"Late 2 has received "21" on room/temperature"#),
            ("topic room/# in 1", r#"Early 2 has not received "21" on room/temperature"#),
        ],
    },
    Exercise {
        lesson: "both-wrote",
        right: &["# out"],
        wrong: &[
            ("light in", r#"Lamp 1 has not received "off" on light"#),
            ("other both", r#"Lamp 1 has not received "off" on light"#),
        ],
    },
    // The goal allows 12 seconds for two intervals, and no interval below 5.
    Exercise {
        lesson: "silent-cut",
        right: &["keepalive_interval 6"],
        wrong: &[
            ("keepalive_interval 0", "5 seconds are used.\nFix: write 5"),
            ("keepalive_interval 2", "5 seconds are used.\nFix: write 5"),
            ("keepalive_interval 4", "5 seconds are used.\nFix: write 5"),
            ("keepalive_interval 7", "the bridge has not noticed the cut"),
            ("keepalive_interval 12", "the bridge has not noticed the cut"),
        ],
    },
    Exercise {
        lesson: "triangle",
        right: &["topic news/west out 1"],
        wrong: &[
            ("topic news out 1", " duplicates"),
            ("topic news in 1", " duplicates"),
            ("topic news both 2", " duplicates"),
        ],
    },
    Exercise {
        lesson: "renamed",
        right: &[r#"topic house/# out 1 "" garden/"#, "topic # out 0 house/ garden/house/"],
        wrong: &[
            (
                "topic light out 1 house/ garden/house/",
                r#"Reader has not received "21" on garden/house/temperature"#,
            ),
            (
                "topic + out 1 house/ garden/house/",
                r#"Reader has not received "off" on garden/house/kitchen/oven"#,
            ),
            (
                "topic # out 1 house/ garden/",
                r#"Reader has not received "on" on garden/house/light"#,
            ),
            (
                "topic # in 1 house/ garden/house/",
                r#"Reader has not received "on" on garden/house/light"#,
            ),
        ],
    },
    Exercise {
        lesson: "false-defaults",
        right: &[", forgets = false"],
        wrong: &[
            (", forgets = true", "Display shows sensor 2 as OK"),
            (", forgets = true, address = 'localhost:1884'", "Display shows sensor 2 as OK"),
        ],
    },
];

/// Why a solution is rejected; `None` if it is accepted.
fn rejection(folder: &Folder, task: &Task, solution: &Solution, new: &str) -> Option<String> {
    let tried = Solution { new: new.to_owned(), ..solution.clone() };
    let (files, task) = solved(folder, task, &tried).expect("it fits");
    if let Err(why) = check_edit(folder, solution, &files) {
        return Some(why);
    }
    finish(play(&files, &[&task])).expect("a run").unmet
}

#[test]
fn each_exercise_accepts_the_right_solutions_and_rejects_wrong_ones_in_one_sentence() {
    let mut table = EXERCISES.into_iter();
    let mut failures = Vec::new();
    for (name, _) in LESSONS {
        let folder = Folder::builtin_lesson(name).expect("built in");
        for task in read(&folder).expect("a lesson").tasks() {
            let Answer::Change(solution) = &task.answer else { continue };
            let exercise = table.next().expect("each exercise is in the table");
            assert_eq!(exercise.lesson, *name);
            for new in exercise.right.iter().chain([&solution.new.as_str()]) {
                if let Some(why) = rejection(&folder, task, solution, new) {
                    failures.push(format!("{name}, {new}: {why}"));
                }
            }
            for (new, expected) in exercise.wrong {
                let why = rejection(&folder, task, solution, new);
                if !matches!(&why, Some(why) if why.ends_with(expected) && !why.contains(';')) {
                    failures.push(format!("{name}, {new}: {why:?}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Plays the last part of a lesson.
fn last_story(folder: &Folder) -> Story {
    let original = Folder::builtin_lesson(&folder.name).expect("built in");
    let lesson = read(&original).expect("a lesson");
    finish(play(folder, &[lesson.tasks().last().expect("a task")])).expect("a run")
}

#[test]
fn the_triangle_accepts_each_way_that_its_text_names() {
    const BOTH: &str = "topic news both 1";
    const OUT: &str = "topic news out 1";
    const OTHER: &str = "topic other both 1";
    // A peer only brings messages in, so East needs a second bridge, to North.
    const PEER: &str = "peer true\ntopic # in 2";
    let two_peers = format!("{PEER}\nconnection from_north\naddress localhost:1883\n{PEER}");
    // The rules of North, East and West. An empty one removes the bridge.
    for (rules, is_right) in [
        (["", BOTH, BOTH], true),
        ([BOTH, "", BOTH], true),
        ([BOTH, BOTH, ""], true),
        ([OTHER, BOTH, BOTH], true),
        ([BOTH, OTHER, BOTH], true),
        ([OUT, OUT, OTHER], true),
        ([PEER, two_peers.as_str(), PEER], true),
        ([OUT, OUT, OUT], false),
        ([OUT, OUT, "topic news in 1"], false),
        (["", "", BOTH], false),
        ([BOTH, "", ""], false),
    ] {
        let mut folder = Folder::builtin_lesson("triangle").expect("built in");
        for (file, rule) in ["north.conf", "east.conf", "west.conf"].into_iter().zip(rules) {
            let text = folder.files.get_mut(file).expect("a config file");
            *text = text.replace(BOTH, rule);
            if rule.is_empty() {
                text.truncate(text.find("connection").expect("a bridge"));
            }
        }
        let unmet = last_story(&folder).unmet;
        assert_eq!(unmet.is_none(), is_right, "{rules:?}: {unmet:?}");
    }
}

#[test]
fn no_rule_is_advised_that_would_miss_the_goal() {
    let mut folder = Folder::builtin_lesson("renamed").expect("built in");
    let text = folder.files.get_mut("board1.conf").expect("a config file");
    *text = text.replace(" house/ garden/", "");
    assert_eq!(last_story(&folder).result[0].caption.why, "No rule matches it in this direction.");
}

#[test]
fn a_misleading_line_of_the_author_is_not_held_against_the_learner() {
    let folder = Folder::builtin_lesson("silent-cut").expect("built in");
    let [file, old, new] = ["board2.conf", "interval 30", "interval 2"].map(str::to_owned);
    let solution = Solution { file, old, new, line: 1 };
    let solved = change(&folder, &solution).expect("it fits");
    assert_eq!(check_edit(&folder, &solution, &solved), Ok(()));
    assert_eq!(check_edit(&solved, &solution, &solved), Ok(()));
}
