//! The web page in Chromium: clicks, a cut bridge, the verdict, and a link. Its trace is the same as here.
//!
//! ```text
//! test --- WebDriver ---> chromedriver ---> Chromium --- HTTP ---> twinboard web
//! ```
//!
//! The page is one canvas. The same page in this process knows where the buttons are.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use eframe::CreationContext;
use egui::accesskit::Role;
use egui_kittest::kittest::{NodeT as _, Queryable as _};
use egui_kittest::{Harness, Node};
use serde_json::{Value, json};
use twinboard::executables::{Browser, Page};
use twinboard_configuration::conf::builtin;
use twinboard_configuration::system::System;
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::run::timeline::Timeline;

/// How long the page may take for anything. Continuous integration has a slow machine without a graphics card.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A narrower screen is that of a phone, and is touched.
const PHONE_WIDTH: u32 = 600;

// The codes of WebDriver for two keys.
const ENTER: &str = "\u{e007}";
const ESCAPE: &str = "\u{e00c}";

/// A program that runs until the test ends.
struct Server {
    child: Child,
    port: u16,
}

impl Server {
    /// Starts a program that prints its port after `before`.
    fn start(program: &str, arguments: &[&str], before: &str) -> Self {
        let mut command = Command::new(program);
        let command = command.args(arguments).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap_or_else(|why| panic!("{program}: {why}"));
        let lines = BufReader::new(child.stdout.take().expect("its output")).lines();
        let mut lines = lines.map_while(Result::ok);
        let port = lines.find_map(|line| {
            let (_, port) = line.split_once(before)?;
            port.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
        });
        // Nothing reads its output any more, but it must be able to write.
        std::thread::spawn(move || lines.for_each(drop));
        Self { child, port: port.unwrap_or_else(|| panic!("{program} {arguments:?} has ended")) }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Chromium with one page.
struct Chromium {
    driver: Server,
    session: String,
    size: [u32; 2],
}

impl Chromium {
    fn start([width, height]: [u32; 2]) -> Self {
        let driver = Server::start("chromedriver", &["--port=0"], "successfully on port ");
        let is_phone = width < PHONE_WIDTH;
        let options = json!({
            "args": [
                "--headless=new", "--no-sandbox", "--use-angle=swiftshader", "--enable-unsafe-swiftshader",
            ],
            "mobileEmulation": {
                "deviceMetrics": { "width": width, "height": height, "pixelRatio": 1, "touch": is_phone, "mobile": is_phone },
            },
        });
        let capabilities = json!({ "alwaysMatch": { "goog:chromeOptions": options } });
        let mut chromium = Self { driver, session: String::new(), size: [width, height] };
        let session = chromium.ask("POST", "", &json!({ "capabilities": capabilities }));
        chromium.session = format!("/{}", session["sessionId"].as_str().expect("a session"));
        chromium
    }

    /// Sends a command of WebDriver and returns its result.
    fn ask(&self, method: &str, command: &str, body: &Value) -> Value {
        let body = if method == "POST" { body.to_string() } else { String::new() };
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.driver.port))
            .expect("chromedriver listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        let mut request = format!("{method} /session{}{command} HTTP/1.1\r\n", self.session);
        let length = body.len();
        write!(
            request,
            "Host: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .expect("a text");
        stream.write_all(request.as_bytes()).expect("chromedriver reads");
        // It keeps the connection open after its answer.
        let mut answer = BufReader::new(stream);
        let mut length = 0;
        loop {
            let mut line = String::new();
            answer.read_line(&mut line).expect("an answer");
            match line.trim_end().split_once(':') {
                Some(("Content-Length", value)) => length = value.trim().parse().expect("a number"),
                None if line.trim_end().is_empty() => break,
                _ => {}
            }
        }
        let mut body = vec![0; length];
        answer.read_exact(&mut body).expect("an answer");
        let body: Value = serde_json::from_slice(&body).expect("JSON");
        assert!(body["value"]["error"].is_null(), "{command}: {body}");
        body["value"].clone()
    }

    fn open(&self, address: &str) {
        // A new address that differs only after the `#` would not load the page.
        self.ask("POST", "/url", &json!({ "url": "about:blank" }));
        self.ask("POST", "/url", &json!({ "url": address }));
    }

    /// Touches or clicks the button with this name.
    fn touch(&self, button: &str) {
        self.touch_last(&[button]);
    }

    /// The same for the last of these buttons, which the others have brought up.
    fn touch_last(&self, buttons: &[&str]) {
        self.touch_at(place(buttons, self.size));
    }

    fn touch_at(&self, [x, y]: [i32; 2]) {
        let moves = json!({ "type": "pointerMove", "duration": 0, "x": x, "y": y });
        let pause = json!({ "type": "pause", "duration": 100 });
        let (down, up) = (
            json!({ "type": "pointerDown", "button": 0 }),
            json!({ "type": "pointerUp", "button": 0 }),
        );
        let kind = if self.size[0] < PHONE_WIDTH { "touch" } else { "mouse" };
        let actions = json!([{
            "type": "pointer", "id": kind, "parameters": { "pointerType": kind },
            "actions": [moves, down, pause, up, pause],
        }]);
        self.ask("POST", "/actions", &json!({ "actions": actions }));
    }

    fn press(&self, key: &str) {
        let keys = ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let actions = json!([{ "type": "key", "id": "keys", "actions": keys }]);
        self.ask("POST", "/actions", &json!({ "actions": actions }));
    }

    /// Waits for these frames, and checks that the page has not panicked in them.
    fn survives(&self, frames: usize, what: &str) {
        let script = "let left = arguments[0];
            const next = () => left-- ? requestAnimationFrame(next) : arguments[1](
                document.getElementById('start').hidden ? '' : document.body.innerText);
            next();";
        let shown =
            self.ask("POST", "/execute/async", &json!({ "script": script, "args": [frames] }));
        assert_eq!(shown, "", "{what}");
    }

    fn run(&self, script: &str) -> Value {
        self.ask("POST", "/execute/sync", &json!({ "script": script, "args": [] }))
    }

    /// Waits until a script returns true.
    fn wait_until(&self, script: &str) {
        let started = Instant::now();
        while self.run(script) != true {
            assert!(started.elapsed() < TIMEOUT, "{script}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until the title or the address of the page is as expected, and returns it.
    fn wait_for(&self, what: &str, is_expected: impl Fn(&str) -> bool) -> String {
        let started = Instant::now();
        loop {
            let value = self.ask("GET", what, &Value::Null);
            let text = value.as_str().unwrap_or_default();
            if is_expected(text) {
                return text.to_owned();
            }
            assert!(started.elapsed() < TIMEOUT, "{what}: {text}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

impl Drop for Chromium {
    fn drop(&mut self) {
        // Chromium would outlive its driver. A second panic would end all tests.
        let closed = catch_unwind(AssertUnwindSafe(|| self.ask("DELETE", "", &Value::Null)));
        assert!(closed.is_ok() || std::thread::panicking(), "Chromium does not end");
    }
}

/// The page of this size in this process, after clicks on these buttons.
fn page_after(buttons: &[&str], [width, height]: [u32; 2]) -> Harness<'static, Page> {
    let browser = Browser {
        set_title: |_| {},
        announce: |_| {},
        language: String::new,
        set_address: |_| {},
        save: |_, _| Ok(()),
        choose_folder: || {},
        added_lessons: Vec::new,
        open_lesson: |_| {},
        read: |_, _, _| {},
    };
    #[expect(clippy::cast_precision_loss, reason = "a screen has few points")]
    let size = egui::vec2(width as f32, height as f32);
    let mut page = Harness::builder().build_eframe(|creation: &mut CreationContext<'_>| {
        Page::new(&creation.egui_ctx, None, "", browser).expect("a page")
    });
    page.run_steps(20);
    // The program wanted another size for its window. A browser does not change it.
    page.set_size(size);
    page.run_steps(20);
    for button in buttons {
        page.get_by_label(button).click();
        page.run_steps(20);
        // Here, a thread does the jobs, such as drawing the systems for *Open*.
        let until = Instant::now() + TIMEOUT;
        while page.query_all_by_role(Role::ProgressIndicator).next().is_some() {
            assert!(Instant::now() < until, "the job of {button} does not end");
            page.step();
        }
        page.run_steps(5);
    }
    page
}

fn middle(node: &Node<'_>) -> [i32; 2] {
    let found = node.rect().center();
    #[expect(clippy::cast_possible_truncation, reason = "a screen has few points")]
    [found.x as i32, found.y as i32]
}

/// The middle of the last button in a page of this size, after clicks on the others.
fn place(buttons: &[&str], size: [u32; 2]) -> [i32; 2] {
    let (button, before) = buttons.split_last().expect("a button");
    middle(&page_after(before, size).get_by_label_contains(button))
}

/// The name and the middle of each button that the page has after clicks on these.
fn buttons_after(buttons: &[&str], size: [u32; 2]) -> Vec<(String, [i32; 2])> {
    let page = page_after(buttons, size);
    let all = page.query_all_by(|node| matches!(node.role(), Role::Button | Role::Tab));
    all.filter_map(|node| Some((node.accesskit_node().label()?, middle(&node)))).collect()
}

const RIGHT: &str = "Dual board: The displays are up to date";

/// Exports all four files, and looks at the first bytes of each download.
fn export(chromium: &Chromium) {
    chromium.run(
        "window.starts = []; const create = URL.createObjectURL;
         URL.createObjectURL = blob => {
             blob.slice(0, 16).text().then(text => starts.push(text));
             return create(blob);
         };
         HTMLAnchorElement.prototype.click = () => {};",
    );
    chromium.touch("Export");
    chromium.touch_last(&["Export", "Export all four"]);
    chromium.wait_until(
        "return starts.length == 4
             && ['\\n\\r\\r\\n', '<!doctype', 'time,from', 'PNG'].every(start => starts.some(own => own.includes(start)))",
    );
    chromium.run("delete HTMLAnchorElement.prototype.click");
}

fn use_the_page(address: &str, size: [u32; 2]) {
    let chromium = Chromium::start(size);
    chromium.open(address);
    chromium.wait_for("/title", |title| title == RIGHT);
    chromium.touch("Cut cable bridge_to_broker1");
    chromium.touch("Click sensor 2 of Card 1 monitor");
    chromium.wait_for("/title", |title| title.starts_with("Dual board: The bridge is cut, and"));
    chromium.touch("Click sensor 1 of Card 1 monitor");
    chromium.touch("Cut cable bridge_to_broker1");
    chromium.wait_for("/title", |title| title == RIGHT);
    if size[0] >= PHONE_WIDTH {
        export(&chromium);
    }
    chromium.touch("Pause the run");
    chromium.touch("Save run");
    let link = chromium.wait_for("/url", |url| url.contains("#tb1:"));

    let spec = RunSpec::read(&link).expect("a run");
    let checksum = spec.checksum.expect("the checksum of the page's trace");
    assert_eq!(spec.manual_steps.len(), 4, "all commands are in the link");
    let moment = spec.moment;
    let system = spec.to_system().expect("a scenario");
    let mut timeline = Timeline::new(Arc::new(system), spec).expect("a run");
    timeline.jump_to(moment.position);
    timeline.play_until(moment.at);
    assert!(timeline.entries().len() > 100);
    assert_eq!(timeline.checksum(), checksum, "the page has another trace");

    // Another browser opens the same moment.
    drop(chromium);
    let chromium = Chromium::start(size);
    chromium.open(&link);
    chromium.wait_for("/title", |title| title == RIGHT);
    chromium.touch("Save run");
    chromium.wait_for("/url", |url| url == link);

    // The brokers of a folder.
    let folder = tempfile::tempdir().expect("a folder");
    let site = folder.path().join("site");
    std::fs::create_dir_all(site.join("edge/conf.d")).expect("a folder");
    for (name, text) in [
        ("edge/mosquitto.conf", "include_dir /etc/mosquitto/conf.d\n"),
        ("edge/conf.d/cloud.conf", "connection up\naddress cloud.example.org\ntopic # out 1\n"),
        ("cloud.conf", "listener 1883\nallow_anonymous true\n"),
    ] {
        std::fs::write(site.join(name), text).expect("a file");
    }
    std::fs::write(site.join("picture.png"), [0xFF, 0xD8]).expect("a file");
    let query = json!({ "using": "css selector", "value": "#folder" });
    let input = chromium.ask("POST", "/element", &query);
    let input = input.as_object().and_then(|input| input.values().next()?.as_str());
    let command = format!("/element/{}/value", input.expect("an element"));
    chromium.ask("POST", &command, &json!({ "text": site.to_str().expect("a path") }));
    chromium.wait_for("/title", |title| title.starts_with("site: "));
    chromium.touch("Save run");
    let link = chromium.wait_for("/url", |url| url.contains("#tb1:"));
    let site = RunSpec::read(&link).expect("a run").to_system().expect("a system");
    assert_eq!(site.hosts.len(), 2);
}

/// Returns the address of the page, and the turn of this test. Several browsers at once would have so few frames that a
/// touch counts as a long press.
fn serve() -> (Server, String, MutexGuard<'static, ()>) {
    static TURN: Mutex<()> = Mutex::new(());
    let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let program = env!("CARGO_BIN_EXE_twinboard");
    let server = Server::start(program, &["web", "--listen", "127.0.0.1:0"], "http://localhost:");
    let address = format!("http://localhost:{}/", server.port);
    (server, address, turn)
}

#[test]
fn the_page_works_by_touch_on_a_phone_and_with_a_mouse_on_a_large_screen() {
    let (_server, address, _turn) = serve();
    use_the_page(&address, [1340, 1060]);
    use_the_page(&address, [390, 844]);
}

#[test]
fn a_static_site_opens_lessons_and_handouts_below_a_path() {
    let (_server, _, _turn) = serve();
    let root = tempfile::tempdir().expect("a folder");
    let mut write = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let written =
        write.args(["web", "--output"]).arg(root.path().join("class/lab")).arg("counting").output();
    assert!(written.as_ref().is_ok_and(|own| own.status.success()), "{written:?}");
    let folder = root.path().to_str().expect("a path");
    let arguments = ["-u", "-m", "http.server", "--bind", "127.0.0.1", "--directory", folder, "0"];
    let server = Server::start("python3", &arguments, "http://127.0.0.1:");
    let (site, chromium) =
        (format!("http://127.0.0.1:{}/class/lab/", server.port), Chromium::start([390, 844]));
    for name in ["counting", "first-message"] {
        chromium.open(&format!("{site}{name}"));
        chromium.wait_for("/url", |url| url.starts_with(&format!("{site}#")));
        chromium.wait_until("return document.getElementById('start')?.hidden");
        chromium
            .wait_for("/title", |title| title != "Twinboard" && !title.starts_with("Dual board"));
    }
    chromium.open(&format!("{site}first-message/handout"));
    chromium.wait_until("return document.body.innerText.includes('What did you see?')");
    assert_eq!(
        chromium.run("return document.documentElement.scrollWidth"),
        390,
        "it fits the phone"
    );
}

#[test]
fn no_button_of_the_header_or_the_menu_no_tab_and_no_built_in_system_panics() {
    const SIZE: [u32; 2] = [1340, 1060];
    const HEADER_HEIGHT: i32 = 48;
    let (_server, address, _turn) = serve();
    let chromium = Chromium::start(SIZE);
    chromium.open(&address);
    chromium.wait_for("/title", |title| title == RIGHT);
    let first = buttons_after(&[], SIZE);
    let new_after = |button| {
        let mut all = buttons_after(&[button], SIZE);
        all.retain(|new| !first.contains(new));
        all
    };
    let click = |(name, at): &(String, [i32; 2])| {
        chromium.touch_at(*at);
        chromium.survives(3, name);
    };
    let named = |wanted: &str| first.iter().find(|(name, _)| name == wanted).expect(wanted);

    // Escape closes what a button has opened. Only A+ moves the other buttons, so it comes last.
    let tabs = ["Timeline", "Topics", "Packets", "Console", "Files"];
    let mut direct = first.clone();
    direct.retain(|(name, [_, y])| *y < HEADER_HEIGHT && name != "A+" || tabs.contains(&&**name));
    let items = new_after("Menu");
    assert!(direct.len() >= tabs.len() + 7 && items.len() >= 8, "{direct:?} {items:?}");
    for item in &items {
        click(named("Menu"));
        click(item);
        chromium.press(ESCAPE);
        chromium.survives(2, &item.0);
    }
    for button in &direct {
        click(button);
        chromium.press(ESCAPE);
        chromium.survives(2, &button.0);
    }

    let mut systems = new_after("Open");
    systems.retain(|(name, _)| name.starts_with("Open "));
    assert_eq!(systems.len(), builtin::NAMES.len(), "{systems:?}");
    for system in systems.iter().rev() {
        click(named("Open"));
        // Each frame draws the picture of at least one system.
        chromium.survives(systems.len(), "Open");
        click(system);
        let title = format!("{}: ", system.0.trim_start_matches("Open "));
        chromium.wait_for("/title", |shown| shown.starts_with(&title));
    }
    click(named("A+"));
    chromium.wait_until("return localStorage.zoom === '1.5'");
}

#[test]
fn open_leads_to_another_system_on_a_phone() {
    const SIZE: [u32; 2] = [390, 844];
    let (_server, address, _turn) = serve();
    let chromium = Chromium::start(SIZE);
    chromium.open(&address);
    chromium.wait_for("/title", |title| title == RIGHT);
    chromium.touch("Menu");
    chromium.touch_last(&["Menu", "Open"]);
    chromium.survives(builtin::NAMES.len(), "Open");
    chromium.touch_last(&["Menu", "Open", "Open Greenhouse"]);
    chromium.wait_for("/title", |title| title.starts_with("Greenhouse: "));
}

#[test]
fn the_help_of_the_page_names_no_file_and_no_key_of_the_desktop() {
    let page = page_after(&["Menu", "Help and keys"], [1340, 1060]);
    page.get_by_label("Click a sensor");
    for text in ["README.md", "F9"] {
        assert!(page.query_by_label_contains(text).is_none(), "{text}");
    }
}

#[test]
fn a_reload_keeps_the_edits_and_the_size() {
    let (_server, address, _turn) = serve();
    let chromium = Chromium::start([1340, 1060]);
    let reload = || {
        chromium.ask("POST", "/refresh", &json!({}));
        chromium.wait_for("/title", |title| title == "My system: The displays are up to date")
    };
    chromium.open(&address);
    chromium.wait_for("/title", |title| title == RIGHT);
    chromium.touch("Add board");
    chromium.wait_until("return document.activeElement.tagName === 'INPUT'");
    chromium.press(ENTER);
    chromium.wait_until("return localStorage.drafts?.includes('Unsaved')");
    reload();
    chromium.touch("Save run");
    let link = chromium.wait_for("/url", |url| url.contains("#tb1:"));
    let folder = RunSpec::read(&link).expect("a run").last_folder().expect("its files");
    let scenario = folder.open("lab").expect("a scenario");
    assert_eq!(System::build(&folder.name, scenario).expect("a system").hosts.len(), 3);

    reload();
    chromium.touch("A+");
    let is_enlarged = "return localStorage.zoom === '1.5'";
    chromium.wait_until(is_enlarged);
    reload();
    // The new page saves the size that it has.
    chromium.run("localStorage.removeItem('zoom'); dispatchEvent(new Event('blur'))");
    chromium.wait_until(is_enlarged);
}

#[test]
fn the_page_shows_how_far_it_has_loaded_and_why_it_cannot_start_or_has_crashed() {
    let (_server, address, _turn) = serve();
    let chromium = Chromium::start([390, 844]);
    let devtools = |command: &str, parameters: Value| {
        chromium.ask("POST", "/goog/cdp/execute", &json!({ "cmd": command, "params": parameters }));
    };
    let start = "return document.getElementById('start').hidden ? '' : document.body.innerText";
    chromium.open(&address);
    chromium.wait_until("return document.getElementById('start').hidden");
    assert_eq!(chromium.run("return document.getElementById('progress').value"), 1);

    let without = |script: &str, expected: &str| {
        devtools("Page.addScriptToEvaluateOnNewDocument", json!({ "source": script }));
        chromium.open(&address);
        chromium.wait_for("/title", |title| title == "Twinboard cannot start");
        let text = chromium.run(start).to_string();
        assert!(text.contains(expected) && text.contains("Try again"), "{text}");
    };
    // The toolkit panics without a texture for its letters.
    let no_texture = "WebGL2RenderingContext.prototype.createTexture = () => null";
    devtools("Page.addScriptToEvaluateOnNewDocument", json!({ "source": no_texture }));
    chromium.open(&address);
    chromium.wait_for("/title", |title| title == "Twinboard has crashed");
    let text = chromium.run(start).to_string();
    assert!(text.contains("panicked at") && text.ends_with("Reload\""), "{text}");

    without("fetch = async () => new Response('', { status: 404 })", "status 404");
    without("HTMLCanvasElement.prototype.getContext = () => null", "needs WebGL");
}
