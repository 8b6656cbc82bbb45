//! Tests of the parser of `mosquitto.conf`: the settings from correct files, and the messages for
//! mistakes.
//!
//! Each text is read as the file `b.conf` on a machine called `host`.

use std::time::Duration;

use proptest::prelude::*;
use twinboard_messaging::broker::settings::{Restart, StartType};
use twinboard_messaging::broker::transport::{
    Authorities, BridgeTls, Certificate, ClientCertificates, ListenerTls, Protocol, TlsVersion,
    UserInCertificate,
};
use twinboard_messaging::broker::{Address, BridgeSettings, Limits};
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use super::log::{Destination, LogType};
use super::*;
use crate::conf::MistakeKind;

/// Reads a text for an engine, the broker that is to run it. `Native` is Twinboard's own.
fn read_for(engine: &Engine, file: &str, text: &str, host: &str) -> (Config, Vec<Mistake>) {
    read_with(engine, file, text, host, &Disk::default())
}

fn allows_anonymous(config: &Config) -> bool {
    config.settings.access.common.allow_anonymous
}

fn parse(text: &str) -> Config {
    Config::parse("b.conf", text, "host").unwrap_or_else(|error| panic!("{text}\n{error}"))
}

/// The printed mistakes of a text that must have some.
fn error(text: &str) -> String {
    match Config::parse("b.conf", text, "host") {
        Ok(config) => panic!("this is no mistake:\n{text}\n{config:?}"),
        Err(error) => error.to_string(),
    }
}

/// A complete bridge in three lines, so that an added option is in line 4.
const BRIDGE: &str = "connection far\naddress localhost\ntopic # in\n";

/// The settings of [`BRIDGE`] with these further options.
fn bridge(options: &str) -> BridgeSettings {
    let mut config = parse(&format!("{BRIDGE}{options}"));
    config.settings.bridges.pop().expect("a bridge")
}

#[test]
fn an_empty_file_has_mosquittos_defaults() {
    for text in ["", "\n\r\n# listener 1\n   \n"] {
        let config = parse(text);
        assert!(
            config.listeners.is_empty() && allows_anonymous(&config) && config.notes.is_empty()
        );
        assert!(!config.settings.persistence && config.settings.bridges.is_empty());
        assert_eq!(config.persistence_file, "mosquitto.db");
        assert_eq!(config.persistence_location, None);
        assert_eq!(config.settings.sys_interval, Duration::from_secs(10));
        assert_eq!(format!("{:?}", config.settings.limits), format!("{:?}", Limits::default()));
        assert_eq!(config.log, LogOptions::default());
    }
}

#[test]
fn every_limit() {
    let check = |line: &str, expected: &dyn Fn(&mut Limits)| {
        let mut limits = Limits::default();
        expected(&mut limits);
        let read = parse(line).settings.limits;
        assert_eq!(format!("{read:?}"), format!("{limits:?}"), "{line}");
    };
    check("max_inflight_messages 7", &|limits| limits.max_inflight_messages = 7);
    check("max_inflight_messages 0", &|limits| limits.max_inflight_messages = 0);
    check("max_inflight_messages -1", &|limits| limits.max_inflight_messages = 0);
    check("max_inflight_messages 65535", &|limits| limits.max_inflight_messages = 0);
    check("max_inflight_bytes 7", &|limits| limits.max_inflight_bytes = 7);
    for (text, most) in [("max_queued_messages 7", 7), ("max_queued_messages -7", 0)] {
        check(text, &|limits| {
            limits.max_queued_messages = most;
            limits.max_queued_for_bridge = most;
        });
    }
    check("max_queued_bytes 0x10", &|limits| limits.max_queued_bytes = 16);
    check("max_packet_size 20", &|limits| limits.max_packet_size = 20);
    check("max_packet_size 268435460", &|limits| limits.max_packet_size = 268_435_460);
    check("message_size_limit 268435455", &|limits| limits.message_size_limit = 268_435_455);
    check("max_connections 7", &|limits| limits.max_connections = Some(7));
    check("max_connections -1", &|limits| limits.max_connections = None);
    check("global_max_connections 7", &|limits| limits.max_connections = Some(7));
    check("max_connections 9\nglobal_max_connections 7", &|limits| {
        limits.max_connections = Some(7);
    });
    check("max_qos 1", &|limits| limits.max_qos = QoS::AtLeastOnce);
    check("maximum_qos 0", &|limits| limits.max_qos = QoS::AtMostOnce);
    check("retain_available false", &|limits| limits.retain_available = false);
    check("allow_zero_length_clientid 0", &|limits| limits.allow_zero_length_clientid = false);
    check("clientid_prefixes my-", &|limits| limits.client_id_prefix = "my-".to_owned());
    check("auto_id_prefix my id-", &|limits| limits.auto_id_prefix = "my id-".to_owned());
    check("queue_qos0_messages true", &|limits| limits.queue_qos0_messages = true);
    check("upgrade_outgoing_qos 1", &|limits| limits.upgrade_outgoing_qos = true);
    check("allow_duplicate_messages false", &|limits| limits.allow_duplicate_messages = false);
    check("wait_for_subscribers false", &|limits| limits.wait_for_subscribers = false);
    check("max_subscriptions_per_client 7", &|limits| limits.max_subscriptions_per_client = 7);
    check("max_topic_alias 7", &|limits| limits.max_topic_alias = 7);
    check("max_topic_alias_broker 0", &|limits| limits.max_topic_alias_broker = 0);
    check("max_keepalive 65535", &|limits| limits.max_keepalive_s = 65535);
    check("max_keepalive 0", &|limits| limits.max_keepalive_s = 0);
    check("global_max_clients 7", &|limits| limits.global_max_clients = Some(7));
    check("global_max_clients 0", &|limits| limits.global_max_clients = None);
    check("max_connections 9\nglobal_max_connections 0", &|limits| {
        limits.max_connections = Some(9);
    });
    check("global_max_clients -1", &|limits| limits.global_max_clients = None);
    check("memory_limit 0", &|limits| limits.memory_limit = 0);
    check("memory_limit 5000000000", &|limits| limits.memory_limit = 5_000_000_000);
    check("max_qos 0\nmax_topic_alias 1\nmax_topic_alias_broker 2", &|limits| {
        limits.max_qos = QoS::AtMostOnce;
        limits.max_topic_alias = 1;
        limits.max_topic_alias_broker = 2;
    });
}

#[test]
fn session_expiry_units() {
    let check = |value: &str, seconds: u64| {
        let limits = parse(&format!("persistent_client_expiration {value}")).settings.limits;
        assert_eq!(limits.persistent_client_expiration_s.map(u64::from), Some(seconds), "{value}");
    };
    check("30s", 30);
    check("1h", 3600);
    check("14d", 14 * 86_400);
    check("2w", 14 * 86_400);
    check("2m", 60 * 86_400);
    check("1y", 365 * 86_400);
    check("136y", 136 * 365 * 86_400);
}

#[test]
fn listeners() {
    // Each expected listener has its port, its bind address and its line.
    let check = |text: &str, expected: &[(u16, Option<&str>, usize)]| {
        let config = parse(&format!("{text}\nallow_anonymous true"));
        let found = config
            .listeners
            .iter()
            .map(|listener| (listener.port, listener.bind_address.as_deref(), listener.line));
        assert_eq!(found.collect::<Vec<_>>(), expected, "{text}");
    };
    check("listener 1884", &[(1884, None, 1)]);
    check("\nlistener 1884 127.0.0.1", &[(1884, Some("127.0.0.1"), 2)]);
    check("listener 1884 # here", &[(1884, None, 1)]);
    check("listener 1\nlistener 2 ::1", &[(1, None, 1), (2, Some("::1"), 2)]);
    check("listener 1 a\nlistener 1 b", &[(1, Some("a"), 1), (1, Some("b"), 2)]);
    check("port 1885", &[(1885, None, 1)]);
    check("bind_address localhost", &[(1883, Some("localhost"), 1)]);
    check("port 1885\nbind_address localhost", &[(1885, Some("localhost"), 1)]);
    check("listener 1\nmax_qos 1\nlistener 2\nmax_qos 1", &[(1, None, 1), (2, None, 3)]);
    let two = "listener 1\nmax_topic_alias 3\nmax_topic_alias_broker 4\nlistener 2\n\
               max_topic_alias_broker 4\nmax_topic_alias 3";
    check(two, &[(1, None, 1), (2, None, 4)]);
    check("listener 1\nprotocol mqtt", &[(1, None, 1)]);
    check("max_qos 1\nport 2", &[(2, None, 2)]);
}

#[test]
fn persistence_and_the_rest() {
    let config = parse(
        "persistence true\npersistence_location /var/lib/a b/\npersistence_file x.db\n\
         set_tcp_nodelay true\nlog_dest stdout\nlog_dest file /tmp/a log\nlog_type error\n\
         log_type debug\nlog_timestamp false\nconnection_messages false\n\
         log_timestamp_format %H:%M %p\n",
    );
    assert!(config.settings.persistence && config.set_tcp_nodelay);
    assert_eq!(config.persistence_location, Some(PathBuf::from("/var/lib/a b/")));
    assert_eq!(config.persistence_file, "x.db");
    let file = Destination::File(PathBuf::from("/tmp/a log"));
    assert_eq!(
        config.log,
        LogOptions {
            destinations: vec![Destination::Stdout, file],
            types: vec![LogType::Error, LogType::Debug],
            timestamp: false,
            timestamp_format: Some("%H:%M %p".to_owned()),
            connection_messages: false,
        }
    );
    assert!(parse("retained_persistence 1").settings.persistence);
    assert_eq!(parse("sys_interval 1").settings.sys_interval, Duration::from_secs(1));
    assert_eq!(parse("sys_interval 0").settings.sys_interval, Duration::ZERO);
    assert!(parse("log_dest none").log.destinations.is_empty());
    let repeated = parse("log_dest stderr\nlog_dest stdout\nlog_dest syslog");
    assert_eq!(repeated.log.destinations, [Destination::Stderr, Destination::Stdout]);
    assert!(parse("log_type none").log.types.is_empty());
    assert_eq!(parse("log_type all").log.types.len(), 7);
}

#[test]
fn options_without_effect_are_noted() {
    let check = |line: &str, expected: &str| {
        let notes = parse(line).notes;
        assert_eq!(notes.len(), 1, "{line}");
        let note = notes[0].to_string();
        assert!(note.starts_with("b.conf:1: ") && note.contains(expected), "{note}");
    };
    check("log_dest syslog", "the log goes to standard error instead");
    check("log_dest topic", "the log is not published");
    check("log_facility 5", "there is no syslog");
    check("user mosquitto", "has no effect");
    check("pid_file /run/mosquitto.pid", "has no effect");
    check("retry_interval 20", "has no effect");
    for line in ["autosave_interval 1800", "autosave_on_changes true"] {
        assert!(parse(line).notes.is_empty(), "{line}: ours saves more often than that");
    }
    let three_one = format!("{BRIDGE}bridge_protocol_version mqttv31");
    let note = parse(&three_one).notes.pop().expect("a note").to_string();
    assert!(note.starts_with("b.conf:4: MQTT 3.1 does not say"), "{note}");
    let notes =
        |text: &str| parse(text).notes.iter().map(|note| note.message.clone()).collect::<Vec<_>>();
    assert_eq!(notes("port 1\nallow_anonymous true").len(), 1);
    let bridge_notes = |option: &str| notes(&format!("{BRIDGE}{option}"));
    assert_eq!(
        bridge_notes("keepalive_interval 1"),
        ["a keepalive interval of 1 seconds is not possible: 5 \
                                              seconds are used"]
    );
    assert_eq!(
        bridge_notes("restart_timeout 4000"),
        ["a restart timeout of 4000 seconds is not possible: 3600 seconds are used"]
    );
    assert!(bridge_notes("keepalive_interval 5").is_empty());
}

#[test]
fn a_bridge_has_mosquittos_defaults() {
    let mut expected = BridgeSettings::new("far", "host");
    let read = bridge("");
    expected.addresses = vec![Address { host: "localhost".to_owned(), port: 1883 }];
    expected.rules.clone_from(&read.rules);
    assert_eq!(read.rules[0].to_string(), "topic # in 0");
    assert_eq!(format!("{read:?}"), format!("{expected:?}"));
    assert_eq!(read.remote_clientid.as_str(), "host.far");
    assert_eq!(read.local_clientid.as_str(), "local.host.far");
}

#[test]
fn every_bridge_option() {
    let check = |options: &str, expected: &dyn Fn(&BridgeSettings) -> bool| {
        let read = bridge(options);
        assert!(expected(&read), "{options}: {read:?}");
        let plain = bridge("");
        assert!(!expected(&plain), "{options}: it makes no difference");
    };
    check("remote_clientid r", &|bridge| bridge.remote_clientid.as_str() == "r");
    check("clientid r", &|bridge| bridge.remote_clientid.as_str() == "r");
    check("remote_clientid r", &|bridge| bridge.local_clientid.as_str() == "local.r");
    check("local_clientid l\nremote_clientid r", &|bridge| bridge.local_clientid.as_str() == "l");
    check("remote_username u\nremote_password p q", &|bridge| {
        bridge.remote_username.as_deref() == Some("u")
            && bridge.remote_password.as_deref() == Some("p q")
    });
    check("password p\nusername u", &|bridge| {
        bridge.remote_username.as_deref() == Some("u")
            && bridge.remote_password.as_deref() == Some("p")
    });
    check("cleansession true", &|bridge| bridge.cleansession && bridge.local_cleansession);
    check("cleansession true\nlocal_cleansession false", &|bridge| {
        bridge.cleansession && !bridge.local_cleansession
    });
    check("local_cleansession true", &|bridge| !bridge.cleansession && bridge.local_cleansession);
    check("keepalive_interval 30", &|bridge| bridge.keepalive_interval == Duration::from_secs(30));
    check("start_type once", &|bridge| bridge.start == StartType::Once);
    check("try_private false", &|bridge| !bridge.try_private);
    check("notifications false", &|bridge| !bridge.notifications);
    check("notifications_local_only true", &|bridge| bridge.notifications_local_only);
    check("notification_topic a/b", &|bridge| bridge.notification_topic().as_str() == "a/b");
    check("round_robin true", &|bridge| bridge.round_robin);
    check("bridge_attempt_unsubscribe false", &|bridge| !bridge.attempt_unsubscribe);
    check("bridge_outgoing_retain false", &|bridge| !bridge.outgoing_retain);
    check("topic a out 2", &|bridge| bridge.rules.len() == 2);
    let lazy = bridge("start_type lazy\nthreshold 3");
    assert_eq!((lazy.start, lazy.threshold), (StartType::Lazy, 3));
    assert_eq!(bridge("start_type automatic").start, StartType::Automatic);
    check("bridge_protocol_version mqttv31", &|bridge| bridge.level == ProtocolLevel::V31);
    check("bridge_protocol_version mqttv50", &|bridge| bridge.level == ProtocolLevel::V5);
    assert_eq!(bridge("bridge_protocol_version mqttv311").level, ProtocolLevel::V311);
}

#[test]
fn restart_timeouts() {
    let check = |value: &str, base: u64, cap: u64, stable: u64| {
        let seconds = Duration::from_secs;
        let expected = Restart { base: seconds(base), cap: seconds(cap), stable: seconds(stable) };
        assert_eq!(bridge(&format!("restart_timeout {value}")).restart, expected, "{value}");
    };
    check("20", 20, 20, 30);
    check("1 5", 1, 5, 30);
    check("1 5 60", 1, 5, 60);
    check("0", 1, 1, 30);
    check("10 9999", 10, 7200, 30);
}

#[test]
fn a_bridge_ends_at_the_next_connection_line() {
    let config = parse(
        "connection one\naddresses a:1 b:2 [::1]:3\ntopic x out\nlistener 1885\n\
         allow_anonymous true\ntopic y in 1\nconnection two\naddress c # the third\ntopic z both 2\n",
    );
    let [one, two] = &config.settings.bridges[..] else { panic!("two bridges") };
    let addresses: Vec<_> =
        one.addresses.iter().map(|address| (address.host.as_str(), address.port)).collect();
    assert_eq!(addresses, [("a", 1), ("b", 2), ("::1", 3)]);
    assert_eq!(one.rules.len(), 2);
    assert_eq!((two.addresses.len(), two.rules.len()), (1, 1));
    assert_eq!(config.listeners.len(), 1);
}

#[test]
fn anonymous_clients_need_permission() {
    for text in ["", "listener 1\nallow_anonymous true", "allow_anonymous true\nlistener 1"] {
        assert!(allows_anonymous(&parse(text)), "{text}");
    }
    let note = |text: &str| {
        let config = parse(text);
        assert!(!allows_anonymous(&config), "{text}");
        config.notes.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(
        note("# board\nlistener 1884 # open"),
        "b.conf:2: the broker refuses every client: it requires a password, and has \
         none\n    listener 1884 # open\n    \
         help: add a `password_file` below this line, or write `allow_anonymous true`, which lets everybody in; \
         without that, each client and bridge needs a login"
    );
    assert!(note("port 1884").contains("b.conf:1: the broker refuses every client"));
    assert!(note("listener 1\nallow_anonymous false").starts_with("b.conf:2: the broker refuses"));
    assert!(note("allow_anonymous false").starts_with("b.conf:1: the broker refuses"));
}

#[test]
fn messages_do_not_show_passwords() {
    for option in ["password", "remote_password"] {
        let error = error(&format!("{BRIDGE}{option} hidden"));
        assert!(error.contains("a password needs a user name") && !error.contains("hidden"));
    }
    for line in ["remote_pasword hidden", "remote_password\thidden", "remote_password=hidden"] {
        let error = error(&format!("{BRIDGE}{line}"));
        assert!(!error.contains("hidden"), "{error}");
    }
    let notes = parse("plugin x\nplugin_opt_key hidden\nauth_opt_pg_x hidden\n").notes;
    let notes: Vec<_> = notes.iter().map(ToString::to_string).collect();
    assert!(notes.len() == 2 && !notes.concat().contains("hidden"), "{notes:?}");
    let text = "a b\n  remote_password x y\ncluster_secret z\n# password p\n#a b\n";
    let shown = "a b\n  remote_password ***\ncluster_secret ***\n# password ***\n#a b\n";
    assert_eq!(without_passwords(text), shown);
}

#[test]
fn the_family_of_addresses() {
    let addresses = |text: &str| {
        let listeners = parse(&format!("allow_anonymous true\n{text}")).listeners.into_iter();
        listeners.map(|listener| listener.bind_address.unwrap_or_default()).collect::<Vec<_>>()
    };
    assert_eq!(addresses("listener 1\nlistener 2\nsocket_domain ipv4\n"), ["", "0.0.0.0"]);
    assert_eq!(addresses("listener 1 ::1\nsocket_domain ipv6\n"), ["::1"]);
}

#[test]
fn mistakes_in_a_line() {
    let check = |line: &str, expected: &str| {
        let error = error(line);
        assert!(error.starts_with("b.conf:1: "), "{line}: {error}");
        assert!(error.contains(expected), "{line}: {error}");
        assert!(error.lines().nth(1).is_some_and(|text| text.trim() == line.trim()), "{error}");
    };
    check("listner 1883", "is an option that neither mosquitto nor Twinboard knows");
    check("listner 1883", "help: did you mean `listener`?");
    check("pasword_file x", "help: did you mean `password_file`?");
    check("colour red", "`colour` is an option that neither");
    check(
        "psk_file x",
        "1: `psk_file` is a mosquitto option that Twinboard does not support yet\n",
    );
    check(" # note", "a comment must have its `#` in the first column");
    check("listener\t1883", "column 9 has a tab");
    check("persistence", "`persistence` needs a value");
    check("persistence # on", "`persistence` needs a value");
    check("persistence yes", "`persistence` takes true or false, not `yes`");

    check("persistence_file", "`persistence_file` needs a value");
    check("persistence_file a/b", "a file's name, without a folder");
    check("max_qos 3", "`max_qos` must be from 0 to 2, not 3");
    check("max_qos two", "`max_qos` takes a number, not `two`");
    check("max_packet_size 19", "must be from 20 to");
    check("max_packet_size 2147483648", "must be from 20 to 2147483647");
    check("message_size_limit 268435456", "must be from 0 to 268435455");
    check("message_size_limit -1", "must be from 0 to 268435455");
    check("max_inflight_messages 65536", "to 65535, not 65536");
    check("sys_interval -1", "must be from 0 to 65535");
    check("max_keepalive 65536", "must be from 0 to 65535");
    check("max_topic_alias -1", "must be from 0 to 65535");
    check("max_topic_alias_broker 65536", "must be from 0 to 65535");
    check("global_max_clients many", "takes a number, not `many`");
    check("memory_limit -1", "must be from 0 to");
    check("persistent_client_expiration", "needs a value");
    check("persistent_client_expiration 7", "does not accept `7`");
    check("persistent_client_expiration 7x", "it takes a number and one of s h d w m y");
    check("persistent_client_expiration d", "takes a number, not ``");
    check("persistent_client_expiration 0d", "must be from 1 to");

    check("memory_limits 1", "help: did you mean `memory_limit`?");
    check("global_max_client 1", "help: did you mean `global_max_clients`?");
    check(&format!("auto_id_prefix {}", "x".repeat(51)), "at most 50 bytes");
    check("protocol http", "it takes mqtt, websockets, http_api or text");
    check("certfile", "`certfile` needs a value");
    check("tls_version ssl3", "`tls_version` does not accept `ssl3`");
    check("log_dest nowhere", "`log_dest` does not accept `nowhere`");
    check("log_dest file", "needs the path of a file");
    check("log_dest dlt", "`log_dest dlt` is a mosquitto option that");
    check("log_timestamp_format %Q", "`%Q` is not a valid time format");

    check("log_type loud", "`log_type` does not accept `loud`");
    check("listener", "`listener` needs a value");
    check("listener 0", "`port` must be from 1 to 65535, not 0");
    check("listener 65536", "`port` must be from 1 to 65535, not 65536");

    check("port x", "`port` takes a number, not `x`");
    check("topic # in", "`topic` belongs to a bridge, and there is no `connection` above it");
    check("address x", "begins with `connection NAME`, and needs an `address`");
    check("connection", "`connection` needs a value");
}

#[test]
fn mistakes_in_listeners() {
    let check = |text: &str, expected: &str| {
        let error = error(&format!("{text}\nallow_anonymous true"));
        assert!(error.contains(expected), "{text}: {error}");
    };
    check("listener 1\nlistener 1", "b.conf:2: line 1 already listens there");
    for (port, kind) in [(1, MistakeKind::Misleading), (1883, MistakeKind::Refused)] {
        let note = parse(&format!("max_qos 1\nlistener {port}")).notes.remove(0);
        assert!(
            note.kind == kind && note.message.contains("before the `listener` that it belongs to"),
            "{note}"
        );
    }
}

/// Mosquitto starts with such a file.
#[test]
fn a_line_that_is_skipped_may_have_a_filter_that_is_not_valid() {
    let text = "connection a\naddress x\ntopic +/b out 1\n";
    let conf = parse(&format!("{text}topic +/b out 1 b a/\n"));
    assert_eq!(conf.settings.bridges[0].rules.len(), 1);
    assert!(conf.notes.iter().any(|note| note.line == Some(4)), "{:?}", conf.notes);
    assert!(error(&format!("{text}topic +/b out 2 b a/\n")).contains("b.conf:4"));
}

#[test]
fn mount_points() {
    let settings = parse("allow_anonymous true\nlistener 1\nmount_point home/").settings;
    assert_eq!(settings.limits_by_port[&1].mount_point.as_deref(), Some("home/"));
    assert_eq!(settings.limits.mount_point, None);
    assert!(
        error("listener 1\nmount_point home/#").contains("b.conf:2: `home/#` is not a valid topic")
    );
}

#[test]
fn limits_belong_to_the_listener_above_them() {
    // `expected` has the port, `max_qos` and `max_connections` of the listeners with limits of
    // their own. Returns the limits of the whole broker.
    let check = |text: &str, expected: &[(u16, u8, Option<usize>)]| {
        let settings = parse(&format!("{text}\nallow_anonymous true")).settings;
        let found = settings
            .limits_by_port
            .iter()
            .map(|(port, limits)| (*port, limits.max_qos.level(), limits.max_connections));
        assert_eq!(found.collect::<Vec<_>>(), expected, "{text}");
        settings.limits
    };
    let qos_1 = Limits { max_qos: QoS::AtLeastOnce, ..Limits::default() };
    assert_eq!(check("listener 1\nmax_qos 1\nlistener 2", &[(1, 1, None), (2, 2, None)]), qos_1);
    assert_eq!(check("listener 1\nmax_qos 1\nlistener 2\nmax_qos 1", &[]), qos_1);
    assert_eq!(check("listener 1\nmax_qos 1\nlistener 0 /tmp/socket", &[]), qos_1);
    assert_eq!(check("listener 1\nlistener 2\nmax_qos 2", &[]), Limits::default());
    let own_ids = Limits { auto_id_prefix: "my-".to_owned(), ..Limits::default() };
    assert_eq!(check("listener 1\nlistener_auto_id_prefix my-", &[]), own_ids);
    assert_eq!(check("max_qos 1\nport 1\nlistener 2\nmax_qos 1", &[]), qos_1);
    for no_limit in ["-1", "0"] {
        let text = format!("listener 1\nmax_connections {no_limit}");
        assert_eq!(check(&text, &[]), Limits::default());
    }
    // Each listener may have one connection.
    let both = "listener 1\nmax_connections 1\nlistener 2\nmax_connections 1";
    assert_eq!(check(both, &[(1, 2, Some(1)), (2, 2, Some(1))]).max_connections, None);
}

#[test]
fn a_listener_on_a_unix_socket_is_left_out() {
    let config = parse(
        "per_listener_settings true\nlistener 1\nallow_anonymous false\n\
         listener 0 /tmp/socket\nallow_anonymous true",
    );
    let [listener] = &config.listeners[..] else { panic!("{:?}", config.listeners) };
    assert_eq!(listener.port, 1);
    assert!(!config.settings.access.at(Some(1)).allow_anonymous);
    assert!(config.notes.iter().any(|note| note.message.contains("Unix sockets")));
}

#[test]
fn mistakes_in_a_bridge() {
    let check = |options: &str, expected: &str| {
        let error = error(&format!("{BRIDGE}{options}"));
        assert!(error.contains(expected), "{options}: {error}");
    };
    check("connection far\naddress x\ntopic # in", "b.conf:4: there is already a bridge `far`");
    check("address y", "b.conf:4: `address` is given twice");
    check("addresses y", "b.conf:4: `address` is given twice");
    check("clientid a\nremote_clientid b", "b.conf:5: `remote_clientid` is given twice");
    check("remote_clientid a#", "b.conf:4: `a#` cannot be used in the bridge's notification topic");
    check("notification_topic a/+", "`a/+` is not a valid topic");
    check("keepalive_interval 65536", "to 65535, not 65536");
    check("restart_timeout", "`restart_timeout` needs a value");

    check(
        "restart_timeout 10 5",
        "the second value of `restart_timeout` (the longest wait) is below the first one \
         (the shortest wait)",
    );

    check("start_type manual", "`start_type` does not accept `manual`");
    check("bridge_protocol_version 5", "it takes mqttv31, mqttv311 or mqttv50");
    check("remote_password p", "b.conf:4: a password needs a user name");
    check("topic a sideways", "b.conf:4: `sideways` is not a direction");
    check("bridge_psk 10", "`bridge_psk` is a mosquitto option");
    check(
        "local_clientid x\nconnection b\naddress x\ntopic # in\nlocal_clientid x",
        "b.conf:5: `b` and `far` have the same local client id `x`",
    );
    let check = |text: &str, expected: &str| {
        let error = error(text);
        assert!(error.contains(expected), "{text}: {error}");
    };
    check("connection a\ntopic # in", "b.conf:1: the bridge `a` has no address");
    check("connection a\naddress x", "b.conf:1: the bridge `a` has no topic");
    check(
        "connection a#\naddress x\ntopic # in",
        "b.conf:1: `host.a#` cannot be used in the bridge's",
    );
}

#[test]
fn every_mistake_is_reported_once_in_order() {
    let text = "listner 1\nconnection a\naddress x:y\ntopic\nmax_qos 9\n";
    let error = error(text);
    let lines: Vec<_> = error.lines().filter(|line| line.starts_with("b.conf")).collect();
    assert_eq!(lines.len(), 4, "{error}");
    for (line, number) in lines.iter().zip([1, 3, 4, 5]) {
        assert!(line.starts_with(&format!("b.conf:{number}:")), "{error}");
    }
}

#[test]
fn every_option_of_the_table_has_a_reader() {
    for option in options::OPTIONS {
        let value = match option.kind {
            value::Kind::Choice(words) | value::Kind::WholeChoice(words) => words[0].to_owned(),
            value::Kind::Number(_, most) => most.to_string(),
            _ => "1".to_owned(),
        };
        // The reader asserts that one of its parts takes the line.
        let (config, _) =
            Config::read("b.conf", &format!("listener 2\n{BRIDGE}{} {value}", option.name), "host");
        let line = config
            .lines
            .options
            .get(option.name)
            .or(config.lines.bridges[0].options.get(option.name));
        // The option is in line 5, after the listener and the bridge.
        assert!(line == Some(&5) || option.name == "include_dir", "{}", option.name);
    }
}

#[test]
fn a_missing_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let error = Config::load(&folder.path().join("no.conf"), "host").expect_err("no file");
    assert!(error.to_string().contains("no.conf: the file cannot be read: "), "{error}");
}

proptest! {
    /// The parser never panics, and every mistake names an existing line.
    #[test]
    fn any_text_is_parsed_without_a_panic(
        lines in prop::collection::vec(
            (prop::sample::select(options::names().collect::<Vec<_>>()), "[ -~\t]{0,12}"), 0..12
        )
    ) {
        let lines: Vec<_> =
            lines.iter().map(|(option, value)| [*option, value].join(" ")).collect();
        let text = lines.join("\n");
        if let Err(error) = Config::parse("b.conf", &text, "host") {
            prop_assert!(!error.mistakes.is_empty());
            for mistake in error.mistakes {
                let line = mistake.line.expect("a line");
                let line = text.lines().nth(line - 1).unwrap_or_default();
                prop_assert!(line.contains(&mistake.text), "{mistake}");
            }
        }
    }
}

#[test]
fn a_bridge_to_a_peer_only_subscribes() {
    let peer = |lines: &str| format!("connection far\naddress localhost\npeer true\n{lines}\n");
    let bridge = parse(&peer("topic # in 2")).settings.bridges.pop().expect("a bridge");
    assert!(bridge.peer && bridge.level == ProtocolLevel::V5);
    let check = |lines: &str, expected: &str| {
        let error = error(&peer(lines));
        assert!(error.starts_with("b.conf:3: ") && error.contains(expected), "{lines}: {error}");
    };
    check("topic # both 2", "a bridge to a peer can only bring messages in");
    check("topic # in 2 here/ there/", "write `topic # in 2`, without prefixes");
    check("topic # in 2\nbridge_protocol_version mqttv311", "peers need MQTT 5");
    let (_, mistakes) = read_for(&Engine::Mosquitto, "b.conf", &peer("topic # in 2"), "host");
    assert!(mistakes[0].message.contains("mosquitto does not know it"), "{mistakes:?}");
}

#[test]
fn options_of_a_standby() {
    let read = |engine: &Engine, text: &str| {
        let (config, mistakes) = read_for(engine, "b.conf", text, "host");
        let mistakes: Vec<_> = mistakes.iter().map(ToString::to_string).collect();
        (config.settings.standby, mistakes.join("\n"))
    };
    let text =
        "persistence true\nstandby_of other:1884\nwithout_standby refuse\ntakeover_after 9\n";
    let (standby, mistakes) = read(&Engine::Native, text);
    assert_eq!(mistakes, "");
    let standby = standby.expect("another machine");
    assert_eq!(standby.other.to_string(), "other:1884");
    assert!(standby.is_standby && standby.refuse_alone && standby.takeover_after_s == 9);
    for (text, expected) in [
        ("standby a\n", "b.conf:1: a standby needs a copy of the saved data"),
        (
            "persistence true\nstandby a\nstandby_of b\n",
            "b.conf:3: a broker can have only one standby",
        ),
        (
            "persistence true\nstandby a\nwithout_standby no\n",
            "`without_standby` does not accept `no`",
        ),
    ] {
        let (_, mistakes) = read(&Engine::Native, text);
        assert!(mistakes.contains(expected), "{text}: {mistakes}");
    }
    let (_, mistakes) = read(&Engine::Mosquitto, text);
    assert!(mistakes.contains("`standby_of` exists only in Twinboard"), "{mistakes}");
}

#[test]
fn a_standby_without_the_line_for_its_partner_starts_with_a_warning() {
    for line in ["hold_text_clients true", "takeover_after 3", "without_standby refuse"] {
        let (config, mistakes) = read_for(&Engine::Native, "b.conf", line, "host");
        assert!(mistakes.is_empty() && config.settings.standby.is_none(), "{mistakes:?}");
        let note = config.notes[0].to_string();
        assert!(note.contains("b.conf:1") && note.contains("only with a standby"), "{note}");
    }
}

#[test]
fn the_time_for_which_a_broker_computes() {
    let read = |engine: &Engine, value: &str| {
        let (config, mistakes) = read_for(engine, "b.conf", &format!("\nwork_ms {value}"), "host");
        let times = config.settings.work.map(|(a, b)| [a, b].map(|it| it.as_millis()));
        (times, mistakes.iter().map(ToString::to_string).collect::<String>())
    };
    for (value, times) in [
        ("50 150", Some([50, 150])),
        ("50  150 # as in the test\r", Some([50, 150])),
        ("80", Some([80, 80])),
        ("0 10", Some([0, 10])),
        ("0", None),
    ] {
        assert_eq!(read(&Engine::Native, value), (times, String::new()), "{value}");
    }
    for value in ["", "150 50", "-1", "50ms", "0.5", "50-150", "50\t150", "1 2 3", "60001"] {
        let (times, mistakes) = read(&Engine::Native, value);
        assert!(times.is_none() && mistakes.contains("b.conf:2"), "{value}: {mistakes}");
    }
    assert!(read(&Engine::Mosquitto, "50").1.contains("exists only in Twinboard"));
}

#[test]
fn listeners_for_http() {
    let text = "listener 8080 127.0.0.1\nprotocol http_api\nlistener 1883\nallow_anonymous true\n";
    let config = Config::parse("b.conf", text, "host").expect("a correct file");
    let found =
        config.listeners.iter().map(|listener| (listener.port, listener.transport.protocol));
    assert_eq!(found.collect::<Vec<_>>(), [(1883, Protocol::Mqtt), (8080, Protocol::Http)]);
}

#[test]
fn options_of_a_cluster() {
    let read = |engine: &Engine, text: &str| {
        let (config, mistakes) = read_for(engine, "b.conf", text, "host");
        let all = mistakes.iter().chain(&config.notes).map(ToString::to_string);
        (all.collect::<Vec<_>>().join("\n"), config)
    };
    let text = "cluster_secret a b\ncluster_seeds one two:7\ncluster_listener 7947 10.0.0.1\n";
    let (found, config) = read(&Engine::Native, text);
    assert_eq!(found, "");
    let cluster = config.settings.cluster.expect("a node");
    assert_eq!((cluster.node.as_str(), cluster.secret.as_str()), ("host", "a b"));
    let discovery = config.discovery.expect("a node");
    let seeds: Vec<_> = discovery.seeds.iter().map(ToString::to_string).collect();
    assert_eq!(seeds, ["one:7946", "two:7"]);
    assert_eq!(discovery.listener.port, 7947);
    assert_eq!(discovery.listener.bind_address.as_deref(), Some("10.0.0.1"));
    for (text, expected) in [
        ("cluster_node a_b\n", "`a_b` is not a valid node name"),
        ("cluster_listener x\n", "`port` takes a number"),
        ("persistence true\nstandby a\ncluster_secret b\n", "a node of a cluster has no standby"),
    ] {
        let (found, _) = read(&Engine::Native, text);
        assert!(found.contains(expected), "{text}: {found}");
    }
    let (found, _) = read(&Engine::Mosquitto, text);
    assert!(found.contains("`cluster_secret` exists only in Twinboard"), "{found}");
}

#[test]
fn transports_of_listeners() {
    let check = |text: &str, expected: &[Transport]| {
        let config = parse(&format!("{text}\nallow_anonymous true"));
        let found = config.listeners.into_iter().map(|listener| listener.transport);
        assert_eq!(found.collect::<Vec<_>>(), expected, "{text}");
    };
    let plain = Transport::default();
    let certificate = Certificate { chain: "c".into(), key: "k".into(), issuers: None };
    let tls = ListenerTls { certificate, oldest: TlsVersion::V12, clients: None };
    let oldest = TlsVersion::V13;
    let authorities = Authorities { file: Some("ca".into()), ..Authorities::default() };
    let clients = ClientCertificates {
        authorities,
        revoked: None,
        user: Some(UserInCertificate::CommonName),
    };
    let issuers = Some("ca".into());
    let certificate = Certificate { issuers, ..tls.certificate.clone() };
    let with_clients = ListenerTls { clients: Some(clients), oldest, certificate };
    let transport = |protocol, tls| Transport { protocol, tls };
    let mqtt = Protocol::Mqtt;
    let websockets = Protocol::WebSockets;
    check(
        "listener 1\nprotocol websockets\nlistener 2",
        &[transport(websockets, None), plain.clone()],
    );
    // An option belongs to the listener before it.
    check(
        "listener 1\nlistener 2\ncertfile c\nkeyfile k\nlistener 3\nciphers x",
        &[plain.clone(), transport(mqtt, Some(tls.clone())), plain.clone()],
    );
    check("certfile c\nkeyfile k\nport 1\nlistener 2", &[transport(mqtt, Some(tls)), plain]);
    check(
        "listener 1\nprotocol websockets\ncafile ca\ncertfile c\nkeyfile k\ntls_version tlsv1.3\n\
         require_certificate true\nuse_identity_as_username true",
        &[transport(websockets, Some(with_clients))],
    );
}

/// With `use_identity_as_username`, no client is anonymous.
#[test]
fn certificates_can_name_all_users() {
    let named = "listener 1\ncertfile c\nkeyfile k\ncafile a\nrequire_certificate true\n\
                 use_identity_as_username true\n";
    let refuses = |more| {
        parse(&format!("{named}{more}"))
            .notes
            .iter()
            .any(|note| note.kind == MistakeKind::RefusesAll)
    };
    assert_eq!(["", "allow_anonymous false", "listener 2"].map(refuses), [false, false, true]);
}

#[test]
fn mistakes_in_the_tls_of_listeners_and_bridges() {
    let check = |text: &str, expected: &str| {
        let error = error(&format!("allow_anonymous true\n{text}\n"));
        assert!(error.contains(expected), "{text}: {error}");
        let text = format!("allow_anonymous true\n{text}\n");
        let (_, mistakes) = read_for(&Engine::Mosquitto, "b.conf", &text, "host");
        assert_eq!(mistakes, [], "mosquitto decides");
    };
    check(
        "listener 1\ncertfile c",
        "b.conf:3: a listener with TLS needs a certificate and its key",
    );
    check("listener 1\nrequire_certificate true", "add `certfile FILE` and `keyfile FILE`");
    check("certfile c\nkeyfile k", "b.conf:2: this option is before the `listener`");
    let tls = "listener 1\ncertfile c\nkeyfile k";
    check(&format!("{tls}\nrequire_certificate true"), "b.conf:3: no client could connect");
    check(
        &format!("{tls}\nuse_identity_as_username 1"),
        "the listener does not ask for a certificate",
    );
    let bridge = "connection a\naddress a\ntopic # in";
    check(&format!("{bridge}\nbridge_insecure true"), "b.conf:5: the bridge would not use TLS");
    check(&format!("{bridge}\nbridge_cafile a\nbridge_keyfile k"), "give both `bridge_certfile`");
    let error = error(&format!("{bridge}\nbridge_cafile c\nbridge_cafile d"));
    assert!(error.contains("b.conf:5: `bridge_cafile` is given twice"), "{error}");
}

#[test]
fn tls_of_a_bridge() {
    // Returns the bridge's TLS settings, and the number of notes.
    let tls = |options: &str| {
        let config = parse(&format!("connection a\naddress a\ntopic # in\n{options}"));
        (config.settings.bridges[0].tls.clone(), config.notes.len())
    };
    assert_eq!(tls("bridge_insecure false"), (None, 0));
    let (found, notes) =
        tls("bridge_capath f\nbridge_certfile c\nbridge_keyfile k\nbridge_insecure true\n\
         bridge_alpn mqtt\nbridge_tls_version tlsv1.1\nbridge_ciphers x");
    let expected = BridgeTls {
        authorities: Authorities { folder: Some("f".into()), ..Authorities::default() },
        certificate: Some(Certificate { chain: "c".into(), key: "k".into(), issuers: None }),
        any_host: true,
        oldest: TlsVersion::V12,
        protocol: Some("mqtt".to_owned()),
    };
    assert_eq!(
        (found, notes),
        (Some(expected), 4),
        "three files are missing, and one option has no effect"
    );
}
