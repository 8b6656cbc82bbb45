//! Shows what a restart would have lost without each [`Support`], in one row for each. A job
//! simulates that and puts it into words, so a frame only paints them. If no single feature matters,
//! a sentence names those that matter together.

use std::collections::BTreeSet;
use std::sync::Arc;

use egui::{Color32, Label, Rect, Stroke, Ui, Vec2, vec2};
use twinboard_configuration::system::System;
use twinboard_execution::run::restore_causes::{Restart, Support};
use twinboard_execution::run::restore_losses::{
    self, Conclusion, Replacement, UnrestoredState, Variant,
};
use twinboard_execution::trace::Entry;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::lost_states::lost_states;
use twinboard_messaging::program::sensor::list;
use twinboard_messaging::text::{capitalized, counted, joined};

use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, radius, space};
use crate::gui::texts::account_text;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::{event_text, names, restore_text};
use crate::gui::widgets::job::{self, Job};
use crate::gui::widgets::{controls, dialog};

/// More lost sensors than these are counted, not named.
const MAX_SENSORS: usize = 3;
/// The widths of the first two columns, in font sizes.
const CHANGE_WIDTH: f32 = 14.0;
const RESULT_WIDTH: f32 = 10.5;

#[derive(Debug)]
pub(super) struct Table {
    heading: String,
    job: Option<Job<Result<Content, String>>>,
    content: Option<Result<Content, String>>,
}

#[derive(Debug)]
struct Content {
    rows: Vec<Row>,
    conclusion: Option<String>,
}

#[derive(Debug)]
struct Row {
    change: String,
    result: String,
    level: Level,
    reason: String,
}

impl Table {
    /// The table about the restart that has ended with `start`. If that is not a command, it is
    /// about a power failure of all boards.
    pub(super) fn new(snapshot: &Snapshot, start: Option<&Entry>) -> Self {
        let command = start.filter(|start| start.event.is_command());
        let subject =
            if command.is_some() { "The same restart" } else { "A power failure of all boards" };
        let restart = Restart::of(snapshot, command.map_or(0, |command| command.number));
        let has_losses = !lost_states(snapshot).is_empty()
            || (restart.changes_a_sensor_twice()
                && snapshot.lab.account.count(Outcome::Missed) > 0);
        let has_journal = snapshot.system.brokers().any(|(.., broker)| broker.has_journal());
        let stand_in = if has_journal { " on Twinboard's own broker" } else { "" };
        Self {
            heading: format!("{subject}, simulated{stand_in} with one feature less"),
            job: Some(Job::new(simulate(restart, Arc::clone(&snapshot.system), has_losses))),
            content: None,
        }
    }

    pub(super) fn show(&mut self, ui: &mut Ui) {
        if let Some(content) = job::take_result(&mut self.job, ui.ctx()) {
            self.content = Some(content);
        }
        // With A+, the screen has no height to spare.
        let padding = if theme::is_enlarged(ui.ctx()) { 2.0 } else { radius::S };
        ui.add_space(padding);
        ui.add(Label::new(theme::bold(&self.heading)).wrap());
        let content = match &self.content {
            Some(Ok(content)) => content,
            Some(Err(why)) => return dialog::error(ui, why),
            None => return job::show_progress(ui, "Simulating this restart…"),
        };
        ui.scope(|ui| {
            ui.spacing_mut().item_spacing.y = 0.0;
            for row in &content.rows {
                row.show(ui, padding);
            }
        });
        if let Some(conclusion) = &content.conclusion {
            ui.add(Label::new(theme::bold(conclusion)).wrap());
        }
    }
}

/// `has_losses` says that the real restart has lost a state, or missed a change.
async fn simulate(
    restart: Restart,
    system: Arc<System>,
    has_losses: bool,
) -> Result<Content, String> {
    let (variants, conclusion) = restore_losses::examine(&restart).await?;
    let has_losses = has_losses || matches!(conclusion, Conclusion::LosesAlready(_));
    let rows = variants.iter().map(|variant| Row::new(&system, variant, has_losses)).collect();
    Ok(Content { rows, conclusion: conclusion_text(&conclusion) })
}

impl Row {
    fn new(system: &System, variant: &Variant, has_losses: bool) -> Self {
        let change = match variant.without {
            Support::Qos2 => "With QoS 0".to_owned(),
            support => format!("Without {}", name(support)),
        };
        if let Some(first) = variant.lost.first() {
            let result = format!("{} lost", sensors(&variant.lost));
            return Self {
                change,
                result,
                level: Level::Bad,
                reason: loss_text(system, first, &variant.lost),
            };
        }
        if let Some(account) = &variant.with_misses {
            let missed = account_text::sentences(system, account, &[Outcome::Missed], 1);
            let reason = format!("The last states arrive. {}", missed.unwrap_or_default());
            return Self {
                change,
                result: "changes missed".to_owned(),
                level: Level::Warn,
                reason,
            };
        }
        let result = if has_losses { "nothing more lost" } else { "nothing lost" };
        let reason = match restore_text::sources(system, variant.other_sources.iter()) {
            Some(sources) => format!("{}.", capitalized(&sources)),
            None => "The sources are the same.".to_owned(),
        };
        Self { change, result: result.to_owned(), level: Level::Good, reason }
    }

    /// Shows the three cells side by side. On a phone, the reason is below the other two.
    fn show(&self, ui: &mut Ui, padding: f32) {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        let width = ui.available_width();
        let result_left = sizes.text * CHANGE_WIDTH;
        let cell = |text: &str, font, width| {
            ui.painter().layout(text.to_owned(), font, Color32::PLACEHOLDER, width)
        };
        let change = cell(&self.change, sizes.font(), result_left);
        let result = cell(&self.result, sizes.small_font(), sizes.text * RESULT_WIDTH - space::L);
        let first_height = change.size().y.max(result.size().y);
        let reason_at = if ui.ctx().content_rect().width() < NARROW {
            vec2(0.0, first_height + 2.0)
        } else {
            vec2(result_left + sizes.text * RESULT_WIDTH, 0.0)
        };
        let reason = cell(&self.reason, sizes.font(), width - reason_at.x);
        let height = first_height.max(reason_at.y + reason.size().y) + 2.0 * padding;
        let (id, rect) = ui.allocate_space(vec2(width, height));
        let label = format!("{}: {}. {}", self.change, self.result, self.reason);
        controls::name_painted(ui, id, rect, &label);

        let painter = ui.painter();
        painter.hline(rect.x_range(), rect.top(), Stroke::new(1.0, palette.edge));
        let corner = rect.min + Vec2::DOWN * padding;
        painter.galley(corner, change, palette.text);
        painter.galley(corner + reason_at, reason, palette.weak);
        let (fill, colour) = event_text::tint(palette, self.level);
        let margin = vec2(radius::S, 1.0);
        let badge =
            Rect::from_min_size(corner + vec2(result_left, 0.0), result.size() + 2.0 * margin);
        painter.rect_filled(badge, radius::S, fill);
        painter.galley(badge.min + margin, result, colour);
    }
}

fn name(support: Support) -> &'static str {
    match support {
        Support::Retain => "retained messages",
        Support::Session => "persistent sessions",
        Support::Qos2 => "QoS 2",
        Support::Disk => "the brokers' disks",
    }
}

/// "sensors 4, 5, 6", or "6 states".
fn sensors(lost: &[UnrestoredState]) -> String {
    let sensors: BTreeSet<_> = lost.iter().map(|state| &state.sensor).collect();
    if sensors.len() > MAX_SENSORS { counted(sensors.len(), "state") } else { list(sensors) }
}

/// What the programs show in place of the lost states. It tells only the kind of the `first` loss,
/// from which the others usually follow.
fn loss_text(system: &System, first: &UnrestoredState, all: &[UnrestoredState]) -> String {
    let alike = all.iter().filter(|state| state.replacement == first.replacement);
    let programs: BTreeSet<_> = alike.map(|state| &state.program).collect();
    let subject = match programs.len() {
        1 => names::part(system, first.program.as_str()),
        count => counted(count, "program"),
    };
    match first.replacement {
        Replacement::Default => format!("{subject} started with defaults."),
        Replacement::Nothing => format!("{subject} received no state."),
        Replacement::WrongState => format!("{subject} showed a wrong state."),
    }
}

fn conclusion_text(conclusion: &Conclusion) -> Option<String> {
    Some(match conclusion {
        Conclusion::OneMatters => return None,
        Conclusion::LosesAlready(lost) => {
            format!("The simulated restart loses {} even without a change.", sensors(lost))
        }
        Conclusion::MatterTogether(supports) => format!(
            "A state is lost if {} are {} missing.",
            joined(supports.iter().copied().map(name), "and"),
            if supports.len() == 2 { "both" } else { "all" }
        ),
        Conclusion::NoneMatters => "Even without all four features, no state is lost.".to_owned(),
    })
}
