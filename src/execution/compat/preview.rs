//! What a bridge loses when its connection is cut, or when one of its brokers is killed. This is the public form of
//! the experiment that `check` and the windows show.
//!
//! Brokers of other engines than mosquitto are simulated as native ones.
//!
//! The crate itself uses `experiment`. This wrapper keeps the API of a published version working
//! for users of the library, which is why some of its methods do nothing.

use std::collections::BTreeSet;
use std::fmt;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::mosquitto::{Config, HOST};
use twinboard_configuration::conf::scenario::StepTarget;
use twinboard_configuration::experiment::{Failure, InFlight, QUEUED};
use twinboard_configuration::lint;
use twinboard_configuration::system::{BridgeName, System};
use twinboard_messaging::mqtt::{BridgeRule, QoS};

/// How many messages did not arrive, or arrived twice, because of a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The failure, in words.
    pub failure: String,
    pub published: u64,
    pub lost: u64,
    pub doubled: u64,
    /// The `QoS` of the rules that lost or doubled messages.
    pub qos: BTreeSet<QoS>,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} of {} lost", self.failure, self.lost, self.published)?;
        if self.doubled > 0 {
            write!(f, ", {} twice", self.doubled)?;
        }
        if !self.qos.is_empty() {
            write!(f, " ({})", twinboard_messaging::text::listed(&self.qos, 3))?;
        }
        Ok(())
    }
}

/// The losses of a bridge.
#[derive(Debug)]
pub struct Preview {
    losses: Vec<Loss>,
    loops: bool,
}

impl Preview {
    /// Simulates the cut of a bridge, the kill of its own broker, and the kill of the remote broker.
    ///
    /// # Errors
    /// In words, when the system has no such bridge or cannot be simulated.
    pub fn new(system: &System, bridge: &BridgeName) -> Result<Self, String> {
        let (index, number) = system.bridge_index(bridge)?;
        let local = system.node(index);
        let broker = local.as_broker().ok_or_else(|| format!("{} is not a broker", local.name))?;
        let remote = broker.bridges[number].remote.as_ref().and_then(|name| system.find(name));
        let is_simulated = |broker: &twinboard_configuration::system::Broker| {
            !matches!(broker.engine, Engine::Remote(_))
        };
        let Some(remote) = remote.filter(|node| node.as_broker().is_some_and(is_simulated)) else {
            return Err(format!("{bridge} leads to a broker that is not part of this scenario"));
        };
        let kills =
            [local, remote].map(|node| Failure::Kill(StepTarget::Broker(node.name.to_string())));
        let rules = &broker.settings.bridges[number].rules;
        let loss = |failure: Failure| {
            let outcome = failure.outcome(system)?;
            let lost = outcome.lost as u64;
            let doubled = u64::from(outcome.in_flight == Some(InFlight::Duplicated));
            let mut qos = BTreeSet::new();
            if lost + doubled > 0
                && let Some(lowest) = rules.iter().map(BridgeRule::qos).min()
            {
                qos.insert(lowest);
            }
            Some(Loss {
                failure: failure.to_string(),
                published: QUEUED as u64,
                lost,
                doubled,
                qos,
            })
        };
        let losses = [Failure::Cut(bridge.to_string())].into_iter().chain(kills).map(loss);
        let losses = losses.collect::<Option<_>>().ok_or(format!("{bridge} forwards nothing"))?;
        Ok(Self { losses, loops: has_loop(system) })
    }

    /// Does nothing: [`Self::new`] has the complete results.
    pub fn advance(&mut self, _steps: usize) {}

    /// Always true.
    pub fn is_done(&self) -> bool {
        true
    }

    /// Whether messages go round in a loop. Then the losses are not known.
    pub fn loops(&self) -> bool {
        self.loops
    }

    /// The losses of each failure.
    pub fn losses(&self) -> &[Loss] {
        &self.losses
    }
}

fn has_loop(system: &System) -> bool {
    let nodes = system.brokers().map(|(_, host, broker)| {
        let (conf, _) = Config::read(&broker.conf.file, &broker.conf.text, HOST);
        lint::Node { name: host.name.to_string(), conf, clients: Vec::new() }
    });
    let system = lint::System { nodes: nodes.collect(), mistakes: Vec::new() };
    lint::explain("loop").is_some_and(|check| !check.findings(&system).is_empty())
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::Folder;

    use super::*;

    /// The result for the dual board, whose bridge has these rules.
    fn preview(rules: &str) -> Result<Preview, String> {
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        let conf = folder.files.get_mut("board2.conf").expect("a file");
        let start = conf.find("topic sensors/card1").expect("a rule");
        conf.replace_range(start.., rules);
        let system = System::build("dual-board", folder.open("host").expect("valid files"))?;
        Preview::new(&system, &BridgeName::new("bridge_to_broker1"))
    }

    #[test]
    fn the_lowest_qos_decides_what_a_cut_loses() {
        for (qos, cut) in [(2, (0, 0)), (1, (0, 1)), (0, (50, 0))] {
            let rules = format!("topic sensors/card1 in {qos}\ntopic sensors/all out 2\n");
            let preview = preview(&rules).expect("a preview");
            let found: Vec<_> =
                preview.losses().iter().map(|loss| (loss.lost, loss.doubled)).collect();
            assert_eq!(found, [cut, (0, 0), (0, 0)], "QoS {qos}");
            assert!(!preview.loops());
        }
    }

    #[test]
    fn a_loop_is_found() {
        let rule = "topic sensors/# both 1\n";
        let second = format!("connection again\naddress localhost:1883\n{rule}");
        assert!(preview(&format!("{rule}{second}")).expect("a preview").loops());
    }

    #[test]
    fn a_bridge_to_an_unknown_broker_is_not_simulated() {
        let system = crate::world::fixtures::builtin_system("dual-board");
        let mut system = (*system).clone();
        let twinboard_configuration::system::Role::Broker(broker) =
            &mut system.hosts[1].nodes[0].role
        else {
            panic!("a broker")
        };
        broker.bridges[0].remote = None;
        assert!(Preview::new(&system, &BridgeName::new("bridge_to_broker1")).is_err());
    }
}
