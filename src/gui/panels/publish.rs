//! A form that publishes a message over the connection of a program. It sends a command and knows no
//! broker.

use egui::Ui;
use lucide_icons::Icon;

use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::outbox::Outbox;
use crate::gui::widgets::{controls, theme};
use crate::mqtt::{Message, QoS, Topic};
use crate::program::ConnectionState;
use crate::system::Command;
use crate::world::snapshot::{ProgramView, RunState};

/// What the user has entered.
#[derive(Debug, Clone)]
struct Draft {
    topic: String,
    payload: String,
    qos: QoS,
    retain: bool,
}

/// Shows the form of a program.
pub(crate) fn show(ui: &mut Ui, program: &ProgramView, name: &str, outbox: &Outbox) {
    let id = ui.scope_id().with(("publish", &program.name));
    let mut draft = ui.data(|data| data.get_temp::<Draft>(id)).unwrap_or_else(|| Draft {
        topic: String::new(),
        payload: String::new(),
        qos: QoS::ExactlyOnce,
        retain: false,
    });
    ui.label(theme::bold("Publish a message"))
        .on_hover_text(format!("It is sent over the connection of {name}"));
    ui.horizontal(|ui| {
        let width = (ui.available_width() / 2.0 - 8.0).clamp(60.0, 240.0);
        for (text, hint, name) in [
            (&mut draft.topic, "Topic", "Topic to publish on"),
            (&mut draft.payload, "Payload", "Payload to publish"),
        ] {
            controls::field(ui, text, width, hint, name);
        }
    });
    ui.horizontal_wrapped(|ui| {
        let all = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];
        button::choices(ui, &mut draft.qos, all.map(|qos| (qos, qos.to_string())));
        ui.checkbox(&mut draft.retain, "Retain")
            .on_hover_text("The broker keeps the message for later subscribers");
        let topic = Topic::parse(draft.topic.trim());
        let is_online = program.run == RunState::Running
            && matches!(program.state.connection, ConnectionState::Online { .. });
        let problem = match &topic {
            _ if !is_online => Some(format!("{name} is not connected")),
            _ if draft.topic.trim().is_empty() => Some("Enter a topic first".to_owned()),
            Err(error) => Some(format!("Not a valid topic: {error}")),
            Ok(_) => None,
        };
        let button = Button::new("Publish").icon(Icon::Send).enabled(problem.is_none()).show(ui);
        if let Some(problem) = problem {
            ui.end_row();
            ui.weak(problem);
        }
        if let Ok(topic) = topic
            && button.clicked()
        {
            let message = Message::new(topic, draft.payload.clone(), draft.qos, draft.retain);
            outbox.send(Command::Message { program: program.name.clone(), message });
        }
    });
    ui.data_mut(|data| data.insert_temp(id, draft));
}
