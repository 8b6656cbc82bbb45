//! Tests the *Files* tab with the dual board: typed text shows its errors and effects, and can be
//! applied or fixed. The tests write no files.

use crossbeam_channel::Receiver;
use egui::accesskit::Role;
use egui::vec2;
use egui_kittest::Harness;
use egui_kittest::kittest::{NodeT, Queryable};
use twinboard_configuration::system::{Command, NodeName};
use twinboard_execution::world::request::Request;

use super::*;
use crate::gui::fixtures;

/// The editor alone, in a narrow space.
struct TestEditor {
    harness: Harness<'static, SystemEditor>,
    /// What the editor has sent to the running system.
    commands: Receiver<Request>,
}

impl TestEditor {
    /// Opens `board2.conf`, which has the bridge. Saving in a new folder always fails.
    fn new() -> Self {
        let mut source =
            Source::new(Folder::builtin("dual-board").expect("a built-in scenario"), "lab");
        source.disk.save_as = |_, path| Err(format!("{} exists already", path.display()));
        let (sender, commands) = crossbeam_channel::unbounded();
        let (outbox, _) = Outbox::new(&egui::Context::default(), sender);
        let show = move |ui: &mut Ui, editor: &mut SystemEditor| {
            editor.show_files(ui, &fixtures::dual_board(), None, &outbox);
            editor.show_dialogs(ui, &outbox);
        };
        let harness = fixtures::harness(vec2(840.0, 450.0));
        let mut rules = SystemEditor::new(source);
        rules.show_file("board2.conf", "");
        let harness = harness.build_ui_state(show, rules);
        let mut editor = Self { harness, commands };
        editor.wait();
        editor
    }

    /// Runs frames until the system is built and simulated.
    fn wait(&mut self) {
        for _ in 0..400 {
            self.harness.step();
            let editor = self.harness.state().editor.as_ref().expect("an editor");
            if editor.build_at.is_none() {
                break;
            }
        }
        self.harness.run_steps(2);
    }

    /// Replaces a part of `board2.conf`.
    fn replace(&mut self, old: &str, new: &str) {
        self.replace_in("board2.conf", old, new);
    }

    /// Replaces a part of the shown file, by selecting all of it and pasting the new text.
    fn replace_in(&mut self, file: &str, old: &str, new: &str) {
        let name = format!("Text of {file}");
        let node = self.harness.get_by_role_and_label(Role::MultilineTextInput, &name);
        let text = node.accesskit_node().value().expect("a text").replace(old, new);
        node.focus();
        self.harness.step();
        self.harness.key_press_modifiers(egui::Modifiers::COMMAND, egui::Key::A);
        self.harness.step();
        self.harness.event(egui::Event::Paste(text));
        self.wait();
    }

    fn click(&mut self, name: &str) {
        self.harness.get_by_role_and_label(Role::Button, name).click();
        self.wait();
    }

    #[track_caller]
    fn expect(&self, text: &str) {
        let found = self.harness.query_all_by_label_contains(text).next();
        assert!(found.is_some(), "{text} is not shown");
    }
}

#[test]
fn an_edited_rule_shows_its_effects_and_is_applied() {
    let mut editor = TestEditor::new();
    editor.expect("Running now.");
    editor.expect("bridge_to_broker1 is cut: nothing lost");
    editor.expect("Board 1's broker is killed: nothing lost");
    editor.replace("topic sensors/card1 in 2", "topic sensors/card1 in 0 copy/ \"\"");
    editor.expect("Board 1 to Board 2, QoS 0, as copy/sensors/card1");
    editor.expect("is cut (in 0): 50 of 50 queued messages lost");
    editor.click("Apply");
    let sent: Vec<_> = editor.commands.try_iter().collect();
    let [Request::Command(Command::ChangeSystem(system, _))] = &sent[..] else {
        panic!("{sent:?}")
    };
    let (_, _, broker) = system.brokers().nth(1).expect("two brokers");
    let rule = broker.settings.bridges[0].rules[0].to_string();
    assert_eq!(rule, "topic sensors/card1 in 0 copy/ \"\"");
    editor.expect("Running now.");
}

#[test]
fn a_loss_that_only_the_saved_files_have_is_shown() {
    let mut editor = TestEditor::new();
    assert_eq!(editor.harness.query_all_by_label_contains("files for mosquitto").count(), 0);
    editor.replace("autosave_on_changes true", "");
    editor.expect("Board 2's broker is killed: nothing lost");
    editor.expect("With the files for mosquitto: retained messages lost, 50 of 50 queued");
}

#[test]
fn a_broken_line_shows_its_error_and_is_not_applied() {
    let mut editor = TestEditor::new();
    editor.replace("topic sensors/card1 in 2", "topic sensors/card1 inn 2");
    editor.expect("error: ");
    editor.expect("Has errors.");
    editor.click("Apply");
    assert_eq!(editor.commands.try_iter().count(), 0);
    editor.click("Revert");
    editor.expect("Running now.");
}

#[test]
fn a_topic_is_followed_from_each_board() {
    let mut editor = TestEditor::new();
    editor.harness.get_by_label("Topic to follow").focus();
    editor.harness.step();
    editor.harness.get_by_label("Topic to follow").type_text("sensors/all");
    editor.wait();
    editor.expect("stays at Board 1");
    editor.expect("Board 2 to Board 1");
}

#[test]
fn a_built_in_scenario_is_saved_in_a_new_folder() {
    let mut editor = TestEditor::new();
    editor.click("Save rules");
    editor.click("For real machines: addresses, passwords and TLS");
    editor.expect("Each broker gets a mosquitto.conf");
    editor.click("Save");
    editor.expect("my-dual-board exists already");
}

#[test]
fn programs_are_edited_and_a_client_is_added() {
    let mut editor = TestEditor::new();
    let (sender, commands) = crossbeam_channel::unbounded();
    let (outbox, _) = Outbox::new(&egui::Context::default(), sender);
    for name in ["client1", "client2"] {
        let added = editor.harness.state_mut().add_client(&HostName::new("board2"), &outbox);
        assert_eq!(added, Ok(()));
        let Ok(Request::Command(Command::ChangeSystem(system, _))) = commands.try_recv() else {
            panic!("no system")
        };
        let client = system.find(&NodeName::new(name)).expect("a client");
        assert!(system.hosts[1].nodes.contains(client), "it is on board 2");
    }
    editor.wait();
    editor.expect("Running now.");
    editor.harness.get_by_label("Bridge to edit").click();
    editor.harness.run_steps(3);
    editor.harness.get_by_label("Programs (scenario.toml)").click();
    editor.wait();
    editor.replace_in("scenario.toml", "kind = \"display\"", "kind = \"displya\"");
    editor.expect("Has errors.");
    editor.expect("error: ");
}

#[test]
fn one_click_applies_a_fix() {
    let mut editor = TestEditor::new();
    let before = editor.harness.state().folder().expect("files").0.files.clone();
    editor.replace("topic sensors/card1 in 2", "topic sensors/card1 in");
    editor.wait();
    editor.click("Fix default-qos");
    assert_eq!(editor.harness.state().folder().expect("files").0.files, before);
}
