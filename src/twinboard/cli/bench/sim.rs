//! `twinboard bench sim`: measures the speed of the simulator and of `twinboard check`. The cost of
//! copying a world matters because going back in time and the searches for failures use copies.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;
use indicatif::HumanCount;
use twinboard_configuration::files::discover::Choices;
use twinboard_configuration::system::{Command, NodeName, System};
use twinboard_execution::run::explore::search::{Options, Search};
use twinboard_execution::world::sim::World;
use twinboard_messaging::program::SensorName;

use crate::bench::process_usage;
use crate::bench::results::to_f64;
use crate::cli::open;
use crate::cli::process::output::outln;

/// Copies of a world that are made; the result is the mean.
const COPIES: u64 = 200;
/// Packets of the long run.
const PACKETS: u64 = 1_000_000;

/// Measure simulated time: large scenarios, a long run, a million packets, random schedules, copies of a world.
#[derive(Debug, Args)]
pub(crate) struct SimBenchArgs {
    /// Number of random schedules
    #[arg(long, value_name = "COUNT", default_value_t = 5_000)]
    seeds: u64,
}

pub(crate) fn run(args: &SimBenchArgs) -> anyhow::Result<ExitCode> {
    let system = |name: &str| {
        anyhow::Ok(Arc::new(open::system(&open::folder(name, &Choices::default())?, &[], "lab")?))
    };
    let dual_board = system("dual-board")?;
    let counting = system("counting")?;
    for (boards, rules) in [(5, 3), (200, 1), (300, 1), (3_000, 1), (2, 20_000)] {
        measure_check(boards, rules);
    }
    super::sim_sizes::run()?;
    let world = measure_ten_minutes(&dual_board)?;
    measure_copies(&world);
    measure_packets(&counting)?;
    for system in [&dual_board, &counting] {
        measure_schedules(system, args.seeds);
    }
    Ok(ExitCode::SUCCESS)
}

/// Times `check` on brokers that each have a bridge to the first one. They behave like mosquitto,
/// so they have losses, and `check` has fixes to simulate.
fn measure_check(boards: usize, rules: usize) {
    let conf = |board| {
        let mut text = format!(
            "listener {} localhost\nallow_anonymous true\nlike_mosquitto true\n",
            10_000 + board
        );
        if board > 0 {
            text += &format!("connection up{board}\naddress localhost:10000\ntopic all/# in 1\n");
            text.extend((0..rules).map(|rule| format!("topic b{board}/{rule}/# out 2\n")));
        }
        (format!("b{board}.conf"), text)
    };
    let files = (0..boards).map(conf).collect();
    let started = Instant::now();
    let found = twinboard_configuration::lint::check_confs(&files).len();
    outln!(
        "check of {boards} boards with {} rules each, {found} findings: {:.3} s",
        rules + 1,
        started.elapsed().as_secs_f64()
    );
}

fn new_world(system: &Arc<System>) -> anyhow::Result<World> {
    World::new(Arc::clone(system), 1).map_err(|why| anyhow!(why))
}

fn measure_ten_minutes(system: &Arc<System>) -> anyhow::Result<World> {
    let mut world = new_world(system)?;
    let started = Instant::now();
    for second in 1..=600_u64 {
        world.run_until(Duration::from_secs(second));
        let (program, sensor) = if second % 2 == 0 {
            ("card1_monitor", 1 + second / 2 % 3)
        } else {
            ("card2_monitor", 4 + second / 2 % 3)
        };
        let sensor = SensorName::from(u8::try_from(sensor)?);
        world.execute(Command::Toggle { program: NodeName::new(program), sensor });
        drop(world.take_entries());
    }
    let seconds = started.elapsed().as_secs_f64();
    let packets = HumanCount(world.crossed());
    outln!("10 minutes of dual-board, a click a second, {packets} packets: {seconds:.3} s");
    Ok(world)
}

fn measure_copies(world: &World) {
    let process = std::process::id();
    let before = process_usage::memory(process).map(|memory| memory.now);
    let started = Instant::now();
    let copies: Vec<World> = (0..COPIES).map(|_| world.clone()).collect();
    let micros = started.elapsed().as_secs_f64() * 1e6 / to_f64(COPIES);
    let after = process_usage::memory(process).map(|memory| memory.now);
    let each = before.zip(after).map(|(before, after)| after.saturating_sub(before) / COPIES);
    drop(copies);
    let memory = each.map_or_else(|| "unknown".to_owned(), |bytes| format!("{} kB", bytes / 1024));
    outln!("a copy of that world: {memory}, {micros:.0} us");
}

fn measure_packets(system: &Arc<System>) -> anyhow::Result<()> {
    let mut world = new_world(system)?;
    world.run_until(Duration::from_secs(3));
    let started = Instant::now();
    let first = world.crossed();
    while world.crossed() - first < PACKETS {
        let program = NodeName::new("counter");
        world.execute(Command::Publish { program, count: 500 });
        world.run_until(world.now() + Duration::from_secs(2));
        drop(world.take_entries());
    }
    let seconds = started.elapsed().as_secs_f64();
    outln!("{} packets of counting, traced and judged: {seconds:.1} s", HumanCount(PACKETS));
    Ok(())
}

fn measure_schedules(system: &Arc<System>, count: u64) {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let started = Instant::now();
    let options = Options {
        threads,
        continue_after_failure: true,
        max_failures: 1,
        must_end: Arc::default(),
    };
    let mut search = Search::new(Arc::clone(system), 0..count, options);
    while search.advance() {}
    let report = search.found;
    let rate = to_f64(report.runs) / started.elapsed().as_secs_f64();
    let packets = report.packets / report.runs.max(1);
    let failed = report.failed;
    outln!(
        "random schedules of {}, {threads} threads: {rate:.0} per second, {packets} packets each, \
         {failed} broke a promise",
        system.name
    );
}
