//! Shows the [`Verdict`] as a badge in the header, and its evidence after a click.

use egui::{Align2, Rect, Ui};
use twinboard_execution::verdict::account::{Account, Outcome};
use twinboard_execution::verdict::journey::{Hop, JourneyKey};
use twinboard_execution::world::reading::truth::Tile;

use super::{Evidence, Verdict};
use crate::gui::context::truth::lasts;
use crate::gui::context::view::ViewContext;
use crate::gui::lab::tabs::Tab;
use crate::gui::lab::{Lab, lost_state};
use crate::gui::map::Selection;
use crate::gui::texts::account_text;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;

/// In real time, programs and cables report one after the other. What they show is a fault only after this time, in
/// seconds.
const SETTLE_TIME: f64 = 1.0;

impl Lab {
    /// Brings the verdict up to date. `wrong` are the tiles that are marked as wrong.
    pub(in crate::gui::lab) fn update_verdict(
        &mut self,
        ui: &Ui,
        cx: &ViewContext,
        wrong: &[Tile<'_>],
    ) {
        let id = ui.scope_id().with("verdict");
        let verdict = if self.map.traffic.shows_earlier_states() {
            Verdict::new(Level::Normal, "Replay: the map shows earlier states", "Replay")
        } else {
            let losses = self.line.known_losses.undismissed(cx);
            let account = self.line.dismissed_account.rest(cx);
            Verdict::of(cx, &account, wrong, &losses, |name, holds| {
                lasts(ui, id.with(name), holds, SETTLE_TIME)
            })
        };
        if !verdict.is_premature_after(&self.verdict, cx) {
            if verdict.level != self.verdict.level {
                self.line.end_explanation();
            }
            self.verdict = verdict;
        }
    }

    /// Shows the verdict at the left edge of `room`, and returns its place.
    pub(in crate::gui::lab) fn show_verdict(
        &mut self,
        ui: &Ui,
        room: Rect,
        cx: &ViewContext,
    ) -> Rect {
        let Verdict { text, without_reason, short, level, evidence, .. } = &self.verdict;
        let hint = if *level == Level::Good {
            "Show the counts and the timeline"
        } else {
            "Show the cause"
        };
        let badge = |shown: &str| Button::badge(shown.to_owned(), *level).named(text).hint(hint);
        let badge = [text]
            .into_iter()
            .chain(without_reason)
            .map(|text| badge(text))
            .find(|badge| badge.size(ui).x <= room.width())
            .unwrap_or_else(|| badge(short));
        let place = Align2::LEFT_CENTER.anchor_size(room.left_center(), badge.size(ui));
        if badge.show_at(ui, ui.scope_id().with("verdict"), place).clicked() {
            self.show_evidence(ui, evidence.clone(), cx);
            for detail in account_text::details(&cx.system, &self.line.dismissed_account.rest(cx)) {
                self.line.add_to_explanation(&detail);
            }
        }
        place
    }

    /// Carries out a click on the badge: it selects a part, or opens the packet or the timeline.
    fn show_evidence(&mut self, ui: &Ui, evidence: Evidence, cx: &ViewContext) {
        // The part or the tab may be in view already, so each click also gets an answer in the line.
        let title = format!("{}.", self.verdict.text);
        let account = self.line.dismissed_account.rest(cx);
        let is_whole = account == *cx.lab.account;
        let heading = if is_whole { "Messages so far:" } else { "Messages since the last result:" };
        self.line.explain(ui, heading, counts_text(&account));
        let entry = match evidence {
            Evidence::Callout => return self.show_wrong_tile(ui, cx),
            Evidence::Node(name) => {
                let part = names::part(&cx.system, name.as_str());
                let losses = self.line.known_losses.undismissed(cx);
                let of_loss =
                    lost_state::notice(&cx.system, &losses).filter(|_| losses[0].program == name);
                let text =
                    of_loss.map_or_else(|| format!("The details show {part}."), |it| it.text);
                self.line.explain(ui, title, text);
                self.covers_map = true;
                return self.select(Selection::Node(name));
            }
            Evidence::Breach(description, entry) => {
                self.line.explain(
                    ui,
                    "Cause:",
                    format!("{}.", names::unquoted(&cx.system, &description)),
                );
                entry.filter(|number| cx.entries.get(*number).is_some())
            }
            Evidence::Account => {
                let exceptions = account.exceptions(&Outcome::ALL);
                exceptions.first().and_then(|(_, exception)| packet_of(cx, exception.example))
            }
            Evidence::Timeline => None,
        };
        self.tab = if entry.is_some() { Tab::Packets } else { Tab::Timeline };
        self.covers_map = true;
        if let Some(number) = entry {
            self.ladder.show_entry(number);
        }
    }
}

/// The entry of the PUBLISH that shows best what has gone wrong with a message: the last one that
/// was lost or repeated, or else its first.
fn packet_of(cx: &ViewContext, message: JourneyKey) -> Option<u64> {
    let journey = cx.lab.journeys.get(message)?;
    let unusual = journey.hops.iter().flat_map(Hop::publishes).rfind(|(_, packet)| {
        !packet.outcome.arrived() || packet.publish().is_some_and(|publish| publish.dup)
    });
    let number = unusual.map_or(message.0, |(entry, _)| entry.number);
    Some(cx.entries.get(number)?.number)
}

fn counts_text(account: &Account) -> String {
    let counts = account.counts_text(&Outcome::WARNINGS);
    let counts = counts.as_deref().unwrap_or("none missed or duplicated");
    let rest = account.uncounted_text().map_or_default(|text| format!("; {text}"));
    format!("{} published by all clients, {counts}{rest}.", account.published)
}
