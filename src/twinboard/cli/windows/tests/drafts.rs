//! Tests when a draft starts by itself and when it is only offered, that its data goes with it, and
//! which last work a plain start offers.

use clap::Parser;

use super::examples::{LAB, MINE, click, start};
use super::model::Step::{
    AddBoard, AddSensor, ChangeValues, Continue, EditOutside, EditRule, Kill, New, Quit, Reset,
    Save, SaveAs, TurnRule, Undo,
};
use super::model::{BUILT_IN, Step};
use super::play;
use super::user::User;
use crate::cli::Cli;
use crate::cli::open::{Purpose, open};

const PLAIN: [&str; 0] = [];
const FRESH: Step = Step::Start { place: BUILT_IN, engine: "native", is_fresh: true };

/// The dual board runs with the rule `out`, so board 2 lacks the KO of sensor 2.
fn with_unforwarded_ko(then: &[Step]) -> User {
    play(&[&[start(BUILT_IN), TurnRule, click("2")], then].concat())
}

#[track_caller]
fn expect_unforwarded_ko(user: &mut User) {
    assert!(user.lab().view().design.rule.is_out);
    assert_eq!([user.failed_sensors(), user.failed_at_board_2()], ["2", ""]);
}

#[test]
fn a_system_starts_with_its_draft_and_names_the_edit() {
    let mut user = with_unforwarded_ko(&[Kill, start(BUILT_IN)]);
    let edit =
        r#"board2.conf has "topic sensors/card1 out 2" instead of "topic sensors/card1 in 2""#;
    user.lab().app.expect(&[
        edit,
        "\"Reset\" returns to the original",
        "The system started:",
        "Why?",
    ]);
}

#[test]
fn an_edit_that_was_taken_back_is_no_draft() {
    let user = with_unforwarded_ko(&[Quit, start(BUILT_IN), TurnRule, Quit]);
    assert!(user.data_root().drafts().is_empty());
}

#[test]
fn a_draft_whose_edit_another_program_has_saved_is_no_draft() {
    let mut user = play(&[New(LAB), start(LAB), EditRule, Quit]);
    user.replace_in(LAB, "board2.conf", "card1 in 2", "card1 in 1");
    user.take(&start(LAB));
    assert!(!user.lab().app.shows("edited") && user.data_root().drafts().is_empty());
}

#[test]
fn the_saved_files_do_not_overwrite_the_values_of_an_offered_draft() {
    let edit = [New(LAB), start(LAB), AddBoard, Save, AddSensor, ChangeValues, click("sensor7")];
    let later = [click("sensor8"), Quit, EditOutside(LAB), start(LAB), Continue];
    assert_eq!(play(&[&edit[..], &later].concat()).failed_sensors(), "sensor7 sensor8");
}

#[test]
fn continue_brings_the_data_back_after_a_fresh_start() {
    with_unforwarded_ko(&[Quit, FRESH, click("5"), Quit, start(BUILT_IN), Continue]);
}

#[test]
fn a_script_runs_the_saved_files_and_leaves_the_draft_alone() {
    let mut user = with_unforwarded_ko(&[Quit]);
    let line = Cli::parse_from(["twinboard"]).windows;
    let mut files = line.scenario.folder().expect("built in");
    let offset = time::UtcOffset::UTC;
    let script = open(
        &mut files,
        &line.scenario_args,
        &user.data_root(),
        offset,
        Purpose::Script(&|_| Ok(())),
    );
    let script = script.expect("it opens");
    assert!(script.system.brokers().any(|(.., broker)| broker.conf.text.contains("card1 in 2")));
    drop(script);
    user.take(&start(BUILT_IN));
    assert!(user.lab().view().design.rule.is_out);
    expect_unforwarded_ko(&mut user);
}

#[test]
fn a_draft_with_an_outside_address_is_only_offered() {
    let outside = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = outside.local_addr().expect("bound");
    let mut user = with_unforwarded_ko(&[]);
    user.apply_text(
        "all out 2",
        &format!("all out 2\nconnection up\naddress {address}\ntopic x out"),
    );
    user.take_all(&[Quit, start(BUILT_IN)]);
    user.lab().app.expect(&["It has not started by itself"]);
    assert!(user.lab().snapshot.system.brokers().all(|(.., broker)| broker.bridges.len() < 2));
    user.take(&Continue);
    expect_unforwarded_ko(&mut user);
}

#[test]
fn a_draft_that_cannot_start_is_shown_as_text_and_stays_whole() {
    let mut user = with_unforwarded_ko(&[Quit]);
    let draft = user.data_root().drafts()[0].display().to_string();
    user.replace_in(&draft, "board2.conf", "restart_timeout", "restart_timout");
    user.take(&start(BUILT_IN));
    user.lab().app.expect(&["It cannot start", "restart_timout"]);
    user.take(&Continue);
    user.lab().app.expect(&["\"Files\" has text that is not applied"]);
    user.take(&Quit);
    user.replace_in(&draft, "board2.conf", "restart_timout", "restart_timeout");
    user.start([draft]);
    expect_unforwarded_ko(&mut user);
}

#[test]
fn reset_keeps_the_draft_and_its_data_under_open() {
    for then in [&[][..], &[click("5"), Quit, start(BUILT_IN)]] {
        let mut user = with_unforwarded_ko(&[&[Reset], then].concat());
        user.list_systems();
        user.press(&["Unsaved, from *"]);
        user.take_all(&[Quit, start(BUILT_IN)]);
        expect_unforwarded_ko(&mut user);
    }
}

#[test]
fn a_reset_that_is_undone_and_done_again_keeps_one_draft() {
    let mut user = with_unforwarded_ko(&[Reset, Undo]);
    user.press(&["Menu", "Redo"]);
    assert_eq!(user.failed_sensors(), "");
    user.take(&Quit);
    user.start(user.data_root().drafts());
    expect_unforwarded_ko(&mut user);
}

#[test]
fn each_of_two_drafts_has_its_own_data() {
    let mut user = with_unforwarded_ko(&[Reset, EditRule, click("3")]);
    user.list_systems();
    user.press(&["Unsaved, from *"]);
    expect_unforwarded_ko(&mut user);
    user.list_systems();
    user.press(&["Unsaved, from *"]);
    assert!(user.lab().view().design.rule.has_qos_1);
    assert_eq!(user.failed_sensors(), "3");
}

#[test]
fn a_plain_start_offers_a_new_system_beside_an_older_edit() {
    let mut user = play(&[start(BUILT_IN), EditRule]);
    user.press(&["Open", "New system"]);
    user.take_all(&[AddBoard, click("sensor1"), Quit]);
    user.start(PLAIN);
    assert!(user.lab().view().design.rule.has_qos_1);
    user.press(&["Continue there"]);
    assert_eq!(user.failed_sensors(), "sensor1");
}

#[test]
fn a_plain_start_offers_the_folder_of_save_as_until_the_user_works_elsewhere() {
    let mut user = play(&[start(BUILT_IN), click("5"), click("5"), SaveAs(MINE)]);
    assert!(user.lab().app.shows("mine") && !user.lab().app.shows_part("real machines"));
    user.take(&click("2"));
    for _ in 0..2 {
        user.take(&Quit);
        user.start(PLAIN);
    }
    user.press(&["Continue there"]);
    assert_eq!(user.failed_sensors(), "2");
    for is_offered in [true, false] {
        user.take(&Quit);
        user.start(PLAIN);
        assert_eq!(user.lab().app.shows_part("You last worked on"), is_offered);
        user.take(&click("1"));
    }
}

#[test]
fn the_undo_of_a_reset_has_its_data_even_if_that_could_not_be_copied() {
    let mut user = with_unforwarded_ko(&[]);
    std::fs::write(user.lab().snapshot.data.join("copying"), "").expect("a file in its way");
    user.take_all(&[Reset, Undo]);
    expect_unforwarded_ko(&mut user);
}

#[test]
fn drafts_with_the_same_edit_are_one_row_under_open() {
    let steps = [start(BUILT_IN), EditRule, Reset, Step::SwitchSession, Reset, EditRule, Reset];
    let mut user = play(&steps);
    user.list_systems();
    let app = &user.lab().app;
    let rows = app.names().into_iter().filter(|name| name.starts_with("Discard Unsaved"));
    assert_eq!(rows.count(), 2, "{:?}", app.names());
}

#[test]
fn open_lists_the_older_drafts_on_request() {
    let mut user = play(&[start(BUILT_IN)]);
    for seconds in 6..=10 {
        user.apply_text("restart_timeout 1 5", &format!("restart_timeout 1 {seconds}"));
        user.take(&Reset);
    }
    user.list_systems();
    let rows = |user: &mut User| {
        user.lab().app.names().iter().filter(|name| name.starts_with("Discard Unsaved")).count()
    };
    assert_eq!(rows(&mut user), 4);
    user.press(&["Show older unsaved work (1)"]);
    assert_eq!(rows(&mut user), 5);
}

/// A plain start that offers a draft of the dual board, and the last work.
fn with_two_offers() -> User {
    let mut user =
        play(&[start(BUILT_IN), EditRule, Quit, FRESH, Quit, New(LAB), start(LAB), Quit]);
    user.start(PLAIN);
    assert_eq!(offers(&mut user), [true, true]);
    user
}

fn offers(user: &mut User) -> [bool; 2] {
    ["Continue the unsaved work", "Continue there"].map(|button| user.lab().app.shows(button))
}

#[test]
fn each_offer_is_declined_by_itself() {
    let mut user = with_two_offers();
    for expected in [[false, true], [false, false]] {
        user.press(&["Not now*"]);
        assert_eq!(offers(&mut user), expected);
        user.take(&Quit);
        user.start(PLAIN);
        assert_eq!(offers(&mut user), expected, "at the next start");
    }
}

#[test]
fn an_offer_stays_away_after_a_confirmation() {
    let mut user = with_two_offers();
    user.press(&["Menu", "Copy link", "Close the confirmation"]);
    assert_eq!(offers(&mut user), [false, false]);
}

#[test]
fn a_second_instance_neither_offers_nor_opens_the_system_of_the_first() {
    let mut user = play(&[New(LAB)]);
    let first = user.open_lab([user.path(LAB)]);
    user.start(PLAIN);
    assert!(!user.lab().app.shows("Continue there"));
    user.take(&Step::Open(LAB));
    user.lab().app.expect(&["Another Twinboard has that system open"]);
    first.close();
    user.take(&Step::Open(LAB));
    assert!(user.lab().app.shows("lab"));
}
