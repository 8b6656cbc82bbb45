//! `check --fix`, `--diff` and `--allow`.

use std::path::Path;

use crate::common::answer::{OPEN, answer_in, assert_says, compose, folder};
use crate::common::process::{Process, free_port};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const SAVES: &str = "persistence true\nautosave_on_changes true\nautosave_interval 1\n";

fn text(folder: &Path, file: &str) -> String {
    std::fs::read_to_string(folder.join(file)).expect("a file")
}

#[test]
fn fix_changes_only_the_lines_that_must_change_and_diff_writes_nothing() {
    let old = format!("# Mine\n{LOCAL}connection up\naddress far:1883\nremote_username u\ncleansession true\nremote_password hidden\ntopic a out\n").replace('\n', "\r\n");
    let folder = folder(&[("edge.conf", &old)]);
    for arguments in [&["check", "--diff"][..], &["check", "--fix", "--diff"]] {
        let (said, _) = answer_in(folder.path(), arguments);
        assert_says(
            &said,
            &[
                "--- ./edge.conf\n",
                "\n-topic a out\n",
                "\n+topic a out 1\n",
                "\n+persistence true\n",
            ],
            &["hidden"],
        );
        assert_eq!(text(folder.path(), "edge.conf"), old);
    }
    let (said, _) = answer_in(folder.path(), &["check", "--diff", "--allow", "memory-only"]);
    assert_says(&said, &["+topic a out 1"], &["+persistence"]);
    let (said, status) = answer_in(folder.path(), &["check", "--fix"]);
    assert_says(&said, &["Changed 1 file", "nothing found in 1 file\n"], &[]);
    let new = old.replace("cleansession true", "cleansession false").replace("a out", "a out 1");
    let now = text(folder.path(), "edge.conf");
    assert!(
        now.ends_with(&new) && now.lines().count() == new.lines().count() + 3 && status == Some(0),
        "{now}"
    );
    assert_eq!(now.matches('\n').count(), now.matches("\r\n").count());
    assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &["No file is changed"], &[]);
}

#[test]
fn a_fix_that_stops_a_delivery_or_needs_a_newer_mosquitto_is_only_listed() {
    let there = format!(
        "listener 1884 127.0.0.1\nallow_anonymous true\n{SAVES}connection back\naddress localhost:1883\ntopic t out 1\n"
    );
    for (lines, why) in [
        ("topic t out 1", "it stops the delivery"),
        ("topic u in 1\nbridge_protocol_version mqttv50", "it needs mosquitto 2.1"),
    ] {
        let here = format!("{LOCAL}{SAVES}connection up\naddress localhost:1884\n{lines}\n");
        let folder = folder(&[("a.conf", &here), ("b.conf", &there)]);
        assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &["Not applied", why], &[]);
        assert_eq!(
            [text(folder.path(), "a.conf"), text(folder.path(), "b.conf")],
            [here, there.clone()]
        );
    }
}

#[test]
fn fix_changes_included_files_and_scenarios_but_no_compose_file() {
    let bridge = "connection up\naddress far:1883\ntopic a out 0\n";
    let main = format!("{LOCAL}{SAVES}include_dir conf.d\n");
    let scenario = "title = 'T'\n[[board]]\nname = 'a'\nconf = 'a.conf'\n";
    for (files, changed) in [
        (vec![("mosquitto.conf", &*main), ("conf.d/up.conf", bridge)], "conf.d/up.conf"),
        (vec![("conf.d/up.conf", bridge)], "conf.d/up.conf"),
        (vec![("scenario.toml", scenario), ("a.conf", bridge)], "a.conf"),
    ] {
        let folder = folder(&files);
        let (said, _) = answer_in(folder.path(), &["check", "--fix"]);
        assert!(text(folder.path(), changed).ends_with("topic a out 1\n"), "{said}");
        assert_says(said.lines().last().expect("a line"), &[], &["are lost"]);
    }
    let compose = compose("2", &[]);
    let folder = folder(&[("compose.yaml", &compose)]);
    assert_says(
        &answer_in(folder.path(), &["check", "--fix"]).0,
        &["no config file of its own", "give the service in"],
        &[],
    );
    assert_eq!(text(folder.path(), "compose.yaml"), compose);
}

#[test]
fn fix_keeps_comments_and_respects_them() {
    let bridge = format!("{LOCAL}{SAVES}connection up\naddress far:1883\n");
    for (old, new) in [
        ("topic # out 0 # all\n", "topic # out 1 # all\n"),
        ("cleansession true # why\ntopic a in 1\n", "cleansession false # why\ntopic a in 1\n"),
        (
            "# twinboard: allow default-qos\ntopic a out\n",
            "# twinboard: allow default-qos\ntopic a out\n",
        ),
    ] {
        let folder = folder(&[("a.conf", &format!("{bridge}# token: hidden\n{old}"))]);
        assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &[], &["hidden"]);
        assert_eq!(text(folder.path(), "a.conf"), format!("{bridge}# token: hidden\n{new}"));
    }
}

#[test]
fn fix_removes_two_causes_of_one_loss() {
    let folder = folder(&[("a.conf", &format!("{LOCAL}max_queued_messages 5\n"))]);
    assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &["nothing found"], &[]);
    assert_eq!(text(folder.path(), "a.conf"), format!("{SAVES}{LOCAL}max_queued_messages 1000\n"));
}

#[test]
fn fix_changes_all_bridges_of_a_large_file() {
    let bridges = |qos: &str| {
        let each = (0..60)
            .map(|n| format!("connection b{n}\naddress far{n}:1883\ntopic t/{n} out {qos}\n"));
        format!("{LOCAL}{SAVES}{}", each.collect::<Vec<_>>().concat())
    };
    let folder = folder(&[("a.conf", &bridges("0"))]);
    assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &["Changed 1 file"], &["again"]);
    assert_eq!(text(folder.path(), "a.conf"), bridges("1"));
}

#[test]
fn fix_removes_no_bridge_because_of_a_guess() {
    let conf = |name, to| {
        format!("{OPEN}{SAVES}connection {name}\naddress 10.0.0.{to}:1883\ntopic t both 1\n")
    };
    let folder = folder(&[("a.conf", &conf("a", 2)), ("b.conf", &conf("b", 1))]);
    let (said, _) = answer_in(folder.path(), &["check", "--diff"]);
    assert_says(&said, &["Not applied", "had to guess where a bridge leads"], &["-connection"]);
    let confirmed =
        ["check", "--diff", "--address", "10.0.0.1:1883=a", "--address", "10.0.0.2:1883=b"];
    assert_says(&answer_in(folder.path(), &confirmed).0, &["-connection"], &["Not applied"]);
}

#[test]
fn fix_changes_no_file_outside_the_folder() {
    let bridge = "connection up\naddress far:1883\ntopic a out 0\n";
    let outside = folder(&[("up.conf", bridge)]);
    let main = format!("{LOCAL}{SAVES}include_dir {}\n", outside.path().display());
    let (said, _) = answer_in(folder(&[("a.conf", &main)]).path(), &["check", "--fix"]);
    assert_says(&said, &["does not change that file"], &[]);
    assert_eq!(text(outside.path(), "up.conf"), bridge);
}

#[test]
fn fix_names_a_folder_for_the_store_only_where_that_helps() {
    let location = "+persistence_location /mosquitto/data/";
    for (lines, mode, added) in [
        ("", "rw", &["+persistence true", location][..]),
        ("persistence true", "rw", &[location]),
        ("persistence_file /mosquitto/data/a.db", "rw", &["+persistence true"]),
        ("", "ro", &[]),
    ] {
        let compose = compose(
            "2",
            &["./config:/mosquitto/config", &format!("./data:/mosquitto/data:{mode}")],
        );
        let folder = folder(&[
            ("compose.yaml", &compose),
            ("config/mosquitto.conf", &format!("{OPEN}{lines}\n")),
        ]);
        let (said, _) = answer_in(folder.path(), &["check", "--diff"]);
        let new: Vec<_> = said.lines().filter(|line| line.starts_with("+persistence")).collect();
        assert_eq!(new, added, "{said}");
    }
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_starts_with_the_fixed_files() {
    let (port, nobody) = (free_port(), free_port());
    for lines in [
        "topic a both",
        "topic a out 2\ncleansession true",
        "topic # out 0\ntopic a out 1\ntry_private false",
        "topic a in 1\nmax_queued_messages 5",
    ] {
        let folder = folder(&[]);
        let conf = format!(
            "per_listener_settings true\nuser root\npersistence_location {}/\nlistener {port} 127.0.0.1\nallow_anonymous true\n\
             connection up\naddress 127.0.0.1:{nobody}\n{lines}\n",
            folder.path().display()
        );
        std::fs::write(folder.path().join("a.conf"), conf).expect("a file");
        assert_says(
            &answer_in(folder.path(), &["check", "--losses", "--fix"]).0,
            &["Changed 1 file"],
            &[],
        );
        for program in
            ["mosquitto".to_owned()].into_iter().chain(std::env::var("TWINBOARD_MOSQUITTO"))
        {
            Process::with_file(
                &program,
                folder.path(),
                "a.conf",
                port,
                &text(folder.path(), "a.conf"),
            )
            .start();
        }
    }
}

#[test]
fn an_allowed_finding_does_not_fail_the_check() {
    let comment = "# twinboard: allow open-listener\n";
    for (conf, arguments, is_allowed) in [
        (OPEN.to_owned(), &["check"][..], false),
        (OPEN.to_owned(), &["check", "--allow", "open-listener"], true),
        (OPEN.to_owned(), &["check", "--allow", "loop,open-listener", "--format", "json"], true),
        (OPEN.to_owned(), &["check", "--allow", "loop"], false),
        (format!("{comment}{OPEN}"), &["check"], true),
        (
            format!("#twinboard: allow(loop, open-listener)\r\n# For the class.\r\n{OPEN}"),
            &["check"],
            true,
        ),
        (format!("{comment}\n{OPEN}"), &["check"], false),
        (format!("{comment}{OPEN}listener 1884\n"), &["check"], false),
    ] {
        let (said, status) = answer_in(folder(&[("a.conf", &conf)]).path(), arguments);
        assert_eq!(
            (said.contains("open-listener"), status),
            (!is_allowed, Some(i32::from(!is_allowed))),
            "{conf}{said}"
        );
    }
    assert_eq!(answer_in(folder(&[]).path(), &["check", "--allow", "nonsense"]).1, Some(2));
}
