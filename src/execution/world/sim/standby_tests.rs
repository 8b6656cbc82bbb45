//! Tests the failover to a [`standby`](twinboard_messaging::standby) in simulated time. Machine 0 begins as the
//! primary, and machine 1 as its standby. The tests break machines and their link, and check the
//! roles and that each QoS 2 message arrives exactly once.
//!
//! With `refuse_alone`, a primary that has lost its standby must refuse clients, in the role
//! `Waiting`. `sample::of` takes only some of its cases, except in a full search.

use std::time::Duration;

use twinboard_messaging::broker::settings::Restart;
use twinboard_messaging::broker::status::Role;
use twinboard_messaging::broker::{
    Address, BridgeSettings, Event, Input, Settings, Standby, StoredState,
};
use twinboard_messaging::cable::fault::Delay;
use twinboard_messaging::cable::{CableCommand, Fault};
use twinboard_messaging::defect::{self, Defect};
use twinboard_messaging::mqtt::{BridgeRule, Direction, Message, QoS, Topic};
use twinboard_messaging::random::next_simple;
use twinboard_messaging::standby::Replica;

use super::client::Client;
use super::{ClientNumber, NodeNumber, Sim};
use crate::testing::sample;
use crate::trace;

const PRIMARY_PORT: u16 = 1883;
const STANDBY_PORT: u16 = 1884;
const LINK: &str = "link";
// The values of `refuse_alone`.
const REFUSES_ALONE: bool = true;
const SERVES_ALONE: bool = false;

/// The two machines, a client that publishes on `news`, and one that subscribes to it.
#[derive(Clone)]
struct PairTest {
    sim: Sim,
    machines: [NodeNumber; 2],
    reader: ClientNumber,
    writer: ClientNumber,
    published: Vec<String>,
}

/// The settings of one machine. `other` is the port of its partner.
fn settings(other: u16, is_standby: bool, refuse_alone: bool) -> Settings {
    let other = Address { host: "localhost".to_owned(), port: other };
    let cable = LINK.to_owned();
    let secret = String::new();
    let standby = Standby { other, is_standby, secret, refuse_alone, takeover_after_s: 3, cable };
    Settings { persistence: true, standby: Some(standby), ..Settings::default() }
}

impl PairTest {
    /// A primary, its standby, and two clients.
    fn new(refuse_alone: bool) -> Self {
        let mut sim = Sim::new();
        let machines =
            [(PRIMARY_PORT, STANDBY_PORT), (STANDBY_PORT, PRIMARY_PORT)].map(|(port, other)| {
                sim.add_broker(port, settings(other, port == STANDBY_PORT, refuse_alone))
            });
        sim.watch();
        let client =
            |name: &str| Client::new(machines[0], name, false).with_other_broker(machines[1]);
        let reader = client("reader").with_subscription("news", QoS::ExactlyOnce);
        let reader = sim.add_client(reader);
        let writer = sim.add_client(client("writer"));
        let mut test = Self { sim, machines, reader, writer, published: Vec::new() };
        test.run_seconds(5);
        assert_eq!(test.role(1), Some(Role::Standby { can_take_over: true }));
        test
    }

    fn run_seconds(&mut self, seconds: u64) {
        self.sim.run_for(Duration::from_secs(seconds));
    }

    fn role(&self, machine: usize) -> Option<Role> {
        self.sim.status(self.machines[machine])?.role
    }

    /// Lets the writer publish the next `count` numbers.
    fn publish(&mut self, count: usize) {
        for _ in 0..count {
            let text = (self.published.len() + 1).to_string();
            let topic = Topic::parse("news").expect("a topic");
            let message = Message::new(topic, text.clone(), QoS::ExactlyOnce, false);
            self.sim.client(self.writer).publish(message);
            self.published.push(text);
        }
        self.sim.send_pending(self.writer);
    }

    fn reconnect_reader(&mut self) {
        self.sim.client(self.reader).is_stopped = false;
        self.sim.dial_soon(self.reader);
    }

    fn received(&mut self) -> Vec<String> {
        let payloads = self.sim.client(self.reader).payloads("news");
        payloads.iter().map(|payload| String::from_utf8_lossy(payload).into_owned()).collect()
    }

    /// The events about the pair, of one machine.
    fn events(&self, machine: usize) -> Vec<&str> {
        let name = &self.sim.nodes[self.machines[machine].0].name;
        let texts = self.sim.trace().iter().filter_map(|entry| match &entry.event {
            trace::Event::Broker { board, event: Event::Standby { text } } if board == name => {
                Some(text.as_str())
            }
            _ => None,
        });
        texts.collect()
    }

    fn fail(&mut self, failure: Failure) {
        match failure {
            Failure::Dies(machine) => self.sim.power_off(self.machines[machine]),
            Failure::LinkIsCut => self.sim.apply(LINK, CableCommand::cut()),
            Failure::LinkIsSilent => self.sim.apply(LINK, CableCommand::cut_silently()),
        }
    }

    fn repair(&mut self, failure: Failure) {
        match failure {
            Failure::Dies(machine) => {
                self.sim.power_on_after(self.machines[machine], Duration::ZERO);
            }
            Failure::LinkIsCut | Failure::LinkIsSilent => self.sim.apply(LINK, CableCommand::Mend),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Failure {
    /// A machine loses its power: 0 is the primary.
    Dies(usize),
    /// The link's connection is reset, so both machines notice it at once.
    LinkIsCut,
    /// The link passes nothing, and neither machine is told.
    LinkIsSilent,
}

/// Makes one run for each event in an exchange of three messages, with the failure after that
/// event. Returns the steps at which the failure made the reader receive something else than was
/// published.
fn try_every_step(refuse_alone: bool, failure: Failure) -> Vec<usize> {
    let mut before = PairTest::new(refuse_alone);
    // The standby gets a commit later than the primary's own disk.
    let delay = Delay { ms: 30, ..Delay::default() };
    before.sim.apply(LINK, CableCommand::Set(Fault::both(delay)));
    before.publish(3);
    let mut wrong = Vec::new();
    for step in 0.. {
        let mut test = before.clone();
        test.fail(failure);
        test.run_seconds(10);
        test.publish(1);
        test.run_seconds(10);
        test.repair(failure);
        test.run_seconds(15);
        test.publish(1);
        test.run_seconds(5);
        let published = test.published.clone();
        if test.received() != published {
            wrong.push(step);
        }
        // The exchange is over when all messages have arrived, and no event is due soon.
        if before.received().len() == 3
            && before.sim.next_at() > Some(before.sim.now() + Duration::from_millis(200))
        {
            assert!(step > 30, "the exchange has more than {step} steps");
            break;
        }
        before.sim.step_until(Duration::MAX);
    }
    wrong
}

#[test]
fn nothing_is_lost_when_a_machine_dies() {
    for refuse_alone in [false, true] {
        for machine in [0, 1] {
            let wrong = try_every_step(refuse_alone, Failure::Dies(machine));
            assert_eq!(wrong, [0; 0], "refuse: {refuse_alone}, machine {machine}");
        }
    }
}

#[test]
fn with_refuse_a_cut_of_the_link_loses_nothing() {
    for failure in [Failure::LinkIsCut, Failure::LinkIsSilent] {
        assert_eq!(try_every_step(REFUSES_ALONE, failure), [0; 0], "{failure:?}");
    }
}

/// This and the next tests are the rows of the table in `assets/manual/redundancy.md` that are not
/// tested above.
#[test]
fn a_primary_whose_standby_dies_goes_on_or_refuses_clients() {
    for refuse_alone in [false, true] {
        let mut test = PairTest::new(refuse_alone);
        test.fail(Failure::Dies(1));
        test.publish(2);
        test.run_seconds(10);
        let expected =
            if refuse_alone { Role::Waiting } else { Role::Primary { is_copied: false } };
        assert_eq!(test.role(0), Some(expected));
        assert_eq!(test.received().len(), if refuse_alone { 0 } else { 2 });
        test.repair(Failure::Dies(1));
        test.run_seconds(10);
        assert_eq!(test.role(0), Some(Role::Primary { is_copied: true }));
        assert_eq!(test.received(), test.published);
    }
}

#[test]
fn a_standby_without_the_newest_state_does_not_take_over() {
    for refuse_alone in [false, true] {
        let mut test = PairTest::new(refuse_alone);
        test.fail(Failure::Dies(1));
        test.run_seconds(1);
        test.publish(2);
        test.run_seconds(1);
        test.fail(Failure::Dies(0));
        test.repair(Failure::Dies(1));
        test.run_seconds(30);
        assert_eq!(test.role(1), Some(Role::Standby { can_take_over: false }));
        test.publish(1);
        test.repair(Failure::Dies(0));
        test.run_seconds(20);
        assert_eq!(test.role(0), Some(Role::Primary { is_copied: true }));
        assert_eq!(test.received(), test.published);
    }
}

#[test]
fn after_a_cut_of_the_link_the_old_primary_follows_and_sets_messages_aside() {
    let mut test = PairTest::new(SERVES_ALONE);
    test.fail(Failure::LinkIsCut);
    test.publish(2);
    test.run_seconds(10);
    assert_eq!(test.role(0), Some(Role::Primary { is_copied: false }));
    assert_eq!(test.role(1), Some(Role::Primary { is_copied: false }));
    // The reader is away, so the old primary still has what comes now.
    test.sim.leave(test.reader);
    test.publish(3);
    test.run_seconds(3);
    test.repair(Failure::LinkIsCut);
    test.run_seconds(10);
    assert_eq!(test.role(0), Some(Role::Standby { can_take_over: true }));
    assert_eq!(test.role(1), Some(Role::Primary { is_copied: true }));
    let set_aside =
        "sets aside 3 messages that only it had, in a copy of its store: news, news, news";
    assert!(test.events(0).contains(&set_aside), "{:?}", test.events(0));
    // The next takeover goes the other way.
    test.fail(Failure::Dies(1));
    test.run_seconds(10);
    assert_eq!(test.role(0), Some(Role::Primary { is_copied: false }));
}

/// The disk of the primary was replaced by an empty one, or by an old copy of itself.
#[test]
fn a_primary_without_its_newest_state_follows_its_standby() {
    struct Case {
        refuse_alone: bool,
        has_old_copy: bool,
        both_die: bool,
    }
    for Case { refuse_alone, has_old_copy, both_die } in [
        Case { refuse_alone: false, has_old_copy: false, both_die: false },
        Case { refuse_alone: false, has_old_copy: true, both_die: false },
        Case { refuse_alone: true, has_old_copy: false, both_die: true },
        Case { refuse_alone: false, has_old_copy: true, both_die: true },
    ] {
        let mut test = PairTest::new(refuse_alone);
        let [primary, _] = test.machines;
        test.publish(1);
        test.run_seconds(5);
        let old_disk = test.sim.nodes[primary.0].disk.clone();
        test.sim.power_off(primary);
        test.repair(Failure::Dies(0));
        test.run_seconds(10);
        test.sim.leave(test.reader);
        test.publish(3);
        test.run_seconds(2);
        if both_die {
            test.fail(Failure::Dies(1));
        }
        test.sim.power_off(primary);
        test.sim.empty_disk(primary);
        if has_old_copy {
            test.sim.nodes[primary.0].disk = old_disk;
        }
        if both_die {
            test.repair(Failure::Dies(1));
            test.run_seconds(10);
        }
        test.repair(Failure::Dies(0));
        test.run_seconds(20);
        assert_eq!(test.role(1), Some(Role::Primary { is_copied: true }), "{:?}", test.events(1));
        assert_eq!(test.role(0), Some(Role::Standby { can_take_over: true }));
        test.reconnect_reader();
        test.run_seconds(5);
        assert_eq!(test.received(), test.published);
    }
}

/// The machine that has taken over comes back with an empty disk, so its config file makes it a
/// standby again.
#[test]
fn of_two_standbys_the_one_with_a_copy_takes_over() {
    for refuse_alone in [false, true] {
        let mut test = PairTest::new(refuse_alone);
        test.sim.leave(test.reader);
        test.fail(Failure::Dies(0));
        test.run_seconds(10);
        test.repair(Failure::Dies(0));
        test.publish(3);
        test.run_seconds(10);
        for machine in [0, 1] {
            test.sim.power_off(test.machines[machine]);
        }
        test.sim.empty_disk(test.machines[1]);
        for machine in [0, 1] {
            test.repair(Failure::Dies(machine));
        }
        test.run_seconds(10);
        assert_eq!(test.role(0), Some(Role::Primary { is_copied: true }));
        test.check_losses(refuse_alone, 0);
        assert_eq!(test.received(), test.published);
    }
}

#[test]
fn two_failures_at_random_times_lose_nothing_with_refuse() {
    let all = [Failure::Dies(0), Failure::Dies(1), Failure::LinkIsCut, Failure::LinkIsSilent];
    let start = PairTest::new(REFUSES_ALONE);
    let mut random = 1_u64;
    let mut draw = |below: u64| {
        next_simple(&mut random);
        (random >> 33) % below
    };
    for _ in sample::of(0..300) {
        let mut test = start.clone();
        let mut choose = || all[usize::try_from(draw(4)).expect("a small number")];
        let failures = [choose(), choose()];
        // The pauses before the two failures, and before the two repairs.
        let times = [draw(400), draw(8_000), draw(8_000), draw(8_000)].map(Duration::from_millis);
        test.publish(3);
        test.sim.run_for(times[0]);
        test.fail(failures[0]);
        test.sim.run_for(times[1]);
        test.publish(1);
        test.fail(failures[1]);
        test.sim.run_for(times[2]);
        test.repair(failures[0]);
        test.sim.run_for(times[3]);
        test.repair(failures[1]);
        test.run_seconds(30);
        test.publish(1);
        test.run_seconds(10);
        assert_eq!(test.received(), test.published, "{failures:?} {times:?}");
    }
}

/// Each of five events ends a machine that runs, or starts one that does not. It is followed by a
/// short or a long pause, in which the writer publishes a message for a reader that is away.
#[test]
fn a_machine_that_returns_follows_its_serving_partner_in_every_order_of_failures() {
    const EVENTS: usize = 5;
    for refuse_alone in [false, true] {
        let mut start = PairTest::new(refuse_alone);
        start.sim.leave(start.reader);
        for order in sample::of(0..1_usize << (2 * EVENTS)) {
            let mut test = start.clone();
            let mut is_alive = [true; 2];
            for event in 0..EVENTS {
                // Each event has two bits of `order`: the machine, and the length of the pause.
                let machine = order >> (2 * event) & 1;
                let is_long = order >> (2 * event + 1) & 1 == 1;
                if is_alive[machine] {
                    test.fail(Failure::Dies(machine));
                } else {
                    test.clone().check_return(machine);
                    test.repair(Failure::Dies(machine));
                }
                is_alive[machine] = !is_alive[machine];
                test.publish(1);
                test.run_seconds(if is_long { 15 } else { 1 });
            }
            for machine in [0, 1] {
                test.repair(Failure::Dies(machine));
            }
            test.run_seconds(20);
            test.check_losses(refuse_alone, order);
        }
    }
}

impl PairTest {
    /// Starts a machine. If its partner is serving clients, it must become the standby, and the
    /// partner must keep its state.
    fn check_return(mut self, machine: usize) {
        let partner = 1 - machine;
        // After ten seconds, a machine no longer returns to the role in its config file.
        self.publish(1);
        self.run_seconds(11);
        if matches!(self.role(partner), Some(Role::Primary { .. })) {
            self.repair(Failure::Dies(machine));
            self.run_seconds(5);
            let events = self.events(machine);
            assert_eq!(
                self.role(machine),
                Some(Role::Standby { can_take_over: true }),
                "{events:?}"
            );
            assert_eq!(self.role(partner), Some(Role::Primary { is_copied: true }));
            self.reconnect_reader();
            self.run_seconds(2);
            assert_eq!(self.received().last(), self.published.last());
        }
    }

    /// Asserts that the pair works, and that a message is missing only if a machine says that it
    /// has set it aside. `order` only names the case in the message of a failure.
    fn check_losses(&mut self, refuse_alone: bool, order: usize) {
        self.reconnect_reader();
        self.publish(1);
        self.run_seconds(5);
        let received = self.received();
        assert_eq!(received.last(), self.published.last(), "order {order}");
        let missing = self.published.iter().filter(|text| !received.contains(text)).count();
        let events = [0, 1].map(|machine| self.events(machine)).concat();
        let counts =
            events.iter().filter_map(|text| text.strip_prefix("sets aside ")?.split(' ').next());
        let set_aside: usize = counts.map(|count| count.parse::<usize>().expect("a number")).sum();
        assert!(missing <= set_aside, "order {order}: {missing} are missing; {events:?}");
        assert!(!refuse_alone || received == self.published, "order {order}: {events:?}");
    }
}

/// The backup has taken over. Both die, and the primary starts alone, but gets no message.
#[test]
fn a_primary_that_has_stored_nothing_since_its_start_gives_way_to_the_newer_state() {
    let mut test = PairTest::new(SERVES_ALONE);
    test.sim.leave(test.reader);
    test.fail(Failure::Dies(0));
    test.publish(2);
    test.run_seconds(10);
    test.fail(Failure::Dies(1));
    test.repair(Failure::Dies(0));
    test.run_seconds(6);
    assert_eq!(test.role(0), Some(Role::Primary { is_copied: false }));
    test.repair(Failure::Dies(1));
    test.run_seconds(10);
    test.check_losses(SERVES_ALONE, 0);
    assert_eq!(test.received(), test.published);
}

/// Checks the tests themselves: with a deliberate bug switched on, their runs must go wrong.
#[test]
#[cfg_attr(not(debug_assertions), ignore = "an optimized build has no defects")]
fn planted_defects_are_found() {
    let _planted = defect::plant(Defect::AcksBeforeStandby);
    assert!(!try_every_step(SERVES_ALONE, Failure::Dies(0)).is_empty(), "a message is lost");
    let _planted = defect::plant(Defect::TakesOverWithoutState);
    let mut test = PairTest::new(SERVES_ALONE);
    test.fail(Failure::Dies(1));
    test.publish(2);
    test.run_seconds(2);
    test.fail(Failure::Dies(0));
    test.repair(Failure::Dies(1));
    test.run_seconds(10);
    assert_eq!(test.role(1), Some(Role::Primary { is_copied: false }));
}

#[test]
fn clients_can_come_back_before_their_wills_are_published() {
    let will = |text: &str| {
        Message::new(
            Topic::parse("gone").expect("a topic"),
            text.to_owned(),
            QoS::AtLeastOnce,
            false,
        )
    };
    let mut test = PairTest::new(SERVES_ALONE);
    let [primary, standby] = test.machines;
    let returns = Client::new(primary, "returns", false).with_other_broker(standby);
    test.sim.add_client(returns.with_will(will("returns")));
    test.sim.add_client(Client::new(primary, "stays away", false).with_will(will("stays away")));
    let watcher =
        Client::new(standby, "watcher", false).with_subscription("gone", QoS::AtLeastOnce);
    let watcher = test.sim.add_client(watcher);
    test.run_seconds(3);
    test.fail(Failure::Dies(0));
    test.run_seconds(20);
    assert_eq!(test.sim.client(watcher).payloads("gone"), ["stays away"]);
}

/// A bridge of another broker to the pair, and a bridge of the pair to that broker. Both machines
/// have the same `connection` section.
#[test]
fn bridges_continue_after_a_takeover() {
    let far: u16 = 1890;
    let bridge = |name: &str, pattern: &str, ports: &[u16]| {
        let address = |port: &u16| Address { host: "localhost".to_owned(), port: *port };
        BridgeSettings {
            addresses: ports.iter().map(address).collect(),
            rules: vec![
                BridgeRule::new(pattern, Direction::Out, QoS::ExactlyOnce, "", "").expect("a rule"),
            ]
            .into(),
            restart: Restart {
                base: Duration::from_secs(1),
                cap: Duration::from_secs(1),
                stable: Duration::from_secs(1),
            },
            ..BridgeSettings::new(name, "host")
        }
    };
    let mut sim = Sim::new();
    let machines =
        [(PRIMARY_PORT, STANDBY_PORT), (STANDBY_PORT, PRIMARY_PORT)].map(|(port, other)| {
            let bridges = vec![bridge("down", "down/#", &[far])];
            let settings = Settings { bridges, ..settings(other, port == STANDBY_PORT, false) };
            sim.add_broker(port, settings)
        });
    let bridges = vec![bridge("up", "up/#", &[PRIMARY_PORT, STANDBY_PORT])];
    let outside =
        sim.add_broker(far, Settings { persistence: true, bridges, ..Settings::default() });
    let client = |node, name: &str| Client::new(node, name, false).with_other_broker(machines[1]);
    let here = client(machines[0], "here").with_subscription("up/#", QoS::ExactlyOnce);
    let there = Client::new(outside, "there", false).with_subscription("down/#", QoS::ExactlyOnce);
    let here = sim.add_client(here);
    let there = sim.add_client(there);
    sim.run_for(Duration::from_secs(10));
    let mut expected = Vec::new();
    for round in 0..2 {
        for number in 0..5 {
            let payload = format!("{round} {number}");
            for (client, topic) in [(here, "down/x"), (there, "up/x")] {
                let topic = Topic::parse(topic).expect("a topic");
                let message = Message::new(topic, payload.clone(), QoS::ExactlyOnce, false);
                sim.client(client).publish(message);
                sim.send_pending(client);
            }
            expected.push(payload);
            if (round, number) == (0, 2) {
                sim.power_off(machines[0]);
            }
        }
        sim.run_for(Duration::from_secs(20));
    }
    assert_eq!(sim.client(here).payloads("up/x"), expected);
    assert_eq!(sim.client(there).payloads("down/x"), expected);
}

#[test]
fn machines_that_start_together_have_the_roles_of_their_conf_files() {
    for dies in [None, Some(0), Some(1)] {
        let mut test = PairTest::new(SERVES_ALONE);
        test.publish(3);
        test.run_seconds(1);
        test.fail(Failure::Dies(0));
        test.run_seconds(10);
        test.repair(Failure::Dies(0));
        test.run_seconds(10);
        assert_eq!(test.role(0), Some(Role::Standby { can_take_over: true }), "it follows");
        for machine in [0, 1] {
            test.sim.power_off(test.machines[machine]);
        }
        test.run_seconds(1);
        for machine in [0, 1] {
            test.repair(Failure::Dies(machine));
        }
        if let Some(machine) = dies {
            // In the middle of the handover.
            while !test.events(1).contains(&"hands over to the other machine") {
                test.sim.run_for(Duration::from_micros(50));
            }
            test.fail(Failure::Dies(machine));
            test.run_seconds(10);
            test.publish(3);
            test.run_seconds(10);
            test.repair(Failure::Dies(machine));
        }
        test.run_seconds(20);
        test.publish(3);
        test.run_seconds(5);
        assert_eq!(test.received(), test.published, "{dies:?}");
        let roles = [0, 1].map(|machine| test.role(machine));
        let primary = Role::Primary { is_copied: true };
        let standby = Role::Standby { can_take_over: true };
        let expected = if dies == Some(0) { [standby, primary] } else { [primary, standby] };
        assert_eq!(roles, expected.map(Some), "{dies:?}");
    }
}

/// A stop can last as long as a slow disk takes. A deadline that stays due would halt the simulated
/// clock.
#[test]
fn a_machine_that_stops_leaves_no_deadline_due() {
    for is_standby in [true, false] {
        let settings = settings(PRIMARY_PORT, is_standby, false);
        let mut machine = Replica::new(Duration::ZERO, settings, StoredState::default(), 1);
        machine.handle(Duration::ZERO, Input::Shutdown, &mut Vec::new());
        let later = Duration::from_secs(2);
        machine.handle(later, Input::DeadlineReached, &mut Vec::new());
        assert!(machine.deadline().is_none_or(|at| at > later), "{:?}", machine.deadline());
    }
}

/// Each timer that stays costs time in each further second.
#[test]
fn a_busy_pair_does_not_gather_timers() {
    let mut test = PairTest::new(SERVES_ALONE);
    let mut most_events_during = |messages: usize| {
        let mut most = 0;
        for _ in 0..messages {
            test.publish(1);
            test.sim.run_for(Duration::from_millis(200));
            most = most.max(test.sim.event_queue.len());
        }
        most
    };
    let (early, late) = (most_events_during(100), most_events_during(900));
    assert!(late < 2 * early, "{early} events, and then {late}");
}

/// Restarts a machine with a `standby_secret`.
fn restart_with_secret(test: &mut PairTest, machine: usize, secret: &str) {
    let node = test.machines[machine];
    let mut settings = test.sim.nodes[node.0].settings().clone();
    settings.standby.as_mut().expect("a pair").secret = secret.to_owned();
    test.sim.power_off(node);
    let name = test.sim.nodes[node.0].name.clone();
    test.sim.set_node(name, &[[PRIMARY_PORT, STANDBY_PORT][machine]], settings);
    test.sim.power_on(node);
}

#[test]
fn a_standby_gets_the_state_and_takes_over_only_with_the_same_secret() {
    for (of_primary, of_standby) in [("a", "a"), ("a", "b"), ("a", ""), ("", "a"), ("ab", "a")] {
        let mut test = PairTest::new(SERVES_ALONE);
        restart_with_secret(&mut test, 0, of_primary);
        restart_with_secret(&mut test, 1, of_standby);
        test.run_seconds(10);
        test.publish(1);
        test.run_seconds(5);
        let can_take_over = of_primary == of_standby;
        assert_eq!(test.role(0), Some(Role::Primary { is_copied: can_take_over }));
        assert_eq!(test.role(1), Some(Role::Standby { can_take_over }));
        assert_eq!(test.received(), ["1"]);
    }
}

/// The refusal shows that the other machine lives, so serving clients would be a split.
#[test]
fn a_machine_that_is_refused_for_its_secret_serves_no_clients() {
    let mut test = PairTest::new(SERVES_ALONE);
    restart_with_secret(&mut test, 0, "new");
    test.run_seconds(20);
    assert_eq!(test.role(1), Some(Role::Standby { can_take_over: false }));

    let mut test = PairTest::new(SERVES_ALONE);
    test.sim.power_off(test.machines[0]);
    test.run_seconds(10);
    restart_with_secret(&mut test, 0, "new");
    test.run_seconds(20);
    assert_eq!(
        [test.role(0), test.role(1)],
        [Role::Waiting, Role::Primary { is_copied: false }].map(Some)
    );
}
