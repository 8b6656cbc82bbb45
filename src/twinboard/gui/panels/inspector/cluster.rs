//! What the inspector shows of a broker in a cluster: the other members that it knows, and their
//! subscriptions. The user can type a topic to see where it would go, and cut the link to each
//! member.

use egui::{Label, Ui};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::HostView;
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::text::{joined, visible};

use crate::gui::boards::keys::cut_or_mend;
use crate::gui::context::outbox::Outbox;
use crate::gui::parts::cluster::{self, Member};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, dialog};

/// Shows the members and the field for a topic, if the host's broker is a running cluster node.
pub(super) fn show(ui: &mut Ui, snapshot: &Snapshot, host: &HostView, outbox: &Outbox) {
    let runs = host.broker().is_some_and(|broker| broker.run.is_alive());
    if !runs || !cluster::is_node(&snapshot.system, &host.name) {
        return;
    }
    let members = cluster::members(snapshot, host);

    if members.is_empty() {
        controls::remark(ui, "It knows no other node.");
        return;
    }
    for member in &members {
        let filters: Vec<_> = member.filters.iter().map(visible).collect();
        let wants = if filters.is_empty() {
            "has no subscribers".to_owned()
        } else {
            format!("wants {}", filters.join(", "))
        };
        ui.horizontal(|ui| {
            let (link, is_cut) = &member.link;
            let button = if *is_cut { Button::primary("Mend") } else { Button::new("Cut") };
            if button.of(&format!("the link to {}", member.title)).min_width(60.0).clicked(ui) {
                cut_or_mend(snapshot, link, outbox);
            }
            let (state, level) = member.state();
            controls::status(ui, level, &format!("{} is {state}, and {wants}", member.title));
        });
    }
    super::subheading(ui, "Where a message goes from here");
    let id = egui::Id::unique("topic in a cluster");
    let last = || cluster::last_forwarding(snapshot).map(|forwarding| forwarding.topic.to_string());
    let typed = ui.data(|data| data.get_temp::<String>(id));
    let mut text = typed.or_else(last).unwrap_or_default();
    if controls::field(ui, &mut text, f32::INFINITY, "A topic", "Topic of a message").changed() {
        ui.data_mut(|data| data.insert_temp(id, text.clone()));
    }
    match Topic::parse(&text) {
        _ if text.is_empty() => {}
        Ok(topic) => drop(ui.add(Label::new(visible(destinations(&members, &topic))).wrap())),
        Err(error) => dialog::error(ui, &format!("Not a valid topic: {error}")),
    }
}

/// Which members get a message on this topic, and why.
fn destinations(members: &[Member], topic: &Topic) -> String {
    let wanted = members.iter().filter_map(|member| {
        let when = if member.is_up { "" } else { " when it is back" };
        Some(format!("To {}{when}, which wants {}. ", member.title, member.wants(topic)?))
    });
    let others: Vec<_> = members
        .iter()
        .filter(|member| member.wants(topic).is_none())
        .map(|member| &member.title)
        .collect();
    let mut text: String = wanted.collect();
    if !others.is_empty() {
        text += &format!(
            "Not to {}: no subscriber there. A retained message goes to all nodes.",
            joined(others, "or")
        );
    }
    text.trim_end().to_owned()
}
