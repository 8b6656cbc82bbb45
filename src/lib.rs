//! Twinboard: a desktop lab for MQTT systems of more than one broker.
//!
//! One program starts real brokers, joins them by bridges, opens the windows of simulated boards, lets a
//! person click sensors and break things, and says what was lost, duplicated or restored.
//!
//! # An example
//!
//! This opens the built-in dual board in simulated time, clicks a sensor while the bridge is cut, and asks what was lost.
//!
//! ```
//! use std::sync::Arc;
//! use std::time::Duration;
//!
//! use twinboard::cable::CableCommand;
//! use twinboard::conf::Folder;
//! use twinboard::run::spec::RunSpec;
//! use twinboard::system::{CableName, Command, NodeName};
//! use twinboard::world::sim::World;
//!
//! let (folder, seed) = (Folder::builtin("dual-board").ok_or("no such scenario")?, 1);
//! let system = RunSpec::new(folder, seed).to_system()?;
//! let mut world = World::new(Arc::new(system), seed)?;
//! world.run_until(Duration::from_secs(5));
//!
//! let at_bridge = |command| Command::Cable { cable: CableName::new("bridge_to_broker1"), command };
//! world.execute(at_bridge(CableCommand::cut()));
//! world.execute(Command::Toggle { program: NodeName::new("card1_monitor"), sensor: 2.into() });
//! world.run_until(Duration::from_secs(10));
//! world.execute(at_bridge(CableCommand::Mend));
//! world.run_until(Duration::from_secs(60));
//!
//! // The message was queued at board 1's broker, and the display has it now.
//! let snapshot = world.snapshot();
//! let (_, display) = snapshot.program(&NodeName::new("global_display")).ok_or("no display")?;
//! assert_eq!(display.state.counts(), (5, 1, 0), "five sensors are OK, and one is KO");
//! assert_eq!(world.verdict().counts.lost, 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # What a caller needs
//!
//! | to | use |
//! | --- | --- |
//! | read a scenario or config files | [`conf::Folder`], [`conf::mosquitto::Config`], [`conf::ConfError`], [`conf::Mistake`] |
//! | find problems in them | [`lint::check_confs`], [`lint::check_scenario`], [`lint::Finding`], [`lint::explain`], [`lint::routes()`] |
//! | make a system that can run | [`system::System`], [`run::spec::RunSpec`] |
//! | run it in simulated time | [`world::sim::World`], [`run::player::ScriptPlayer`], [`run::timeline::Timeline`], [`run::explore`] |
//! | run it with real sockets | [`world::live::start`], [`world::live::Options`], [`world::RunningWorld`] |
//! | click, cut, stop and kill | [`system::Command`], [`system::Action`], [`cable::CableCommand`] |
//! | see what happened | [`world::Snapshot`], [`trace::Entry`], [`verdict::Verdict`], [`verdict::Counts`], [`report::Report`] |
//! | use a broker without sockets | [`broker::Broker`], [`broker::Settings`], [`broker::Input`], [`broker::Output`] |
//! | work with MQTT | [`mqtt::Topic`], [`mqtt::Filter`], [`mqtt::QoS`], [`mqtt::Message`], [`mqtt::Packet`], [`mqtt::codec`] |
//!
//! The other public items are the parts of these. The rest of this page is for those who change the code, and
//! `assets/manual/contributing.md` says what must stay compatible, and how to add a step, a fault, an option, a check or a report.
//!
//! # The map
//!
//! Imports go downward only. `tests/integration/tidy.rs` checks this. The head of each folder says what it owns.
//!
//! ```text
//! compat/         what only released programs and stored files need; any module may use it
//! main.rs, cli/   the commands of the program
//! web.rs          the web page: gui/ in simulated time
//! bench/          loads against brokers, over sockets only
//! gui/  tui/      show a Snapshot, send Requests
//! report/         text, JSON, JUnit, HTML, pcapng
//! run/            what can be done with a system: scripts, trials, matrix, explorer, timeline, saved runs, lessons
//! world/          runs a system: live/ in real time, sim/ in simulated time; snapshots
//! verdict/        reads the trace: tracker/ follows sessions, protocol/ checks rules, ledger/ knows what is owed,
//!                 clients/ finds the mistakes of the user's clients, journey/ tells of one message
//! trace/          what happened, entry by entry
//! lint/           `twinboard check`: checks, findings, fixes
//! experiment/     what a failure loses, found with the cores of brokers
//! system/         hosts, nodes and their roles, names, commands
//! engine/         which broker a node runs: ours, rumqttd, mosquitto, nats-server, or a remote one;
//!                 the processes of the user's programs
//! net/  store/    sockets and disks
//! finding         what the linter has found
//! saving/         writes a folder: in place, for real machines, or without secrets for a link
//! edit/           changes a folder's files as a person would
//! folder/         the texts of a system's files, read from the disk or built in
//! copies/         copies of somebody's config files that can run on this machine
//! project/        finds the brokers, containers and hosts in somebody's folder
//! conf/           the formats: config files, scenarios, lessons
//! standby/        a broker on two machines
//! broker/  program/  cable/  balancer   the cores: no sockets, clocks or threads
//! mqtt/           topics, packets, bytes
//! text            escapes, shortens and aligns text; commands print through `cli/process/output.rs`
//! random, freeze, fsync, child_process  small tools
//! manual, sample, defect                for tests
//! ```
//!
//! What has sockets, disks or threads needs the feature `live`. The web page runs the rest.
//!
//! # The way of one click
//!
//! 1. Sensor 2 is clicked in the window of board 1. `gui` sends [`system::Command::Toggle`].
//! 2. The world gives [`program::Input::Toggle`] to the monitor program of board 1. Its window shows KO,
//!    "not sent yet", and it publishes `sensors/card1` with QoS 2, retained.
//! 3. rumqttc sends the PUBLISH through the program's cable to broker 1. The broker's core retains the
//!    message, queues it for the bridge, and returns records for its store.
//! 4. The store commits them. Only now PUBREC leaves, and the program gets
//!    [`program::Input::Acknowledged`].
//! 5. The bridge brings the message to broker 2, which commits it, too, and delivers it to the monitor of
//!    board 2. That program publishes all six states on `sensors/all`, and the bridge takes them back.
//! 6. Each cable reported every packet. The trace has them in order, the ledger checks that every
//!    acknowledged message arrived once, and the Lab window shows the verdict.
//!
//! # What has become of a message
//!
//! One type answers that for the callouts, the lessons, the map, *Packets*, the console and `trace --paths`:
//!
//! 1. `verdict/ledger/journeys.rs` builds the `Journey` of a message from the ledger. Each snapshot can do that.
//! 2. `world/follower.rs` adds what no packet shows, such as a cable that holds the message.
//! 3. `verdict/journey/text.rs` has the words for each state of a hop.
//! 4. For a click, `run/story/fate.rs` finds its message, and `way.rs` the hop that keeps it from a display.
//!
//! # A system: hosts, nodes, cables
//!
//! A [`system::System`] is a list of hosts. The nodes of a host share its power and its disk. Each node has
//! a [`system::Role`]: a broker, a program or a balancer. All nodes are started, stopped, killed and frozen by
//! the same command. Each program and each bridge dials through a cable of its own, a balancer has a cable to
//! each of its brokers, a standby one to its primary, and brokers and balancers have one at their public ports.
//! Faults are set on cables.
//!
//! # Pure cores, two worlds
//!
//! [`broker::Broker::handle`] and [`program::Program::handle`] take the time and one input, and return what
//! is to be done. Two worlds drive them. [`world::sim`] does it in simulated time, in one thread: a minute
//! takes milliseconds, and the same seed gives the same trace on every machine. A simulated world is a value
//! that can be copied, so [`run::timeline`] can go back in time and [`run::explore`] can try thousands of
//! schedules. `world::live` does it with sockets and disks. What each command does is written once, in
//! `world/commands.rs`; `world/backend.rs` lists what each world has to implement.
//!
//! # Commit, then answer
//!
//! ```text
//! inputs ---> Broker ---> packets, held back per connection ---> connection
//!                |                 ^
//!                | commit n        | commit n is done
//!                v                 |
//!              store: one transaction and one fsync for all inputs that came meanwhile
//! ```
//!
//! No acknowledgement and no first PUBLISH of QoS 1 or 2 leaves a broker before the state behind it is on
//! disk. [`broker::StoredState`] says what each record means. A full disk refuses new messages; the store
//! has a reserve, with which clients can still connect and empty their queues.
//!
//! # Where the rules of brokers are
//!
//! - While a connected subscriber has a long queue, its publishers wait: `broker/connections/flow_control.rs`.
//! - A bridge is a session of its own broker, so messages cross exactly once through cuts and kills: `broker/bridges/`.
//! - Peers share all messages without a loop: [`broker::peer`]. The nodes of a [`broker::cluster`] are peers that get
//!   only what their clients want; `net/broker/gossip.rs` finds them.
//! - A second machine can take over: [`standby`]. Worlds drive a [`standby::Replica`], as they would a broker.
//!
//! # The trace and the verdict
//!
//! ```text
//! packets at cables, events of brokers and programs, commands ---> trace ---> ladder, files, windows
//!                                                                    |
//!                      verdict: lost, doubled, out of order, looped <--- ledger: what is owed to whom
//! ```
//!
//! What no packet shows is in the trace as a fact (`trace/fact.rs`), such as the state that a broker has restored. So a saved
//! trace gives the verdict of its run. `gui/tests/judge` compares what the ledger says with what the brokers hold.
//!
//! The ledger reads packets, so it judges a broker of any kind. A message counts as promised when its
//! acknowledgement arrived. It is lost when the subscriber was connected for two seconds more ([`verdict::LOST_AFTER`]), had room for it, and did not get it. [`verdict::protocol`] checks what the
//! MQTT standard forbids.

#![warn(unreachable_pub)]

pub mod balancer;
#[cfg(feature = "live")]
pub mod bench;
pub mod broker;
pub mod cable;
#[cfg(feature = "live")]
pub mod cli;
mod compat;
pub mod conf;
#[doc(hidden)]
pub mod defect;
#[cfg(feature = "live")]
pub mod engine;
mod experiment;
mod files;
mod finding;
pub mod gui;
pub mod lint;
pub mod mqtt;
#[cfg(feature = "live")]
pub mod net;
mod os;
pub mod program;
#[doc(hidden)]
pub mod random;
pub mod report;
pub mod run;
pub mod standby;
#[cfg(feature = "live")]
pub mod store;
pub mod system;
#[cfg(test)]
mod testing;
mod text;
pub mod trace;
#[cfg(feature = "live")]
pub mod tui;
pub mod verdict;
pub mod world;

/// False in the build of `cargo run`, which is too slow for high rates, long searches and comparisons of speed.
const IS_OPTIMIZED: bool = !cfg!(debug_assertions);

/// What such a build says where its speed matters.
const SLOW_BUILD: &str =
    "This build is not optimized: `cargo run --release` is several times faster.";
