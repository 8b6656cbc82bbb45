//! Tests what the Lab shows of brokers that run elsewhere, and that it knows only through its own
//! clients. A second live world stands for the other machines.
#![cfg(all(feature = "live", target_os = "linux"))]

use twinboard_configuration::conf::scenario::Condition;
use twinboard_configuration::system::CableName;
use twinboard_execution::world::condition::holds;
use twinboard_messaging::cable::CableCommand;

use super::own_clients::{LiveLab, dual_board};
use super::*;

/// The system for a laptop as earlier releases have saved it.
fn laptop(real: &LiveLab) -> Folder {
    let mut folder = laptop_with_heartbeats(real);
    let scenario = folder.files.get_mut("scenario.toml").expect("a file");
    *scenario = scenario.replace("confirmed_by", "# confirmed_by");
    folder
}

/// The system that *Save as…* writes for a laptop.
fn laptop_with_heartbeats(real: &LiveLab) -> Folder {
    let mut folder = dual_board();
    for (host, broker) in real.snapshot.brokers() {
        folder
            .set_machine(host.name.as_str(), &format!("127.0.0.1:{}", broker.port))
            .expect("a board");
    }
    let files = folder.machine_files().into_iter();
    let files = files
        .filter_map(|(name, text)| Some((name.strip_prefix("machines/laptop/")?.to_owned(), text)));
    Folder::of("laptop", files.collect())
}

fn real_machines() -> LiveLab {
    let mut real = LiveLab::start(&dual_board());
    real.wait_until(|lab| lab.app.shows("The displays are up to date"));
    real
}

#[test]
fn a_laptop_shows_only_what_it_knows() {
    let real = real_machines();
    let send = |command: Command| real.world().requests.send(command.into()).expect("it runs");
    let mut lab = LiveLab::start(&laptop(&real));
    lab.wait_until(|lab| lab.app.shows("Connected to Board 2"));
    lab.wait_until(|lab| lab.app.shows("Select bridge_to_broker1: Connected"));
    lab.app.expect(&["Select Board 1's broker: Not known", "Select Board 2's broker: Running"]);
    assert!(lab.app.find("Cut cable*").is_none() && !lab.app.shows_part("Restart Board"));
    assert!(lab.app.find("Power off*").is_none() && !lab.app.shows_part("Click \"Cut\""));
    // The timeline has no lanes of the brokers and the bridge.
    assert!(lab.app.shows_part("Timeline of Global display"), "{:?}", lab.app.names());
    for lane in ["Timeline of Board", "Timeline of Bridge"] {
        assert!(!lab.app.shows_part(lane), "{:?}", lab.app.names());
    }

    for state in ["KO", "OK", "KO"] {
        send(Command::Toggle { program: program("card1_monitor"), sensor: 2.into() });
        lab.wait_until(|lab| lab.app.shows(&format!("Global display shows sensor 2 as {state}")));
    }
    send(Command::Cable {
        cable: CableName::new("bridge_to_broker1"),
        command: CableCommand::cut(),
    });
    lab.wait_until(|lab| lab.app.shows("The bridge is not connected"));
    lab.app
        .expect(&["bridge_to_broker1: Not connected", "sensor 2 as KO; this may be out of date"]);
    assert!(lab.app.shows("Global display shows sensor 5 as OK"));

    send(Command::Node { node: program("board2"), action: Action::Kill });
    lab.wait_until(|lab| lab.app.shows("Select Board 2's broker: Not reached"));
    lab.wait_until(|lab| lab.app.shows("Global display is not connected"));
    lab.app.expect(&["bridge_to_broker1: Not known"]);
    assert!(lab.snapshot.verdict.is_kept(), "{:?}", lab.snapshot.verdict.breaches);
}

#[test]
fn restarts_of_the_real_broker_are_no_takeovers() {
    let real = real_machines();
    let act = |action| {
        let command = Command::Node { node: program("board2"), action };
        real.world().requests.send(command.into()).expect("it runs");
    };
    let failed_attempts = |lab: &LiveLab| lab.snapshot.lab.attempts("global_display").count;
    let is_online = |lab: &LiveLab| lab.snapshot.programs().all(|(_, program)| program.is_online());
    let mut lab = LiveLab::start(&laptop(&real));
    lab.wait_until(is_online);
    for _ in 0..3 {
        let before = failed_attempts(&lab);
        act(Action::Kill);
        lab.wait_until(|lab| failed_attempts(lab) > before);
        act(Action::Start);
        lab.wait_until(is_online);
    }
    lab.wait_until(|lab| holds(&Condition::Quiet, &lab.snapshot));
    assert!(lab.snapshot.lab.causes.is_empty(), "{:?}", lab.snapshot.lab.causes);
}

#[test]
fn a_client_id_of_the_real_system_is_named() {
    let real = real_machines();
    let mut files = laptop(&real);
    let scenario = files.files.get_mut("scenario.toml").expect("a file");
    *scenario = scenario.replace("global_display_watcher", "global_display");
    let mut lab = LiveLab::start(&files);
    lab.wait_until(|lab| lab.app.shows("The client id global_display may be in use elsewhere"));
}

#[test]
fn a_laptop_tells_a_silent_source_from_one_that_is_gone() {
    // Board 1 has the files of an earlier release.
    let mut folder = dual_board();
    let scenario = folder.files.get_mut("scenario.toml").expect("a file");
    let kind = "kind = \"card2\"";
    *scenario =
        scenario.replace(kind, &format!("{kind}\nheartbeat = 'twinboard/heartbeat/card2_monitor'"));
    let mut real = LiveLab::start(&folder);
    real.wait_until(|lab| lab.app.shows("The displays are up to date"));
    let mut lab = LiveLab::start(&laptop_with_heartbeats(&real));
    lab.wait_until(|lab| lab.app.shows("Not confirmed: sensors 1, 2, 3"));
    lab.app.expect(&["bridge_to_broker1: Not confirmed", "sensor 2 as OK; this is not confirmed"]);
    assert!(lab.app.shows("Global display shows sensor 5 as OK"));

    let kill = Command::Node { node: program("card2_monitor"), action: Action::Kill };
    real.world().requests.send(kill.into()).expect("it runs");
    lab.wait_until(|lab| lab.app.shows("No heartbeat for sensors 1, 2, 3, 4, 5, 6"));
    lab.app.expect(&["sensor 5 as OK; this may be out of date"]);
    assert!(lab.app.painted().contains(&"no heartbeat"), "the timeline shows it, too");
    let mut topics = lab.snapshot.entries.iter().filter_map(|entry| match &entry.event {
        twinboard_execution::trace::Event::Packet(packet) => packet.topic(),
        _ => None,
    });
    assert!(topics.any(|topic| topic.as_str() == "sensors/all"));
    assert!(topics.all(|topic| !topic.as_str().contains("heartbeat")));
}
