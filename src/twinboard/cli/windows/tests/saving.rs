//! Tests that saving writes nothing that the user has not asked for, and leaves nothing behind in
//! the original system.

use std::fs;

use twinboard_configuration::files::folder::Folder;

use super::examples::{LAB, MINE, NAMESAKE, click, start};
use super::model::BUILT_IN;
use super::model::Step::{AddBoard, EditRule, New, Quit, Save, SaveAs, TypeMistake, Undo};
use super::play;
use super::user::User;

fn read(user: &User, place: &str, file: &str) -> String {
    fs::read_to_string(user.path(place).join(file)).expect(file)
}

#[test]
fn files_that_cannot_start_are_saved_only_after_a_question_and_reach_no_machine() {
    let mut user = play(&[New(LAB), start(LAB)]);
    user.press(&["Menu", "Real machines…", "Save"]);
    let texts = |user: &User| {
        ["board2.conf", "machines/board2/mosquitto.conf"].map(|file| read(user, LAB, file))
    };
    let before = texts(&user);
    user.take_all(&[TypeMistake, Save]);
    user.lab().app.expect(&["Save files that cannot start?"]);
    user.press(&["Keep editing"]);
    assert_eq!(texts(&user), before);

    user.take(&Save);
    user.press(&["Save anyway"]);
    user.lab().app.expect(&["These files cannot start"]);
    assert_eq!(texts(&user), [format!("{}listner 1\n", before[0]), before[1].clone()]);
    user.take_all(&[Undo, Save]);
    assert_eq!(texts(&user), before);
}

#[test]
fn an_edit_that_was_saved_with_a_mistake_reaches_its_machine_after_the_correction() {
    let mut user = play(&[New(LAB), start(LAB)]);
    user.press(&["Menu", "Real machines…", "Save"]);
    user.take_all(&[EditRule, TypeMistake, Save]);
    user.press(&["Save anyway"]);
    user.take(&Undo);
    user.press(&["Menu", "Save"]);
    assert!(read(&user, LAB, "machines/board2/mosquitto.conf").contains("card1 in 1"));
}

#[test]
fn a_plain_save_as_writes_only_the_files_of_the_system() {
    let mut user = play(&[start(BUILT_IN), SaveAs(LAB)]);
    let built_in = Folder::builtin(BUILT_IN).expect("built in").files;
    for (file, text) in &built_in {
        assert_eq!(read(&user, LAB, file), *text);
    }
    user.take_all(&[EditRule, Save]);
    assert_eq!(fs::read_dir(user.path(LAB)).expect("a folder").count(), built_in.len());
}

#[test]
fn files_for_machines_can_be_added_later_and_then_stay() {
    let mut user = play(&[start(BUILT_IN), SaveAs(LAB), Quit, start(LAB)]);
    user.press(&["Menu", "Real machines…", "Save"]);
    let logins = read(&user, LAB, "machines/logins.txt");
    user.take_all(&[EditRule, Save, SaveAs(MINE)]);
    for place in [LAB, MINE] {
        assert_eq!(read(&user, place, "machines/logins.txt"), logins);
        assert!(read(&user, place, "machines/board2/mosquitto.conf").contains("card1 in 1"));
    }
}

#[test]
fn save_as_says_that_the_passwords_of_machines_are_copied() {
    let mut user = play(&[New(LAB), start(LAB)]);
    user.press(&["Menu", "Real machines…", "Save", "Menu", "Save as…", "For real machines*"]);
    user.lab().app.expect(&["with their passwords"]);
}

#[test]
fn after_save_as_the_original_has_nothing_of_a_board_that_was_undone() {
    for pause in [&[][..], &[Quit, start(BUILT_IN)]] {
        let edit = [start(BUILT_IN), AddBoard, click("sensor7"), Undo];
        let mut user = play(&[&edit[..], pause].concat());
        user.take_all(&[SaveAs(MINE), Quit, start(BUILT_IN), AddBoard]);
        assert_eq!(user.failed_sensors(), "", "{pause:?}");
    }
}

#[test]
fn a_board_that_was_undone_before_the_last_save_costs_the_original_no_data() {
    for (saves, original) in [([EditRule, Save], LAB), ([EditRule, SaveAs(MINE)], MINE)] {
        let mut user = play(&[New(LAB), start(LAB), click("2"), AddBoard, Undo]);
        user.take_all(&saves);
        user.take_all(&[SaveAs(NAMESAKE), Quit, start(original)]);
        assert_eq!(user.failed_sensors(), "2", "{saves:?}");
    }
}

#[test]
fn after_save_as_the_original_has_nothing_of_an_added_board() {
    for original in [BUILT_IN, LAB] {
        for pause in [&[][..], &[Quit, start(original)]] {
            let edit = [New(LAB), start(original), click("2"), AddBoard, click("sensor7")];
            let mut user = play(&[&edit[..], pause, &[SaveAs(MINE)]].concat());
            user.lab().app.expect(&["it will start with empty brokers"]);
            user.take_all(&[Quit, start(MINE)]);
            assert_eq!(user.failed_sensors(), "2 sensor7");
            user.take_all(&[Quit, start(original), AddBoard]);
            assert_eq!(user.failed_sensors(), "");
            user.press(&["Menu", "Stored data…", "Restore *"]);
            assert_eq!(user.failed_sensors(), "2 sensor7");
        }
    }
}

#[track_caller]
fn expect_without_alarm(user: &mut User, failed_sensors: &str) {
    assert_eq!(user.failed_sensors(), failed_sensors);
    assert_eq!(user.lab().snapshot.last_error, None);
    assert!(!user.lab().app.shows_part("has lost its"), "{:?}", user.lab().app.names());
}

#[test]
fn a_new_board_starts_empty_after_a_start_without_the_one_that_had_its_name() {
    let mut user = play(&[start(BUILT_IN), click("2"), AddBoard, click("sensor7"), Undo]);
    user.take_all(&[Quit, start(BUILT_IN), AddBoard]);
    expect_without_alarm(&mut user, "2");
}

#[test]
fn a_new_board_starts_empty_and_undo_brings_back_the_removed_one_with_its_name() {
    let mut user = play(&[start(BUILT_IN), click("2"), AddBoard, click("sensor7")]);
    user.lab().app.select("Board 3");
    user.press(&["Delete Board 3"]);
    user.take(&Undo);
    assert_eq!(user.failed_sensors(), "2 sensor7");
    user.lab().app.select("Board 3");
    user.press(&["Delete Board 3"]);
    user.take(&AddBoard);
    expect_without_alarm(&mut user, "2");
    user.take_all(&[Undo, Undo]);
    expect_without_alarm(&mut user, "2 sensor7");
    user.press(&["Menu", "Redo*"]);
    user.press(&["Menu", "Redo*"]);
    expect_without_alarm(&mut user, "2");
    user.press(&["Menu", "Stored data…", "Restore *"]);
    assert_eq!(user.failed_sensors(), "sensor7");
}
