//! Shows the content of the dialog *Open a system*: the choice of a folder, a card with a small map
//! for each built-in system, the last folders, and the drafts. `chooser` opens the dialog, and
//! passes the choice on.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use egui::{Align2, Key, Rect, Role, Sense, Stroke, StrokeKind, Ui, WidgetInfo, vec2};
use lucide_icons::Icon;
use twinboard_configuration::conf::rumqttd::WITH_JOURNAL;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::conf::{Engine, builtin};
use twinboard_configuration::files::folder::{Folder, draft_time};
use twinboard_configuration::files::save::draft::Draft;
use twinboard_configuration::files::save::in_place;
use twinboard_configuration::system::System;
use twinboard_execution::run::lesson;
use twinboard_execution::run::slices::end_slice;
use twinboard_execution::run::spec::HOST;
use twinboard_execution::world::sim::World;

use super::chooser::{Mode, Scenarios};
use super::drafts;
use super::folder_picker::FolderPicker;
use crate::gui::map::Picture;
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::{radius, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls::typed_path;
use crate::gui::widgets::job::{self, Job};
use crate::gui::widgets::{IN_BROWSER, controls, dialog};

/// The size of a picture, and the least width of a card; in points.
const PICTURE: egui::Vec2 = vec2(96.0, 64.0);
const CARD_WIDTH: f32 = 380.0;
/// This many drafts are listed at first. Each reset of an edited system adds one.
const FIRST_DRAFTS: usize = 4;

#[derive(Debug)]
pub(super) struct Systems {
    cards: Vec<Card>,
    /// The job that makes the cards, until it is done. Each picture needs a simulation of its
    /// system.
    previews: Option<Job<Vec<Card>>>,
    mode: Mode,
    /// Whether the application can start a system with another engine.
    offers_engines: bool,
    /// The engine of the card that the user has chosen, if it names one.
    pub(super) chosen_engine: Option<Engine>,
    /// The path that the user has typed.
    folder: String,
    picker: FolderPicker,
    /// The paths of the last folders and of the unsaved systems. Only an unsaved system has a
    /// label.
    recent: Vec<(String, Option<String>)>,
    shows_all_drafts: bool,
    /// The unsaved system whose *Discard* was clicked once.
    to_discard: Option<String>,
    /// Why the folder cannot be opened.
    error: Option<String>,
}

/// A built-in system.
#[derive(Debug)]
struct Card {
    name: &'static str,
    /// It replaces the engines of the system, as `--engine` does.
    engine: Option<Engine>,
    title: String,
    description: String,
    picture: Picture,
}

/// What the user knows an unsaved system by; none if the path is that of another folder.
fn draft_label(scenarios: &Scenarios, path: &str) -> Option<String> {
    if IN_BROWSER {
        return Some(path.to_owned());
    }
    let time = draft_time(path.as_ref())?;
    let folder = (scenarios.read)(path).ok()?;
    Some(drafts::label_with_edits(&Draft::of(&folder)?, &time))
}

/// The path of a folder, and how it is opened. Mistakes in its files are an error, unless the
/// user can correct them at its start.
pub(super) fn check(
    scenarios: &Scenarios,
    typed: &str,
    mode: Mode,
) -> Result<(String, Mode), String> {
    let path = typed_path(typed).display().to_string();
    let folder = (scenarios.read)(&path)?;
    if folder.own_place().is_none() {
        System::build(&folder.name, folder.open("lab").map_err(|error| error.to_string())?)?;
    }
    let is_lesson = folder.files.contains_key(LESSON_FILE) && lesson::read(&folder).is_ok();
    Ok((path, if is_lesson { Mode::Lesson } else { mode }))
}

impl Systems {
    pub(super) fn new(scenarios: &Scenarios, discarded: &[String], offers_engines: bool) -> Self {
        let recent = scenarios.recent.iter().filter(|path| !discarded.contains(path));
        // An unsaved system that was saved since has no folder any more.
        let recent = recent.map(|path| (path.clone(), draft_label(scenarios, path)));
        let recent =
            recent.filter(|(path, label)| label.is_some() || draft_time(path.as_ref()).is_none());
        // Of drafts with the same files, the newest stands for all.
        let mut listed = BTreeSet::new();
        let recent = recent.filter(|(path, label)| {
            let folder =
                if label.is_some() && !IN_BROWSER { (scenarios.read)(path).ok() } else { None };
            folder.and_then(|folder| Draft::of(&folder)).is_none_or(|draft| {
                listed.insert((
                    draft.origin.path().map(Path::to_owned),
                    draft.edited().files,
                    draft.folder.files,
                ))
            })
        });
        Self {
            cards: Vec::new(),
            previews: Some(Job::new(cards())),
            mode: if scenarios.are_in_page() { Mode::Simulated } else { Mode::Real },
            offers_engines,
            chosen_engine: None,
            folder: String::new(),
            picker: FolderPicker::default(),
            recent: recent.collect(),
            shows_all_drafts: false,
            to_discard: None,
            error: None,
        }
    }

    /// Shows why a folder cannot be opened.
    pub(super) fn refuse(&mut self, path: &str, why: String) {
        path.clone_into(&mut self.folder);
        self.error = Some(why);
    }

    /// Returns what the user chooses. Unsaved systems that the user discards are added to `discarded`.
    pub(super) fn show(
        &mut self,
        ui: &mut Ui,
        scenarios: &Scenarios,
        discarded: &mut Vec<String>,
    ) -> Option<(String, Mode)> {
        if !scenarios.are_in_page() {
            ui.horizontal_wrapped(|ui| {
                button::choices(
                    ui,
                    &mut self.mode,
                    [(Mode::Real, "Real time"), (Mode::Simulated, "Simulated time")],
                );
                let about = match self.mode {
                    Mode::Real => "Real brokers on ports of this machine",
                    Mode::Simulated | Mode::Lesson => "Pause, step, and go back in time",
                };
                ui.add(egui::Label::new(egui::RichText::new(about).weak()).extend());
            });
        }
        if let Some(error) = &self.error {
            dialog::error(ui, error);
        }
        dialog::scrolled(ui, 0.0, |ui| {
            ui.add_space(space::XS);
            ui.label(theme::bold("Your files"));
            let mut folder = self.show_folder_choice(ui, scenarios);
            ui.add_space(space::S);
            ui.label(theme::bold("Built-in systems"));
            if let Some(cards) = job::take_result(&mut self.previews, ui.ctx()) {
                self.cards.extend(cards);
            }
            if self.previews.is_some() {
                job::show_progress(ui, "Drawing the systems…");
            }
            let built_in = self.show_cards(ui).map(|name| (name.to_owned(), self.mode));
            // The list waits for the cards, which would push it away under the pointer.
            if !self.recent.is_empty() && self.previews.is_none() {
                ui.add_space(space::S);
                ui.label(theme::bold("Recent and unsaved systems"));
                folder = folder.or(self.show_recent(ui, discarded));
            }
            let Some(path) = folder else { return built_in };
            // A browser's draft and the empty system have no folder that could be checked.
            if scenarios.are_in_page() || path == builtin::EMPTY {
                return Some((path, self.mode));
            }
            match check(scenarios, &path, self.mode) {
                Ok(choice) => Some(choice),
                Err(why) => {
                    self.refuse(&path, why);
                    None
                }
            }
        })
    }

    /// The ways to a folder, and to an empty system. Returns the path that the user chooses.
    fn show_folder_choice(&mut self, ui: &mut Ui, scenarios: &Scenarios) -> Option<String> {
        let mut chosen = match self.picker.poll() {
            Some(Ok(path)) => Some(path.display().to_string()),
            Some(Err(why)) => {
                self.error = Some(why);
                None
            }
            None => None,
        };
        ui.horizontal_wrapped(|ui| {
            let choose = Button::primary("Choose a folder…").icon(Icon::FolderOpen);
            if choose.enabled(!self.picker.is_open()).clicked(ui) {
                match scenarios.choose_folder {
                    Some(choose) => choose(),
                    None => self.picker.open(ui.ctx()),
                }
            }
            let hint = "A map without boards. You add them, their sensors and the bridges.";
            if Button::new("New system").icon(Icon::Plus).hint(hint).clicked(ui) {
                chosen = Some(builtin::EMPTY.to_owned());
            }
            if !scenarios.are_in_page() {
                let edit = controls::field(
                    ui,
                    &mut self.folder,
                    250.0,
                    "or type a path",
                    "Folder to open",
                );
                let has_folder = !self.folder.trim().is_empty();
                let is_entered =
                    edit.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter));
                if Button::new("Open").of("the path").enabled(has_folder).clicked(ui)
                    || has_folder && is_entered
                {
                    chosen = Some(self.folder.clone());
                }
            }
        });
        let private =
            if scenarios.are_in_page() { " The files do not leave this browser." } else { "" };
        controls::remark(
            ui,
            format!(
                "A folder needs config files or a scenario.toml. You can also drop it on this window.{private}"
            ),
        );
        chosen
    }

    /// The last folders and the unsaved systems. Returns the one that is chosen.
    fn show_recent(&mut self, ui: &mut Ui, discarded: &mut Vec<String>) -> Option<String> {
        let mut chosen = None;
        let mut drafts = 0;
        for (path, label) in self.recent.clone() {
            if label.is_some() && !self.shows_all_drafts {
                drafts += 1;
                if drafts > FIRST_DRAFTS {
                    continue;
                }
            }
            // Discarding a draft takes two clicks.
            let is_sure = self.to_discard.as_ref() == Some(&path);
            let discard = label.as_ref().map(|label| {
                let button = if is_sure {
                    Button::new("Discard permanently").icon(Icon::Trash2)
                } else {
                    Button::symbol(Icon::Trash2, "Discard")
                };
                button.of(label)
            });
            ui.horizontal(|ui| {
                let width = ui.available_width()
                    - discard.as_ref().map_or(0.0, |button| button.size(ui).x + space::S);
                let icon = if label.is_some() { Icon::FilePen } else { Icon::Folder };
                let item = Button::item(label.as_ref().unwrap_or(&path)).icon(icon);
                let item = ui.scope(|ui| {
                    ui.set_width(width);
                    item.clicked(ui)
                });
                if item.inner {
                    chosen = Some(path.clone());
                }
                if discard.is_some_and(|discard| discard.clicked(ui)) {
                    self.to_discard = Some(path.clone());
                    if is_sure {
                        in_place::forget(path.as_ref());
                        self.recent.retain(|(other, _)| *other != path);
                        discarded.push(path.clone());
                    }
                }
            });
        }
        if drafts > FIRST_DRAFTS {
            let text = format!("Show older unsaved work ({})", drafts - FIRST_DRAFTS);
            self.shows_all_drafts = Button::quiet(text).clicked(ui);
        }
        chosen
    }

    /// Returns the name of the built-in system that is chosen.
    fn show_cards(&mut self, ui: &mut Ui) -> Option<&'static str> {
        let mut chosen = None;
        let columns = how_many(ui.available_width(), CARD_WIDTH);
        let step = (ui.available_width() - space::S) / times(columns);
        // Only Twinboard's own broker runs in simulated time.
        let has_engines = self.offers_engines && self.mode == Mode::Real;
        let cards: Vec<_> =
            self.cards.iter().filter(|card| has_engines || card.engine.is_none()).collect();
        for row in cards.chunks(columns) {
            let texts: Vec<_> =
                row.iter().map(|card| card.description(ui, step - space::S)).collect();
            let height = texts.iter().map(|text| text.size().y).fold(0.0, f32::max)
                + theme::sizes(ui).line();
            let (_, all) =
                ui.allocate_space(vec2(ui.available_width(), height.max(PICTURE.y) + space::XL));
            for (index, (card, text)) in row.iter().zip(texts).enumerate() {
                let rect = Rect::from_min_size(
                    all.min + vec2(step * times(index), 0.0),
                    vec2(step - space::S, all.height()),
                );
                if card.show(ui, rect, text) {
                    chosen = Some(card.name);
                    self.chosen_engine.clone_from(&card.engine);
                }
            }
        }
        chosen
    }
}

async fn cards() -> Vec<Card> {
    let mut cards = Vec::new();
    for name in builtin::NAMES {
        cards.extend(Card::new(name));
        end_slice().await;
        if *name == builtin::DUAL_BOARD && !IN_BROWSER {
            cards.extend(Card::new(name).map(Card::on_rumqttd));
        }
    }
    cards
}

impl Card {
    fn new(name: &'static str) -> Option<Self> {
        let system = Arc::new(System::build(name, Folder::builtin(name)?.open(HOST).ok()?).ok()?);
        let mut world = World::with_fixed_latency(Arc::clone(&system), 1).ok()?;
        Some(Self {
            name,
            engine: None,
            title: system.title.clone(),
            description: system.description.clone(),
            picture: Picture::of(world.snapshot()),
        })
    }

    fn on_rumqttd(self) -> Self {
        Self {
            engine: Some(Engine::Rumqttd),
            title: format!("{} on rumqttd", self.title),
            description: format!(
                "The same boards, whose brokers are {WITH_JOURNAL}. The journal saves what \
                 rumqttd would lose at a restart. Each engine keeps its own states of the sensors."
            ),
            ..self
        }
    }

    fn description(&self, ui: &Ui, width: f32) -> Arc<egui::Galley> {
        let font = theme::sizes(ui).small_font();
        let colour = theme::palette(ui).weak;
        ui.painter().layout(self.description.clone(), font, colour, width - PICTURE.x - space::XL)
    }

    /// Returns whether the user chooses it.
    fn show(&self, ui: &Ui, rect: Rect, description: Arc<egui::Galley>) -> bool {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        let painter = ui.painter();
        let response = ui.interact(rect, ui.scope_id().with(&self.title), Sense::click());
        response.widget_info(|| {
            WidgetInfo::labeled(Role::Button, true, format!("Open {}", self.title))
        });
        if response.gained_focus() {
            response.scroll_to_me(None);
        }
        let edge = if response.hovered() { palette.accent } else { palette.edge };
        painter.rect_stroke(rect, radius::M, Stroke::new(1.0, edge), StrokeKind::Inside);
        self.picture.paint(ui, Rect::from_min_size(rect.min + vec2(space::XS, space::M), PICTURE));
        let corner = rect.min + vec2(PICTURE.x + space::M, space::M);
        let title = text::line(painter, &self.title, sizes.bold_font(), rect.right() - corner.x);
        text::put(painter, corner, Align2::LEFT_TOP, title, palette.text);
        painter.galley(corner + vec2(0.0, sizes.line()), description, palette.weak);
        response.on_hover_cursor(egui::CursorIcon::PointingHand).clicked()
    }
}
