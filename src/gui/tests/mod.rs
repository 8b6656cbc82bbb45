//! Tests of whole windows. They need no display: see [`TestApp`].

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
