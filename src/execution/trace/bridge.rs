//! The settings of a bridge that a trace records. With them, the verdict knows which messages a
//! bridge must forward, also when it reads a saved trace without the config files.

use serde::{Deserialize, Serialize};
use twinboard_configuration::system::System;
use twinboard_configuration::system::name::{CableName, HostName};
use twinboard_messaging::broker::BridgeSettings;
use twinboard_messaging::mqtt::{BridgeRules, ClientId};

use super::connection::Endpoint;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BridgeFacts {
    /// Its cable, by which its connections are known.
    pub cable: CableName,
    /// The broker that dials.
    pub local: Endpoint,
    /// The broker that is dialled.
    pub remote: Endpoint,
    pub local_session: ClientId,
    pub remote_session: ClientId,
    /// Its `topic` lines.
    pub rules: BridgeRules,
    /// Whether what waits locally outlives its connection.
    pub persistent: bool,
}

impl BridgeFacts {
    /// The bridges whose packets the lab sees. Those of brokers outside the lab are left out.
    pub fn of(system: &System) -> Vec<Self> {
        let brokers = system.brokers().filter(|(.., broker)| !broker.is_remote());
        let facts = brokers.flat_map(|(_, host, broker)| {
            broker.bridges.iter().zip(&broker.settings.bridges).map(move |(bridge, settings)| {
                let remote = match (&bridge.remote, settings.addresses.first()) {
                    (Some(remote), _) => Endpoint::Board(HostName::new(remote.as_str())),
                    (None, address) => {
                        Endpoint::Outside(address.map_or_default(ToString::to_string))
                    }
                };
                Self::new(settings, Endpoint::Board(host.name.clone()), remote)
            })
        });
        facts.collect()
    }

    pub fn new(settings: &BridgeSettings, local: Endpoint, remote: Endpoint) -> Self {
        Self {
            cable: CableName::new(&settings.name),
            local,
            remote,
            local_session: settings.local_clientid.clone(),
            remote_session: settings.remote_clientid.clone(),
            rules: settings.rules.clone(),
            persistent: !settings.local_cleansession,
        }
    }
}
