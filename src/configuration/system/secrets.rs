//! Collects the [`Secrets`] of a system, so that its traces and reports can do without them.

use super::{Role, System};
use crate::conf::secrets::Secrets;

impl System {
    pub fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::clone(&self.secrets_of_originals);
        secrets.add_public_name(&self.name);
        for host in &self.hosts {
            secrets.add_public_name(host.name.as_str());
            for node in &host.nodes {
                secrets.add_public_name(node.name.as_str());
            }
        }
        secrets.add_brokers(self.brokers().map(|(.., broker)| &broker.settings));
        for node in self.hosts.iter().flat_map(|host| &host.nodes) {
            let Role::Program(program) = &node.role else { continue };
            secrets.add_login(program.link.username.as_deref(), program.link.password.as_deref());
            if let Some(command) = program.setup.command() {
                secrets.command(&command.words);
            }
        }
        #[cfg(feature = "live")]
        if self.commands().next().is_some() {
            secrets.add_environment();
        }
        for line in self.steps.iter().filter_map(|step| step.action.console_line()) {
            secrets.console_line(line);
        }
        secrets
    }
}
