//! Tests how the lines of the console are parsed.

use std::time::Duration;

use super::*;
use crate::mqtt::packet::{ProtocolLevel, Publish};
use crate::mqtt::{Message, QoS, Topic};

fn message(line: &str) -> Message {
    match Line::parse(line).expect(line).work {
        Work::Publish { message, .. } => message,
        Work::Subscribe(_) => panic!("{line}"),
    }
}

fn topic(text: &str) -> Topic {
    Topic::parse(text).expect("a topic")
}

#[test]
fn a_line_is_read_as_people_copy_it() {
    let expected = Message::new(topic("a/b"), "hello world", QoS::AtLeastOnce, true);
    for line in [
        "mosquitto_pub -t a/b -m 'hello world' -q 1 -r",
        "  mosquitto_pub --topic \"a/b\" --message hello\\ world --qos 1 --retain  # a comment",
        "pi@raspberry:~ $ sudo /usr/bin/mosquitto_pub -h localhost -t a/b -m 'hello world' -q 1 -r &",
        "# mosquitto_pub -t a/b -m 'hello world' -q 1 -r",
        "C:\\mosquitto>mosquitto_pub.exe –t a/b –m “hello world” –q 1 –retain",
        "mosquitto_pub\u{a0}-L mqtt://localhost:1883/a/b \\ -m 'hello world' -r -q 2 -q 1",
    ] {
        assert_eq!(message(line), expected, "{line}");
    }
    assert_eq!(message("mosquitto_pub -t a -m '$(reboot); `x` > y'").payload, "$(reboot); `x` > y");
    assert_eq!(message(r#"mosquitto_pub -t a -m '{"t": "“x”"}'"#).payload, r#"{"t": "“x”"}"#);
    assert_eq!(message("mosquitto_pub -t a -m -5").payload, "-5");
}

#[test]
fn the_flags_of_a_session_are_read() {
    let text = "mosquitto_sub -t a -c -i me -k 10 -x 30 -u ann -P secret -p 1884 \
                --will-topic gone --will-payload yes --will-qos 1 --will-retain";
    let line = Line::parse(text).expect("a line");
    let will = Message::new(topic("gone"), "yes", QoS::AtLeastOnce, true);
    assert_eq!(line.client_id(7), "me");
    assert_eq!((line.session.clean_session, line.session.level), (false, ProtocolLevel::V5));
    assert_eq!((line.keep_alive, line.session_expiry_s), (Duration::from_secs(10), Some(30)));
    assert_eq!((line.session.will, line.port), (Some(will), Some(1884)));
    assert_eq!(
        (line.link.username, line.link.password),
        (Some("ann".into()), Some("secret".into()))
    );
    assert_eq!(Line::parse("mosquitto_sub -t a -I x").expect("a line").client_id(7), "x7");
}

#[test]
fn a_wrong_line_says_what_to_type() {
    let long = format!("mosquitto_pub -t a -m {}", "x".repeat(10_000));
    for (line, words) in [
        ("rm -rf /", "not a shell and cannot run `rm`"),
        ("mosquitto_sub -t a | grep x", "not a shell, so `|`"),
        ("mosquitto_sub -t a --colour", "Unknown flag --colour"),
        ("mosquitto_sub -t a -m x", "It is a flag of mosquitto_pub"),
        ("mosquitto_pub -t a -f /etc/passwd", "does not have the flag -f"),
        ("mosquitto_sub -t a --cafile ca.crt", "does not have the flag --cafile"),
        ("mosquitto_sub -t #", "write '#'"),
        ("mosquitto_sub -t 'a/#/b'", "not a valid topic filter"),
        ("mosquitto_pub -t a/+ -m x", "cannot be published on `a/+`"),
        ("mosquitto_pub -t a -m hello world", "`world` is not the value of any flag"),
        ("mosquitto_pub -t a -m 'x", "not closed"),
        ("mosquitto_pub -t a", "A payload is missing"),
        ("mosquitto_pub -m a", "A topic is missing"),
        ("mosquitto_pub -t a -m x -q 3", "-q must be a number from 0 to 2"),
        ("mosquitto_pub -t a -m x --repeat-delay NaN", "--repeat-delay must be a number"),
        ("mosquitto_sub -t a -c", "add -i ID"),
        ("mosquitto_sub -t a --will-retain", "needs --will-topic"),
        ("mosquitto_sub -t a -x 5 -V 311", "need MQTT 5"),
        ("mosquitto_sub -t a -F %j", "-F does not have %j"),
        (&long, "too long"),
    ] {
        let error = Line::parse(line).expect_err(words);
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_subscriber_prints_as_the_real_tool_does() {
    for (flags, payload, expected) in [
        ("", "on", "on"),
        ("-v", "on", "a/b on"),
        ("-v", "", "a/b (null)"),
        ("-F '%t: %x %l %q %r 100%%'", "on", "a/b: 6f6e 2 0 1 100%"),
    ] {
        let line = Line::parse(&format!("mosquitto_sub -t '#' {flags}")).expect("a line");
        let Work::Subscribe(subscriber) = line.work else { panic!("{flags}") };
        let message = Message::new(topic("a/b"), payload, QoS::AtMostOnce, true);
        assert_eq!(subscriber.print(&message.topic, &Publish::of(&message, None)), expected);
    }
}

#[test]
fn the_help_has_the_flags_of_one_tool_or_of_both() {
    let has =
        |line: &str, flag: &str| help(line).expect(line).iter().any(|row| row.starts_with(flag));
    assert!(has("help", "-m TEXT") && has("help", "-C COUNT"));
    assert!(has("mosquitto_pub --help", "-m TEXT") && !has("mosquitto_pub --help", "-C COUNT"));
    assert_eq!(help("mosquitto_pub -t help"), None);
}
