//! `check` says each thing once, and the worst first.

use crate::common::answer::{OPEN, answer, answer_in, assert_says, folder};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";

#[test]
fn a_repeated_mistake_is_one_entry_with_all_its_lines() {
    for (file, line) in [
        ("acl", "topic room/N ann"),
        ("acl", "topic read room/N/*"),
        ("users", "userN:plain"),
        ("a.conf", "topic room/N 1"),
        ("a.conf", "no_such_thing_N 1"),
    ] {
        let conf = format!("{LOCAL}password_file users\nacl_file acl\n");
        let mut files = [("a.conf", conf), ("acl", "#\n".repeat(4)), ("users", "#\n".repeat(4))];
        for (_, text) in files.iter_mut().filter(|(name, _)| *name == file) {
            text.extend((0..9).map(|number| line.replace('N', &number.to_string()) + "\n"));
        }
        let folder = folder(&files.each_ref().map(|(name, text)| (*name, text.as_str())));
        let (said, _) = answer_in(folder.path(), &["check"]);
        assert_says(&said, &[&format!("{file}:5: "), "lines 6, 7, 8, 9, 10, 11, 12 and 13"], &[]);
        assert_eq!(said.matches("\n    fix: ").count(), 1, "{said}");
        let (json, _) = answer_in(folder.path(), &["check", "--format", "json"]);
        assert_eq!(json.matches("\"cure\"").count(), 9, "{json}");
    }
}

#[test]
fn different_mistakes_are_not_folded() {
    let conf = format!("{LOCAL}max_qos 7\npersistence maybe\nlisener 1\npersistense true\n");
    let said = answer(&[("a.conf", &conf)], &["check"]);
    assert_eq!(said.matches("error[mistake]").count(), 4, "{said}");
}

#[test]
fn a_fix_that_removes_several_loops_is_given_once() {
    let names = ["one", "two", "three"];
    let files = names.map(|name| {
        let others = names.iter().filter(|other| **other != name);
        let bridges =
            others.map(|to| format!("connection {to}\naddress {to}:1883\ntopic # both\n"));
        (format!("{name}.conf"), OPEN.to_owned() + &bridges.collect::<String>())
    });
    let said = answer(&files.each_ref().map(|(name, text)| (&**name, &**text)), &["check"]);
    assert_eq!(
        ["error[loop]", "remove the bridge"].map(|words| said.matches(words).count()),
        [1, 1],
        "{said}"
    );
    assert_says(&said, &["also in", "3 errors"], &[]);
}

#[test]
fn a_system_that_stands_still_gets_one_line_in_place_of_the_table() {
    let back = "connection back\naddress edge:1884\ntopic t out";
    for (hub, bridge, stands_still) in [
        ("nonsense", "address hub:1883", true),
        (back, "address hub:1883", true),
        ("max_qos 0", "address hub:1883", true),
        ("allow_anonymous false", "address hub:1883", true),
        ("", "address hub:1883\nbridge_cafile missing.crt", true),
        ("", "address mqtt://far:1883", true),
        ("", "address far:8883", true),
        ("", "address hub:1883", false),
        ("password_file /etc/elsewhere/users", "address hub:1883", false),
        ("", "address far 1883", false),
    ] {
        let hub = format!("{OPEN}{hub}\n");
        let edge =
            format!("listener 1884\nallow_anonymous true\nconnection up\n{bridge}\ntopic t out\n");
        let folder = folder(&[("hub.conf", &hub), ("edge.conf", &edge)]);
        let (said, _) = answer_in(folder.path(), &["check"]);
        assert_eq!(said.contains("50 of 50 lost"), !stands_still, "{hub}{edge}{said}");
        assert_eq!(said.matches("`--losses`").count(), usize::from(stands_still), "{said}");
        assert_says(&answer_in(folder.path(), &["check", "--losses"]).0, &["50 of 50 lost"], &[]);
    }
}

#[test]
fn the_save_interval_is_never_the_first_line() {
    let saves = format!("{LOCAL}persistence true\n");
    let open = format!("{OPEN}persistence true\n");
    let like_mosquitto = format!("{saves}like_mosquitto true\n");
    let scenario = "title = 'T'\n[[board]]\nname = 'a'\nconf = 'a.conf'\n[[board]]\nname = 'b'\nconf = 'b.conf'\n";
    let second = saves.replace("1883", "1884");
    for files in [
        &[("a.conf", &*saves)][..],
        &[("a.conf", &open)],
        &[("a.conf", &saves), ("b.conf", &second)],
        &[("a.conf", &like_mosquitto), ("b.conf", &second), ("scenario.toml", scenario)],
    ] {
        let said = answer(files, &["check"]);
        assert!(said.lines().position(|line| line.starts_with("A crash")) > Some(0), "{said}");
    }
}

#[test]
fn a_topic_begins_with_the_direction_in_which_it_arrives() {
    for (direction, first) in [("out", "at edge "), ("in", "at hub ")] {
        let edge = format!("{LOCAL}connection up\naddress hub:1884\ntopic t {direction} 1\n");
        let hub = "listener 1884\nallow_anonymous true\n";
        let said = answer(&[("edge.conf", &edge), ("hub.conf", hub)], &["check", "--topic", "t"]);
        let heading = said.lines().find(|line| line.contains("published at"));
        assert!(heading.is_some_and(|line| line.contains(first)), "{said}");
    }
}

#[test]
fn findings_of_two_checks_share_the_fix_that_removes_both() {
    let edge =
        format!("{LOCAL}connection up\naddress hub:1884\ntopic t both 1\ntry_private false\n");
    let folder = folder(&[("edge.conf", &edge), ("hub.conf", &LOCAL.replace("3 127.0.0.1", "4"))]);
    for arguments in [&["check"][..], &["check", "--losses"]] {
        let (said, status) = answer_in(folder.path(), arguments);
        assert_eq!(
            (said.matches("write `try_private true`").count(), status),
            (1, Some(1)),
            "{said}"
        );
        assert_says(&said, &["[echo]", "`retain-flag`"], &[]);
    }
    let (json, _) = answer_in(folder.path(), &["check", "--format", "json"]);
    assert_says(&json, &["\"echo\"", "\"retain-flag\""], &[]);
}
