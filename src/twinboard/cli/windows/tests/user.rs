//! Carries out a user's steps: with a command line, with the Lab's buttons, or with a file manager.
//! The brokers and the data folder are real. Only the windows are not, and a new process is a new
//! world in this one.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use clap::Parser;
use egui::{Event, Key, Modifiers};
use tempfile::TempDir;
use time::UtcOffset;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, Command};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::Request;
use twinboard_execution::world::snapshot::BridgeState;
use twinboard_execution::world::snapshot::BrokerView;

use super::model::{BUILT_IN, Design, Rule, Sensor, Step, View};
use crate::cli::Cli;
use crate::cli::data::DataRoot;
use crate::cli::windows::{RunningLab, next_variables, part_of_plan, prepare_next};
use crate::gui::{self, Choice, TestApp};

const COMMENT: &str = "# From an editor\n";
const MISTAKE: &str = "listner 1\n";

fn line_of(rule: Rule) -> String {
    let direction = if rule.is_out { "out" } else { "in" };
    format!("\ntopic sensors/card1 {direction} {}", if rule.has_qos_1 { 1 } else { 2 })
}

/// The sensors that have failed in a broker's retained messages. Board 1's copy of `sensors/all`
/// does not count.
fn failed_at(broker: &BrokerView, added: &[Sensor]) -> BTreeSet<String> {
    let mut failed = BTreeSet::new();
    for message in &broker.retained {
        let topic = message.topic.as_str();
        let payload = String::from_utf8_lossy(&message.payload);
        if topic == "sensors/card1" || (topic == "sensors/all" && broker.name.as_str() == "board2")
        {
            let is_ko = |number: &u8| payload.contains(&format!("_{number}\": false"));
            failed.extend((1..=6).filter(is_ko).map(|number| number.to_string()));
        } else if ["false", "open"].contains(&&*payload) {
            let sensor = added.iter().find(|sensor| topic.ends_with(&sensor.name));
            failed.extend(sensor.map(|sensor| sensor.name.clone()));
        }
    }
    failed
}

/// A person with a home folder, and at most one open Lab.
pub(super) struct User {
    lab: Option<OpenLab>,
    home: TempDir,
    /// The environment variables that the last window has given to the next.
    variables: Vec<(OsString, OsString)>,
}

pub(super) struct OpenLab {
    pub app: TestApp,
    pub snapshot: Arc<Snapshot>,
    running: RunningLab,
    next: Arc<OnceLock<Choice>>,
    /// How many requests the world has got.
    sent: u64,
}

impl User {
    pub(super) fn new() -> Self {
        let home = tempfile::tempdir().expect("a folder");
        for day in ["monday", "tuesday"] {
            fs::create_dir(home.path().join(day)).expect("a folder");
        }
        Self { lab: None, home, variables: Vec::new() }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(super) fn data_root(&self) -> DataRoot {
        DataRoot { path: self.path("data"), is_by_name: false }
    }

    /// How the user names a system to the program.
    fn argument(&self, place: &str) -> String {
        if place == BUILT_IN { place.to_owned() } else { self.path(place).display().to_string() }
    }

    pub(super) fn lab(&mut self) -> &mut OpenLab {
        self.lab.as_mut().expect("the Lab is open")
    }

    pub(super) fn start(&mut self, arguments: impl IntoIterator<Item: Into<OsString>>) {
        self.lab = Some(self.open_lab(arguments));
    }

    pub(super) fn open_lab(&self, arguments: impl IntoIterator<Item: Into<OsString>>) -> OpenLab {
        let first = ["twinboard", "--ports=auto"].map(OsString::from).into_iter();
        let command_line =
            Cli::parse_from(first.chain(arguments.into_iter().map(Into::into))).windows;
        let root = match command_line.scenario_args.data {
            Some(_) => command_line.scenario_args.data_root().expect("it is given"),
            None => self.data_root(),
        };
        let folder = command_line.scenario.folder().expect("a system");
        let mut engines = command_line.engines(&root).into_iter();
        let is_written = folder.boards().iter().any(|board| board.engine == Engine::Rumqttd);
        let program = if is_written || engines.any(|choice| choice.engine == Engine::Rumqttd) {
            crate::testing::built_program()
        } else {
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/as-mosquitto.sh").into()
        };
        let started = command_line.start(folder, root, program, UtcOffset::UTC, Box::new(|| {}));
        let (running, options) = started.expect("it starts");
        let snapshot = running.world.snapshots.recv().expect("a snapshot");
        let part_of_plan = part_of_plan(self.variables.iter().cloned());
        let (app, next) = TestApp::opened(gui::Options { part_of_plan, ..options }, &snapshot);
        let mut lab = OpenLab { app, snapshot, running, next, sent: 0 };
        lab.settle();
        lab
    }

    pub(super) fn take(&mut self, step: &Step) {
        match *step {
            Step::Start { place, engine, is_fresh } => {
                let mut arguments = vec![self.argument(place), format!("--engine={engine}")];
                if is_fresh {
                    arguments.push("--fresh".to_owned());
                }
                return self.start(arguments);
            }
            Step::New(place) => {
                let files = Folder::builtin(BUILT_IN).expect("built in");
                files.save_as(&self.path(place)).expect("a new folder");
                let now = time::OffsetDateTime::now_utc();
                self.data_root().vacate(&self.path(place), now).expect("no Lab uses its data");
            }
            Step::Recreate(place) => {
                let old = self.path("old");
                fs::rename(self.path(place), &old).expect("moved");
                twinboard_execution::world::live::data::copy_folder(&old, &self.path(place))
                    .expect("a copy");
                fs::remove_dir_all(old).expect("deleted");
            }
            Step::Copy { from, to } => {
                let files = Folder::read(&self.path(from)).expect("a system");
                files.save_as(&self.path(to)).expect("a new folder");
            }
            Step::Move { from, to } => fs::rename(self.path(from), self.path(to)).expect("moved"),
            Step::Delete(place) => fs::remove_dir_all(self.path(place)).expect("deleted"),
            Step::EditOutside(place) => {
                let file = self.path(place).join("board1.conf");
                let text = fs::read_to_string(&file).expect("a file") + COMMENT;
                fs::write(file, text).expect("written");
            }
            Step::Quit => self.quit(),
            Step::Kill => {
                self.lab().kill_all_nodes();
                self.quit();
            }
            Step::SaveAs(place) => {
                let path = self.argument(place);
                let app = &mut self.lab().app;
                app.choose("Save as…");
                app.write("New folder", &path);
                app.press(Key::Enter);
            }
            Step::Open(place) => {
                let path = self.argument(place);
                let app = &mut self.lab().app;
                app.click("Open");
                app.write("Folder to open", &path);
                app.press(Key::Enter);
            }
            _ => self.lab().work(step),
        }
        self.wait();
    }

    pub(super) fn take_all(&mut self, steps: &[Step]) {
        for step in steps {
            self.take(step);
        }
    }

    pub(super) fn press(&mut self, buttons: &[&str]) {
        self.lab().app.click_all(buttons);
        self.wait();
    }

    /// Clicks *Open*, and waits for the pictures of the built-in systems.
    pub(super) fn list_systems(&mut self) {
        let app = &mut self.lab().app;
        app.click("Open");
        let deadline = Instant::now() + Duration::from_mins(1);
        while app.find("Open Counting").is_none() && Instant::now() < deadline {
            app.frames(1);
        }
        app.frames(3);
    }

    /// Changes a file with another program.
    pub(super) fn replace_in(&self, folder: &str, file: &str, old: &str, new: &str) {
        let file = self.path(folder).join(file);
        let text = fs::read_to_string(&file).expect("a file");
        fs::write(file, text.replace(old, new)).expect("written");
    }

    /// The sensors that are KO: "2 3".
    pub(super) fn failed_sensors(&mut self) -> String {
        Vec::from_iter(self.lab().view().failed_sensors).join(" ")
    }

    /// The failed sensors in the retained messages of board 2.
    pub(super) fn failed_at_board_2(&mut self) -> String {
        Vec::from_iter(self.lab().view().retained.remove(1)).join(" ")
    }

    /// Starts a system after a move, and accepts its data where that is only offered.
    pub(super) fn start_moved(&mut self, place: &str) {
        self.start([self.path(place)]);
        if !super::model::folders_have_ids() {
            self.press(&["Use its data"]);
        }
    }

    /// Replaces text in `board2.conf`, and applies it.
    pub(super) fn apply_text(&mut self, old: &str, new: &str) {
        self.lab().apply_text(old, new);
        self.wait();
    }

    /// Waits for the effect of the last clicks, which may be that another system opens.
    fn wait(&mut self) {
        let Some(lab) = &mut self.lab else { return };
        let Some(next) = lab.next.get() else { return lab.settle() };
        let keeper = &lab.running.keeper;
        let arguments = prepare_next(next, &keeper.engines_for(next), Some(&keeper.root));
        self.variables = next_variables(next).into();
        self.quit();
        self.start(arguments);
    }

    pub(super) fn quit(&mut self) {
        if let Some(lab) = self.lab.take() {
            lab.close();
        }
    }
}

impl Drop for User {
    fn drop(&mut self) {
        self.quit();
    }
}

impl OpenLab {
    pub(super) fn close(self) {
        drop(self.app);
        self.running.end();
    }

    pub(super) fn view(&self) -> View {
        let brokers: Vec<_> = self.snapshot.system.brokers().map(|(.., broker)| broker).collect();
        let programs = self.snapshot.programs();
        let sensors: Vec<_> = programs.flat_map(|(_, view)| &view.state.own_sensors).collect();
        let failed =
            sensors.iter().filter(|sensor| sensor.state == Some(false) || sensor.words() == "open");
        let added = sensors.iter().skip(6).map(|sensor| Sensor {
            name: sensor.name.to_string(),
            has_texts: ["shut", "open"].contains(&sensor.words()),
        });
        let added: Vec<_> = added.collect();
        let reporting = self.snapshot.brokers().filter(|(_, broker)| broker.reports_status);
        let mut lines = brokers.iter().flat_map(|broker| broker.conf.text.lines());
        let rule = lines.find_map(|line| line.strip_prefix("topic sensors/card1 ")).unwrap_or("");
        let text = self.app.find("Text of board2.conf").and_then(|field| field.value());
        View {
            engine: brokers.first().map_or("", |broker| broker.engine.name()),
            retained: reporting.map(|(_, broker)| failed_at(broker, &added)).collect(),
            design: Design {
                rule: Rule { has_qos_1: rule.ends_with('1'), is_out: rule.starts_with("out") },
                added,
                has_clean_session: self
                    .snapshot
                    .programs()
                    .any(|(_, view)| view.setup.facts.session.clean_session),
                comments: brokers
                    .first()
                    .map_or(0, |first| first.conf.text.matches(COMMENT).count()),
            },
            failed_sensors: failed.map(|sensor| sensor.name.to_string()).collect(),
            has_typed_mistake: text.is_some_and(|text| text.contains(MISTAKE)),
        }
    }

    /// Takes a step that stays within the open system.
    fn work(&mut self, step: &Step) {
        let Design { rule, added, .. } = self.view().design;
        match step {
            Step::Continue => self.app.click("Continue the unsaved work"),
            Step::Click(sensor) => self.click_sensor(sensor),
            Step::EditRule => self.switch_rule(if rule.has_qos_1 { "QoS 2" } else { "QoS 1" }),
            Step::TurnRule => {
                self.switch_rule(if rule.is_out { "Direction in" } else { "Direction out" });
            }
            Step::TypeRule => {
                let new = Rule { has_qos_1: !rule.has_qos_1, ..rule };
                self.apply_text(&line_of(rule), &line_of(new));
            }
            Step::SwitchSession => self.switch_node("Persistent session", "Card 2 monitor"),
            Step::SwitchOffAndOn { switch, part } => {
                self.switch_node(switch, part);
                self.switch_node(switch, part);
            }
            Step::FillInAndUndo { part, field, text } => {
                self.app.select(part);
                self.enter(field, text);
                self.settle();
                self.app.click("Undo: *");
            }
            Step::AddToCard1AndUndo => {
                self.app.select("Card 1 monitor");
                self.app.click_all(&["Add sensor to *", "Undo: *"]);
            }
            Step::TypeMistake => self.type_text(|text| format!("{text}{MISTAKE}")),
            Step::AddBoard => self.app.click_all(&["Add board", "Sensor board"]),
            Step::AddSensor => {
                self.show_added_board();
                self.app.click("Add sensor to *");
            }
            Step::ChangeValues => {
                let values = if added[0].has_texts { " " } else { "shut, open" };
                self.fill_in(&format!("Values of sensor {}", added[0].name), values);
            }
            Step::RenameSensor(name) => {
                self.fill_in(&format!("Name of sensor {}", added[0].name), name);
            }
            Step::Undo => self.app.click("Undo: *"),
            Step::Reset => self.app.click("Reset"),
            Step::PlayDemo => self.app.click_all(&["Play demo", "End the demo"]),
            Step::Save => {
                self.app.choose("Save");
                // A new board gets the address that the dialog proposes.
                if self.app.shows("The real machines") {
                    self.app.click("Save");
                }
                if self.app.find("Overwrite").is_some() {
                    self.app.click("Overwrite");
                }
            }
            _ => unreachable!("{step:?} leaves the system"),
        }
    }

    /// Clicks a switch of the first rule.
    fn switch_rule(&mut self, switch: &str) {
        let start = format!("{switch} for ");
        if self.app.find(&format!("{start}*")).is_none() {
            self.app.select("bridge_to_broker1");
        }
        let first = self.app.names().into_iter().find(|name| name.starts_with(&start));
        self.app.click(&first.unwrap_or(start));
    }

    fn switch_node(&mut self, switch: &str, part: &str) {
        let name = format!("{switch} of {part}");
        if self.app.find(&name).is_none() {
            self.app.select(part);
        }
        self.app.click(&name);
    }

    fn show_added_board(&mut self) {
        if self.app.find("Values of sensor *").is_none() {
            self.app.select("Board 3");
        }
    }

    /// Fills in a field of the third board.
    fn fill_in(&mut self, field: &str, text: &str) {
        self.show_added_board();
        self.enter(field, text);
    }

    fn enter(&mut self, field: &str, text: &str) {
        self.app.target(field).focus();
        self.replace_text(text.to_owned());
        self.app.press(Key::Enter);
    }

    fn apply_text(&mut self, old: &str, new: &str) {
        self.type_text(|text| text.replace(old, new));
        while self.app.shows("Checking…") {
            self.app.frames(1);
        }
        self.app.click_all(&["Apply", "Console"]);
    }

    pub(super) fn click_sensor(&mut self, sensor: &str) {
        let before = self.view().failed_sensors;
        let is_tile =
            |name: &String| name.starts_with("Click ") && name.contains(&format!(" {sensor} of "));
        let tile = self.app.names().into_iter().find(is_tile);
        self.app.click(tile.as_deref().unwrap_or(sensor));
        self.wait_until(|lab| lab.view().failed_sensors != before);
    }

    /// Changes the text of `board2.conf` in the *Files* tab.
    fn type_text(&mut self, change: impl Fn(&str) -> String) {
        let field = "Text of board2.conf";
        self.app.click("Files");
        if self.app.find(field).is_none() {
            self.app.click_all(&["Bridge to edit", "Board 2: bridge_to_broker1"]);
        }
        let text = change(&self.app.target(field).value().expect("a text"));
        self.app.target(field).focus();
        self.replace_text(text);
    }

    /// Replaces the text of the field that has the focus.
    fn replace_text(&mut self, text: String) {
        self.app.frames(1);
        self.app.harness.key_press_modifiers(Modifiers::COMMAND, Key::A);
        self.app.harness.event(Event::Paste(text));
        self.app.frames(2);
    }

    /// Leaves the disks as `kill -9` does.
    fn kill_all_nodes(&mut self) {
        let snapshot = Arc::clone(&self.snapshot);
        for node in snapshot.hosts.iter().flat_map(|host| &host.nodes) {
            self.send(Command::Node { node: node.name().clone(), action: Action::Kill }.into());
        }
        self.wait_until(|_| true);
    }

    pub(super) fn send(&mut self, request: Request) {
        self.running.world.requests.send(request).expect("the world runs");
        self.sent += 1;
    }

    /// Waits until the brokers have reported their retained messages, if all else is as expected.
    pub(super) fn await_view(&mut self, expected: &View) {
        let deadline = Instant::now() + Duration::from_mins(1);
        while self.view().retained != expected.retained
            && self.view().failed_sensors == expected.failed_sensors
            && self.view().design == expected.design
            && let Ok(snapshot) = self.running.world.snapshots.recv_deadline(deadline)
        {
            self.snapshot = snapshot;
        }
    }

    /// Waits until the bridge is connected, each sensor has a state, its broker has that, and all
    /// programs that it reaches show the same.
    fn settle(&mut self) {
        self.wait_until(|lab| {
            let programs = || lab.snapshot.programs().map(|(_, program)| program);
            let is_out = lab.view().design.rule.is_out;
            let mut bridges = lab.snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
            let bridge = bridges.find(|bridge| bridge.name.as_str() == "bridge_to_broker1");
            bridge.is_none_or(|bridge| matches!(bridge.state, BridgeState::Connected { .. }))
                && programs().all(|program| program.state.connection.is_online())
                && programs().flat_map(|program| &program.state.own_sensors).all(|sensor| {
                    let all = programs().flat_map(|program| program.state.sensors());
                    let mut copies = all.filter(|other| other.name == sensor.name);
                    let stays = is_out && ["1", "2", "3"].contains(&sensor.name.as_str());
                    let is_stored = sensor.state.is_some() && !sensor.unsent;
                    is_stored && (stays || copies.all(|copy| copy.state == sensor.state))
                })
        });
        self.app.update(&self.snapshot);
    }

    /// Lets the world carry out what the Lab has requested, and waits for the condition.
    fn wait_until(&mut self, holds: impl Fn(&Self) -> bool) {
        while let Ok(request) = self.app.requests.try_recv() {
            self.send(request);
        }
        let deadline = Instant::now() + Duration::from_mins(1);
        while self.snapshot.commands_done < self.sent || !holds(self) {
            let Ok(snapshot) = self.running.world.snapshots.recv_deadline(deadline) else {
                self.app.update(&self.snapshot);
                panic!("the system does not get there: {:?}", self.app.names());
            };
            self.snapshot = snapshot;
        }
    }
}
