//! The part of `twinboard bench sim` that shows whether time grows faster than the job. It reads
//! and simulates generated scenarios at one size and at ten times that size, and prints the ratio.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::world::sim::World;

use crate::cli::open;
use crate::cli::process::output::outln;
use crate::cli::script::script_run::ScriptRun;

pub(super) fn run() -> anyhow::Result<()> {
    compare("reading", 4_000, "steps", read_steps)?;
    compare("simulating", 500, "boards", simulate_boards)
}

fn compare(
    work: &str,
    size: usize,
    unit: &str,
    measure: fn(usize) -> anyhow::Result<Duration>,
) -> anyhow::Result<()> {
    let small = measure(size)?.as_secs_f64();
    let large = measure(10 * size)?.as_secs_f64();
    outln!(
        "{work} {size} {unit}: {small:.3} s; {} {unit}: {large:.3} s, {:.1} times as long",
        10 * size,
        large / small
    );
    Ok(())
}

/// A scenario of boards that each have a client and a bridge to the first board. Each board has an
/// expectation, and `steps` messages are published.
fn scenario(boards: usize, steps: usize) -> Folder {
    let mut files = BTreeMap::new();
    let mut text = "title = 'Many'\n".to_owned();
    for board in 0..boards {
        let mut conf = format!("listener {} 127.0.0.1\nallow_anonymous true\n", 10_000 + board);
        if board > 0 {
            conf +=
                &format!("connection up{board}\naddress 127.0.0.1:10000\ntopic b{board}/# out 1\n");
        }
        files.insert(format!("b{board}.conf"), conf);
        text += &format!(
            "[[board]]\nname = 'b{board}'\nconf = 'b{board}.conf'\n\
             [[board.program]]\nname = 'c{board}'\nkind = 'client'\n\
             [[expect]]\nonline = 'c{board}'\n"
        );
    }
    text +=
        &"[[step]]\nmessage = { program = 'c1', topic = 'b1/t', payload = 'x' }\n".repeat(steps);
    files.insert(SCENARIO_FILE.to_owned(), text);
    Folder::of("many", files)
}

fn read_steps(steps: usize) -> anyhow::Result<Duration> {
    let folder = scenario(2, steps);
    let started = Instant::now();
    folder.open("lab")?;
    Ok(started.elapsed())
}

/// Times a whole run, from the text of the files to the report.
fn simulate_boards(boards: usize) -> anyhow::Result<Duration> {
    let folder = scenario(boards, 1);
    let started = Instant::now();
    let system = Arc::new(open::system(&folder, &[], "lab")?);
    let mut world = World::new(Arc::clone(&system), 1).map_err(|why| anyhow!(why))?;
    let mut script = ScriptRun::begin(&mut world, None)?;
    script.play(system.steps.clone())?;
    let report = script.report_on(&system)?;
    ensure!(report.passed, "the run of {boards} boards has failed");
    Ok(started.elapsed())
}
