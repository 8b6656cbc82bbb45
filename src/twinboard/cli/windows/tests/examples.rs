//! Plays fixed sequences of steps: those that matter most, and those that the model does not cover.

use std::fs;

use twinboard_execution::world::live::data::last_use::LastUse;
use twinboard_execution::world::live::data::{Data, subfolders};

use super::model::{BUILT_IN, Place, Step, folders_have_ids};
use super::play;
use super::user::User;
use Step::{
    AddBoard, Continue, Delete, EditRule, Move, New, Quit, Reset, Save, SaveAs, TypeMistake, Undo,
};

pub(super) const LAB: Place = "monday/lab";
pub(super) const NAMESAKE: Place = "tuesday/lab";
pub(super) const MINE: Place = "monday/mine";

pub(super) fn start(place: Place) -> Step {
    Step::Start { place, engine: "native", is_fresh: false }
}

pub(super) fn click(sensor: &str) -> Step {
    Step::Click(sensor.to_owned())
}

#[test]
fn a_click_after_the_reset_of_a_draft_stays() {
    let open = || start(BUILT_IN);
    play(&[open(), EditRule, Quit, open(), Reset, click("2"), Quit, open()]);
}

#[test]
fn a_draft_keeps_the_states_of_a_folder() {
    let edit = [New(LAB), start(LAB), click("2"), EditRule, Quit];
    let resume = [start(LAB), click("3"), Save, EditRule, Quit, start(LAB)];
    play(&[&edit[..], &resume].concat());
}

#[test]
fn folders_with_one_name_have_their_own_states_and_run_at_the_same_time() {
    let user = play(&[New(LAB), New(NAMESAKE), start(LAB), click("2"), Quit, start(NAMESAKE)]);
    let second = user.open_lab([user.path(LAB)]);
    assert_eq!(second.view().failed_sensors, ["2".to_owned()].into());
    second.close();
}

#[test]
fn after_save_as_clicks_and_edits_belong_to_the_new_folder() {
    let save = [start(BUILT_IN), click("2"), SaveAs(MINE), click("5"), EditRule, Quit];
    let look = [Step::EditOutside(MINE), start(MINE), Continue, Quit, start(BUILT_IN)];
    play(&[&save[..], &look].concat());
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs mosquitto"]
fn a_draft_starts_with_the_engine_of_the_command_line() {
    let open = || Step::Start { place: BUILT_IN, engine: "mosquitto", is_fresh: false };
    play(&[open(), click("2"), EditRule, Quit, open(), Quit, start(BUILT_IN)]);
}

#[test]
#[ignore = "needs the built program"]
fn open_offers_the_dual_board_on_rumqttd_with_states_of_its_own() {
    let mut user = play(&[start(BUILT_IN), click("2")]);
    for (card, engine, failed) in [
        ("Open Dual board on rumqttd", "rumqttd", ""),
        ("Open Dual board", "native", "2"),
        ("Open Dual board on rumqttd", "rumqttd", "5"),
    ] {
        user.list_systems();
        user.press(&[card]);
        assert_eq!((user.lab().view().engine, &*user.failed_sensors()), (engine, failed));
        user.take(&click("5"));
    }
    user.list_systems();
    user.press(&["Simulated time"]);
    assert!(!user.lab().app.shows_part("Dual board on rumqttd"));
}

#[test]
#[ignore = "needs the built program"]
fn only_an_engine_that_was_chosen_in_the_windows_stays() {
    let mut user = play(&[start(BUILT_IN), click("2")]);
    let start_again = |user: &mut User, arguments: &[&str]| {
        user.quit();
        user.start(arguments);
        (user.lab().view().engine, user.failed_sensors())
    };
    let (native, rumqttd) = (("native", "2".to_owned()), ("rumqttd", "5".to_owned()));
    user.list_systems();
    user.press(&["Open Dual board on rumqttd"]);
    user.take(&click("5"));
    assert_eq!(start_again(&mut user, &["--engine=native"]), native);
    assert_eq!(start_again(&mut user, &[]), rumqttd);

    user.quit();
    user.start(["counting"]);
    user.press(&["Lessons", "Step 1 of the plan*"]);
    assert_eq!((user.lab().view().engine, user.failed_sensors()), rumqttd);

    user.take(&SaveAs(MINE));
    let saved = user.path(MINE);
    assert_eq!(start_again(&mut user, &[saved.to_str().expect("a path")]), rumqttd);

    user.list_systems();
    user.press(&["Open Dual board"]);
    assert_eq!(start_again(&mut user, &["--engine=rumqttd"]), rumqttd);
    assert_eq!(start_again(&mut user, &[]), native);
}

#[test]
fn the_data_of_a_deleted_folder_can_be_restored_after_save_as_has_taken_its_path() {
    let first = [New(MINE), start(MINE), click("2"), EditRule, Quit, Delete(MINE)];
    let second = [start(BUILT_IN), SaveAs(MINE), Quit, start(MINE)];
    let mut user = play(&[&first[..], &second].concat());
    user.press(&["Menu", "Stored data…", "Restore the earlier *"]);
    assert_eq!(user.failed_sensors(), "2");
}

#[test]
fn a_reset_can_be_undone_after_save_as() {
    let mut user = play(&[start(BUILT_IN), SaveAs(LAB), click("2"), Reset, SaveAs(MINE)]);
    user.take(&Undo);
    assert_eq!(user.failed_sensors(), "2");
}

#[test]
fn save_does_not_create_a_folder_again_that_was_renamed() {
    let mut user = play(&[New(LAB), start(LAB), EditRule]);
    user.take_all(&[Move { from: LAB, to: MINE }, Save]);
    user.lab().app.expect(&["Save this system"]);
    assert!(!user.path(LAB).exists());
}

#[test]
fn save_asks_before_a_draft_undoes_a_later_change_of_its_file() {
    let mut user = play(&[New(LAB), start(LAB), EditRule, Quit]);
    user.replace_in(LAB, "board2.conf", "restart_timeout 1 5", "restart_timeout 1 4");
    user.take_all(&[start(LAB), Continue, Quit, start(LAB)]);
    user.lab().app.expect(&["It lacks later changes of board2.conf"]);
    user.press(&["Menu", "Save"]);
    user.lab().app.expect(&["Another program has changed board2.conf"]);
}

#[test]
fn a_declined_draft_stays_under_open() {
    let edit = [New(LAB), start(LAB), click("2"), EditRule, Quit];
    let mut user = play(&[&edit[..], &[Step::EditOutside(LAB), start(LAB)]].concat());
    user.press(&["Not now*"]);
    user.take_all(&[Quit, start(LAB)]);
    assert!(!user.lab().app.shows_part("Continue"));
    user.take_all(&[click("3"), AddBoard, Quit, start(LAB)]);
    user.list_systems();
    user.press(&["Unsaved, from *"]);
    let design = user.lab().view().design;
    assert!(design.rule.has_qos_1 && design.added.is_empty());
    assert_eq!(user.failed_sensors(), "2");
}

#[test]
fn a_draft_that_is_opened_from_another_system_has_the_data_of_its_own() {
    let edit = [New(LAB), start(LAB), click("2"), EditRule, TypeMistake, Quit, start(BUILT_IN)];
    let mut user = play(&edit);
    user.list_systems();
    user.press(&["Unsaved, from *"]);
    assert!(user.lab().view().has_typed_mistake);
    user.take_all(&[click("3"), Undo, Save, Quit, start(LAB)]);
    assert!(user.lab().view().design.rule.has_qos_1);
    assert_eq!(user.failed_sensors(), "2 3");
}

#[test]
fn each_new_system_has_data_of_its_own_until_it_is_saved() {
    let mut user = User::new();
    user.start(["new-system"]);
    user.take_all(&[AddBoard, click("sensor1"), Quit]);
    user.start(["new-system"]);
    user.take(&AddBoard);
    assert_eq!(user.failed_sensors(), "");
    user.take_all(&[SaveAs(LAB), Quit]);
    user.start(["new-system"]);
    user.list_systems();
    user.press(&["Unsaved, from *"]);
    user.take_all(&[SaveAs(MINE), Quit, start(MINE)]);
    assert_eq!(user.failed_sensors(), "sensor1");
    assert_eq!(subfolders(&user.data_root().path).len(), 2, "only the saved systems have data");
}

#[test]
fn the_draft_of_config_files_is_continued_and_saved_into_them() {
    let mut user = play(&[New(LAB)]);
    fs::remove_file(user.path(LAB).join("scenario.toml")).expect("removed");
    user.take_all(&[start(LAB), EditRule, Quit, start(LAB)]);
    assert!(user.lab().view().design.rule.has_qos_1);
    user.take_all(&[Quit, Move { from: LAB, to: MINE }, Step::EditOutside(MINE)]);
    user.start_moved(MINE);
    if folders_have_ids() {
        user.take(&Continue);
    }
    user.press(&["Menu", "Save"]);
    let read = |file| fs::read_to_string(user.path(MINE).join(file)).expect("a file");
    assert!(read("board2.conf").contains("topic sensors/card1 in 1"));
    assert!(read("board1.conf").contains("From an editor"));
}

#[test]
fn with_the_option_data_a_system_is_found_by_its_name_but_a_draft_is_not() {
    let mut user = play(&[New(LAB), New(NAMESAKE)]);
    user.start([user.path(LAB), "--data".into(), user.path("chosen")]);
    user.take_all(&[click("2"), EditRule, Quit]);
    assert!(user.path("chosen/lab/state/board1/broker.db").is_file());
    user.start([user.path(NAMESAKE), "--data".into(), user.path("chosen")]);
    assert_eq!(user.failed_sensors(), "2");
    assert!(!user.lab().app.shows_part("Continue") && !user.lab().app.shows("edited"));
}

#[test]
fn a_start_tells_once_of_a_script_and_of_a_sensor_that_an_editor_has_renamed() {
    let mut user = play(&[New(LAB), start(LAB), AddBoard, click("sensor7"), Save]);
    let snapshot = user.lab().snapshot.clone();
    user.take(&Quit);
    user.replace_in(LAB, "scenario.toml", "sensor7", "door");
    LastUse::note_script(&Data::at(snapshot.data.clone()), &snapshot.system);
    let notes = ["\"door\" does not get the state of \"sensor7\"", "\"twinboard run\" has used"];
    user.take(&start(LAB));
    user.lab().app.expect(&notes);
    user.take_all(&[Quit, start(LAB)]);
    assert!(!notes.iter().any(|note| user.lab().app.shows_part(note)));
}

#[test]
fn a_note_about_lost_states_does_not_hide_the_edit() {
    let mut user = play(&[New(LAB)]);
    for file in ["board1.conf", "board2.conf"] {
        user.replace_in(LAB, file, "persistence true", "persistence false");
    }
    user.take_all(&[start(LAB), EditRule, click("2"), Quit, start(LAB)]);
    user.lab().app.expect(&["Sensor 2 has lost its KO", "This system is edited"]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_click_that_a_full_disk_has_lost_is_named() {
    use twinboard_configuration::system::{Command, DiskFault, HostName};

    let mut user = play(&[start(BUILT_IN)]);
    let lab = user.lab();
    // Neither the broker nor the Lab can write anything new.
    let new_file = lab.snapshot.data.join("state/.sensors.new");
    std::os::unix::fs::symlink("/dev/full", &new_file).expect("a link");
    lab.send(Command::Disk { board: HostName::new("board1"), fault: Some(DiskFault::Full) }.into());
    lab.click_sensor("2");
    user.take(&Step::Kill);
    fs::remove_file(new_file).expect("removed");
    user.take(&start(BUILT_IN));
    user.lab().app.expect(&["Sensor 2 has lost its KO", "The disk with the data folder was full"]);
}

#[cfg(unix)]
#[test]
fn the_command_after_save_as_opens_the_system_with_its_states() {
    let mut user = User::new();
    user.start(["--data".into(), user.path("my data")]);
    user.take_all(&[click("2"), SaveAs("monday/my lab")]);
    let names = user.lab().app.names();
    let line = names.iter().find_map(|text| text.split_once("To run it: twinboard "));
    let arguments = shlex::split(line.expect("a command").1).expect("words");
    user.take(&Quit);
    user.start(arguments);
    assert_eq!(user.failed_sensors(), "2");
}

#[test]
fn the_first_attempt_to_quit_is_refused_if_the_draft_cannot_be_written() {
    let mut user = play(&[start(BUILT_IN)]);
    fs::write(user.lab().snapshot.data.join("unsaved"), "").expect("a file in its way");
    user.take(&EditRule);
    let app = &mut user.lab().app;
    for quits in [false, true] {
        let window = app.harness.input_mut().viewports.entry(egui::ViewportId::ROOT).or_default();
        window.events.push(egui::ViewportEvent::Close);
        app.frames(2);
        app.expect(&["your changes cannot be written"]);
        assert_eq!(
            app.take_commands().contains(&twinboard_configuration::system::Command::Quit),
            quits
        );
    }
}
