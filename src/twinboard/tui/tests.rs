//! Tests of the terminal interface for simulated runs. They press keys and read the drawn screen,
//! without a real terminal.
//!
//! The keys: space plays or pauses, `+` and `-` change the speed, `n` and `p` go to the next and
//! the previous packet, `g` goes to a time, and a digit clicks that sensor. `c` opens the menu of
//! the cables, and `k` that of the boards and their parts. `b` copies the run, Tab switches between
//! the copies, `v` shows the verdict, and `s` saves.
//!
//! Most tests run `dual-board`. The screen shows sensor 2 as "2OK", and after a click as "2KO". A
//! run that is written as one line begins with "tb1:".

use std::sync::Arc;
use std::time::Duration;

use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Cell;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::spec::RunSpec;

use super::app::Mode;
use super::*;

struct TestApp {
    app: App,
    terminal: Terminal<TestBackend>,
}

impl TestApp {
    fn at(scenario: &str) -> Self {
        Self::of(Folder::builtin(scenario).expect("a built-in scenario"))
    }

    fn of(folder: Folder) -> Self {
        // Without the script, so that only keys change the run.
        let spec = RunSpec::new(folder, 1).with_steps(Vec::new());
        let system = Arc::new(spec.to_system().expect("a valid scenario"));
        let timeline = Timeline::new(system, spec).expect("it can be simulated");
        let Ok(terminal) = Terminal::new(TestBackend::new(150, 40));
        Self { app: App::new(timeline), terminal }
    }

    /// Presses a key. Returns the file to write if that key saves the run.
    fn key(&mut self, code: KeyCode) -> Option<NewFile> {
        self.app.handle_key(KeyEvent::new(code, KeyModifiers::NONE))
    }

    /// Presses the key of each character, spaces included.
    fn keys(&mut self, letters: &str) {
        for letter in letters.chars() {
            assert!(self.key(KeyCode::Char(letter)).is_none(), "{letter}");
        }
    }

    fn go_to(&mut self, seconds: &str) {
        self.keys("g");
        self.keys(seconds);
        self.key(KeyCode::Enter);
    }

    fn screen(&mut self) -> String {
        let Ok(_) = self.terminal.draw(|frame| self.app.draw(frame));
        let buffer = self.terminal.backend().buffer();
        let rows = buffer.content.chunks(usize::from(buffer.area.width));
        rows.map(|row| row.iter().map(Cell::symbol).collect::<String>() + "\n").collect()
    }

    fn assert_shows(&mut self, expected: &str) {
        let screen = self.screen();
        assert!(screen.contains(expected), "no {expected:?} in\n{screen}");
    }

    /// How many steps of the simulation lie before the moment that is shown.
    fn position(&self) -> u64 {
        self.app.timeline.position()
    }
}

#[test]
fn keys_move_through_the_run() {
    let mut test = TestApp::at("dual-board");
    test.assert_shows("paused, speed 1 ×, step 0 of 0 known");
    test.key(KeyCode::Right);
    test.key(KeyCode::Right);
    assert_eq!(test.position(), 2);
    test.key(KeyCode::Left);
    test.assert_shows("step 1 of 2 known");
    test.app.handle_key(KeyEvent::new(KeyCode::Right, KeyModifiers::SHIFT));
    assert_eq!(test.position(), 51);
    test.go_to("3.5");
    test.assert_shows("3.500000 s of 3.500000 s");
    test.assert_shows("bridge_to_broker1 connected");
    test.assert_shows("1OK");
    test.assert_shows("PUBCOMP");
    let position = test.position();
    test.keys("p");
    assert!(test.position() < position);
    test.keys("nn");
    test.key(KeyCode::PageUp);
    assert_eq!(test.position(), 0);
    test.key(KeyCode::End);
    assert!(test.position() >= position);
    test.key(KeyCode::Home);
    test.keys("+ ");
    test.app.advance(Duration::from_millis(100));
    test.assert_shows("playing, speed 10 ×");
    test.assert_shows("1.000000 s of");
    test.keys("-- ");
    test.assert_shows("paused, speed 0.1 ×");
    test.go_to("x");
    test.go_to("9999");
    test.assert_shows("write a time from 0 to 7200 seconds");
    test.keys("?");
    test.assert_shows("50 steps");
    test.keys(" q");
    assert!(test.app.should_quit);
    assert_eq!(test.app.changed_run(), None);
}

#[test]
fn commands_are_part_of_the_saved_run() {
    let mut test = TestApp::at("dual-board");
    test.go_to("3");
    test.keys("2");
    test.assert_shows("2KO");
    test.assert_shows("done");
    // Choose the bridge's cable, and cut it.
    test.keys("c");
    test.assert_shows("Which cable?");
    while !test.screen().contains("bridge_to_broker1: ") {
        let Mode::Menu(menu) = &test.app.mode else { panic!("a menu") };
        if menu.items[menu.selected].0.starts_with("bridge") {
            test.key(KeyCode::Enter);
        } else {
            test.key(KeyCode::Down);
        }
    }
    test.assert_shows("drop the next PUBREC");
    test.key(KeyCode::Down);
    test.key(KeyCode::Enter);
    test.assert_shows("cable bridge_to_broker1");
    test.go_to("3.5");
    test.assert_shows("bridge_to_broker1 reconnecting");
    test.keys("k");
    test.assert_shows("power off board1");
    test.key(KeyCode::Enter);
    test.assert_shows("no power");
    let Some(NewFile { stem, text }) = test.key(KeyCode::Char('s')) else {
        panic!("a request to save")
    };
    assert_eq!(stem, "dual-board-1");
    let read = RunSpec::read(&text).expect("a valid run");
    let commands: Vec<_> = read.manual_steps.iter().map(|step| step.action.to_string()).collect();
    let expected = [
        "toggle sensor 2 on card1_monitor",
        "cut the cable of bridge_to_broker1",
        "power off board1",
    ];
    assert_eq!(commands, expected);
    test.app.saved(Ok("dual-board-1.toml".into()));
    test.assert_shows("tb1:");
    test.key(KeyCode::Esc);
    test.app.saved(Err(io::Error::other("no room")));
    test.assert_shows("the run could not be saved: no room");
    assert!(test.app.changed_run().is_some_and(|run| run.starts_with("tb1:")));
}

#[test]
fn two_runs_are_compared() {
    let mut test = TestApp::at("dual-board");
    test.go_to("5");
    test.key(KeyCode::Tab);
    test.assert_shows("there is only one run");
    test.go_to("3");
    // Copy the run at 3 s, and click sensor 5 in only one of the two.
    test.keys("b5");
    test.assert_shows("one of two runs");
    test.go_to("5");
    test.assert_shows("5KO");
    test.key(KeyCode::Tab);
    test.assert_shows("the two runs differ from 3.000000 s on");
    test.go_to("5");
    test.assert_shows("5OK");
}

#[test]
fn a_missing_sensor_is_reported() {
    let mut test = TestApp::at("counting");
    test.go_to("4");
    test.keys("1");
    test.assert_shows("no program has a sensor 1");
    test.assert_shows("counter online");
}

#[test]
fn the_verdict_does_not_change_the_run() {
    let mut test = TestApp::at("dual-board");
    test.go_to("3");
    test.keys("ck");
    test.key(KeyCode::Esc);
    let before = test.position();
    test.keys("v");
    test.assert_shows("every promise");
    test.keys(" ");
    test.assert_shows("3.000000 s of 3.000000 s");
    assert_eq!(test.position(), before);
}

#[test]
fn a_small_terminal_does_not_panic() {
    for (width, height) in [(80, 24), (30, 10), (8, 3), (1, 1)] {
        let mut test = TestApp::at("dual-board");
        let Ok(terminal) = Terminal::new(TestBackend::new(width, height));
        test.terminal = terminal;
        test.go_to("3");
        for mode in ["", "?", "c", "k", "v", "g"] {
            test.keys(mode);
            test.screen();
            test.key(KeyCode::Esc);
        }
    }
}

#[test]
fn a_title_cannot_control_the_terminal() {
    let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
    for text in folder.files.values_mut() {
        *text = text.replace("\"Greenhouse\"", r#""Green\u202e\u001b\u009bhouse""#);
    }
    let screen = TestApp::of(folder).screen();
    assert!(
        screen.contains("Green") && !screen.contains(['\u{202e}', '\u{1b}', '\u{9b}']),
        "{screen:?}"
    );
}

#[test]
fn a_broker_with_a_full_disk_does_not_look_healthy() {
    let mut test = TestApp::at("counting");
    test.go_to("1");
    let board = twinboard_configuration::system::HostName::new("board1");
    let fault = Some(twinboard_configuration::system::DiskFault::Full);
    test.app
        .timeline
        .command(&twinboard_configuration::system::Command::Disk { board, fault })
        .expect("a step");
    test.assert_shows("broker cannot save");
    test.assert_shows("disk: it is full");
}
