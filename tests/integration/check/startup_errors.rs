//! `twinboard check` has an error exactly where mosquitto 2.1 does not start, or a warning if 2.0 starts.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use twinboard_configuration::conf::mosquitto::Config;
use twinboard_configuration::lint::{self, Severity};

use crate::common::process::free_port;

const HASH: &str = "$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf/Dh9hS7SIGFKaJERsgIDM+PGw+tXdHhWdOlnpTDPNgF0XM0j2+plKD2RZ37ovHpR3+VHR0Vny4uBMg==";

/// What `check` says in place of an error that only the assumed version has.
const ONLY_2_1: &str = "(mosquitto 2.0 starts)";

/// A conf file, the file `f` beside it, and what `check` says. `L` begins a listener, `B` a bridge, and `H` is a hash.
#[rustfmt::skip]
const FILES: &[(&str, &str, &str, &str)] = &[
    ("listener 1998 8883", "", "error", "is not a valid address"),
    ("L", "", "no mistake", "found"),
    ("\u{feff}L", "", "error", "column 1 has a byte order mark"),
    ("\u{feff}# a comment\nL", "", "error", "byte order mark"),
    ("L\n\t\n", "", "error", "column 1 has a tab"),
    ("L\nmax_qos\u{a0}1", "", "error", "column 8 has a no-break space"),
    ("L\npersistence false\t", "", "error", "column 18 has a tab"),
    ("L\n# old\rmax_qos 1", "", "warning", "a carriage return without a line feed"),
    ("L\nmemory_limit 100000000k", "", "warning", "is read as 100000000"),
    ("memory_limit 100M\nL", "", "error", "100 bytes are too little"),
    ("L\nmax_queued_messages 0100", "", "warning", "is read as 64"),
    ("L\nmax_queued_messages 10 000", "", "warning", "`000` is one word too many"),
    ("L\nper_listener_settings true", "", "error", "after a security option"),
    ("per_listener_settings true\nacl_file f\nL", "", ONLY_2_1, "no `listener` above it"),
    ("max_topic_alias 3\nL", "", ONLY_2_1, "no `listener` above it"),
    ("L\nL", "", "error", "line 1 already listens there"),
    ("L\nallow_anonymous false", "", "warning", "replaces line 2, for all listeners"),
    ("L\nlog_dest file a\nlog_dest file b", "", "error", "given twice"),
    ("L\nlog_dest file no/log", "", "warning", "`no` cannot be read"),
    ("L\npid_file no/pid", "", "error", "`no` cannot be read"),
    ("L\npersistence true\npersistence_location no", "", "warning", "saves nothing"),
    ("L\nplugin ./no.so", "", "error", "`./no.so` cannot be read"),
    ("L\nplugin_opt_name a", "", "error", "no `plugin` above it"),
    ("L\ninclude_dir empty ", "", "error", "spaces and comments"),
    ("L\ncertfile crt\nkeyfile key", "", "note", "relative path"),
    ("L\ncertfile crt\nkeyfile other", "", "error", "does not belong to the certificate"),
    ("L\ncertfile key\nkeyfile crt", "", "error", "has no certificate"),
    ("L\ncertfile crt", "", "error", "needs a certificate and its key"),
    ("L\ncertfile crt\nkeyfile key\ncafile no", "", "error", "`no` cannot be read"),
    ("L\ncertfile crt\nkeyfile key\ncrlfile f", "", "error", "no list of revoked"),
    ("L\ncertfile crt\nkeyfile key\ncapath empty", "", "warning", "openssl rehash"),
    ("L\ncertfile crt\nkeyfile key\ntls_version tlsv1", "", "error", "does not accept `tlsv1`"),
    ("L\npsk_hint a\ncertfile crt\nkeyfile key", "", "error", "cannot be combined with `psk_hint`"),
    ("L\nB\nbridge_cafile no", "", "warning", "`no` cannot be read"),
    ("L\nB\nremote_username a # me", "", "warning", "the comment is read as a part"),
    ("L\nB\nremote_username “a”", "", "warning", "column 17 has the typographic quote"),
    ("L\nB\nbridge_protocol_version mqttv311 ", "", "error", "spaces and comments"),
    ("L\nB\nrestart_timeout 10 # s", "", "error", "the comment is read as the second value, which is the longest wait"),
    ("L\nB\ntopic \"b\" out 1", "", "error", "only a pattern with a space"),
    ("L\nB\ntopic b out here/ there/", "", "warning", "`here/` is read as 0"),
    ("L\npassword_file f", "# all\r\n ann : H\r\n\r\n", "no mistake", "found"),
    ("L\npassword_file no\npassword_file f", "ann:H", "warning", "replaces line 3"),
    ("L\npassword_file f", "ann:plain\n", ONLY_2_1, "no password hash"),
    ("L\npassword_file f", "ann:H\nann:H\n", ONLY_2_1, "is already defined in line 1"),
    ("L\npassword_file f", "\u{feff}ann:H\n", "warning", "byte order mark"),
    ("L\npassword_file f", "ann\u{a0}:H\n", "warning", "column 4 has a no-break space"),
    ("L\npassword_file f", "ann H\n", "warning", "has no `:`"),
    ("L\npassword_file users\nacl_file f", "user Ann\ntopic #\n", "warning", "(Ann) have ACL rules but are not in the password file"),
    ("L\npassword_file users\nacl_file f", "topic #\n", "warning", "(ann) have a password but no ACL rule"),
    ("L\nacl_file f", "  user a\t\r\n\t\r\n topic  read  a b\r\n", "no mistake", "found"),
    ("L\nacl_file f", "\ttopic a\n", "error", "column 1 has a tab"),
    ("L\nacl_file f", "topic\ta\n", "error", "column 6 has a tab"),
    ("L\nacl_file f", "topic read\ta\n", "warning", "column 11 has a tab"),
    ("L\nacl_file f", "\u{feff}# all\n", "error", "byte order mark"),
    ("L\nacl_file f", "topic read a # b\n", "error", "is not a valid topic filter"),
    ("L\nacl_file f", "topic read a/%u\n", "warning", "only in a `pattern`"),
];

fn folder(conf: &str, other: &str, port: u16) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let listener = format!("listener {port} 127.0.0.1\nallow_anonymous true");
    let bridge = format!("connection b\naddress 127.0.0.1:{}\ntopic a out 1", free_port());
    let [own, stranger] = [(); 2].map(|()| {
        rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate")
    });
    let files = [
        ("m.conf", conf.replace('L', &listener).replace('B', &bridge) + "\nuser root\n"),
        ("f", other.replace('H', HASH)),
        ("users", format!("ann:{HASH}\n")),
        ("crt", own.cert.pem()),
        ("key", own.signing_key.serialize_pem()),
        ("other", stranger.signing_key.serialize_pem()),
    ];
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    std::fs::create_dir(folder.path().join("empty")).expect("a folder");
    folder
}

fn mosquitto(folder: &Path) -> Command {
    let program =
        std::env::var_os("TWINBOARD_MOSQUITTO").expect("TWINBOARD_MOSQUITTO names a mosquitto 2.1");
    let mut command = Command::new(program);
    command.args(["-c", "m.conf"]).current_dir(folder).stdout(Stdio::null());
    command
}

/// Whether a broker takes two connections, one after the other. One that opens its port and then fails takes only one.
fn serves(port: u16) -> bool {
    (0..2).all(|_| {
        TcpStream::connect(("127.0.0.1", port)).is_ok_and(|mut stream| {
            stream.set_read_timeout(Some(Duration::from_mins(1))).expect("a time limit");
            // It is neither MQTT nor TLS, so the broker closes the connection.
            let _ = stream.write_all(&[0; 16]).and_then(|()| stream.read_to_end(&mut Vec::new()));
            true
        })
    })
}

#[test]
fn check_names_the_cause() {
    let wrong = FILES.iter().filter_map(|(conf, other, severity, words)| {
        let folder = folder(conf, other, 1999);
        let check = |format| {
            let output = Command::new(env!("CARGO_BIN_EXE_twinboard"))
                .args(["check", "m.conf", "--format", format])
                .current_dir(folder.path())
                .output();
            String::from_utf8(output.expect("it runs").stdout).expect("a text")
        };
        let mut said = check("text");
        // The text has one warning for all absent certificates, and the JSON has what mosquitto does.
        if conf.ends_with("cafile no") {
            let found: serde_json::Value = serde_json::from_str(&check("json")).expect("JSON");
            said =
                format!(" {}[{}", found[0]["severity"].as_str().expect("a word"), found[0]["what"]);
        }
        let is_said = said.lines().any(|line| line.contains(severity) && line.contains(words));
        (!is_said || said.contains(" error[") != (*severity == "error"))
            .then(|| format!("{conf:?} {other:?}: {said}"))
    });
    assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_starts_unless_there_is_an_error() {
    let wrong = FILES.iter().filter(|(conf, other, severity, _)| {
        let port = free_port();
        let folder = folder(conf, other, port);
        let mut child = mosquitto(folder.path()).stderr(Stdio::null()).spawn().expect("mosquitto");
        let mut tries = (0..6_000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
        let runs = tries.find_map(|_| {
            child
                .try_wait()
                .expect("a child")
                .map_or_else(|| serves(port).then_some(true), |_| Some(false))
        });
        child.kill().and_then(|()| child.wait()).expect("it ends");
        runs != Some(!["error", ONLY_2_1].contains(severity))
    });
    let wrong: Vec<_> = wrong.collect();
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_reads_the_same_lines() {
    const VALUES: [&str; 16] = [
        "",
        "false",
        "On",
        "0",
        "2",
        "-7",
        "0x20",
        "70000",
        "4294967295",
        "5 9 3",
        "7 # c",
        "3h",
        "lazy",
        "a/+",
        "1\t",
        "a\tb",
    ];
    const ABOVE: &str = "listener 1999 127.0.0.1\nconnection c\naddress 127.0.0.1:1998\ntopic t\n";
    let options = include_str!("../../fixtures/golden/options.txt").lines();
    // With these, mosquitto looks up hosts and folders, or counts its memory.
    let options = options.filter(|option| {
        !["bind_address", "include_dir", "http_dir", "memory_limit"].contains(option)
    });
    let texts = options.flat_map(|option| {
        let placed = [format!("{option} 1\n{ABOVE}"), format!("{ABOVE}{option} 1\n{option} 1\n")];
        VALUES.map(|value| format!("{ABOVE}{option} {value}\n")).into_iter().chain(placed)
    });
    // Only a real start binds an address.
    let unbound = ["\nlistener 1\nlistener 1\n", "\nlistener 5 9 3\n"];
    let texts: Vec<_> =
        texts.filter(|text| !unbound.iter().any(|end| text.ends_with(end))).collect();
    assert!(texts.len() > 2000);
    let folder = tempfile::tempdir().expect("a folder");
    let wrong = crate::sample::of(texts).filter(|text| {
        std::fs::write(folder.path().join("m.conf"), text).expect("a file");
        let starts = mosquitto(folder.path())
            .arg("--test-config")
            .output()
            .expect("mosquitto")
            .status
            .success();
        // Without bridges nothing is simulated.
        let (mut conf, mistakes) = Config::read("m.conf", text, "host");
        conf.settings.bridges.clear();
        let findings = lint::check(&lint::System {
            nodes: vec![lint::Node { name: "m".to_owned(), conf, clients: Vec::new() }],
            mistakes,
        });
        starts
            == findings.iter().any(|found| {
                found.severity == Severity::Error && !found.message.contains("cannot be read")
            })
    });
    assert_eq!(wrong.map(|text| text.replace(ABOVE, "…")).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn our_broker_still_starts_with_lines_that_only_mosquitto_refuses() {
    let text = "\u{feff}local_username a\nlistener 1\nallow_anonymous true\nper_listener_settings true\nconnection b\naddress x:0x10\n\
                topic \"a\" in\nrestart_timeout 10 # s\nbridge_protocol_version mqttv50 # v\nidle_timeout never\n\
                bridge_session_expiry_interval 4294967295\nremote_username ann\t\n";
    let bridge =
        Config::parse("m.conf", text, "host").expect("it starts").settings.bridges.remove(0);
    assert_eq!(
        (bridge.addresses[0].port, bridge.restart.cap.as_secs(), bridge.session_expiry_s),
        (16, 10, u32::MAX)
    );
    assert_eq!((bridge.rules[0].pattern(), bridge.remote_username.as_deref()), ("a", Some("ann")));
}
