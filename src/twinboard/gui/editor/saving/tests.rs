//! Tests what gets to the disk when a system is edited and saved, and what never does: only the
//! change reaches the user's config files, secrets stay private, and a draft can be resumed. The
//! tests use temporary folders, and no window.
//!
//! A test begins with a system that is built in the editor (`Builder::garden`), or with a user's
//! existing config files (`site`).

use std::path::{Path, PathBuf};

use twinboard_configuration::conf::builtin;
use twinboard_configuration::files::edit::{SensorText, Template};
use twinboard_configuration::files::folder::security::Tls;
use twinboard_configuration::files::folder::{DRAFT, Folder};
use twinboard_configuration::files::save::in_place;
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS};

use super::*;
use crate::gui::editor::{Disk, Source, Step};

/// The user's `mosquitto.conf`. Its comment, line ends, TLS and passwords must survive a save.
const MAIN: &str = "# Mine\r\nlistener 8883 10.0.0.7\r\ncertfile /etc/a.crt\r\n\
                    keyfile /etc/a.key\r\nallow_anonymous false\r\npassword_file /etc/users\r\n\
                    include_dir /etc/mosquitto/conf.d";
/// The user's bridge `up`. Tests search for its password, "hidden", where it must not appear.
const UP: &str = "connection up\naddress mqtt.example.com:8883 # the cloud\nremote_username ann\n\
                  remote_password hidden\ntopic a/# out 1\nbridge_cafile /etc/up.crt\n";

/// The parts of the editor that change and save files.
struct Builder {
    files: Files,
    saving: Saving,
    outbox: Outbox,
}

impl Builder {
    fn new(folder: Folder) -> Self {
        Self::with_draft(folder, None)
    }

    /// An editor that writes to the real disk, and keeps unsaved work in the folder `draft`.
    fn with_draft(folder: Folder, draft: Option<PathBuf>) -> Self {
        let (outbox, _) = Outbox::new(&egui::Context::default(), crossbeam_channel::unbounded().0);
        let disk = Disk {
            save_as: Folder::save_as,
            replace_text: in_place::replace_text,
            keep: Folder::keep,
            forget: in_place::forget,
        };
        let files = Files::new(Source { disk, draft, ..Source::new(folder, "lab") });
        Self { saving: Saving::new(&files), files, outbox }
    }

    fn open(path: &Path) -> Self {
        Self::new(Folder::read(path).expect("a folder"))
    }

    /// An unsaved system: the board `garden` has a sensor, and a bridge with an `out 2` rule to the
    /// board `house`, which has a display.
    fn garden() -> Self {
        let mut builder = Self::new(Folder::builtin(builtin::EMPTY).expect("a scenario"));
        builder.change(|folder| folder.add_board(Template::Sensors, "Garden"));
        builder.change(|folder| folder.add_board(Template::Display, "House"));
        builder.change(|folder| folder.add_bridge("garden", "house", None));
        builder
    }

    /// Makes and applies a change, as a form does.
    fn change<T>(&mut self, edit: impl FnOnce(&mut Folder) -> Result<T, String>) {
        self.files.change("A change", &self.outbox, edit).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Replaces the first `old` in a file, as typing does: the text is not applied yet.
    fn type_in(&mut self, file: &str, old: &str, new: &str) {
        let text = self.files.source.folder.files.get_mut(file).expect("a file");
        assert!(text.contains(old), "{text}");
        *text = text.replacen(old, new, 1);
    }

    fn text(&self, file: &str) -> &str {
        &self.files.source.folder.files[file]
    }

    fn save(&mut self) {
        self.saving.begin(SaveAction::Save, &mut self.files);
    }

    /// Saves for real machines: with *Save as…* in `path`, or without one with *Real machines…*.
    /// `answer` fills in the dialog.
    fn save_in_dialog(
        &mut self,
        path: Option<&Path>,
        answer: impl FnOnce(&mut save_dialog::Dialog),
    ) {
        self.saving.begin(
            if path.is_some() { SaveAction::SaveAs } else { SaveAction::Machines },
            &mut self.files,
        );
        let mut dialog = self.saving.dialog.take().expect("a dialog");
        dialog.path = path.map(|path| path.display().to_string());
        dialog.is_about_machines = true;
        answer(&mut dialog);
        self.saving.finish(&mut dialog, &mut self.files, &self.outbox).expect("it is saved");
    }
}

/// A temporary folder with the user's files: `MAIN` as `site/mosquitto.conf`, and `bridges` as
/// `site/conf.d/up.conf`. The editor shows both as one `mosquitto.conf`.
fn site(bridges: &str) -> tempfile::TempDir {
    let root = tempfile::tempdir().expect("a folder");
    let files = [("mosquitto.conf", MAIN), ("conf.d/up.conf", bridges)]
        .map(|(name, text)| (name.to_owned(), text.to_owned()));
    Folder::of("", files.into()).save_as(&root.path().join("site")).expect("the files");
    root
}

/// The field with the address of the house, the second machine of `Builder::garden`.
fn address_of_house(dialog: &mut save_dialog::Dialog) -> &mut String {
    let (_board, _title, address) = &mut dialog.machines[1];
    address
}

fn read(root: &tempfile::TempDir, file: &str) -> String {
    std::fs::read_to_string(root.path().join(file)).expect(file)
}

#[test]
fn saving_after_one_undo_too_many_asks_for_the_addresses_and_removes_nothing() {
    let root = tempfile::tempdir().expect("a folder");
    let mut builder = Builder::garden();
    builder.save_in_dialog(Some(&root.path().join("new")), |dialog| {
        *address_of_house(dialog) = "10.0.0.9".to_owned();
    });
    // Entering the addresses was the last change, so the undo takes them away.
    let before = read(&root, "new/machines/garden/mosquitto.conf");
    builder.files.step(Step::Undo, &builder.outbox).expect("an undo");
    builder.save();
    assert_eq!(read(&root, "new/machines/garden/mosquitto.conf"), before);
    let dialog = builder.saving.dialog.as_mut().expect("a question");
    assert_eq!(*address_of_house(dialog), "10.0.0.9");
}

#[test]
fn a_folder_without_programs_gets_them_at_the_next_save() {
    let root = tempfile::tempdir().expect("a folder");
    let mut builder = Builder::garden();
    let machines = root.path().join("new/machines");
    builder.save_in_dialog(Some(&root.path().join("new")), |_| {});
    let files = ["README.md", "garden/programs/scenario.toml", "laptop/scenario.toml"];
    let texts = || files.map(|file| read(&root, &format!("new/machines/{file}")));
    let complete = texts();
    // Make the folder look like one of an older release, which saved only the brokers' files.
    for folder in ["garden/programs", "house/programs", "laptop"] {
        std::fs::remove_dir_all(machines.join(folder)).expect("a folder");
    }
    let released = "# Which file goes where\n\nOn each machine, in that folder:\n\n\
                    1. Copy only its own files there.\n";
    std::fs::write(machines.join("README.md"), released).expect("a file");

    let mut builder = Builder::open(&root.path().join("new"));
    builder.save();
    assert!(builder.saving.conflict.is_none());
    assert_eq!(texts(), complete);
}

#[test]
fn a_folder_without_heartbeats_is_written_anew_after_a_question() {
    let root = tempfile::tempdir().expect("a folder");
    let mut builder = Builder::new(Folder::builtin("dual-board").expect("built in"));
    builder.save_in_dialog(Some(&root.path().join("new")), |_| {});
    let files = ["README.md", "board1/programs/scenario.toml", "laptop/scenario.toml"]
        .map(|file| format!("new/machines/{file}"));
    let texts = || files.each_ref().map(|file| read(&root, file));
    let complete = texts();
    for (file, text) in files.iter().zip(&complete) {
        let lines = text.split_inclusive('\n');
        let earlier: String =
            lines.filter(|line| !line.contains("heartbeat") && !line.contains("edition")).collect();
        std::fs::write(root.path().join(file), earlier).expect("a file");
    }

    let mut builder = Builder::open(&root.path().join("new"));
    builder.type_in("scenario.toml", "\n", "\n# Another change is saved with it.\n");
    builder.save_in_dialog(None, |_| {});
    let (changes, names) = builder.saving.conflict.take().expect("a question");
    assert_eq!(names.len(), 2, "{names:?}");
    builder.saving.write(&changes, &mut builder.files);
    assert_eq!(texts(), complete);
    let message = builder.files.message.take().expect("a confirmation").text;
    assert!(message.contains("read machines/README.md"), "{message}");
}

#[test]
fn saving_names_the_files_that_it_removes() {
    let root = tempfile::tempdir().expect("a folder");
    let mut builder = Builder::garden();
    builder.save_in_dialog(Some(&root.path().join("new")), |_| {});
    builder.change(|folder| folder.remove_board("house"));
    builder.save();
    let message = builder.files.message.take().expect("a confirmation").text;
    assert!(message.contains(" Removed: house.conf, machines"), "{message}");
}

#[test]
fn only_the_change_gets_into_the_files_of_an_existing_system() {
    let root = site(UP);
    let mut builder = Builder::open(&root.path().join("site"));
    builder.type_in("mosquitto.conf", "out 1", "out 2");
    builder.files.source.folder.keep(&root.path().join(DRAFT)).expect("a draft");
    builder.save();
    builder.save_in_dialog(Some(&root.path().join("new")), |_| {});
    Builder::open(&root.path().join(DRAFT))
        .save_in_dialog(Some(&root.path().join("later")), |_| {});
    // All three ways agree: saving in place, in a new folder, and later from the draft.
    for folder in ["site", "new/machines/mosquitto", "later/machines/mosquitto"] {
        assert_eq!(read(&root, &format!("{folder}/mosquitto.conf")), MAIN);
        assert_eq!(read(&root, &format!("{folder}/conf.d/up.conf")), UP.replace("out 1", "out 2"));
    }
    let mut again = Builder::open(&root.path().join("new"));
    again.type_in("mosquitto.conf", "listener 8883", "listener 9000");
    again.save();
    assert_eq!(read(&root, "new/machines/mosquitto/mosquitto.conf"), MAIN.replace("8883", "9000"));
    assert!(
        again
            .files
            .source
            .folder
            .without_secrets()
            .own_files()
            .values()
            .all(|text| !text.contains("hidden"))
    );
}

#[test]
fn bridges_come_and_go_with_their_tls() {
    let other = UP.replace("up", "other").replace("a/#", "b/#");
    let root = site(&format!("{UP}{other}"));
    let mut builder = Builder::open(&root.path().join("site"));
    builder.change(|folder| folder.remove_bridge("up"));
    builder.save();
    assert_eq!(read(&root, "site/conf.d/up.conf"), other);
    builder.change(|folder| folder.add_bridge("mosquitto", "mqtt", None));
    builder.save();
    let text = read(&root, "site/conf.d/up.conf");
    assert!(
        text.starts_with(&other)
            && text
                .contains("_to_mqtt\naddress mqtt.example.com:8883\nbridge_cafile /etc/up.crt\n"),
        "{text}"
    );
}

#[test]
fn a_pasted_conf_file_keeps_its_address_and_its_tls() {
    let root = site("");
    let mut builder = Builder::garden();
    builder.change(|folder| folder.paste(UP));
    builder.save_in_dialog(Some(&root.path().join("new")), |_| {});
    assert_eq!(read(&root, "new/machines/pasted/mosquitto.conf"), UP);
}

#[test]
fn the_change_of_another_program_is_overwritten_only_after_a_question() {
    let root = site(UP);
    let mut builder = Builder::open(&root.path().join("site"));
    builder.type_in("mosquitto.conf", "out 1", "out 2");
    builder.type_in("mosquitto.conf", "Mine", "Ours");
    std::fs::write(root.path().join("site/mosquitto.conf"), "theirs").expect("a file");
    builder.save();
    assert_eq!(
        (&*read(&root, "site/mosquitto.conf"), &*read(&root, "site/conf.d/up.conf")),
        ("theirs", UP)
    );
    let (changes, _) = builder.saving.conflict.take().expect("a question");
    builder.saving.write(&changes, &mut builder.files);
    assert_eq!(read(&root, "site/mosquitto.conf"), MAIN.replace("Mine", "Ours"));
}

#[cfg(unix)]
#[test]
fn no_file_is_saved_if_one_is_behind_a_link_out_of_the_folder() {
    let root = site(UP);
    let inside = root.path().join("site/conf.d");
    let outside = root.path().join("real");
    std::fs::rename(&inside, &outside)
        .and_then(|()| std::os::unix::fs::symlink(&outside, &inside))
        .expect("a link");
    let mut builder = Builder::open(&root.path().join("site"));
    for (old, new) in [("out 1", "out 2"), ("Mine", "Ours")] {
        builder.type_in("mosquitto.conf", old, new);
        builder.save();
        assert!(
            builder
                .files
                .error
                .take()
                .is_some_and(|why| why.ends_with("up.conf is outside the folder"))
        );
        assert_eq!(
            (&*read(&root, "site/mosquitto.conf"), &*read(&root, "real/up.conf")),
            (MAIN, UP)
        );
    }
}

#[test]
fn only_the_owner_can_read_secrets_and_they_stay_when_a_machine_moves() {
    let root = site("");
    let mut builder = Builder::garden();
    // A line break in a title must not add a line to a config file.
    builder.change(|folder| folder.rename_board("house", "Ä \"🏠\"\nlistener 1"));
    builder.save_in_dialog(Some(&root.path().join("new")), |dialog| dialog.security.tls = Tls::New);
    assert!(!read(&root, "new/machines/house/mosquitto.conf").contains("\nlistener 1"));
    #[cfg(unix)]
    for file in [
        ".json",
        "/logins.txt",
        "/garden/mosquitto.conf",
        "/house/passwords",
        "/house/server.key",
        "/house/programs/scenario.toml",
        "/laptop/scenario.toml",
    ] {
        let file = root.path().join(format!("new/machines{file}"));
        assert_eq!(
            std::os::unix::fs::MetadataExt::mode(&file.metadata().expect("a file")) & 0o777,
            0o600,
            "{}",
            file.display()
        );
    }
    let texts = || {
        ["garden/mosquitto.conf", "garden/ca.crt", "house/server.crt"]
            .map(|file| read(&root, &format!("new/machines/{file}")))
    };
    let [conf, authority, certificate] = texts();
    Builder::open(&root.path().join("new"))
        .save_in_dialog(None, |dialog| *address_of_house(dialog) = "mqtt://10.0.0.9/".to_owned());
    let [new_conf, new_authority, new_certificate] = texts();
    assert!(conf.contains("address house.local:8883\n"));
    assert_eq!(new_conf, conf.replace("house.local", "10.0.0.9"));
    assert_eq!(new_authority, authority);
    assert_ne!(new_certificate, certificate);
}

#[test]
fn undo_takes_back_one_thing() {
    let mut builder = Builder::garden();
    builder.type_in("garden.conf", "out 2", "out oops");
    for (step, has_bridge, has_typed_text) in [
        (Step::Undo, true, false),
        (Step::Undo, false, false),
        (Step::Redo, true, false),
        (Step::Redo, true, true),
    ] {
        builder.files.step(step, &builder.outbox).expect("a step");
        assert_eq!(builder.text("garden.conf").contains("connection"), has_bridge);
        assert_eq!(builder.text("garden.conf").contains("oops"), has_typed_text);
    }
}

#[test]
fn a_display_follows_copies_prefixes_and_new_names() {
    let mut builder = Builder::garden();
    builder.change(|folder| folder.paste(&folder.copy_board("garden")?));
    builder.change(|folder| {
        folder.show_sensors(
            "house",
            &folder.shown_sensors("house").into_iter().map(|(id, _)| id).collect(),
        )
    });
    let air = |values: &str| SensorText { name: "warm air".to_owned(), values: values.to_owned() };
    builder.change(|folder| folder.edit_sensor("garden_sensors", 0, &air("10 to 40")));
    builder.change(|folder| folder.edit_sensor("garden_sensors_2", 0, &air("")));
    builder.change(|folder| folder.set_sensor_key("garden_sensors", 0, "unit", "°C"));
    builder.change(|folder| folder.set_sensor_key("garden_sensors", 0, "every", "60,5 s"));
    builder.type_in("garden.conf", "out 2", "both 2");
    let rule = |direction, prefix| {
        BridgeRule::new("garden/warm air", direction, QoS::ExactlyOnce, "", prefix).expect("a rule")
    };
    builder.change(|folder| {
        folder.change_rule(
            "garden_to_house",
            Some(&rule(Direction::Both, "")),
            Some(&rule(Direction::Out, "far/")),
        )
    });
    let system = builder.files.system().expect("a system");
    assert_eq!(system.hosts[2].title, "Garden 2");
    let mut world = twinboard_execution::world::sim::World::new(system, 1).expect("a world");
    world.run_until(std::time::Duration::from_secs(20));
    let (_, display) = world
        .program_states()
        .find(|(name, _)| name.as_str() == "house_values")
        .expect("a display");
    assert_eq!(
        display
            .sensors()
            .map(|sensor| format!("{}: {}", sensor.name, sensor.words()))
            .collect::<Vec<_>>(),
        ["garden warm air: 25 °C", "garden_2 warm air: OK"],
        "{:?}",
        builder.files.source.folder.files
    );
    assert!(twinboard_execution::world::condition::holds(
        &twinboard_configuration::conf::scenario::Condition::Agree,
        &world.snapshot()
    ));
    let mut dialog = save_dialog::Dialog::new(&builder.files.source.folder, true);
    dialog.take_findings(&egui::Context::default());
    assert!(
        dialog.findings[0].finding.message.contains("does not accept a topic with a space"),
        "{:?}",
        dialog.findings
    );
}

#[test]
fn unsaved_work_is_saved_into_the_folder_that_it_came_from() {
    let root = site(UP);
    Builder::garden().save_in_dialog(Some(&root.path().join("built")), |_| {});
    let draft = root.path().join(DRAFT);
    for (folder, file, (old, new), saved) in [
        ("site", "mosquitto.conf", ("out 1", "out 2"), "site/conf.d/up.conf"),
        ("built", "garden.conf", ("out 2", "out 1"), "built/machines/garden/mosquitto.conf"),
    ] {
        let mut crashed = Builder::with_draft(
            Folder::read(&root.path().join(folder)).expect("a folder"),
            Some(draft.clone()),
        );
        crashed.type_in(file, old, new);
        crashed.files.keep_draft();
        drop(crashed);
        let mut next =
            Builder::with_draft(Folder::read(&draft).expect("a draft"), Some(draft.clone()));
        next.save();
        assert!(read(&root, saved).contains(new), "{folder}: {:?}", next.files.error);
        drop(next);
        assert!(!draft.exists(), "{folder} is offered again");
    }
}

#[test]
fn an_undone_or_deleted_paste_leaves_no_password() {
    for is_undone in [true, false] {
        let root = site("");
        let mut builder = Builder::garden();
        let draft = root.path().join(DRAFT);
        builder.files.source.draft = Some(draft.clone());
        builder.change(|folder| folder.paste(UP));
        if is_undone {
            builder.files.step(Step::Undo, &builder.outbox).expect("a step");
        } else {
            builder.change(|folder| folder.remove_board("pasted"));
        }
        builder.files.draft_writer.finish();
        let kept = Folder::read(&draft).expect("a draft").all_files();
        builder.save_in_dialog(Some(&root.path().join("new")), |_| {});
        for text in kept.into_values().chain([read(&root, "new/machines.json")]) {
            assert!(!text.contains("hidden"), "{text}");
        }
    }
}

#[test]
fn a_new_system_needs_no_fix() {
    let mut ring = Builder::garden();
    ring.change(|folder| folder.add_board(Template::Broker, "Hub"));
    ring.change(|folder| folder.add_bridge("hub", "house", None));
    for builder in [Builder::garden(), ring] {
        let mut dialog = save_dialog::Dialog::new(&builder.files.source.folder, true);
        dialog.take_findings(&egui::Context::default());
        let serious = |checked: &&save_check::Checked| {
            checked.fixed.is_some()
                || checked.finding.severity > twinboard_configuration::lint::Severity::Note
        };
        let found: Vec<_> =
            dialog.findings.iter().filter(serious).map(|checked| &checked.finding).collect();
        assert!(found.is_empty(), "{found:#?}");
    }
}

#[test]
fn the_save_dialog_names_the_users_line_and_fixes_it() {
    let root = site("");
    let mut builder = Builder::garden();
    builder.type_in("garden.conf", "out 2", "out");
    let line = builder
        .text("garden.conf")
        .lines()
        .position(|line| line.ends_with(" out"))
        .expect("a rule")
        + 1;
    let folder = builder.files.source.folder.clone();
    builder.save_in_dialog(Some(&root.path().join("new")), |dialog| {
        let find = |dialog: &mut save_dialog::Dialog| {
            dialog.take_findings(&egui::Context::default());
            dialog.findings.iter().position(|checked| checked.finding.id == "default-qos")
        };
        let index = find(dialog).expect("a finding");
        let finding = &dialog.findings[index].finding;
        assert_eq!((&*finding.file, finding.line), ("garden.conf", Some(line)));
        assert!(!finding.fix.contains("machines/"), "{}", finding.fix);
        dialog.fix(index, &folder);
        assert_eq!(find(dialog), None);
    });
    for file in ["new/garden.conf", "new/machines/garden/mosquitto.conf"] {
        assert!(read(&root, file).contains(" out 1\n"), "{file}");
    }
}

#[test]
fn a_sensor_with_other_values_does_not_show_its_old_one() {
    let mut builder = Builder::garden();
    builder.change(|folder| {
        folder.show_sensors(
            "house",
            &folder.shown_sensors("house").into_iter().map(|(id, _)| id).collect(),
        )
    });
    let mut lab = crate::gui::fixtures::SimLab::of(&builder.files.source.folder);
    // The values as the user types them, and what the sensor and the display may show then.
    let all: [(&str, &[&str]); 5] = [
        ("10 to 12", &["10", "11", "12"]),
        ("50 to 52", &["50", "51", "52"]),
        ("open, shut", &["open", "shut"]),
        ("low, high", &["low", "high"]),
        ("", &["OK"]),
    ];
    for (values, possible) in all {
        let sensor = SensorText { name: "sensor1".to_owned(), values: values.to_owned() };
        builder.change(|folder| folder.edit_sensor("garden_sensors", 0, &sensor));
        let system = builder.files.system().expect("a system");
        let files = builder.files.source.folder.clone();
        let snapshot = lab
            .execute(twinboard_configuration::system::Command::ChangeSystem(system, files.into()))
            .snapshot();
        let shown = snapshot.programs().flat_map(|(_, program)| program.state.sensors());
        let shown: Vec<_> = shown.map(twinboard_messaging::program::SensorState::words).collect();
        assert!(
            shown.len() == 2 && shown.iter().all(|value| possible.contains(value)),
            "{values}: {shown:?}"
        );
    }
}

#[test]
fn a_reset_can_be_undone_after_a_typing_mistake_and_keeps_the_passwords() {
    let mut builder = Builder::garden();
    let folder = &mut builder.files.source.folder;
    let mut security = folder.home.security.clone();
    security.has_passwords = true;
    folder.secure(security).expect("passwords");
    builder.type_in("garden.conf", "out 2", "out oops");
    let before = builder.files.source.folder.clone();
    assert_eq!(builder.files.reset(&builder.outbox), Ok(true));
    assert!(builder.files.source.folder.boards().is_empty());
    builder.files.step(Step::Undo, &builder.outbox).expect("a step");
    assert_eq!(builder.files.source.folder, before);
    for _ in 0..2 {
        builder.files.step(Step::Undo, &builder.outbox).expect("a step");
    }
    assert!(
        !builder.text("garden.conf").contains("connection"),
        "earlier changes can still be undone"
    );
}

#[test]
fn resumed_work_keeps_its_password_files_when_its_draft_is_removed() {
    let root = tempfile::tempdir().expect("a folder");
    let draft = root.path().join(DRAFT);
    let gateway = Folder::builtin("gateway").expect("a scenario");
    gateway.save_as(&root.path().join("own")).expect("the files");
    for (index, folder) in
        [gateway.clone(), Folder::read(&root.path().join("own")).expect("a folder")]
            .into_iter()
            .enumerate()
    {
        Builder::with_draft(folder, Some(draft.clone()))
            .change(|folder| folder.add_board(Template::Broker, "New"));
        let mut next =
            Builder::with_draft(Folder::read(&draft).expect("a draft"), Some(draft.clone()));
        assert_eq!(next.files.reset(&next.outbox), Ok(true));
        next.files.draft_writer.finish();
        assert!(!draft.exists());
        next.files.step(Step::Undo, &next.outbox).expect("a step");
        next.save_in_dialog(Some(&root.path().join(index.to_string())), |_| {});
        assert_eq!(read(&root, &format!("{index}/users")), gateway.files["users"]);
    }
}
