//! What `run` and `check` say about boards that cannot enforce their logins.

use std::process::Command;

/// All that a command prints about a board with these keys and this config file. Its script waits for an anonymous client.
fn output(arguments: &str, board: &str, config: &str) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = format!(
        "title = \"T\"\n[[board]]\nname = \"b\"\nconf = \"b.conf\"\n{board}\n\
         [[board.program]]\nname = \"guest\"\nkind = \"client\"\n\
         [[step]]\nwait_until = {{ online = \"guest\" }}\nwithin = 30\n"
    );
    let lab = folder.path().join("lab");
    std::fs::create_dir(&lab).expect("a folder");
    std::fs::write(lab.join("scenario.toml"), scenario).expect("a file");
    std::fs::write(lab.join("b.conf"), format!("listener 1883 127.0.0.1\n{config}\n"))
        .expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let output =
        command.current_dir(folder.path()).args(arguments.split(' ')).output().expect("it runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn rumqttd_does_not_start_with_a_file_that_refuses_anonymous_clients() {
    let said =
        output("run lab --ports auto --data data --engine rumqttd", "", "allow_anonymous false");
    assert!(said.contains("b.conf:2: rumqttd accepts every client"), "{said}");
    assert!(said.contains("write `allow_anonymous true`"), "{said}");
    assert!(!said.contains("PASSED") && !said.contains("refuses every client"), "{said}");
}

#[test]
fn a_board_does_not_start_with_a_way_in_that_passes_by_its_logins() {
    for (lines, expected) in [
        ("plugin dynamic_security.so", "b.conf:3: Twinboard's broker cannot load this plugin"),
        ("standby 127.0.0.1:1\nclientid_prefixes g\npersistence true", "`standby_secret TEXT`"),
    ] {
        let config = format!("allow_anonymous true\n{lines}");
        let said = output("run lab --ports auto --data data", "", &config);
        assert!(said.contains(expected) && !said.contains("PASSED"), "{said}");
        let said = output("check lab", "", &config);
        assert!(said.contains(expected.trim_start_matches("b.conf:3: ")), "{said}");
    }
}

#[test]
fn check_says_which_engines_ignore_logins() {
    for (board, expected) in [
        ("engine = \"rumqttd\"", "rumqttd accepts every client"),
        ("engine = \"nats\"", "nats-server accepts every client"),
        (
            "engine = \"remote\"\naddress = \"127.0.0.1:1\"",
            "its own settings decide who can connect",
        ),
    ] {
        for config in ["allow_anonymous false", ""] {
            let said = output("check lab", board, config);
            assert!(said.contains(expected) && !said.contains("refuses"), "{said}");
        }
        let said = output("check lab", board, "allow_anonymous true");
        assert!(!said.contains(expected), "{said}");
    }
    assert!(output("check lab", "", "").contains("the broker refuses every client"));
}
