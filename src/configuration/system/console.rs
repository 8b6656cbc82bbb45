//! Finds the broker or balancer that a line of the console names with `-h` and `-p`. With a local
//! host or none, the port decides. Any other host must be the name of a board: the console cannot
//! reach anything outside the system.

use twinboard_messaging::program::console::Line;
use twinboard_messaging::text::listed;

use super::{NodeIndex, Role, System};
use crate::conf::mosquitto::DEFAULT_PORT;

const LOCAL_HOSTS: [&str; 4] = ["localhost", "127.0.0.1", "::1", "0.0.0.0"];

impl System {
    /// The node to which the client of a line connects. `real_port` gives the port on which a node
    /// listens, which differs from that of its config file if that one was in use.
    ///
    /// # Errors
    /// If no node has this address, or its engine would turn the client away. The text says what to do instead.
    pub fn console_target(
        &self,
        line: &Line,
        real_port: impl Fn(NodeIndex) -> Option<u16>,
    ) -> Result<NodeIndex, String> {
        let index = self.node_named_by(line, real_port)?;
        if let Some(broker) = self.node(index).as_broker() {
            // The number of the line can end its client id, and makes no difference here.
            broker.check_client(&line.facts(1))?;
        }
        Ok(index)
    }

    fn node_named_by(
        &self,
        line: &Line,
        real_port: impl Fn(NodeIndex) -> Option<u16>,
    ) -> Result<NodeIndex, String> {
        let configured_ports = |index: NodeIndex| match &self.node(index).role {
            Role::Broker(broker) => broker.listen.iter().map(std::net::SocketAddr::port).collect(),
            Role::Balancer(balancer) => vec![balancer.listen.port()],
            Role::Program(_) => Vec::new(),
        };
        let port = |index| real_port(index).or(configured_ports(index).first().copied());
        let servers = || self.indexes().filter_map(|index| Some((index, port(index)?)));
        let choices = || {
            let each =
                servers().map(|(at, port)| format!("-p {port} for {}", self.hosts[at.host].title));
            listed(each, 5)
        };
        let wanted = line.port.unwrap_or(DEFAULT_PORT);
        let is_local =
            |host: &&str| LOCAL_HOSTS.iter().any(|local| local.eq_ignore_ascii_case(host));
        let Some(name) = line.host.as_deref().filter(|host| !is_local(host)) else {
            let found = servers().find(|(_, port)| *port == wanted);
            let found =
                found.or_else(|| servers().find(|(at, _)| configured_ports(*at).contains(&wanted)));
            return found.map(|(index, _)| index).ok_or_else(|| {
                format!("Connection refused: no broker has port {wanted}. Write {}.", choices())
            });
        };
        let found = servers().find(|(index, _)| {
            let host = &self.hosts[index.host];
            [host.name.as_str(), &host.title].iter().any(|board| board.eq_ignore_ascii_case(name))
        });
        match found {
            // On a machine of its own, each broker would have the default port.
            Some((index, port))
                if [DEFAULT_PORT, port].contains(&wanted)
                    || configured_ports(index).contains(&wanted) =>
            {
                Ok(index)
            }
            Some((_, port)) => {
                Err(format!("Connection refused: `{name}` has port {port}, and not {wanted}."))
            }
            None => Err(format!(
                "The console reaches only the lab's brokers, and not `{name}`. Leave out -h, \
                 and write {}.",
                choices()
            )),
        }
    }

    /// # Errors
    /// If a step of the script has a line that names no broker, or one that would turn it away.
    pub(super) fn check_console_steps(&self) -> Result<(), String> {
        self.steps.iter().try_for_each(|step| {
            let Some(Ok(line)) = step.action.console_line().map(Line::parse) else {
                return Ok(());
            };
            let target = self.console_target(&line, |_| None);
            target.map(drop).map_err(|why| format!("the step in line {}: {why}", step.line))
        })
    }
}
