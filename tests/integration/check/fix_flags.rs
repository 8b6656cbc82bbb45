//! `check --fix`, `--diff` and `--allow`.

use std::path::Path;
use std::process::Command;

use crate::common::answer::{OPEN, answer_in, assert_says, compose, folder, shown};
use crate::common::process::{Process, free_port};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const SAVES: &str = "persistence true\nautosave_on_changes true\nautosave_interval 1\n";
/// Only a main file can have this line, because mosquitto refuses a second one.
const LOCATION: &str = "persistence_location ./\n";

fn text(folder: &Path, file: &str) -> String {
    std::fs::read_to_string(folder.join(file)).expect("a file")
}

#[test]
fn fix_changes_only_the_lines_that_must_change_and_diff_writes_nothing() {
    let old = format!("# Mine\n{LOCAL}connection up\naddress far:1883\nremote_username u\nremote_password hidden\ntopic a out\n").replace('\n', "\r\n");
    let folder = folder(&[("edge.conf", &old)]);
    for arguments in [&["check", "--diff"][..], &["check", "--fix", "--diff"]] {
        let (said, _) = answer_in(folder.path(), arguments);
        assert_says(
            &said,
            &[
                "--- edge.conf\n",
                "\n-topic a out\r\n",
                "\n+topic a out 1\r\n",
                "\n+persistence true\r\n",
            ],
            &["hidden"],
        );
        assert_eq!(text(folder.path(), "edge.conf"), old);
    }
    let (said, _) = answer_in(folder.path(), &["check", "--diff", "--allow", "memory-only"]);
    assert_says(&said, &["+topic a out 1"], &["+persistence"]);
    let (said, status) = answer_in(folder.path(), &["check", "--fix"]);
    assert_says(
        &said,
        &[
            "Price: with QoS 1, a burst",
            "Price: with persistence",
            "Changed 1 file",
            "nothing found in 1 file\n",
        ],
        &[],
    );
    let new = old.replace("a out", "a out 1");
    let now = text(folder.path(), "edge.conf");
    assert!(
        now.ends_with(&new) && now.lines().count() == new.lines().count() + 1 && status == Some(0),
        "{now}"
    );
    assert_eq!(now.matches('\n').count(), now.matches("\r\n").count());
    assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &["No file is changed"], &[]);
}

/// The files of a folder after `--fix`, and what that command has printed.
fn fixed(files: &[(&str, String)], arguments: &[&str]) -> (Vec<String>, String) {
    let folder =
        folder(&files.iter().map(|(name, text)| (*name, text.as_str())).collect::<Vec<_>>());
    let (said, _) = answer_in(folder.path(), &[&["check", "--fix"], arguments].concat());
    (files.iter().map(|(name, _)| text(folder.path(), name)).collect(), said)
}

/// Asserts that `--fix` changes no file, and gives this reason.
#[track_caller]
fn assert_only_advice(files: &[(&str, String)], reason: &str) {
    let (texts, said) = fixed(files, &["--losses"]);
    assert!(texts.iter().eq(files.iter().map(|(_, text)| text)), "{texts:#?}\n{said}");
    let reasons = said.lines().filter(|line| line.starts_with("    because "));
    assert_says(&reasons.collect::<String>(), &[reason], &[]);
}

/// An edge with a bridge to a hub. Both save each change.
fn edge_and_hub(of_bridge: &str, of_hub: &str) -> [(&'static str, String); 2] {
    let start = |port| {
        format!("listener {port} 127.0.0.1\nallow_anonymous true\n{SAVES}persistence_file {port}\n")
    };
    [
        (
            "edge.conf",
            format!("{}connection up\naddress localhost:1884\n{of_bridge}\n", start(1883)),
        ),
        ("hub.conf", format!("{}{of_hub}\n", start(1884))),
    ]
}

#[test]
fn a_kind_of_fix_that_can_do_harm_is_only_advice() {
    for (of_bridge, of_hub, reason) in [
        (
            "topic t out 1",
            "connection back\naddress localhost:1883\ntopic t in 1",
            "deletes a line",
        ),
        ("topic a/# out 1 \"\" urgent/\ntopic # out 1 \"\" site/", "", "under which topics"),
        ("topic t out 2", "", "raises a limit"),
        ("topic t out 2", "max_qos 1", "lowers a QoS"),
        ("topic home/# out 1 home/ far/", "", "under which topics"),
        ("topic a/+ out 1\ntopic +/b out 1", "", "under which topics"),
        ("topic t both 1\ntry_private false", "", "asks of its remote broker"),
        ("topic t out 0", "", "a value that you have written"),
        (
            "topic t out 1\nbridge_outgoing_retain true",
            "retain_available false",
            "a value that you have written",
        ),
        ("topic t out\ncleansession true", "", "asks of its remote broker"),
        ("topic t in 1\nbridge_protocol_version mqttv50", "", "asks of its remote broker"),
        ("topic t out 1", "max_queued_messages 5", "raises a limit"),
    ] {
        assert_only_advice(&edge_and_hub(of_bridge, of_hub), reason);
    }
}

#[test]
fn qos_1_is_only_advice_where_it_can_make_something_worse() {
    let further = "connection on\naddress localhost:1885\nnotifications false\ntopic t out 1";
    for (of_bridge, of_hub, reason) in [
        ("topic # out site/ site/", "", "has the finding `misleading`"),
        ("topic t out\ncleansesion true", "", "edge.conf:10 has a mistake"),
        ("topic t out", "plugin /usr/lib/limit.so", "did not follow ./hub.conf:7"),
        ("topic t out\ninclude_dir /no/such/folder", "", "did not follow ./edge.conf:10"),
        ("topic t out\nstart_type lazy", "", "did not follow ./edge.conf:10"),
        ("topic t out\nmax_queued_messages 100", "", "limits of broker `edge`"),
        ("topic t out", "max_queued_bytes 100000", "limits of broker `hub`"),
        ("topic t out\nqueue_qos0_messages true", "", "limits of broker `edge`"),
        ("topic t out", "max_packet_size 200", "broker `hub` limits the size"),
        ("topic t in\nmax_packet_size 200", "", "broker `edge` limits the size"),
        (
            "topic t out\nbridge_protocol_version mqttv50",
            "message_size_limit 200",
            "broker `hub` limits the size",
        ),
        (
            "topic u out\ntopic t both 1",
            "connection back\naddress localhost:1883\ntopic t out 1",
            "in a loop",
        ),
        // A third broker gets the messages only as long as they have QoS 0.
        ("topic t out", further, "that QoS would then disconnect bridge `on`"),
    ] {
        let mut files = edge_and_hub(of_bridge, of_hub).to_vec();
        let third = format!("listener 1885 127.0.0.1\nallow_anonymous true\nmax_qos 0\n{SAVES}");
        files.extend((of_hub == further).then_some(("third.conf", third)));
        assert_only_advice(&files, reason);
    }
}

#[test]
fn one_rule_that_cannot_be_raised_does_not_stop_the_others() {
    let (texts, said) =
        fixed(&edge_and_hub("topic a out site/ site/\n  topic b  out\ntopic c out 0", ""), &[]);
    assert!(
        texts[0].ends_with("topic a out site/ site/\n  topic b  out 1\ntopic c out 0\n"),
        "{said}"
    );
    // The line has the advice of its finding, and no other.
    assert_says(&said, &["first correct the finding `misleading`"], &["topic a out 1 site/ \"\""]);
}

#[test]
fn the_retain_flag_is_cleared_only_for_a_broker_that_is_certain_to_refuse_it() {
    let refuses = "retain_available false";
    let (texts, said) = fixed(&edge_and_hub("topic t out 1", refuses), &[]);
    assert!(texts[0].contains("connection up\nbridge_outgoing_retain false\n"), "{said}");
    let with_address = |address| {
        let [(name, edge), hub] = edge_and_hub("topic t out 1", refuses);
        [(name, edge.replace("localhost:1884", address)), (hub.0, hub.1.replace(" 127.0.0.1", ""))]
    };
    assert_only_advice(&with_address("localhost:1884 far:1884"), "may lead to another broker");
    assert_only_advice(&with_address("10.0.0.2:1884"), "may lead to another broker");
    let onward = format!("{refuses}\nconnection on\naddress far:1883\ntopic t out 1");
    assert_only_advice(
        &edge_and_hub("topic t out 1", &onward),
        "`far:1883`, which is not in the files",
    );
}

#[test]
fn persistence_comes_with_the_folder_and_the_file_that_it_needs() {
    let service = "pid_file /run/mosquitto/mosquitto.pid\n";

    let other = (
        "b.conf",
        format!("listener 1884 127.0.0.1\nallow_anonymous true\npersistence true\n{LOCATION}"),
    );
    for (name, lines, more, added) in [
        ("a.conf", "", None, ""),
        ("a.conf", LOCATION, Some(other), "persistence_file a.db\n"),
        ("a.conf", LOCATION, Some(("mosquitto.db", "old".to_owned())), "persistence_file a.db\n"),
        ("a.conf", service, None, "persistence_location /var/lib/mosquitto/\n"),
        (
            "mosquitto.conf",
            "log_dest file /mosquitto/log/m.log\n",
            None,
            "persistence_location /mosquitto/data/\n",
        ),
    ] {
        let files: Vec<_> = [(name, format!("{LOCAL}{lines}"))].into_iter().chain(more).collect();
        let (texts, said) = fixed(&files, &[]);
        assert_eq!(texts[0], format!("persistence true\n{added}{LOCAL}{lines}"), "{said}");
        assert_eq!(said.contains("the working folder"), lines.is_empty(), "{said}");
    }
}

#[test]
fn files_that_may_be_for_conf_d_get_no_other_store() {
    for other in [OPEN.to_owned(), OPEN.replace("1883", "1884")] {
        let files = [("pi1.conf", OPEN.to_owned()), ("pi2.conf", other)];
        assert_only_advice(&files, "would hide the data");
    }
}

#[test]
fn brokers_that_are_fixed_one_by_one_do_not_share_a_store() {
    let main = format!("{LOCAL}{LOCATION}");
    let folder = folder(&[("private.conf", &main), ("public.conf", &main.replace("1883", "1884"))]);
    for name in ["private", "public"] {
        let file = folder.path().join(format!("{name}.conf"));
        let mut check = Command::new(env!("CARGO_BIN_EXE_twinboard"));
        let output = check.arg("check").arg(&file).arg("--fix").output().expect("it starts");
        let now = std::fs::read_to_string(file).expect("a file");
        assert!(now.contains(&format!("\npersistence_file {name}.db\n")), "{now}{output:?}");
    }
}

#[test]
fn persistence_is_only_advice_where_it_can_make_something_worse() {
    let bridge = "connection up\naddress far:1883\n";
    for (lines, reason) in [
        ("plugin /usr/lib/store.so".to_owned(), "did not follow"),
        (format!("{bridge}topic t both 1"), "would overwrite newer retained messages"),
        (format!("persistent_client_expiration 1d\n{bridge}topic t out 1"), "did not follow"),
        // It may be a file for `conf.d`, whose main file has a location.
        ("log_dest file /var/log/m.log".to_owned(), "needs a `persistence_location`"),
        ("persistence false".to_owned(), "a value that you have written"),
        ("persistence_location data/".to_owned(), "is not there"),
        ("persistence true\npersistence false".to_owned(), "has the finding `misleading`"),
    ] {
        assert_only_advice(&[("a.conf", format!("{LOCAL}{lines}\n"))], reason);
    }

    let sender = format!("{LOCAL}{LOCATION}connection up\naddress localhost:1884\ntopic t out 1\n");
    let receiver = format!("{}{SAVES}max_packet_size 200\n", LOCAL.replace("1883", "1884"));
    assert_only_advice(&[("a.conf", sender), ("b.conf", receiver)], "limits the size");
    let service = compose("2.1", &["./a.conf:/mosquitto/config/mosquitto.conf"]);
    let twice = format!("{service}{}", service.replace("services:\n  hub", "  twin"));
    assert_only_advice(
        &[("compose.yaml", twice), ("a.conf", OPEN.to_owned())],
        "by several brokers",
    );
}

#[test]
#[ignore = "needs patch and git"]
fn the_diff_is_a_patch_that_makes_the_same_files_as_fix() {
    let conf =
        format!("{LOCAL}connection up\naddress far:1883\ntopic a out # K\u{fc}che\ntopic b in");
    let latin_1: Vec<_> =
        conf.chars().map(|letter| u8::try_from(letter).expect("Latin-1")).collect();
    let texts = [conf.clone().into_bytes(), conf.replace('\n', "\r\n").into_bytes(), latin_1];
    for (bytes, name) in texts.iter().zip(["site/a.conf", "site/my broker.conf", "site/ä/a.conf"])
    {
        let tools =
            [&["patch", "-p0", "--binary", "-i"][..], &["git", "apply", "-p0", "--unidiff-zero"]];
        let after = |tool: Option<&[&str]>| {
            let root = folder(&[(name, "")]);
            std::fs::write(root.path().join(name), bytes).expect("a file");
            let run = |program: &str, arguments: &[&str]| {
                Command::new(program).args(arguments).current_dir(&root).output()
            };
            let site = root.path().join("site").display().to_string();
            let mode = if tool.is_some() { "--diff" } else { "--fix" };
            let patch = run(env!("CARGO_BIN_EXE_twinboard"), &["check", &site, mode])
                .expect("it runs")
                .stdout;
            std::fs::write(root.path().join("diff"), patch).expect("a file");
            if let Some(tool) = tool {
                let output =
                    run(tool[0], &[&tool[1..], &["diff"]].concat()).expect("the tool is installed");
                assert!(output.status.success(), "{tool:?}, {name}: {output:?}");
            }
            std::fs::read(root.path().join(name)).expect("a file")
        };
        let expected = after(None);
        assert_ne!(expected, *bytes);
        for tool in tools {
            assert_eq!(after(Some(tool)), expected, "{tool:?}, {name}");
        }
    }
}

#[test]
fn fix_changes_included_files_and_scenarios_but_no_compose_file() {
    let bridge = "connection up\naddress far:1883\ntopic a out\n";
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
        &["no config file of its own", "start the service in"],
        &[],
    );
    assert_eq!(text(folder.path(), "compose.yaml"), compose);
}

#[test]
fn fix_keeps_comments_and_respects_them() {
    let bridge = format!("{LOCAL}{SAVES}connection up\naddress far:1883\n");
    for (old, new) in [
        ("topic # out # all\n", "topic # out 1 # all\n"),
        ("topic a in # why\n", "topic a in 1 # why\n"),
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
fn fix_applies_the_safe_part_of_a_fix_with_two_causes() {
    let old = format!("{LOCAL}max_queued_messages 5\n");
    let (texts, said) = fixed(&[("a.conf", old.clone())], &[]);
    assert_eq!(texts, [format!("persistence true\n{old}")]);
    assert_says(&said, &["Not applied: write `max_queued_messages 1000` in ./a.conf:4\n"], &[]);
}

#[test]
fn fix_changes_all_bridges_of_a_large_file() {
    let bridges = |qos: &str| {
        let each = (0..60)
            .map(|n| format!("connection b{n}\naddress far{n}:1883\ntopic t/{n} out{qos}\n"));
        format!("{LOCAL}{SAVES}{}", each.collect::<Vec<_>>().concat())
    };
    let folder = folder(&[("a.conf", &bridges(""))]);
    assert_says(&answer_in(folder.path(), &["check", "--fix"]).0, &["Changed 1 file"], &["again"]);
    assert_eq!(text(folder.path(), "a.conf"), bridges(" 1"));
}

#[test]
fn fix_changes_no_file_outside_the_folder() {
    let bridge = "connection up\naddress far:1883\ntopic a out\n";
    let outside = folder(&[("up.conf", bridge)]);
    let main = format!("{LOCAL}{SAVES}include_dir {}\n", outside.path().display());
    let (said, _) = answer_in(folder(&[("a.conf", &main)]).path(), &["check", "--fix"]);
    assert_says(&said, &[&format!("{} is outside the folder", shown(outside.path()))], &[]);
    #[cfg(unix)]
    {
        let root = folder(&[("a.conf", &format!("{LOCAL}{SAVES}include_dir conf.d\n"))]);
        std::os::unix::fs::symlink(outside.path(), root.path().join("conf.d")).expect("a link");
        assert_says(
            &answer_in(root.path(), &["check", "--fix"]).0,
            &["up.conf is outside the folder"],
            &[],
        );
    }
    assert_eq!(text(outside.path(), "up.conf"), bridge);
}

/// The broker's machine may have other files there, such as one with a second `persistence_location`.
#[test]
fn fix_leaves_a_broker_alone_that_includes_a_folder_of_this_computer() {
    let outside = folder(&[("rights", "topic #\n")]);
    let path = shown(outside.path());
    for (line, is_fixed) in
        [(format!("include_dir {path}"), false), (format!("acl_file {path}/rights"), true)]
    {
        let conf = format!("{LOCAL}{SAVES}{line}\nconnection up\naddress far:1883\ntopic a out\n");
        let folder = folder(&[("a.conf", &conf)]);
        let (said, _) = answer_in(folder.path(), &["check", "--fix"]);
        assert_eq!(text(folder.path(), "a.conf") != conf, is_fixed, "{said}");
        assert_says(&said, &["as this computer has"], &[]);
    }
}

#[test]
fn fix_leaves_a_read_only_file_alone_and_changes_the_others() {
    let main = format!("{LOCAL}{LOCATION}");
    let root = folder(&[("a.conf", &main), ("b.conf", &main.replace("1883", "1884"))]);
    let mut permissions = root.path().join("a.conf").metadata().expect("a file").permissions();
    permissions.set_readonly(true);
    std::fs::set_permissions(root.path().join("a.conf"), permissions).expect("a mode");
    assert_says(
        &answer_in(root.path(), &["check", "--fix"]).0,
        &["a.conf is read-only", "Changed 1 file"],
        &[],
    );
    assert_eq!(text(root.path(), "a.conf"), main);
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
