//! The dual board with each broker and each program in a process of its own, and with real windows.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::terminal::{Job, TIMEOUT, in_own_network, readme};
use crate::common::example::{Example, command, path_of};

/// A screen, and a folder with the config files.
struct Desk {
    display: String,
    folder: tempfile::TempDir,
    _screen: Job,
}

impl Desk {
    fn new() -> Self {
        Self::with_screen("1920x1080x24")
    }

    fn with_screen(size: &str) -> Self {
        let mut server = Command::new("Xvfb");
        server.args(["-displayfd", "1", "-nolisten", "unix", "-noreset"]);
        server.args(["-screen", "0", size]).stdout(Stdio::piped());
        let mut screen = Job::start(&mut server);
        let display = format!(":{}", screen.lines().next().expect("the number of the display"));
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["board1.conf", "board2.conf"] {
            let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("broker-configs/dual-board");
            std::fs::copy(from.join(name), folder.path().join(name)).expect("a file");
        }
        Self { display, folder, _screen: screen }
    }

    fn command(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let program = words.next().expect("a program");
        let mut command = Command::new(if program == "twinboard" {
            env!("CARGO_BIN_EXE_twinboard")
        } else {
            program
        });
        command.args(words).current_dir(&self.folder).env("DISPLAY", &self.display);
        command.env("TWINBOARD_DATA", self.folder.path()).env_remove("WAYLAND_DISPLAY");
        command.env("TWINBOARD_THEME", "Light");
        command
    }

    /// Empty if the command fails.
    fn output(&self, line: &str) -> String {
        let output = self.command(line).output().expect("the command starts");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Starts the window manager with this config file, or else its default one, and waits until it
    /// manages the screen. The path must be absolute, because openbox changes to the home folder.
    fn start_openbox(&self, settings: Option<&Path>) -> Job {
        let mut command = self.command("openbox");
        if let Some(settings) = settings {
            command.arg("--config-file").arg(settings);
        }
        let manager = Job::start(command.stderr(Stdio::null()));
        let desktops = || self.output("xdotool get_num_desktops").parse().unwrap_or(0);
        wait_until("openbox runs", || desktops() > 0);
        manager
    }

    /// Starts a program, and gives its window a known size, in one of three columns of the screen.
    fn open(&self, line: &str, title: &str, column: u32) -> (Job, Window) {
        let job = Job::start(self.command(line).stderr(Stdio::null()));
        let search = format!("xdotool search --onlyvisible --name {title}");
        wait_until(title, || !self.output(&search).is_empty());
        let (id, left) = (self.output(&search), 640 * column);
        self.output(&format!("xdotool windowmove {id} {left} 0 windowsize {id} 600 600"));
        (job, Window { left })
    }

    /// Waits until the first tiles of a window have these states: `o` for OK, `x` for KO.
    fn wait_for_tiles(&self, window: Window, expected: &str) {
        self.wait_for_states(|tile| window.point(tile), expected);
    }

    /// The same for the tiles at these points of the screen.
    fn wait_for_states(&self, point: impl Fn(u32) -> (u32, u32), expected: &str) {
        let state = |tile| {
            let (x, y) = point(tile);
            let format = "%[fx:int(255*(r-g))]";
            let read = format!("import -window root -crop 1x1+{x}+{y} -format {format} info:");
            match self.output(&read).parse().unwrap_or(0) {
                20.. => 'x',
                ..=-20 => 'o',
                _ => '?',
            }
        };
        wait_until(expected, || (0..).zip(expected.chars()).all(|(tile, own)| state(tile) == own));
    }

    fn click(&self, window: Window, tile: u32) {
        let (x, y) = window.point(tile);
        self.output(&format!("xdotool mousemove --sync {x} {y} click 1"));
    }
}

#[derive(Clone, Copy)]
struct Window {
    left: u32,
}

impl Window {
    /// A point on a tile, away from its text. Each row has three tiles.
    fn point(self, tile: u32) -> (u32, u32) {
        (self.left + 180 + 195 * (tile % 3), if tile < 3 { 120 } else { 400 })
    }
}

fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let until = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < until, "this did not happen: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn restart_card2(broker: &str) {
    let (desk, readme) = (Desk::new(), readme("dual-board").replace("twinboard broker", broker));
    let lines = readme.rsplit("```sh\n").next().expect("a block").lines().take(5);
    let [broker1, broker2, card1, card2, display] = lines.collect::<Vec<_>>()[..] else {
        panic!("five commands")
    };
    let _brokers =
        [broker1, broker2].map(|line| Job::start(desk.command(line).stderr(Stdio::null())));
    let (_card1, monitor1) = desk.open(card1, "Card.1", 0);
    let (first_card2, monitor2) = desk.open(card2, "Card.2", 1);
    let (_display, display) = desk.open(display, "Global", 2);
    assert_eq!(desk.output("xdotool search --onlyvisible --name .").lines().count(), 3);
    for (window, states) in [(monitor1, "ooo"), (monitor2, "ooo"), (display, "oooooo")] {
        desk.wait_for_tiles(window, states);
    }

    desk.click(monitor1, 1);
    desk.wait_for_tiles(display, "oxoooo");
    desk.click(monitor2, 1);
    desk.wait_for_tiles(display, "oxooxo");

    assert!(first_card2.interrupt());
    desk.click(monitor1, 2);
    wait_until("the click has reached board 2", || {
        let retained = desk.output("mosquitto_sub -p 1884 -t sensors/card1 -C 1 -W 1");
        retained.replace(' ', "").contains(r#""sensor_3":false"#)
    });
    desk.wait_for_tiles(display, "oxooxo");

    let (_card2, monitor2) = desk.open(card2, "Card.2", 1);
    desk.wait_for_tiles(monitor2, "oxooxx");
    desk.wait_for_tiles(display, "oxxoxo");
}

#[test]
#[ignore = "needs user namespaces, Xvfb, xdotool, ImageMagick and mosquitto's clients"]
fn card_2_restores_all_states_with_twinboards_brokers() {
    in_own_network(|| restart_card2("twinboard broker"));
}

#[test]
#[ignore = "needs user namespaces, Xvfb, xdotool, ImageMagick and mosquitto"]
fn card_2_restores_all_states_with_mosquitto() {
    in_own_network(|| restart_card2("mosquitto"));
}

/// The document's test in the windows of `cargo run --example dual_board`, at the document's ports.
#[test]
#[ignore = "needs user namespaces, Xvfb, openbox, xdotool and ImageMagick"]
fn the_small_apps_windows_stop_restore_cut_and_reset() {
    in_own_network(|| {
        let desk = Desk::with_screen("1366x768x24");
        let _manager = desk.start_openbox(None);
        let config = desk.folder.path().join("bridge.conf");
        let original = include_str!("../../../src/examples/mosquitto_bridge.conf");
        std::fs::write(&config, original).expect("a file");
        let mut command = command(path_of("dual_board"));
        command.arg(config).env("DISPLAY", &desk.display).env("WINIT_X11_SCALE_FACTOR", "1");
        let mut app = Example::spawn(&mut command);
        let click =
            |x: u32, y: u32| desk.output(&format!("xdotool mousemove --sync {x} {y} click 1"));
        let close = |title: &str| {
            desk.output(&format!("xdotool search --name {title} windowactivate --sync"));
            desk.output("xdotool key alt+F4");
        };
        let [card1, card2, display] = [20, 465, 910];
        let point = |left: u32, tile: u32| (left + 25 + 140 * (tile % 3), 200 + 100 * (tile / 3));
        let shows = |left, states| desk.wait_for_states(|tile| point(left, tile), states);
        let toggle = |left, tile| click(point(left, tile).0, point(left, tile).1);
        let (start_or_stop, cut_or_mend) = (|| click(card2 + 40, 78), || click(60, 452));

        shows(card1, "ooo");
        shows(card2, "oooooo");
        toggle(card1, 1);
        shows(display, "oxoooo");
        toggle(card2, 4);
        shows(display, "oxooxo");
        start_or_stop();
        app.wait_for("[card2_monitor] Stopped");
        shows(card2, "??????");
        toggle(card1, 2);
        shows(card1, "oxx");
        app.wait_for("[bridge] Crossed to broker 2: sensors/card1  1: OK  2: KO  3: KO");
        shows(display, "oxooxo");
        start_or_stop();
        shows(card2, "oxxoxo");
        shows(display, "oxxoxo");

        cut_or_mend();
        app.wait_for("[bridge] Cut");
        toggle(card1, 0);
        app.wait_for("[bridge] Waiting");
        shows(display, "oxxoxo");
        cut_or_mend();
        shows(display, "xxxoxo");

        close("Global");
        app.wait_for("[global_display] Stopped");
        click(1300, 452);
        shows(display, "oooooo");
        close("Bridge");
        assert_eq!(app.exit_code(), Some(0));
    });
}

/// On this screen, *A+* leaves room for only one window.
#[test]
#[ignore = "needs user namespaces, Xvfb, openbox, xdotool and ImageMagick"]
fn four_windows_fill_a_laptops_screen_also_after_a_plus() {
    in_own_network(|| {
        let desk = Desk::with_screen("1366x768x24");
        let _manager = desk.start_openbox(None);
        let start = || Job::start(desk.command("twinboard").stderr(Stdio::null()));
        let program = start();
        let find = |title: &str| format!("xdotool search --onlyvisible --name {title}");
        // Openbox adds 2 by 25 pixels to each. The row has three eighths of the height.
        let sizes = [
            ("Card.1", "453x263"),
            ("Card.2", "454x263"),
            ("Global", "453x263"),
            ("^Twinboard", "1364x455"),
        ];
        let geometry = |title: &str| desk.output(&format!("{} getwindowgeometry", find(title)));
        let are_in_place = || sizes.iter().all(|(title, size)| geometry(title).ends_with(size));
        let press_f5 = || {
            desk.output(&format!("{} windowactivate --sync", find("^Twinboard")));
            desk.output("xdotool key F5");
        };
        let is_alone =
            || geometry("Card|Global").is_empty() && geometry("^Twinboard").contains(" 1348x");
        wait_until("the first places", are_in_place);
        press_f5();
        wait_until("one window", is_alone);
        press_f5();
        wait_until("the same places again", are_in_place);

        press_f5();
        wait_until("one window again", is_alone);
        assert!(program.interrupt());
        let _program = start();
        let green = "import -window root -format %[fx:int(255*(mean.g-mean.r))] info:";
        wait_until("the Lab shows OK tiles", || desk.output(green).parse().unwrap_or(0) > 4);
        assert!(is_alone());
        press_f5();
        wait_until("the same places at the next start", are_in_place);

        // With F9, the user asks for the windows although they are enlarged.
        press_f5();
        wait_until("one window once more", is_alone);
        desk.output("xdotool key F9");
        let has_a_third = || [" 453x", " 454x"].iter().any(|it| geometry("Global").contains(it));
        wait_until("the display has a third of the width", has_a_third);
    });
}

/// The windows of the next system or lesson are a new process, with settings of their own.
#[test]
#[ignore = "needs user namespaces, Xvfb, openbox and xdotool"]
fn the_next_system_begins_with_a_plus_if_the_last_one_had_it() {
    in_own_network(|| {
        let desk = Desk::with_screen("1366x768x24");
        let _manager = desk.start_openbox(None);
        let mut command = desk.command("twinboard");
        let _program = Job::start(command.env("TWINBOARD_ENLARGED", "true").stderr(Stdio::null()));
        let lab = "xdotool search --onlyvisible --name ^Twinboard getwindowgeometry";
        wait_until("the Lab is the only window", || desk.output(lab).contains(" 1348x"));
    });
}

/// The X server of a `Desk` has only an abstract socket, as for a program in a container.
#[test]
#[ignore = "needs user namespaces, Xvfb, openbox and xdotool"]
fn the_lab_leaves_room_for_a_dock() {
    in_own_network(|| {
        let desk = Desk::with_screen("1366x768x24");
        let dock = "<openbox_config><margins><left>66</left></margins></openbox_config>";
        let settings = desk.folder.path().join("openbox.xml");
        std::fs::write(&settings, dock).expect("a file");
        let _manager = desk.start_openbox(Some(&settings));
        let _program = Job::start(desk.command("twinboard").stderr(Stdio::null()));
        // Openbox adds 2 pixels to the width.
        let lab = "xdotool search --onlyvisible --name ^Twinboard getwindowgeometry";
        wait_until("the Lab is beside the dock", || desk.output(lab).contains(" 1298x"));
    });
}

/// The program is paused, so that all input waits for one late frame.
#[test]
#[ignore = "needs user namespaces, Xvfb, xdotool, ImageMagick and mosquitto's clients"]
fn each_click_and_key_acts_once_although_its_frame_is_late() {
    in_own_network(|| {
        let desk = Desk::new();
        let _broker =
            Job::start(desk.command("twinboard broker -c board1.conf").stderr(Stdio::null()));
        // Without board 2, the monitor can get its first states only from a retained message.
        let all_ok = r#"{"sensor_1":true,"sensor_2":true,"sensor_3":true}"#;
        wait_until("the broker retains the first states", || {
            let publish = format!("mosquitto_pub -t sensors/card1 -q 2 -r -m {all_ok}");
            desk.command(&publish).output().expect("the command starts").status.success()
        });
        let (program, window) = desk.open("twinboard --program card1_monitor", "Card.1", 0);
        desk.wait_for_tiles(window, "ooo");
        let mut witness = desk.command("mosquitto_sub -t sensors/card1 -q 2 -C 9 -W 60");
        let mut witness = Job::start(witness.stdout(Stdio::piped()));
        let mut states = witness.lines().map(|payload| {
            let payload: serde_json::Value = serde_json::from_str(&payload).expect("JSON");
            let letter = |key| if payload[key] == true { 'o' } else { 'x' };
            String::from_iter(["sensor_1", "sensor_2", "sensor_3"].map(letter))
        });
        assert_eq!(states.next().as_deref(), Some("ooo"));
        let id = desk.output("xdotool search --onlyvisible --name Card.1");
        desk.output(&format!("xdotool windowfocus --sync {id}"));

        desk.output(&format!("kill -STOP {}", program.id()));
        for tile in [0, 1, 1, 1, 0] {
            let (x, y) = window.point(tile);
            desk.output(&format!("xdotool mousemove {x} {y} click 1"));
        }
        desk.output("xdotool key 3 3");
        // The button of the last click stays down for longer than egui allows by default.
        let (x, y) = window.point(1);
        desk.output(&format!("xdotool mousemove {x} {y} mousedown 1"));
        desk.output(&format!("kill -CONT {}", program.id()));
        let expected = ["xoo", "xxo", "xoo", "xxo", "oxo", "oxx", "oxo"];
        assert_eq!(states.by_ref().take(expected.len()).collect::<Vec<_>>(), expected);
        let (x, y) = window.point(2);
        desk.output(&format!("xdotool sleep 1 mouseup 1 mousemove {x} {y}"));
        assert_eq!(states.next().as_deref(), Some("ooo"));
    });
}
