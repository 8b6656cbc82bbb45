//! Shows the button *Test*, which plays the trials of `twinboard test` with one of the user's own
//! clients, and their results. A [`Tester`] decides the steps, and this file sends them, frame by
//! frame.

use egui::Ui;
use lucide_icons::Icon;
use strum::IntoEnumIterator;
use twinboard_execution::run::trials::{Grade, Next, Plan, Subject, Tester, Trial, Who};
use twinboard_execution::trace::names;
use twinboard_messaging::text::capitalized;

use super::FrameContext;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::map::Selection;
use crate::gui::texts::clients::OutsideClient;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, findings};

/// The last test. Only one is played at a time.
#[derive(Debug, Default)]
pub(super) struct Testing(Option<Tester>);

impl Testing {
    fn is_playing(&self) -> bool {
        self.0.as_ref().is_some_and(|tester| !tester.is_done())
    }

    /// Lets the test go on.
    pub(super) fn advance(&mut self, ui: &Ui, FrameContext { cx, outbox, .. }: FrameContext<'_>) {
        let Some(tester) = self.0.as_mut().filter(|tester| !tester.is_done()) else { return };
        match tester.next(cx, cx.clock.now()) {
            Next::Send(step) => outbox.send(step.request(&tester.plan.subject)),
            Next::Wait => {}
            Next::Done => repair(tester, outbox),
        }
        ui.ctx().request_repaint_after(Tester::TICK);
    }

    /// Shows the button and the results for a part, if it can be tested.
    pub(super) fn show(
        &mut self,
        ui: &mut Ui,
        part: &Selection,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
    ) {
        let Some(subject) = subject(cx, part) else { return };
        let is_playing = self.is_playing();
        let is_of_this_part = self.0.as_ref().is_some_and(|tester| tester.plan.subject == subject);
        if is_playing && is_of_this_part {
            let stop = Button::new("Stop the test").icon(Icon::Square);
            if stop.clicked(ui)
                && let Some(tester) = self.0.take()
            {
                repair(&tester, outbox);
            }
        } else {
            let hint = "Cut its cable, restart its broker, and see whether it recovers. \
                        That takes a few minutes.";
            let test = Button::new("Test").icon(Icon::FlaskConical);
            let test = test.of(&format!("the client {}", part.name())).hint(hint);
            let mut trials = Vec::new();
            if test.enabled(!is_playing).clicked(ui) {
                trials.extend(Trial::iter().filter(|trial| is_harmless(*trial)));
            }
            if subject.program().is_some() {
                let hint = "Publish unexpected messages on the topics to which it subscribes. \
                            It will act on them, and so will other subscribers of these topics.";
                let payloads = Button::quiet("Test bad payloads").icon(Icon::FlaskConical);
                let payloads = payloads.of(&format!("on {}", part.name())).hint(hint);
                if payloads.enabled(!is_playing).clicked(ui) {
                    trials.push(Trial::Payloads);
                }
            }
            if !trials.is_empty() {
                self.0 = Some(Tester::new(Plan { is_in_lab: true, ..Plan::new(subject, trials) }));
            }
        }
        if is_of_this_part && let Some(tester) = &self.0 {
            show_results(ui, tester, cx);
        }
    }
}

/// Whether a trial leaves the board its data, and publishes nothing.
fn is_harmless(trial: Trial) -> bool {
    !matches!(trial, Trial::EmptyDisk | Trial::Restore | Trial::Pubrel | Trial::Payloads)
}

/// The selected part as the subject of a test. `None` in simulated time, if the part is not one of
/// the user's clients, or if its broker is not the built-in one.
fn subject(cx: &ViewContext, part: &Selection) -> Option<Subject> {
    cx.lab.live.as_ref()?;
    let (board, who) = match part {
        Selection::Node(name) => {
            cx.lab.command(name)?;
            (cx.broker_of(cx.program(name)?.1)?, Who::Program(name.clone()))
        }
        Selection::Client(session) => {
            let id = OutsideClient::find(cx, session)?.seen?.connect.client_id.clone();
            (session.broker.as_board()?, Who::Outside(Some(id)))
        }
        Selection::Host(_) | Selection::Cable(_) | Selection::Http(_) => return None,
    };
    let is_native = cx.brokers().any(|(host, broker)| host.name == *board && broker.is_native());
    is_native.then(|| Subject { board: board.clone(), who })
}

/// Undoes the faults that the test has left.
fn repair(tester: &Tester, outbox: &Outbox) {
    tester.repairs().for_each(|step| outbox.send(step.request(&tester.plan.subject)));
}

fn show_results(ui: &mut Ui, tester: &Tester, cx: &ViewContext) {
    let with_names = |text: String| names::unquoted(&cx.system, &text);
    let results = &tester.results;
    for text in results.introduction.iter().cloned() {
        controls::remark(ui, with_names(text));
    }
    for outcome in &results.outcomes {
        let level = match outcome.grade {
            Grade::Ok => Level::Good,
            Grade::Skipped => Level::Normal,
            Grade::Warning | Grade::Undecided => Level::Warn,
            Grade::Failed => Level::Bad,
        };
        let trial = capitalized(&outcome.trial.to_string());
        controls::status(ui, level, &with_names(format!("{trial}: {}.", outcome.text)));
        if let Some(error) = outcome.error() {
            controls::remark(ui, format!("It printed: {error}"));
        }
        for fix in &outcome.fixes {
            findings::show_fix(ui, fix);
        }
    }
    if let Some(text) = results.not_checked() {
        controls::remark(ui, with_names(text));
    }
    match &results.failure {
        Some(why) => controls::status(ui, Level::Bad, &with_names(format!("{why}."))),
        None if tester.is_done() => controls::remark(ui, with_names(results.summary())),
        None => {
            let progress = capitalized(&tester.progress(cx.clock.now()));
            controls::remark(ui, format!("{progress}…"))
        }
    };
}
