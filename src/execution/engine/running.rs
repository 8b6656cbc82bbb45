//! One handle for a running broker, so that the lab can stop, kill and freeze it whatever its
//! engine is. What an engine cannot do is an error that says so.

use std::net::SocketAddr;

use twinboard_configuration::conf::Engine;
use twinboard_messaging::broker::{Input, Status};
use twinboard_messaging::net::{BrokerHandle, Target};

use super::{EngineError, Process};

#[derive(Debug)]
pub enum RunningBroker {
    /// The native broker, inside this program.
    Native(BrokerHandle),
    Process {
        /// rumqttd, mosquitto or nats.
        engine: Engine,
        process: Process,
        /// Where the broker listens: an address for each public port of its board.
        addresses: Vec<SocketAddr>,
    },
    /// A broker at this address. The lab does not start or end it.
    Remote(Target),
}

impl RunningBroker {
    /// The target for a cable to the listener with this index. `port` is the one by which the settings
    /// of the native broker know that listener.
    pub fn target(&self, listener: usize, port: Option<u16>) -> Target {
        match self {
            Self::Native(broker) => Target::Local(broker.local_connector(), port),
            Self::Process { addresses, .. } => {
                let address = addresses.get(listener).or(addresses.first()).copied();
                address.map_or(Target::Nowhere, Target::Addr)
            }
            Self::Remote(target) => target.clone(),
        }
    }

    /// The first private address of the broker, behind the cables; none if it is outside the lab.
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Native(broker) => broker.addresses().first().copied(),
            Self::Process { addresses, .. } => addresses.first().copied(),
            Self::Remote(_) => None,
        }
    }

    /// The native broker's status; an empty status for other engines.
    pub async fn status(&self) -> Status {
        match self {
            Self::Native(broker) => broker.status().await.unwrap_or_default(),
            Self::Process { .. } | Self::Remote(_) => Status::default(),
        }
    }

    /// Why the broker ended by itself; none while it runs.
    pub(crate) fn crash(&mut self) -> Option<String> {
        match self {
            Self::Native(broker) if broker.has_ended() => {
                Some("the broker has ended because of a bug in Twinboard".to_owned())
            }
            Self::Process { process, .. } => process.exit_error().map(|error| error.to_string()),
            Self::Native(_) | Self::Remote(_) => None,
        }
    }

    /// Gives an input to the broker, for one of its bridges or sessions.
    ///
    /// # Errors
    /// When the broker is not native.
    pub fn send(&self, input: Input) -> Result<(), EngineError> {
        let instead = match (self, &input) {
            (Self::Native(broker), _) => {
                broker.send(input);
                return Ok(());
            }
            (_, Input::EndSession { .. }) => {
                "cannot end single sessions: connect once with the same client id and a clean session"
            }
            _ => "cannot control single bridges: cut the bridge's cable, stop the broker",
        };
        let what = format!("{} {instead}, or use the native engine", self.name());
        Err(EngineError::Unsupported(what))
    }

    /// Asks the broker to end. When this returns, its ports are free and its state is written.
    ///
    /// # Errors
    /// When the broker could not save its whole state, or did not end in time.
    pub async fn stop(self) -> Result<(), String> {
        match self {
            Self::Native(broker) => broker.stop().await.map_err(|error| error.to_string()),
            Self::Process { process, .. } => {
                process.stop().await.map_err(|error| error.to_string())
            }
            Self::Remote(_) => Ok(()),
        }
    }

    /// Ends the broker as a power failure does. A broker outside the lab is not ended.
    pub async fn kill(self) {
        match self {
            Self::Native(broker) => broker.kill().await,
            Self::Process { process, .. } => process.kill().await,
            Self::Remote(_) => {}
        }
    }

    /// Stops the broker's work without ending it, or lets it continue. Connections stay open, and
    /// nothing is lost.
    ///
    /// # Errors
    /// When the broker is outside the lab, or the system cannot freeze a process.
    pub async fn freeze(&self, frozen: bool) -> Result<(), EngineError> {
        match self {
            Self::Native(broker) if frozen => broker.freeze().await,
            Self::Native(broker) => broker.thaw(),
            Self::Process { process, .. } => process.freeze(frozen)?,
            Self::Remote(_) => {
                let what = "an external broker cannot be frozen: all other engines can";
                return Err(EngineError::Unsupported(what.to_owned()));
            }
        }
        Ok(())
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Native(_) => Engine::Native.name(),
            Self::Process { engine, .. } => engine.name(),
            Self::Remote(_) => "an external broker",
        }
    }
}
