//! Tests that the data folders of earlier releases are adopted, whole.
//!
//! `8d8e5fc9` has left the main example after an edit of the dual board, a restart and *Continue*. It
//! has the draft, the draft's state with sensors 1 to 3 KO, and a state in which all are OK.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use twinboard_execution::world::live::data::{copy_folder, move_folder};

use super::examples::{LAB, MINE, NAMESAKE, start};
use super::model::BUILT_IN;
use super::model::Step::{Continue, New, Quit};
use super::user::User;

const DRAFT: &str = "data/unsaved/system 2026-12-31 06.56.19.402077178";

/// A user with the example, in which the data folder `newer` was used last. Git keeps no times.
fn user_of_release(newer: &str) -> User {
    let user = User::new();
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/8d8e5fc9/continued");
    copy_folder(&example, &user.path("data")).expect("a copy");
    let store = user.path(&format!("data/{newer}/state/board1/broker.db"));
    let store = File::options().write(true).open(store).expect("a store");
    store.set_modified(SystemTime::now() + Duration::from_secs(1)).expect("a time");
    user
}

fn rename(user: &User, from: &str, to: &str) {
    move_folder(&user.path(from), &user.path(to)).expect("moved");
}

/// Continues the draft, and checks the sensors of the state and of the oldest archive. The other
/// archive is what the saved files have made of the state meanwhile.
fn expect_both_states(user: &mut User, present: &str, archived: &str) {
    user.take_all(&[start(BUILT_IN), Continue]);
    assert!(user.lab().view().design.rule.has_qos_1);
    assert_eq!(user.failed_sensors(), present);
    assert_eq!(user.lab().snapshot.archived_states.len(), 2);
    user.press(&["Menu", "Stored data…", "Restore 2*"]);
    assert_eq!(user.failed_sensors(), archived);
}

#[test]
fn the_newer_of_two_states_becomes_the_data_and_the_other_is_archived() {
    expect_both_states(&mut user_of_release("system"), "1 2 3", "");
    expect_both_states(&mut user_of_release("dual-board"), "", "1 2 3");
}

#[test]
fn a_migration_goes_on_after_each_step_that_has_failed() {
    // A file is where the migration needs a folder.
    for obstacle in ["data/_unassigned", "data/dual-board/aside", "data/dual-board/unsaved"] {
        let mut user = user_of_release("system");
        fs::write(user.path(obstacle), "").expect("a file");
        let mut files =
            twinboard_configuration::files::folder::Folder::builtin(BUILT_IN).expect("built in");
        user.data_root().find(&mut files, time::OffsetDateTime::now_utc()).expect_err(obstacle);
        fs::remove_file(user.path(obstacle)).expect("removed");
        expect_both_states(&mut user, "1 2 3", "");
    }
}

#[test]
fn a_draft_opens_by_its_old_path() {
    let mut user = user_of_release("system");
    user.start([user.path(DRAFT)]);
    assert!(user.lab().view().design.rule.has_qos_1);
    assert_eq!(user.failed_sensors(), "1 2 3");
}

#[test]
fn an_edit_that_was_saved_in_a_new_folder_has_left_its_state_to_both_systems() {
    let mut user = user_of_release("system");
    rename(&user, DRAFT, MINE);
    fs::remove_dir_all(user.path("data/dual-board")).expect("removed");
    rename(&user, "data/system", "data/dual-board");
    for place in [BUILT_IN, MINE] {
        user.take_all(&[Quit, start(place)]);
        assert_eq!(user.failed_sensors(), "1 2 3", "{place}");
    }
}

#[test]
fn the_first_folder_with_a_name_adopts_its_data() {
    let mut user = user_of_release("system");
    fs::remove_file(user.path("data/system/edited-by")).expect("removed");
    rename(&user, "data/system", "data/lab");
    for (place, failed) in [(LAB, "1 2 3"), (NAMESAKE, "")] {
        user.take_all(&[Quit, New(place), start(place)]);
        assert_eq!(user.failed_sensors(), failed, "{place}");
    }
}

#[test]
fn only_a_folder_that_has_shared_the_data_of_a_built_in_system_gets_a_copy() {
    let mut user = user_of_release("system");
    let [known, other] = ["monday/dual-board", "tuesday/dual-board"];
    user.take_all(&[New(known), New(other)]);
    crate::cli::recent::add(&user.path("data"), &user.path(known));
    for (place, failed) in [(other, ""), (known, "1 2 3"), (BUILT_IN, "1 2 3")] {
        user.take_all(&[Quit, start(place)]);
        assert_eq!(user.failed_sensors(), failed, "{place}");
    }
}

#[test]
fn a_state_that_no_system_adopts_can_be_restored() {
    let mut user = user_of_release("system");
    fs::remove_dir_all(user.path(DRAFT)).expect("removed");
    user.take(&start(BUILT_IN));
    assert_eq!(user.failed_sensors(), "");
    user.press(&["Menu", "Stored data…", "Restore system, edited *"]);
    assert_eq!(user.failed_sensors(), "1 2 3");
}

#[test]
fn the_last_states_still_show_what_is_lost() {
    let mut user = user_of_release("system");
    fs::remove_dir_all(user.path("data/system/state/board2")).expect("removed");
    fs::write(user.path("data/system/state/board1/newest"), "").expect("a file");
    fs::remove_file(user.path("data/system/state/board1/broker.db")).expect("removed");
    user.take(&start(BUILT_IN));
    user.lab().app.expect(&["Sensors 1, 2, 3 have lost their states"]);
}

/// That release has left the dual board with QoS 1 and sensor 2 KO, and a new system whose sensor is KO.
#[test]
fn the_drafts_of_e1b8269a_are_offered_and_keep_their_states() {
    let mut user = User::new();
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/e1b8269a/data");
    copy_folder(&example, &user.path("data")).expect("a copy");
    user.take_all(&[start(BUILT_IN), super::examples::click("5"), Quit, start(BUILT_IN), Continue]);
    assert!(user.lab().view().design.rule.has_qos_1);
    assert_eq!(user.failed_sensors(), "2");
    user.list_systems();
    user.press(&["Unsaved, from *"]);
    assert_eq!(user.failed_sensors(), "sensor1");
}
