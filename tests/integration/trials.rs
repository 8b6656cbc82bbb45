//! `twinboard test`: each usual mistake of a program fails its trial, and a correct program fails none.
#![cfg(any(target_os = "linux", windows))]

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};

use crate::common::process::free_port;

const LAMP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/lamp.py");

fn start(flags: &str, command: &[&str]) -> Child {
    let mut process = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    process.arg("test").args(flags.split_whitespace());
    if !command.is_empty() {
        process.args(["--port", &free_port().to_string(), "--"]).args(command);
    }
    process.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("twinboard starts")
}

/// The exit status, the grade of each trial, and all that was printed.
fn finish(test: Child) -> (Option<i32>, String, String) {
    let output = test.wait_with_output().expect("it ends");
    let report = String::from_utf8_lossy(&output.stdout);
    let rows = report.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let grades: Vec<_> = rows.filter(|grade| !grade.is_empty() && !grade.ends_with('.')).collect();
    (
        output.status.code(),
        grades.join(" "),
        format!("{report}{}", String::from_utf8_lossy(&output.stderr)),
    )
}

#[test]
#[cfg(unix)]
#[ignore = "needs paho-mqtt"]
fn each_mistake_is_named_in_its_trial() {
    let cases = [
        (
            "none",
            "--skip restore --with payloads",
            "ok ok ok ok ok ok ok skip ok ok",
            "has the will `offline` on lamp/status",
        ),
        ("needs-broker", "--only late-broker,kill", "warn ok", "catches `OSError`"),
        ("none", "--only reset,restore --send lamp/set=off", "warn warn", "overwrote `off`"),
        ("needs-broker", "--only late-broker --restart", "ok", ""),
        ("crashes", "--only restart,kill", "FAIL ok", "exit status 1"),
        ("crashes", "--only reset,restart", "FAIL FAIL", "restart      as in `reset`"),
        ("crashes", "--only restart --restart", "warn", "from the outage never arrived"),
        ("subscribes-once", "--only reset,payloads", "FAIL ok", "did not subscribe to lamp/set"),
        ("online-once", "--only reset", "FAIL", "lamp/status says `offline` while it is connected"),
        (
            "state-once",
            "--only restart,empty-disk",
            "ok warn",
            "lamp/state was not published again",
        ),
        ("stops-publishing", "--only reset", "FAIL", "no longer publishes on lamp/temperature"),
        ("gives-up", "--only restart", "FAIL", "exit status 0"),
        ("random-topics", "--only late-broker,empty-disk,payloads,stop", "ok ok ok ok", ""),
        ("no-pause", "--only reset", "FAIL", "tried to connect"),
        ("no-keep-alive", "--only silence", "warn", "keep-alive of 0"),
        ("trusts-payloads", "--only payloads,stop", "FAIL ok", "check each payload"),
        ("will-not-retained", "--only kill,stop", "FAIL ok", "the will is not retained"),
        ("leaves-silently", "--only kill,stop", "ok FAIL", "no will after DISCONNECT"),
        ("will-not-retained leaves-silently", "--only stop", "FAIL", "no will after DISCONNECT"),
    ];
    // They mostly wait, so they run side by side.
    let tests = cases.map(|(mistakes, flags, ..)| {
        start(flags, &["python3", LAMP].into_iter().chain(mistakes.split(' ')).collect::<Vec<_>>())
    });
    for ((mistake, _, expected, words), (status, grades, text)) in
        cases.into_iter().zip(tests.map(finish))
    {
        assert_eq!(grades, expected, "{mistake}: {text}");
        assert_eq!(status, Some(expected.contains("FAIL").into()), "{mistake}: {text}");
        assert!(text.contains(words), "{mistake}: {text}");
    }
}

#[test]
#[cfg(unix)]
#[ignore = "needs Python"]
fn a_program_that_hangs_up_at_the_repeated_pubrel_fails_only_that_trial() {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/forgetful.py");
    let cases = [
        ("close", "--only pubrel,stop --send t=x", "FAIL ok"),
        ("disconnect", "--only pubrel --send t=x", "FAIL"),
        ("answer", "--only pubrel --send t=x", "ok"),
        ("close", "--only reset,pubrel", "ok skip"),
        ("close", "--only reset --send t=x", "ok"),
    ];
    let tests = cases.map(|(way, flags, _)| start(flags, &["python3", program, way]));
    for ((_, _, expected), (status, grades, text)) in cases.into_iter().zip(tests.map(finish)) {
        let has_failed = expected.contains("FAIL");
        assert_eq!((status, &*grades), (Some(has_failed.into()), expected), "{text}");
        assert_eq!(text.matches("fix: ").count(), usize::from(has_failed), "{text}");
    }
}

#[test]
#[cfg(unix)]
#[ignore = "needs paho-mqtt"]
fn the_publisher_and_the_program_both_finish_the_qos_2_handshake() {
    let folder = tempfile::tempdir().expect("a folder");
    let trace = folder.path().join("trace.jsonl").display().to_string();
    let flags = format!("--only pubrel --send lamp/set=off --trace {trace}");
    let (status, grades, text) = finish(start(&flags, &["python3", LAMP, "qos-2"]));
    assert_eq!((status, &*grades), (Some(0), "ok"), "{text}");
    let packets = crate::common::twinboard(&["trace", &trace]);
    assert_eq!(packets.matches("PUBCOMP").count(), 2, "{packets}");
}

#[test]
#[ignore = "needs paho-mqtt"]
fn a_program_that_ends_by_itself_after_a_while_does_not_fail() {
    // It ends nine seconds after its first connection, which is during `silence`.
    let (status, grades, text) =
        finish(start("--only late-broker,silence", &["python3", LAMP, "ends-later"]));
    assert_eq!((status, &*grades), (Some(0), "ok skip"), "{text}");
}

#[test]
#[cfg(unix)]
#[ignore = "needs paho-mqtt"]
fn the_report_ends_with_the_problems_and_the_place_of_the_error() {
    let command = ["python3", LAMP, "needs-broker", "no-will", "trusts-payloads"];
    let (status, grades, text) = finish(start("--only late-broker,payloads,kill", &command));
    assert_eq!((status, &*grades), (Some(1), "warn FAIL warn"), "{text}");
    let source = std::fs::read_to_string(LAMP).expect("the program");
    let line = 1 + source.lines().position(|line| line.contains("json.loads")).expect("its parser");
    let expected = format!(
        "…
3 problems:
  1. It crashed: json.decoder.JSONDecodeError: … (at lamp.py:{line})
     After an empty payload, an error ended its network thread; also harmful: … (payloads)
     fix: check each payload …
  2. Its status on lamp/status still says `online` after its end, … (kill)
     fix: give CONNECT a retained will …
  3. It ended with exit status 1: ConnectionRefusedError: … (late-broker)
     fix: repeat the first connection …
FAILED: 1 of 3 trials failed, 2 warnings, in …"
    );
    assert!(crate::manual::matches(&expected, &text), "{text}");
    assert_eq!(text.matches("fix: ").count(), 3, "{text}");
}

/// paho refuses a persistent session without a client id.
#[test]
#[ignore = "needs paho-mqtt"]
fn the_advice_for_a_session_does_not_rely_on_the_client_id_of_the_test() {
    let program = "import os, paho.mqtt.client as mqtt
client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, os.getenv('MQTT_CLIENT_ID', ''))
client.on_connect = lambda *_: client.subscribe('jobs', 1)
client.connect('127.0.0.1', int(os.environ['MQTT_PORT']))
client.loop_forever()";
    let (status, grades, text) = finish(start("--only reset", &["python3", "-c", program]));
    assert_eq!((status, &*grades), (Some(0), "warn"), "{text}");
    assert!(text.contains("`MQTT_CLIENT_ID` also outside this test and turn Clean"), "{text}");
}

#[test]
#[cfg(unix)]
fn a_program_keeps_the_client_id_of_the_shell_and_is_told_of_the_port() {
    for (shell, expected) in [(Some("porch"), "id=porch"), (None, "id=program")] {
        let port = free_port().to_string();
        let mut test = Command::new(env!("CARGO_BIN_EXE_twinboard"));
        test.args(["test", "--port", &port, "--", "sh", "-c", "echo id=$MQTT_CLIENT_ID"]);
        test.env_remove("MQTT_CLIENT_ID").envs(shell.map(|id| ("MQTT_CLIENT_ID", id)));
        let (_, _, report) =
            finish(test.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts"));
        for words in [expected, &format!("port {port}"), "`--port`"] {
            assert!(report.contains(words), "{words}: {report}");
        }
    }
}

#[test]
#[cfg(unix)]
#[ignore = "needs paho-mqtt"]
fn a_device_gets_the_trials_that_apply_and_no_bad_payloads() {
    let port = free_port().to_string();
    let test = start(
        &format!(
            "--listen 127.0.0.1:{port} --skip restart,empty-disk,refusal,silence --report json"
        ),
        &[],
    );
    let device = Command::new("python3").args([LAMP, "online-once"]).env("MQTT_PORT", port).spawn();
    let output = test.wait_with_output().expect("it ends");
    device
        .and_then(|mut device| device.kill().and_then(|()| device.wait()))
        .expect("the device ran");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let trials = report["expectations"].as_array().expect("a list");
    let trials: Vec<_> =
        trials.iter().map(|trial| (trial["what"].as_str(), trial["kept"].as_bool())).collect();
    assert_eq!(trials, [(Some("the connection is reset"), Some(false))]);
    assert_eq!(output.status.code(), Some(1));
}

/// It connects, publishes and leaves. `then` is what it does if the broker refuses the connection.
#[cfg(unix)]
fn one_message(then: &str) -> String {
    let packets = r"\x10\x0c\0\4MQTT\4\2\0\0\0\0\x30\3\0\1t";
    format!(
        r"{{ printf '{packets}' >&3; head -c 4 <&3; printf '\xe0\0' >&3; }} 3<>/dev/tcp/$MQTT_HOST/$MQTT_PORT || {then}"
    )
}

#[test]
#[cfg(unix)]
fn a_program_that_runs_once_must_not_report_success_without_a_broker() {
    let tests = ["exit 1", "exit 0"]
        .map(|then| start("--only late-broker,reset", &["bash", "-c", &one_message(then)]));
    let [honest, silent] = tests.map(finish);
    assert_eq!((honest.0, &*honest.1), (Some(0), "ok skip"), "{}", honest.2);
    assert_eq!((silent.0, &*silent.1), (Some(1), "FAIL skip"), "{}", silent.2);
}

#[test]
#[cfg(unix)]
fn a_program_that_does_not_connect_fails_with_its_output() {
    for (command, words) in [
        (&["sh", "-c", "echo no such module; echo bye"][..], "no such module"),
        (
            &["bash", "-c", r"printf '%0120000d\nout of memory\n' 0; exit 3"],
            "status 3: out of memory",
        ),
        (&["sh", "-c", "sleep 60 &"], "must stay in the foreground"),
        (&["true"], "may be fixed in its source"),
        (
            &[
                "bash",
                "-c",
                r"exec 3<>/dev/tcp/$MQTT_HOST/$MQTT_PORT; printf '\x16\3\1\2\0\1' >&3; sleep 99",
            ],
            "speaks TLS",
        ),
        (
            &[
                "bash",
                "-c",
                r"exec 3<>/dev/tcp/$MQTT_HOST/$MQTT_PORT; printf 'GET /%099d' 0 >&3; sleep 99",
            ],
            "speaks WebSocket",
        ),
        (
            &[
                "bash",
                "-c",
                r"exec 3<>/dev/tcp/$MQTT_HOST/$MQTT_PORT; printf '\x30\3\0\1a' >&3; cat <&3; exit 1",
            ],
            "another packet before CONNECT",
        ),
        (&["sh my.sh"], "write each word of the command by itself"),
    ] {
        let (status, grades, text) = finish(start("", command));
        assert!(status == Some(1) && !grades.contains("ok") && text.contains(words), "{text}");
    }
}

#[test]
#[cfg(windows)]
#[ignore = "needs paho-mqtt"]
fn on_windows_a_kill_does_not_pass_for_a_stop() {
    let (status, grades, text) =
        finish(start("--only kill,stop", &["python3", LAMP, "leaves-silently"]));
    assert_eq!((status, &*grades), (Some(0), "ok skip"), "{text}");
}

#[test]
#[cfg(windows)]
fn on_windows_a_cmd_file_starts_without_its_ending_and_its_output_is_utf_8() {
    let folder = tempfile::tempdir().expect("a folder");
    let files =
        [("my lamp.cmd", "@echo %1\r\n@type \"%~dp0text\"\r\n"), ("text", "Küche 21 °C\r\n")];
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let program = folder.path().join("my lamp");
    let (status, _, text) = finish(start("", &[program.to_str().expect("a path"), "dimmed"]));
    assert!(status == Some(1) && text.contains("dimmed") && text.contains("Küche 21 °C"), "{text}");
}

#[test]
#[cfg(windows)]
fn on_windows_a_missing_program_is_named() {
    for flags in ["", "--restart"] {
        let (status, _, text) = finish(start(flags, &["no-such-lamp"]));
        assert!(status == Some(1) && text.contains("there is no program `no-such-lamp`"), "{text}");
    }
}

#[test]
fn nothing_is_started_if_the_port_is_taken() {
    let (taken, folder) =
        (TcpListener::bind("127.0.0.1:0").expect("a port"), tempfile::tempdir().expect("a folder"));
    let (port, file) = (taken.local_addr().expect("an address").port(), folder.path().join("ran"));
    let (status, _, text) =
        finish(start(&format!("--port {port} -- touch {}", file.display()), &[]));
    assert!(status == Some(1) && text.contains("`--port`") && !file.exists(), "{text}");
}

#[test]
#[cfg(unix)]
fn no_report_passes_a_test_that_has_decided_nothing() {
    let tests = ["text", "json", "junit", "html"].map(|format| {
        start(
            &format!("--only reset,kill --format {format}"),
            &["bash", "-c", &one_message("exit 1")],
        )
    });
    let [text, json, junit, html] = tests.map(finish).map(|(status, _, text)| {
        assert_eq!(status, Some(3), "{text}");
        text
    });
    assert!(
        text.contains("\nNOT DECIDED")
            && json.contains("\"passed\": false")
            && html.contains(">NOT DECIDED<")
    );
    assert_eq!(["<testcase ", "<skipped"].map(|tag| junit.matches(tag).count()), [3, 2], "{junit}");
}

#[test]
#[cfg(unix)]
fn an_interrupted_test_says_so() {
    // The fourth field is the parent of the supervisor.
    let (status, _, text) =
        finish(start("", &["sh", "-c", "kill -INT $(cut -d' ' -f4 /proc/$PPID/stat); sleep 99"]));
    assert!(status == Some(1) && text.contains("INTERRUPTED"), "{text}");
}

#[test]
fn nothing_is_started_if_the_report_cannot_be_written() {
    let (status, _, text) = finish(start("--output no/such/folder", &["no-such-lamp"]));
    assert!(
        status == Some(1) && text.contains("cannot be written") && !text.contains("no-such-lamp"),
        "{text}"
    );
}

#[test]
#[ignore = "needs paho-mqtt"]
fn a_crash_before_the_first_connection_comes_first_and_blames_the_port_only_if_it_may() {
    for (call, is_about_port) in [("1 / 0", false), ("mqtt.Client().connect('127.0.0.1', 0)", true)]
    {
        let source = format!("import paho.mqtt.client as mqtt\n{call}\n");
        let folder = crate::common::answer::folder(&[("a.py", &source)]);
        let script = folder.path().join("a.py");
        let (_, _, text) = finish(start("", &["python3", &script.to_string_lossy()]));
        assert!(text.starts_with("It ended with exit status 1: "), "{text}");
        assert_eq!(text.contains("`--port`"), is_about_port, "{text}");
    }
}
