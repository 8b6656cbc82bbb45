//! The scenarios and lessons that are compiled into the program, so that it runs from any folder.
//! In the repository, the files are in `broker-configs` and `assets/lessons`.

/// The names of the built-in scenarios.
pub const NAMES: &[&str] = &[
    "dual-board",
    "greenhouse",
    "counting",
    "redundant-tree",
    "primary-backup",
    "backup-by-programs",
    "cluster",
    "gateway",
];

/// The scenario that a user starts with, to make one of their own.
pub const TEMPLATE: &str = "new";

/// The exercise with a Python script. Its script must be on a disk, so only `twinboard new` offers
/// it.
pub(crate) const OWN_PROGRAM: &str = "own-program";

/// The scenario without boards, for a system that is built by hand.
pub const EMPTY: &str = "new-system";

/// Name and text of each file.
type Files = &'static [(&'static str, &'static str)];

macro_rules! lesson {
    ($folder:literal: $($file:literal)*) => {
        ($folder, &[$(($file, include_str!(concat!("../../assets/lessons/", $folder, "/", $file)))),*])
    };
}

/// The names and files of the built-in lessons, in their order.
pub const LESSONS: &[(&str, Files)] = &[
    lesson!("first-message": "lesson.md" "lesson.de.md" "scenario.toml" "broker.conf"),
    lesson!("topics": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("last-will": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("lower-qos": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("who-remembers": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("four-packets": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("same-id": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("too-late": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("shared-work": "lesson.md" "scenario.toml" "broker.conf"),
    lesson!("passwords": "lesson.md" "scenario.toml" "broker.conf" "users" "rights"),
    lesson!("whose-in": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    lesson!("qos": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    lesson!("retained": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    lesson!("both-wrote": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    lesson!("silent-cut": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    lesson!("triangle": "lesson.md" "scenario.toml" "north.conf" "east.conf" "west.conf"),
    lesson!("renamed": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    lesson!("false-defaults": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
];

/// The files of the built-in scenario with this name.
pub(crate) fn texts(name: &str) -> Option<Files> {
    macro_rules! files {
        ($folder:literal: $($file:literal)*) => {
            Some(&[$(($file, include_str!(concat!("../../broker-configs/", $folder, "/", $file)))),*])
        };
    }
    match name {
        "dual-board" => files!("dual-board": "scenario.toml" "board1.conf" "board2.conf"),
        "greenhouse" => {
            files!("greenhouse": "scenario.toml" "greenhouse.conf" "tank.conf" "house.conf")
        }
        EMPTY => Some(&[("scenario.toml", "title = \"New system\"\nboard = []\n")]),
        TEMPLATE => files!("new": "scenario.toml" "door.conf" "porter.conf"),
        OWN_PROGRAM => Some(&[
            ("scenario.toml", include_str!("../../broker-configs/own-program/scenario.toml")),
            ("card1.py", include_str!("../../broker-configs/own-program/card1.py")),
            ("solution.py", include_str!("../../broker-configs/own-program/solution.py")),
            ("board1.conf", include_str!("../../broker-configs/own-program/board1.conf")),
            ("board2.conf", include_str!("../../broker-configs/own-program/board2.conf")),
        ]),
        "counting" => files!("counting": "scenario.toml" "board1.conf" "board2.conf"),
        "redundant-tree" => {
            files!("redundant-tree": "scenario.toml" "parent.conf" "child1.conf" "child2.conf")
        }
        "primary-backup" => {
            files!("primary-backup": "scenario.toml" "primary.conf" "backup.conf")
        }
        "backup-by-programs" => {
            files!("backup-by-programs": "scenario.toml" "primary.conf" "backup.conf")
        }
        "cluster" => {
            files!("cluster": "scenario.toml" "node1.conf" "node2.conf" "node3.conf" "node4.conf" "node5.conf")
        }
        "gateway" => {
            files!("gateway": "scenario.toml" "gateway.conf" "office.conf" "plant.conf" "users" "rights")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::mqtt::QoS;

    use crate::conf::builtin;
    use crate::files::folder::Folder;

    #[test]
    fn every_builtin_scenario_opens_without_notes() {
        for name in builtin::NAMES {
            let folder = Folder::builtin(name).expect("a built-in scenario");
            let opened = folder.open("host").unwrap_or_else(|error| panic!("{name}:\n{error}"));
            assert!(!opened.scenario.expectations.is_empty(), "{name} expects nothing");
            let boards = opened.scenario.boards.iter().zip(&opened.confs);
            for (board, conf) in boards.filter(|(board, _)| board.has_broker()) {
                assert!(conf.notes.is_empty(), "{name}: {:?}", conf.notes);
                let is_stored = conf.settings.persistence || board.spare;
                assert!(is_stored, "{name}: a board has no persistence");
                assert!(
                    conf.listeners
                        .iter()
                        .all(|listener| listener.bind_address.as_deref() == Some("127.0.0.1"))
                );
            }
        }
        assert_eq!(Folder::builtin("no such"), None);
    }

    #[test]
    fn the_dual_board_scenario_matches_its_document() {
        let opened = Folder::builtin("dual-board").expect("a built-in scenario").open("host");
        let opened = opened.unwrap_or_else(|error| panic!("{error}"));
        let bridge = &opened.confs[1].settings.bridges[0];
        let rules: Vec<_> = bridge.rules.iter().map(ToString::to_string).collect();
        assert_eq!(rules, ["topic sensors/card1 in 2", "topic sensors/all out 2"]);
        assert!(bridge.rules.iter().all(|rule| rule.qos() == QoS::ExactlyOnce));
        assert_eq!(bridge.name, "bridge_to_broker1");
        assert_eq!(bridge.addresses[0].to_string(), "localhost:1883");
        assert!(
            !bridge.remote_clientid.as_str().contains("host"),
            "the client id must not contain the host name"
        );
        let kinds: Vec<_> = opened
            .scenario
            .boards
            .iter()
            .map(|board| {
                board.programs.iter().map(|program| program.setup.kind.name).collect::<Vec<_>>()
            })
            .collect();
        assert_eq!(kinds, [vec!["card1"], vec!["card2", "display"]]);
    }
}
