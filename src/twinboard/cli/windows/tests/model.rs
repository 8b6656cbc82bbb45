//! Says what a user expects after each step, and chooses random steps. It shares no code with the
//! application, and knows nothing of data folders.
//!
//! All systems begin as the dual board. [`Design`] has what the user changes in their files, and
//! [`Retained`] what the brokers then hold.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::random::Random;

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
    /// Makes a folder anew, with the same files, as `git switch` and back does.
    Recreate(Place),
    /// Adds a comment to `board1.conf` with another program.
    EditOutside(Place),

    Continue,
    Click(String),
    /// Switches the first rule between QoS 2 and 1, on the map.
    EditRule,
    /// The same in *Files*, with *Apply*.
    TypeRule,
    /// Switches the first rule between `in` and `out`.
    TurnRule,
    /// Switches the persistent session of card 2's monitor.
    SwitchSession,
    /// Clicks a switch of a part twice.
    SwitchOffAndOn {
        switch: &'static str,
        part: &'static str,
    },
    /// Writes a text into a field of a part's inspector, and undoes that.
    FillInAndUndo {
        part: &'static str,
        field: &'static str,
        text: &'static str,
    },
    /// Gives card 1's monitor a further sensor, and undoes that.
    AddToCard1AndUndo,
    TypeMistake,
    AddBoard,
    /// Gives the third board a second sensor.
    AddSensor,
    /// Switches the first sensor of the third board between OK and KO, and "shut" and "open".
    ChangeValues,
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
    pub rule: Rule,
    /// The sensors of a third board.
    pub added: Vec<Sensor>,
    /// Whether card 2's monitor has a clean session.
    pub has_clean_session: bool,
    pub comments: usize,
}

/// The bridge's rule for `sensors/card1`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Rule {
    pub has_qos_1: bool,
    pub is_out: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sensor {
    pub name: String,
    /// Whether it is "shut" or "open". An open one counts as failed.
    pub has_texts: bool,
}

/// What the user can see.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct View {
    pub engine: Engine,
    pub design: Design,
    pub failed_sensors: BTreeSet<String>,
    /// For each broker that reports its retained messages, the sensors that have failed in them.
    pub retained: Vec<BTreeSet<String>>,
    pub has_typed_mistake: bool,
}

/// What the brokers of one engine retain.
#[derive(Debug, Clone, Default)]
struct Retained {
    /// The sensors that have failed, according to the brokers of their own boards.
    failed: BTreeSet<String>,
    /// Those of board 1 that have failed according to board 2.
    forwarded: BTreeSet<String>,
    /// The sensors whose retained value is a text.
    texts: BTreeSet<String>,
}

impl Retained {
    /// Applies what these files do as soon as they run. Returns the sensors whose states are lost.
    fn run(&mut self, design: &Design) -> Vec<String> {
        let mut lost = Vec::new();
        if !design.rule.is_out {
            self.forwarded = self.failed_among(&["1", "2", "3"]);
        }
        for Sensor { name, has_texts } in &design.added {
            // A program overwrites a value that its sensor cannot have.
            let is_other_kind =
                if *has_texts { self.texts.insert(name.clone()) } else { self.texts.remove(name) };
            if is_other_kind {
                self.failed.remove(name);
                lost.push(name.clone());
            }
        }
        lost
    }

    fn failed_among(&self, sensors: &[impl ToString]) -> BTreeSet<String> {
        sensors.iter().map(ToString::to_string).filter(|name| self.failed.contains(name)).collect()
    }

    fn by_broker(&self, design: &Design) -> Vec<BTreeSet<String>> {
        let at_board_2 = &self.forwarded | &self.failed_among(&["4", "5", "6"]);
        let mut all = vec![self.failed_among(&["1", "2", "3"]), at_board_2];
        if !design.added.is_empty() {
            all.push(self.failed_among(&sensors(design)[6..]));
        }
        all
    }
}

type Data = BTreeMap<Engine, Retained>;

#[derive(Debug, Clone, Default)]
struct System {
    saved: Design,
    data: Data,
    /// The newest one last.
    drafts: Vec<Draft>,
    last_engine: Option<Engine>,
    /// Whether it was moved or made anew since its last start. After both, nothing identifies it.
    has_other_folder: bool,
}

#[derive(Debug, Clone)]
struct Draft {
    before: Design,
    after: Design,
    has_typed_mistake: bool,
    data: Data,
    fate: Fate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    RanLast,
    Offered,
    Reset,
}

impl Draft {
    /// The saved files, with those that this draft has changed.
    fn applied_to(&self, saved: &Design) -> Design {
        let mut design = saved.clone();
        if self.after.rule != self.before.rule {
            design.rule = self.after.rule;
        }
        // Both are in `scenario.toml`.
        if self.after.added != self.before.added
            || self.after.has_clean_session != self.before.has_clean_session
        {
            design.has_clean_session = self.after.has_clean_session;
            design.added.clone_from(&self.after.added);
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
    /// The files before the last change, and the data if that was a reset. Saving may be a change
    /// of its own, which adds the real machines, so the model undoes nothing before it.
    undo: Option<(Design, Option<Data>)>,
}

impl Lab {
    fn is_edited(&self, system: &System) -> bool {
        self.design != system.saved || self.has_typed_mistake
    }

    fn leave_draft(&self, system: &mut System, fate: Fate) {
        if self.is_edited(system) {
            system.drafts.push(Draft {
                before: system.saved.clone(),
                after: self.design.clone(),
                has_typed_mistake: self.has_typed_mistake,
                data: system.data.clone(),
                fate,
            });
        }
    }

    fn take_draft(&mut self, draft: Draft, system: &mut System) {
        self.design = draft.applied_to(&system.saved);
        self.has_typed_mistake = draft.has_typed_mistake;
        system.data = draft.data;
    }
}

#[derive(Debug, Default)]
pub(super) struct Model {
    systems: BTreeMap<Place, System>,
    /// The paths at which a system has been. A folder that another program puts there gets its data.
    used: BTreeSet<Place>,
    lab: Option<Lab>,
    /// The index of the draft that the last step must offer.
    pub offered_draft: Option<usize>,
    /// Whether the last step was a start with another engine than before.
    pub has_other_engine: bool,
    /// The sensors that have got other values since the last start, and so have lost their states.
    pub lost: Vec<String>,
}

impl Model {
    pub(super) fn view(&self) -> Option<View> {
        let lab = self.lab.as_ref()?;
        let retained = &self.systems[lab.place].data[lab.engine];
        Some(View {
            engine: lab.engine,
            design: lab.design.clone(),
            failed_sensors: retained.failed_among(&sensors(&lab.design)),
            retained: if lab.engine == "mosquitto" {
                vec![]
            } else {
                retained.by_broker(&lab.design)
            },
            has_typed_mistake: lab.has_typed_mistake,
        })
    }

    pub(super) fn is_edited(&self) -> bool {
        self.lab.as_ref().is_some_and(|lab| lab.is_edited(&self.systems[lab.place]))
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
                self.systems.insert(to, System { has_other_folder: true, ..system });
            }
            Step::Delete(place) => drop(self.systems.remove(place)),
            Step::Recreate(place) => self.systems.entry(place).or_default().has_other_folder = true,
            Step::EditOutside(place) => self.systems.entry(place).or_default().saved.comments += 1,
            Step::Quit | Step::Kill => self.end(),
            Step::Open(place) => {
                self.end();
                self.start(place, "native", false);
            }
            Step::SaveAs(place) => {
                let lab = self.lab.as_mut().expect("the Lab is open");
                let old = self.systems[lab.place].clone();
                if old.saved.added.is_empty() && !lab.design.added.is_empty() {
                    self.systems.entry(lab.place).or_default().data.clear();
                }
                let new = System { saved: lab.design.clone(), drafts: Vec::new(), ..old };
                self.systems.insert(place, new);
                lab.place = place;
                lab.undo = None;
            }
            _ => self.work(step, offered_draft),
        }
        self.used.extend(self.systems.keys());
        if let Some(lab) = &self.lab {
            let system = self.systems.entry(lab.place).or_default();
            self.lost.extend(system.data.entry(lab.engine).or_default().run(&lab.design));
        }
    }

    fn start(&mut self, place: Place, engine: Engine, is_fresh: bool) {
        let system = self.systems.entry(place).or_default();
        system.has_other_folder = false;
        self.lost.clear();
        if is_fresh {
            system.data.clear();
        }
        let last_engine = system.last_engine.replace(engine);
        self.has_other_engine = !is_fresh && last_engine.is_some_and(|last| last != engine);
        let lab = Lab { place, engine, design: system.saved.clone(), ..Lab::default() };
        let lab = self.lab.insert(lab);
        if let Some(draft) = system.drafts.pop_if(|draft| draft.fate == Fate::RanLast) {
            if draft.before == system.saved && !is_fresh {
                return lab.take_draft(draft, system);
            }
            system.drafts.push(Draft { fate: Fate::Offered, ..draft });
        }
        let newest = system.drafts.iter().rposition(|draft| {
            draft.has_typed_mistake || draft.applied_to(&system.saved) != system.saved
        });
        self.offered_draft = newest.filter(|index| system.drafts[*index].fate != Fate::Reset);
    }

    fn end(&mut self) {
        let lab = self.lab.take().expect("it is open");
        lab.leave_draft(self.systems.entry(lab.place).or_default(), Fate::RanLast);
    }

    /// Applies a step that stays within the open system.
    fn work(&mut self, step: &Step, offered_draft: Option<usize>) {
        let lab = self.lab.as_mut().expect("the Lab is open");
        let system = self.systems.entry(lab.place).or_default();
        let before = lab.design.clone();
        let switch = |name: &str| Sensor { name: name.to_owned(), has_texts: false };
        match step {
            Step::Continue => {
                let draft = system.drafts.remove(offered_draft.expect("an offer"));
                return lab.take_draft(draft, system);
            }
            Step::Click(sensor) => {
                let failed = &mut system.data.entry(lab.engine).or_default().failed;
                if !failed.remove(sensor) {
                    failed.insert(sensor.clone());
                }
            }
            Step::EditRule | Step::TypeRule => lab.design.rule.has_qos_1 ^= true,
            Step::TurnRule => lab.design.rule.is_out ^= true,
            Step::SwitchSession => lab.design.has_clean_session ^= true,
            Step::SwitchOffAndOn { .. } | Step::FillInAndUndo { .. } | Step::AddToCard1AndUndo => {
                lab.undo = None;
            }
            Step::TypeMistake => lab.has_typed_mistake = true,
            Step::AddBoard => {
                lab.design.added = vec![switch("sensor7")];
                for retained in system.data.values_mut() {
                    retained.failed = retained.failed_among(&sensors(&before));
                    retained.texts.clear();
                }
            }
            Step::AddSensor => lab.design.added.push(switch("sensor8")),
            Step::ChangeValues => lab.design.added[0].has_texts ^= true,
            Step::RenameSensor(name) => lab.design.added[0].name.clone_from(name),
            Step::Undo if lab.has_typed_mistake => lab.has_typed_mistake = false,
            Step::Undo => {
                let (design, data) = lab.undo.take().expect("a change");
                lab.design = design;
                if let Some(data) = data {
                    system.data = data;
                    if lab.is_edited(system) {
                        system.drafts.pop();
                    }
                }
                return;
            }
            Step::Reset => {
                lab.leave_draft(system, Fate::Reset);
                lab.design = system.saved.clone();
                lab.undo = Some((before, Some(std::mem::take(&mut system.data))));
                return;
            }
            Step::PlayDemo => system.data.clear(),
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
            add(2, Step::Start { place, engine, is_fresh: true });
            let is_as_last_seen = place != BUILT_IN && !self.systems[place].has_other_folder;
            if let Some(to) = free {
                add(2, Step::New(to));
                if is_as_last_seen && !self.used.contains(to) {
                    add(2, Step::Copy { from: place, to });
                    add(if folders_have_ids() { 4 } else { 0 }, Step::Move { from: place, to });
                }
            }
            if is_as_last_seen {
                add(2, Step::Recreate(place));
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
            add(2, Step::SwitchSession);
            add(1, Step::SwitchOffAndOn { switch: "Retain", part: "Card 1 monitor" });
            add(
                1,
                Step::FillInAndUndo {
                    part: "Card 2 monitor",
                    field: "Name of sensor 5",
                    text: "pump",
                },
            );
            add(
                1,
                Step::FillInAndUndo { part: "Board 1's broker", field: "Port of *", text: "2883" },
            );
            add(1, Step::AddToCard1AndUndo);
            // With `out`, nobody would publish board 2's copy of `sensors/card1` again.
            if !lab.design.rule.is_out {
                add(1, Step::SwitchOffAndOn { switch: "Disk", part: "Board 2's broker" });
            }
            add(1, Step::TypeMistake);
            add(1, Step::PlayDemo);
            // With `out`, mosquitto sends board 2's old copy back, in a race with the monitor.
            if engines == ["native"] {
                add(3, Step::TurnRule);
            }
            if let Some(sensor) = lab.design.added.first() {
                add(4, Step::Click(sensor.name.clone()));
                add(3, Step::ChangeValues);
                if lab.design.added.len() == 1 && sensor.name == "sensor7" {
                    add(3, Step::AddSensor);
                }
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
    let added = design.added.iter().map(|sensor| sensor.name.clone());
    (1..=6).map(|number| number.to_string()).chain(added).collect()
}

/// Whether a temporary folder has an inode and a birth time, by which it is known after a move.
pub(super) fn folders_have_ids() -> bool {
    let created = tempfile::tempdir().and_then(|folder| folder.path().metadata()?.created());
    cfg!(unix) && created.is_ok_and(|time| time > std::time::UNIX_EPOCH)
}

fn pick<T: Clone>(all: &[T], random: &mut Random) -> T {
    let index = random.next_u64() % all.len() as u64;
    all[usize::try_from(index).expect("an index")].clone()
}
