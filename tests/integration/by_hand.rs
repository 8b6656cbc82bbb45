//! `twinboard run --by-hand`: steps are written to its standard input, answers come on standard
//! output.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

const SCENARIO: &str = "title = 'T'\n\
    [[board]]\nname = 'one'\nconf = 'one.conf'\nprogram = [{ name = 'c1', kind = 'card1' }]\n\
    [[step]]\nwait_until = { online = 'c1' }\n\
    [[expect]]\nshows = { program = 'c1', sensor = 2, as = 'ok' }\n";

struct ByHand {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl ByHand {
    fn new(folder: &std::path::Path) -> Self {
        std::fs::write(folder.join("scenario.toml"), SCENARIO).expect("a file");
        std::fs::write(folder.join("one.conf"), "allow_anonymous true\n").expect("a file");
        let mut process = Command::new(env!("CARGO_BIN_EXE_twinboard"));
        process.arg("run").arg(folder).arg("--data").arg(folder.join("data"));
        process.args(["--ports", "auto", "--by-hand"]);
        process.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = process.spawn().expect("twinboard starts");
        let input = child.stdin.take().expect("a pipe");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Self { child, input, output }
    }

    fn write(&mut self, line: &str) {
        writeln!(self.input, "{line}").expect("twinboard reads its input");
    }

    fn read_line(&mut self) -> String {
        let mut line = String::new();
        self.output.read_line(&mut line).expect("text");
        line.trim_end().to_owned()
    }

    /// Reads up to the first line that starts with `start`; returns all these lines.
    fn read_until(&mut self, start: &str) -> Vec<String> {
        let mut lines = Vec::new();
        loop {
            lines.push(self.read_line());
            let last = &lines[lines.len() - 1];
            assert!(!last.is_empty(), "the output ended before {start:?}: {lines:?}");
            if last.starts_with(start) {
                return lines;
            }
        }
    }

    fn check(&mut self, line: &str, expected: &str) {
        self.write(line);
        assert_eq!(self.read_line(), expected, "{line}");
    }
}

#[test]
fn each_step_is_executed_and_a_wrong_step_does_not_end_the_run() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut session = ByHand::new(folder.path());
    for sensor in [1, 3] {
        let done = format!("done: set sensor {sensor} on c1 to OK");
        let set = format!("set = {{ program = 'c1', sensor = {sensor}, ok = true }}");
        session.check(&set, &done);
    }
    // The two clicks have been sent.
    session.check(
        "wait_until = { quiet = true }",
        "done: wait until nothing is queued and nothing waits to be sent, at most 10 s",
    );
    session.check(
        "message = { program = 'c1', topic = 'a/b', payload = 'x', retain = true }",
        "done: publish a/b = \"x\" as c1 (QoS 2, retained)",
    );
    session.check("hold = 'c1'", "done: the cable of c1: hold every packet");
    session.check("cut = 'c2'", "wrong: there is no cable `c2`");
    assert_eq!(session.read_line(), "    help: did you mean `c1`?");
    session.write("no step at all");
    assert!(session.read_line().starts_with("wrong: "));
    session
        .check("set = { program = 'c1', sensor = 2, ok = true }", "done: set sensor 2 on c1 to OK");
    // The PUBLISH reaches the cable a moment later.
    loop {
        session.write("show");
        let shown = session.read_until("one: any client to one, no faults").join("\n");
        if shown.contains("held: 1. out, connection ") {
            let expected =
                "c1: c1 to one, with faults\n    fault: hold every packet\n    held: 1. out";
            assert!(shown.starts_with(expected) && shown.contains("PUBLISH"), "{shown}");
            break;
        }
    }
    let release = "release = { cable = 'c1', direction = 'out' }";
    session.check(release, "done: the cable of c1: let 1 packet go (out)");
    session.check(
        "freeze = { broker = 'one' }, say = 'two keys in a line'",
        "done: freeze the broker of one",
    );
    session.write("thaw = { program = 'c1' }");
    assert_eq!(session.read_line(), "not done: thaw c1: c1 is not frozen");
    session.check("thaw = { broker = 'one' }", "done: thaw the broker of one");
    session.check(
        "disk_full = 'one'",
        "not done: fill the disk of one: the broker of one does not use its disk: set `persistence true` in its \
         config file",
    );
    session.check("mend = 'c1'", "done: mend the cable of c1");
    session.write("help");
    session.read_until("  quit ");
    session.check("wait = 0.01", "done: wait 0.01 s");
    session.check(
        "wait_until = { offline = 'c1' }, within = 1",
        "not done: wait until c1 is not connected, at most 1 s: the condition did not become true within 1 s: c1 is \
         connected",
    );
    drop(session.input);
    let mut verdict = String::new();
    std::io::Read::read_to_string(&mut session.output, &mut verdict).expect("text");
    assert!(verdict.contains("kept    c1 shows sensor 2 as OK"), "{verdict}");
    assert!(verdict.contains("PASSED"), "{verdict}");
    assert!(session.child.wait().expect("twinboard ends").success());
}

#[test]
fn a_line_that_is_not_utf_8_does_not_end_the_input() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut session = ByHand::new(folder.path());
    session.input.write_all(b"# 21 \xb0C\n").expect("twinboard reads its input");
    session
        .check("set = { program = 'c1', sensor = 2, ok = true }", "done: set sensor 2 on c1 to OK");
    drop(session.input);
    std::io::copy(&mut session.output, &mut std::io::sink()).expect("the report");
    assert!(session.child.wait().expect("twinboard ends").success());
}
