//! Walks through every tab, dialog and lesson on a phone, a laptop and a large screen, and looks
//! for faults of the layout. Without `TWINBOARD_FULL`, it uses only the laptop.

use std::collections::BTreeMap;

use egui::{Pos2, Rect, Vec2};
use egui_kittest::Harness;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::Answer;
use twinboard_configuration::files::discover::Choices;
use twinboard_configuration::files::edit::Template;
use twinboard_execution::run::lesson;
use twinboard_execution::world::sim::World;
use twinboard_execution::world::snapshot::{NodeView, RunState};

use super::layout_faults::{FINGER, MOUSE, faults};
use super::*;
use crate::gui::app::arrangement::{self, Screen};
use crate::gui::dialogs::unclear_files::Question;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::dialog;

/// The faults on one screen, each with the first place where it was seen.
struct Walk {
    screen: Vec2,
    faults: BTreeMap<String, String>,
}

impl Walk {
    /// Runs the steps at each screen size, and fails with all the faults that they have noted.
    fn on_all_screens(steps: impl Fn(&mut Self)) {
        let lines = crate::testing::sample::of([LAPTOP, PHONE, DESKTOP]).flat_map(|screen| {
            let mut walk = Self { screen, faults: BTreeMap::new() };
            steps(&mut walk);
            walk.faults
                .into_iter()
                .map(move |(fault, place)| format!("\n{screen} {place}: {fault}"))
        });
        let report = lines.collect::<Vec<_>>().concat();
        assert!(report.is_empty(), "{report}");
    }

    /// Notes the faults of the last frame. `place` names this point of the walk in the report.
    fn check(&mut self, app: &TestApp, place: &str) {
        self.check_harness(&app.harness, place);
    }

    fn check_harness<State>(&mut self, harness: &Harness<'_, State>, place: &str) {
        for fault in faults(harness, if self.screen == PHONE { FINGER } else { MOUSE }) {
            self.faults.entry(fault).or_insert_with(|| place.to_owned());
        }
    }

    /// Looks at the window, and at all that scrolling down shows in its lower right part.
    fn check_while_scrolling(&mut self, app: &mut TestApp, place: &str) {
        self.check(app, place);
        app.harness.hover_at((self.screen * 0.8).to_pos2());
        for _ in 0..3 {
            let before = app.painted().concat();
            let unit = egui::MouseWheelUnit::Point;
            let phase = egui::TouchPhase::Move;
            let modifiers = egui::Modifiers::NONE;
            app.harness.event(egui::Event::MouseWheel {
                source: egui::MouseWheelSource::Trackpad,
                unit,
                delta: vec2(0.0, -self.screen.y / 2.0),
                phase,
                modifiers,
            });
            app.frames(2);
            self.check(app, place);
            if app.painted().concat() == before {
                break;
            }
        }
        app.harness.remove_cursor();
    }

    /// The map, each tab, and the details of each kind of part.
    fn visit_tabs(&mut self, app: &mut TestApp, system: &str) {
        app.frames(12);
        self.check_while_scrolling(app, system);
        let snapshot = app.snapshot();
        let host = snapshot.hosts.iter().rfind(|host| host.power).expect("a board");
        let nodes =
            host.nodes.iter().map(|node| names::part(&snapshot.system, node.name().as_str()));
        let mut parts: Vec<_> = nodes.chain([host.title.clone()]).collect();
        app.show_map();
        parts.extend(
            app.names().iter().find_map(|name| Some(name.strip_prefix("Cut cable ")?.to_owned())),
        );
        for part in parts {
            if app.find(&format!("Select {part}: *")).is_some() {
                app.select(&part);
                self.check_while_scrolling(app, &format!("{system}, {part}"));
                app.show_map();
            }
        }
        // Beside the inspector, the columns of the packets scroll sideways.
        if app.find("Close the details").is_some() {
            app.click("Close the details");
        }
        for tab in ["Topics", "Timeline", "Packets", "Console", "Files"] {
            app.click(tab);
            self.check(app, &format!("{system}, {tab}"));
        }
    }

    /// Goes through all pages of a built-in lesson, and answers their questions.
    fn lesson(&mut self, name: &str) {
        let mut app = TestApp::playing(name, self.screen);
        let lesson =
            lesson::read(&Folder::builtin_lesson(name).expect("built in")).expect("a lesson");
        for (index, part) in lesson.parts.iter().enumerate() {
            let place = format!("{name}, page {}", index + 1);
            self.check(&app, &place);
            app.click("Next");
            self.check(&app, &place);
            match part.task.as_ref().map(|task| &task.answer) {
                None => continue,
                Some(Answer::Choice(answers, right)) => {
                    app.click(&answers[*right].replace(['`', '*'], ""));
                }
                Some(Answer::Place(places, right)) => {
                    let name = names::place(&app.snapshot().system, &places[*right]);
                    app.click(&name);
                }
                Some(Answer::Number(number)) => {
                    app.write("Your answer", &number.to_string());
                    app.click("Answer");
                }
                Some(Answer::Change(_)) => app.click("Try it"),
            }
            self.check(&app, &place);
            for button in ["Skip", "Show the answer"] {
                if app.find(button).is_some() {
                    app.click(button);
                    self.check(&app, &place);
                }
            }
            if app.find("What if…?").is_some() {
                app.click("What if…?");
                self.check(&app, &format!("{place}, otherwise"));
                app.click("Close");
            }
        }
        app.click("Next");
        self.check(&app, &format!("{name}, the answers"));
    }
}

/// The dual board with more boards, in a ring.
fn ring(boards: usize) -> Folder {
    let mut folder = Folder::builtin("dual-board").expect("a scenario");
    let mut last = "board2".to_owned();
    for title in ["Garden", "Pump house", "Cellar"].into_iter().take(boards - 2) {
        let new = folder.add_board(Template::Sensors, title).expect("a board");
        folder.add_bridge(&new, &last, None).expect("a bridge");
        last = new;
    }
    folder.add_bridge(&last, "board1", None).expect("a bridge");
    folder
}

#[test]
fn all_tabs_of_the_built_in_systems() {
    Walk::on_all_screens(|walk| {
        for name in builtin::NAMES {
            walk.visit_tabs(&mut TestApp::playing(name, walk.screen), name);
        }
    });
}

#[test]
fn all_tabs_with_three_and_five_boards() {
    Walk::on_all_screens(|walk| {
        for boards in [3, 5] {
            let mut app = TestApp::playing_files(ring(boards), walk.screen, None);
            walk.visit_tabs(&mut app, &format!("{boards} boards"));
        }
    });
}

#[test]
fn the_console_with_clients_and_a_command() {
    Walk::on_all_screens(|walk| {
        let mut app = TestApp::playing(builtin::OWN_PROGRAM, walk.screen);
        app.click("Console");
        for line in ["help", "mosquitto_sub -t '#'", "mosquitto_pub -t a -m b", "ls"] {
            app.write("Line of the console", line);
            app.press(Key::Enter);
            app.frames(10);
            if line.starts_with("mosquitto") {
                app.click("Keep as a button");
            }
            walk.check(&app, line);
        }
        app.show_map();
        for part in ["Card 1 monitor", "mosquitto_sub 1"] {
            app.select("Board 1");
            app.click(part);
            walk.check_while_scrolling(&mut app, part);
            app.show_map();
        }
    });
}

#[test]
fn all_dialogs_and_menus() {
    let click_paths: [&[&str]; 13] = [
        &["Menu"],
        &["Open"],
        &["Lessons"],
        &["Export"],
        &["Add board"],
        &["Add board", "Cloud broker…"],
        &["Save as…"],
        &["Save as…", "For real machines*", "TLS, my certificates"],
        &["Real machines…"],
        &["What restores the state?"],
        &["Help and keys"],
        &["What if"],
        &["Save run"],
    ];
    let walk_through = |walk: &mut Walk, app: &mut TestApp, clicks: &[&str]| {
        app.choose(clicks[0]);
        app.click_all(&clicks[1..]);
        walk.check_while_scrolling(app, &clicks.join(", "));
        for _ in clicks {
            app.press(Key::Escape);
        }
    };
    Walk::on_all_screens(move |walk| {
        for folder in [Folder::builtin("dual-board").expect("a scenario"), ring(5)] {
            let mut app = TestApp::playing_files(folder, walk.screen, None);
            app.frames(20);
            for clicks in click_paths {
                walk_through(walk, &mut app, clicks);
            }
        }
        let mut app = TestApp::sized(&fixtures::dual_board(), walk.screen);
        walk_through(walk, &mut app, &["Stored data…"]);
    });
}

#[test]
fn callouts_and_marks_after_faults() {
    Walk::on_all_screens(|walk| {
        let mut app = TestApp::playing("dual-board", walk.screen);
        let steps: [&[&str]; 7] = [
            &["Click sensor 2*"],
            &["Cut cable*", "Click sensor 1*"],
            &[
                "Mend cable*",
                "Select bridge_to_broker1*",
                "Direction out for sensors/card1",
                "Click sensor 3*",
            ],
            &[
                "Select bridge_to_broker1*",
                "Direction in for sensors/card1",
                "Slow motion on*",
                "Click sensor 2*",
            ],
            &["Next packet", "Break here", "Next packet"],
            &["Slow motion on*"],
            &["Timeline", "Timeline of Sensor 2 at*"],
        ];
        app.frames(30);
        for clicks in steps {
            for name in clicks {
                if app.find(name).is_none() {
                    app.show_map();
                }
                app.target(name).click_accesskit();
                app.frames(if name.starts_with("Click") { 4 } else { 40 });
            }
            walk.check(&app, &clicks.join(", "));
        }
    });
}

#[test]
fn the_findings_and_the_questions_about_files() {
    Walk::on_all_screens(|walk| {
        let root = tempfile::tempdir().expect("a folder");
        let mut folder = Folder::builtin("dual-board").expect("a scenario");
        for text in folder.files.values_mut() {
            *text = text.replace("sensors/card1 in 2", "sensors/card1 in");
        }
        let place = root.path().join("a folder with a rather long name");
        folder.save_as(&place).expect("the files");
        let mut app =
            TestApp::playing_files(Folder::read(&place).expect("a folder"), walk.screen, None);
        let findings = app.names().into_iter().find(|name| name.contains(" in the config files"));
        app.click(&findings.expect("a finding"));
        walk.check(&app, "findings");
        app.press(Key::Escape);
        app.choose("Add board");
        app.click("Broker only");
        std::fs::write(place.join("scenario.toml"), "theirs").expect("a file");
        app.choose("Save");
        app.expect(&["Overwrite these changes?"]);
        walk.check(&app, "conflict");

        let bridge = "connection link\naddress hub.example.org\ntopic a out\n";
        let files =
            [("edge.conf", bridge), ("one.conf", "listener 1883"), ("two.conf", "listener 1883")];
        let files = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let choices = Choices::default();
        let folder =
            Folder::from_files_choosing("site", &files.into(), &choices).expect("a folder");
        let mut question = Question::about(&folder, &choices).expect("a question");
        let mut harness = fixtures::harness(walk.screen).build_ui(|ui| {
            theme::adapt_to_screen(ui);
            dialog::show(ui, question.title(), dialog::SMALL, |ui| question.show(ui));
        });
        harness.run_steps(4);
        walk.check_harness(&harness, "question");
    });
}

#[test]
fn the_first_half_of_the_lessons() {
    Walk::on_all_screens(|walk| {
        builtin::LESSONS.iter().step_by(2).for_each(|(name, _)| walk.lesson(name));
    });
}

#[test]
fn the_second_half_of_the_lessons() {
    Walk::on_all_screens(|walk| {
        builtin::LESSONS[1..].iter().step_by(2).for_each(|(name, _)| walk.lesson(name));
    });
}

/// A system before its start, with its bridges cut, with a failed broker, and after a power loss.
fn states(name: &str) -> [(&'static str, Snapshot); 4] {
    let mut lab = SimLab::builtin(name);
    let healthy = lab.snapshot();
    let unknown = World::new(Arc::clone(&healthy.system), 1).expect("a world").snapshot();
    let mut cut = lab.clone();
    for cable in healthy
        .cables
        .iter()
        .filter(|cable| cable.dialer.as_ref().is_some_and(|end| end.as_board().is_some()))
    {
        cut.0.execute(Command::Cable { cable: cable.name.clone(), command: CableCommand::cut() });
    }
    cut.0.run_until(cut.0.now() * 2);
    let (host, _) = healthy.brokers().filter(|(host, _)| host.power).last().expect("a broker");
    let host = host.name.as_str();
    let mut failed = lab.act(host, Action::Kill).snapshot();
    for node in failed.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
        if let NodeView::Broker(broker) = node
            && broker.run == RunState::Killed
        {
            let why = "port 1883 on 127.0.0.1 is taken by mosquitto (process 12345); end the program that listens \
                       there, or choose another port, or let `--ports auto` choose";
            broker.run = RunState::Failed(why.to_owned());
        }
    }
    let restored = lab.power(host, false).power(host, true).snapshot();
    [("unknown", unknown), ("cut", cut.snapshot()), ("failed", failed), ("restored", restored)]
}

#[test]
fn all_windows_of_the_built_in_systems_after_faults() {
    Walk::on_all_screens(|walk| {
        let screen = Some(Screen::plain(walk.screen));
        for name in builtin::NAMES {
            for (state, snapshot) in states(name) {
                let place = format!("{name}, {state}");
                if !arrangement::can_separate(&snapshot, screen) {
                    walk.check(
                        &TestApp::sized(&snapshot, arrangement::one_window(screen).size),
                        &place,
                    );
                    continue;
                }
                let arranged = arrangement::arrange(&snapshot, screen);
                walk.check(&TestApp::sized(&snapshot, arranged.lab.size), &place);
                let mut windows = vec![arranged.lab.outer_rect()];
                for (program, geometry) in &arranged.monitors {
                    let rect = geometry.outer_rect();
                    assert!(
                        Rect::from_min_size(Pos2::ZERO, walk.screen).contains_rect(rect),
                        "{place}"
                    );
                    assert!(
                        windows.iter().all(|other| !other.intersect(rect).is_positive()),
                        "{place}"
                    );
                    windows.push(rect);
                    walk.check(
                        &TestApp::window(&snapshot, program.as_str(), geometry.size),
                        &place,
                    );
                }
            }
        }
    });
}
