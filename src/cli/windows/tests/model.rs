//! Says what a user expects after each step, and chooses random steps. It shares no code with the
//! application, and knows nothing of data folders.
//!
//! All systems begin as the dual board. The user changes three things in them, each in a file of
//! its own: see [`Design`].

use std::collections::{BTreeMap, BTreeSet};

use crate::random::Random;

pub(super) const BUILT_IN: &str = "dual-board";
/// The user's folders. Two have one name, and one has the name of the built-in system.
const FOLDERS: [&str; 4] = ["monday/lab", "tuesday/lab", "monday/mine", "tuesday/dual-board"];

/// [`BUILT_IN`], or one of [`FOLDERS`].
pub(super) type Place = &'static str;
pub(super) type Engine = &'static str;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    Start {
        place: Place,
        engine: Engine,
        is_fresh: bool,
    },
    /// Writes the dual board to a new folder.
    New(Place),
    Copy {
        from: Place,
        to: Place,
    },
    Move {
        from: Place,
        to: Place,
    },
    Delete(Place),
    /// Adds a comment to `board1.conf` with another program.
    EditOutside(Place),

    Continue,
    Click(String),
    /// Switches the first rule between QoS 2 and 1, on the map.
    EditRule,
    /// The same in *Files*, with *Apply*.
    TypeRule,
    TypeMistake,
    AddBoard,
    RenameSensor(String),
    Undo,
    Reset,
    PlayDemo,
    Save,
    SaveAs(Place),
    Open(Place),
    Quit,
    Kill,
}

/// How a system's files differ from those of the dual board.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Design {
    pub has_qos_1: bool,
    /// The name of the sensor of a third board.
    pub added_sensor: Option<String>,
    pub comments: usize,
}

/// What the user can see.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct View {
    pub engine: Engine,
    pub design: Design,
    pub failed_sensors: BTreeSet<String>,
    pub has_typed_mistake: bool,
}

/// The sensors that are KO, with each engine.
type Failed = BTreeSet<(Engine, String)>;

#[derive(Debug, Clone, Default)]
struct System {
    saved: Design,
    failed: Failed,
    /// The newest one last.
    drafts: Vec<Draft>,
    last_engine: Option<Engine>,
}

#[derive(Debug, Clone)]
struct Draft {
    before: Design,
    after: Design,
    has_typed_mistake: bool,
}

impl Draft {
    /// The saved files, with what this draft has changed.
    fn applied_to(&self, saved: &Design) -> Design {
        let mut design = saved.clone();
        if self.after.has_qos_1 != self.before.has_qos_1 {
            design.has_qos_1 = self.after.has_qos_1;
        }
        if self.after.added_sensor != self.before.added_sensor {
            design.added_sensor.clone_from(&self.after.added_sensor);
        }
        design
    }
}

/// The Lab while it is open.
#[derive(Debug, Default)]
struct Lab {
    place: Place,
    engine: Engine,
    design: Design,
    has_typed_mistake: bool,
    /// The files before the last change, and the sensors if that was a reset. Saving may be a change
    /// of its own, which adds the real machines, so the model undoes nothing before it.
    undo: Option<(Design, Option<Failed>)>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    systems: BTreeMap<Place, System>,
    lab: Option<Lab>,
    /// The index of the draft that the last step must offer.
    pub offered_draft: Option<usize>,
    /// Whether the last step was a start with another engine than before.
    pub has_other_engine: bool,
}

impl Model {
    pub(super) fn view(&self) -> Option<View> {
        let lab = self.lab.as_ref()?;
        let failed = &self.systems[lab.place].failed;
        let mut sensors = sensors(&lab.design);
        sensors.retain(|sensor| failed.contains(&(lab.engine, sensor.clone())));
        Some(View {
            engine: lab.engine,
            design: lab.design.clone(),
            failed_sensors: sensors.into_iter().collect(),
            has_typed_mistake: lab.has_typed_mistake,
        })
    }

    pub(super) fn apply(&mut self, step: &Step) {
        let offered_draft = self.offered_draft.take();
        self.has_other_engine = false;
        match *step {
            Step::Start { place, engine, is_fresh } => self.start(place, engine, is_fresh),
            Step::New(place) => drop(self.systems.insert(place, System::default())),
            Step::Copy { from, to } => {
                let saved = self.systems[from].saved.clone();
                self.systems.insert(to, System { saved, ..System::default() });
            }
            Step::Move { from, to } => {
                let system = self.systems.remove(from).expect("a folder");
                self.systems.insert(to, system);
            }
            Step::Delete(place) => drop(self.systems.remove(place)),
            Step::EditOutside(place) => self.systems.entry(place).or_default().saved.comments += 1,
            Step::Quit | Step::Kill => self.end(),
            Step::Open(place) => {
                self.end();
                self.start(place, "native", false);
            }
            Step::SaveAs(place) => {
                let lab = self.lab.as_mut().expect("the Lab is open");
                let old = self.systems[lab.place].clone();
                let new = System { saved: lab.design.clone(), drafts: Vec::new(), ..old };
                self.systems.insert(place, new);
                lab.place = place;
                lab.undo = None;
            }
            _ => self.work(step, offered_draft),
        }
    }

    fn start(&mut self, place: Place, engine: Engine, is_fresh: bool) {
        let system = self.systems.entry(place).or_default();
        if is_fresh {
            system.failed.clear();
        }
        let last_engine = system.last_engine.replace(engine);
        self.has_other_engine = !is_fresh && last_engine.is_some_and(|last| last != engine);
        self.offered_draft = system.drafts.iter().rposition(|draft| {
            draft.has_typed_mistake || draft.applied_to(&system.saved) != system.saved
        });
        self.lab = Some(Lab { place, engine, design: system.saved.clone(), ..Lab::default() });
    }

    fn end(&mut self) {
        let Lab { place, design, has_typed_mistake, .. } = self.lab.take().expect("it is open");
        let system = self.systems.entry(place).or_default();
        if design != system.saved || has_typed_mistake {
            let before = system.saved.clone();
            system.drafts.push(Draft { before, after: design, has_typed_mistake });
        }
    }

    /// Applies a step that stays within the open system.
    fn work(&mut self, step: &Step, offered_draft: Option<usize>) {
        let lab = self.lab.as_mut().expect("the Lab is open");
        let system = self.systems.entry(lab.place).or_default();
        let before = lab.design.clone();
        match step {
            Step::Continue => {
                let draft = system.drafts.remove(offered_draft.expect("an offer"));
                lab.design = draft.applied_to(&system.saved);
                lab.has_typed_mistake = draft.has_typed_mistake;
            }
            Step::Click(sensor) => {
                let key = (lab.engine, sensor.clone());
                if !system.failed.remove(&key) {
                    system.failed.insert(key);
                }
            }
            Step::EditRule | Step::TypeRule => lab.design.has_qos_1 ^= true,
            Step::TypeMistake => lab.has_typed_mistake = true,
            Step::AddBoard => lab.design.added_sensor = Some("sensor7".to_owned()),
            Step::RenameSensor(name) => lab.design.added_sensor = Some(name.clone()),
            Step::Undo if lab.has_typed_mistake => lab.has_typed_mistake = false,
            Step::Undo => {
                let (design, failed) = lab.undo.take().expect("a change");
                lab.design = design;
                if let Some(failed) = failed {
                    system.failed = failed;
                }
                return;
            }
            Step::Reset => {
                lab.design = system.saved.clone();
                lab.undo = Some((before, Some(std::mem::take(&mut system.failed))));
                return;
            }
            Step::PlayDemo => system.failed.clear(),
            Step::Save => {
                system.saved = lab.design.clone();
                lab.undo = None;
            }
            _ => unreachable!("{step:?} leaves the system"),
        }
        if lab.design != before {
            lab.undo = Some((before, None));
        }
    }

    /// One of the steps that are possible now. A step is listed as often as its weight says.
    pub(super) fn random_step(&self, engines: &[Engine], random: &mut Random) -> Step {
        let (folders, free): (Vec<_>, Vec<_>) =
            FOLDERS.into_iter().partition(|folder| self.systems.contains_key(folder));
        let place = pick(&[&folders[..], &folders, &[BUILT_IN]].concat(), random);
        let free = if free.is_empty() { None } else { Some(pick(&free, random)) };
        let mut steps = Vec::new();
        let mut add = |weight, step| steps.extend(std::iter::repeat_n(step, weight));
        let Some(lab) = &self.lab else {
            let engine = pick(engines, random);
            add(9, Step::Start { place, engine, is_fresh: false });
            add(1, Step::Start { place, engine, is_fresh: true });
            if let Some(to) = free {
                add(2, Step::New(to));
                if place != BUILT_IN {
                    add(2, Step::Copy { from: place, to });
                    add(4, Step::Move { from: place, to });
                }
            }
            if place != BUILT_IN {
                add(2, Step::EditOutside(place));
                add(1, Step::Delete(place));
            }
            return pick(&steps, random);
        };
        add(5, Step::Click(pick(&sensors(&lab.design), random)));
        add(4, Step::Quit);
        add(1, Step::Open(place));
        // Mosquitto saves a message after it has acknowledged it, so a kill may lose a click.
        if lab.engine == "native" {
            add(2, Step::Kill);
        }
        if self.offered_draft.is_some() {
            add(40, Step::Continue);
        }
        if lab.has_typed_mistake || lab.undo.is_some() {
            add(3, Step::Undo);
        }
        if !lab.has_typed_mistake {
            add(2, Step::EditRule);
            add(1, Step::TypeRule);
            add(1, Step::TypeMistake);
            add(1, Step::PlayDemo);
            if let Some(sensor) = &lab.design.added_sensor {
                add(4, Step::Click(sensor.clone()));
                add(3, Step::RenameSensor(format!("door{}", random.next_u64() % 100_000)));
            } else {
                add(2, Step::AddBoard);
            }
            // Two resets in a row are undone together.
            if !matches!(lab.undo, Some((_, Some(_)))) {
                add(2, Step::Reset);
            }
            if lab.place != BUILT_IN {
                add(2, Step::Save);
            }
            if let Some(to) = free {
                add(2, Step::SaveAs(to));
            }
        }
        pick(&steps, random)
    }

    /// The steps that look at each system once more, so that no loss stays unseen.
    pub(super) fn last_visits(&self) -> Vec<Step> {
        let mut steps = if self.lab.is_some() { vec![Step::Quit] } else { Vec::new() };
        for (&place, system) in &self.systems {
            let engine = system.last_engine.unwrap_or("native");
            steps.extend([Step::Start { place, engine, is_fresh: false }, Step::Quit]);
        }
        steps
    }
}

fn sensors(design: &Design) -> Vec<String> {
    (1..=6).map(|number| number.to_string()).chain(design.added_sensor.clone()).collect()
}

fn pick<T: Clone>(all: &[T], random: &mut Random) -> T {
    let index = random.next_u64() % all.len() as u64;
    all[usize::try_from(index).expect("an index")].clone()
}
