//! Decides which bridges of a system need a relay (`world/live/rumqttd_relay`). A bridge needs one
//! if its own broker is rumqttd, which cannot run it, or if its remote broker is a rumqttd that
//! would refuse it.

use twinboard_messaging::broker::BridgeSettings;

use super::{Broker, System, Target};
use crate::conf::{Engine, compatibility};

impl System {
    pub fn target_broker(&self, target: &Target) -> Option<&Broker> {
        let Target::Node(name) = target else { return None };
        self.find(name)?.as_broker()
    }

    pub fn is_rumqttd(&self, target: &Target) -> bool {
        self.target_broker(target).is_some_and(|broker| broker.engine == Engine::Rumqttd)
    }

    pub fn is_plain_rumqttd(&self, target: &Target) -> bool {
        self.target_broker(target).is_some_and(Broker::is_plain_rumqttd)
    }

    /// Whether a relay stands in for the bridge with this index.
    pub fn is_relay(&self, broker: &Broker, bridge: usize) -> bool {
        if broker.is_remote() {
            return false;
        }
        let remote =
            broker.bridges[bridge].remote.as_ref().and_then(|name| self.find(name)?.as_broker());
        needs_relay(broker, remote, &broker.settings.bridges[bridge])
    }

    #[cfg(feature = "live")]
    pub fn has_relay(&self) -> bool {
        self.brokers().any(|(.., broker)| {
            (0..broker.bridges.len()).any(|bridge| self.is_relay(broker, bridge))
        })
    }
}

/// Whether a bridge of `local` needs a relay. `remote` is `None` if the bridge leaves the system.
pub(super) fn needs_relay(
    local: &Broker,
    remote: Option<&Broker>,
    bridge: &BridgeSettings,
) -> bool {
    let is_refused = |remote: &Broker| {
        remote.engine == Engine::Rumqttd
            && compatibility::bridge_refusal(&remote.engine, &remote.conf, bridge).is_some()
    };
    local.engine == Engine::Rumqttd || remote.is_some_and(is_refused)
}
