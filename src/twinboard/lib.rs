//! Twinboard: a desktop lab for MQTT systems of more than one broker.
//!
//! One program starts real brokers, joins them by bridges, opens the windows of simulated boards, lets a
//! person click sensors and break things, and says what was lost, duplicated or restored.
//!
//! This crate is also a library. Without its default feature `live`, it needs no sockets, disks or threads.
//!
//! ```toml
//! [dependencies]
//! twinboard = { path = "../twinboard" } # a clone of the repository
//! ```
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
//! # What may change
//!
//! The names in this table keep their paths, and the example keeps working. Their types may gain fields and variants, and lose what
//! Twinboard itself does not use. The other items here are only what their signatures need. The crates `twinboard-messaging`,
//! `twinboard-configuration` and `twinboard-execution` are internal, and can change in any version.
//!
//! For those who change the code, `assets/manual/architecture.md` in the repository has a map.

#![warn(unreachable_pub)]

#[cfg(feature = "live")]
mod bench;
#[cfg(feature = "live")]
mod cli;
#[cfg_attr(
    not(feature = "live"),
    expect(dead_code, unused_imports, reason = "only the commands open windows on a desktop")
)]
mod gui;
#[cfg(test)]
#[path = "../../tests/testing/mod.rs"]
mod testing;
#[cfg(feature = "live")]
mod tui;

/// What `main.rs` and `web.rs` need.
#[doc(hidden)]
pub mod executables {
    #[cfg(feature = "live")]
    pub use crate::cli::run;
    pub use crate::gui::{Browser, Files, Page};
}

/// An MQTT broker without sockets: it takes inputs, and returns outputs.
pub mod broker {
    pub use twinboard_messaging::broker::{
        Address, BridgeCommand, BridgeNumber, BridgeSettings, Broker, Commit, ConnId, Event, Input,
        Limits, Output, Settings, Status, StoredState,
    };
}

/// The faults of the connection between a client and its broker.
pub mod cable {
    pub use twinboard_messaging::cable::{CableCommand, Direction, Fault};
}

/// Reads scenarios and config files.
pub mod conf {
    pub use twinboard_configuration::conf::scenario::{Expectation, Step, StepAction};
    pub use twinboard_configuration::conf::{ConfError, Mistake, MistakeKind};
    pub use twinboard_configuration::files::folder::{CheckedScenario, Folder};

    /// Config files in mosquitto's format.
    pub mod mosquitto {
        pub use twinboard_configuration::conf::mosquitto::Config;
    }
}

/// Finds problems in scenarios and config files, as `twinboard check` does.
pub mod lint {
    pub use twinboard_configuration::lint::{
        Check, Finding, Route, Severity, System, check_confs, check_scenario, explain, routes,
    };
}

/// Topics, messages and packets of MQTT 3.1, 3.1.1 and 5.
pub mod mqtt {
    pub use twinboard_messaging::mqtt::{
        ClientId, Filter, Message, Packet, PacketId, QoS, Topic, codec, packet,
    };
}

/// The result of a run, for people and for programs.
pub mod report {
    pub use twinboard_execution::report::{Report, VerdictReport};
}

/// Plays scripts and random schedules.
pub mod run {
    pub use twinboard_execution::run::explore;

    /// Plays a script in a live or a simulated world.
    pub mod player {
        pub use twinboard_execution::run::player::{Outcome, ScriptPlayer, ScriptTarget};
    }

    /// All that is needed to repeat a simulated run.
    pub mod spec {
        pub use twinboard_execution::run::spec::{RunSpec, RunSpecError};
    }

    /// A simulated run that can go back in time.
    pub mod timeline {
        pub use twinboard_execution::run::timeline::Timeline;
    }
}

/// A system of boards, brokers and programs, and the commands that act on it.
pub mod system {
    pub use twinboard_configuration::system::{
        Action, BridgeName, CableName, Command, DiskFault, HostName, NodeName, System,
    };
}

/// The record of all that happens in a world.
pub mod trace {
    pub use twinboard_execution::trace::{Entry, Event};
}

/// Says whether the promises of MQTT were kept.
pub mod verdict {
    pub use twinboard_execution::verdict::{Breach, Counts, Note, Ruling, Verdict};
}

/// Runs a system.
pub mod world {
    #[cfg(feature = "live")]
    pub use twinboard_execution::world::RunningWorld;
    pub use twinboard_execution::world::Snapshot;
    pub use twinboard_execution::world::request::Request;

    /// In real time, with sockets and disks.
    #[cfg(feature = "live")]
    pub mod live {
        pub use twinboard_execution::world::live::data::Data;
        pub use twinboard_execution::world::live::{Options, PortChoice, start};
    }

    /// In simulated time.
    pub mod sim {
        pub use twinboard_execution::world::sim::World;
    }
}

/// False in the build of `cargo run`, which is too slow for high rates, long searches and comparisons of speed.
const IS_OPTIMIZED: bool = !cfg!(debug_assertions);

/// What such a build says where its speed matters.
const SLOW_BUILD: &str =
    "This build is not optimized: `cargo run --release` is several times faster.";
