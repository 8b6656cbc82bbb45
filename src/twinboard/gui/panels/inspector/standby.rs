//! What the inspector shows of a primary and its [`standby`](twinboard_messaging::standby). The same section
//! appears for either machine, and for the cable between them.

use std::time::Duration;

use egui::Ui;
use twinboard_configuration::system::CableName;
use twinboard_execution::world::snapshot::HostView;

use crate::gui::context::view::ViewContext;
use crate::gui::parts::standby::Replication;
use crate::gui::parts::{self, standby};
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::controls;

/// Shows the section if the host's broker is a primary or a standby.
pub(super) fn show(ui: &mut Ui, cx: &ViewContext, host: &HostView) {
    let Some(broker) = parts::broker(&cx.system, &host.name) else { return };
    let Some(options) = &broker.settings.standby else { return };
    let cable = &options.cable;
    if let Some(replication) = Replication::of(cx, &CableName::new(cable)) {
        show_link(ui, cx, cable, replication);
    }
}

/// Shows the roles of the two brokers on this cable, and whether the standby is in sync.
pub(super) fn show_link(ui: &mut Ui, cx: &ViewContext, cable: &str, replication: Replication) {
    super::subheading(ui, "Primary and standby");
    let mut takeover_after_s = None;
    for host in &cx.hosts {
        if let Some(broker) = parts::broker(&cx.system, &host.name)
            && let Some(options) = &broker.settings.standby
            && options.cable == cable
            && let Some((texts, level)) = standby::role(cx, host)
        {
            super::row(ui, &host.title, (texts.last().map_or("", |text| text), level));
            takeover_after_s = Some(options.takeover_after_s);
        }
    }
    let level = if replication == Replication::InSync { Level::Good } else { Level::Bad };
    super::row(ui, "Replication", (replication.texts()[1], level));
    if let Some(at) = cx.lab.history.last_alive_check(cable) {
        controls::remark(ui, format!("The last alive check was answered at {}.", cx.clock.hms(at)));
        if replication == Replication::InSync && cx.clock.is_real_time() {
            ui.ctx().request_repaint_after(Duration::from_secs(1));
        }
    }
    if let Some(takeover_after_s) = takeover_after_s {
        controls::remark(
            ui,
            format!(
                "While the link works, the standby gets a copy of each change before a client gets its acknowledgement. It takes over when the primary has been silent for {takeover_after_s} s."
            ),
        );
    }
}
