//! Embeds the built-in scenarios and lessons of this folder. It is a crate of its own, because a
//! packaged crate can embed only the files below its manifest.

/// The name of a folder, and the name and text of each of its files.
pub type Folder = (&'static str, &'static [(&'static str, &'static str)]);

macro_rules! folder {
    ($parent:literal, $name:literal: $($file:literal)*) => {
        ($name, &[$(($file, include_str!(concat!($parent, $name, "/", $file)))),*])
    };
}

pub const SCENARIOS: &[Folder] = &[
    folder!("", "dual-board": "scenario.toml" "board1.conf" "board2.conf"),
    folder!("", "greenhouse": "scenario.toml" "greenhouse.conf" "tank.conf" "house.conf"),
    folder!("", "new": "scenario.toml" "door.conf" "porter.conf"),
    folder!("", "counting": "scenario.toml" "board1.conf" "board2.conf"),
    folder!("", "redundant-tree": "scenario.toml" "parent.conf" "child1.conf" "child2.conf"),
    folder!("", "primary-backup": "scenario.toml" "primary.conf" "backup.conf"),
    folder!("", "backup-by-programs": "scenario.toml" "primary.conf" "backup.conf"),
    folder!("", "cluster": "scenario.toml" "node1.conf" "node2.conf" "node3.conf" "node4.conf" "node5.conf"),
    folder!("", "gateway": "scenario.toml" "gateway.conf" "office.conf" "plant.conf" "users" "rights"),
    folder!("", "own-program": "scenario.toml" "card1.py" "solution.py" "board1.conf" "board2.conf"),
];

/// The lessons, in the order in which they are taught.
pub const LESSONS: &[Folder] = &[
    folder!("lessons/", "first-message": "lesson.md" "lesson.de.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "topics": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "last-will": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "lower-qos": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "who-remembers": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "four-packets": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "same-id": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "too-late": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "shared-work": "lesson.md" "scenario.toml" "broker.conf"),
    folder!("lessons/", "passwords": "lesson.md" "scenario.toml" "broker.conf" "users" "rights"),
    folder!("lessons/", "whose-in": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "qos": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "retained": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "both-wrote": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "silent-cut": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "triangle": "lesson.md" "scenario.toml" "north.conf" "east.conf" "west.conf"),
    folder!("lessons/", "renamed": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "false-defaults": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
    folder!("lessons/", "restoring": "lesson.md" "scenario.toml" "board1.conf" "board2.conf"),
];
