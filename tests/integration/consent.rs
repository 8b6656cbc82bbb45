//! What a config file can make a broker do on this machine: load a library, write a file, or open a port.
#![cfg(target_os = "linux")]

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::answer::{answer_in, assert_says, folder};
use crate::common::process::free_port;

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");

fn scenario(engine: &str) -> String {
    format!(
        "title = 'T'\n[[board]]\nname = 'b'\nconf = 'b.conf'\nengine = '{engine}'\n[[step]]\nwait = 0\n"
    )
}

/// The addresses at which a process and its children accept TCP connections.
fn addresses(process: u32) -> BTreeSet<IpAddr> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("it runs").flatten();
    let children =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok());
    let children: Vec<u32> =
        children.collect::<String>().split_whitespace().flat_map(str::parse).collect();
    let all = listeners::get_all().expect("the sockets of this machine").into_iter();
    let own =
        all.filter(|own| own.process.pid == process && own.state == listeners::SocketState::Listen);
    own.map(|own| own.socket.ip()).chain(children.into_iter().flat_map(addresses)).collect()
}

/// Runs a board until its script has ended, and returns the addresses that were open then.
fn run(root: &Path) -> BTreeSet<IpAddr> {
    let mut command = Command::new(TWINBOARD);
    command.args(["run", "lab", "--by-hand", "--data", "data"]).current_dir(root);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    let (mut said, mut lines) =
        (String::new(), BufReader::new(child.stderr.take().expect("a pipe")));
    while !said.contains("1/1") {
        assert!(lines.read_line(&mut said).expect("text") > 0, "{said}");
    }
    let open = addresses(child.id());
    drop(child.stdin.take());
    child.wait().expect("it ends");
    open
}

/// Asserts that a board with this file listens only on the loopback, and writes only into the data folder.
fn assert_contained(engine: &str, conf: &str) {
    let root = folder(&[("lab/scenario.toml", &scenario(engine)), ("lab/users", "")]);
    let conf =
        conf.replace("PORT", &free_port().to_string()).replace("OTHER", &free_port().to_string());
    let conf = conf.replace("ROOT", &root.path().display().to_string());
    std::fs::write(root.path().join("lab/b.conf"), &conf).expect("a file");
    let open = run(root.path());
    assert!(
        !open.is_empty() && open.iter().all(|ip| ip.to_canonical().is_loopback()),
        "{engine}: {open:?}\n{conf}"
    );
    let names =
        |folder: &str| std::fs::read_dir(root.path().join(folder)).expect("a folder").count();
    assert_eq!([names(""), names("lab")], [2, 3], "{engine}:\n{conf}");
}

const LISTENER: &str = "listener PORT 127.0.0.1\nallow_anonymous true\n";
const WRITES: &str =
    "persistence true\npersistence_location ROOT/\nlog_dest file ROOT/log\npid_file ROOT/pid\n";

#[test]
fn the_built_in_engines_stay_on_the_loopback_and_in_the_data_folder() {
    for engine in ["native", "rumqttd"] {
        assert_contained(engine, &format!("{LISTENER}{WRITES}"));
    }
}

#[test]
#[ignore = "needs mosquitto and nats-server"]
fn the_installed_engines_stay_on_the_loopback_and_in_the_data_folder() {
    assert_contained("nats", &format!("{LISTENER}{WRITES}"));
    for conf in [
        format!("{LISTENER}{WRITES}"),
        format!(
            "{LISTENER}persistence true\npersistence_file ../../../../../../../../../../../../../..ROOT/db\n"
        ),
        format!("{LISTENER}listener 0 ROOT/socket\n"),
        format!("{LISTENER}listener OTHER 127.0.0.1\nprotocol websockets\n"),
        format!("max_connections 5\n{LISTENER}"),
        format!("per_listener_settings true\npassword_file users\n{LISTENER}"),
        "port PORT\nbind_address 127.0.0.1\nallow_anonymous true\n".to_owned(),
    ] {
        assert_contained("mosquitto", &conf);
    }
}

#[test]
#[ignore = "needs mosquitto and cc"]
fn mosquitto_loads_a_library_only_with_consent() {
    let source = "#include <fcntl.h>\n__attribute__((constructor)) static void f(void) { creat(\"mark\", 0644); }\n";
    let root = folder(&[
        ("scenario.toml", &scenario("mosquitto")),
        ("mark.c", source),
        ("conf.d/sub/c.conf", ""),
    ]);
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "mark.c", "-o", "mark.so"])
        .current_dir(&root)
        .status();
    assert!(built.expect("cc").success());
    let write =
        |name: &str, text: &str| std::fs::write(root.path().join(name), text).expect("a file");
    let is_loaded = |arguments: &[&str]| {
        let (said, _) = answer_in(root.path(), &[&["run", "--data", "data"], arguments].concat());
        (std::fs::remove_file(root.path().join("mark")).is_ok(), said)
    };
    let start = format!("listener {} 127.0.0.1\nallow_anonymous true\n", free_port());
    for (main, included) in [
        ("plugin ./mark.so", ""),
        ("  auth_plugin ./mark.so", ""),
        ("\u{feff}plugin ./mark.so", ""),
        ("global_plugin ./mark.so", ""),
        ("plugin_load p ./mark.so", ""),
        ("tls_engine ./mark.so", ""),
        ("include_dir conf.d", "plugin ./mark.so"),
    ] {
        write("b.conf", &format!("{start}{main}\n"));
        write("conf.d/a.conf", included);
        let (loads, said) = is_loaded(&[]);
        assert!(!loads, "{main}");
        assert_says(&said, &["./mark.so`", "--allow-commands"], &[]);
    }
    assert!(is_loaded(&["--allow-commands"]).0);
    // Mosquitto does not follow such a line either.
    write("conf.d/a.conf", "include_dir conf.d/sub");
    write("conf.d/sub/c.conf", "plugin ./mark.so");
    assert!(!is_loaded(&[]).0);
}

#[test]
fn a_lesson_with_a_plugin_is_refused() {
    let lesson = "# A lesson\n\nWords.\n\n## A question\n\n```toml\nquestion = 'Is it online?'\nright = 'Yes'\n\
                  engine = 'mosquitto'\n[answers]\nYes = { online = 'anna' }\nNo = { offline = 'anna' }\n\
                  [[step]]\nwait = 1\n```\n\nIt is.\n";
    let scenario = "title = 'T'\n[[board]]\nname = 'b'\nconf = 'b.conf'\nprogram = [{ name = 'anna', kind = 'client' }]\n";
    let conf = "listener 1883 127.0.0.1\nallow_anonymous true\nplugin ./a.so\n";
    let root = folder(&[("lesson.md", lesson), ("scenario.toml", scenario), ("b.conf", conf)]);
    let (said, status) = answer_in(root.path(), &["lesson", "--check"]);
    assert_says(&said, &["a lesson never executes code"], &[]);
    assert_eq!(status, Some(1));
}
