//! The real windows of the dual board under a Wayland compositor, with a mouse and a keyboard.
#![cfg(target_os = "linux")]

mod sway;

use std::fs::File;

use self::sway::{Running, Sway, Window, wait_for};

const LAB: &str = "Twinboard - ";
const BOARD_1: &str = "Board 1 - ";
const BOARD_2: &str = "Board 2 - Card";
const DISPLAY: &str = "Board 2 - Global";
/// Windows have the size that they ask for, as on GNOME and KDE.
const FLOATING: &str = "for_window [title=\".*\"] floating enable, border none";
/// A sensor has more pixels than this, and a symbol or a word has fewer.
const SENSOR_PIXELS: usize = 1500;

fn start(sway: &Sway, arguments: &[&str]) -> Running {
    let mut command = sway.command(env!("CARGO_BIN_EXE_twinboard"));
    let log = File::create(sway.file("log")).expect("a file");
    Running(command.args(arguments).stderr(log).spawn().expect("it starts"))
}

fn start_dual_board(sway: &Sway) -> Running {
    start(sway, &["dual-board", "--ports", "auto"])
}

/// Closes the Lab. The program must end, and must not have warned of anything.
fn quit(sway: &Sway, mut program: Running) {
    sway.act_on(LAB, "kill");
    let status = wait_for("the end", || program.0.try_wait().expect("a child process"));
    let log = std::fs::read_to_string(sway.file("log")).expect("a log");
    assert!(status.success() && !log.contains("WARN") && !log.contains("ERROR"), "{status}: {log}");
}

fn is_green([red, green, blue]: [u8; 3]) -> bool {
    green.saturating_sub(red.max(blue)) > 20
}

fn is_red([red, green, blue]: [u8; 3]) -> bool {
    red.saturating_sub(green.max(blue)) > 30
}

/// Waits until a window shows a sensor of this colour. Returns the window, and a place on the first such sensor.
#[track_caller]
fn wait_for_sensor(sway: &Sway, title: &str, colour: fn([u8; 3]) -> bool) -> (Window, [u32; 2]) {
    wait_for(&format!("a sensor in {title}"), || {
        let window = sway.window(title);
        let place = *sway.find_colour(&window, colour).get(SENSOR_PIXELS)?;
        Some((window, place))
    })
}

/// Waits until the screen shows no other windows than these. Sway changes its picture later than its list of windows.
fn wait_until_alone(sway: &Sway, titles: &[&str]) {
    wait_for("the other windows to be hidden", || {
        let windows: Vec<_> = titles.iter().map(|title| sway.window(title)).collect();
        let light =
            sway.find_colour(&sway.screen(), |colour| colour.iter().all(|part| *part > 200));
        let outside = light.iter().filter(|place| !windows.iter().any(|own| own.contains(**place)));
        // The mouse pointer has light pixels, too.
        (outside.count() < SENSOR_PIXELS).then_some(())
    });
}

fn separate_windows(sway: &Sway) {
    wait_for_sensor(sway, LAB, is_green);
    sway.press("F9");
    for title in [BOARD_1, BOARD_2, DISPLAY] {
        sway.window(title);
    }
}

#[test]
#[ignore = "needs sway, grim and wtype"]
fn the_windows_record_a_trace_and_a_capture() {
    let (sway, folder) =
        (Sway::start([1366, 768], FLOATING), tempfile::tempdir().expect("a folder"));
    let [trace, capture] =
        ["run.jsonl", "run.pcapng"].map(|name| folder.path().join(name).display().to_string());
    let program =
        start(&sway, &["dual-board", "--ports", "auto", "--trace", &trace, "--pcapng", &capture]);
    wait_for_sensor(&sway, LAB, is_green);
    quit(&sway, program);
    for file in [trace, capture] {
        let bytes = std::fs::read(&file).expect("a file");
        assert!(String::from_utf8_lossy(&bytes).contains("sensors/all"), "{file}");
    }
}

#[test]
#[ignore = "needs sway, grim and wtype"]
fn the_first_window_fills_the_screen() {
    for (size, scale, arguments) in [
        ([1366, 768], 1, &["dual-board", "--ports", "auto"][..]),
        ([1920, 1080], 2, &["dual-board", "--ports", "auto"]),
        ([1920, 1080], 1, &["lesson", "qos"]),
    ] {
        let sway = Sway::start(size, &format!("{FLOATING}\noutput * scale {scale}"));
        let program = start(&sway, arguments);
        let lab = sway.window(LAB);
        for axis in 0..2 {
            let screen = size[axis] / scale;
            assert!(lab.size[axis] > screen * 85 / 100, "{size:?}: {lab:?}");
            assert!(lab.pos[axis] + lab.size[axis] <= screen, "{size:?}: {lab:?}");
        }
        if arguments[0] != "lesson" {
            wait_for_sensor(&sway, LAB, is_green);
        }
        assert_eq!(sway.windows().len(), 1);
        quit(&sway, program);
    }
}

#[test]
#[ignore = "needs sway, grim and wtype"]
fn clicks_closing_and_quitting_work_while_the_lab_is_hidden() {
    // Fixed places, because windows that sway arranges move when others come and go.
    let places = [(BOARD_1, 0), (BOARD_2, 450), (DISPLAY, 900)]
        .map(|(title, x)| format!("for_window [title=\"^{title}\"] move position {x} 0"));
    let sway = Sway::start([1366, 768], &format!("{FLOATING}\n{}", places.join("\n")));
    let program = start_dual_board(&sway);
    separate_windows(&sway);
    sway.act_on(LAB, "move to workspace 2");
    wait_until_alone(&sway, &[BOARD_1, BOARD_2, DISPLAY]);
    // The display is green only after the bridge has connected.
    wait_for_sensor(&sway, DISPLAY, is_green);
    let (board, [_, y]) = wait_for_sensor(&sway, BOARD_1, is_green);
    sway.click([board.pos[0] + 60, y + 20]);
    for title in [BOARD_1, BOARD_2, DISPLAY] {
        wait_for_sensor(&sway, title, is_red);
    }
    for (closed, left) in [(BOARD_2, 3), (DISPLAY, 2), (BOARD_1, 1)] {
        sway.act_on(closed, "kill");
        wait_for("a window to close", || (sway.windows().len() == left).then_some(()));
    }
    quit(&sway, program);
}

#[test]
#[ignore = "needs sway, grim and wtype"]
fn windows_remember_their_size() {
    let sway = Sway::start([1366, 768], FLOATING);
    let program = start_dual_board(&sway);
    separate_windows(&sway);
    // F9 lets the Lab ask for another size, which could overtake the one below. So this begins with a new start.
    quit(&sway, program);
    let program = start_dual_board(&sway);
    for title in [BOARD_1, BOARD_2, DISPLAY] {
        sway.window(title);
    }
    sway.act_on(BOARD_1, "move to workspace 2, focus");
    wait_until_alone(&sway, &[BOARD_1]);
    let sizes = [(LAB, [900, 500]), (BOARD_1, [520, 410])];
    for (title, size @ [width, height]) in sizes {
        sway.act_on(title, &format!("resize set {width} {height}"));
        wait_for("the new size", || (sway.window(title).size == size).then_some(()));
    }
    // Its sensors reach the right edge once it has drawn a frame of the new size.
    wait_for("a frame of the new size", || {
        let board = sway.window(BOARD_1);
        let green = sway.find_colour(&board, is_green);
        (green.iter().filter(|[x, _]| *x > board.pos[0] + 450).count() > SENSOR_PIXELS)
            .then_some(())
    });
    quit(&sway, program);
    let program = start_dual_board(&sway);
    for (title, size) in sizes {
        assert_eq!(sway.window(title).size, size, "{title}");
    }
    quit(&sway, program);
}
