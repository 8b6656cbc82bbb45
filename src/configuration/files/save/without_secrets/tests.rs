//! Tests what goes out of each kind of file, and that the same logins succeed and fail.

use twinboard_messaging::broker::password::PasswordHash;
use twinboard_messaging::program::KINDS;

use super::*;
use crate::conf::builtin;

/// The password `right`, by `mosquitto_passwd` 2.0.
const RIGHT: &str = "$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf/Dh9hS7SIGFKaJERsgIDM+PGw+tXdH\
                     hWdOlnpTDPNgF0XM0j2+plKD2RZ37ovHpR3+VHR0Vny4uBMg==";

#[test]
fn the_same_passwords_are_right() {
    let bridge = |name: &str, password: &str| {
        format!(
            "connection {name}\naddress localhost\nremote_username ann\nremote_password \
             {password}\ntopic a\n"
        )
    };
    let scenario = "title = \"T\"\n[[board]]\nname = \"a\"\nconf = \"a.conf\"\n\
                    program = [{ name = \"tally\", kind = \"tally\", username = \"ann\", password = \"right\" }]\n";
    let root = tempfile::tempdir().expect("a folder");
    let conf = format!(
        "password_file pw\nacl_file {}\n{}{}",
        root.path().join("acl").display(),
        bridge("x", "wrong"),
        bridge("y", "right")
    );
    let users = format!("ann:{RIGHT}\nbob:{}\n", PasswordHash::quick(b"other"));
    for (name, text) in
        [("scenario.toml", scenario), ("a.conf", &conf), ("pw", &users), ("acl", "topic #\n")]
    {
        std::fs::write(root.path().join(name), text).expect("a file");
    }
    let folder = Folder::read(root.path()).expect("a folder").without_secrets();
    let texts = folder.files.values().cloned().collect::<String>();
    for secret in ["right", "wrong", "$7$", root.path().to_str().expect("a path")] {
        assert!(!texts.contains(secret), "{secret}: {texts}");
    }
    assert_eq!(folder.without_secrets(), folder);
    let names: Vec<_> = folder.files.keys().map(String::as_str).collect();
    assert_eq!(names, ["a.conf", "file2", "pw", "scenario.toml"]);
    let opened = folder.open("host").unwrap_or_else(|error| panic!("{error}"));
    let settings = &opened.confs[0].settings;
    let users = settings.access.common.users.as_ref().expect("users");
    let accepted = |user: &str| {
        let bridges = settings.bridges.iter().filter_map(|bridge| bridge.remote_password.as_ref());
        bridges.map(|word| users[user].is_of(word.as_bytes())).collect::<Vec<_>>()
    };
    assert_eq!((accepted("ann"), accepted("bob")), (vec![false, true], vec![false, false]));
    let password = opened.scenario.boards[0].programs[0].link.password.as_ref();
    assert!(users["ann"].is_of(password.expect("a password").as_bytes()));
}

#[test]
fn commands_and_console_lines_get_substitute_passwords() {
    let scenario = "title = 'T'\n\
        step = [{ console = 'mosquitto_pub -t a -m b -u ann -P FIRST' }, { console = 'mosquitto_sub -L mqtt://a:SECOND@localhost/a' }]\n\
        board = [{ program = [{ command = ['a', '--password', 'FIRST'] }] }]";
    let files = [(SCENARIO_FILE.to_owned(), scenario.to_owned())];
    let text = &Folder::of("t", files.into()).without_secrets().files[SCENARIO_FILE];
    let counts =
        ["FIRST", "SECOND", "redacted-1", "redacted-2"].map(|word| text.matches(word).count());
    assert_eq!(counts, [0, 0, 2, 1], "{text}");
}

fn shared(files: &[(&str, &str)]) -> BTreeMap<String, String> {
    let files = files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
    let folder = Folder::of("t", files.collect()).without_secrets();
    assert_eq!(folder.without_secrets(), folder, "a second export changes nothing");
    folder.files
}

#[test]
fn a_config_file_keeps_only_listed_values_and_comments() {
    let (conf, expected): (Vec<_>, Vec<_>) = [
        ("# the password is hunter2", ""),
        ("#remote_password old", ""),
        ("# twinboard: allow open-listener (Pw1)", "# twinboard: allow open-listener"),
        ("listener 1883 # admin: hunter2", "listener 1883"),
        ("connection cloud\r", "connection cloud\r"),
        ("remote_clientid id-DeviceToken1", "remote_clientid id-redacted-1"),
        ("remote_username DeviceToken1", "remote_username redacted-1"),
        ("remote_password\tsame", "remote_password redacted-2"),
        ("topic # out 1 # hunter2", "topic # out 1"),
        ("cluster_secret same", "cluster_secret redacted-2"),
        ("option_of_tomorrow same", "option_of_tomorrow redacted-2"),
        ("hunter2", "redacted-3"),
        ("mount_point a/ # hunter2", "mount_point a/ #redacted-3"),
    ]
    .into_iter()
    .unzip();
    let files = shared(&[("a.conf", &conf.join("\n")), (".env", "A=b"), ("a.crt", "c")]);
    assert_eq!(files, [("a.conf".to_owned(), expected.join("\n"))].into());
}

#[test]
fn a_key_keeps_its_empty_password_and_its_rights() {
    let users = format!("k1:{}\n", PasswordHash::salted(b"", &[1; 12]));
    let conf = "password_file users\nacl_file acl\n";
    let acl = "# k1 is for Bob\nuser k1\ntopic read #\n";
    let files = shared(&[("a.conf", conf), ("users", &users), ("acl", acl)]);
    assert_eq!(files["users"], format!("redacted-1:{}\n", PasswordHash::quick(b"")));
    assert_eq!(files["acl"], "\nuser redacted-1\ntopic read #\n");
}

#[test]
fn a_name_stays_if_a_pattern_needs_it_in_a_topic() {
    let conf = "acl_file acl\nremote_username ann\ntopic ann/# out\nremote_username bob\n";
    for (acl, expected) in [("pattern write %u/#\n", [2, 0]), ("topic #\n", [1, 0])] {
        let conf = &shared(&[("a.conf", conf), ("acl", acl)])["a.conf"];
        assert_eq!(["ann", "bob"].map(|name| conf.matches(name).count()), expected, "{conf}");
    }
}

#[test]
fn a_scenario_keeps_its_lines_and_only_listed_keys() {
    let scenario = "title = 'a # b' # hunter2\n[[board]] # hunter2\nname = 'b'\n[[board.program]]\n\
                    topics = [\n  '#', # hunter2\n]\ntoken = 1234\n# hunter2";
    let expected = "title = 'a # b'\n[[board]]\nname = 'b'\n[[board.program]]\n\
                    topics = [\n  '#',\n]\ntoken = \"redacted-1\"\n";
    assert_eq!(shared(&[(SCENARIO_FILE, scenario)])[SCENARIO_FILE], expected);
    let broken = shared(&[(SCENARIO_FILE, "title = 'T'\npassword = hunter2\n")]);
    assert_eq!(broken[SCENARIO_FILE], "\nthis line is not valid TOML\n");
}

#[test]
fn each_key_of_a_program_is_listed_or_known_to_be_private() {
    for key in KINDS.iter().flat_map(|kind| kind.keys) {
        let has_own_rule = ["title", "heading", "client_id", "command"].contains(key);
        assert!(has_own_rule || scenario::PROGRAM_KEYS.contains(key), "{key}");
    }
}

#[test]
fn a_lesson_keeps_its_comments_and_its_names() {
    let lesson = "# T\nAsk `bob`.\n```toml\n[[step]] # why\nconsole = 'mosquitto_sub -t a -u bob -P x'\n```\n";
    let conf = "# Try QoS 1.\n# remote_password x\nremote_username bob\nremote_password x\n";
    let files = shared(&[(LESSON_FILE, lesson), ("a.conf", conf)]);
    let expected =
        "# Try QoS 1.\n# remote_password ***\nremote_username bob\nremote_password redacted-1\n";
    assert_eq!(files["a.conf"], expected);
    let line = "\"mosquitto_sub -t a -u bob -P redacted-1\"";
    assert_eq!(files[LESSON_FILE], lesson.replace("'mosquitto_sub -t a -u bob -P x'", line));
}

#[test]
fn built_in_files_without_logins_stay_as_they_are() {
    let scenarios = builtin::NAMES.iter().filter_map(|name| Folder::builtin(name));
    let lessons = builtin::LESSONS.iter().filter_map(|(name, _)| Folder::builtin_lesson(name));
    for folder in scenarios.chain(lessons) {
        let shared = folder.without_secrets();
        assert!(shared.files.keys().eq(folder.files.keys()), "{}", folder.name);
        for (old, new) in folder.files.values().zip(shared.files.values()) {
            for (old, new) in old.lines().zip(new.lines()) {
                let has_login =
                    ["password ", "_secret ", ":$"].iter().any(|sign| old.contains(sign));
                assert!(old == new || has_login, "{}: {old} became {new}", folder.name);
            }
        }
    }
}
