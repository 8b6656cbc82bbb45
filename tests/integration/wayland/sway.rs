//! A Wayland desktop without a screen: sway, with a mouse, a keyboard and screenshots.

use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use wayland_client::globals::{GlobalListContents, registry_queue_init};
use wayland_client::protocol::wl_pointer::ButtonState;
use wayland_client::protocol::wl_registry::{self, WlRegistry};
use wayland_client::{Connection, Dispatch, QueueHandle, delegate_noop};
use wayland_protocols_wlr::virtual_pointer::v1::client::zwlr_virtual_pointer_manager_v1::ZwlrVirtualPointerManagerV1;
use wayland_protocols_wlr::virtual_pointer::v1::client::zwlr_virtual_pointer_v1::ZwlrVirtualPointerV1;

const TIMEOUT: Duration = Duration::from_mins(1);
const SOCKET: &str = "wayland-1";
/// Sway does not run as root.
const NOBODY: u32 = 65_534;
/// Linux's code of the left mouse button.
const BTN_LEFT: u32 = 0x110;

/// Asks until there is an answer.
#[track_caller]
pub fn wait_for<T>(what: &str, mut answer: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(answer) = answer() {
            return answer;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A process that is killed when it is dropped.
pub struct Running(pub Child);

impl Drop for Running {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("a process could not be stopped: {error}");
        }
    }
}

/// A window without its frame, in pixels at a scale of 100 %.
#[derive(Debug, Clone)]
pub struct Window {
    pub title: String,
    pub pos: [u32; 2],
    pub size: [u32; 2],
}

impl Window {
    pub fn contains(&self, place: [u32; 2]) -> bool {
        (0..2).all(|axis| (self.pos[axis]..self.pos[axis] + self.size[axis]).contains(&place[axis]))
    }
}

pub struct Sway {
    size: [u32; 2],
    pointer: ZwlrVirtualPointerV1,
    connection: Connection,
    /// The compositor, and a keyboard that stays: programs listen for keys only while there is one.
    processes: Vec<Running>,
    folder: TempDir,
}

impl Sway {
    /// A desktop with a screen of `size`, and these further lines in its config file.
    pub fn start(size: [u32; 2], config: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let [width, height] = size;
        let config = format!(
            "xwayland disable\nswaybg_command -\noutput * resolution {width}x{height}\n{config}\n"
        );
        std::fs::write(folder.path().join("config"), config).expect("a file");
        let mut sway = command(folder.path(), "sway");
        sway.env_remove("WAYLAND_DISPLAY").arg("-c").arg(folder.path().join("config"));
        sway.envs([("WLR_BACKENDS", "headless"), ("WLR_RENDERER", "pixman")]);
        if folder.path().metadata().expect("a folder").uid() == 0 {
            chown(folder.path(), Some(NOBODY), None).expect("root may give a folder away");
            sway.uid(NOBODY).gid(NOBODY);
        }
        let sway = Running(sway.stderr(Stdio::null()).spawn().expect("sway starts"));
        let socket = wait_for("sway", || UnixStream::connect(folder.path().join(SOCKET)).ok());
        let connection = Connection::from_socket(socket).expect("a connection");
        let (globals, queue) = registry_queue_init::<Mouse>(&connection).expect("sway answers");
        let manager: ZwlrVirtualPointerManagerV1 =
            globals.bind(&queue.handle(), 1..=1, ()).expect("sway has virtual pointers");
        let pointer = manager.create_virtual_pointer(None, &queue.handle(), ());
        connection.roundtrip().expect("sway answers");
        let mut sway = Self { size, pointer, connection, processes: vec![sway], folder };
        let keyboard = sway.command("wtype").args(["-k", "Shift_L", "-s", "600000"]).spawn();
        sway.processes.push(Running(keyboard.expect("wtype starts")));
        wait_for("the keyboard", || {
            let inputs = sway.ask("get_inputs");
            inputs.as_array()?.iter().any(|input| input["type"] == "keyboard").then_some(())
        });
        sway
    }

    /// A program on this desktop. Its home folder goes away with the desktop.
    pub fn command(&self, program: &str) -> Command {
        command(self.folder.path(), program)
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn output(&self, program: &str, arguments: &[&str]) -> Vec<u8> {
        let output = self.command(program).args(arguments).output().expect("it starts");
        assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
        output.stdout
    }

    fn ask(&self, question: &str) -> Value {
        serde_json::from_slice(&self.output("swaymsg", &["-t", question])).expect("JSON")
    }

    /// Runs one of sway's commands for the window whose title begins so.
    pub fn act_on(&self, title: &str, action: &str) {
        self.output("swaymsg", &[&format!("[title=\"^{title}\"] {action}")]);
    }

    /// The whole screen, at a scale of 100 %.
    pub fn screen(&self) -> Window {
        Window { title: String::new(), pos: [0, 0], size: self.size }
    }

    /// The windows of all workspaces.
    pub fn windows(&self) -> Vec<Window> {
        let (mut windows, mut nodes) = (Vec::new(), vec![self.ask("get_tree")]);
        while let Some(node) = nodes.pop() {
            let children = ["nodes", "floating_nodes"].map(|key| node[key].as_array());
            nodes.extend(children.into_iter().flatten().flatten().cloned());
            let number = |rect: &str, key: &str| {
                node[rect][key].as_u64().and_then(|own| u32::try_from(own).ok()).unwrap_or_default()
            };
            if node["pid"].is_number() {
                windows.push(Window {
                    title: node["name"].as_str().unwrap_or_default().to_owned(),
                    pos: ["x", "y"].map(|key| number("rect", key)),
                    size: ["width", "height"].map(|key| number("window_rect", key)),
                });
            }
        }
        windows
    }

    /// Waits for the window whose title begins so.
    pub fn window(&self, title: &str) -> Window {
        wait_for(title, || self.windows().into_iter().find(|own| own.title.starts_with(title)))
    }

    /// Presses a key in the window that has the focus.
    pub fn press(&self, key: &str) {
        self.output("wtype", &["-k", key]);
    }

    pub fn click(&self, [x, y]: [u32; 2]) {
        self.pointer.motion_absolute(0, x, y, self.size[0], self.size[1]);
        self.pointer.frame();

        for state in [ButtonState::Pressed, ButtonState::Released] {
            self.pointer.button(0, BTN_LEFT, state);
            self.pointer.frame();
        }
        self.connection.roundtrip().expect("sway answers");
    }

    /// The places on the screen at which a window has a colour that `is_wanted`, row by row.
    pub fn find_colour(&self, window: &Window, is_wanted: fn([u8; 3]) -> bool) -> Vec<[u32; 2]> {
        let ([left, top], [width, height]) = (window.pos, window.size);
        let region = format!("{left},{top} {width}x{height}");
        let picture = self.output("grim", &["-s", "1", "-t", "ppm", "-g", &region, "-"]);
        let pixels = picture.splitn(4, |byte| *byte == b'\n').last().expect("a PPM file");
        let places = (0..height).flat_map(|y| (0..width).map(move |x| [left + x, top + y]));
        let all = places.zip(pixels.as_chunks::<3>().0);
        all.filter(|(_, colour)| is_wanted(**colour)).map(|(place, _)| place).collect()
    }
}

fn command(folder: &Path, program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.env("HOME", folder).env("XDG_RUNTIME_DIR", folder).env("SWAYSOCK", folder.join("ipc"));
    command.env("WAYLAND_DISPLAY", SOCKET).stdin(Stdio::null());
    command
}

/// The mouse only sends.
struct Mouse;

delegate_noop!(Mouse: ZwlrVirtualPointerManagerV1);
delegate_noop!(Mouse: ZwlrVirtualPointerV1);

impl Dispatch<WlRegistry, GlobalListContents> for Mouse {
    fn event(
        _: &mut Self,
        _: &WlRegistry,
        _: wl_registry::Event,
        _: &GlobalListContents,
        _: &Connection,
        _: &QueueHandle<Self>,
    ) {
    }
}
