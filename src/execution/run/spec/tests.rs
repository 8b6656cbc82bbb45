//! Checks that a [`RunSpec`] is the same after it was saved as a file or a link and read again, and
//! that damaged or outdated ones get a clear message.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::conf::scenario::StepTarget;
use twinboard_messaging::cable;

use super::*;
use crate::run::explore;
use crate::run::timeline::Timeline;

fn builtin(name: &str) -> RunSpec {
    RunSpec::new(Folder::builtin(name).expect("a built-in scenario"), 7)
}

/// Sets the line numbers to 0, because they are not written.
fn without_lines(mut spec: RunSpec) -> RunSpec {
    spec.steps.iter_mut().flatten().for_each(|step| step.line = 0);
    spec
}

/// Checks both forms: the TOML file, and the compact string `tb1:…` of a link.
fn check_round_trip(spec: &RunSpec) {
    let text = spec.text().expect("a valid run");
    let read = RunSpec::read(&text).unwrap_or_else(|error| panic!("{text}\n{error}"));
    assert_eq!(without_lines(read), without_lines(spec.clone()), "{text}");
    let short = spec.to_compact_string().expect("a valid run");
    assert!(short.starts_with("tb1:") && !short.contains(char::is_whitespace), "{short}");
    let read = RunSpec::read(&short).unwrap_or_else(|error| panic!("{short}\n{error}"));
    assert_eq!(without_lines(read), without_lines(spec.clone()), "{short}");
}

fn read_error(text: &str) -> String {
    RunSpec::read(text).map(|_| ()).expect_err(text).to_string()
}

#[test]
fn a_run_is_written_and_read() {
    let mut spec = builtin("dual-board");
    check_round_trip(&spec);
    let bridge = || "bridge_to_broker1".to_owned();
    spec.manual_steps = vec![
        ManualStep {
            at: Duration::from_nanos(3_000_000_021),
            after_turn: 118,
            action: StepAction::Cable { cable: bridge(), command: cable::CableCommand::cut() },
        },
        ManualStep {
            at: Duration::from_secs(4),
            after_turn: 119,
            action: StepAction::Start(StepTarget::Bridge(bridge())),
        },
    ];
    check_round_trip(&spec);
    check_round_trip(&RunSpec { seed: u64::MAX, ..spec.clone() });
    check_round_trip(&spec.with_steps(Vec::new()));
}

#[test]
fn every_explorer_schedule_is_written_and_read() {
    for name in ["dual-board", "counting"] {
        let spec = builtin(name);
        let system = spec.to_system().expect("a valid scenario");
        for seed in 0..40 {
            check_round_trip(&spec.clone().with_steps(explore::schedule(&system, seed)));
        }
    }
}

#[test]
fn only_changed_scenarios_are_saved_with_their_files() {
    let dual = Folder::builtin("dual-board").expect("a built-in scenario");
    let mut files: BTreeMap<_, _> = dual.files.clone();
    let unchanged = RunSpec::new(Folder::of("dual-board", files.clone()), 1);
    assert_eq!(unchanged.scenario, Source::Builtin("dual-board".to_owned()), "the same files");
    files.insert("scenario.toml".to_owned(), format!("{}\n# 'it''s'\n'''", dual.scenario()));
    let other = RunSpec::new(Folder::of("mine", files.clone()), 1);
    assert_matches!(other.scenario, Source::Files(_));
    files.insert("scenario.toml".to_owned(), format!("{}\n# mine", dual.scenario()));
    check_round_trip(&RunSpec::new(Folder::of("mine", files), 1));
}

#[test]
fn the_file_has_this_text() {
    let action = StepAction::PowerOff("board1".to_owned());
    let manual_steps = vec![ManualStep { at: Duration::from_millis(2500), after_turn: 9, action }];
    let spec = RunSpec { manual_steps, ..builtin("dual-board") };
    let text = spec.text().expect("a valid run");
    let (head, digest) = text.split_once("digest = \"").expect("a digest");
    assert_eq!(
        head,
        "# A run of the scenario dual-board. Play it: twinboard replay FILE\n\
         # Topics and payloads are included. Passwords, tokens and keys are not.\n\
         run = 1\nscenario = \"dual-board\"\n"
    );
    let (_, rest) = digest.split_once("\"\n").expect("the end of the digest");
    assert_eq!(rest, "seed = 7\n\n[[by_hand]]\nafter = 9\nat = 2.5\npower_off = \"board1\"\n");
}

#[test]
fn errors_say_what_is_wrong() {
    let check = |text: &str, expected: &str| {
        let error = read_error(text);
        assert!(error.contains(expected), "{text}: {error}");
    };
    check("title = 'T'", "this is not a Twinboard run: it does not begin with `run = 1`");
    check("run = 2\nnew = 1", "format version 2, but this Twinboard reads version 1");
    check("tb9:abc", "format version 9");
    check("run = 1\nscenario = 'dual-bord'", "there is no built-in scenario `dual-bord`");
    check("run = 1\nscenario = 'dual-board'\nsteps = []", "unknown field `steps`");
    let step = |step: &str| format!("run = 1\nscenario = 'dual-board'\n{step}");
    check(
        &step("[[step]]\ncut = 'x'"),
        "step 1: there is no cable `x` (help: the known names are ",
    );
    check(&step("[[by_hand]]\ncut = 'board1'"), "step 1 by hand: `at` is missing");
    check(
        &step("[[by_hand]]\nat = 1\nwait = 1"),
        "step 1 by hand: a step that was done by hand cannot be a `wait`",
    );
    let files = "run = 1\nscenario = 'mine'\n[files]\n'scenario.toml' = 'title = 1'";
    check(files, "scenario.toml:1: this must be");
}

#[test]
fn a_damaged_string_is_an_error() {
    let short = builtin("counting").to_compact_string().expect("a valid run");
    let len = short.len();
    check_damaged(&short[..len - 6]);
    check_damaged(&format!("{}é", &short[..len - 2]));
    let changed: String = short
        .char_indices()
        .map(|(at, letter)| match (at, letter) {
            (30, 'A') => 'B',
            (30, _) => 'A',
            _ => letter,
        })
        .collect();
    check_damaged(&changed);
    let broken = format!("  {}\n {}\n", &short[..40], &short[40..]);
    assert_eq!(RunSpec::read(&broken).expect("a string with line breaks"), builtin("counting"));
}

fn check_damaged(short: &str) {
    let error = read_error(short);
    assert!(error.starts_with("the link is damaged or incomplete: "), "{short}: {error}");
}

/// A saved run has a `digest` of its scenario's files, and may have a `checksum` of its trace. If
/// the digest is wrong, the checksum decides what the user is told.
#[test]
fn a_run_opens_although_its_built_in_scenario_has_changed() {
    let open = |text: &str| {
        let spec = RunSpec::read(text).expect("a run");
        let system = Arc::new(spec.to_system().expect("a scenario"));
        Timeline::new(system, spec).expect("a run").go_to_first_moment()
    };
    let run = "run = 1\nscenario = 'dual-board'\ndigest = '00000000'\nposition = 9\ntime = 1.0\n";
    let note = open(run).expect("a note");
    assert!(note.ends_with("the run may be another one"), "{note}");
    let note = open(&format!("{run}checksum = 1\n")).expect("a note");
    assert!(note.ends_with("the run is another one"), "{note}");
    // Only a text has changed, for example the description.
    let mut timeline = {
        let spec = RunSpec::read(run).expect("a run");
        Timeline::new(Arc::new(spec.to_system().expect("a scenario")), spec).expect("a run")
    };
    timeline.go_to_first_moment();
    assert_eq!(open(&format!("{run}checksum = {}\n", timeline.checksum())), None);
}

#[test]
fn a_link_opens_with_the_punctuation_of_a_chat_around_it() {
    let spec = RunSpec::new(Folder::builtin("dual-board").expect("a built-in scenario"), 7);
    let string = spec.to_compact_string().expect("a string");
    for form in [
        "<LINK>",
        "(LINK).",
        "“LINK”",
        "\u{feff}LINK\u{200b}\r\n",
        "[the run](LINK)",
        "`LINK`,",
        "LINK!",
    ] {
        let text = form.replace("LINK", &format!("http://lab:8000/#{string}"));
        assert_eq!(RunSpec::read(&text).map(|read| read.seed).ok(), Some(7), "{form}");
    }
    assert_eq!(RunSpec::read(&format!("\"{string}\"")).map(|read| read.seed).ok(), Some(7));
}

/// `EQUIVALENT` pairs the digests in runs that were saved earlier with those of the present files.
#[test]
fn a_scenario_with_other_comments_has_not_changed() {
    for (saved, present) in crate::run::spec::digests::EQUIVALENT {
        let has_digest =
            |name: &&&str| digest(&Folder::builtin(name).expect("built in")) == present;
        let name = twinboard_configuration::conf::builtin::NAMES
            .iter()
            .find(has_digest)
            .unwrap_or_else(|| {
                let all: Vec<_> = twinboard_configuration::conf::builtin::NAMES
                    .iter()
                    .map(|name| (name, digest(&Folder::builtin(name).expect("built in"))))
                    .collect();
                panic!("{present} is none of {all:?}")
            });
        let run = format!("run = 1\nscenario = '{name}'\ndigest = '{saved}'\n");
        assert!(!RunSpec::read(&run).expect("a run").is_changed, "{name}");
    }
}

#[test]
fn a_typed_password_is_not_saved_and_not_shown() {
    let action = StepAction::Console("mosquitto_sub -t a -u ann -P S3CRET".into());
    assert_eq!(action.to_string(), "run mosquitto_sub -t a -u ann -P '***'");
    let manual_steps = vec![ManualStep { at: Duration::ZERO, after_turn: 0, action }];
    let error = RunSpec { manual_steps, ..builtin("dual-board") }.text().expect_err("a password");
    assert!(error.to_string().contains("has a password"), "{error}");
}

#[test]
fn a_password_that_an_edit_has_written_into_the_files_may_be_typed() {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    for (key, value) in [("user", "ann"), ("password", "known")] {
        folder.set_program_key("global_display", key, value.into()).expect("set");
    }
    let line = "mosquitto_sub -t a -u ann -P known".to_owned();
    let steps = [StepAction::Edit(folder.files), StepAction::Console(line.into())]
        .map(|action| ManualStep { at: Duration::ZERO, after_turn: 0, action });
    let text = RunSpec { manual_steps: steps.into(), ..builtin("dual-board") }.text();
    assert!(text.expect("it is saved").contains("-P known"));
}

/// The seeds with which the worker of `primary-backup` misses a number at the start.
fn seeds_with_a_race(spec: &RunSpec, numbers: u64) -> Vec<u64> {
    let system = Arc::new(spec.to_system().expect("a system"));
    let misses = |seed: &u64| {
        let mut world = crate::world::sim::World::new(Arc::clone(&system), *seed).expect("a world");
        world.run_until(Duration::from_secs(numbers / 10 + 10));
        let received = world.program_states().find_map(|(_, state)| state.shown.number("received"));
        received != Some(numbers)
    };
    (0..12).filter(misses).collect()
}

#[test]
fn only_released_runs_of_primary_backup_have_a_race_at_their_start() {
    assert_eq!(seeds_with_a_race(&builtin("primary-backup"), 400), [0_u64; 0]);
    let released =
        RunSpec::read("run = 1\nscenario = 'primary-backup'\ndigest = '4363befe'").expect("a run");
    assert!(!released.is_changed);
    assert_eq!(digest(&released.scenario.folder().expect("files")), "4363befe");
    assert_ne!(seeds_with_a_race(&released, 250), [0_u64; 0]);
    check_round_trip(&released);
}

/// The checksum of the first 20 s of a scenario's script with seed 3, as the files of each release give it. An empty
/// digest stands for a run without one.
const RELEASED_RUNS: [(&str, &[&str], u32); 10] = [
    ("backup-by-programs", &["fea51cbb", "c0ca0d7a", "9597053b", ""], 1_604_838_831),
    ("cluster", &["c234a9df", "e4b90780", ""], 505_842_792),
    ("counting", &["af626030", "7770ab1d", "6ca64b59", ""], 988_292_111),
    (
        "dual-board",
        &[
            "b6d3e692", "e9ee333e", "2eb2a6fd", "ae58118f", "dfc690c9", "c203b44c", "a6cc1ae8",
            "77c71ac2", "",
        ],
        2_841_482_281,
    ),
    ("gateway", &["6183dd30", "8b96ea5c", "73a81191", ""], 2_196_230_531),
    ("greenhouse", &["a4efd5aa", ""], 962_862_282),
    ("new", &["3c695a7e", ""], 1_068_515_018),
    (
        "primary-backup",
        &["ae9c8926", "f045e2a1", "2ece4d12", "2f7e5c23", "4363befe"],
        3_048_082_812,
    ),
    ("primary-backup", &["a3088fd4", ""], 3_022_965_275),
    ("redundant-tree", &["0caa9799", "adc1bc4e", "46b0f477", "903e9be5", ""], 2_632_595_421),
];

/// If this fails after a change of a built-in scenario, keep its earlier files in `digests.rs`.
#[test]
fn a_released_run_stays_the_same_when_its_scenario_changes() {
    for (name, digests, checksum) in RELEASED_RUNS {
        for saved in digests {
            let line = if saved.is_empty() { String::new() } else { format!("digest = '{saved}'") };
            let spec = RunSpec::read(&format!("run = 1\nscenario = '{name}'\nseed = 3\n{line}"));
            let spec = spec.expect("a run");
            let system = Arc::new(spec.to_system().expect("a scenario"));
            let mut timeline = Timeline::new(system, spec).expect("a run");
            timeline.jump_to_time(Duration::from_secs(20));
            assert_eq!(timeline.checksum(), checksum, "{name} with the digest {saved:?}");
        }
    }
}

#[test]
fn a_released_run_with_the_files_of_a_cluster_stays_the_same() {
    let mut folder = Folder::builtin("cluster").expect("a built-in scenario");
    folder.name = "own".to_owned();
    let spec = RunSpec::new(folder, 3);
    check_round_trip(&spec);
    let released = spec.text().expect("a run").replace("handover = true\n", "");
    let spec = RunSpec::read(&released).expect("a run");
    check_round_trip(&spec);
    let mut timeline = Timeline::new(Arc::new(spec.to_system().expect("a scenario")), spec);
    let timeline = timeline.as_mut().expect("a run");
    timeline.jump_to_time(Duration::from_secs(20));
    let (.., checksum) = RELEASED_RUNS.iter().find(|(name, ..)| *name == "cluster").expect("a row");
    assert_eq!(timeline.checksum(), *checksum);
}
