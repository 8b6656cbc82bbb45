//! Logs who can connect to each port of `twinboard broker`, at the start and after a reload, so
//! that an open port does not go unnoticed. For example:
//!
//! ```text
//! port 1883 (MQTT without TLS, for the network) accepts only clients with a password
//! ```

use twinboard_configuration::conf::mosquitto::Config;
use twinboard_configuration::conf::mosquitto::log::LogType;
use twinboard_configuration::conf::reach::{ListenerReach, Login};
use twinboard_messaging::broker::transport::Protocol;

use super::log::Log;

/// Writes a line for each listener. `default_port` is the port of a configuration without a listener.
pub(in crate::cli) fn log_admission(log: &mut Log, conf: &Config, default_port: u16) {
    for reach in &conf.reach() {
        let port = if conf.listeners.is_empty() { default_port } else { reach.listener.port };
        let protocol = match (is_http(reach), reach.is_text) {
            (true, _) => "HTTP",
            (false, true) => "text",
            (false, false) => "MQTT",
        };
        let tls = if reach.listener.transport.tls.is_some() { "with" } else { "without" };
        let from = if reach.from_network { "the network" } else { "this machine only" };
        let whom = admitted(conf, reach);
        log.line(
            LogType::Notice,
            &format!("port {port} ({protocol} {tls} TLS, for {from}) {whom}"),
        );
    }
}

fn is_http(reach: &ListenerReach) -> bool {
    reach.listener.transport.protocol == Protocol::Http
}

/// The end of a port's line: which clients it accepts.
fn admitted(conf: &Config, reach: &ListenerReach) -> &'static str {
    let users = conf.settings.access.at(Some(reach.listener.port)).users.as_ref();
    let has_users = users.is_some_and(|users| !users.is_empty());
    match reach.login {
        Login::None => "accepts every client: no login is needed",
        Login::Certificate => "accepts only clients with a certificate",
        Login::CertificateAndPassword if has_users => {
            "accepts only clients with a certificate and a password"
        }
        Login::Password if has_users && is_http(reach) => {
            "accepts only requests with a key or a password"
        }
        Login::Password if has_users => "accepts only clients with a password",
        Login::CertificateAndPassword
        | Login::Password
        | Login::Plugin
        | Login::Impossible
        | Login::BrokenTls => "refuses every client",
    }
}
