//! Lists the options of config files whose values may be shown and shared. The value of any other
//! option is a secret, so a new option is safe until somebody adds it here.

use crate::conf::mosquitto::address::without_login;
use crate::conf::mosquitto::options::ConfOption;
use crate::conf::mosquitto::value::Kind;

/// What the value of an option is, as far as sharing is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Value {
    Public,
    /// It is public, but may contain a secret.
    ClientId,
    UserName,
    Secret,
}

/// The public options that take text. Flags, numbers, choices and paths need no entry.
const PUBLIC: &[&str] = &[
    "accept_protocol_versions",
    "address",
    "auto_id_prefix",
    "bind_address",
    "bind_interface",
    "bridge_alpn",
    "bridge_bind_address",
    "bridge_ciphers",
    "bridge_ciphers_tls1.3",
    "bridge_tls_version",
    "ciphers",
    "ciphers_tls1.3",
    "clientid_prefixes",
    "cluster_listener",
    "cluster_node",
    "cluster_seeds",
    "connection",
    "dhparamfile",
    "include_dir",
    "listener",
    "listener_auto_id_prefix",
    "log_dest",
    "log_timestamp_format",
    "mount_point",
    "notification_topic",
    "persistence_file",
    "persistent_client_expiration",
    "plugin_load",
    "plugin_use",
    "psk_hint",
    "restart_timeout",
    "retry_interval",
    "service",
    "standby",
    "standby_of",
    "tls_engine",
    "tls_keyform",
    "tls_version",
    "topic",
    "user",
    "websockets_log_level",
    "websockets_origin",
    "work_ms",
];
const CLIENT_IDS: &[&str] = &["local_clientid", "remote_clientid", "service_client"];
const USER_NAMES: &[&str] = &["bridge_identity", "local_username", "remote_username"];

pub(crate) fn value_of(option: &ConfOption, value: &str) -> Value {
    match option.kind {
        _ if option.name == "address" && without_login(value).is_some() => Value::Secret,
        Kind::Flag
        | Kind::Number(..)
        | Kind::WiderNumber { .. }
        | Kind::Numbers(_)
        | Kind::LooseNumber
        | Kind::Choice(_)
        | Kind::WholeChoice(_)
        | Kind::Path(_) => Value::Public,
        _ if PUBLIC.contains(&option.name) => Value::Public,
        _ if CLIENT_IDS.contains(&option.name) => Value::ClientId,
        _ if USER_NAMES.contains(&option.name) => Value::UserName,
        _ => Value::Secret,
    }
}
