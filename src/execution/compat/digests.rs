//! A saved run has a digest of its built-in scenario. The run must still open after a change of that scenario that has no
//! effect in simulated time. After any other change, it gets the files that it was saved with.

use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::files::folder::Folder;

/// Pairs of digests, of a released built-in scenario and of the present one, whose files differ only in comments, in
/// the description, in what the script says, or in listeners for clients from outside.
pub(crate) const EQUIVALENT: [(&str, &str); 10] = [
    ("ae58118f", "77c71ac2"),
    ("dfc690c9", "77c71ac2"),
    ("c203b44c", "77c71ac2"),
    ("a6cc1ae8", "77c71ac2"),
    ("7770ab1d", "6ca64b59"),
    ("0caa9799", "903e9be5"),
    ("adc1bc4e", "903e9be5"),
    ("46b0f477", "903e9be5"),
    ("c0ca0d7a", "9597053b"),
    ("8b96ea5c", "73a81191"),
];

/// The released digests of `primary-backup`, whose sensor did not wait for its worker.
const WITHOUT_WAITING: [&str; 3] = ["2ece4d12", "2f7e5c23", "4363befe"];

/// The files for a run with this digest, if the present ones would give another run.
pub(crate) fn earlier_files(scenario: &str, saved: &str) -> Option<Folder> {
    if !WITHOUT_WAITING.contains(&saved) {
        return None;
    }
    let mut folder = Folder::builtin(scenario)?;
    let text = folder.files.get_mut(SCENARIO_FILE)?;
    *text =
        text.split_inclusive('\n').filter(|line| !line.starts_with("waits_for_tallies")).collect();
    Some(folder)
}

/// Whether a run that was saved with one digest is the same with the present one.
pub(crate) fn is_same(saved: &str, present: &str) -> bool {
    saved == present || EQUIVALENT.contains(&(saved, present))
}
