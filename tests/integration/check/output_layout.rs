//! The shape of the answers of `check`, `sim` and `run`: the worst first, the table of losses, what was assumed, and a
//! last line that is true by itself.

use crate::check::advice::USER;
use crate::common::answer::{OPEN, answer, answer_in, assert_says, compose, folder};

const LOCAL: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const SAVES: &str = "persistence true\nautosave_on_changes true\nautosave_interval 1\n";

/// The rows of the table of losses, with single spaces.
fn rows(answer: &str) -> Vec<String> {
    let rows = answer.lines().filter(|line| {
        ["  broker `", "  bridge `", "  one of "].iter().any(|start| line.starts_with(start))
    });
    rows.map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn harm_comes_first_and_open_ports_last() {
    let edge = "listener 1884\nallow_anonymous true\nconnection x\naddress a:1883\ntopic t out 1\n";
    let files = [
        ("a.conf", &*format!("{OPEN}retain_available false\n")),
        ("b.conf", edge),
        ("c.conf", "listener 1\nnonsense\n"),
    ];
    let said = answer(&files, &["check"]);
    let order = [
        "error[mistake]",
        "warning[refused]",
        "refuses retained wills",
        "decided by",
        "The table of losses is left out",
        "warning[open-listener]",
        "Assumed",
    ];
    let places = order.map(|part| said.find(part).unwrap_or_else(|| panic!("{part}\n{said}")));
    assert!(places.is_sorted(), "{said}");
}

#[test]
fn check_and_sim_have_the_same_table_and_it_does_not_change_the_exit_status() {
    let edge = format!(
        "{LOCAL}persistence true\nconnection up\naddress 127.0.0.1:1884\ntopic a out 2\ntopic b in 0\n"
    );
    let folder = folder(&[
        ("edge.conf", &edge),
        ("hub.conf", "listener 1884 127.0.0.1\nallow_anonymous true\n"),
    ]);
    let (said, status) = answer_in(folder.path(), &["check"]);
    let expected = [
        "broker `edge` restarts kept kept -",
        "broker `edge` is killed lost 50 of 50 lost -",
        "broker `hub` restarts lost 50 of 50 lost -",
        "broker `hub` is killed lost 50 of 50 lost -",
        "bridge `up` is cut (rules: in 0) kept 50 of 50 lost lost",
        "bridge `up` is cut (rules: out 2) kept 2 of 50 lost delivered",
    ];
    let faults = [expected[2], expected[4], expected[5]];
    assert_eq!((rows(&said), status), (faults.map(str::to_owned).into(), Some(0)), "{said}");
    assert_says(
        &said,
        &[
            "`persistence true` and `persistence_file hub.db` to ./hub.conf",
            "`max_inflight_messages 0` to ./hub.conf",
            "A crash of `edge` loses up to its last 30 minutes",
            "lost in 3 simulated",
        ],
        &[],
    );
    assert_eq!(rows(&answer_in(folder.path(), &["sim"]).0), faults);
    let (said, status) = answer_in(folder.path(), &["check", "--losses"]);
    assert_eq!((rows(&said), status), (expected.map(str::to_owned).into(), Some(1)));
}

#[test]
fn an_old_retained_message_overwrites_only_where_a_topic_goes_both_ways() {
    for (rules, is_overwritten) in [
        ("topic a/# both 1", true),
        ("topic a/# in 1\ntopic a/# out 1\nbridge_attempt_unsubscribe false", true),
        ("topic # both 1 here/ there/", true),
        ("topic state/# in 1\ntopic set/# out 1", false),
        ("topic # in 1 theirs/ a/\ntopic # out 1 ours/ b/", false),
    ] {
        let said = answer(
            &[("a.conf", &format!("{LOCAL}{SAVES}connection box\naddress box:1883\n{rules}\n"))],
            &["check"],
        );
        assert_eq!(
            rows(&said).iter().any(|row| row.contains("overwritten")),
            is_overwritten,
            "{rules}\n{said}"
        );
    }
}

#[test]
fn a_store_lasts_only_in_a_volume_with_a_name_or_a_folder() {
    let config = "./config:/mosquitto/config";
    for (volumes, location, lasts) in [
        (&[config, "./data:/mosquitto/data"][..], "/mosquitto/data/", true),
        (&[config, "store:/mosquitto/data"], "/mosquitto/data", true),
        (&[".:/mosquitto"], "/mosquitto/config", true),
        (&[".:/mosquitto"], "/mosquitto/data", false),
        (&[config], "/mosquitto/data", false),
        (&[config, "/mosquitto/data"], "/mosquitto/data", false),
    ] {
        let conf = format!("{OPEN}{SAVES}persistence_location {location}\n");
        let said = answer(
            &[("compose.yml", &compose("2", volumes)), ("config/mosquitto.conf", &conf)],
            &["check"],
        );
        assert_eq!(
            said.contains("gets a new container"),
            !lasts,
            "{volumes:?}, {location}\n{said}"
        );
        assert_eq!(said.contains("mount a volume at `/mosquitto/data`"), !lasts, "{said}");
    }
}

#[test]
fn a_store_that_the_container_cannot_keep_is_lost() {
    let (data, usual) = ("'./data:/mosquitto/data'", "persistence_location /mosquitto/data/");
    let in_memory = "volumes:\n  store: {driver_opts: {type: tmpfs, device: tmpfs}}\n";
    for (volume, more, lines, fault) in [
        (data, "", usual, None),
        (data, "", "", Some("where mosquitto may not write")),
        (data, "", "user root", None),
        (data, "    working_dir: /mosquitto/data\n", "", None),
        (data, "", "persistence_file /mosquitto/data/a.db", None),
        (data, "", "persistence_location /var/lib/mosquitto/", Some("no writable folder")),
        ("'./data:/var/lib/mosquitto'", "", "persistence_location /var/lib/mosquitto/", None),
        ("'./data:/mosquitto/data:z,ro'", "", usual, Some("read-only")),
        ("{source: store, target: /mosquitto/data, read_only: true}", "", usual, Some("read-only")),
        ("{type: tmpfs, target: /mosquitto/data}", "", usual, Some("tmpfs")),
        ("'store:/mosquitto/data'", in_memory, usual, Some("tmpfs")),
        ("'/mosquitto/log'", "    tmpfs: /mosquitto/data:size=1m\n", usual, Some("tmpfs")),
    ] {
        let compose = format!(
            "services:\n  hub:\n    image: eclipse-mosquitto:2\n    volumes: ['./config:/mosquitto/config:ro', {volume}]\n{more}"
        );
        let conf = format!("{OPEN}{SAVES}{lines}\n");
        let said =
            answer(&[("compose.yml", &compose), ("config/mosquitto.conf", &conf)], &["check"]);
        let warning = said.lines().find(|line| line.contains("nothing survives a restart"));
        let is_lost = rows(&said).iter().any(|row| row.contains("restarts lost 50 of 50"));
        assert_eq!(
            (warning.is_some(), is_lost),
            (fault.is_some(), fault.is_some()),
            "{volume} {lines}\n{said}"
        );
        assert_says(warning.unwrap_or_default(), fault.as_slice(), &[]);
    }
}

#[test]
fn two_containers_must_not_share_a_store() {
    for (folder, file, is_shared) in
        [("data", "mosquitto.db", true), ("other", "mosquitto.db", false), ("data", "b.db", false)]
    {
        let service = |name, data| {
            format!(
                "  {name}:\n    image: eclipse-mosquitto:2\n    volumes: ['./{name}.conf:/mosquitto/config/mosquitto.conf', './{data}:/mosquitto/data']\n"
            )
        };
        let compose = format!("services:\n{}{}", service("a", "data"), service("b", folder));
        let a = format!("{OPEN}{SAVES}persistence_location /mosquitto/data/\n");
        let b = format!("{a}persistence_file {file}\n");
        let said = answer(&[("compose.yml", &compose), ("a.conf", &a), ("b.conf", &b)], &["check"]);
        assert_eq!(said.contains("saves its data in the same file"), is_shared, "{said}");
    }
}

#[test]
fn equal_rows_of_a_large_system_are_counted() {
    let files: Vec<_> = (1..=30)
        .map(|port| {
            (format!("b{port}.conf"), format!("listener {port} 127.0.0.1\nallow_anonymous true\n"))
        })
        .collect();
    let files: Vec<_> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    let rows = rows(&answer(&files, &["check"]));
    assert!(
        rows.len() == 1 && rows.iter().all(|row| row.contains("one of 30 brokers")),
        "{rows:?}"
    );
}

#[test]
fn answers_name_what_they_assume_and_do_not_follow() {
    let conf = format!(
        "{LOCAL}persistent_client_expiration 1h\nconnection up\naddress far:1883\nstart_type lazy\ntopic a out 1\n"
    );
    for command in ["check", "sim"] {
        let expected = [
            "simulated as mosquitto 2.1",
            "Assumed: `far:1883`",
            "Not checked: ./a.conf:3: with `persistent_client_expiration`",
            "Not checked: ./a.conf:6: with `start_type lazy`",
        ];
        assert_says(&answer(&[("a.conf", &conf)], &[command]), &expected, &[]);
    }
}

#[test]
fn a_finding_is_a_note_if_something_that_was_not_followed_could_make_it_false() {
    let (missing, wrong) = ("password_file /mosquitto/config/users", "store_clean_interval 20");
    let run = |first: &str| {
        format!("    command: sh -c '{first} && mosquitto -c /mosquitto/config/mosquitto.conf'\n")
    };
    for (tag, more, line, is_certain) in [
        ("2", String::new(), missing, true),
        ("2", run("chown -R mosquitto /mosquitto"), missing, true),
        ("2", run("mosquitto_passwd -b -c /mosquitto/config/users a b"), missing, false),
        ("2", run("mosquitto_passwd -b -c /mosquitto/config/users a b"), wrong, true),
        ("2", run("sed -i /store/d /mosquitto/config/mosquitto.conf"), wrong, false),
        ("2", "    entrypoint: /start.sh\n".to_owned(), wrong, false),
        ("2", "    build: .\n".to_owned(), wrong, false),
        ("1.4.12", String::new(), wrong, false),
        ("2", run("echo starting"), wrong, true),
        ("1.6", String::new(), "lisener 1884", true),
        ("1.6", String::new(), "accept_protocol_versions 4", true),
    ] {
        let compose = compose(tag, &[".:/mosquitto/config"]) + &more;
        let conf = format!("{OPEN}{line}\n");
        let dockerfile =
            "FROM eclipse-mosquitto:2\nRUN apk add gettext && \\\n  envsubst </a >/b\n";
        let folder = folder(&[
            ("compose.yml", &compose),
            ("mosquitto.conf", &conf),
            ("Dockerfile", dockerfile),
        ]);
        let (said, _) = answer_in(folder.path(), &["check"]);
        let (is, is_not) = if is_certain && line.starts_with("password_file") {
            ("warning[mistake]", "note[mistake]")
        } else if is_certain {
            ("error[mistake]", "note[mistake]")
        } else {
            ("note[mistake]", "error[")
        };
        assert_says(&said, &[is], &[is_not]);
        assert_eq!(
            answer_in(folder.path(), &["sim"]).1,
            Some(i32::from(is_certain)),
            "{more}{line}"
        );
    }
    for (path, finding) in [("/etc/elsewhere/users", "\"warning\""), ("users", "\"error\"")] {
        assert_says(
            &answer(
                &[("a.conf", &format!("{LOCAL}password_file {path}\n"))],
                &["check", "--format", "json"],
            ),
            &[finding],
            &[],
        );
    }
}

#[test]
fn the_last_line_of_a_run_is_true_by_itself() {
    let last = |conf: &str, arguments: &[&str]| {
        let (said, status) =
            answer_in(folder(&[("a.conf", conf), ("acl", "topic #\n")]).path(), arguments);
        (said.lines().last().expect("a line").to_owned(), status)
    };
    for arguments in [&["sim"][..], &["run", "--ports", "auto", "--data", "data"]] {
        let (line, status) =
            last(&format!("acl_file acl\nper_listener_settings true\n{LOCAL}"), arguments);
        assert!(
            line.starts_with("FAILED") && line.contains("`a` would not start") && status == Some(1),
            "{line}"
        );
    }
    let (line, status) = last(
        &format!(
            "{LOCAL}connection up\naddress far:8883\nbridge_capath /etc/ssl/certs\ntopic a out 1\n"
        ),
        &["sim"],
    );
    assert_says(
        &line,
        &["PASSED", "simulated mosquitto", "a simulated broker for far", "without TLS"],
        &[],
    );
    assert_eq!(status, Some(0));
}

#[test]
fn one_typing_mistake_gives_one_finding() {
    let right = format!("{LOCAL}connection up\naddress hub:1883\ntopic a out 1\n");
    for (old, new) in [
        ("address", "\taddress"),
        ("address", "adress"),
        ("topic ", "topic="),
        ("topic ", "topic\u{a0}"),
        ("connection", "\tconnection"),
        ("allow_anonymous", "Allow_anonymous"),
    ] {
        let said = answer(&[("a.conf", &right.replace(old, new))], &["check"]);
        assert_eq!(said.matches("\n    fix: ").count(), 1, "{new}\n{said}");
    }
}

#[test]
fn a_broker_that_refuses_everybody_is_one_finding_with_or_without_a_bridge() {
    let edge = "listener 1884 127.0.0.1\nallow_anonymous true\nconnection x\naddress hub:1883\ntopic t out 2\n";
    assert_says(
        &answer(&[("hub.conf", "listener 1883\n"), ("edge.conf", edge)], &["check"]),
        &["[refuses-all]", "1 warning in"],
        &[],
    );
    let hub = format!("{OPEN}retain_available false\n");
    let said = answer(&[("hub.conf", &hub), ("edge.conf", edge)], &["check"]);
    assert_says(
        &said,
        &["`bridge_outgoing_retain false` below line 3", "also reports `burst`"],
        &[],
    );
}

#[test]
fn a_message_that_loops_has_a_short_answer() {
    let names = ["one", "two", "three"];
    let conf = |own| {
        let bridges = names.iter().filter(|name| **name != own);
        LOCAL.to_owned()
            + &bridges
                .map(|to| format!("connection {to}\naddress {to}:1883\ntopic # both 0\n"))
                .collect::<String>()
    };
    let files = names.map(|name| (format!("{name}.conf"), conf(name)));
    let said = answer(
        &files.each_ref().map(|(name, text)| (name.as_str(), text.as_str())),
        &["check", "--topic", "a"],
    );
    assert!(said.contains("this is a loop") && said.lines().count() < 80, "{said}");
}

#[test]
fn messages_name_the_cause_and_leave_a_file_that_starts() {
    let bridge = format!("{LOCAL}connection x\naddress far:1883\n");
    for (conf, arguments, said, not_said) in [
        (
            format!("{bridge}remote_username u\nremote_password \"\"\ntopic a out 1\n"),
            &["check"][..],
            "remove this line",
            "remove them",
        ),
        (format!("{LOCAL}acl_file indented\n"), &["check"], "first column", "cannot begin"),
        (
            format!("{bridge}try_private false\ntopic a in 1\n"),
            &["check", "--losses"],
            "mqttv50",
            "fix: remove `try_private",
        ),
        (
            format!("{bridge}topic # in 1 new/ old/phone/\n"),
            &["check", "--topic", "old/phone"],
            "is not removed",
            "new/old/phone/",
        ),
        (
            format!("{LOCAL}acl_file acl\nuse_identity_as_username true\n"),
            &["sim"],
            "PASSED",
            "have certificates",
        ),
    ] {
        let files =
            [("a.conf", &*conf), ("acl", "topic #\n"), ("indented", "  # Rights\ntopic #\n")];
        assert_says(&answer(&files, arguments), &[said], &[not_said]);
    }
}

#[test]
fn vernemq_is_found_in_a_subfolder_and_gets_no_lines_of_mosquitto() {
    let conf = "listener.tcp.default = 0.0.0.0:1883\nvmq_bridge.tcp.br0 = far:1883\nvmq_bridge.tcp.br0.topic.1 = a/* out 1\n";
    for more in ["", "allow_anonymous = on\n"] {
        let said = answer(&[("site/etc/vernemq.conf", &format!("{conf}{more}"))], &["check"]);
        assert_says(
            &said,
            &["VerneMQ is not simulated"],
            &["vmq_passwd", "password_file", "What a failure loses"],
        );
        assert_eq!(said.contains("`allow_anonymous = off`"), !more.is_empty(), "{said}");
    }
}

#[test]
fn a_cluster_node_in_toml_gets_no_lines_of_mosquitto() {
    let node = "[server]\nbind = '0.0.0.0:1883'\n[[cluster]]\npeer_addr = '0.0.0.0:7947'\n";
    let said = answer(&[("site/node1.toml", node)], &["check"]);
    assert_says(&said, &["in `bind` and `peer_addr`"], &["allow_anonymous", "password_file"]);
}

#[test]
fn a_file_with_only_comments_is_no_further_broker() {
    let comments = ("bridge.conf", "# connection up\n");
    assert_says(
        &answer(&[("mosquitto.conf", LOCAL), comments], &["check"]),
        &["only comments", "in 1 file"],
        &[],
    );
    assert_says(&answer(&[comments], &["check"]), &["./bridge.conf"], &[]);
}

#[test]
fn a_healthy_broker_gets_five_lines_and_its_save_interval_is_no_fault() {
    for (lines, loss) in [
        ("", "30 minutes"),
        ("autosave_interval 90\nlistener 1884 ::1", "90 seconds"),
        ("autosave_interval 0", "since its start"),
        ("autosave_on_changes true\nautosave_interval 99", "99 changes"),
        ("connection up\naddress far:1883\nstart_type lazy\ntopic t out 1", "30 minutes"),
    ] {
        let said = answer(
            &[("a.conf", &format!("{LOCAL}persistence true\n{lines}\n")), ("b.conf", "#")],
            &["check"],
        );
        assert_says(
            &said,
            &[loss, "Who can connect: this machine on port 1883", "Assumed", "Left out"],
            &["autosave_on_changes"],
        );
        assert!(
            said.lines().count() <= 5 && said.ends_with("\nnothing found in 1 file\n"),
            "{said}"
        );
    }
}

#[test]
fn missing_certificates_are_one_finding_and_so_are_open_listeners() {
    let conf = format!("{OPEN}listener 8883\ncafile a\ncertfile b\nkeyfile c\nlistener 9001\n");
    let said = answer(&[("a.conf", &conf)], &["check"]);
    assert_eq!(
        ["[mistake]", "[open-listener]"].map(|id| said.matches(id).count()),
        [1, 1],
        "{said}"
    );
    assert_says(&said, &["3 files for TLS", "3 listeners"], &[]);
}

#[test]
fn what_shuts_out_an_ordinary_client_is_in_the_first_lines() {
    let users = format!("{USER}{}", USER.replacen('u', "viewer", 1));
    for (lines, words) in [
        ("clientid_prefixes my-", "begin with `my-`"),
        ("allow_zero_length_clientid false", "without an id"),
        ("accept_protocol_versions 5", "MQTT 3.1 and 3.1.1"),
        ("max_keepalive 30", "over 30 s"),
        ("use_username_as_clientid true", "needs a user name"),
        ("max_connections 2", "at most 2"),
        ("global_max_connections 3", "at most 3"),
        ("retain_available false", "retained wills"),
        ("enable_proxy_protocol 2", "through a proxy"),
        ("acl_file acl", "lets `viewer` connect, but neither"),
    ] {
        let conf = format!("listener 1883\npassword_file users\n{lines}\n");
        let said = answer(
            &[("a.conf", &conf), ("users", &users), ("acl", "user u\ntopic #\n")],
            &["check"],
        );
        assert!(said.lines().take(5).any(|line| line.contains(words)), "{said}");
    }
}

#[test]
fn a_topic_names_who_may_receive_it() {
    let (conf, users) = (
        format!("{LOCAL}password_file users\nacl_file acl\n"),
        format!("{USER}{}", USER.replacen('u', "v", 1)),
    );
    for (acl, who) in [
        ("user u\ntopic write #", "nobody"),
        ("user u\ntopic #", "only u"),
        ("topic #", "only clients without a user name"),
        ("pattern read home/%u", "only v"),
        ("pattern read %c/#", "only the client id home"),
    ] {
        let said = answer(
            &[("a.conf", &conf), ("users", &users), ("acl", acl)],
            &["check", "--topic", "home/v"],
        );
        assert_says(&said, &[&format!("lets {who} receive it")], &[]);
    }
}

#[test]
fn a_dockerfile_names_the_version_without_a_compose_file() {
    for (name, from, is_refused) in [
        ("Dockerfile", "FROM eclipse-mosquitto:2.0.21", true),
        ("Dockerfile", "FROM eclipse-mosquitto:2.1", false),
        ("Containerfile", "from docker.io/eclipse-mosquitto:2.0 as base\r", true),
        ("mqtt.Dockerfile", "ARG V=2.0.18\nFROM eclipse-mosquitto:${V}", true),
    ] {
        let dockerfile = format!("{from}\nCOPY hub.conf /mosquitto/config/mosquitto.conf\n");
        let said = answer(
            &[(name, &dockerfile), ("hub.conf", &format!("{OPEN}user a\nuser a\n"))],
            &["check", "--losses"],
        );
        assert_eq!(said.contains("`user` is given twice"), is_refused, "{said}");
        assert_says(&said, &["[open-listener]", "/mosquitto/data/"], &[]);
    }
}

#[test]
fn a_fix_that_brings_another_finding_is_not_called_verified() {
    let said =
        answer(&[("a.conf", &format!("{LOCAL}persistence_location missing/\n"))], &["check"]);
    assert_says(&said, &["add `persistence true`", "also reports `misleading`"], &["verified"]);
}

#[test]
fn a_config_file_that_the_image_does_not_read_and_a_star_in_an_acl_are_named() {
    for folder in ["/etc/mosquitto", "/mosquitto/conf"] {
        let (dockerfile, conf) = (
            format!("FROM eclipse-mosquitto\nCOPY mosquitto.conf {folder}/\n"),
            format!("{OPEN}acl_file acl\n"),
        );
        let said = answer(
            &[("Dockerfile", &dockerfile), ("mosquitto.conf", &conf), ("acl", "topic a/*")],
            &["check"],
        );
        assert_says(&said, &["copied to another place", "`*` is no wildcard"], &[]);
    }
}

#[test]
fn a_queue_is_kept_only_up_to_its_limit() {
    for (lines, limit) in [
        ("topic t out 1", Some("`a` keeps only 1,000 messages (")),
        ("topic t out 1\nmax_queued_messages 5000", Some("`a` keeps only 5,000 messages")),
        ("topic t out 1\nmax_queued_bytes 90000", Some("or 90,000 bytes")),
        ("topic t in 1", Some("`far:1883` keeps only 1,000 messages by default")),
        ("topic t out 1\nmax_queued_messages 0", Some("`far:1883` keeps only 1,000")),
        ("topic t out 0\nmax_queued_messages 0", None),
    ] {
        let conf = format!("{LOCAL}{SAVES}connection up\naddress far\n{lines}\n");
        for arguments in [&["check"][..], &["check", "--losses"]] {
            let said = answer(&[("a.conf", &conf)], arguments);
            assert_eq!(said.contains(limit.unwrap_or("A queue")), limit.is_some(), "{said}");
        }
    }
}

#[test]
fn a_state_that_goes_stale_comes_first_and_does_not_change_the_exit_status() {
    let conf = format!("{LOCAL}connection up\naddress far\ntry_private false\ntopic t in 1\n");
    let (said, status) = answer_in(folder(&[("a.conf", &conf)]).path(), &["check"]);
    assert!(said.starts_with("./a.conf:5: note[retain-flag]") && status == Some(0), "{said}");
}

#[test]
fn what_one_line_says_is_not_said_again() {
    let conf = format!(
        "{OPEN}persistence false\npassword_file /mosquitto/config/users\nplugin /usr/lib/a.so\n"
    );
    let compose = compose("2.0.20", &[".:/mosquitto/config"]) + "    ports: ['1884:1883']\n";
    assert_says(
        &answer(&[("compose.yml", &compose), ("mosquitto.conf", &conf)], &["check"]),
        &[
            "port 1883 (1884:1883) accepts",
            "cannot be read here",
            "a plugin can",
            "`persistence true`",
        ],
        &["Who can", "a file cannot be read", "keep the line", "`--fix`", "Found", "Assumed"],
    );
}
