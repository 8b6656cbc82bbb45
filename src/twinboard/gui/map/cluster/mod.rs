//! Shows the number of a cluster's running nodes beside the map, between two buttons. Plus starts a
//! further node, preferably on a spare board, and minus stops the last one.

pub(super) mod network;

use egui::{Rect, Ui, Vec2, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::HostView;

use crate::gui::context::outbox::Outbox;
use crate::gui::parts::cluster;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, space};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// The room that the buttons take at the left of a map of this width, or above a narrow one. They take none if the system has
/// no spare boards.
pub(super) fn room(ui: &Ui, snapshot: &Snapshot, width: f32) -> Vec2 {
    let control = theme::sizes(ui).control;
    match snapshot.system.hosts.iter().any(|host| host.spare) {
        false => Vec2::ZERO,
        true if width < NARROW => vec2(0.0, control + space::S),
        true => vec2(control + space::XL, 0.0),
    }
}

/// Shows the buttons in a column at the left of the map, or in a row above a narrow map.
pub(super) fn show(ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) {
    let all = ui.max_rect();
    let room = room(ui, snapshot, ui.available_width());
    if room.y > 0.0 {
        ui.spacing_mut().item_spacing.y = 0.0;
        ui.add_space(space::S);
        ui.horizontal(|ui| {
            ui.add_space(space::L);
            buttons(ui, snapshot, outbox);
        });
    } else if room.x > 0.0 {
        let column =
            Rect::from_min_size(all.min + Vec2::splat(space::M), vec2(room.x, all.height()));
        controls::show_in(ui, "nodes", column, |ui| {
            ui.vertical_centered(|ui| buttons(ui, snapshot, outbox))
        });
    }
}

fn buttons(ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) {
    let is_node = |host: &&HostView| cluster::is_node(&snapshot.system, &host.name);
    let runs = |host: &HostView| host.broker().is_some_and(|broker| broker.run.is_alive());
    let (running, stopped): (Vec<_>, Vec<_>) =
        snapshot.hosts.iter().filter(is_node).partition(|host| runs(host));
    let on_broker =
        |host: &HostView, action| Command::Node { node: NodeName::new(host.name.as_str()), action };
    ui.label("Nodes");
    let last = if running.len() > 1 { running.last().copied() } else { None };
    if let Some(host) = button(ui, Icon::Minus, "Stop", "The others go on.", last) {
        // The broker stops cleanly before the power goes, so that it can tell the other nodes.
        outbox.send(on_broker(host, Action::Stop));
        outbox.send(Command::Power { board: host.name.clone(), on: false });
    }
    ui.label(running.len().to_string());
    // A broker that was stopped by hand is on the map, with a button of its own.
    let next = stopped.iter().min_by_key(|host| host.power).copied();
    if let Some(host) = button(ui, Icon::Plus, "Start", "It joins the others.", next) {
        outbox.send(if host.power {
            on_broker(host, Action::Start)
        } else {
            Command::Power { board: host.name.clone(), on: true }
        });
    }
}

/// Shows a button that acts on `host`, and is disabled without one. Returns the host after a click.
fn button<'a>(
    ui: &mut Ui,
    icon: Icon,
    action: &str,
    effect: &str,
    host: Option<&'a HostView>,
) -> Option<&'a HostView> {
    let name = format!("{action} {}", host.map_or("a node", |host| &host.title));
    let button = Button::new(name).icon(icon).with_text(false).hint(effect);
    let is_clicked = button.enabled(host.is_some()).clicked(ui);
    if is_clicked { host } else { None }
}
