//! Remembers the positions and sizes of the windows, saves them for the next start, and moves the
//! windows when the user switches between one window and several. The default places come from
//! `arrangement`. A saved place that is on no monitor is not used.

use std::collections::{BTreeMap, BTreeSet};

use eframe::Storage;
use egui::{Context, Vec2, ViewportCommand, ViewportId};
use serde::{Deserialize, Serialize};
use twinboard_configuration::system::NodeName;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::ProgramView;

use super::arrangement::{self, Geometry, Screen};
use super::earlier_places;
use super::monitors::Monitors;

/// The storage keys.
const KEY: &str = "geometries";
const SCALES_KEY: &str = "scales";
const SCREEN_KEY: &str = "screen";
const PURPOSE_KEY: &str = "purpose";
/// The key for whether the Lab is the only window. Settings that are stored already have this name.
const ONE_WINDOW_KEY: &str = "docked";
/// The key for whether the default places were those of today. Earlier releases do not save it.
const HAS_ROW_KEY: &str = "row";
/// The key under which eframe saves the geometry of the Lab.
const LAB_KEY: &str = "window";

/// The geometries of all windows.
#[derive(Debug)]
pub(crate) struct Geometries {
    /// The screen that the Lab is on, if it is known.
    pub screen: Option<Screen>,
    /// The monitors at the start.
    pub monitors: Monitors,
    /// Where each window opens. This does not change while the window is open.
    initial: BTreeMap<NodeName, Geometry>,
    /// Where each window was last seen.
    last_known: BTreeMap<NodeName, Geometry>,
    /// The scale that each window had there. A window without one has a default place, which is in
    /// the points of the Lab.
    scales: BTreeMap<NodeName, f32>,
    /// The open windows that have had a frame.
    seen: BTreeSet<NodeName>,
    /// What the last start saved.
    saved: Option<Saved>,
    /// Whether eframe has restored the Lab. It saves that geometry only during a frame of the Lab,
    /// so a killed start may have left all others without it.
    is_lab_restored: bool,
    /// Where an earlier release has put the Lab, if that has saved the geometries.
    earlier_lab: Option<Geometry>,
    /// Whether the desktop has yet to tell how large a window's frame is.
    pub awaits_frame: bool,
    /// `None` until [`Self::restore`] has run.
    purpose: Option<Purpose>,
    /// Where the Lab was before it became the only window.
    beside_others: Option<Geometry>,
    /// egui's zoom in the last frame. It decides how large a point is.
    zoom: Option<f32>,
    /// Where the Lab goes as soon as it no longer fills the screen.
    lab_target: Option<Geometry>,
}

/// The circumstances in which the last start saved its geometries.
#[derive(Debug)]
struct Saved {
    screen_size: Option<Vec2>,
    /// Older versions did not save it.
    purpose: Option<Purpose>,
    is_one_window: bool,
    has_earlier_defaults: bool,
}

/// The situation that geometries were made for, apart from the size of the screen. In another one, saved geometries are
/// not used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Purpose {
    can_place: bool,
    /// All simulated runs and lessons save into one file. This tells them apart: the title of the simulated system, or
    /// an empty one for all lessons.
    simulated: Option<String>,
}

impl Geometries {
    /// Loads the saved geometries, if `storage` has them.
    pub(crate) fn load(storage: Option<&dyn Storage>) -> Self {
        let by_name: Option<BTreeMap<String, Geometry>> =
            storage.and_then(|storage| eframe::get_value(storage, KEY));
        let saved = match storage {
            Some(storage) if by_name.is_some() => Some(Saved {
                screen_size: eframe::get_value(storage, SCREEN_KEY).flatten(),
                purpose: eframe::get_value(storage, PURPOSE_KEY),
                is_one_window: eframe::get_value(storage, ONE_WINDOW_KEY).unwrap_or_default(),
                has_earlier_defaults: storage.get_string(HAS_ROW_KEY).is_none(),
            }),
            _ => None,
        };
        let geometries: BTreeMap<_, _> = by_name
            .into_iter()
            .flatten()
            .map(|(name, geometry)| (NodeName::new(&name), geometry))
            .collect();
        Self {
            screen: None,
            monitors: Monitors::default(),
            scales: storage
                .and_then(|storage| eframe::get_value(storage, SCALES_KEY))
                .unwrap_or_default(),
            seen: BTreeSet::new(),
            initial: geometries.clone(),
            last_known: geometries,
            saved,
            is_lab_restored: storage.is_some_and(|storage| storage.get_string(LAB_KEY).is_some()),
            earlier_lab: None,
            awaits_frame: false,
            purpose: None,
            beside_others: None,
            zoom: None,
            lab_target: None,
        }
    }

    /// Saves the geometries for the next start, once the windows are placed. eframe saves that of the Lab.
    pub(crate) fn save(&self, storage: &mut dyn Storage, is_one_window: bool) {
        let Some(purpose) = &self.purpose else { return };
        let geometries: BTreeMap<String, Geometry> =
            self.last_known.iter().map(|(name, geometry)| (name.to_string(), *geometry)).collect();
        eframe::set_value(storage, KEY, &geometries);
        eframe::set_value(storage, SCALES_KEY, &self.scales);
        eframe::set_value(storage, SCREEN_KEY, &self.screen.map(|screen| screen.size));
        eframe::set_value(storage, PURPOSE_KEY, purpose);
        eframe::set_value(storage, ONE_WINDOW_KEY, &is_one_window);
        eframe::set_value(storage, HAS_ROW_KEY, &true);
    }

    /// Where this program's window opens.
    pub(crate) fn initial(&self, program: &ProgramView) -> Geometry {
        let default = Geometry { pos: None, size: arrangement::default_size(program) };
        self.initial.get(&program.name).copied().unwrap_or(default)
    }

    /// Lets the window open again where it was closed.
    pub(crate) fn on_closed(&mut self, program: &NodeName) {
        if let Some(geometry) = self.last_known.get(program) {
            self.initial.insert(program.clone(), *geometry);
        }
    }

    /// Lets every program's window open again where it was last seen.
    fn on_all_closed(&mut self) {
        self.initial
            .extend(self.last_known.iter().map(|(name, geometry)| (name.clone(), *geometry)));
    }

    /// The programs whose windows were seen, also by an earlier start.
    pub(super) fn known_programs(&self) -> BTreeSet<NodeName> {
        self.last_known.keys().cloned().collect()
    }

    pub(crate) fn are_placed(&self) -> bool {
        self.purpose.is_some()
    }

    /// Keeps the saved geometries if they are for this screen and this system, and finds places for the other
    /// programs' windows. Returns whether the Lab was the only window, or `None` if nothing was kept.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot, is_lesson: bool) -> Option<bool> {
        let simulated = match &snapshot.run_status {
            None => None,
            Some(_) if is_lesson => Some(String::new()),
            Some(_) => Some(snapshot.system.title.clone()),
        };
        let can_place = self.screen.is_none_or(|screen| screen.can_place);
        let purpose = Purpose { can_place, simulated };
        // This purpose is assumed for the settings of older versions.
        let usual = Purpose { can_place: true, simulated: None };
        let saved = self.saved.take().filter(|saved| {
            saved.screen_size == self.screen.map(|screen| screen.size)
                && *saved.purpose.as_ref().unwrap_or(&usual) == purpose
        });
        if saved.is_none() {
            self.initial.clear();
        }
        self.initial.retain(|name, geometry| {
            self.monitors.have_within_reach(*geometry, self.scales.get(name).copied())
        });
        if saved.as_ref().is_some_and(|saved| saved.has_earlier_defaults) {
            self.forget_earlier_defaults(snapshot);
        }
        self.scales.retain(|name, _| self.initial.contains_key(name));
        self.last_known.clone_from(&self.initial);
        for (name, geometry) in arrangement::arrange(snapshot, self.screen).monitors {
            self.initial.entry(name).or_insert(geometry);
        }
        self.purpose = Some(purpose);
        saved.map(|saved| saved.is_one_window)
    }

    /// Forgets the places of the windows that the user has left where an earlier release opened them.
    fn forget_earlier_defaults(&mut self, snapshot: &Snapshot) {
        let earlier = self.screen.and_then(|it| earlier_places::arrangement(snapshot, it.area));
        let Some(earlier) = earlier else { return };
        self.initial.retain(|name, saved| {
            !earlier.monitors.get(name).is_some_and(|old| earlier_places::is_at(*saved, *old))
        });
        self.earlier_lab = Some(earlier.lab);
    }

    /// Whether the Lab has opened where the last start left it, and not at an earlier release's default place.
    pub(crate) fn has_lab_place(&self, ctx: &Context) -> bool {
        let places = geometry_of(ctx, ViewportId::ROOT).zip(self.earlier_lab);
        self.is_lab_restored && !places.is_some_and(|(lab, old)| earlier_places::is_at(lab, old))
    }

    /// Gives the Lab its first place.
    pub(crate) fn place_lab(&mut self, ctx: &Context, snapshot: &Snapshot, is_one_window: bool) {
        let arrangement = arrangement::arrange(snapshot, self.screen);
        if !is_one_window && !arrangement.monitors.is_empty() {
            return self.move_lab(ctx, arrangement.lab);
        }
        self.fill_screen(ctx);
    }

    /// Makes the Lab large enough to be the only window.
    pub(crate) fn enlarge_lab(&mut self, ctx: &Context) {
        self.on_all_closed();
        self.beside_others = geometry_of(ctx, ViewportId::ROOT);
        let size = arrangement::one_window(self.screen).size;
        if self.beside_others.is_some_and(|lab| lab.size.x < size.x || lab.size.y < size.y) {
            self.fill_screen(ctx);
        }
        // F9 in another window must not leave the user without any window in sight.
        ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::Minimized(false));
        ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::Focus);
    }

    /// Puts the Lab back where it was beside the other windows.
    pub(crate) fn make_room(&mut self, ctx: &Context, snapshot: &Snapshot) {
        let default = || arrangement::arrange(snapshot, self.screen).lab;
        let lab = self.beside_others.take().unwrap_or_else(default);
        self.move_lab(ctx, lab);
    }

    /// Moves all windows to their default places. `open` are the programs that have a window now.
    pub(crate) fn arrange(
        &mut self,
        ctx: &Context,
        snapshot: &Snapshot,
        open: &BTreeSet<NodeName>,
    ) {
        self.forget_places(snapshot);
        let arrangement = arrangement::arrange(snapshot, self.screen);
        for name in arrangement.monitors.keys().filter(|name| open.contains(*name)) {
            self.move_to_initial(ctx, name);
        }
        self.move_lab(ctx, arrangement.lab);
    }

    /// Lets the windows open at their default places the next time.
    pub(crate) fn forget_places(&mut self, snapshot: &Snapshot) {
        self.beside_others = None;
        for (name, geometry) in arrangement::arrange(snapshot, self.screen).monitors {
            self.scales.remove(&name);
            self.last_known.remove(&name);
            self.initial.insert(name, geometry);
        }
    }

    /// While the Lab is the only window, a new zoom must not change where the others come back on the screen.
    pub(crate) fn follow_zoom(&mut self, ctx: &Context, is_one_window: bool) {
        let before = self.zoom.replace(ctx.zoom_factor());
        let Some(before) = before.filter(|_| is_one_window) else { return };
        let factor = before / ctx.zoom_factor();
        let monitors = self.initial.values_mut().chain(self.last_known.values_mut());
        for Geometry { pos, size } in monitors.chain(&mut self.beside_others) {
            *pos = pos.map(|pos| pos * factor);
            *size *= factor;
        }
    }

    /// Gives the window of a program that was added later a place among those that are `open`, if the screen has room
    /// for all. Otherwise, the desktop chooses its place.
    pub(crate) fn make_room_for(
        &mut self,
        ctx: &Context,
        program: &NodeName,
        snapshot: &Snapshot,
        open: &BTreeSet<NodeName>,
    ) {
        let is_new = !open.is_empty() && !self.initial.contains_key(program);
        if is_new && arrangement::can_separate(snapshot, self.screen) {
            self.arrange(ctx, snapshot, open);
        }
    }

    /// Reads where the windows of the programs `open` are now. A minimized or maximized window keeps its last geometry.
    pub(crate) fn update(&mut self, ctx: &Context, open: &BTreeSet<NodeName>) {
        self.seen.retain(|name| open.contains(name));
        // Before its first frame, a window has no size.
        for name in open.iter().filter(|name| ctx.cumulative_frame_nr_for(viewport(name)) > 0) {
            // The settings of earlier releases have places without their scales.
            let knows_scale = self.scales.contains_key(name) || !self.last_known.contains_key(name);
            if self.seen.insert(name.clone()) && self.monitors.can_misplace() && knows_scale {
                self.move_to_initial(ctx, name);
            } else if let Some(geometry) = geometry_of(ctx, viewport(name)) {
                self.last_known.insert(name.clone(), geometry);
                self.scales.insert(name.clone(), scale_of(ctx, viewport(name)));
            }
        }
        if let Some(lab) = self.lab_target
            && !fills_screen(ctx, ViewportId::ROOT)
        {
            self.lab_target = None;
            move_to(ctx, ViewportId::ROOT, lab);
        }
    }

    /// Moves an open window to the place at which it is meant to open.
    fn move_to_initial(&self, ctx: &Context, program: &NodeName) {
        let Some(&Geometry { pos, size }) = self.initial.get(program) else { return };
        let from = self.scales.get(program).copied().unwrap_or(scale_of(ctx, ViewportId::ROOT));
        let pos = pos.map(|pos| self.monitors.convert(pos, from, scale_of(ctx, viewport(program))));
        move_to(ctx, viewport(program), Geometry { pos, size });
    }

    fn move_lab(&mut self, ctx: &Context, geometry: Geometry) {
        self.lab_target = if fills_screen(ctx, ViewportId::ROOT) { Some(geometry) } else { None };
        move_to(ctx, ViewportId::ROOT, geometry);
    }

    fn fill_screen(&mut self, ctx: &Context) {
        let geometry = arrangement::one_window(self.screen);
        if self.screen.is_none_or(|screen| screen.can_place) {
            return self.move_lab(ctx, geometry);
        }
        // Only the desktop knows where its panels are. The size is for those that do not maximize windows.
        self.lab_target = None;
        ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::InnerSize(geometry.size));
        ctx.send_viewport_cmd_to(ViewportId::ROOT, ViewportCommand::Maximized(true));
    }
}

/// The viewport of a program's window.
pub(crate) fn viewport(program: &NodeName) -> ViewportId {
    ViewportId::from_hash_of(program.as_str())
}

fn scale_of(ctx: &Context, viewport: ViewportId) -> f32 {
    ctx.input(|input| input.raw.viewports.get(&viewport)?.native_pixels_per_point).unwrap_or(1.0)
}

fn is_maximized(ctx: &Context, viewport: ViewportId) -> bool {
    ctx.input(|input| input.raw.viewports.get(&viewport).and_then(|info| info.maximized))
        .unwrap_or_default()
}

pub(super) fn is_fullscreen(ctx: &Context, viewport: ViewportId) -> bool {
    ctx.input(|input| input.raw.viewports.get(&viewport).and_then(|info| info.fullscreen))
        .unwrap_or_default()
}

/// Whether the desktop ignores a new size for the window.
fn fills_screen(ctx: &Context, viewport: ViewportId) -> bool {
    is_maximized(ctx, viewport) || is_fullscreen(ctx, viewport)
}

/// `None` if the window is minimized or fills the screen.
fn geometry_of(ctx: &Context, viewport: ViewportId) -> Option<Geometry> {
    let info = ctx.input(|input| input.raw.viewports.get(&viewport).cloned())?;
    if [info.minimized, info.maximized, info.fullscreen].contains(&Some(true)) {
        return None;
    }
    // Wayland tells no rectangles, so this is the size of the last frame.
    let size = ctx.input_for(viewport, |input| input.viewport_rect().size());
    Some(Geometry { pos: info.outer_rect.map(|outer| outer.min), size })
}

fn move_to(ctx: &Context, viewport: ViewportId, geometry: Geometry) {
    // A maximized Lab would stay in front of the other windows.
    if is_maximized(ctx, viewport) {
        ctx.send_viewport_cmd_to(viewport, ViewportCommand::Maximized(false));
    }
    if is_fullscreen(ctx, viewport) {
        ctx.send_viewport_cmd_to(viewport, ViewportCommand::Fullscreen(false));
    }
    ctx.send_viewport_cmd_to(viewport, ViewportCommand::InnerSize(geometry.size));
    if let Some(pos) = geometry.pos {
        ctx.send_viewport_cmd_to(viewport, ViewportCommand::OuterPosition(pos));
    }
}

#[cfg(test)]
mod tests {
    use egui::{Pos2, Rect, vec2};

    use super::*;
    use crate::gui::app::monitors::Monitor;
    use crate::gui::fixtures;

    #[test]
    fn geometries_are_saved_and_loaded() {
        let snapshot = fixtures::dual_board();
        let program = snapshot.programs().next().expect("a program").1;
        let mut geometries = Geometries::load(None);
        assert_eq!(geometries.restore(&snapshot, false), None);
        assert_eq!(geometries.initial(program).size, vec2(400.0, 350.0));
        for pos in [Some(Pos2::new(7.0, 9.0)), None] {
            let geometry = Geometry { pos, size: vec2(500.0, 360.5) };
            geometries.last_known.insert(program.name.clone(), geometry);
            let mut storage = fixtures::MemoryStorage::default();
            geometries.save(&mut storage, true);
            let mut next = Geometries::load(Some(&storage));
            assert_eq!(next.restore(&snapshot, false), Some(true));
            assert_eq!(next.initial(program), geometry);
            assert!(!next.is_lab_restored, "eframe has saved nothing");
        }
    }

    #[test]
    fn a_saved_position_that_is_on_no_monitor_is_dropped() {
        let snapshot = fixtures::dual_board();
        let program = snapshot.programs().next().expect("a program").1;
        let monitors =
            [0.0, 1366.0].map(|x| Rect::from_min_size(Pos2::new(x, 0.0), vec2(1366.0, 768.0)));
        // The window was saved with the scale 1, which is no longer that of its monitor.
        let monitors = monitors.map(|pixels| Monitor { pixels, scale: 1.5 });
        for (x, y, monitor_count, is_kept) in [
            (1500.0, 100.0, 2, true),
            (1500.0, 100.0, 1, false),
            (1360.0, 100.0, 1, false),
            (1200.0, 700.0, 1, true),
            (-500.0, 100.0, 2, false),
            (100.0, -200.0, 2, false),
            (100.0, 800.0, 2, false),
        ] {
            let geometry = Geometry { pos: Some(Pos2::new(x, y)), size: vec2(400.0, 300.0) };
            let mut first = Geometries::load(None);
            first.restore(&snapshot, false);
            let default = first.initial(program);
            first.last_known.insert(program.name.clone(), geometry);
            first.scales.insert(program.name.clone(), 1.0);
            let mut storage = fixtures::MemoryStorage::default();
            first.save(&mut storage, false);
            let mut next = Geometries::load(Some(&storage));
            let all = monitors[..monitor_count].to_vec();
            next.monitors = Monitors { all, is_in_points: false, zoom: 1.0 };
            next.restore(&snapshot, false);
            assert_eq!(next.initial(program), if is_kept { geometry } else { default }, "{x}, {y}");
        }
    }

    #[test]
    fn geometries_are_kept_only_for_the_same_desktop_and_system() {
        let live = fixtures::dual_board();
        let simulated = Snapshot { run_status: Some(fixtures::run_status()), ..live.clone() };
        let laptop = Screen::plain(vec2(1366.0, 768.0));
        // The screen, the system, and whether it is a lesson. Each start differs from all others.
        let starts = [
            (laptop, &live, false),
            (Screen::plain(vec2(1920.0, 1080.0)), &live, false),
            (Screen { can_place: false, ..laptop }, &live, false),
            (laptop, &simulated, false),
            (laptop, &simulated, true),
        ];
        let start = |index: usize, storage: &mut fixtures::MemoryStorage| {
            let (screen, snapshot, is_lesson) = starts[index];
            let mut geometries =
                Geometries { screen: Some(screen), ..Geometries::load(Some(storage)) };
            let is_kept = geometries.restore(snapshot, is_lesson).is_some();
            geometries.save(storage, false);
            is_kept
        };
        for first in 0..starts.len() {
            for second in 0..starts.len() {
                let mut storage = fixtures::MemoryStorage::default();
                assert!(!start(first, &mut storage));
                assert_eq!(start(second, &mut storage), first == second, "{first}, {second}");
            }
        }
    }

    /// The places are those that the release f6fa738e has saved after a first start.
    #[test]
    fn windows_at_the_default_places_of_an_earlier_release_join_the_row() {
        let snapshot = fixtures::dual_board();
        let at = |[x, y, width, height]: [f32; 4]| Geometry {
            pos: Some(Pos2::new(x, y)),
            size: vec2(width, height),
        };
        let column = [
            [1034.0, 0.0, 330.0, 153.0],
            [1034.0, 197.0, 330.0, 232.0],
            [1034.0, 473.0, 330.0, 251.0],
        ];
        let row =
            [[0.0, 0.0, 586.0, 452.0], [592.0, 0.0, 586.0, 452.0], [1184.0, 0.0, 734.0, 452.0]];
        for (size, monitors, lab) in [
            (vec2(1366.0, 768.0), column, [0.0, 0.0, 1028.0, 724.0]),
            (vec2(1920.0, 1080.0), row, [0.0, 496.0, 1918.0, 546.0]),
        ] {
            let screen = Some(Screen::plain(size));
            let names = snapshot.programs().map(|(_, program)| program.name.clone());
            let mut saved: BTreeMap<_, _> = names.zip(monitors.map(at)).collect();
            // The user has moved the display down.
            let display = saved.last_entry().expect("a window").into_mut();
            display.pos = display.pos.map(|pos| pos + vec2(0.0, 10.0));
            let mut expected = arrangement::arrange(&snapshot, screen).monitors;
            expected.extend(saved.clone().pop_last());

            let mut storage = fixtures::MemoryStorage::default();
            eframe::set_value(&mut storage, KEY, &saved);
            eframe::set_value(&mut storage, SCREEN_KEY, &Some(size));
            let start = |storage: &fixtures::MemoryStorage| {
                let mut geometries = Geometries { screen, ..Geometries::load(Some(storage)) };
                assert_eq!(geometries.restore(&snapshot, false), Some(false));
                geometries
            };
            let mut first = start(&storage);
            assert_eq!((&first.initial, first.earlier_lab), (&expected, Some(at(lab))));
            // From now on, these places are the user's choice.
            first.last_known.clone_from(&saved);
            first.save(&mut storage, false);
            let second = start(&storage);
            assert_eq!((second.initial, second.earlier_lab), (saved, None));
        }
    }

    #[test]
    fn windows_come_back_on_the_same_pixels_after_a_zoom_in_one_window() {
        let snapshot = fixtures::dual_board();
        let screen = Some(Screen::plain(vec2(1920.0, 1080.0)));
        let mut geometries = Geometries { screen, ..Geometries::load(None) };
        geometries.restore(&snapshot, false);
        let ctx = Context::default();
        geometries.follow_zoom(&ctx, true);
        ctx.options_mut(|options| options.zoom_factor = 2.0);
        geometries.follow_zoom(&ctx, true);
        let (_, display) = snapshot.programs().last().expect("the display");
        let half = Geometry { pos: Some(Pos2::new(640.0, 0.0)), size: vec2(319.0, 183.5) };
        assert_eq!(geometries.initial(display), half);
    }

    #[test]
    fn the_window_of_a_new_program_covers_no_other() {
        let all = fixtures::dual_board();
        let mut before = fixtures::dual_board();
        let new = before.hosts[1].nodes.pop().expect("a program").name().clone();
        let screen = Some(Screen::plain(vec2(1920.0, 1080.0)));
        let mut geometries = Geometries { screen, ..Geometries::load(None) };
        geometries.restore(&before, false);
        let open = before.programs().map(|(_, program)| program.name.clone()).collect();
        geometries.make_room_for(&Context::default(), &new, &all, &open);
        let rects: Vec<_> =
            all.programs().map(|(_, program)| geometries.initial(program).outer_rect()).collect();
        assert!(rects.is_sorted_by(|one, next| one.right() <= next.left()), "{rects:?}");
    }

    #[test]
    fn without_room_only_the_windows_of_the_last_start_open() {
        let snapshot = fixtures::dual_board();
        let screen = Some(Screen::plain(vec2(800.0, 600.0)));
        let mut first = Geometries { screen, ..Geometries::load(None) };
        first.restore(&snapshot, false);
        first.last_known.extend(first.initial.pop_first());
        let mut storage = fixtures::MemoryStorage::default();
        first.save(&mut storage, false);
        let mut next = crate::gui::app::test_app::TestApp::new(&snapshot);
        let app = next.harness.state_mut();
        app.is_one_window = false;
        app.geometries = Geometries { screen, ..Geometries::load(Some(&storage)) };
        next.frames(2);
        assert_eq!(next.harness.state().own_windows(), [NodeName::new("card1_monitor")].into());
    }

    #[test]
    fn a_window_opens_again_where_it_was_closed() {
        let snapshot = fixtures::dual_board();
        let program = snapshot.programs().next().expect("a program").1;
        let mut geometries = Geometries::load(None);
        let geometry = Geometry { pos: Some(Pos2::new(3.0, 4.0)), size: vec2(410.0, 420.0) };
        geometries.last_known.insert(program.name.clone(), geometry);
        assert_ne!(geometries.initial(program), geometry, "open windows are not placed again");
        geometries.on_closed(&program.name);
        assert_eq!(geometries.initial(program), geometry);
    }
}
