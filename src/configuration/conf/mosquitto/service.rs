//! Parses the config options with which Twinboard's broker imitates the limits of a cloud service,
//! so that a bridge to that service can be simulated. Mosquitto does not know these options.
//!
//! ```text
//! service NAME                       this broker has the limits of a service, such as aws-iot-core
//! service_client ID                  the limits hold only for the clients that such lines name
//! service_client ID because REASON   the broker also closes this client's connections
//! ```
//!
//! `%h` in ID stands for the name of this machine, which mosquitto puts into the client ids of
//! bridges.

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_messaging::broker::service::{self, AsService};
use twinboard_messaging::mqtt::ClientId;

use super::line::Line;
use super::reader::{ConfReader, not_for_mosquitto};
use crate::conf::error::Mistake;
use crate::conf::nearest::nearest;

/// Stands for the name of this machine.
pub const HOST: &str = "%h";
/// Stands between a client id, which may have blanks, and the reason.
pub(crate) const BECAUSE: &str = " because ";

/// Reads the line if it has one of this module's options, and returns whether it does.
pub(super) fn read(reader: &mut ConfReader<'_>, line: &Line<'_>) -> Result<bool, Mistake> {
    if !matches!(line.option, "service" | "service_client") {
        return Ok(false);
    }
    if reader.for_mosquitto {
        return Err(not_for_mosquitto(line.option));
    }
    let settings = &mut reader.config.settings;
    if line.option == "service" {
        let name = line.value;
        let Some(service) = service::all().find(|service| service.id == name) else {
            let ids = || service::all().map(|service| service.id.as_str());
            let help = nearest(name, ids()).map_or_else(
                || format!("the services are {}", ids().collect::<Vec<_>>().join(", ")),
                |id| format!("write `{id}`"),
            );
            return Err(Mistake::new(format!("there is no service `{name}`")).with_help(help));
        };
        settings.limits.persistent_client_expiration_s = service.session_s;
        settings.service = Some(Arc::new(AsService { service, clients: BTreeMap::new() }));
    } else {
        let Some(as_service) = settings.service.as_mut().map(Arc::make_mut) else {
            let what = "`service_client` needs a `service` line above it";
            return Err(Mistake::new(what));
        };
        let text = line.value;
        let (id, reason) =
            text.split_once(BECAUSE).map_or((text, None), |(id, reason)| (id, Some(reason)));
        let id = id.replace(HOST, reader.host);
        as_service.clients.insert(ClientId::new(&id), reason.map(str::to_owned));
    }
    Ok(true)
}
