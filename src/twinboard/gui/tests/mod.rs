//! Tests of whole windows, which [`TestApp`] runs without a display. This file has the imports that
//! the test files share.
//!
//! Most tests use the system `dual-board`. On Board 1, Card 1 monitor publishes sensors 1 to 3 on
//! `sensors/card1`. On Board 2, Card 2 monitor adds sensors 4 to 6, and publishes all six on
//! `sensors/all`, for Global display. The bridge `bridge_to_broker1` joins their brokers.

mod account;
mod agreement;
mod controls;
mod demo;
mod devices;
mod diagram;
mod enlarged;
mod experiments;
mod journeys;
mod judge;
mod layout;
mod layout_faults;
mod low_lab;
mod map;
mod notices;
mod opening;
pub(super) mod own_clients;
mod own_knowledge;
mod programs;
mod remote;
mod sensor_names;
mod slow_motion;
mod slow_motion_engines;
mod stillness;
mod switch_table;
mod switches;
mod systems;
mod table;
mod teacher;
mod tiles;
mod time;
mod truth;
mod why;
mod why_engines;
mod words;

use std::sync::Arc;
use std::time::Duration;

use egui::{Key, vec2};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, Command, HostName, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::cable::CableCommand;

use super::app::test_app::{DESKTOP, LAPTOP, PHONE, TestApp};
use super::fixtures::{self, SimLab, bridge_mut, broker_mut, program_mut};

fn program(name: &str) -> NodeName {
    NodeName::new(name)
}
