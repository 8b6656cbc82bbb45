//! The part of the [judge](super) that edits the rules of bridges, and lets a bridge move to its
//! second address. The files at the time of a PUBLISH decide who should get its message.

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, System};
use twinboard_execution::verdict::account::{Doubt, Miss, Reason};

use super::claims::{Falsehood, ensure};
use super::schedule::{Lab, Schedule, Step, rules_in};
use super::truth::{Item, Truth};
use super::{Run, generator, judge_schedules, seeds};

impl Run {
    pub(super) fn edit_rule(&mut self, file: &str, index: usize, rule: &str) {
        let mut folder = self.folder.clone();
        let text = &folder.files[file];
        let old = rules_in(text).nth(index).expect("a rule");
        // Two rules may have the same text.
        let lines = text.lines().map(|line| if std::ptr::eq(line, old) { rule } else { line });
        let edited = lines.flat_map(|line| [line, "\n"]).collect();
        folder.files.insert(file.to_owned(), edited);
        self.apply(folder);
    }

    /// Does what *Apply* does in the editor, unless the files are those that run.
    pub(super) fn apply(&mut self, folder: Folder) {
        if folder == self.folder {
            return;
        }
        let scenario = folder.open("host").expect("its files are valid");
        let system = Arc::new(System::build(&folder.name, scenario).expect("a system"));
        self.stopped_bridges.follow_edit(self.world.system(), &system);
        self.folder = folder.clone();
        let command = Command::ChangeSystem(system, Arc::new(folder));
        self.world.execute(command.clone());
        // What a broker has read while it stopped still had the old rules.
        self.truth.look(&mut self.world);
        self.truth.note_command(&command);
    }
}

/// The account blames a rule or an address only if that has changed for this message.
pub(super) fn check_reason(
    truth: &Truth,
    item: &Item,
    reason: Option<Reason>,
) -> Result<(), Falsehood> {
    let (client, content) = item;
    match reason {
        Some(Reason::Miss(Miss::RulesChanged) | Reason::Doubt(Doubt::RulesChanged)) => {
            let mut publications = truth.publications_of(content);
            let was_edited = publications.any(|it| truth.systems_since(it).count() > 1);
            ensure(was_edited, "rules are blamed that have not changed", item)
        }
        Some(Reason::Miss(Miss::OtherAddress)) => {
            let own_broker = truth.clients.last_brokers.get(client);
            let went_elsewhere = truth.remote_ends(content).any(|end| Some(end) != own_broker);
            ensure(went_elsewhere, "it went to no other address", item)
        }
        _ => Ok(()),
    }
}

/// Plays a schedule with changed bridges for each seed, on the files that `folder` makes for it.
fn judge_changes(name: &str, folder: impl Fn(u64) -> Folder) {
    let labs: Vec<_> = seeds().map(|seed| (Lab::of(&folder(seed)), seed)).collect();
    let schedules =
        labs.iter().map(|(lab, seed)| (lab, generator::schedule_with_changed_bridges(lab, *seed)));
    judge_schedules(name, schedules.collect());
}

/// Plays fixed steps with all checks.
fn judge_steps(folder: &Folder, seed: u64, steps: &[&str]) {
    let schedule = Schedule { seed, steps: steps.iter().copied().map(Step::parse).collect() };
    let played = super::play(&Lab::of(folder), &schedule);
    played.map_err(|(falsehood, _)| falsehood).expect("all is true");
}

/// Its bridge keeps the subscriptions of its old rules.
fn dual_board_like_mosquitto() -> Folder {
    let mut folder = Folder::builtin("dual-board").expect("it is built in");
    let conf = folder.files.get_mut("board2.conf").expect("the file with the bridge");
    conf.insert_str(0, "like_mosquitto true\n");
    folder
}

#[test]
fn what_an_old_subscription_brings_is_no_duplicate() {
    let edit = "edit board2.conf 1 topic sensors/card1 out 2; 2.365922";
    judge_steps(&dual_board_like_mosquitto(), 32, &[edit]);
}

#[test]
fn a_bridge_whose_last_incoming_rule_is_gone_need_not_subscribe_again() {
    let steps = [
        "edit board1.conf 0 topic count both 2; 0.5",
        "kill = { broker = 'board2' }; 0.25",
        "erase_disk = 'board2'; 2.1",
    ];
    judge_steps(&Folder::builtin("counting").expect("it is built in"), 91021, &steps);
}

/// The connection ends while the copy for the new rule waits for its commit.
#[test]
fn a_retained_message_that_a_new_rule_has_queued_does_not_lack_a_rule() {
    let steps = [
        "disk_full = 'board1'; 0.479022",
        "console = 'mosquitto_pub -h board2 -t sensors/card1 -q 1 -V 5 -i p6 -m m6 -r'; 0.417207",
        "power_on = 'board1'; 3.746273",
        "edit board2.conf 1 topic # out 2; 0.111792",
        "disk_full = 'board2'; 0.003262",
        "console = 'mosquitto_pub -h board1 -t other -q 0 -i \"\" -m m17 -r'; 0.291133",
    ];
    judge_steps(&Folder::builtin("dual-board").expect("it is built in"), 58, &steps);
}

/// A broker like mosquitto loses messages when it is killed, so it gets only quiet schedules.
#[test]
fn the_lab_tells_the_truth_about_edited_rules() {
    judge_changes("edited rules", |seed| {
        if generator::is_quiet(seed) && seed.is_multiple_of(2) {
            return dual_board_like_mosquitto();
        }
        let name = if seed % 4 == 1 { "counting" } else { "dual-board" };
        Folder::builtin(name).expect("it is built in")
    });
}

/// The bridge of `leaf` has the addresses of `hub` and `reserve`. For half of the seeds, a second
/// bridge leads from `reserve` to `hub`.
fn with_second_address(seed: u64) -> Folder {
    let bridge = |name, addresses, direction| {
        format!(
            "connection {name}\naddress {addresses}\nremote_clientid {name}\nrestart_timeout 1\n\
             topic up out 2\ntopic down {direction} 2\n"
        )
    };
    let onward =
        if seed % 4 < 2 { bridge("onward", "localhost:1883", "out") } else { String::new() };
    let link = bridge("link", "localhost:1883 localhost:1884", "in");
    let mut scenario = "title = 'Two addresses'\n".to_owned();
    let mut files = BTreeMap::new();
    for (name, port, bridge) in
        [("hub", 1883, ""), ("reserve", 1884, &onward), ("leaf", 1885, &link)]
    {
        scenario += &format!(
            "[[board]]\nname = '{name}'\nconf = '{name}.conf'\n\
             program = [{{ name = 'at_{name}', kind = 'client', topics = ['up', 'down'] }}]\n"
        );
        let conf =
            format!("listener {port} 127.0.0.1\nallow_anonymous true\npersistence true\n{bridge}");
        files.insert(format!("{name}.conf"), conf);
    }
    files.insert(SCENARIO_FILE.to_owned(), scenario);
    Folder::of("two-addresses", files)
}

#[test]
fn the_lab_tells_the_truth_about_a_bridge_with_a_second_address() {
    judge_changes("second address", with_second_address);
}

/// The second broker has restored a session that belongs to the bridge, and to no subscriber.
#[test]
fn a_stored_session_at_the_second_address_is_no_subscriber() {
    let steps = [
        "stop = { broker = 'hub' }; 4",
        "close the lab and start it; 1",
        "console = 'mosquitto_pub -h reserve -t down -q 2 -m m1'; 3",
        "stop = { broker = 'hub' }; 4",
    ];
    judge_steps(&with_second_address(6), 6, &steps);
}

#[test]
fn the_first_address_gets_what_was_retained_at_the_second() {
    let steps = [
        "stop = { broker = 'hub' }; 4",
        "console = 'mosquitto_pub -h leaf -t up -q 2 -m m1 -r'; 1",
    ];
    judge_steps(&with_second_address(79), 79, &steps);
}

#[test]
fn a_restarted_bridge_knows_that_it_was_at_its_second_address() {
    let steps = [
        "stop = { broker = 'hub' }; 4",
        "console = 'mosquitto_pub -h leaf -t up -q 2 -m m1 -r'; 1",
        "close the lab and start it; 1",
    ];
    judge_steps(&with_second_address(79), 79, &steps);
}
