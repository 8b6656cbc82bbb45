//! Tests which values get placeholders, and where a secret is found again.

use super::*;

fn with_users(users: &[(&str, &str)]) -> Secrets {
    let mut secrets = Secrets::default();
    for (name, password) in users {
        secrets.add_user(name, &PasswordHash::unsalted(password.as_bytes()));
    }
    secrets
}

#[test]
fn a_user_name_stays_only_if_it_is_known_not_to_be_the_whole_login() {
    let mut secrets = with_users(&[("ann", "a"), ("key", ""), ("from_env", "b")]);
    secrets.add_public_name("lamp");
    secrets.add_variable("from_env");
    let names = ["ann", "lamp", "", "key", "token", "from_env", "key"];
    assert_eq!(
        names.map(|name| secrets.user(name)),
        ["ann", "lamp", "", "redacted-1", "redacted-2", "redacted-3", "redacted-1"]
    );
}

#[test]
fn a_placeholder_stays_and_keeps_the_prefix_that_a_broker_requires() {
    let mut secrets = Secrets::default();
    secrets.add_id_prefix("dev-");
    let names = ["redacted-7", "dev-1", "dev-redacted-8", "other"];
    assert_eq!(
        names.map(|name| secrets.user(name)),
        ["redacted-7", "dev-redacted-8", "dev-redacted-8", "redacted-9"]
    );
}

#[test]
fn a_report_loses_distinctive_secrets_and_keeps_words_and_topics() {
    let mut secrets = with_users(&[("Operator22", "a"), ("ApiKey42", "")]);
    secrets.add_login(Some("DeviceToken1111"), Some("door"));
    secrets.add_login(Some("short"), Some("a\"b&cdefghijk"));
    for (report, expected) in [
        ("`idDeviceToken1111x` missed 1", "`idredacted-1x` missed 1"),
        ("DeviceTok… left", "redacted-1… left"),
        ("mqtt://DeviceToken1111@host", "mqtt://redacted-1@host"),
        ("$SYS/broker/connection/DeviceToken1111/state", "$SYS/broker/connection/redacted-1/state"),
        ("(p2, c1, k60, u'short').", "(p2, c1, k60, u'redacted-3')."),
        (r#"a\"b&cdefghijk a&quot;b&amp;cdefghijk"#, "redacted-4 redacted-4"),
        ("ann/a\"b&cdefghijk", "ann/redacted-4"),
        ("ApiKey42 ApiKey421 Operator22", "redacted-5 ApiKey421 Operator22"),
        ("a short door: ü DeviceToken1111/up", "a short door: ü DeviceToken1111/up"),
    ] {
        assert_eq!(secrets.hide_in_report(report), expected);
    }
}

#[test]
fn an_argument_is_replaced_in_any_form_unless_it_goes_out_anyway() {
    let mut secrets = Secrets::default();
    let arguments = ["MY_SUPER_SECRET", "my_super_secret", "wJalr/K7MDENG/bPx", "horse and cart"];
    let script = "connect(getenv('MQTT_CLIENT_ID'), topic='home/kitchen/set')";
    let words = ["python3", "-c", script, "DeviceToken1111", "Password2222", "BotToken3333"];
    let words = words.into_iter().chain(arguments);
    secrets.command(&words.map(str::to_owned).collect::<Vec<_>>());
    secrets.add_login(Some("DeviceToken1111"), Some("Password2222"));
    secrets.add_public_text("set `MQTT_CLIENT_ID`");
    for topic in ["home/kitchen/set", "DeviceToken1111/Password2222", "twinboard/BotToken3333"] {
        secrets.add_topic(topic);
    }

    for secret in arguments.into_iter().chain(["DeviceToken1111", "Password2222"]) {
        let report = secrets.hide_in_report(secret);
        assert!(is_placeholder(&report), "{report}");
    }
    assert_eq!(secrets.hide_in_report("https://h/BotToken3333/a"), "https://h/redacted-4/a");
    let report = "set `MQTT_CLIENT_ID`, and subscribe to home/kitchen/set and DeviceToken1111/up";
    assert_eq!(secrets.hide_in_report(report), report);
}

#[test]
fn a_typed_password_gets_the_placeholder_that_the_password_file_has() {
    let mut secrets = with_users(&[("ann", "right")]);
    let hash = secrets.hash(&PasswordHash::unsalted(b"right"));
    let hash = PasswordHash::parse(&hash).expect("a hash");
    for (typed, is_accepted) in [("wrong", false), ("right", true)] {
        let line = secrets.later_console_line(&format!("mosquitto_sub -t a -P {typed} -u ann"));
        let password = Line::parse(&line).expect("a line").link.password.expect("a password");
        assert!(is_placeholder(&password), "{line}");
        assert_eq!(hash.is_of(password.as_bytes()), is_accepted);
    }
}
