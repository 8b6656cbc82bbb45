//! Tests the verdict and the account when sessions move between the nodes of the built-in cluster.

use std::time::Duration;

use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::{Action, CableName, Command, NodeName};
use twinboard_messaging::cable::{CableCommand, Fault, fault};
use twinboard_messaging::random::Random;

use crate::verdict::Cause;
use crate::verdict::account::{Outcome, SubscriberAccount};
use crate::world::fixtures::SimLab;

/// The cluster, and the console's client `keeper`, which has a persistent session.
struct Cluster {
    lab: SimLab,
    /// The number of console commands so far.
    commands: u32,
    /// The console's name for the last process of `keeper`.
    keeper: NodeName,
    published: u64,
}

impl Cluster {
    /// `keeper` has subscribed at node 1, and is offline.
    fn new() -> Self {
        let lab = SimLab::builtin("cluster");
        let mut cluster = Self { lab, commands: 0, keeper: NodeName::new("none"), published: 0 };
        cluster.start_keeper(1);
        cluster.end_keeper();
        cluster
    }

    /// No time passes.
    fn console(&mut self, line: String) {
        self.commands += 1;
        self.lab.0.execute(Command::Console(line.into()));
    }

    fn start_keeper(&mut self, node: u64) {
        self.console(format!("mosquitto_sub -h node{node} -c -i keeper -q 2 -t jobs"));
        self.keeper = NodeName::new(&format!("mosquitto_sub {}", self.commands));
    }

    /// Ends `keeper` when it has got everything.
    fn end_keeper(&mut self) {
        self.lab.wait(Duration::from_secs(8));
        let node = self.keeper.clone();
        self.lab.execute(Command::Node { node, action: Action::Stop });
    }

    fn publish(&mut self, node: u64, qos: u64) {
        self.published += 1;
        let number = self.published;
        self.console(format!("mosquitto_pub -h node{node} -t jobs -q {qos} -m job{number}"));
    }

    fn account(&self) -> SubscriberAccount {
        let mut accounts = self.lab.0.ledger().final_account().subscribers.clone();
        accounts.retain(|account| account.session.client.as_str() == "keeper");
        assert_eq!(accounts.len(), 1, "{accounts:?}");
        accounts.remove(0)
    }

    fn breaches(&mut self) -> Vec<(BreachKind, String)> {
        let verdict = self.lab.execute(Command::Judge).0.verdict();
        verdict.breaches.iter().map(|breach| (breach.kind, breach.description.clone())).collect()
    }

    #[track_caller]
    fn expect_all_once(&mut self, what: &str) {
        assert_eq!(self.breaches(), [], "{what}");
        let account = self.account();
        assert_eq!((account.once, account.exceptions), (self.published, Vec::new()), "{what}");
    }
}

#[test]
fn a_client_that_moves_amid_messages_gets_each_one_once() {
    for seed in 0..20 {
        let mut random = Random(seed);
        let mut below = |limit| random.next_u64() % limit;
        let mut cluster = Cluster::new();
        for (node, other) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
            let delay: fault::Delay =
                toml::from_str(&format!("ms = {}", below(40))).expect("a delay");
            let cable = CableName::new(&format!("node{node}_from_node{other}"));
            let command = CableCommand::Set(Fault::both(delay));
            cluster.lab.0.execute(Command::Cable { cable, command });
        }
        for _ in 0..4 {
            for number in 0..12 {
                cluster.publish(1 + below(3), 1 + below(2));
                cluster.lab.wait(Duration::from_millis(below(80)));
                if number == 3 {
                    cluster.start_keeper(1 + below(3));
                }
                assert_eq!(cluster.account().count(Outcome::Missed), 0, "seed {seed}");
            }
            cluster.end_keeper();
        }
        cluster.expect_all_once(&format!("seed {seed}"));
    }
}

#[test]
fn a_moved_queue_is_still_owed_after_a_restart_of_its_new_node() {
    let mut cluster = Cluster::new();
    for node in 1..=3 {
        cluster.publish(node, 2);
    }
    cluster.lab.wait(Duration::from_secs(1));
    cluster.start_keeper(2);
    let keeper = cluster.keeper.clone();
    let has_moved = |lab: &SimLab| {
        let mut deliveries = lab.0.ledger().messages().flat_map(|message| &message.deliveries);
        deliveries.any(|it| it.to.client.as_str() == "keeper" && it.to.broker.name() == "node2")
    };
    for _ in 0..10_000 {
        if !has_moved(&cluster.lab) {
            cluster.lab.wait(Duration::from_micros(50));
        }
    }
    assert!(has_moved(&cluster.lab));
    cluster.lab.0.execute(Command::Node { node: keeper, action: Action::Kill });
    cluster.lab.act("node2", Action::Kill).act("node2", Action::Start);
    assert_eq!(cluster.breaches(), []);
    assert_eq!(cluster.account().count(Outcome::OnItsWay), 3);
    cluster.start_keeper(3);
    cluster.end_keeper();
    cluster.expect_all_once("after two moves");
}

#[test]
fn a_queue_that_was_not_handed_over_is_lost() {
    let mut cluster = Cluster::new();
    cluster.publish(1, 1);
    cluster.lab.wait(Duration::from_secs(1)).act("node1", Action::Stop);
    cluster.start_keeper(2);
    cluster.lab.wait(Duration::from_secs(5));
    // Both sessions get this one.
    cluster.publish(3, 1);
    cluster.lab.wait(Duration::from_secs(1)).act("node1", Action::Start);
    let breaches = cluster.breaches();
    let kinds: Vec<_> = breaches.iter().map(|(kind, _)| *kind).collect();
    assert_eq!(kinds, [BreachKind::Lost], "{breaches:?}");
    let diagnoses = cluster.lab.0.ledger().diagnoses();
    assert!(diagnoses.iter().any(|it| it.cause == Cause::NotHandedOver), "{diagnoses:?}");
}

#[test]
fn a_new_node_owes_its_messages_to_a_stopped_one() {
    let mut cluster = Cluster::new();
    cluster.lab.act("node1", Action::Stop).power("node4", true);
    cluster.publish(4, 2);
    cluster.lab.wait(Duration::from_secs(8));
    assert_eq!(cluster.account().count(Outcome::OnItsWay), 1);
    cluster.lab.act("node1", Action::Start);
    cluster.start_keeper(1);
    cluster.end_keeper();
    cluster.expect_all_once("node 1 is back");
}
