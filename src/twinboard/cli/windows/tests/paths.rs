//! Tests that its path decides which data a system has: after git has made its folder anew, after a
//! move, and for single config files.

use std::fs;
use std::io::{Read, Write};

use twinboard_execution::world::live::data::copy_folder;

use super::examples::{LAB, MINE, NAMESAKE, click, start};
use super::model::Step::{
    AddBoard, Copy, Delete, EditOutside, EditRule, Move, New, Quit, Recreate, Save, TypeMistake,
    Undo,
};
use super::play;
use super::user::User;
use crate::cli::data::owner::Owner;

const OTHER_FILES: &str = "from a start with other files";

#[test]
fn a_folder_that_is_made_anew_keeps_its_data_and_only_other_files_get_a_note() {
    let work = [New(LAB), start(LAB), click("2"), EditRule, Save, EditRule, Quit];
    let mut user = play(&[&work[..], &[Recreate(LAB), start(LAB)]].concat());
    assert!(!user.lab().app.shows_part(OTHER_FILES));
    user.take_all(&[Quit, Recreate(LAB), EditOutside(LAB), start(LAB)]);
    user.lab().app.expect(&[OTHER_FILES]);
    assert_eq!(user.failed_sensors(), "2");
}

#[test]
fn a_moved_folder_keeps_its_states_and_its_draft_and_a_new_one_in_its_place_has_none() {
    let edit = [New(LAB), start(LAB), click("2"), EditRule, TypeMistake, Quit];
    let moved = [Move { from: LAB, to: NAMESAKE }, New(LAB), start(LAB), Quit];
    let mut user = play(&[&edit[..], &moved].concat());
    user.start_moved(NAMESAKE);
    assert!(user.lab().view().has_typed_mistake);
    user.take_all(&[Undo, Save]);
    assert_eq!(user.failed_sensors(), "2");
    for (place, has_edit) in [(NAMESAKE, true), (LAB, false)] {
        let text = fs::read_to_string(user.path(place).join("board2.conf")).expect("a file");
        assert_eq!(text.contains("card1 in 1"), has_edit);
    }
}

#[test]
fn the_data_of_a_folder_that_was_copied_and_deleted_is_offered_until_that_is_answered() {
    for (answer, failed) in [("Use its data", "2"), ("Not now. That data*", "5")] {
        let edit = [New(LAB), start(LAB), click("2"), EditRule, Quit];
        let moved = [Copy { from: LAB, to: MINE }, Delete(LAB), start(MINE), click("5"), Quit];
        let mut user = play(&[&edit[..], &moved, &[start(MINE)]].concat());
        user.press(&[answer]);
        user.take_all(&[Quit, start(MINE)]);
        assert_eq!(user.failed_sensors(), failed);
        assert_eq!(user.lab().view().design.rule.has_qos_1, failed == "2");
        assert!(!user.lab().app.shows("Use its data"));
    }
}

#[test]
fn the_offer_of_data_warns_of_unsaved_work_that_connects_to_the_outside() {
    let outside = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = outside.local_addr().expect("bound");
    let mut user = play(&[New(LAB), start(LAB), click("2")]);
    user.apply_text(
        "all out 2",
        &format!("all out 2\nconnection up\naddress {address}\ntopic x out"),
    );
    user.take_all(&[Quit, Copy { from: LAB, to: MINE }, Delete(LAB), start(MINE)]);
    user.lab().app.expect(&["That work changes a connection to the outside"]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn offers_also_warn_of_work_that_only_the_chosen_engine_can_run() {
    let outside = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = outside.local_addr().expect("bound");
    let on_mosquitto = |place| super::Step::Start { place, engine: "mosquitto", is_fresh: false };
    let mut user = play(&[New(LAB), on_mosquitto(LAB), click("2")]);
    // Twinboard's broker refuses the last line.
    let bridge = format!("connection up\naddress {address}\ntopic x out\nbridge_require_ocsp true");
    user.apply_text("all out 2", &format!("all out 2\n{bridge}"));
    let warning = "That work changes a connection to the outside";
    user.take_all(&[Quit, Copy { from: LAB, to: MINE }, Delete(LAB)]);
    user.start(Vec::<String>::new());
    user.lab().app.expect(&["Continue there", warning]);
    user.take_all(&[Quit, on_mosquitto(MINE)]);
    user.lab().app.expect(&["Use its data", warning]);
}

#[test]
fn folders_whose_parent_has_moved_unnoticed_are_each_offered_their_own_data() {
    let first = [New(LAB), New(MINE), start(LAB), click("2"), Quit];
    let mut user = play(&[&first[..], &[start(MINE), click("5"), Quit]].concat());
    copy_folder(&user.path("monday"), &user.path("friday")).expect("a copy");
    user.take(&Delete("monday"));
    for (place, failed) in [("friday/lab", "2"), ("friday/mine", "5")] {
        user.take_all(&[Quit, start(place)]);
        user.press(&["Use its data"]);
        assert_eq!(user.failed_sensors(), failed);
    }
}

/// A user with the folder `c`, in which two brokers have a config file each.
fn user_with_config_files() -> User {
    let user = User::new();
    fs::create_dir(user.path("c")).expect("a folder");
    for (file, port) in [("c/shop.conf", 1883), ("c/farm.conf", 1884)] {
        let text = format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n");
        fs::write(user.path(file), text).expect("a file");
    }
    user
}

/// Starts a system, and connects to each broker with a persistent session. Returns whether all of
/// them had that session.
fn knows_client(user: &mut User, place: &'static str) -> bool {
    user.take_all(&[Quit, start(place)]);
    let mut is_known = true;
    for (_, broker) in user.lab().snapshot.brokers() {
        let mut stream =
            std::net::TcpStream::connect(("127.0.0.1", broker.port)).expect("a broker");
        stream.write_all(b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01a").expect("CONNECT");
        let mut answer = [0; 4];
        stream.read_exact(&mut answer).expect("CONNACK");
        is_known &= answer[2] == 1;
    }
    is_known
}

#[test]
fn a_folder_and_each_of_its_config_files_have_separate_data() {
    let mut user = user_with_config_files();
    for is_known in [false, true] {
        for place in ["c", "c/shop.conf", "c/farm.conf"] {
            assert_eq!(knows_client(&mut user, place), is_known, "{place}");
        }
    }
    user.open_lab([user.path("c/shop.conf")]).close();
    fs::write(user.path("c/barn.conf"), "listener 1885 127.0.0.1\n").expect("a file");
    user.take_all(&[Quit, start("c")]);
    user.lab().app.expect(&[OTHER_FILES]);
}

#[test]
fn each_config_file_gets_the_data_that_it_has_shared_with_its_folder() {
    let mut user = user_with_config_files();
    assert!(!knows_client(&mut user, "c"));
    // This is all that the release `e1b8269a` has noted.
    let owner = Owner::at(&user.path("c"));
    let record = serde_json::json!({ "path": owner.path, "id": null });
    let data = user.data_root().data_of(&owner);
    fs::write(data.folder().join("owner.json"), record.to_string()).expect("written");
    for place in ["c/shop.conf", "c", "c/farm.conf"] {
        assert!(knows_client(&mut user, place), "{place}");
    }
}

#[test]
fn a_config_file_keeps_an_added_board_when_its_folder_is_renamed() {
    let mut user = user_with_config_files();
    user.take_all(&[
        start("c/shop.conf"),
        AddBoard,
        click("sensor1"),
        Quit,
        Move { from: "c", to: "d" },
    ]);
    user.start_moved("d/shop.conf");
    assert_eq!(user.failed_sensors(), "sensor1");
    assert!(!user.lab().app.shows_part("It lacks later changes"));
}
