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
//! The other public items are the parts of these. Hidden items serve Twinboard's own crates, and can change in any version.
//! For those who change the code, `assets/manual/architecture.md` in the repository has a map.

#![warn(unreachable_pub)]

#[cfg(feature = "live")]
pub mod bench;
#[cfg(feature = "live")]
pub mod cli;
mod compat;
pub mod gui;
#[cfg(test)]
#[path = "../../tests/testing/mod.rs"]
mod testing;
#[cfg(feature = "live")]
pub mod tui;

// The released modules of the lower crates. This crate's own code imports them from there.
#[doc(inline)]
pub use twinboard_configuration::{conf, lint, system};
#[cfg(feature = "live")]
#[doc(inline)]
pub use twinboard_execution::engine;
#[doc(inline)]
pub use twinboard_execution::{report, run, trace, verdict, world};
#[doc(inline)]
pub use twinboard_messaging::{balancer, broker, cable, mqtt, program, standby};
#[doc(hidden)]
pub use twinboard_messaging::{defect, random};
#[cfg(feature = "live")]
#[doc(inline)]
pub use twinboard_messaging::{net, store};

/// False in the build of `cargo run`, which is too slow for high rates, long searches and comparisons of speed.
const IS_OPTIMIZED: bool = !cfg!(debug_assertions);

/// What such a build says where its speed matters.
const SLOW_BUILD: &str =
    "This build is not optimized: `cargo run --release` is several times faster.";
