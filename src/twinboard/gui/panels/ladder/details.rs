//! Shows the details of the row that is selected in the *Packets* tab: the fields of its packet,
//! buttons for the other packets of its handshake, and the journey of its message.

use egui::text::LayoutJob;
use egui::{Id, Label, RichText, ScrollArea, TextFormat, Ui};
use lucide_icons::Icon;
use twinboard_configuration::system::System;
use twinboard_execution::trace::{Entry, Event, fault_text};
use twinboard_execution::verdict::journey::{self, Journey};
use twinboard_execution::world::reading::handshake::Handshake;
use twinboard_messaging::text::visible;

use super::fields;
use super::message::MessagePackets;
use super::wording::row_text;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;

const WILL: &str = "This is a will message: the broker published it for a client whose \
                    connection had ended without DISCONNECT.";

pub(super) fn close_id() -> Id {
    Id::unique("close the packet's details")
}

/// Shows the whole packet or event. Returns the entry that is selected then; none if the user closes it.
pub(super) fn show(
    ui: &mut Ui,
    cx: &ViewContext,
    entry: &Entry,
    message: Option<&MessagePackets>,
    handshake: Option<&Handshake>,
) -> Option<u64> {
    let system = &*cx.system;
    let mut selected = Some(entry.number);
    ui.horizontal_wrapped(|ui| {
        ui.spacing_mut().item_spacing.x = 4.0;
        let close = Button::quiet("Close").icon(Icon::X).of("details");
        let (_, place) = ui.allocate_space(close.size(ui));
        if close.show_at(ui, close_id(), place).clicked() {
            selected = None;
        }
        let Some(handshake) = handshake else { return };
        let before = handshake.entries().take_while(|number| *number < entry.number).last();
        let after = handshake.entries().find(|number| *number > entry.number);
        for (icon, text, number) in [
            (Icon::ChevronUp, "Earlier packet of the handshake", before),
            (Icon::ChevronDown, "Later packet of the handshake", after),
        ] {
            if Button::symbol(icon, text).enabled(number.is_some()).clicked(ui) {
                selected = number;
            }
        }
    });
    let area =
        ScrollArea::vertical().id_salt(("details", entry.number)).auto_shrink([false, false]);
    area.min_scrolled_height(0.0).show(ui, |ui| {
        ui.spacing_mut().item_spacing.y = 2.0;
        ui.add(Label::new(theme::bold(heading(system, &entry.event))).wrap());
        let mut more = format!("{}, entry {}", cx.clock.hms_milli(entry.at), entry.number);
        let journey = message.and_then(|message| message.journey.as_ref());
        if journey.is_some_and(Journey::is_will) {
            ui.add(Label::new(WILL).wrap());
        }
        if let Event::Packet(event) = &entry.event {
            for field in fields::of(event) {
                show_field(ui, field);
            }
            let ms = entry.at.saturating_sub(event.received_at).as_secs_f64() * 1_000.0;
            let cable = names::part(system, event.connection.cable.as_str());
            let size = event.bytes.len();
            more = format!("{more}, {size} bytes, {ms:.1} ms in the cable of {cable}");
        }
        if let Some(journey) = journey {
            let summary = journey::text::summary(journey, system).join("\n");
            more =
                format!("Way: {}\n{summary}\n{more}", journey::text::route(&journey.hops, system));
        }
        ui.add(Label::new(RichText::new(more).small().weak()).wrap());
    });
    selected
}

fn show_field(ui: &mut Ui, (name, value, meaning): fields::Field) {
    let palette = theme::palette(ui);
    let mut job = LayoutJob::default();
    for (text, colour) in [
        (format!("{name}: "), palette.text),
        (value, palette.accent),
        (format!("  {meaning}"), palette.weak),
    ] {
        job.append(&text, 0.0, TextFormat::simple(theme::sizes(ui).font(), colour));
    }
    ui.add(Label::new(job).wrap());
}

/// The heading of the details. It has only what the fields of a packet do not say.
pub(super) fn heading(system: &System, event: &Event) -> String {
    match event {
        Event::Packet(packet) if packet.packet().is_some() => {
            let [from, to] =
                [packet.sender(), packet.receiver()].map(|end| names::endpoint(system, end));
            let remark = fault_text::effect_on(packet);
            visible(format!(
                "From {from} to {to}{}{remark}",
                if remark.is_empty() { "" } else { ", " }
            ))
        }
        _ => row_text(system, event),
    }
}
