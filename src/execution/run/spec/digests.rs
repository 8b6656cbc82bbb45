//! A saved run has a digest of its built-in scenario. The run must still open after a change of that scenario that has no
//! effect in simulated time. After any other change, it gets the files that it was saved with.

use twinboard_configuration::files::folder::Folder;

/// Pairs of digests, of a released built-in scenario and of the present one, whose files differ only in comments, in
/// the description, in what the script says, in listeners for clients from outside, or in the names of stores.
pub(crate) const EQUIVALENT: [(&str, &str); 2] =
    [("7770ab1d", "6ca64b59"), ("c0ca0d7a", "9597053b")];

/// The files that a built-in scenario had before a change that gives another run.
struct Earlier {
    scenario: &'static str,
    /// Each released digest whose run these files give. [`EQUIVALENT`] does not apply to them.
    digests: &'static [&'static str],
    /// The name and text of each file that was different. The copies are in `earlier`.
    files: &'static [(&'static str, &'static str)],
}

const PRIMARY: (&str, &str) = ("primary.conf", include_str!("earlier/primary-backup/primary.conf"));
const BACKUP: (&str, &str) = ("backup.conf", include_str!("earlier/primary-backup/backup.conf"));

const EARLIER: &[Earlier] = &[
    // The script restarted card 2 while all its sensors were OK.
    Earlier {
        scenario: "dual-board",
        digests: &[
            "b6d3e692", "e9ee333e", "2eb2a6fd", "ae58118f", "dfc690c9", "c203b44c", "a6cc1ae8",
            "77c71ac2",
        ],
        files: &[("scenario.toml", include_str!("earlier/dual-board/scenario.toml"))],
    },
    // The gateway's own broker had no subscriber.
    Earlier {
        scenario: "gateway",
        digests: &["73a81191", "8b96ea5c", "6183dd30"],
        files: &[
            ("rights", include_str!("earlier/gateway/rights")),
            ("scenario.toml", include_str!("earlier/gateway/scenario.toml")),
        ],
    },
    // Nobody subscribed to `test/#`.
    Earlier {
        scenario: "redundant-tree",
        digests: &["903e9be5", "0caa9799", "adc1bc4e", "46b0f477"],
        files: &[("scenario.toml", include_str!("earlier/redundant-tree/scenario.toml"))],
    },
    // The worker computed, and not the brokers.
    Earlier {
        scenario: "primary-backup",
        digests: &["a3088fd4"],
        files: &[
            PRIMARY,
            BACKUP,
            ("scenario.toml", include_str!("earlier/primary-backup/scenario.toml")),
        ],
    },
    // Besides, the sensor did not wait for its worker.
    Earlier {
        scenario: "primary-backup",
        digests: &["ae9c8926", "f045e2a1", "2ece4d12", "2f7e5c23", "4363befe"],
        files: &[
            PRIMARY,
            BACKUP,
            ("scenario.toml", include_str!("earlier/primary-backup/scenario-without-wait.toml")),
        ],
    },
];

/// The digest that a run without one is taken to have: that of the release f6fa738e.
const DEFAULT_DIGESTS: [(&str, &str); 9] = [
    ("backup-by-programs", "9597053b"),
    ("cluster", "c234a9df"),
    ("counting", "6ca64b59"),
    ("dual-board", "77c71ac2"),
    ("gateway", "73a81191"),
    ("greenhouse", "a4efd5aa"),
    ("new", "3c695a7e"),
    ("primary-backup", "a3088fd4"),
    ("redundant-tree", "903e9be5"),
];

/// The files for a run with this digest, if the present ones would give another run.
pub(crate) fn earlier_files(scenario: &str, saved: Option<&str>) -> Option<Folder> {
    let default = DEFAULT_DIGESTS.iter().find(|(name, _)| *name == scenario);
    let saved = saved.or(default.map(|(_, digest)| *digest))?;
    let earlier =
        EARLIER.iter().find(|it| it.scenario == scenario && it.digests.contains(&saved))?;
    let mut folder = Folder::builtin(scenario)?;
    for (name, text) in earlier.files {
        folder.files.insert((*name).to_owned(), (*text).to_owned());
    }
    Some(folder)
}

/// Whether a run that was saved with one digest is the same with the present one.
pub(crate) fn is_same(saved: &str, present: &str) -> bool {
    saved == present || EQUIVALENT.contains(&(saved, present))
}
