//! The scenarios and lessons that are compiled into the program, so that it runs from any folder.
//! Their files are in the crate `twinboard-broker-configs`.

/// The scenario that opens unless another one is named.
pub const DUAL_BOARD: &str = "dual-board";

/// The names of the built-in scenarios.
pub const NAMES: &[&str] = &[
    DUAL_BOARD,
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
pub const OWN_PROGRAM: &str = "own-program";

/// The scenario without boards, for a system that is built by hand.
pub const EMPTY: &str = "new-system";

/// Name and text of each file.
type Files = &'static [(&'static str, &'static str)];

/// The names and files of the built-in lessons, in their order.
pub const LESSONS: &[(&str, Files)] = twinboard_broker_configs::LESSONS;

/// The files of the built-in scenario with this name.
pub(crate) fn texts(name: &str) -> Option<Files> {
    if name == EMPTY {
        return Some(&[("scenario.toml", "title = \"New system\"\nboard = []\n")]);
    }
    let mut scenarios = twinboard_broker_configs::SCENARIOS.iter();
    scenarios.find(|(folder, _)| *folder == name).map(|(_, files)| *files)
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
