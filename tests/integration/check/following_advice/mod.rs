//! Follows each piece of advice of `check`, `--losses` and `--topic`, alone and all together, and
//! checks again. Its reason must be gone, and each new error or warning must have been named.

pub mod reader;
mod systems;

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;

use self::reader::{Files, follow};
use crate::common::answer::{answer, answer_in, assert_says, folder};

/// Words of advice, each with the checks whose findings they announce.
const ANNOUNCEMENTS: [(&str, &[&str]); 3] = [
    ("lets everybody in", &["open-listener"]),
    ("opens the port", &["open-listener"]),
    ("needs a login", &["refused"]),
];

#[derive(Debug, Clone, Default, Deserialize)]
struct Advice {
    /// Empty for the table and for `--topic`.
    id: String,
    severity: String,
    file: String,
    line: Option<usize>,
    what: String,
    cure: String,
}

impl Advice {
    /// What stays the same if other lines move or change.
    fn reason(&self) -> (&str, String) {
        let words = self
            .what
            .split([' ', ':'])
            .filter(|word| !word.starts_with(|c: char| c.is_ascii_digit()));
        (&self.file, words.collect())
    }

    fn announces(&self, id: &str) -> bool {
        self.cure.contains(&format!("`{id}`"))
            || ANNOUNCEMENTS
                .iter()
                .any(|(words, ids)| self.cure.contains(words) && ids.contains(&id))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Question {
    Findings,
    Table,
    Topic,
}

fn ask(folder: &Path, question: Question) -> Vec<Advice> {
    let say = |arguments: &[&str]| answer_in(folder, arguments).0;
    let said = match question {
        Question::Findings => {
            let said = say(&["check", "--losses", "--format", "json"]);
            return serde_json::from_str(&said).expect(&said);
        }
        Question::Table => say(&["check", "--losses"]),
        Question::Topic => say(&["check", "--topic", systems::TOPIC]),
    };
    let mut all = Vec::new();
    let (mut row, mut above) = ("", "");
    for line in said.lines() {
        if let Some(cure) = line.strip_prefix("      fix: ") {
            let what = format!("{row}: {}", above.trim());
            all.push(Advice { what, cure: cure.to_owned(), ..Advice::default() });
        } else if !line.starts_with("   ") {
            row = line.trim().split("  ").next().unwrap_or_default();
        }
        above = line;
    }
    all
}

fn write(folder: &Path, files: &Files) {
    for (name, lines) in files {
        std::fs::write(folder.join(name), lines.join("\n") + "\n").expect("a file");
    }
}

/// What the advice for one folder has done.
#[derive(Default)]
struct Outcome {
    followed: usize,
    /// The advice that needs a person's judgement.
    left: usize,
    faults: BTreeSet<String>,
}

impl Outcome {
    fn add_texts(&mut self, name: &str, texts: &[(&str, String)]) {
        let folder = folder(&texts.iter().map(|(name, text)| (*name, &**text)).collect::<Vec<_>>());
        let files = texts
            .iter()
            .map(|(name, text)| (format!("./{name}"), text.lines().map(str::to_owned).collect()));
        self.add(name, folder.path(), &files.collect());
    }

    /// Leaves the folder with all the advice of its findings and its table.
    fn add(&mut self, name: &str, folder: &Path, files: &Files) {
        let answers = [Question::Findings, Question::Table, Question::Topic]
            .map(|question| (question, ask(folder, question)));
        let (_, findings) = &answers[0];
        for together in [&answers[2..], &answers[..2]] {
            let mut with_all = files.clone();
            let mut all = Vec::new();
            for (question, answer) in together {
                for advice in answer {
                    let place = (advice.file.as_str(), advice.line);
                    let Some(changed) = follow(&advice.cure, place, files) else {
                        self.left += 1;
                        continue;
                    };
                    self.followed += 1;
                    write(folder, &changed);
                    self.check_again(name, folder, findings, &[(*question, answer, advice)]);
                    if !advice.cure.contains("do not combine") {
                        with_all = follow(&advice.cure, place, &with_all).expect("it was followed");
                        all.push((*question, answer, advice));
                    }
                }
            }
            write(folder, &with_all);
            if all.len() > 1 {
                self.check_again(&format!("{name}, all together"), folder, findings, &all);
            }
        }
    }

    /// Each piece of `followed` advice comes with its question, and with the whole answer to that.
    fn check_again(
        &mut self,
        name: &str,
        folder: &Path,
        before: &[Advice],
        followed: &[(Question, &Vec<Advice>, &Advice)],
    ) {
        let after = ask(folder, Question::Findings);
        for of_question in followed.chunk_by(|one, next| one.0 == next.0) {
            let (question, old, _) = of_question[0];
            let new =
                if question == Question::Findings { after.clone() } else { ask(folder, question) };
            for (.., advice) in of_question {
                let count = |all: &[Advice]| {
                    all.iter().filter(|other| other.reason() == advice.reason()).count()
                };
                if count(&new) >= count(old) {
                    self.faults
                        .insert(format!("{name}: stays: {} <- {}", advice.what, advice.cure));
                }
            }
        }
        for finding in after.iter().filter(|finding| finding.severity != "note") {
            let count = |all: &[Advice]| {
                all.iter()
                    .filter(|other| other.id == finding.id && other.severity != "note")
                    .count()
            };
            if count(&after) > count(before)
                && !followed.iter().any(|(.., advice)| advice.announces(&finding.id))
            {
                let cures: Vec<_> = followed.iter().map(|(.., advice)| &advice.cure).collect();
                self.faults
                    .insert(format!("{name}: new `{}`: {} <- {cures:?}", finding.id, finding.what));
            }
        }
    }

    fn assert_sound(self) {
        let Self { followed, left, faults } = self;
        println!("{followed} pieces of advice were followed, and {left} need a person");
        assert!(faults.is_empty(), "{}", Vec::from_iter(faults).join("\n"));
        assert!(followed > left, "only {followed} were followed, and {left} were not");
    }
}

#[test]
fn all_advice_for_random_systems_holds() {
    let mut outcome = Outcome::default();
    // In these systems, fixes depend on each other or on MQTT 5, or a corrected line reveals more.
    let rare = crate::sample::of([28, 48, 49, 114, 120]);
    for seed in (0..u64::from(crate::sample::count(9))).chain(rare) {
        outcome.add_texts(&format!("seed {seed}"), &systems::random(seed));
    }
    outcome.assert_sound();
}

fn edge_with(lines: &str) -> String {
    format!("listener 1883 127.0.0.1\nallow_anonymous true\nconnection up\n{lines}\n")
}

#[test]
fn a_topic_that_reaches_all_its_subscribers_gets_no_advice() {
    let folder = folder(&[]);
    answer_in(folder.path(), &["new", "--like", "dual-board"]);
    let path = folder.path().join("board2.conf");
    let right = std::fs::read_to_string(&path).expect("a file");
    let fixes = |topic| -> Vec<String> {
        let (said, _) = answer_in(folder.path(), &["check", "--topic", topic]);
        said.lines().filter_map(|line| Some(line.split_once("fix: ")?.1.to_owned())).collect()
    };
    assert_eq!([fixes("sensors/card1"), fixes("sensors/all")].concat(), [""; 0]);
    for wrong in ["# none", "topic sensors/card1 out", "topic sensor/card1 in"] {
        let text = right.replace("\ntopic sensors/card1 in", &format!("\n{wrong}"));
        let broken =
            Files::from([("./board2.conf".to_owned(), text.lines().map(str::to_owned).collect())]);
        write(folder.path(), &broken);
        let [fix] = &fixes("sensors/card1")[..] else { panic!("not one fix for {wrong}") };
        write(folder.path(), &follow(fix, ("", None), &broken).expect(fix));
        assert_eq!(fixes("sensors/card1"), [""; 0], "{fix}");
    }
}

#[test]
fn a_rule_that_nearly_matches_is_named_before_another_one_is_advised() {
    let mut outcome = Outcome::default();
    for (rule, difference) in [
        ("doors/# out 1", "has `door` in place of `doors`"),
        ("DOOR/FRONT out 1", "differs in upper and lower case"),
        ("door out 1", "has more levels"),
        ("door/+/state out 1", "has fewer levels"),
        ("/door/# out 1", "does not begin with a slash"),
        ("door/# out 1 home/ far/", "lacks the prefix `home/`"),
    ] {
        let conf = edge_with(&format!("address far.invalid\ntopic +/+/other out 1\ntopic {rule}"));
        let said = answer(&[("edge.conf", &conf)], &["check", "--topic", systems::TOPIC]);
        let (before_fix, _) = said.split_once("fix: ").expect(&said);
        assert_says(before_fix, &[&format!("./edge.conf:6, but the topic {difference}")], &[]);
        outcome.add_texts(rule, &[("edge.conf", conf)]);
    }
    outcome.assert_sound();
}

#[test]
fn advice_is_tried_with_all_its_lines_and_asks_for_none_that_is_there() {
    let conf = edge_with("address far.invalid\ntry_private false\ntopic t in 1");
    let said = answer(&[("edge.conf", &conf)], &["check"]);
    assert_says(&said, &["mqttv50`, and add `bridge_session_expiry"], &["also reports"]);
    let mut outcome = Outcome::default();
    outcome.add_texts("retain flag", &[("edge.conf", conf)]);
    outcome.assert_sound();
    for half in ["bridge_certfile", "bridge_keyfile"] {
        let conf = edge_with(&format!(
            "address far.invalid:8883\nbridge_cafile /a\n{half} /a\ntopic t out 1"
        ));
        assert_says(
            &answer(&[("edge.conf", &conf)], &["check"]),
            &["needs a key"],
            &["bridge_cafile"],
        );
    }
}

/// The findings about one container with this tag, and with these lines below its listener.
fn findings_in_image(tag: &str, lines: &str) -> Vec<Advice> {
    let compose = format!(
        "services:\n  hub:\n    image: eclipse-mosquitto:{tag}\n    \
         volumes: ['./hub.conf:/mosquitto/config/mosquitto.conf', 'data:/mosquitto/data', \
         './one.db:/mosquitto/data/one.db']\n"
    );
    let conf = format!("listener 1883\nallow_anonymous true\n{lines}\n");
    let folder = folder(&[("compose.yaml", &compose), ("hub.conf", &conf)]);
    ask(folder.path(), Question::Findings)
}

#[test]
fn a_corrected_line_names_what_it_reveals() {
    let bridge = "connection up\naddress far.example.net\ntopic t in 1";
    for (lines, revealed) in [
        ("persistance true".to_owned(), Some("misleading")),
        ("max_qoss 7".to_owned(), Some("mistake")),
        (format!("{bridge}\ncleansesion true"), Some("no-session")),
        (format!("{bridge}\ntry_privat false"), Some("retain-flag")),
        ("log_timestmp false".to_owned(), None),
    ] {
        let Advice { cure, .. } = &findings_in_image("2.1-alpine", &lines)[0];
        let named = cure.split_once("also reports ").map(|(_, ids)| ids.trim_matches('`'));
        assert_eq!(named, revealed, "{cure}");
    }
}

/// Whether the broker starts is taken from mosquitto 2.0.21 and 2.1.2.
#[test]
fn a_value_is_an_error_only_in_the_version_that_refuses_it() {
    for (line, starts) in [
        ("max_packet_size 100MB", [true, false]),
        ("autosave_interval 30s", [true, false]),
        ("max_qos 7x", [false, false]),
        ("persistent_client_expiration 60s", [false, true]),
        ("persistent_client_expiration 1h", [true, true]),
        ("listener 9001\nprotocol websockets\nhttp_dir /tmp", [true, true]),
    ] {
        let passes =
            |tag| findings_in_image(tag, line).iter().all(|found| found.severity != "error");
        assert_eq!(["2.0.21", "2.1-alpine"].map(passes), starts, "{line}");
    }
}

#[test]
fn advice_keeps_what_a_line_means() {
    let saves = "persistence true\npersistence_location /mosquitto/data/";
    for (lines, advice) in [
        ("deny_anonymous true".to_owned(), "remove this line, or correct"),
        ("persistence_dir /mosquitto/data".to_owned(), "did you mean `persistence_location`?"),
        ("listener 9001 websockets".to_owned(), "`protocol websockets`"),
        ("listener 1884 8883".to_owned(), "its own `listener` line"),
        ("connection a\naddress b 1 c:2 3\ntopic t".to_owned(), "write `address b:1 c:2 c:3`"),
        ("log_type error warning".to_owned(), "its own `log_type` line"),
        (format!("{saves}mosquitto.db"), "write `persistence_location /mosquitto/data/`"),
        (
            format!("{saves}\npersistence_file /mosquitto/data/a.db"),
            "`persistence_file mosquitto.db`",
        ),
        (format!("{saves}\npersistence_file one.db"), "mount the folder of that file"),
    ] {
        let found = findings_in_image("2.0.21", &lines);
        assert!(found.iter().any(|finding| finding.cure.contains(advice)), "{lines}: {found:?}");
    }
}
