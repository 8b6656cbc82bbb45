//! Users' text stays text in every command, and odd input ends with a message instead of a panic.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// Clears the screen in two ways, turns the line round, and forges a result.
const FORGED: &str = "x\u{1b}[2J\u{9b}2J\u{202e}\nPASSED: forged";
/// The same in a string of TOML or JSON.
const QUOTED: &str = r"x\u001b[2J\u009b2J\u202e\nPASSED: forged";
const CONF: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
const BOARD: &str = "[[board]]\nname = 'b'\nconf = 'b.conf'\n";

fn write_scenario(folder: &Path, scenario: &str, conf: &str) {
    fs::create_dir_all(folder).expect("a folder");
    fs::write(folder.join("scenario.toml"), scenario).expect("a file");
    fs::write(folder.join("b.conf"), conf).expect("a file");
}

/// Standard output, then standard error.
fn twinboard(folder: &Path, args: &[&str], input: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.args(args).current_dir(folder).env("TWINBOARD_DATA", folder.join("data"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("twinboard starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    let output = child.wait_with_output().expect("twinboard ends");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    assert!(!text.contains("panicked"), "{args:?}: {text}");
    text
}

/// The forged text is shown, and does nothing.
#[track_caller]
fn assert_is_text(output: &str) {
    assert!(output.contains(r"\u{1b}[2J\u{9b}2J\u{202e}"), "{output:?}");
    assert!(!output.contains(['\u{1b}', '\u{9b}', '\u{202e}']), "{output:?}");
    assert!(!output.lines().any(|line| line.trim().starts_with("PASSED: forged")), "{output}");
}

/// A scenario with the forged text in its titles, in `say`, in a payload and in an expectation.
fn forging_scenario() -> String {
    format!(
        r#"title = "{QUOTED}"
        {BOARD}title = "{QUOTED}"
        [[board.program]]
        name = "device"
        kind = "client"
        [[board.program]]
        name = "screen"
        kind = "sensors"
        sensors = [{{ name = "door", of = "device", values = ["shut", "open"] }}]
        topics = [{{ topic = "door", from = "device" }}]
        [[step]]
        wait_until = {{ online = "screen" }}
        [[step]]
        say = "{QUOTED}"
        message = {{ program = "device", topic = "door", qos = 1, payload = '{{"door": "{QUOTED}"}}' }}
        [[step]]
        wait_until = {{ shows = {{ program = "screen", sensor = "door", as = "{QUOTED}" }} }}
        [[expect]]
        shows = {{ program = "screen", sensor = "door", as = "{QUOTED}" }}
        "#
    )
}

#[test]
fn payloads_titles_and_say_stay_text_in_runs() {
    let folder = tempfile::tempdir().expect("a folder");
    write_scenario(&folder.path().join("lab"), &forging_scenario(), CONF);
    let run = |args: &[&str], input: &str| twinboard(folder.path(), args, input);
    assert_is_text(&run(&["sim", "lab", "--paths"], ""));
    assert_is_text(&run(&["sim", "lab", "--seeds", "1"], ""));
    let by_hand = format!("cut = \"{QUOTED}\"\n");
    assert_is_text(&run(&["run", "lab", "--ports", "auto", "--by-hand"], &by_hand));
    run(&["sim", "lab", "--trace", "run.jsonl"], "");
    let trace = fs::read_to_string(folder.path().join("run.jsonl")).expect("a trace");
    let trace = trace.replace("\"device\"", &format!("\"{QUOTED}\""));
    fs::write(folder.path().join("run.jsonl"), trace).expect("a file");
    for form in [&[][..], &["--ladder"], &["--paths"]] {
        assert_is_text(&run(&[&["trace", "run.jsonl"], form].concat(), ""));
    }
}

#[test]
fn json_has_the_text_unchanged() {
    let folder = tempfile::tempdir().expect("a folder");
    write_scenario(&folder.path().join("lab"), &forging_scenario(), CONF);
    let output = twinboard(folder.path(), &["sim", "lab", "--report", "json"], "");
    let mut values = serde_json::Deserializer::from_str(&output).into_iter::<serde_json::Value>();
    let report = values.next().expect("a report").expect("JSON");
    assert_eq!(report["detail"]["title"], FORGED);
}

#[test]
fn arguments_and_lines_of_files_stay_text_in_errors() {
    let folder = tempfile::tempdir().expect("a folder");
    let run = |args: &[&str]| twinboard(folder.path(), args, "");
    for command in ["sim", "run", "check", "replay", "trace", "lesson"] {
        assert_is_text(&run(&[command, FORGED]));
    }
    assert_is_text(&run(&["sim", "counting", FORGED]));
    let wrong_name = format!("title = 't'\n[[board]]\nname = \"{QUOTED}\"\n");
    write_scenario(&folder.path().join("name"), &wrong_name, CONF);
    write_scenario(
        &folder.path().join("line"),
        &format!("title = 't'\n{BOARD}"),
        &format!("{}\n", FORGED.replace('\n', "\r")),
    );
    for args in [["sim", "name"], ["check", "name"], ["sim", "line"], ["check", "line"]] {
        assert_is_text(&run(&args));
    }
}

/// Other systems do not allow such names.
#[cfg(unix)]
#[test]
fn names_of_folders_and_files_stay_text() {
    let folder = tempfile::tempdir().expect("a folder");
    let run = |args: &[&str]| twinboard(folder.path(), args, "");
    assert_is_text(&run(&["new", FORGED]));
    assert_is_text(&run(&["new", FORGED]));
    assert_is_text(&run(&["sim", FORGED]));
    fs::create_dir(folder.path().join("confs")).expect("a folder");
    fs::write(folder.path().join(format!("confs/{FORGED}.conf")), CONF).expect("a file");
    assert_is_text(&run(&["check", "confs"]));
    assert_is_text(&run(&["check", "confs", "--topic", "a"]));
    assert_is_text(&run(&["sim", "confs"]));
}

#[test]
fn errors_and_reports_quote_at_most_a_screen_line() {
    let folder = tempfile::tempdir().expect("a folder");
    let (long, scenario) = ("z".repeat(70_000), format!("title = 't'\n{BOARD}"));
    let program = "[[board.program]]\nname = 'c'\nkind = 'client'\n";
    let expect =
        format!("[[expect]]\nreceived = {{ program = 'c', topic = 't', payload = '{long}' }}");
    for (name, scenario, conf) in [
        ("key", format!("{long} = 1\n{scenario}"), CONF),
        ("value", format!("fuse = '{long}'\n{scenario}"), CONF),
        ("step", format!("{scenario}[[step]]\ncut = '{long}'"), CONF),
        ("conf", scenario.clone(), &format!("listener {long}")),
        ("expect", format!("{scenario}{program}{expect}"), CONF),
    ] {
        write_scenario(&folder.path().join(name), &scenario, conf);
        for command in ["sim", "check", "replay"] {
            let path =
                if command == "replay" { format!("{name}/scenario.toml") } else { name.into() };
            let output = twinboard(folder.path(), &[command, &path], "");
            assert!(command != "sim" || output.contains("zz…"), "{name}: {output}");
            assert!(!output.contains(&long[..101]), "{command} {name}: {} bytes", output.len());
        }
    }
}

#[test]
fn odd_scenarios_end_with_a_result_or_a_message() {
    let folder = tempfile::tempdir().expect("a folder");
    let sim = |scenario: &str, conf: &str, args: &[&str]| {
        write_scenario(folder.path(), &format!("title = 't'\n{scenario}"), conf);
        twinboard(folder.path(), &[&["sim", "."], args].concat(), "")
    };
    let long = "z".repeat(70_000);
    for keys in [
        format!("name = '{long}'"),
        format!("name = 'c'\nusername = '{long}'"),
        format!("name = 'c'\nusername = 'u'\npassword = '{long}'"),
        format!("name = 'c'\nwill = {{ topic = 't', payload = '{long}' }}"),
    ] {
        let output = sim(&format!("{BOARD}[[board.program]]\nkind = 'client'\n{keys}"), CONF, &[]);
        assert!(output.contains("has 70000 bytes"), "{output}");
    }
    let balancer = "balancer = { name = 'l', port = 1, targets = [], check_every = 0 }";
    assert!(sim(&format!("{BOARD}{balancer}"), CONF, &[]).contains("`check_every` must be"));
    let many_threads = ["--seeds", "0..3", "--threads", &usize::MAX.to_string()];
    assert!(sim("board = []", CONF, &many_threads).contains("3 runs"));
    let to_itself = format!("{CONF}connection own\naddress 127.0.0.1:1883\ntopic a out 1\n");
    sim(BOARD, &to_itself, &["--trace", "run.jsonl"]);
    let ladder = twinboard(folder.path(), &["trace", "run.jsonl", "--ladder"], "");
    assert!(ladder.contains("CONNACK"), "{ladder}");
}

#[test]
fn web_names_the_folders_that_cannot_have_an_address() {
    let folder = tempfile::tempdir().expect("a folder");
    for name in ["a/lesson", "b/lesson", "index.html"] {
        write_scenario(&folder.path().join(name), &format!("title = 't'\n{BOARD}"), CONF);
    }
    let web = |folders: &[&str]| {
        twinboard(folder.path(), &[&["web", "--listen", "127.0.0.1:0"], folders].concat(), "")
    };
    let twice = web(&["a/lesson", "b/lesson"]);
    assert!(twice.contains("`a/lesson` and `b/lesson` have the same name"), "{twice}");
    let file = web(&["index.html"]);
    assert!(file.contains("`index.html` has the name of a file"), "{file}");
}

#[test]
fn a_reader_that_has_ended_causes_no_panic() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let status = command.args(["check", "--list"]).stdout(writer).status();
    assert!(status.expect("twinboard starts").success());
}
