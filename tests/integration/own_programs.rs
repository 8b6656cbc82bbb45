//! Programs of the kind `command` under `twinboard run`: consent, their processes, and how they are judged.
#![cfg(target_os = "linux")]

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use twinboard_messaging::mqtt::QoS;

use crate::common::client::Client;
use crate::common::process::free_port;

/// It starts a child, and one that leaves its session. The file `pids` gets the ids of all three.
const FAMILY: &str = "sleep 600 & a=$!; setsid sleep 600 & echo $$ $a $! > new; mv new pids; wait";

/// A board with a shell script as its program `own`.
fn scenario(script: &str, port: u16) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = "title = 'T'\nstep = [{ wait_until = { online = 'c1' } }]\n\
        [[board]]\nname = 'one'\nconf = 'one.conf'\n\
        [[board.program]]\nname = 'c1'\nkind = 'card1'\n\
        [[board.program]]\nname = 'own'\nkind = 'command'\ncommand = ['sh', 'own.sh', 'a b; $HOME']\n\
        client_id = 'mine'\nsensors = [{ name = 'door' }]\n";
    let conf = format!("listener {port} 127.0.0.1\nallow_anonymous true\n");
    for (name, text) in [("scenario.toml", scenario), ("one.conf", &conf), ("own.sh", script)] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    folder
}

fn twinboard(command: &str, folder: &Path, flags: &[&str]) -> Command {
    let mut process = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    process.arg(command).arg(folder).args(flags);
    if command == "run" {
        process.arg("--data").arg(folder.join("data"));
    }
    process
}

/// The exit status, and all that was printed.
fn output(mut command: Command) -> (Option<i32>, String) {
    let output = command.output().expect("twinboard starts");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

fn eventually<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let until = Instant::now() + Duration::from_mins(1);
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < until, "{what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// A run that takes its steps from the test.
struct Lab {
    child: Child,
    answers: BufReader<ChildStdout>,
    port: u16,
    folder: TempDir,
}

impl Lab {
    fn start(script: &str) -> Self {
        let port = free_port();
        let folder = scenario(script, port);
        let mut command = twinboard("run", folder.path(), &["--allow-commands", "--by-hand"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("twinboard starts");
        let answers = BufReader::new(child.stdout.take().expect("a pipe"));
        let mut lab = Self { child, answers, port, folder };
        lab.step("wait_until = { online = 'c1' }");
        lab
    }

    fn answer(&mut self, step: &str) -> String {
        writeln!(self.child.stdin.as_mut().expect("a pipe"), "{step}").expect("twinboard reads");
        let mut answer = String::new();
        self.answers.read_line(&mut answer).expect("text");
        answer
    }

    fn step(&mut self, step: &str) {
        let answer = self.answer(step);
        assert!(answer.starts_with("done: "), "{step}: {answer}");
    }

    /// Waits for a file that the script writes, and removes it.
    fn take(&self, name: &str) -> String {
        let path = self.folder.path().join(name);
        let text = eventually(name, || std::fs::read_to_string(&path).ok());
        std::fs::remove_file(path).expect("a file");
        text
    }

    fn processes(&self) -> Processes {
        let pids = self.take("pids");
        Processes(pids.split_whitespace().map(|pid| format!("/proc/{pid}/stat").into()).collect())
    }

    /// Ends the run with its verdict, and returns the exit status and the report.
    fn finish(mut self) -> (Option<i32>, String) {
        drop(self.child.stdin.take());
        let report = std::io::read_to_string(&mut self.answers).expect("text");
        (self.child.wait().expect("twinboard ends").code(), report)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            self.child.kill().and_then(|()| self.child.wait()).expect("twinboard can be killed");
        }
    }
}

struct Processes(Vec<PathBuf>);

impl Processes {
    /// Waits until all have this state of proc(5); none is a process that has ended.
    fn wait_until(&self, state: Option<char>) {
        let of = |path: &PathBuf| {
            let text = std::fs::read_to_string(path).ok()?;
            text.rsplit_once(") ")?.1.chars().next().filter(|state| *state != 'Z')
        };
        let what = format!("{:?} are {state:?}", self.0);
        eventually(&what, || self.0.iter().all(|path| of(path) == state).then_some(()));
    }
}

#[test]
fn a_script_about_a_program_that_is_left_out_is_not_simulated() {
    let folder = tempfile::tempdir().expect("a folder");
    let exercise = folder.path().join("exercise");
    assert_eq!(output(twinboard("new", &exercise, &["--like", "own-program"])).0, Some(0));
    let (status, text) = output(twinboard("sim", &exercise, &[]));
    assert!(
        status == Some(1) && text.contains("cannot be judged without `card1_monitor`"),
        "{text}"
    );
    assert!(!text.contains("FAILED"), "{text}");
}

/// Runs the exercise's script with its solution, and these steps after it.
#[track_caller]
fn check_solution(engine: &str, more_steps: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let exercise = folder.path().join("exercise");
    assert_eq!(output(twinboard("new", &exercise, &["--like", "own-program"])).0, Some(0));
    std::fs::copy(exercise.join("solution.py"), exercise.join("card1.py")).expect("a copy");
    let scenario = std::fs::read_to_string(exercise.join("scenario.toml")).expect("a scenario");
    std::fs::write(exercise.join("scenario.toml"), scenario + more_steps).expect("a file");
    let (status, text) = output(twinboard(
        "run",
        &exercise,
        &["--allow-commands", "--ports", "auto", "--engine", engine],
    ));
    assert_eq!(status, Some(0), "{engine}: {text}");
}

#[test]
#[ignore = "needs paho-mqtt"]
fn the_solution_of_the_exercise_keeps_its_state_on_both_engines() {
    check_solution("native", "");
    check_solution("rumqttd", "");
}

#[test]
#[ignore = "needs paho-mqtt"]
fn the_solution_of_the_exercise_starts_after_a_bad_retained_payload() {
    let steps = ["{", "[1]", "{}"].map(|payload| {
        format!(
            "[[step]]\nkill = {{ program = 'card1_monitor' }}\n\
             [[step]]\nconsole = \"mosquitto_pub -h board1 -t sensors/card1 -q 1 -r -m '{payload}'\"\n\
             [[step]]\nwait_until = {{ quiet = true }}\n\
             [[step]]\nstart = {{ program = 'card1_monitor' }}\n\
             [[step]]\nwait_until = {{ shows = {{ program = 'global_display', sensor = 2, as = 'ok' }} }}\n\
             [[step]]\nset = {{ program = 'card1_monitor', sensor = 2, ok = false }}\n\
             [[step]]\nwait_until = {{ shows = {{ program = 'global_display', sensor = 2, as = 'ko' }} }}\n"
        )
    });
    check_solution("native", &steps.concat());
}

#[test]
fn nothing_is_executed_without_consent() {
    let folder = scenario("touch executed", free_port());
    let (status, text) = output(twinboard("run", folder.path(), &[]));
    assert_eq!(status, Some(1), "{text}");
    assert!(text.contains("--allow-commands") && text.contains("sh own.sh"), "{text}");
    for command in ["sim", "check"] {
        let (status, text) = output(twinboard(command, folder.path(), &[]));
        assert!(status == Some(0) && text.contains("left out"), "{command}: {text}");
    }
    assert!(!folder.path().join("executed").exists());
}

#[test]
fn each_fault_acts_on_a_program_and_all_its_children() {
    let mut lab = Lab::start(FAMILY);
    let processes = lab.processes();
    lab.step("freeze = { program = 'own' }");
    processes.wait_until(Some('T'));
    lab.step("thaw = { program = 'own' }");
    processes.wait_until(Some('S'));
    lab.step("freeze = { program = 'own' }");
    lab.step("kill = { program = 'own' }");
    processes.wait_until(None);
    let start = "start = { program = 'own' }";
    for (start, end) in [(start, "stop = { program = 'own' }"), (start, "power_off = 'one'")] {
        lab.step(start);
        let processes = lab.processes();
        lab.step(end);
        processes.wait_until(None);
    }
    lab.step("power_on = 'one'");
    let processes = lab.processes();
    lab.finish();
    processes.wait_until(None);
}

#[test]
fn no_process_outlives_a_lab_that_is_killed() {
    for is_frozen in [false, true] {
        let mut lab = Lab::start(FAMILY);
        let processes = lab.processes();
        if is_frozen {
            lab.step("freeze = { program = 'own' }");
        }
        drop(lab);
        processes.wait_until(None);
    }
}

/// The lab is killed after it has started the process, and before that has asked to end with it.
#[test]
fn a_program_does_not_start_after_the_end_of_the_lab_that_has_asked_for_it() {
    let start = |parent: u32| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
        command.args(["die-with-parent", "sh", "-c", "echo started $TWINBOARD_PARENT"]);
        command.env("TWINBOARD_PARENT", parent.to_string()).output().expect("it starts")
    };
    let mut ended = Command::new("true").spawn().expect("it starts");
    ended.wait().expect("it ends");
    let orphan = start(ended.id());
    assert_eq!((orphan.status.success(), &orphan.stdout[..]), (false, &b""[..]));
    assert_eq!(start(std::process::id()).stdout, b"started\n");
}

#[test]
fn no_process_outlives_a_stop_signal_to_the_lab_and_to_the_supervisor() {
    let lab = Lab::start(&format!("echo $PPID > supervisor; {FAMILY}"));
    let processes = lab.processes();
    let ids = [lab.take("supervisor").trim().to_owned(), lab.child.id().to_string()];
    assert!(Command::new("kill").args(ids).status().expect("kill starts").success());
    processes.wait_until(None);
}

#[test]
fn a_program_that_floods_never_connects_and_ignores_sigterm_harms_nothing() {
    let mut lab = Lab::start("trap '' TERM; echo $$ > new; mv new pids; exec yes");
    let processes = lab.processes();
    lab.step("toggle = { program = 'c1', sensor = 2 }");
    lab.step("stop = { program = 'own' }");
    processes.wait_until(None);
    let (status, report) = lab.finish();
    assert!(status == Some(0) && report.contains("has not connected"), "{report}");
}

#[test]
fn a_crash_fails_the_run_with_the_last_output() {
    let mut lab =
        Lab::start("echo $$ > new; mv new pids; printf 'no such \\033[2Jmodule' >&2; exit 3");
    lab.processes().wait_until(None);
    lab.step("wait = 1");
    let (status, report) = lab.finish();
    assert_eq!(status, Some(1), "{report}");
    assert!(report.contains("exit status 3: no such ") && !report.contains('\x1b'), "{report}");
}

#[test]
fn a_program_gets_its_arguments_and_each_click() {
    let mut lab = Lab::start("read a; read b; echo \"$1|$a|$b\" > new; mv new input; sleep 600");
    lab.step("set = { program = 'own', sensor = 'door', ok = false }");
    lab.step("toggle = { program = 'own', sensor = 'door' }");
    assert_eq!(lab.take("input"), "a b; $HOME|{\"door\": false}|{\"door\": true}\n");
}

/// The test is the program's client here.
#[test]
fn a_program_is_on_its_cable_at_its_own_port_and_at_the_port_of_its_board() {
    let mut lab = Lab::start("echo $MQTT_HOST:$MQTT_PORT > new; mv new address; sleep 600");
    let own = lab.take("address").trim().parse().expect("an address");
    let public = ([127, 0, 0, 1], lab.port).into();
    let mut stranger = Client::new("stranger", true);
    stranger.connect(public).expect("a connection");
    for (id, address) in [("any", own), ("mine", public)] {
        let mut client = Client::new(id, true);
        client.connect(address).expect("a connection");
        lab.step("wait_until = { online = 'own' }");
        lab.step("cut = 'own'");
        assert!(client.receive().is_err() && client.connect(address).is_err(), "{id}");
        stranger.subscribe("a", QoS::AtLeastOnce).expect("its connection is not cut");
        lab.step("mend = 'own'");
    }
}

/// Connects to this port with a keep-alive of one second and without an id, as the file descriptor 3.
fn connecting(port: &str) -> String {
    format!(
        r#"exec bash -c 'exec 3<>/dev/tcp/127.0.0.1/{port}; printf "\x10\x0c\0\4MQTT\4\2\0\1\0\0" >&3; exec sleep 600'"#
    )
}

#[test]
fn a_crash_fails_the_run_even_if_a_step_starts_the_program_again() {
    let mut lab = Lab::start(
        "[ -e second ] && exec sleep 600; touch second; echo $$ > new; mv new pids; exit 4",
    );
    lab.processes().wait_until(None);
    lab.step("wait = 1");
    lab.step("start = { program = 'own' }");
    let (status, report) = lab.finish();
    assert!(status == Some(1) && report.contains("exit status 4"), "{report}");
}

#[test]
fn a_program_that_stays_away_fails_the_run_unless_its_cable_is_cut() {
    for is_cut in [false, true] {
        let mut lab = Lab::start(&connecting("$MQTT_PORT"));
        lab.step("wait_until = { online = 'own' }");
        // The broker drops it for its silence. The program does not notice that, and keeps its socket open.
        lab.step("wait_until = { offline = 'own' }");
        lab.step(if is_cut { "cut = 'own'" } else { "wait = 2.5" });
        let (status, report) = lab.finish();
        assert_eq!(status, Some((!is_cut).into()), "{report}");
        assert_eq!(report.contains("twice its keep-alive"), !is_cut, "{report}");
    }
}

#[test]
#[ignore = "needs Python"]
fn a_program_that_hangs_up_at_each_repeated_pubrel_is_named_and_fails_the_run() {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/forgetful.py");
    for way in ["close", "disconnect", "reset"] {
        // Each line of the program becomes a file with its number.
        let mut lab = Lab::start(&format!(
            "python3 '{program}' {way} | while read line; do n=$((n + 1)); touch line$n; done"
        ));
        lab.take("line1");
        lab.step("fault = { cable = 'own', direction = 'in', cut_before = { packet = 'PUBREL' } }");
        let mut publisher = Client::new("publisher", true);
        publisher.connect(([127, 0, 0, 1], lab.port).into()).expect("a connection");
        publisher.publish("t", "x", QoS::ExactlyOnce, false).expect("it is sent");
        publisher.finish().expect("its handshake ends");
        lab.take("line5");
        let (status, report) = lab.finish();
        assert_eq!(status, Some(1), "{way}: {report}");
        for words in ["does not stay connected", "answer every PUBREL with PUBCOMP"] {
            assert!(report.contains(words), "{way}: {report}");
        }
    }
}

#[test]
fn a_program_is_recognized_by_its_process() {
    let mut lab = Lab::start(&connecting("$(cut -d\\  -f2 one.conf | head -n 1)"));
    lab.step("wait_until = { online = 'own' }");
}

#[test]
fn a_client_of_no_known_program_leaves_the_question_open_and_fails_a_cut() {
    for cuts in [false, true] {
        let mut lab = Lab::start("exec sleep 600");
        let mut stranger = Client::new("stranger", true);
        stranger.connect(([127, 0, 0, 1], lab.port).into()).expect("a connection");
        lab.step("wait = 0.5");
        if cuts {
            assert!(!lab.answer("cut = 'own'").starts_with("done: "));
        }
        let (status, report) = lab.finish();
        assert_eq!(status, Some(cuts.into()), "{report}");
        assert!(
            report.contains("no known program") && !report.contains("has not connected"),
            "{report}"
        );
    }
}

#[test]
fn the_port_of_a_program_refuses_connections_while_its_broker_is_down() {
    let mut lab = Lab::start("echo $MQTT_HOST:$MQTT_PORT > new; mv new address; exec sleep 600");
    let own: std::net::SocketAddr = lab.take("address").trim().parse().expect("an address");
    lab.step("stop = { broker = 'one' }");
    let refused = std::net::TcpStream::connect(own).map(drop).map_err(|error| error.kind());
    assert_eq!(refused, Err(std::io::ErrorKind::ConnectionRefused));
    lab.step("start = { broker = 'one' }");
    Client::new("any", true).connect(own).expect("a connection");
}

#[test]
fn a_program_that_never_connects_fails_the_run_and_an_unread_click_is_named() {
    let mut lab = Lab::start("exec sleep 600");
    lab.step("toggle = { program = 'own', sensor = 'door' }");
    let (status, report) = lab.finish();
    assert_eq!(status, Some(1), "{report}");
    assert!(
        report.contains("has never connected") && report.contains("standard input"),
        "{report}"
    );
}

#[test]
fn a_child_gets_one_stop_signal_and_time_to_save() {
    let child = r"trap 'echo >> signals' TERM; touch ready; until [ -e signals ]; do sleep 0.05; done; sleep 0.5; mv signals saved";
    let mut lab = Lab::start(&format!("sh -c \"{child}\"; echo ended"));
    lab.take("ready");
    lab.step("stop = { program = 'own' }");
    assert_eq!(lab.take("saved"), "\n");
}
