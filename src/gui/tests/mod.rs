//! Tests of whole windows: the Lab (the main window), and the windows of the programs.
//!
//! They need no display. [`TestApp`] finds widgets by their accessible names, and uses them with
//! pointer and keyboard. This file has the imports that the test files share.

mod controls;
mod devices;
mod journeys;
mod judge;
mod layout;
mod layout_faults;
mod map;
mod notices;
mod opening;
mod own_clients;
mod programs;
mod remote;
mod stillness;
mod systems;
mod teacher;
mod time;
mod truth;
mod words;

use std::sync::Arc;
use std::time::Duration;

use egui::{Key, vec2};

use super::app::test_app::{DESKTOP, LAPTOP, PHONE, TestApp};
use super::fixtures::{self, SimLab, bridge_mut, broker_mut, program_mut};
use crate::cable::CableCommand;
use crate::files::folder::Folder;
use crate::system::{Action, CableName, Command, HostName, NodeName};
use crate::world::Snapshot;

fn program(name: &str) -> NodeName {
    NodeName::new(name)
}
