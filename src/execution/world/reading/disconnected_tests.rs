//! Tests which parts are named as disconnected, and when nobody is said to serve a pair's clients.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, Command, NodeName, System};
use twinboard_messaging::cable::CableCommand;

use crate::verdict::Note;
use crate::world::fixtures::SimLab;
use crate::world::sim::World;

/// A built-in system with a text replaced in all its files.
fn edited(name: &str, old: &str, new: &str) -> Folder {
    let mut folder = Folder::builtin(name).expect("built in");
    folder.files.values_mut().for_each(|text| *text = text.replace(old, new));
    folder
}

fn names(lab: &mut SimLab) -> Vec<String> {
    lab.snapshot().disconnected_parts().into_iter().map(|part| part.name).collect()
}

fn causes(lab: &mut SimLab) -> Vec<String> {
    let verdict = lab.execute(Command::Judge).0.verdict();
    let why = |note: &Note| if let Note::Cause(why) = note { Some(why.clone()) } else { None };
    verdict.notes.iter().filter_map(why).collect()
}

#[test]
fn a_mistyped_port_is_named_unless_a_fault_hides_it() {
    let bridge = "bridge_to_broker1";
    let mut lab = SimLab::of(&edited("dual-board", "localhost:1883", "localhost:1893"));
    assert_eq!(names(&mut lab), [bridge]);
    let [cause] = &causes(&mut lab)[..] else { panic!("one cause") };
    assert!(cause.contains(bridge) && cause.contains("localhost:1893"), "{cause}");
    assert_eq!(names(lab.cut(bridge)), [""; 0]);
    assert_eq!(names(lab.mend(bridge).wait(Duration::from_secs(5))), [bridge]);
}

#[test]
fn a_refused_login_has_one_cause_for_each_part() {
    let mut lab = SimLab::of(&edited("dual-board", "anonymous true", "anonymous false"));
    let all = ["bridge_to_broker1", "card1_monitor", "card2_monitor", "global_display"];
    assert_eq!(names(&mut lab), all);
    for part in lab.snapshot().disconnected_parts() {
        assert!(part.sentence.contains("not authorized"), "{part:?}");
    }
    assert_eq!(causes(&mut lab).len(), all.len());
}

#[test]
fn a_program_that_knows_only_the_standby_is_named() {
    let mut lab = SimLab::of(&edited("primary-backup", "second_address", "# second_address"));
    assert_eq!(names(lab.act("primary", Action::Kill)), [""; 0]);
    lab.act("primary", Action::Start).wait(Duration::from_secs(20));
    assert_eq!(names(&mut lab), ["worker", "sensor"]);
}

#[test]
fn a_lazy_bridge_is_not_named() {
    let mut lab = SimLab::of(&edited("counting", "\naddress ", "\nstart_type lazy\naddress "));
    assert_eq!(names(lab.wait(Duration::from_mins(5))), [""; 0]);
}

#[test]
fn no_start_fault_or_repair_raises_an_alarm() {
    let watch = |world: &mut World, what: &str| {
        for _ in 0..30 {
            world.run_until(world.now() + Duration::from_millis(400));
            let snapshot = world.snapshot();
            assert_eq!(snapshot.disconnected_parts(), [], "{what}");
            assert_eq!(snapshot.unserved_pair(), None, "{what}");
        }
    };
    for name in ["dual-board", "primary-backup", "redundant-tree", "cluster", "gateway"] {
        // By default, a bridge pauses for up to 30 seconds.
        let folder = edited(name, "\nrestart_timeout", "\n# restart_timeout");
        let system = System::build(name, folder.open("host").expect("a scenario"));
        let mut world = World::new(Arc::new(system.expect("a system")), 1).expect("a world");
        watch(&mut world, name);
        let snapshot = world.snapshot();
        let mut trials = Vec::new();
        for (host, broker) in snapshot.brokers().take(2) {
            let act = |action| Command::Node { node: broker.name.clone(), action };
            trials.push([Action::Freeze, Action::Thaw].map(act));
            trials.push([false, true].map(|on| Command::Power { board: host.name.clone(), on }));
        }
        for cable in snapshot.cables.iter().filter(|cable| cable.dialer.is_some()).take(3) {
            let act = |command| Command::Cable { cable: cable.name.clone(), command };
            trials.push([CableCommand::cut(), CableCommand::Mend].map(act));
            trials.push([CableCommand::cut_silently(), CableCommand::Mend].map(act));
        }
        for commands in trials {
            let mut world = world.clone();
            for command in commands {
                let what = format!("{name}: {command:?}");
                world.execute(command);
                watch(&mut world, &what);
            }
        }
    }
}

#[test]
fn a_machine_that_waits_for_its_partner_says_so_once() {
    let refusing = edited("primary-backup", "\ntakeover", "\nwithout_standby refuse\ntakeover");
    let mut lone_primary = SimLab::of(&refusing);
    lone_primary.act("backup", Action::Kill);
    let mut lone_standby = SimLab::builtin("primary-backup");
    lone_standby.power("backup", false).power("primary", false).power("backup", true);
    for (lab, header) in [
        (&mut lone_primary, "Nobody serves: Primary waits for Backup"),
        (&mut lone_standby, "Nobody serves: Backup waits for Primary"),
    ] {
        assert_eq!(lab.snapshot().unserved_pair().expect(header).1, header);
        assert_eq!(names(lab), [""; 0]);
        let causes = causes(lab);
        assert_matches!(&causes[..], [one] if one.contains("its partner"));
    }
    assert_eq!(lone_primary.act("backup", Action::Start).snapshot().unserved_pair(), None);
    assert_eq!(causes(&mut lone_primary).len(), 1, "the refusals are still explained");
}

#[test]
fn clients_that_come_just_before_the_machines_meet_get_no_cause() {
    let mut lab = SimLab::of(&edited("primary-backup", "rate = 10", "rate = 0"));
    for _ in 0..30 {
        lab.act("backup", Action::Kill).act("primary", Action::Kill);
        lab.0.execute(Command::Node { node: NodeName::new("primary"), action: Action::Start });
        lab.act("backup", Action::Start);
    }
    assert_eq!(causes(&mut lab), [""; 0]);
}
