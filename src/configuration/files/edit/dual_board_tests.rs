//! Tests the edits of the dual board's switches, sensors and ports in its files.

use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::program::Setup;

use super::NewTile;
use crate::conf::node_switch::NodeSwitch::{Disk, PersistentSession, Qos, Retain};
use crate::files::folder::Folder;

fn dual_board() -> Folder {
    Folder::builtin("dual-board").expect("it is built in")
}

fn setup(folder: &Folder, name: &str) -> Setup {
    folder.open("lab").expect("valid files");
    let mut programs = folder.boards().into_iter().flat_map(|board| board.programs);
    programs.find(|program| program.name == name).expect("a program").setup
}

fn names(folder: &Folder, program: &str) -> String {
    let sensors = setup(folder, program).facts.sensors.clone();
    sensors.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn off_and_on_again_leaves_the_files_as_they_were() {
    for (node, off, on, line) in [
        ("card1_monitor", Retain(false), Retain(true), "retain = false"),
        ("card2_monitor", Qos(QoS::AtMostOnce), Qos(QoS::ExactlyOnce), "qos = 0"),
        (
            "global_display",
            PersistentSession(false),
            PersistentSession(true),
            "clean_session = true",
        ),
        ("board2", Disk(false), Disk(true), "persistence false"),
    ] {
        let mut folder = dual_board();
        folder.set_switch(node, off).expect("an edit");
        assert_eq!(
            folder.files.values().flat_map(|text| text.lines()).filter(|it| *it == line).count(),
            1
        );
        folder.set_switch(node, on).expect("an edit");
        assert_eq!(folder.files, dual_board().files);
    }
}

#[test]
fn a_topics_own_value_wins_until_the_switch_is_used() {
    let mut folder = dual_board();
    let topics = "[{ topic = 'a', publish = true, qos = 0 }, { topic = 'b', publish = true }]";
    folder.set_program_key("card1_monitor", "topics", topics.parse().expect("TOML")).expect("set");
    folder.set_program_key("card1_monitor", "qos", 1.into()).expect("set");
    let levels = |folder: &Folder| -> Vec<_> {
        setup(folder, "card1_monitor").facts.publishes.iter().map(|(_, qos)| qos.level()).collect()
    };
    assert_eq!(levels(&folder), [0, 1]);
    folder.set_switch("card1_monitor", Qos(QoS::ExactlyOnce)).expect("an edit");
    assert_eq!(levels(&folder), [2, 2]);
}

#[test]
fn a_display_with_a_devices_tile_and_a_users_program_keep_the_edits() {
    let mut folder = dual_board();
    folder.add_preset_sensor("card1_monitor", |_| false).expect("added");
    folder.set_switch("global_display", Qos(QoS::AtLeastOnce)).expect("an edit");
    let tile = NewTile {
        source: "board2".to_owned(),
        topic: Topic::parse("air").expect("a topic"),
        key: None,
        board: "board2".to_owned(),
        display: Some("global_display".to_owned()),
    };
    folder.add_tile(&tile, None).expect("added");
    folder.replace_by_command("card1_monitor", &["true".to_owned()]).expect("replaced");
    folder.add_preset_sensor("card2_monitor", |_| false).expect("added");
    folder.rename_preset_sensor("card2_monitor", 0, "door").expect("renamed");
    folder.remove_preset_sensor("card2_monitor", 1).expect("removed");
    assert_eq!(names(&folder, "card1_monitor"), "1 2 3 7");
    assert_eq!(names(&folder, "global_display"), "1 2 3 7 door 6 8 air");
    let subscriptions = &setup(&folder, "global_display").facts.subscribes;
    assert!(subscriptions.iter().all(|(_, qos)| *qos == QoS::AtLeastOnce));
}

#[test]
fn bridges_programs_and_console_lines_follow_a_port() {
    for (old, new) in [
        ("address localhost:1883", "address localhost:2000"),
        ("address localhost", "address localhost:2000"),
        ("addresses 127.0.0.1:1883 pi:1883", "addresses 127.0.0.1:2000 pi:1883"),
        ("address localhost:18830", "address localhost:18830"),
    ] {
        let mut folder = dual_board();
        let with = |line| dual_board().files["board2.conf"].replace("address localhost:1883", line);
        folder.files.insert("board2.conf".to_owned(), with(old));
        folder.set_program_key("global_display", "address", "localhost:1883".into()).expect("set");
        let scenario =
            format!("{}[[step]]\nconsole = \"mosquitto_pub -p 1883 -t a -n\"\n", folder.scenario());
        folder.files.insert("scenario.toml".to_owned(), scenario.clone());
        folder.set_port("board1", 1883, " 2000").expect("moved");
        assert!(folder.files["board1.conf"].contains("\nlistener 2000 127.0.0.1\n"));
        assert_eq!(folder.files["board2.conf"], with(new));
        assert_eq!(folder.scenario(), scenario.replace("1883", "2000"));
    }
}

#[test]
fn a_removed_sensor_takes_the_sentences_about_it_along() {
    let mut folder = dual_board();
    folder.remove_preset_sensor("card2_monitor", 1).expect("removed");
    let scenario = folder.scenario();
    assert!(!scenario.contains("a sensor of board 2 fails"));
    assert!(scenario.contains("power_off") && scenario.contains("A sensor of board 1 fails"));
}
