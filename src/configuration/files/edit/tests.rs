//! Tests the edits that the window offers: adding, copying and removing boards, sensors and
//! bridges. The edited system must open without mistakes, and only the lines that an edit is about
//! may change.
//!
//! Each test starts from a built-in system.

use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS};
use twinboard_messaging::program::Setup;

use super::*;
use crate::conf::builtin;

fn rule(pattern: &str, direction: Direction, qos: QoS) -> BridgeRule {
    BridgeRule::new(pattern, direction, qos, "", "").expect("a rule")
}

/// Opens the folder, so that mistakes are found.
fn open(folder: &Folder) -> crate::files::folder::CheckedScenario {
    folder.open(HOST).unwrap_or_else(|why| panic!("{why}\n{:#?}", folder.files))
}

/// The old and the new lines of the part in which two texts differ.
fn difference<'a>(old: &'a str, new: &'a str) -> (Vec<&'a str>, Vec<&'a str>) {
    let old: Vec<_> = old.split('\n').collect();
    let new: Vec<_> = new.split('\n').collect();
    let first = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let old = &old[first..];
    let new = &new[first..];
    let last = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new);
    let last = last.count();
    (old[..old.len() - last].to_vec(), new[..new.len() - last].to_vec())
}

#[test]
fn two_boards_and_a_bridge_are_built_by_hand() {
    let mut folder = Folder::builtin(builtin::EMPTY).expect("a scenario without boards");
    let garden = folder.add_board(Template::Sensors, "Garden").expect("a board");
    let house = folder.add_board(Template::Display, "My House").expect("a board");
    assert_eq!((&*garden, &*house), ("garden", "my_house"));
    let door = SensorText { name: "door".to_owned(), values: "shut, open".to_owned() };
    folder.change_sensor("garden_sensors", 0, Some(&door)).expect("a sensor");
    let air = SensorText { name: "air".to_owned(), values: "-5 to 40".to_owned() };
    folder.change_sensor("garden_sensors", 1, Some(&air)).expect("a new sensor");
    assert_eq!(folder.sensors("garden_sensors"), [door, air]);
    let bridge = folder.add_bridge(&house, &garden, Some(("ann", "pw"))).expect("a bridge");
    // The new bridge has a rule for each topic that the garden publishes.
    let air_rule = rule("garden/air", Direction::In, QoS::ExactlyOnce);
    folder.change_rule(&bridge, Some(&air_rule), None).expect("a rule");
    let door_rule = rule("garden/door", Direction::In, QoS::ExactlyOnce);
    assert!(
        folder.scenario().starts_with("title = \"New system\"\n\n[[board]]\nname = \"garden\"\n")
    );
    let opened = open(&folder);
    assert_eq!(
        opened.confs.iter().map(|conf| conf.listeners[0].port).collect::<Vec<_>>(),
        [1883, 1884]
    );
    let settings = &opened.confs[1].settings.bridges[0];
    assert_eq!(settings.rules.iter().cloned().collect::<Vec<_>>(), [door_rule]);
    assert_eq!(settings.addresses[0].port, 1883);
    assert_eq!(settings.remote_username.as_deref(), Some("ann"));
    // The bridge to a board goes with it.
    folder.remove_board(&garden).expect("it is there");
    let opened = open(&folder);
    assert!(opened.confs[0].settings.bridges.is_empty() && opened.scenario.boards.len() == 1);
    assert_eq!(folder.files.len(), 2);
    folder.remove_board(&house).expect("it is there");
    assert!(open(&folder).scenario.boards.is_empty());
}

/// As people really save files: with CRLF, a mark at the beginning, and without a last line end.
#[test]
fn everything_else_stays_byte_for_byte() {
    let plain = Folder::builtin("greenhouse").expect("a built-in scenario");
    let variants: [fn(&str) -> String; 3] = [
        str::to_owned,
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")),
        |text| text.trim_end().to_owned(),
    ];
    for save in variants {
        let files = plain.files.iter().map(|(name, text)| (name.clone(), save(text)));
        let old = Folder::of("greenhouse", files.collect());
        // Applies an edit, checks that no other file than `file` changes, and returns the removed
        // and the added lines.
        let changed = |change: &dyn Fn(&mut Folder) -> Result<(), String>, file: &str| {
            let mut new = old.clone();
            change(&mut new).expect("it can be changed");
            open(&new);
            let others = |folder: &Folder| {
                let others = folder.files.iter().filter(|(name, _)| *name != file);
                others.map(|(name, text)| (name.clone(), text.clone())).collect::<Vec<_>>()
            };
            assert_eq!(others(&old), others(&new));
            let (removed, added) = difference(&old.files[file], &new.files[file]);
            let trimmed = |lines: Vec<&str>| {
                lines.iter().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>()
            };
            (trimmed(removed), trimmed(added))
        };
        let sensor = SensorText { name: "pump".to_owned(), values: "on, off".to_owned() };
        assert_eq!(
            changed(&|folder| folder.change_sensor("water", 1, Some(&sensor)), SCENARIO_FILE),
            (
                vec!["    { name = \"pump\" },".to_owned()],
                vec!["    { name = \"pump\", values = [\"on\", \"off\"] },".to_owned()]
            )
        );
        assert_eq!(
            changed(&|folder| folder.rename_board("tank", "Well"), SCENARIO_FILE),
            (vec!["title = \"Water tank\"".to_owned()], vec!["title = \"Well\"".to_owned()])
        );
        let old_rule = rule("tank/+", Direction::In, QoS::ExactlyOnce);
        let new_rule = rule("tank/+", Direction::Both, QoS::AtMostOnce);
        assert_eq!(
            changed(
                &|folder| folder.change_rule("to_tank", Some(&old_rule), Some(&new_rule)),
                "house.conf"
            ),
            (vec!["topic tank/+ in 2".to_owned()], vec!["topic tank/+ both 0".to_owned()])
        );
        let (removed, added) = changed(
            &|folder| folder.change_rule("to_greenhouse", None, Some(&new_rule)),
            "house.conf",
        );
        assert_eq!((removed, added), (vec![], vec!["topic tank/+ both 0".to_owned()]));
    }
}

#[test]
fn a_removed_part_takes_its_steps_with_it() {
    for name in builtin::NAMES {
        let folder = Folder::builtin(name).expect("a built-in scenario");
        for board in open(&folder).scenario.boards {
            let mut smaller = folder.clone();
            // The boards that are left may need each other: then there is a mistake that names it.
            if let Err(why) = smaller.remove_board(&board.name) {
                panic!("{name}, {}: {why}", board.name);
            }
            assert!(!smaller.names().contains(&board.name), "{name}, {}", board.name);
        }
    }
}

/// The template has the boards `door` and `porter`, so their copies get the indexes 2 and 3.
#[test]
fn a_copy_has_names_and_ports_of_its_own() {
    let mut folder = Folder::builtin("new").expect("a template");
    let text = folder.copy_board("door").expect("a board");
    assert_eq!(folder.paste(&text), Ok("door_2".to_owned()));
    let text = folder.copy_board("porter").expect("a board");
    assert_eq!(folder.paste(&text), Ok("porter_2".to_owned()));
    let opened = open(&folder);
    let copy = &opened.scenario.boards[2];
    assert_eq!(copy.conf.as_deref(), Some("door_2.conf"));
    let topic = &copy.programs[0].setup.facts.publishes[0].0;
    assert_eq!(topic.as_str(), "door_2/state");
    // The copy of a bridge still leads to the same broker.
    let bridge = &opened.confs[3].settings.bridges[0];
    assert_eq!((&*bridge.name, bridge.addresses[0].port), ("to_door_2", 1883));
    let ports: BTreeSet<_> = opened.confs.iter().map(|conf| conf.listeners[0].port).collect();
    assert_eq!(ports.len(), 4);

    let conf = "listener 1883\nallow_anonymous true\n";
    assert_eq!(folder.paste(conf), Ok("pasted".to_owned()));
    open(&folder);
    assert!(folder.paste("a letter to a friend").is_err());
}

#[test]
fn each_built_in_program_can_be_replaced_by_a_command_with_its_id_and_sensors() {
    let words = ["node".to_owned(), "my board.js".to_owned()];
    for name in builtin::NAMES {
        let mut folder = Folder::builtin(name).expect("a built-in scenario");
        // Its steps may need the built-in programs.
        let scenario = folder.files.get_mut("scenario.toml").expect("a scenario");
        scenario.truncate(scenario.find("[[step]]").expect("a script"));
        let programs = |folder: &Folder| {
            open(folder).scenario.boards.into_iter().flat_map(|board| board.programs)
        };
        for old in programs(&folder) {
            let mut changed = folder.clone();
            let program = &old.name;
            changed.replace_by_command(program, &words).expect("a program");
            let new = programs(&changed).find(|new| new.name == *program).expect("it stays");
            let facts = |setup: &Setup| {
                (setup.facts.session.client_id.clone(), setup.facts.sensors.clone())
            };
            assert_eq!(facts(&new.setup), facts(&old.setup), "{name}: {program}");
            assert_eq!(new.setup.command().expect("a command").words, words);
        }
    }
}
