//! The table of all config options, both mosquitto's and those that only Twinboard has. It says
//! which value an option takes, where it may stand, and whether Twinboard's broker supports it. The
//! parser checks each line against it. [mosquitto 2.1.2 and 2.0.21, `src/conf.c`]
//!
//! For example, `bridge("remote_password", Text).old_name("password").once()` is an option of bridges
//! that takes a text, is also called `password`, and may occur once in a bridge. A text is secret
//! unless `conf/secrets/options.rs` lists its option.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::value::Content::{Certificates, Folder, Key, Other, OutputFile, OutputFolder, Revoked};
use super::value::Kind::{
    self, Anything, Choice, Flag, LooseNumber, Number, Numbers, Path, ShortText, Text, WholeChoice,
    Word, Words,
};
use crate::conf::nearest::nearest;

/// An option of conf files.
#[derive(Debug, Clone, Copy)]
pub struct ConfOption {
    /// A name that ends with `_` is the beginning of many names.
    pub name: &'static str,
    pub old_name: Option<&'static str>,
    pub section: Section,
    pub(crate) kind: Kind,
    /// What the help for a wrong word adds to the list of choices.
    pub(super) about_choices: Option<&'static str>,
    /// The help for a word too many, in place of the advice to remove it.
    pub(super) extra_word_help: Option<&'static str>,
    pub(super) twice: Twice,
    /// Options that must not be above it in its section.
    pub(super) not_after: &'static [&'static str],
    /// An option that its section must have, too.
    pub(super) needs: Option<&'static str>,
    pub support: Support,
    /// How mosquitto 2.0 differs from 2.1 for this option, in the words of the manual.
    pub in_2_0: Option<&'static str>,
    pub is_for_tls: bool,
}

/// To what an option belongs, and so what must stand above it in its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    Broker,
    /// The broker; with `per_listener_settings true`, a listener.
    Security,
    /// A listener that a `listener` line begins.
    NamedListener,
    /// A listener with a `listener` line, or the default listener, which `port` describes.
    Listener,
    /// Like `Listener`, but without a listener above it, the option opens the default listener.
    AnyListener,
    Bridge,
    Plugin,
}

/// What a second line with the option does in the same section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Twice {
    Replaces,
    Adds,
    Refused,
    /// Mosquitto does not start, but Twinboard's broker uses the last line.
    RefusedByMosquitto,
}

/// What Twinboard's broker does with an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    Yes,
    /// Only Twinboard's broker has the option.
    Own,
    /// The option is ignored, and clients notice no difference. The text says why.
    NoEffect(&'static str),
    /// The option is ignored, which is safe: the broker does the same without it, or refuses more.
    Ignored,
    /// The broker does not start, because ignoring the option would let others connect, or change
    /// topics.
    No,
}

const UNKNOWN: &str = "does not start: unknown option";
const ABOVE_LISTENER: &str = "also accepts it before the first `listener` line";
const CIPHERS: &str = "the TLS library uses safe ciphers only, and chooses among them";
const WEBSOCKETS: &str = "the WebSocket library decides";
const MAX_INT: i64 = i32::MAX as i64;
const MIN_INT: i64 = i32::MIN as i64;
/// Any `int` of C. For a limit, 0 or less means no limit.
const INT: Kind = Number(MIN_INT, MAX_INT);
const SHORT: Kind = Number(0, 65_535);
const PSK: &[&str] = &["bridge_identity", "bridge_psk"];
const X509: &[&str] = &["bridge_cafile", "bridge_capath", "bridge_certfile", "bridge_keyfile"];
/// Mosquitto 2.0 does not start if a section has one of these options twice. Mosquitto 2.1 takes
/// the last one.
const ONCE_IN_2_0: &[&str] = &[
    "acl_file",
    "bridge_keyfile",
    "cafile",
    "capath",
    "certfile",
    "ciphers",
    "ciphers_tls1.3",
    "clientid_prefixes",
    "crlfile",
    "dhparamfile",
    "keyfile",
    "mount_point",
    "password_file",
    "psk_file",
    "tls_engine_kpass_sha1",
    "user",
];
const LOG_TYPES: &[&str] = &[
    "error",
    "warning",
    "notice",
    "information",
    "debug",
    "subscribe",
    "unsubscribe",
    "websockets",
    "internal",
    "all",
    "none",
];

#[rustfmt::skip]
pub(super) static OPTIONS: &[ConfOption] = &[
    broker("allow_duplicate_messages", Flag).in_2_0("the default is false"),
    broker("autosave_interval", INT),
    broker("autosave_on_changes", Flag),
    broker("check_retain_source", Flag).ignored(),
    broker("clientid_prefixes", Text),
    broker("connection_messages", Flag),
    broker("enable_control_api", Flag).ignored().in_2_0(UNKNOWN),
    broker("global_max_clients", INT).in_2_0(UNKNOWN),
    broker("global_max_connections", INT).in_2_0(UNKNOWN),
    broker("global_plugin", Path(Other)).adds().ignored().in_2_0(UNKNOWN),
    broker("include_dir", Words("FOLDER")).adds(),
    broker("log_dest", Words("stdout, stderr, syslog, topic, none, or file PATH")).adds(),
    broker("log_facility", Number(0, 7)).no_effect("there is no syslog"),
    broker("log_timestamp", Flag),
    broker("log_timestamp_format", Text).once_in_mosquitto(),
    broker("log_type", Choice(LOG_TYPES)).adds().extra_word_help("give each type its own `log_type` line"),
    broker("max_inflight_bytes", INT),
    broker("max_inflight_messages", Number(MIN_INT, 65_535)),
    broker("max_keepalive", SHORT),
    broker("max_packet_size", Number(20, MAX_INT)).in_2_0("by default, there is no limit"),
    broker("max_queued_bytes", INT),
    broker("max_queued_messages", INT),
    broker("memory_limit", LooseNumber),
    broker("message_size_limit", Number(0, 268_435_455)),
    broker("packet_buffer_size", SHORT).ignored().in_2_0(UNKNOWN),
    broker("per_listener_settings", Flag).adds(),
    broker("persistence", Flag).old_name("retained_persistence"),
    broker("persistence_file", Text).once(),
    broker("persistence_location", Path(OutputFolder)).once(),
    broker("persistent_client_expiration", Words("a number followed by a unit: s, h, d, w, m or y")).in_2_0("does not accept the unit s"),
    broker("pid_file", Path(OutputFile)).once_in_mosquitto().no_effect("no pid file is written"),
    broker("plugin_load", Words("NAME PATH")).adds().ignored().in_2_0(UNKNOWN),
    broker("queue_qos0_messages", Flag),
    broker("retain_available", Flag),
    broker("retain_expiry_interval", Number(1, MAX_INT)).unsupported().in_2_0(UNKNOWN),
    broker("retry_interval", Anything).no_effect("packets are sent again only after a new connection, and mosquitto ignores the option too"),
    broker("set_tcp_nodelay", Flag),
    broker("sys_interval", SHORT),
    broker("upgrade_outgoing_qos", Flag),
    broker("user", Text).no_effect("the broker runs as the user who starts it"),
    broker("websockets_headers_size", SHORT).no_effect(WEBSOCKETS),
    broker("websockets_log_level", Anything).no_effect(WEBSOCKETS),

    security("acl_file", Path(Other)),
    security("allow_anonymous", Flag),
    security("allow_zero_length_clientid", Flag),
    security("auto_id_prefix", ShortText).once_in_mosquitto(),
    security("password_file", Path(Other)),
    security("plugin", Path(Other)).old_name("auth_plugin").adds().ignored(),
    security("psk_file", Path(Other)).not_after(&["certfile"]).unsupported(),

    option(Section::Plugin, "auth_plugin_deny_special_chars", Flag).ignored(),
    option(Section::Plugin, "plugin_opt_", Words("any text")).old_name("auth_opt_").adds().ignored(),

    any_listener("listener", Words("PORT [ADDRESS]")).adds(),
    any_listener("bind_address", Text).once(),
    any_listener("bind_interface", Text).once_in_mosquitto().unsupported(),
    any_listener("capath", Path(Folder)).tls(),
    any_listener("certfile", Path(Certificates)).not_after(&["psk_hint"]).tls(),
    any_listener("ciphers", Text).no_effect(CIPHERS).tls(),
    any_listener("ciphers_tls1.3", Text).no_effect(CIPHERS).tls(),
    any_listener("crlfile", Path(Revoked)).tls(),
    any_listener("keyfile", Path(Key)).tls(),
    any_listener("max_connections", INT),
    any_listener("max_qos", Number(0, 2)).old_name("maximum_qos"),
    any_listener("port", Number(1, 65_535)),
    any_listener("protocol", Choice(&["mqtt", "websockets", "http_api", "text"])).in_2_0("does not accept http_api")
        .about_choices("http_api needs mosquitto 2.1, and only Twinboard knows text"),
    any_listener("psk_hint", Text).once_in_mosquitto().unsupported().tls(),
    any_listener("require_certificate", Flag).tls(),
    any_listener("socket_domain", Choice(&["ipv4", "ipv6"])),
    any_listener("tls_engine", Text).once_in_mosquitto().unsupported().tls(),
    any_listener("tls_engine_kpass_sha1", Kind::Sha1).unsupported().tls(),
    any_listener("tls_keyform", Text).unsupported().tls(),
    any_listener("use_identity_as_username", Flag).tls(),
    any_listener("use_subject_as_username", Flag).tls(),
    any_listener("use_username_as_clientid", Flag),
    listener("cafile", Path(Certificates)).not_after(&["psk_hint"]).tls().in_2_0(ABOVE_LISTENER),
    listener("disable_client_cert_date_checks", Flag).ignored().in_2_0(UNKNOWN),
    listener("enable_proxy_protocol", Number(1, 2)).unsupported().in_2_0(UNKNOWN),
    listener("http_dir", Path(Other)).once_in_mosquitto().ignored().in_2_0(ABOVE_LISTENER),
    listener("listener_allow_anonymous", Flag).in_2_0(UNKNOWN),
    listener("listener_auto_id_prefix", ShortText).once_in_mosquitto().in_2_0(UNKNOWN),
    listener("max_topic_alias", SHORT).in_2_0(ABOVE_LISTENER),
    listener("max_topic_alias_broker", SHORT).in_2_0(UNKNOWN),
    listener("mount_point", Text),
    listener("proxy_protocol_v2_require_tls", Flag).unsupported().in_2_0(UNKNOWN),
    listener("tls_version", Text).once_in_mosquitto().tls().in_2_0(ABOVE_LISTENER),
    listener("websockets_origin", Text).adds().unsupported().in_2_0(UNKNOWN),
    option(Section::NamedListener, "accept_protocol_versions", Words("MQTT versions (3, 4 or 5), separated by commas")).in_2_0(UNKNOWN),
    option(Section::NamedListener, "plugin_use", Text).adds().ignored().in_2_0(UNKNOWN),
    broker("dhparamfile", Anything).adds().no_effect(CIPHERS).in_2_0("reads the file, which 2.1 ignores"),

    bridge("connection", Word).adds(),
    bridge("address", Words("HOST[:PORT] …")).old_name("addresses").once(),
    bridge("bridge_alpn", Text).once_in_mosquitto().tls(),
    bridge("bridge_attempt_unsubscribe", Flag),
    bridge("bridge_bind_address", Text).once_in_mosquitto().ignored(),
    bridge("bridge_cafile", Path(Certificates)).once().not_after(PSK).tls(),
    bridge("bridge_capath", Path(Folder)).once().not_after(PSK).tls(),
    bridge("bridge_certfile", Path(Certificates)).once().not_after(PSK).tls(),
    bridge("bridge_ciphers", Text).once_in_mosquitto().no_effect(CIPHERS).tls().in_2_0(UNKNOWN),
    bridge("bridge_ciphers_tls1.3", Text).once_in_mosquitto().no_effect(CIPHERS).tls().in_2_0(UNKNOWN),
    bridge("bridge_identity", Text).once_in_mosquitto().not_after(X509).needs("bridge_psk").unsupported().tls(),
    bridge("bridge_insecure", Flag).tls(),
    bridge("bridge_keyfile", Path(Key)).not_after(PSK).tls(),
    bridge("bridge_max_packet_size", INT),
    bridge("bridge_max_topic_alias", SHORT).in_2_0(UNKNOWN),
    bridge("bridge_outgoing_retain", Flag),
    bridge("bridge_protocol_version", WholeChoice(&["mqttv31", "mqttv311", "mqttv50"])),
    bridge("bridge_psk", Text).once_in_mosquitto().not_after(X509).needs("bridge_identity").unsupported().tls(),
    bridge("bridge_receive_maximum", Kind::WiderNumber { mosquitto: (1, 65_535), own: (0, 65_535) }).in_2_0(UNKNOWN),
    bridge("bridge_reload_type", Choice(&["lazy", "immediate"])).ignored().in_2_0(UNKNOWN),
    bridge("bridge_require_ocsp", Flag).unsupported().tls(),
    bridge("bridge_session_expiry_interval", Kind::WiderNumber { mosquitto: (0, MAX_INT), own: (0, u32::MAX as i64) }).in_2_0(UNKNOWN),
    bridge("bridge_tcp_keepalive", Numbers(3)).ignored().in_2_0(UNKNOWN),
    bridge("bridge_tcp_user_timeout", Number(0, MAX_INT)).ignored().in_2_0(UNKNOWN),
    bridge("bridge_tls_use_os_certs", Flag).tls().in_2_0(UNKNOWN),
    bridge("bridge_tls_version", Text).once_in_mosquitto().tls(),
    bridge("cleansession", Flag),
    bridge("idle_timeout", INT).ignored(),
    bridge("keepalive_interval", Number(MIN_INT, 65_535)),
    bridge("local_cleansession", Flag),
    bridge("local_clientid", Text).once(),
    // Only plugins look at the user of a bridge on its own broker.
    bridge("local_password", Text).once_in_mosquitto().ignored(),
    bridge("local_username", Text).once_in_mosquitto().ignored(),
    bridge("notification_topic", Text).once(),
    bridge("notifications", Flag),
    bridge("notifications_local_only", Flag),
    bridge("remote_clientid", Text).old_name("clientid").once(),
    bridge("remote_password", Text).old_name("password").once(),
    bridge("remote_username", Text).old_name("username").once(),
    bridge("restart_timeout", Words("BASE [CAP [STABLE]], in seconds"))
        .in_2_0("ignores the third value, the time after which a connection counts as stable"),
    bridge("round_robin", Flag),
    bridge("start_type", Choice(&["automatic", "lazy", "once"])),
    bridge("threshold", INT),
    bridge("topic", Words("PATTERN [DIRECTION [QOS [LOCAL_PREFIX REMOTE_PREFIX]]]")).adds().in_2_0("accepts no \
         pattern with a space"),
    bridge("try_private", Flag),
    bridge("peer", Flag).own(),

    broker("cluster_listener", Words("PORT [ADDRESS]")).own(),
    broker("cluster_node", Word).own(),
    broker("cluster_secret", Text).own(),
    broker("cluster_seeds", Words("HOST[:PORT] …")).adds().own(),
    broker("cluster_share_sessions", Flag).own(),
    broker("hold_text_clients", Flag).own(),
    broker("like_mosquitto", Choice(&["true", "false", "2.0", "2.1", "1", "0"])).own(),
    broker("max_subscriptions_per_client", INT).own(),
    broker("service", Word).own(),
    broker("service_client", Words("ID [because REASON]")).adds().own(),
    broker("standby", Word).adds().own(),
    broker("standby_of", Word).adds().own(),
    broker("standby_secret", Text).own(),
    broker("takeover_after", Number(1, 3600)).own(),
    broker("wait_for_subscribers", Flag).own(),
    broker("without_standby", Choice(&["alone", "refuse"])).own(),
    broker("work_ms", Words("LEAST [MOST], in milliseconds")).own(),
];

const fn option(section: Section, name: &'static str, kind: Kind) -> ConfOption {
    ConfOption {
        name,
        old_name: None,
        section,
        kind,
        about_choices: None,
        extra_word_help: None,
        twice: Twice::Replaces,
        not_after: &[],
        needs: None,
        support: Support::Yes,
        in_2_0: None,
        is_for_tls: false,
    }
}

const fn broker(name: &'static str, kind: Kind) -> ConfOption {
    option(Section::Broker, name, kind)
}

const fn security(name: &'static str, kind: Kind) -> ConfOption {
    option(Section::Security, name, kind).in_2_0(ABOVE_LISTENER)
}

const fn listener(name: &'static str, kind: Kind) -> ConfOption {
    option(Section::Listener, name, kind)
}

const fn any_listener(name: &'static str, kind: Kind) -> ConfOption {
    option(Section::AnyListener, name, kind)
}

const fn bridge(name: &'static str, kind: Kind) -> ConfOption {
    option(Section::Bridge, name, kind)
}

impl ConfOption {
    const fn old_name(self, name: &'static str) -> Self {
        Self { old_name: Some(name), ..self }
    }

    const fn about_choices(self, text: &'static str) -> Self {
        Self { about_choices: Some(text), ..self }
    }

    const fn extra_word_help(self, help: &'static str) -> Self {
        Self { extra_word_help: Some(help), ..self }
    }

    const fn adds(self) -> Self {
        Self { twice: Twice::Adds, ..self }
    }

    const fn once(self) -> Self {
        Self { twice: Twice::Refused, ..self }
    }

    const fn once_in_mosquitto(self) -> Self {
        Self { twice: Twice::RefusedByMosquitto, ..self }
    }

    const fn not_after(self, not_after: &'static [&'static str]) -> Self {
        Self { not_after, ..self }
    }

    const fn needs(self, other: &'static str) -> Self {
        Self { needs: Some(other), ..self }
    }

    const fn own(self) -> Self {
        Self { support: Support::Own, ..self }
    }

    const fn no_effect(self, why: &'static str) -> Self {
        Self { support: Support::NoEffect(why), ..self }
    }

    const fn ignored(self) -> Self {
        Self { support: Support::Ignored, ..self }
    }

    const fn unsupported(self) -> Self {
        Self { support: Support::No, ..self }
    }

    const fn in_2_0(self, what: &'static str) -> Self {
        Self { in_2_0: Some(what), ..self }
    }

    const fn tls(self) -> Self {
        Self { is_for_tls: true, ..self }
    }

    fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        [self.name].into_iter().chain(self.old_name)
    }

    /// Whether mosquitto 2.0 accepts it above the first `listener`, for the default listener.
    pub(super) fn may_be_above_listener_in_2_0(&self) -> bool {
        self.in_2_0 == Some(ABOVE_LISTENER)
    }

    pub(super) fn is_once_in_2_0(&self) -> bool {
        ONCE_IN_2_0.contains(&self.name)
    }

    /// Whether mosquitto loads a library for this line, and so executes its code. OpenSSL takes a
    /// path as the name of an engine.
    #[cfg(feature = "live")]
    pub(crate) fn loads_code(&self) -> bool {
        self.loads_plugin() || self.name == "tls_engine"
    }

    /// Whether the line loads a plugin, which may know the users.
    pub(crate) fn loads_plugin(&self) -> bool {
        matches!(self.name, "plugin" | "global_plugin" | "plugin_load")
    }
}

/// The option with this name, or old name.
pub(crate) fn find(name: &str) -> Option<&'static ConfOption> {
    static BY_NAME: LazyLock<BTreeMap<&str, &ConfOption>> = LazyLock::new(|| {
        OPTIONS.iter().flat_map(|option| option.names().map(move |name| (name, option))).collect()
    });
    // All names such as `plugin_opt_host` share the entry `plugin_opt_`.
    let family = || BY_NAME.get(name.split_inclusive("_opt_").next()?);
    BY_NAME.get(name).or_else(family).copied()
}

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    OPTIONS.iter().flat_map(ConfOption::names)
}

/// The name that a mistyped one may mean.
pub(crate) fn similar(typed: &str) -> Option<&'static str> {
    let typed = typed.to_ascii_lowercase();
    // For these, the most similar name has another meaning, or the opposite one.
    match typed.split_once('_') {
        Some(("persistence", "dir" | "directory" | "folder" | "path")) => {
            Some("persistence_location")
        }
        Some(
            ("deny" | "disable" | "disallow" | "block" | "forbid" | "no" | "reject", "anonymous")
            | ("websocket" | "websockets", "port"),
        ) => None,
        _ => nearest(&typed, names()),
    }
}

/// Whether mosquitto does not know the option.
pub fn is_own_option(option: &str) -> bool {
    find(option).is_some_and(|option| option.support == Support::Own)
}

/// Whether mosquitto has the option since version 2.1.
pub fn is_new_in_2_1(option: &str) -> bool {
    find(option).is_some_and(|option| option.in_2_0 == Some(UNKNOWN))
}

/// Whether mosquitto 1 may know the option.
pub(crate) fn may_be_in_version_1(option: &str) -> bool {
    const REMOVED: [&str; 6] = [
        "store_clean_interval",
        "retry_interval",
        "trace_level",
        "trace_output",
        "ffdc_output",
        "max_log_entries",
    ];
    const NEW_IN_2_0: [&str; 5] = [
        "bridge_bind_address",
        "bridge_max_packet_size",
        "bridge_outgoing_retain",
        "ciphers_tls1.3",
        "local_cleansession",
    ];
    let is_newer = NEW_IN_2_0.contains(&option) || is_new_in_2_1(option);
    REMOVED.contains(&option) || (find(option).is_some() && !is_newer)
}

/// Whether the option belongs to a `connection`.
pub fn is_bridge_option(option: &str) -> bool {
    option != "connection" && find(option).is_some_and(|option| option.section == Section::Bridge)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_name_is_there_once() {
        assert_eq!(names().count(), names().collect::<BTreeSet<_>>().len());
        assert_eq!(find("auth_opt_host").map(|option| option.name), Some("plugin_opt_"));
    }

    fn shown(name: &str) -> String {
        if name.ends_with('_') { format!("{name}…") } else { name.to_owned() }
    }

    fn list(is_listed: impl Fn(&ConfOption) -> bool) -> String {
        let names = OPTIONS.iter().filter(|option| is_listed(option)).flat_map(ConfOption::names);
        let names: BTreeSet<_> = names.map(|name| format!("`{}`", shown(name))).collect();
        Vec::from_iter(names).join(", ")
    }

    #[test]
    fn the_manual_lists_the_differences() {
        let ignored =
            list(|option| matches!(option.support, Support::NoEffect(_) | Support::Ignored));
        let subject = |option: &ConfOption| match option.section {
            Section::Bridge if option.is_for_tls => "a bridge's TLS",
            Section::Bridge => "a bridge",
            _ if option.is_for_tls => "a listener's TLS",
            Section::NamedListener | Section::Listener | Section::AnyListener => "a listener",
            Section::Security | Section::Plugin => "access",
            Section::Broker => "the whole broker",
        };
        let subjects = [
            "the whole broker",
            "access",
            "a listener",
            "a listener's TLS",
            "a bridge",
            "a bridge's TLS",
        ];
        let supported = subjects.map(|wanted| {
            let names = list(|option| option.support == Support::Yes && subject(option) == wanted);
            format!("| {wanted} | {names} |\n")
        });
        let supported = supported.concat();
        let once = list(ConfOption::is_once_in_2_0);
        let refused = list(|option| option.support == Support::No);
        let in_2_0: BTreeSet<_> = OPTIONS.iter().filter_map(|option| option.in_2_0).collect();
        let row = |what| format!("| {} | {what} |", list(|option| option.in_2_0 == Some(what)));
        let rows = in_2_0.into_iter().map(row).collect::<Vec<_>>().join("\n");
        let text = format!(
            "\n## What Twinboard's broker supports\n\n\
             | subject | options of mosquitto |\n| --- | --- |\n{supported}\n\
             It ignores these options: {ignored}.\n\n\
             It does not start with these options: {refused}.\n\n\
             ## Where mosquitto 2.0 differs from 2.1\n\n\
             | options | mosquitto 2.0 |\n| --- | --- |\n{rows}\n| {once} | does not start if it is given twice |\n"
        );
        crate::testing::manual::assert_ends_with("broker-options.md", &text);
    }

    /// The integration tests give each of these options to the real mosquitto.
    #[test]
    fn the_golden_file_has_the_options_of_mosquitto() {
        let options = OPTIONS.iter().filter(|option| option.support != Support::Own);
        let names: BTreeSet<_> = options.map(|option| shown(option.name)).collect();
        crate::testing::manual::assert_golden(
            "options.txt",
            &(Vec::from_iter(names).join("\n") + "\n"),
        );
    }
}
