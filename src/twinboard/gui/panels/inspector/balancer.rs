//! What the inspector shows of a load balancer: its port, the rank and the health of each broker
//! behind it, and the clients at each broker.

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::system::Role;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{BalancerView, HostView};
use twinboard_messaging::text::{joined, visible};

use crate::gui::context::outbox::Outbox;
use crate::gui::parts::balancer::{self, Behind};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

#[cfg_attr(not(feature = "live"), expect(unused_variables))]
pub(super) fn show(
    ui: &mut Ui,
    snapshot: &Snapshot,
    board: &HostView,
    view: &BalancerView,
    outbox: &Outbox,
) {
    controls::part_state(ui, board.power, &view.run);
    controls::remark(ui, format!("Port {} on 127.0.0.1", view.port));
    #[cfg(feature = "live")]
    if let Some(http) = view.http
        && snapshot.run_status.is_none()
        && Button::new("Status page")
            .icon(Icon::ExternalLink)
            .hint(format!("Port {http}"))
            .clicked(ui)
        && let Err(error) = open::that_detached(format!("http://127.0.0.1:{http}/status"))
    {
        let why = format!("no browser starts for http://127.0.0.1:{http}/status: {error}");
        outbox.request(crate::gui::context::outbox::AppRequest::Failed(why));
    }
    super::subheading(ui, "Brokers behind it");
    for broker in balancer::brokers(snapshot, view) {
        show_broker(ui, &broker);
    }
    if let Some(Role::Balancer(settings)) = snapshot.system.find(&view.name).map(|node| &node.role)
    {
        let choice = if settings.round_robin {
            "the healthy brokers in turn"
        } else {
            "the first healthy broker"
        };
        let every = settings.check_every.as_secs_f32();
        controls::remark(
            ui,
            format!(
                "It checks each broker every {every} s. New clients go to {choice}, and stay there until their connection ends."
            ),
        );
    }
}

/// Shows one broker behind a balancer. The view of the cable to that broker has this row, too.
pub(super) fn show_broker(ui: &mut Ui, broker: &Behind) {
    super::row(ui, &format!("{}, {}", broker.title, broker.rank_text()), broker.health.words());
    if !broker.clients.is_empty() {
        controls::remark(ui, visible(format!("Clients: {}", joined(&broker.clients, "and"))));
    }
}
