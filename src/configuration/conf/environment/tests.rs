//! Tests of configuring a broker by environment variables. Values with quotes, blanks and comments
//! must be read as they are meant, and anything unclear must stop the start without showing a
//! secret.
//!
//! By default, the [gateway](super) has MQTT on port 1883 and HTTP on port 8080. Constants such as
//! `KEYS_ENABLED` are names of variables.

use super::*;

/// Reads `NAME=VALUE|NAME=VALUE`, with a variable that makes it a gateway. Returns the
/// configuration and the warnings.
fn gateway(text: &str) -> Result<(Config, Vec<String>), String> {
    let found = read(&variables(&format!("MQTT_BROKER_PORT=1883|{text}")), "host");
    found.expect("a gateway").map_err(|error| error.to_string())
}

fn variables(text: &str) -> BTreeMap<String, String> {
    let all = text.split('|').filter_map(|assignment| assignment.split_once('='));
    all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Checks that a port accepts exactly these names and passwords.
fn assert_accepts_only(text: &str, port: u16, logins: &[(&str, &str)]) {
    let (config, _) = gateway(text).expect(text);
    let users = logins
        .iter()
        .map(|(name, password)| ((*name).to_owned(), PasswordHash::unsalted(password.as_bytes())));
    let expected = Access { allow_anonymous: false, users: Some(users.collect()), acl: None };
    assert_eq!(*config.settings.access.at(Some(port)), expected, "{text}");
}

#[test]
fn a_gateway_becomes_a_broker_with_bridges() {
    let text = "MQTT_BROKER_PORT=1900|MQTT_DEFAULT_CONNECTION=office|MQTT_OFFICE_HOST=office.example|\
                MQTT_OFFICE_PORT=1884|MQTT_OFFICE_CLIENT_ID=gw|MQTT_OFFICE_CLEAN_SESSION=\"True\"|\
                MQTT_PLANT_HOST=plant|MQTT_PLANT_CLIENT_ID=gw|MQTT_AUTH_USERNAME=u|\
                MQTT_AUTH_PASSWORD='a #b'|MQTT_TLS_ENABLED=on|WEBHOOK_ENABLED=true";
    let (config, notes) = gateway(text).expect("correct");
    assert_eq!(config.ports(), [1900, 8080]);
    // The same bridges in a `mosquitto.conf`. `COMMON` stands for the lines that both have.
    let conf = "connection office\naddress office.example:1884\ncleansession true\ntopic # out 2\n\
                local_clientid local.host.office\nCOMMON\n\
                connection plant\naddress plant\ntopic # out 2 plant/ \"\"\n\
                local_clientid local.host.plant\nCOMMON\n";
    let common =
        "remote_clientid gw\nremote_username u\nremote_password a #b\nbridge_tls_use_os_certs true";
    let same = Config::parse("same", &conf.replace("COMMON", common), "host").expect("correct");
    assert_eq!(config.settings.bridges, same.settings.bridges);
    assert_eq!((notes.len(), config.notes.len()), (1, 0));
}

#[test]
fn other_variables_open_no_port() {
    assert!(read(&variables("PATH=/bin|MQTT_TLS_ENABLED=true|API_KEYS=k"), "host").is_none());
    for text in ["MQTT_BROKER_URL=mqtt://far", "API_KEY_ENABLED=true|API_KEYS=k"] {
        let (config, notes) = read(&variables(text), "host").expect("a note").expect(text);
        assert!(config.listeners.is_empty() && !notes.is_empty(), "{text}");
    }
    let (config, _) = gateway("MQTT_BROKER_ENABLED='False'|APP_KEY=k").expect("correct");
    assert_eq!(config.ports(), [8080]);
}

/// Each listener with its address, and whether it needs a login and has TLS.
#[test]
fn no_port_is_more_open_than_its_variables_say() {
    const LOGIN: &str = "MQTT_BROKER_CREDENTIALS=a:1";
    const TLS: &str = "MQTT_BROKER_TLS_CERT_FILE=c|MQTT_BROKER_TLS_KEY_FILE=k";
    for (text, expected) in [
        ("", "localhost:8080"),
        ("MQTT_BROKER_AUTH_ENABLED=false|MQTT_BROKER_TLS_ENABLED=no", "localhost:8080"),
        ("MQTT_BROKER_ENABLED=false|MQTT_BROKER_HOST=0.0.0.0", "localhost:8080"),
        ("API_KEY_ENABLED=false", "localhost:8080"),
        ("MQTT_BROKER_HTTP_HOST=0.0.0.0", "0.0.0.0:8080"),
        ("API_KEYS=k", "*:8080 login"),
        ("MQTT_BROKER_ENABLED=true", "*:1883, *:8080"),
        ("MQTT_BROKER_HOST=127.0.0.1", "127.0.0.1:1883, 127.0.0.1:8080"),
        ("MQTT_BROKER_HOST=10.0.0.1|API_KEYS=k", "10.0.0.1:1883, 10.0.0.1:8080 login"),
        ("MQTT_BROKER_HOST=127.0.0.1|MQTT_BROKER_HTTP_HOST=::", "127.0.0.1:1883, :::8080"),
        (LOGIN, "*:1883 login, *:8080 login"),
        (&format!("{LOGIN}|{TLS}"), "*:1883 login TLS, *:8080 login TLS"),
        (&format!("{LOGIN}|API_KEY_ENABLED=false"), "*:1883 login, *:8080"),
        (&format!("{LOGIN}|MQTT_BROKER_ENABLED=false"), "*:8080 login"),
    ] {
        let all = variables(&format!("MQTT_DEFAULT_CONNECTION=far|MQTT_FAR_HOST=far|{text}"));
        let (config, _) = read(&all, "host").expect("a gateway").expect(text);
        let listeners = config.listeners.iter().map(|listener| {
            let address = listener.bind_address.as_deref().unwrap_or("*");
            let is_open = config.settings.access.at(Some(listener.port)).allow_anonymous;
            let login = if is_open { "" } else { " login" };
            let tls = if listener.transport.tls.is_some() { " TLS" } else { "" };
            format!("{address}:{}{login}{tls}", listener.port)
        });
        assert_eq!(listeners.collect::<Vec<_>>().join(", "), expected, "{text}");
    }
}

/// Each of these spellings turns a protection on. An empty or missing switch does so, too, if the
/// keys, logins or certificates are given.
#[test]
fn a_switch_is_read_as_it_is_meant() {
    let values =
        ["true", "\"true\"", "'TRUE'", " Yes\r", "\"1\"\r", "on  # a, b", "\" true \"", ""];
    let switches = values.map(|value| format!("SWITCH={value}"));
    for switch in switches.iter().map(String::as_str).chain([""]) {
        // Gives the switch its real name, and adds the variables in `rest`.
        let with = |name, rest| format!("{}|{rest}", switch.replace("SWITCH", name));
        assert_accepts_only(&with(KEYS_ENABLED, "API_KEYS=k"), 8080, &[("k", "")]);
        let text = with(AUTH_ENABLED, "MQTT_BROKER_CREDENTIALS=a:1");
        assert_accepts_only(&text, 1883, &[("a", "1")]);
        let text =
            with(TLS_ENABLED, "MQTT_BROKER_TLS_CERT_FILE=\"c\"|MQTT_BROKER_TLS_KEY_FILE=k\r");
        let tls = gateway(&text).expect("correct").0.listeners.remove(0).transport.tls;
        assert_eq!(tls, Some(ListenerTls::new("c".into(), "k".into())), "{text}");
        let text = with(BRIDGE_TLS_ENABLED, "MQTT_A_HOST=a|MQTT_TLS_CA_FILE=ca");
        let tls = gateway(&text).expect("correct").0.settings.bridges.remove(0).tls;
        assert!(tls.is_some_and(|tls| !tls.any_host), "{text}");
    }
}

#[test]
fn lists_are_read_as_they_are_meant() {
    for keys in ["a,b:c", "\"a,b:c\"", "'a', \"b:c\"", " a , b:c,\r", "\"a,b:c\" # x, y", "a,b:c,a"]
    {
        assert_accepts_only(&format!("API_KEYS={keys}"), 8080, &[("a", ""), ("b", "c")]);
    }
    for users in ["a:1#,b:2:'", "\"a:1#, b : 2:'\"\r"] {
        let text = format!("MQTT_BROKER_CREDENTIALS={users}");
        assert_accepts_only(&text, 1883, &[("a", "1#"), ("b", "2:'")]);
    }
}

#[test]
fn secrets_that_are_switched_off_cause_a_warning() {
    let (config, notes) = gateway("API_KEY_ENABLED=false|API_KEYS=k").expect("correct");
    assert!(config.settings.access.at(Some(8080)).allow_anonymous);
    assert_eq!(notes, ["`API_KEYS` has no effect: `API_KEY_ENABLED` is false"]);
}

#[test]
fn what_is_unclear_stops_the_start_and_shows_no_value() {
    let check = |text: &str, expected: &str| {
        let error = gateway(text).map(drop).expect_err(text);
        assert!(error.contains(expected) && !error.contains("S3CRET"), "{text}: {error}");
    };
    let switches = [
        ENABLED,
        TLS_ENABLED,
        AUTH_ENABLED,
        ALLOW_ANONYMOUS,
        KEYS_ENABLED,
        BRIDGE_TLS_ENABLED,
        BRIDGE_VERIFY_PEER,
        "MQTT_A_CLEAN_SESSION",
    ];
    for switch in switches {
        for value in ["ture", "\"true", "“true”", "2", "true API_KEYS=S3CRET", "true\u{fffd}"] {
            check(&format!("MQTT_A_HOST=a|{switch}={value}"), &format!("`{switch}`"));
        }
    }
    for name in [ENABLED, TLS_ENABLED, AUTH_ENABLED, KEYS_ENABLED, KEYS, CREDENTIALS, CERT_FILE] {
        for value in ["", "\"\"", " \r", " # S3CRET"] {
            check(&format!("{name}={value}"), &format!("`{name}`"));
        }
    }
    for (text, expected) in [
        ("API_KEY_ENABLED=true", "`API_KEYS` is missing"),
        ("API_KEYS= , ", "`API_KEYS` is missing"),
        ("API_KEYS=S3CRET # old, new", "may begin a comment"),
        ("API_KEYS=\"S3CRET,b", "do not match"),
        ("API_KEYS=:S3CRET", "entry 1 of `API_KEYS`"),
        ("API_KEYS=S3CRET:1,S3CRET:2", "entry 2 of `API_KEYS` has the same user name"),
        ("MQTT_BROKER_AUTH_ENABLED=true", "`MQTT_BROKER_CREDENTIALS` is missing"),
        ("MQTT_BROKER_CREDENTIALS=a:1,S3CRET", "entry 2 of"),
        ("MQTT_BROKER_CREDENTIALS=S3CRET:", "entry 1 of"),
        ("MQTT_BROKER_CREDENTIALS=a:S3CRET\nb:2", "control character"),
        ("MQTT_BROKER_ALLOW_ANONYMOUS=false", "`MQTT_BROKER_AUTH_ENABLED` is not true"),
        ("MQTT_BROKER_TLS_ENABLED=true", "`MQTT_BROKER_TLS_CERT_FILE` is missing"),
        ("MQTT_BROKER_TLS_CERT_FILE=c", "`MQTT_BROKER_TLS_KEY_FILE` is missing"),
        ("MQTT_BROKER_PORT=S3CRET", "is not a port"),
        ("MQTT_BROKER_PORT=0", "is not a port"),
        ("MQTT_BROKER_PORT=8080", "both have port 8080"),
        ("MQTT_BROKER_HOST=#127.0.0.1", "is not a host"),
        ("MQTT_A_HOST=mqtt://u:S3CRET@a", "is not a host"),
        ("MQTT_A_HOST=", "is not a host"),
        ("MQTT_A_HOST=a|MQTT_A_CLIENT_ID=a+", "`MQTT_A_CLIENT_ID`"),
        ("MQTT_A_HOST=a|MQTT_AUTH_PASSWORD=S3CRET", "needs a user name"),
        ("API_KEY=S3CRET", "did you mean `API_KEYS`?"),
        ("api_key_enabled=true", "did you mean `API_KEY_ENABLED`?"),
        ("\u{feff}API_KEY_ENABLED =true", "did you mean `API_KEY_ENABLED`?"),
        ("MQTT_BROKER_AUTH_ENABLE=true", "did you mean `MQTT_BROKER_AUTH_ENABLED`?"),
        ("MQTT_BROKER_PASSWORD=S3CRET", "logins need"),
    ] {
        check(text, expected);
    }
}
