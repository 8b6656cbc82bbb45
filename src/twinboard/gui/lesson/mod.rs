//! Shows a lesson beside the map. It owns the learner's answers, and decides which run the map
//! shows.
//!
//! A page of a lesson has a task: a question to answer, or a goal to reach by changing the system. The task is then
//! simulated, and the result, a [`Story`], is played on the map.
//!
//! ```text
//! question ---> answer -------------.                     .--> not right: a hint, and another try
//!                                    +--> the story, ----+
//! goal -------> a change, *Try it* -'     scene by scene  '--> right: the explanation, *What if…?*
//! ```
//!
//! The code calls *What if…?* `otherwise`.

mod answers;
mod part;
mod playback;
mod task;
#[cfg(test)]
mod tests;
mod text;
mod walkthrough;

use std::sync::Arc;

use egui::{Align, Color32, FontId, Key, Label, Layout, ScrollArea, TextStyle, Ui};
use lucide_icons::Icon;
use twinboard_configuration::conf::scenario::lesson::{Answer, Part, Solution, Task};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_execution::run::lesson;
use twinboard_execution::run::loaded_lesson::{LoadedLesson, focus, play};
use twinboard_execution::run::story::{Scene, Story};
use twinboard_execution::world::Snapshot;

use self::answers::Tries;
use self::playback::Playback;
use self::text::show_text;
use self::walkthrough::Walkthrough;
use super::boards::keys::is_pressed;
use super::context::outbox::Outbox;
use super::style::theme;
use super::style::tokens::{bold_family, space};
use super::texts::scene_text;
use super::widgets::button::Button;
use super::widgets::comparison::Comparison;
use super::widgets::controls;
use super::widgets::job::{self, Job};

pub(crate) use self::answers::Answers;

/// While a story plays, the title of the part is shown only if the page is higher than this; in points.
const ROOM_FOR_TITLE: f32 = 250.0;
/// For how many frames a new result is scrolled into view.
const SCROLL_FRAMES: u8 = 3;

/// A lesson, and how far the learner has come.
#[derive(Debug)]
pub(crate) struct LessonPage {
    /// The lesson with its files, and with the hint, the change and the *What if…?* of each part (`extras`).
    pub loaded: Arc<LoadedLesson>,
    pub answers: Answers,
    /// Whether the control bar of the time is shown.
    pub shows_time: bool,
    page: PageState,
    requests: Vec<PageRequest>,
}

/// What is forgotten when the learner leaves a page.
#[derive(Debug, Default)]
struct PageState {
    /// Whether the page has had its first frame.
    is_open: bool,
    /// The story of its task, once it was tried.
    run: Option<Run>,
    /// The story that is being simulated.
    simulation: Option<(Purpose, Job<Result<Run, String>>)>,
    playback: Option<Playback>,
    /// How many commands the story on the map has. Further ones are the learner's.
    commands_of_story: Option<u64>,
    /// The story that *What if…?* has simulated, and its comparison with that of the task.
    otherwise: Option<(Run, Comparison)>,
    /// What the learner has typed: a number, a line for the console, or a name.
    typed: String,
    /// The programs whose fields the learner can change to reach the goal.
    programs: Vec<String>,
    shows_hint: bool,
    error: Option<String>,
    /// For how many frames the result is scrolled into view.
    scroll_frames: u8,
    /// The broker or program whose setting the question changes.
    changed_node: Option<NodeName>,
    /// For how many frames the map scrolls to [`LessonPage::place_to_show`].
    map_scroll_frames: u8,
}

/// A story, and the files of its system.
#[derive(Debug, Clone)]
struct Run {
    story: Arc<Story>,
    files: Arc<Folder>,
}

/// Why a story is simulated.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Purpose {
    /// The map shows its end when a page opens. It is the page's own story if the learner has answered before.
    Opening { is_answered: bool },
    /// The learner has answered a question.
    Answer,
    /// The learner tries to reach a goal.
    Try,
    /// *What if…?* repeats the task with a change, which has this title.
    Otherwise(String),
}

/// What the page wants from the Lab.
#[derive(Debug)]
pub(crate) enum PageRequest {
    /// Show the map, and select this trace entry among the packets.
    ShowMap(Option<u64>),
    /// Scroll the map to the node or the cable with this id.
    ScrollMap(String),
    /// Show the editor, at the place that the solution changes.
    ShowEditor(Solution),
    Finished,
}

/// What the page gets from the Lab.
pub(crate) struct Surroundings<'a> {
    pub snapshot: &'a Snapshot,
    /// The part of the map that was clicked just now.
    pub clicked: Option<&'a str>,
    /// The scenes of the result for which the map has no room.
    pub unplaced: &'a [Scene],
    /// The files that the learner edits.
    pub files: &'a mut Folder,
    pub outbox: &'a Outbox,
}

impl LessonPage {
    pub(crate) fn new(loaded: LoadedLesson, mut answers: Answers) -> Self {
        answers.page = answers.page.min(loaded.lesson.parts.len() + 1);
        Self {
            loaded: Arc::new(loaded),
            answers,
            shows_time: false,
            page: PageState::default(),
            requests: Vec::new(),
        }
    }

    /// Whether the learner has not answered yet.
    pub(crate) fn is_asking(&self) -> bool {
        self.page.run.is_none()
    }

    pub(crate) fn is_playing(&self) -> bool {
        self.page.playback.is_some()
    }

    /// The handshakes through which the learner is stepping. Their diagram takes the map's place.
    pub(crate) fn walkthrough(&mut self) -> Option<&mut Walkthrough> {
        self.page.playback.as_mut()?.walkthrough.as_mut()
    }

    /// The scenes that the map shows, each with how far its packet has come, from 0 to 1. After the
    /// story, the scenes of its result stay marked, and have `None`.
    pub(crate) fn scenes(&self, snapshot: &Snapshot) -> Vec<(Scene, Option<f32>)> {
        if let Some(playback) = &self.page.playback {
            let Some((scene, done)) = playback.scene() else { return Vec::new() };
            return vec![(scene.clone(), Some(done))];
        }
        match &self.page.run {
            Some(Run { story, .. }) if story.end.now == snapshot.now => {
                story.result.iter().map(|scene| (scene.clone(), None)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Shows the page in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, lab: &mut Surroundings<'_>) -> Vec<PageRequest> {
        // A lesson is read, not only operated, so its text is larger.
        let sizes = theme::sizes(ui);
        let points =
            if ui.ctx().content_rect().width() < 1200.0 { sizes.text + 1.0 } else { sizes.heading };
        ui.style_mut().text_styles.extend([
            (TextStyle::Body, FontId::proportional(points)),
            (TextStyle::Button, FontId::proportional(points)),
            (TextStyle::Heading, FontId::new(points * 1.25, bold_family())),
        ]);
        if !self.page.is_open {
            self.page.is_open = true;
            self.open_page(lab.files);
        }
        self.take_story(ui, lab.outbox);
        self.advance(ui, lab.outbox);
        if self.page.map_scroll_frames > 0 {
            self.page.map_scroll_frames -= 1;
            self.requests.extend(self.place_to_show().map(PageRequest::ScrollMap));
        }
        let area = ScrollArea::vertical()
            .id_salt(("lesson", self.answers.page, self.is_playing()))
            .animated(false)
            .min_scrolled_height(20.0);
        area.max_height(ui.available_height() - sizes.control.max(2.0 * points) - space::S)
            .auto_shrink([false, false])
            .show(ui, |ui| self.show_content(ui, lab));
        self.take_story(ui, lab.outbox);
        ui.horizontal(|ui| self.show_buttons(ui));
        self.show_otherwise(ui, lab.outbox);
        if !self.page.is_open || !self.requests.is_empty() {
            ui.ctx().request_repaint();
        }
        std::mem::take(&mut self.requests)
    }

    /// Shows the scene that plays, or else the page: the introduction, a part, or, after the last part, all answers.
    fn show_content(&mut self, ui: &mut Ui, lab: &mut Surroundings<'_>) {
        let loaded = Arc::clone(&self.loaded);
        let page = self.answers.page;
        let part = page.checked_sub(1).and_then(|index| loaded.lesson.parts.get(index));
        if let Some((scene, _)) = self.page.playback.as_ref().and_then(Playback::scene) {
            show_question(ui, part);
            show_sentence(ui, scene, theme::palette(ui).accent_fill);
        } else if self.walkthrough().is_some() {
            show_question(ui, part);
        } else if self.is_simulating_task() {
            // The page would tell the result before the story does.
            job::show_progress(ui, "Simulating…");
        } else if page == 0 {
            ui.heading(&loaded.lesson.title);
            show_text(ui, &loaded.lesson.introduction);
        } else if let Some(part) = part {
            self.show_part(ui, part, lab);
        } else {
            self.show_answers(ui);
        }
    }

    /// What a small map must have in view if the question changes a setting: the changed node, and
    /// after the answer the place of the result.
    fn place_to_show(&self) -> Option<String> {
        let changed = self.page.changed_node.as_ref()?;
        let result = self.page.run.as_ref().and_then(|run| run.story.result.first());
        Some(result.map_or(changed.as_str(), |scene| scene.caption.place.id()).to_owned())
    }

    fn task(&self) -> Option<&Task> {
        self.loaded.task(self.answers.page.checked_sub(1)?)
    }

    /// The learner's tries at the task of this page; `None` on a page without a task.
    fn tries(&mut self) -> Option<&mut Tries> {
        let page = self.answers.page;
        self.answers.of(page, self.loaded.lesson.parts.get(page.checked_sub(1)?)?)
    }

    /// Lets the map show the system before the question, or after it if it has an answer. A goal
    /// begins with a new system. The page of all answers shows how the last task has ended.
    fn open_page(&mut self, files: &mut Folder) {
        let loaded = Arc::clone(&self.loaded);
        let page = self.answers.page;
        let opening = Purpose::Opening { is_answered: false };
        if page > loaded.lesson.parts.len()
            && let Some((task, solution)) = self.reached_last_goal()
        {
            return self.simulate(opening, solved_run(loaded, files.clone(), task, solution));
        }
        let is_tried = self.tries().is_some_and(|tries| !tries.given.is_empty());
        let mut parts = page;
        match self.task() {
            Some(Task { answer: Answer::Change(solution), .. }) => {
                self.page.programs = task::programs_to_change(&loaded.folder, solution);
                parts = 0;
                self.simulate(opening, lesson_run(loaded, parts));
            }
            // A question about another broker (`engine`) cannot be simulated.
            Some(Task { engine: None, .. }) if is_tried => {
                self.simulate(Purpose::Opening { is_answered: true }, lesson_run(loaded, parts));
            }
            _ => self.simulate(opening, run_before(loaded, page)),
        }
        // The *Files* tab has the files of the system on the map.
        if self.loaded.has_changes()
            && let Ok(of_page) = self.loaded.files(parts)
        {
            *files = of_page;
            self.page.changed_node = self.loaded.changed_node(parts);
        }
    }

    /// The last task of the lesson and its solution, if it is a goal that the learner has reached.
    fn reached_last_goal(&mut self) -> Option<(Task, Solution)> {
        let parts = &self.loaded.lesson.parts;
        let index = parts.iter().rposition(|part| part.task.is_some())?;
        let task = self.loaded.task(index)?;
        let Answer::Change(solution) = &task.answer else { return None };
        let is_reached = self.answers.of(index + 1, &parts[index])?.is_right;
        if is_reached { Some((task.clone(), solution.clone())) } else { None }
    }

    fn simulate(
        &mut self,
        purpose: Purpose,
        work: impl Future<Output = Result<Run, String>> + Send + 'static,
    ) {
        self.page.simulation = Some((purpose, Job::new(work)));
    }

    /// Whether the learner waits for the result of a click.
    fn is_simulating_task(&self) -> bool {
        let purpose = self.page.simulation.as_ref().map(|(purpose, _)| purpose);
        !matches!(purpose, None | Some(Purpose::Opening { .. }))
    }

    /// Uses the story that was being simulated, if it is ready.
    fn take_story(&mut self, ui: &Ui, outbox: &Outbox) {
        let Some((purpose, mut job)) = self.page.simulation.take() else { return };
        let run = match job.poll(ui.ctx()) {
            None => {
                self.page.simulation = Some((purpose, job));
                return;
            }
            Some(Err(why)) => {
                self.page.error = Some(why);
                return;
            }
            Some(Ok(run)) => run,
        };
        ui.ctx().request_repaint();
        match purpose {
            Purpose::Opening { is_answered } => {
                self.play(&run, outbox).skip();
                self.page.run = is_answered.then_some(run);
            }
            Purpose::Answer => {
                self.play(&run, outbox);
                self.page.run = Some(run);
            }
            Purpose::Try => {
                if let Some(tries) = self.tries() {
                    tries.add_try(run.story.unmet.is_none());
                }
                self.play(&run, outbox);
                self.page.run = Some(run);
                self.page.error = None;
            }
            Purpose::Otherwise(title) => {
                let Some(Run { story, .. }) = &self.page.run else { return };
                let titles = ["As in the question", &title];
                let comparison = Comparison::new(titles, [story, &run.story]);
                self.page.otherwise = Some((run, comparison));
            }
        }
    }

    /// Lets the map show the system of a run, and begins to play the run's story.
    fn play(&mut self, Run { story, files }: &Run, outbox: &Outbox) -> &mut Playback {
        outbox.send(Command::ChangeSystem(Arc::clone(&story.system), Arc::clone(files)));
        outbox.send(Command::RunControl(RunControl::Pause));
        self.requests.push(PageRequest::ShowMap(None));
        self.page.commands_of_story = Some(story.end.commands_done);
        let handshakes = self.task().and_then(|task| focus(task).handshakes);
        self.page.playback.insert(Playback::new(Arc::clone(story), handshakes.as_deref()))
    }

    /// Lets the story go on. When it is over, its decisive packet is selected.
    fn advance(&mut self, ui: &Ui, outbox: &Outbox) {
        if let Some(playback) = &mut self.page.playback {
            playback.advance(ui, outbox);
        }
        let over = self.page.playback.take_if(|playback| playback.is_over());
        let Some(Playback { story, .. }) = over else { return };
        self.page.map_scroll_frames = SCROLL_FRAMES;
        let Some(run) = self.page.run.clone() else { return };
        if !Arc::ptr_eq(&story, &run.story) {
            // That was the story of *What if…?*, so the map returns to the end of the task's story.
            self.play(&run, outbox).skip();
            return self.advance(ui, outbox);
        }
        let named = self
            .task()
            .and_then(|task| lesson::find(&story.end, story.since, task.packet.as_ref()?));
        let packet = named.or_else(|| lesson::last_message(&story.end, story.since));
        self.requests.push(PageRequest::ShowMap(packet.map(|entry| entry.number)));
        self.page.scroll_frames = SCROLL_FRAMES;
    }

    /// Shows the row below the page: *Back* and *Next*, or the buttons of what is in progress.
    fn show_buttons(&mut self, ui: &mut Ui) {
        if self.is_simulating_task() {
            if at_right(ui, |ui| Button::new("Cancel").of("the simulation").clicked(ui)) {
                self.page.simulation = None;
            }
            return;
        }
        if let Some(playback) = &mut self.page.playback {
            return show_playback_buttons(ui, playback);
        }
        let page = self.answers.page;
        let count = self.loaded.lesson.parts.len();
        let mut next = None;
        if Button::new("Back").enabled(page > 0).clicked(ui) {
            next = Some(page - 1);
        }
        if page <= count {
            let is_over = self.tries().is_none_or(|tries| tries.is_over());
            let button = Button::primary(if is_over { "Next" } else { "Answer first" });
            if button.enabled(is_over).clicked(ui) {
                next = Some(page + 1);
            }
            if page > 0 {
                ui.weak(format!("Part {page} of {count}"));
            }
        } else {
            if Button::primary("Finish").clicked(ui) {
                self.requests.push(PageRequest::Finished);
            }
            if let Some(unsolved) = self.answers.first_unsolved_page(&self.loaded.lesson)
                && Button::new("Try again").clicked(ui)
            {
                next = Some(unsolved);
            }
        }
        if let Some(next) = next {
            self.answers.page = next;
            self.page = PageState::default();
            if let Some(tries) = self.tries() {
                tries.is_shown = false;
            }
        }
        let time = Button::choice("Time", self.shows_time).icon(Icon::Clock).with_text(false);
        if time.hint("Let the time pass, or go back").clicked(ui) {
            self.shows_time = !self.shows_time;
        }
    }

    /// Shows all answers, for the teacher.
    fn show_answers(&mut self, ui: &mut Ui) {
        let lesson = &self.loaded.lesson;
        ui.heading("Your answers");
        let list = self.answers.list(lesson);
        show_text(ui, &list);
        ui.horizontal(|ui| {
            controls::field(ui, &mut self.page.typed, 140.0, "Your name", "Your name");
            let copy = Button::new("Copy").hint("Copy the answers, to print them or to send them");
            // There is a text, so this cannot fail.
            let _ = copy
                .copies(ui, || Ok(format!("{}: {}\n{list}", self.page.typed.trim(), lesson.title)));
        });
    }
}

/// How far the story has come, and the buttons that set its pace.
fn show_playback_buttons(ui: &mut Ui, playback: &mut Playback) {
    if let Some(walkthrough) = &mut playback.walkthrough {
        ui.weak(walkthrough.position());
        let is_over = at_right(ui, |ui| {
            let button = Button::primary("Next").icon(Icon::StepForward).of("packet");
            let next =
                button.hint("Pass the next packet (N)").clicked(ui) || is_pressed(ui, Key::N);
            Button::quiet("Skip").clicked(ui) || next && !walkthrough.step()
        });
        if is_over {
            playback.skip();
        }
        return;
    }
    let count = playback.story.played.len();
    ui.weak(format!("Scene {} of {count}", count.min(playback.at + 1)));
    at_right(ui, |ui| {
        if Button::new("Skip").icon(Icon::SkipForward).clicked(ui) {
            playback.skip();
        }
        let (text, icon) =
            if playback.is_paused { ("Continue", Icon::Play) } else { ("Pause", Icon::Pause) };
        if Button::quiet(text).icon(icon).of("the messages").clicked(ui) {
            playback.is_paused = !playback.is_paused;
        }
    });
}

/// Keeps buttons that go away by themselves from the place of *Back*, which a late click would then hit.
fn at_right<T>(ui: &mut Ui, buttons: impl FnOnce(&mut Ui) -> T) -> T {
    ui.with_layout(Layout::right_to_left(Align::Center), buttons).inner
}

/// Simulates the story of the last question among the first `parts` parts.
async fn lesson_run(loaded: Arc<LoadedLesson>, parts: usize) -> Result<Run, String> {
    let story = Arc::new(loaded.story(parts).await?);
    Ok(Run { story, files: Arc::new(loaded.files(parts)?) })
}

/// Simulates the system up to the beginning of a page.
async fn run_before(loaded: Arc<LoadedLesson>, page: usize) -> Result<Run, String> {
    let Some(part) = page.checked_sub(1) else { return lesson_run(loaded, 0).await };
    let story = Arc::new(loaded.story_before(part).await?);
    Ok(Run { story, files: Arc::new(loaded.files(page)?) })
}

/// Simulates a goal that was reached: with the learner's `files` if they still reach it, and
/// otherwise with the lesson's solution. A learner's files are not saved between starts.
async fn solved_run(
    loaded: Arc<LoadedLesson>,
    files: Folder,
    task: Task,
    solution: Solution,
) -> Result<Run, String> {
    if let Ok(story) = play(&files, &[&task]).await
        && story.unmet.is_none()
    {
        return Ok(Run { story: Arc::new(story), files: Arc::new(files) });
    }
    let (files, task) = lesson::solved(&loaded.folder, &task, &solution)?;
    let story = Arc::new(play(&files, &[&task]).await?);
    Ok(Run { story, files: Arc::new(files) })
}

/// Repeats the question while its story plays.
fn show_question(ui: &mut Ui, part: Option<&Part>) {
    if let Some(part) = part {
        if ui.available_height() > ROOM_FOR_TITLE {
            ui.heading(&part.title);
        }
        show_text(ui, part.task.as_ref().map_or(&part.text, |task| &task.text));
    }
}

fn show_sentence(ui: &mut Ui, scene: &Scene, fill: Color32) {
    theme::strip(fill).show(ui, |ui| {
        ui.set_min_width(ui.available_width());
        ui.add(Label::new(scene_text::sentence(scene)).wrap());
    });
}
