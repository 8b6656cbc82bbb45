//! Tests the page of a lesson: questions, second tries, goals, and that the map shows a message's
//! way before the page tells the result.
//!
//! The tests take built-in lessons in a [`TestApp`], as a learner does. Apart from *Next*, *Try it*
//! and *Skip*, most clicked names are answers from the lesson's text; Anna and Ben are clients.

use egui_kittest::kittest::Queryable;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::Answer;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::lesson;

use crate::gui::app::test_app::DESKTOP;
use crate::gui::app::test_app::{LAPTOP, PHONE, TestApp, scenarios};
use crate::gui::fixtures::MemoryStorage;
use crate::gui::texts::clients::OutsideClient;

#[test]
fn the_message_comes_before_the_result() {
    let mut learner = TestApp::playing("first-message", PHONE);
    learner.click_all(&["Next", "Select Ben: Connected"]);
    assert!(
        learner.shows_part("From Anna to the broker")
            && learner.painted().contains(&"door \"open\", QoS 2")
    );
    assert!(
        !learner.shows_part("is right")
            && !learner.shows_part("Ben received")
            && !learner.shows_part("Anna does not know")
    );
    learner.frames(40);
    assert!(
        learner.shows_part("\"Ben\" is right.")
            && learner.shows_part("Ben received door: open")
            && learner.shows_part("Anna does not know")
    );
    learner.click_all(&["Packets"]);
    assert!(learner.shows_part("door: open, QoS 2 to Ben"), "the decisive packet");
    learner.click_all(&["Next", "It discards the message", "Skip"]);
    learner
        .expect(&["garden \"wet\": not delivered by the broker. No client subscribes to garden."]);
}

#[test]
fn the_map_of_a_phone_scrolls_to_the_scene_that_plays() {
    let mut learner = TestApp::playing("retained", PHONE);
    learner.click("Next");
    learner.target("Select Late 2: *").scroll_to_me();
    learner.frames(8);
    let is_in_view = |learner: &TestApp| {
        learner.place("Select Board 1's broker: *").top() > learner.place("Map").bottom()
    };
    assert!(!is_in_view(&learner));
    learner.click("Only the temperature");
    learner.frames(4);
    learner.expect(&["From Sensor to Board 1's broker"]);
    assert!(is_in_view(&learner));
}

#[test]
fn the_run_of_what_if_is_below_the_first_run() {
    let mut learner = TestApp::playing("lower-qos", PHONE);
    learner.click_all(&["Next"]);
    learner.write("Your answer", "10");
    learner.click_all(&["Answer", "Skip"]);
    learner.click("What if…?");
    learner.frames(20);
    let top = |text| learner.harness.get_by_label_contains(text).rect().top();
    assert!(
        top("end\nAnna: 2 received") < top("What if: Anna has")
            && learner.shows_part("end\nAnna: 12 received")
    );
    assert!(learner.painted().contains(&"First packet that differs"));
    learner.click_all(&["Play it on the map", "Skip", "Close"]);
    assert!(
        learner.shows_part("Select Anna: 2 received, 10 messages missed"),
        "the first run is back"
    );
}

#[test]
fn a_wrong_answer_gets_another_try_while_there_is_a_choice() {
    let mut learner = at_part("retained", 1, LAPTOP);
    learner.click_all(&["Both messages", "Skip", "Both messages"]);
    learner.expect(&["\"Both messages\" is not right. Try again.", "Hint: ", "Answer first"]);
    learner.click("None, until*");
    learner.expect(&["The right answer is \"Only the temperature\".", "The broker stored the"]);
    learner.click_all(&["Next", "No, only*", "Skip"]);
    learner
        .expect(&["is not right. The right answer is \"Yes\".", "A bridge preserves the retain"]);
    assert!(!learner.shows_part("Try again"));
}

#[test]
fn wrong_answers_survive_a_reload_and_are_asked_again_at_the_end() {
    let mut learner = TestApp::playing("too-late", PHONE);
    learner.click_all(&["Next", "No", "Skip", "Next", "Yes", "Skip"]);
    learner.expect(&["The right answer is \"No\"."]);
    let lab = &mut learner.harness.state_mut().lab;
    let mut storage = MemoryStorage::default();
    // Only the first call finds new answers to save.
    assert!(lab.note_answers() && !lab.note_answers());
    lab.save(&mut storage);
    let mut again = TestApp::playing_files(
        Folder::builtin_lesson("too-late").expect("a lesson"),
        PHONE,
        Some(&storage),
    );
    assert_eq!(again.snapshot().now, learner.snapshot().now);
    again.click_all(&["Next"]);
    assert!(again.shows_part("Yes; not right yet") && again.shows_part("Finish"));
    again.click_all(&["Try again", "No", "Next"]);
    assert!(
        again.shows_part("Yes, then No; right, after the answer") && !again.shows_part("Try again")
    );
}

#[test]
fn back_shows_the_system_at_that_time() {
    let mut learner = TestApp::playing("renamed", PHONE);
    let mut time = |clicks: &[&str]| {
        learner.click_all(clicks);
        learner.snapshot().now
    };
    let first = time(&["Next", "garden/temperature", "Skip"]);
    let second = time(&["Next", "It does not arrive", "Skip"]);
    assert!(second > first);
    assert_eq!((time(&["Back"]), time(&["Next"])), (first, second));
    learner.click_all(&["Next", "Try it", "Skip", "Show the answer"]);
    learner.expect(&["Text of board1.conf"]);
    learner.click_all(&["Try it", "Skip"]);
    learner.expect(&["You have reached the goal."]);
}

#[test]
fn a_goal_is_reached_with_a_field() {
    let mut learner = TestApp::playing("first-message", PHONE);
    learner.click_all(&[
        "Next",
        "Ben",
        "Skip",
        "Next",
        "It discards the message",
        "Skip",
        "Next",
        "Try it",
        "Skip",
    ]);
    learner.expect(&["Not yet: Ben has not received \"shut\" on window."]);
    for (filter, why) in [
        ("door/#/x", "whole last level"),
        ("win#", "whole last level"),
        ("door, a+/b", "exactly one level"),
    ] {
        learner.write("Topics of Ben", filter);
        learner.press(egui::Key::Enter);
        learner.expect(&["is not a valid topic filter", why]);
    }
    learner.write("Topics of Ben", "door, window");
    learner.click_all(&["Try it", "Skip"]);
    learner.expect(&["You have reached the goal."]);
    learner.click_all(&["Next"]);
    assert!(learner.shows_part("Your turn: goal reached") && learner.shows_part("Finish"));
    assert!(learner.shows_part("Who receives the message? Ben; right"));
}

#[test]
fn no_built_in_goal_needs_toml() {
    for (name, _) in builtin::LESSONS {
        let folder = Folder::builtin_lesson(name).expect("a lesson");
        for task in lesson::read(&folder).expect("a correct lesson").tasks() {
            // A goal that changes `scenario.toml` must offer the fields of one program instead.
            let Answer::Change(solution) = &task.answer else { continue };
            assert_eq!(
                super::task::programs_to_change(&folder, solution).len(),
                usize::from(solution.file == "scenario.toml"),
                "{name}"
            );
        }
    }
}

#[test]
fn the_question_stays_visible_on_a_phone_and_a_program_is_no_other_client() {
    let mut learner = TestApp::playing("false-defaults", PHONE);
    learner.click_all(&["Next", "OK"]);
    assert!(learner.find("Skip").is_some());
    assert!(
        learner.painted().iter().any(|text| text.starts_with("Which state does")),
        "{:?}",
        learner.painted()
    );
    let snapshot = learner.snapshot();
    assert!(snapshot.hosts.iter().all(|host| OutsideClient::all(&snapshot, host).is_empty()));
}

#[test]
fn a_will_message_is_called_so_everywhere() {
    let mut learner = TestApp::playing("last-will", DESKTOP);
    for _ in 0..2 {
        learner.click("Next");
        let lesson = lesson::read(&Folder::builtin_lesson("last-will").expect("built in"))
            .expect("a lesson");
        // Of the right answers to all questions, take the one that this page has a button for.
        let right = lesson.tasks().find_map(|task| match &task.answer {
            Answer::Choice(all, right) => {
                Some(super::text::plain(&all[*right])).filter(|name| learner.find(name).is_some())
            }
            _ => None,
        });
        learner.click_all(&[&right.expect("an answer"), "Skip"]);
    }
    learner.expect(&[
        "Watcher received pump/state: gone, will message",
        "Delivered to Watcher: pump/state \"gone\", QoS 2, will message",
    ]);
    learner.click("Topics");
    learner.expect(&["will message, not retained"]);
    learner.click("Packets");
    learner.expect(&["This is a will message"]);
}

#[test]
fn a_goal_takes_a_line_of_the_console() {
    let mut learner = TestApp::playing("last-will", DESKTOP);
    let field = "Your line for the console";
    let folder = Folder::builtin_lesson("last-will").expect("built in");
    // Get past each task, up to the goal that has this field.
    for task in lesson::read(&folder).expect("a lesson").tasks() {
        learner.click("Next");
        match &task.answer {
            Answer::Choice(all, right) => learner.click(&super::text::plain(&all[*right])),
            _ if learner.find(field).is_some() => break,
            _ => learner.click_all(&["Try it", "Skip", "Show the answer"]),
        }
        if learner.find("Skip").is_some() {
            learner.click("Skip");
        }
    }
    for (line, why) in [
        ("mosquitto_sub -t pump/set --will", "Unknown flag --will"),
        ("mosquitto_pub -t pump/state -m stuck", "needs a mosquitto_sub line"),
        ("mosquitto_sub -t pump/set -p 1884", "no broker has port 1884"),
    ] {
        learner.write(field, line);
        learner.click("Try it");
        learner.expect(&[why]);
    }
    for (payload, is_reached) in [("gone", false), ("stuck", true)] {
        let line = format!("mosquitto_sub --will-payload {payload} --will-topic pump/state -t '#'");
        learner.write(field, &line);
        learner.click_all(&["Try it", "Skip"]);
        assert_eq!(learner.shows_part("You have reached the goal."), is_reached);
    }
}

/// Opens a lesson at the part with this number, counted from 1. It pretends that the page before it
/// was answered, and clicks *Next*.
fn at_part(name: &str, part: usize, size: egui::Vec2) -> TestApp {
    let mut learner = TestApp::playing(name, size);
    let page = learner.harness.state_mut().lab.lesson_mut();
    page.answers.page = part - 1;
    if let Some(tries) = page.tries() {
        tries.is_right = true;
    }
    learner.frames(2);
    learner.click("Next");
    learner
}

/// Plays the story until its label has this text.
fn play_until(learner: &mut TestApp, text: &str) {
    for _ in 0..1_000 {
        if learner.shows_part(text) {
            return learner.frames(1);
        }
        learner.frames(1);
    }
    panic!("no scene says {text}");
}

#[test]
fn the_cards_agree_with_the_label_of_a_scene() {
    let mut learner = at_part("both-wrote", 1, LAPTOP);
    learner.click("lamp1 is off and lamp2 is on");
    play_until(&mut learner, "queued at Board 2's broker");
    assert!(!learner.painted().contains(&"Nothing retained or queued"), "{:?}", learner.painted());

    let mut learner = at_part("qos", 1, LAPTOP);
    learner.write("Your answer", "50");
    learner.click("Answer");
    play_until(&mut learner, "Delivered to Tally 2: 50 numbers");
    learner.expect(&["Select Tally 2: 51 received", "Scene 9 of 9"]);

    let mut learner = at_part("retained", 3, LAPTOP);
    learner.click_all(&["Neither broker", "Skip"]);
    assert!(!learner.shows_part("Delivered to Late"));
}

#[test]
fn a_silent_cut_looks_different_once_it_is_noticed() {
    let mut learner = at_part("silent-cut", 2, LAPTOP);
    learner.expect(&["Cut, not noticed"]);
    learner.click("Yes");
    play_until(&mut learner, "PINGREQ: not answered");
    learner.click("Skip");
    learner.expect(&["Cut, noticed"]);
}

#[test]
fn two_programs_show_the_client_id_that_they_share() {
    let learner = at_part("same-id", 1, LAPTOP);
    let ids = learner.painted().into_iter().filter(|text| text.starts_with("Client id \"sensor\""));
    assert_eq!(ids.count(), 2);
}

#[test]
fn a_change_by_hand_is_not_undone_without_a_word() {
    let mut learner = at_part("whose-in", 1, LAPTOP);
    let warning = "the lesson undoes your changes";
    assert!(!learner.shows_part(warning));
    learner.click("Cut cable*");
    learner.expect(&[warning]);
    learner.click_all(&["Yes", "Skip"]);
    assert!(!learner.shows_part(warning));
}

#[test]
fn neither_a_cut_nor_the_hint_moves_the_answers() {
    for (name, answer, size) in [
        ("retained", "Both messages", LAPTOP),
        ("whose-in", "Yes", PHONE),
        ("qos", "Your answer", LAPTOP),
    ] {
        let mut learner = at_part(name, 1, size);
        let place = learner.place(answer);
        for button in ["Cut cable*", "Hint"] {
            learner.target(button).click_accesskit();
            learner.frames(4);
            assert_eq!(learner.place(answer), place, "{name}: {button}");
        }
    }
}

/// A window on a screen of 1366x768, in the points that it has after *A+*.
const ENLARGED: egui::Vec2 = egui::vec2(902.0, 482.0);

#[test]
fn an_enlarged_lesson_shows_all_its_cards() {
    let mut hidden = Vec::new();
    for (name, _) in builtin::LESSONS {
        let learner = TestApp::playing(name, ENLARGED);
        for card in learner.names().iter().filter(|card| card.starts_with("Select ")) {
            if learner.place(card).bottom() > ENLARGED.y {
                hidden.push(format!("{name}: {card}"));
            }
        }
    }
    assert!(hidden.is_empty(), "{hidden:#?}");
}

#[test]
fn a_narrow_card_still_says_that_its_message_was_retained() {
    for size in [LAPTOP, ENLARGED, egui::vec2(1024.0, 724.0)] {
        let mut learner = at_part("retained", 1, size);
        learner.click_all(&["Only the temperature", "Skip"]);
        let painted = learner.painted();
        assert!(painted.iter().any(|text| text.ends_with("21, retained")), "{size}: {painted:?}");
    }
}

#[test]
fn back_and_next_do_not_take_the_place_of_skip() {
    for size in [PHONE, LAPTOP] {
        let mut learner = at_part("first-message", 1, size);
        learner.click("Ben");
        let skip = learner.place("Skip");
        learner.click("Skip");
        assert!(!skip.intersects(learner.place("Back")) && !skip.intersects(learner.place("Next")));
    }
}

#[test]
fn the_hint_stays_after_an_error() {
    let mut learner = at_part("last-will", 5, LAPTOP);
    learner.write("Your line for the console", "mosquitto_sub --will-topic pump/state");
    learner.click("Try it");
    learner.expect(&["Hint: Begin with"]);
}

/// The expected words are the reasons that the lessons' explanations give.
#[test]
fn the_reason_that_decides_has_a_label_and_no_result_is_left_out() {
    for (name, part, answer, reason) in [
        ("who-remembers", 1, "10", "has a clean session"),
        ("who-remembers", 2, "30", "The queue of Persistent is full"),
        ("lower-qos", 1, "10", "does not queue QoS 0"),
        ("four-packets", 2, "1", "Number 1 on qos1, QoS 1, duplicate"),
        ("qos", 2, "Twice with QoS 1, once with QoS 2", "on qos1, QoS 1, duplicate"),
        ("passwords", 1, "No", "Ben is refused"),
        ("passwords", 2, "The broker acknowledges and drops it", "The ACL does not allow its"),
        ("too-late", 1, "No", "expired in the queue"),
        ("too-late", 2, "No", "on state has expired"),
        ("last-will", 1, "No", "DISCONNECT: the broker discards"),
        ("retained", 1, "Only the temperature", "Late had no subscription"),
    ] {
        let mut learner = at_part(name, part, LAPTOP);
        if learner.find("Your answer").is_some() {
            learner.write("Your answer", answer);
            learner.click("Answer");
        } else {
            learner.click(answer);
        }
        learner.click("Skip");
        learner.frames(3);
        let snapshot = learner.snapshot();
        let result = learner.harness.state_mut().lab.lesson_mut().scenes(&snapshot);
        let first = super::scene_text::text(&result[0].0);
        assert!(first.contains(reason), "{name}, part {part}: {first}");
        let painted = learner.painted().concat();
        // Only a label on the map has its reason in a line of its own.
        let (scene, _) = &result[0];
        let label = format!("{}\n{}", scene.predicate(), scene.caption.why);
        assert!(painted.contains(label.trim_end()), "{name}, part {part}: {label}");
        for (scene, _) in result {
            for text in [scene.predicate(), scene.caption.why] {
                assert!(painted.contains(&text), "{name}, part {part}: {text}");
            }
        }
    }
}

#[test]
fn an_invalid_filter_stays_in_its_field() {
    let mut learner = at_part("topics", 4, LAPTOP);
    learner.write("Topics of Carla", "house/#/x");
    learner.press(egui::Key::Enter);
    learner.frames(2);
    assert!(learner.painted().contains(&"house/#/x"), "{:?}", learner.painted());
    learner.click("Try it");
    assert!(learner.find("Skip").is_none(), "the old filter is not tried");
    learner.write("Topics of Carla", "house/#");
    learner.click_all(&["Try it", "Skip"]);
    learner.expect(&["You have reached the goal."]);
}

#[test]
fn a_mistake_in_a_file_is_shown_without_the_marks_of_a_terminal() {
    let mut learner = at_part("who-remembers", 3, LAPTOP);
    learner.click("Edit the file");
    learner.write("Text of broker.conf", "max_queued_mesages 50");
    learner.click("Try it");
    let painted = learner.painted();
    let text = painted.iter().find(|text| text.starts_with("broker.conf, line 1: "));
    let text = text.expect("the mistake");
    assert!(text.contains("max_queued_messages"), "{text}");
    assert!(!text.contains('`') && !text.contains("help:"), "{text}");
}

#[test]
fn the_key_n_steps_through_the_handshakes() {
    let times = |step: fn(&mut TestApp)| {
        let mut learner = at_part("four-packets", 2, LAPTOP);
        learner.write("Your answer", "1");
        learner.click("Answer");
        let mut times = Vec::new();
        while learner.find("Next packet").is_some() && times.len() < 20 {
            times.push(learner.snapshot().now);
            step(&mut learner);
            learner.frames(4);
        }
        times
    };
    let by_button = times(|learner| learner.click("Next packet"));
    assert!(by_button.len() > 1);
    assert_eq!(times(|learner| learner.press(egui::Key::N)), by_button);
}

#[test]
fn the_question_about_rumqttd_names_the_journal() {
    let mut learner = at_part("four-packets", 3, DESKTOP);
    learner.click("It was lost");
    learner.expect(&["--engine rumqttd", "adds a journal to rumqttd"]);
}

/// Takes `whose-in` up to its last page. The learner reaches the goal with this `rule`.
fn at_the_end_of_whose_in(rule: &str) -> TestApp {
    let mut learner = TestApp::playing("whose-in", LAPTOP);
    learner.offer(scenarios());
    learner.click_all(&["Next", "Yes", "Skip", "Next", "Board 2", "Skip", "Next", "Edit the file"]);
    let folder = Folder::builtin_lesson("whose-in").expect("built in");
    learner
        .write("Text of board2.conf", &folder.files["board2.conf"].replace("sensors/# in", rule));
    learner.click_all(&["Try it", "Skip", "Next"]);
    learner.expect(&["Your turn: goal reached"]);
    learner
}

#[test]
fn the_last_page_shows_the_system_that_has_reached_the_goal() {
    let mut learner = at_the_end_of_whose_in("+/+ both");
    learner.expect(&["Anna received sensors/window"]);
    assert!(learner.painted().contains(&"topic +/+ both 2"), "{:?}", learner.painted());

    // The answers are saved, but not the learner's files.
    let lab = &mut learner.harness.state_mut().lab;
    let mut storage = MemoryStorage::default();
    lab.note_answers();
    lab.save(&mut storage);
    let folder = Folder::builtin_lesson("whose-in").expect("built in");
    let mut again = TestApp::playing_files(folder, LAPTOP, Some(&storage));
    again.frames(4);
    again.expect(&["Your turn: goal reached", "Anna received sensors/window"]);
}

#[test]
fn a_finished_lesson_offers_the_next_one_and_the_next_step_of_the_plan() {
    for (button, opened) in [("Start lesson 12", "qos"), ("Continue the plan*", "qos")] {
        let mut learner = at_the_end_of_whose_in("sensors/# both");
        let next = learner.offer(scenarios());
        learner.click("Finish");
        learner.click_last(button);
        assert_eq!(next.get().map(|next| &*next.scenario), Some(opened));
    }
    // After the lesson on QoS, the list and the plan go separate ways.
    for (button, opened) in [("Start lesson 13", "retained"), ("Continue the plan*", "restoring")] {
        let mut learner = TestApp::playing("qos", LAPTOP);
        let next = learner.offer(scenarios());
        learner.harness.state_mut().lab.chooser.finish_lesson("qos");
        learner.frames(4);
        learner.click_last(button);
        assert_eq!(next.get().map(|next| &*next.scenario), Some(opened));
    }
}

#[test]
fn each_part_about_restoring_shows_only_its_own_setting() {
    let settings = ["Retain off", "Session off", "Disk off", "Trusts sensors/all"];
    for size in [LAPTOP, PHONE, ENLARGED] {
        for (part, setting) in (1..).zip(settings) {
            let mut learner = at_part("restoring", part, size);
            learner.frames(8);
            let painted = learner.painted();
            let shown: Vec<_> = settings.into_iter().filter(|it| painted.contains(it)).collect();
            assert_eq!(shown, [setting], "{size}: {painted:?}");
            assert!(learner.shows_part("Board 2's broker retains on sensors/all"), "{size}");
            if size != PHONE {
                assert!(learner.place("Select bridge_to_broker1: *").bottom() <= size.y, "{size}");
            }
        }
    }
}

#[test]
fn a_phone_shows_the_lost_state_and_the_setting_that_has_lost_it() {
    let mut learner = at_part("restoring", 3, PHONE);
    learner.click_all(&["Only sensor 2", "Skip"]);
    learner.frames(12);
    let painted = learner.painted();
    assert!(painted.contains(&"Disk off") && painted.contains(&"Sensor 5"), "{painted:?}");
    assert!(painted.iter().any(|text| text.contains("The KO of sensor 5")), "{painted:?}");
}

#[test]
fn the_files_are_those_of_the_part() {
    let mut learner = at_part("restoring", 3, LAPTOP);
    let has_disk = |learner: &mut TestApp| {
        learner.click("Files");
        let text = learner.target("Text of board2.conf").value().expect("a text");
        text.contains("persistence true")
    };
    assert!(!has_disk(&mut learner));
    learner.click("Back");
    assert!(has_disk(&mut learner));
}
