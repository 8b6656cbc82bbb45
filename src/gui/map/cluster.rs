//! The number of nodes of a cluster, and buttons to change it.

use egui::Ui;
use lucide_icons::Icon;

use crate::gui::widgets::button::Button;
use crate::gui::widgets::outbox::Outbox;
use crate::gui::widgets::theme;
use crate::gui::widgets::tokens::space;
use crate::system::{Action, Command, Host, NodeName};
use crate::world::Snapshot;
use crate::world::snapshot::HostView;

/// The height of the row with the buttons; zero if the system has no spare boards.
pub(super) fn height(ui: &Ui, snapshot: &Snapshot) -> f32 {
    let has_spares = snapshot.system.hosts.iter().any(|host| host.spare);
    if has_spares { theme::sizes(ui).control + space::S } else { 0.0 }
}

pub(super) fn show(ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) {
    if height(ui, snapshot) > 0.0 {
        ui.spacing_mut().item_spacing.y = 0.0;
        ui.add_space(space::S);
        ui.horizontal(|ui| buttons(ui, snapshot, outbox));
    }
}

fn buttons(ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) {
    let is_node = |host: &&HostView| {
        let known = snapshot.system.hosts.iter().find(|known| known.name == host.name);
        known.and_then(Host::broker).is_some_and(|broker| broker.settings.cluster.is_some())
    };
    let runs = |host: &HostView| host.broker().is_some_and(|broker| broker.run.is_alive());
    let (running, stopped): (Vec<_>, Vec<_>) =
        snapshot.hosts.iter().filter(is_node).partition(|host| runs(host));
    let on_broker =
        |host: &HostView, action| Command::Node { node: NodeName::new(host.name.as_str()), action };
    ui.add_space(space::L);
    ui.label("Nodes");
    let last = running.last().filter(|_| running.len() > 1).copied();
    if let Some(host) = button(ui, (Icon::Minus, "Stop", "The others go on."), last) {
        // First cleanly, so that it can tell the others.
        outbox.send(on_broker(host, Action::Stop));
        outbox.send(Command::Power { board: host.name.clone(), on: false });
    }
    ui.label(running.len().to_string());
    let next = stopped.first().copied();
    if let Some(host) = button(ui, (Icon::Plus, "Start", "It joins the others."), next) {
        outbox.send(if host.power {
            on_broker(host, Action::Start)
        } else {
            Command::Power { board: host.name.clone(), on: true }
        });
    }
}

/// A button that does something with a host. Returns the host after a click.
fn button<'a>(
    ui: &mut Ui,
    (icon, action, effect): (Icon, &str, &str),
    host: Option<&'a HostView>,
) -> Option<&'a HostView> {
    let name = format!("{action} {}", host.map_or("a node", |host| &host.title));
    let button = Button::new(name).icon(icon).with_text(false).hint(effect);
    let is_clicked = button.enabled(host.is_some()).clicked(ui);
    host.filter(|_| is_clicked)
}
