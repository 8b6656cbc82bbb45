//! Lets the user correct a saved system that cannot start: it shows the file with the first mistake,
//! at that line. Nothing runs meanwhile, so the system's data and its drafts stay as they are. The
//! user can also open another system instead.

use std::path::PathBuf;

use egui::{Align, CentralPanel, Frame, Key, Modifiers, Panel, ScrollArea, Ui};
use lucide_icons::Icon;
use twinboard_configuration::conf::paths::is_conf;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::files::folder::transaction::Transaction;
use twinboard_configuration::files::save::in_place::contents;
use twinboard_configuration::files::save::origin::Texts;
use twinboard_configuration::lint::{self, Finding};
use twinboard_configuration::system::System;

use super::{SCROLL_FRAMES, Source, text};
use crate::gui::dialogs::chooser::{Choice, Chooser, Scenarios};
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, dialog};

/// The height of the list of mistakes, in points. It is fixed, so that nothing moves while the user types.
const MISTAKES_HEIGHT: f32 = 90.0;

#[derive(Debug)]
pub(crate) struct Correction {
    source: Source,
    place: PathBuf,
    /// The texts on the disk.
    saved: Texts,
    /// Why the edited texts cannot start; none once they can.
    obstacle: Option<Obstacle>,
    /// The name of the file that is shown.
    shown: String,
    /// In how many more frames the text scrolls to its first mistake.
    scroll_frames: u8,
    /// Why the files were not saved.
    error: Option<String>,
    chooser: Chooser,
}

/// How the user leaves a [`Correction`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AfterCorrection {
    /// The corrected files are saved, and can start.
    Start,
    /// The files stay as they were.
    OpenAnother(Choice),
}

#[derive(Debug)]
struct Obstacle {
    text: String,
    /// The mistakes whose files are known.
    findings: Vec<Finding>,
}

impl Obstacle {
    fn of(source: &Source) -> Option<Self> {
        let Source { folder, host, engines, .. } = source;
        let text = match folder.open_with(host, engines) {
            Ok(opened) => System::build(&folder.name, opened).err()?,
            Err(error) => error.to_string(),
        };
        let mistakes = match folder.open_partial(host, engines) {
            Ok(partial) => [partial.refusals(SCENARIO_FILE), partial.mistakes].concat(),
            Err(error) => error.mistakes,
        };
        Some(Self { text, findings: lint::check(&lint::System { nodes: Vec::new(), mistakes }) })
    }
}

impl Correction {
    /// `None` if the system can start, if it has no folder of its own, or if only the engines of
    /// the command line keep it from starting.
    pub(crate) fn needed_by(mut source: Source) -> Option<Self> {
        let place = source.folder.own_place()?.to_owned();
        let obstacle = Obstacle::of(&source)?;
        Obstacle::of(&Source { engines: Vec::new(), ..source.clone() })?;
        // The mistake may be in an included file.
        source.folder.files = source.folder.all_files();
        let mut correction = Self {
            saved: source.folder.files.clone(),
            source,
            place,
            obstacle: Some(obstacle),
            shown: SCENARIO_FILE.to_owned(),
            scroll_frames: SCROLL_FRAMES,
            error: None,
            chooser: Chooser::default(),
        };
        let mut names = correction.saved.keys();
        if let Some(name) = names.find(|name| !correction.findings_in(name).is_empty()) {
            correction.shown = name.clone();
        }
        Some(correction)
    }

    /// Lets the user open one of these systems instead.
    pub(crate) fn offer(&mut self, scenarios: Scenarios) {
        self.chooser.offer(scenarios);
        self.chooser.offers_engines = true;
    }

    fn findings_in(&self, file: &str) -> Vec<Finding> {
        // The findings of an included file do not name the system's folder.
        let names = [self.source.folder.shown_name(file), file.to_owned()];
        let all = self.obstacle.iter().flat_map(|obstacle| &obstacle.findings);
        all.filter(|finding| names.contains(&finding.file)).cloned().collect()
    }

    pub(crate) fn show(&mut self, ui: &mut Ui) -> Option<AfterCorrection> {
        ui.heading("Correct this system to start it");
        self.show_file_choice(ui);
        let below = Panel::bottom("mistakes").frame(Frame::new()).show_separator_line(false);
        let saves = below.resizable(false).show(ui, |ui| self.show_result(ui)).inner;
        CentralPanel::default().frame(Frame::new()).show(ui, |ui| self.show_text(ui));
        self.chooser.open_dropped(ui, false);
        if let Some(choice) = self.chooser.show(ui) {
            return Some(AfterCorrection::OpenAnother(choice));
        }
        if !saves || self.obstacle.is_some() || dialog::is_open(ui) {
            return None;
        }
        self.error = self.save().err().map(|why| format!("Not saved: {why}"));
        self.error.is_none().then_some(AfterCorrection::Start)
    }

    fn show_file_choice(&mut self, ui: &mut Ui) {
        let is_listed = |name: &&String| {
            *name == SCENARIO_FILE
                || is_conf(name.as_ref())
                || **name == self.shown
                || !self.findings_in(name).is_empty()
        };
        let names: Vec<_> = self.saved.keys().filter(is_listed).cloned().collect();
        ui.horizontal_wrapped(|ui| {
            for name in names {
                if Button::choice(name.clone(), name == self.shown).clicked(ui) {
                    self.shown = name;
                    self.scroll_frames = SCROLL_FRAMES;
                }
            }
        });
    }

    /// Shows the mistakes and the buttons. Returns whether the user wants to save.
    fn show_result(&mut self, ui: &mut Ui) -> bool {
        ui.add_space(space::S);
        let area = ScrollArea::vertical().auto_shrink([false, false]);
        area.min_scrolled_height(MISTAKES_HEIGHT).max_height(MISTAKES_HEIGHT).show(ui, |ui| {
            let mistakes = self.obstacle.as_ref().map(|obstacle| &obstacle.text);
            if let Some(text) = mistakes.or(self.error.as_ref()) {
                dialog::error(ui, text);
            } else {
                controls::status(ui, Level::Good, "The files can start now.");
                if self.source.folder.has_machine_confs() {
                    controls::remark(ui, "\"Save\" in the Lab renews those for the real machines.");
                }
            }
        });
        let buttons = [
            Button::primary("Save and start").icon(Icon::Save).enabled(self.obstacle.is_none()),
            Button::new("Open another system…")
                .icon(Icon::FolderOpen)
                .hint("What you have typed here is not saved"),
        ];
        let [saves, opens] = ui.horizontal(|ui| buttons.map(|button| button.clicked(ui))).inner;
        if opens {
            self.chooser.open();
        }
        saves || ui.input_mut(|input| input.consume_key(Modifiers::COMMAND, Key::S))
    }

    fn show_text(&mut self, ui: &mut Ui) {
        let findings = self.findings_in(&self.shown);
        let mut scroll_to = None;
        if self.scroll_frames > 0 {
            self.scroll_frames -= 1;
            let line = findings.iter().filter_map(|finding| finding.line).min();
            scroll_to = line.map(|line| (line, Some(Align::Center)));
            ui.ctx().request_repaint();
        }
        let Some(text) = self.source.folder.files.get_mut(&self.shown) else { return };
        if text::show(ui, &self.shown, text, findings.iter(), scroll_to).is_some() {
            self.obstacle = Obstacle::of(&self.source);
            ui.ctx().request_repaint();
        }
    }

    fn save(&self) -> Result<(), String> {
        let changes = Transaction {
            folder: self.place.clone(),
            old: contents(self.saved.clone()),
            new: contents(self.source.folder.files.clone()),
        };
        if let Some(name) = changes.conflicts().first() {
            return Err(format!(
                "another program has changed {name}. Close this window, and start the system again."
            ));
        }
        changes.check()?;
        changes.write()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use egui_kittest::Harness;
    use egui_kittest::kittest::Queryable;
    use tempfile::TempDir;
    use twinboard_configuration::files::folder::Folder;

    use super::*;
    use crate::gui::app::test_app;
    use crate::gui::fixtures;

    /// The dual board with an included file, and with a long comment at the head of each file.
    fn dual_board() -> TempDir {
        let root = tempfile::tempdir().expect("a folder");
        let mut folder = Folder::builtin("dual-board").expect("built in");
        folder.files.get_mut("board1.conf").expect("a file").push_str("include_dir conf.d\n");
        folder.files.insert("conf.d/more.conf".to_owned(), "max_queued_messages 9\n".to_owned());
        for text in folder.files.values_mut() {
            text.insert_str(0, &"# A comment\n".repeat(80));
        }
        folder.save_as(root.path()).expect("saved");
        root
    }

    fn source(root: &TempDir) -> Source {
        Source::new(Folder::read(root.path()).expect("a folder"), "lab")
    }

    type Window = Harness<'static, Option<AfterCorrection>>;

    fn window(root: &TempDir) -> Window {
        let mut correction = Correction::needed_by(source(root)).expect("a mistake");
        correction.offer(test_app::scenarios());
        let show = move |ui: &mut Ui, result: &mut Option<_>| {
            *result = correction.show(ui).or(result.take());
        };
        let mut window = fixtures::harness(egui::vec2(800.0, 600.0)).build_ui_state(show, None);
        window.run_steps(8);
        window
    }

    fn type_and_save(window: &mut Window, file: &str, text: &str) {
        window.get_by_label(&format!("Text of {file}")).focus();
        window.step();
        window.key_press_modifiers(Modifiers::COMMAND, Key::A);
        window.event(egui::Event::Paste(text.to_owned()));
        window.run_steps(2);
        window.key_press_modifiers(Modifiers::COMMAND, Key::S);
        window.run_steps(2);
    }

    #[test]
    fn a_mistake_is_shown_at_its_line_and_its_correction_is_saved() {
        for (file, right, wrong) in [
            ("board2.conf", "\nrestart_timeout", "\nrestart_timout"),
            ("board2.conf", "card1 in 2", "card1 in 3"),
            ("board1.conf", "\nlistener 1883", "\nlistener port"),
            ("conf.d/more.conf", "messages 9", "mesages 9"),
            ("scenario.toml", "kind = \"display\"", "kind = \"displya\""),
            ("scenario.toml", "kind = \"display\"", "kind = \"display"),
            ("scenario.toml", "\"board2.conf\"", "\"board3.conf\""),
        ] {
            let root = dual_board();
            let path = root.path().join(file);
            let text = fs::read_to_string(&path).expect("a file");
            let broken = text.replace(right, wrong);
            fs::write(&path, &broken).expect("written");
            let mut window = window(&root);
            let mark = window.query_all_by_label_contains("error: ").next().expect(wrong).rect();
            assert!((60.0..480.0).contains(&mark.top()), "{wrong} is out of sight: {mark:?}");

            type_and_save(&mut window, file, &format!("{broken}# Still wrong\n"));
            assert_eq!(*window.state(), None, "{wrong}");
            assert_eq!(fs::read_to_string(&path).expect("a file"), broken);
            type_and_save(&mut window, file, &text);
            assert_eq!(*window.state(), Some(AfterCorrection::Start), "{wrong}");
            assert_eq!(fs::read_to_string(&path).expect("a file"), text);
        }
    }

    #[test]
    fn the_change_of_another_program_is_not_overwritten() {
        let root = dual_board();
        let path = root.path().join("conf.d/more.conf");
        fs::write(&path, "wrong\n").expect("written");
        let mut window = window(&root);
        fs::write(&path, "# Theirs\n").expect("written");
        type_and_save(&mut window, "conf.d/more.conf", "# Ours\n");
        window.get_by_label_contains("another program has changed");
        assert_eq!(fs::read_to_string(&path).expect("a file"), "# Theirs\n");
    }

    #[test]
    fn another_system_opens_without_a_correction() {
        let root = dual_board();
        let path = root.path().join("conf.d/more.conf");
        fs::write(&path, "wrong\n").expect("written");
        let mut window = window(&root);
        window.get_by_label("Open another system…").click();
        window.run_steps(4);
        window.get_by_label("Folder to open").focus();
        window.step();
        window.event(egui::Event::Paste("counting".to_owned()));
        window.step();
        window.key_press(Key::Enter);
        window.run_steps(2);
        let Some(AfterCorrection::OpenAnother(choice)) = window.state() else {
            panic!("{:?}", window.state());
        };
        assert_eq!(choice.scenario, "counting");
        assert_eq!(fs::read_to_string(&path).expect("a file"), "wrong\n");
    }

    #[test]
    fn right_files_need_no_correction_even_with_a_wrong_command_line() {
        let root = dual_board();
        for engines in [vec![], vec!["board9=native".parse().expect("an engine")]] {
            assert!(Correction::needed_by(Source { engines, ..source(&root) }).is_none());
        }
    }
}
