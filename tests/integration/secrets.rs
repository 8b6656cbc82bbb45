//! Secrets in a user's files are in nothing that is made for sharing.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{self, System};
use twinboard_execution::report::export;
use twinboard_execution::run::slices::finish;
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_execution::world::request::Request;
use twinboard_messaging::broker::password::PasswordHash;

#[cfg(unix)]
use crate::common::process::free_port;

const SECRET: &str = "S3CRET";
/// The same in hexadecimal digits, as traces have packets.
const SECRET_HEX: &str = "533343524554";

/// Runs twinboard. Returns everything that it prints.
fn run(folder: &Path, arguments: &str) -> String {
    run_program(Path::new(env!("CARGO_BIN_EXE_twinboard")), folder, arguments)
}

/// Runs twinboard as a package has it, with a web version beside it. That one is empty: in the
/// packed bytes of a built one, a search finds short texts by chance.
fn run_with_empty_page(folder: &Path, arguments: &str) -> String {
    let package = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let built = Path::new(env!("CARGO_BIN_EXE_twinboard"));
    let program = package.path().join(built.file_name().expect("a name"));
    fs::hard_link(built, &program).expect("a link");
    let page = package.path().join("page");
    fs::create_dir(&page).expect("a folder");
    for name in ["index.html", "twinboard.js", "twinboard_bg.wasm"] {
        fs::write(page.join(name), "").expect("a file");
    }
    run_program(&program, folder, arguments)
}

fn run_program(program: &Path, folder: &Path, arguments: &str) -> String {
    let mut command = Command::new(program);
    command.env("INHERITED", format!("{MARK}Inherited"));
    let output = command.current_dir(folder).args(arguments.split_whitespace()).output();
    let output = output.expect("twinboard starts");
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

#[test]
fn no_output_has_a_password_or_its_hash() {
    let temp_folder = tempfile::tempdir().expect("a folder");
    let root = temp_folder.path();
    let hash = PasswordHash::quick(SECRET.as_bytes());
    let edge = format!(
        "connection up\naddress hub\nremote_username edge\nremote_password {SECRET}\ntopic # out 1\n"
    );
    let scenario = format!(
        "title = \"T\"\n[[board]]\nname = \"hub\"\nconf = \"hub.conf\"\nprogram = [{{ name = \"x\", \
         kind = \"client\", topic = \"a\", username = \"edge\", password = \"{SECRET}\" }}]\n\
         [[expect]]\nonline = \"x\"\n"
    );
    for (name, text) in [
        ("lab/edge.conf", &*edge),
        ("lab/hub.conf", "listener 1883\npassword_file users\nacl_file acl\n"),
        ("lab/users", &format!("edge:{hash}\n")),
        ("lab/acl", "user edge\ntopic #\n"),
        ("mine/scenario.toml", &scenario),
        ("mine/hub.conf", "listener 1883\npassword_file ../lab/users\n"),
        ("wrong/a.conf", &edge.replace("remote_password", "remote_pasword")),
        ("wrong/b.conf", &edge.replace("remote_password ", "remote_password\t")),
    ] {
        let path = root.join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, text).expect("a file");
    }
    let spec = RunSpec::new(Folder::read(&root.join("lab")).expect("a folder"), 0);
    fs::create_dir(root.join("out")).expect("a folder");
    fs::write(root.join("out/run.toml"), spec.text().expect("a run")).expect("a file");

    let mut outputs = Vec::new();
    for report in ["text", "json", "junit", "html"] {
        let files = format!(
            "--output out/{report} --trace out/{report}.jsonl --pcapng out/{report}.pcapng"
        );
        let live = format!("run lab --ports auto --data data --paths --report {report} {files}");
        outputs.push(run(root, &live));
    }
    for arguments in [
        "run lab --data data --engine edge=mosquitto --show-conf edge",
        "sim lab --report html --output out/sim.html --trace out/sim.jsonl",
        "replay out/run.toml --trace out/replay.jsonl",
        "trace out/json.jsonl --ladder",
        "run mine --ports auto --data data --report html --output out/mine.html --trace out/mine.jsonl",
        "sim mine --report json --output out/mine.json",
        "check lab wrong",
        "run wrong --data data",
    ] {
        outputs.push(run(root, arguments));
    }
    let read = |name: &str| fs::read(root.join("out").join(name)).expect("an output");
    assert!(read("sim.jsonl") == read("replay.jsonl"), "the saved run is another one");
    let trace = String::from_utf8_lossy(&read("json.jsonl")).into_owned();
    assert!(trace.contains("2a2a2a"), "no password: {trace}");
    for entry in fs::read_dir(root.join("out")).expect("a folder") {
        let path = entry.expect("an entry").path();
        let text = fs::read(&path).expect("a file");
        outputs.push(format!("{}: {}", path.display(), String::from_utf8_lossy(&text)));
    }
    for secret in [SECRET, SECRET_HEX, &hash] {
        let found = outputs.iter().find(|output| output.contains(secret));
        assert_eq!(found, None, "{secret}");
    }
}

/// Begins each planted secret.
const MARK: &str = "Zq9Planted";

const HUB: &str = "\
# The password of the router is Zq9PlantedComment.
# twinboard: allow open-listener
listener 1883 127.0.0.1 # Zq9PlantedAfterOption
use_username_as_clientid true
password_file users
acl_file acl
listener 8080 127.0.0.1
protocol http_api
";
const ACL: &str = "\
# Zq9PlantedAclComment
user ann
topic #
user Zq9PlantedKey
topic write orders
user Zq9PlantedUnknownUser
topic read #
";
const CLOUD: &str = "listener 1884 127.0.0.1\nallow_anonymous true\nacl_file cloud.acl\n";
const EDGE: &str = "\
listener 1885 127.0.0.1
allow_anonymous true
use_username_as_clientid true
connection up
address localhost:1884
remote_clientid edge-Zq9PlantedToken
remote_username Zq9PlantedToken
local_password Zq9PlantedLocal
#remote_password Zq9PlantedOld
topic telemetry out 1
";
const SCENARIO: &str = r#"
title = "T" # Zq9PlantedTomlComment
[[board]]
name = "hub"
conf = "hub.conf"
program = [
    { name = "right", kind = "client", topics = ["orders"], username = "ann", password = "Zq9PlantedRight" },
    { name = "wrong", kind = "client", username = "ann", password = "Zq9PlantedWrong" },
    { name = "shop", kind = "counter", topic = "orders", rate = 0, qos = 1, address = "localhost:8080", username = "Zq9PlantedKey" },
]
[[board]]
name = "cloud"
conf = "cloud.conf"
program = [{ name = "inbox", kind = "client", topics = ["telemetry"] }]
[[board]]
name = "edge"
conf = "edge.conf"
program = [
    { name = "device", kind = "client", username = "Zq9PlantedDevice" },
    { name = "own", kind = "command", spare = true, command = ["env", "MQTT_PASSWORD=Zq9PlantedEnv", "python3", "a.py", "--token", "Zq9PlantedFlag"] },
]
[[step]]
wait_until = { online = "right" }
[[step]]
wait_until = { online = "inbox" }
[[step]]
wait_until = { connected = "up" }
[[step]]
console = "mosquitto_pub -h edge -t telemetry -m visible -q 1 -u Zq9PlantedConsole -P Zq9PlantedTyped # Zq9PlantedLine"
[[step]]
publish = { program = "shop", count = 1 }
[[step]]
wait_until = { received = { program = "inbox", topic = "telemetry", payload = "visible" } }
[[step]]
wait_until = { received = { program = "right", topic = "orders" } }
[[expect]]
offline = "wrong"
[[expect]]
online = "device"
"#;
const COMPOSE: &str = "\
services:
  broker:
    image: eclipse-mosquitto:2
    environment: [KEY=Zq9PlantedCompose]
    configs: [{source: main, target: /mosquitto/config/mosquitto.conf}]
configs:
  main:
    content: |
      listener 1883
      allow_anonymous true
      connection board
      address ${HOST}:1883
      remote_clientid ${ID}
      remote_username ${TOKEN}
      remote_password ${PASSWORD}
      topic # both 1
      Zq9PlantedPasted
";

/// Makes a scenario in `mine`, and a Compose project in `stack`.
fn planted() -> tempfile::TempDir {
    let root = tempfile::tempdir().expect("a folder");
    let users = [
        ("ann", "Zq9PlantedRight"),
        ("bob", "Zq9PlantedBob"),
        ("Zq9PlantedKey", ""),
        ("Zq9PlantedIdleKey", ""),
    ];
    let users = users.map(|(name, password)| {
        format!("{name}:{}\n", PasswordHash::salted(password.as_bytes(), &[7; 12]))
    });
    let variables = "HOST=zq9plantedhost.example.org\nID=Zq9PlantedId\nTOKEN=Zq9PlantedVariable\nPASSWORD=Zq9PlantedPw\n";
    for (name, text) in [
        ("mine/scenario.toml", SCENARIO),
        ("mine/hub.conf", HUB),
        ("mine/users", &format!("# Zq9PlantedUsersComment\n{}", users.concat())),
        ("mine/acl", ACL),
        ("mine/cloud.conf", CLOUD),
        ("mine/cloud.acl", "topic read #\nuser Zq9PlantedToken\ntopic write telemetry\n"),
        ("mine/edge.conf", EDGE),
        ("mine/other.conf", "psk=Zq9PlantedForeign\nZq9PlantedBare\n"),
        ("stack/compose.yaml", COMPOSE),
        ("stack/.env", variables),
        ("out/empty", ""),
    ] {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, text).expect("a file");
    }
    root
}

/// An export as text, followed by the unpacked links in it.
fn unpacked(export: &[u8]) -> String {
    let export = String::from_utf8_lossy(export);
    let mut text = export.to_string();
    for rest in export.split("tb1:").skip(1) {
        let is_of_link = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        let letters = rest.split(|letter| !is_of_link(letter)).next().unwrap_or_default();
        let packed = URL_SAFE_NO_PAD.decode(letters).expect("Base64");
        flate2::read::ZlibDecoder::new(&*packed).read_to_string(&mut text).expect("zlib");
    }
    text
}

/// Searches for the planted secrets as text, as hexadecimal digits and as Base64, and for the
/// hashes of the password file.
fn assert_has_no_secret(name: &str, export: &[u8]) {
    let text = unpacked(export).to_lowercase();
    let mut forms = vec![MARK.to_owned(), "$7$".to_owned()];
    for mark in [MARK, &MARK.to_lowercase()] {
        forms.push(hex::encode(mark.as_bytes()));
        // Base64 encodes groups of three bytes, and a secret can begin anywhere in a group.
        forms.extend((0..3).map(|skipped| STANDARD_NO_PAD.encode(&mark[skipped..skipped + 6])));
    }
    for form in forms {
        let found = text.lines().find(|line| line.contains(&form.to_lowercase()));
        assert_eq!(found, None, "{name} has {form}");
    }
}

fn assert_files_have_no_secret(folder: &Path) {
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            assert_files_have_no_secret(&path);
        } else {
            assert_has_no_secret(&path.to_string_lossy(), &fs::read(&path).expect("a file"));
        }
    }
}

#[test]
fn no_export_has_a_planted_secret() {
    let temp_folder = planted();
    let root = temp_folder.path();
    let spec = RunSpec::new(Folder::read(&root.join("mine")).expect("a folder"), 0);
    fs::write(root.join("out/run.toml"), spec.text().expect("a run")).expect("a file");

    // Each run passes only if the right logins are accepted, and the wrong one is refused.
    let live = "run mine --ports auto --data data --fresh --allow-commands";
    for (name, command) in [("run", live), ("sim", "sim mine"), ("replay", "replay out/run.toml")] {
        for format in ["text", "json", "junit", "html"] {
            let file = format!("out/{name}.{format}");
            let files = format!("--output {file} --trace {file}.jsonl --pcapng {file}.pcapng");
            let printed = run(root, &format!("{command} --paths --format {format} {files}"));
            assert!(printed.contains(NOTICE), "{printed}");
            if format == "text" {
                let report = fs::read_to_string(root.join(&file)).expect("a report");
                assert!(
                    report.contains("PASSED") && report.contains("telemetry"),
                    "{printed}{report}"
                );
            }
        }
    }
    for (command, expected) in [
        ("trace out/run.json.jsonl --verdict", "kept"),
        ("trace out/run.json.jsonl --pcapng out/again.pcapng", NOTICE),
        ("web --output out/site mine stack", NOTICE),
        ("check mine stack", "redacted-"),
        ("check mine stack --format json", "redacted-"),
        ("check mine --topic telemetry", "redacted-"),
        ("sim stack --format json --output out/stack.json --trace out/stack.jsonl", NOTICE),
        ("sim stack --format html --output out/stack.html", NOTICE),
    ] {
        let printed = run_with_empty_page(root, command);
        assert!(printed.contains(expected), "{command}: {printed}");
        if !command.contains("--output") {
            assert_has_no_secret(command, printed.as_bytes());
        }
    }
    let show_conf = "run mine --data data --engine edge=mosquitto --show-conf edge";
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let shown = command.current_dir(root).args(show_conf.split(' ')).output().expect("a start");
    assert!(String::from_utf8_lossy(&shown.stdout).contains("remote_username redacted-"));
    assert_has_no_secret(show_conf, &shown.stdout);
    // Warnings are for the owner of the files, and one names a user of the hub's ACL.
    assert!(!String::from_utf8_lossy(&shown.stderr).contains("PlantedToken"));
    assert_files_have_no_secret(&root.join("out"));
    let read = |name: &str| unpacked(&fs::read(root.join("out").join(name)).expect("a file"));
    assert!(read("site/mine/index.html").contains("# twinboard: allow open-listener"));
    assert!(read("sim.text.jsonl") == read("replay.text.jsonl"), "the saved run is another one");
    for name in ["run.toml", "run.html", "run.html.pcapng"] {
        assert!(read(name).contains(NOTICE), "{name}");
    }
}

#[cfg(unix)]
#[test]
fn the_report_of_a_test_has_no_argument_that_the_program_has_printed() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("a.sh"), "echo \"error: $2 is refused\"; exit 1").expect("a file");
    let script = folder.path().join("a.sh");
    for (format, token) in [
        ("text", format!("{MARK}Argument")),
        ("json", "MY_SUPER_SECRET".to_owned()),
        ("junit", "my_super_secret".to_owned()),
        ("html", format!("a/{MARK}/b")),
    ] {
        let command = format!("sh {} --token {token}", script.display());
        let arguments = format!("test --port {} --format {format} -- {command}", free_port());
        let printed = run(folder.path(), &arguments);
        assert!(printed.contains("redacted-1 is refused"), "{printed}");
        assert!(!printed.contains(&token), "{printed}");
    }
}

#[cfg(unix)]
#[test]
fn an_argument_stays_in_a_report_if_it_is_a_topic() {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = "title = 'Own'\n[[board]]\nname = 'a'\nconf = 'a.conf'\nprogram = [\n\
        { name = 'p', kind = 'command', command = ['sh', 'a.sh', 'home/kitchen/set', 'hooks/a1b2c3'] },\n\
        { name = 'lamp', kind = 'client', topics = ['home/kitchen/set'] }]\n\
        [[step]]\nwait_until = { online = 'lamp' }\n[[step]]\nwait = 1";
    for (name, text) in [
        ("scenario.toml", scenario),
        ("a.conf", "listener 1883 127.0.0.1\nallow_anonymous true"),
        ("a.sh", "echo \"error: $1 and $2 are refused\"; exit 1"),
    ] {
        fs::write(folder.path().join(name), text).expect("a file");
    }
    let printed =
        run(folder.path(), "run . --ports auto --data data --allow-commands --format json");
    assert!(printed.contains("error: home/kitchen/set and redacted-2 are refused"), "{printed}");
}

#[cfg(unix)]
#[test]
fn no_report_has_a_value_from_the_environment_that_a_program_has_printed() {
    let folder = tempfile::tempdir().expect("a folder");
    let own = folder.path().join("own");
    fs::create_dir(&own).expect("a folder");
    let scenario = "title = 'Own'\n[[board]]\nname = 'a'\nconf = 'a.conf'\n\
                    program = [{ name = 'p', kind = 'command', command = ['sh', 'a.sh'] }]\n\
                    [[step]]\nwait = 1";
    let script = ". \"$(dirname \"$0\")/.env\"; echo \"error: ann/$PASSWORD and $INHERITED in $PWD\"; exit 1";
    for (name, text) in [
        ("scenario.toml", scenario),
        ("a.conf", "listener 1883 127.0.0.1\nallow_anonymous true"),
        (".env", &format!("PASSWORD={MARK}FromEnv")),
        ("a.sh", script),
    ] {
        fs::write(own.join(name), text).expect("a file");
    }
    for command in [
        "run own --ports auto --data data --allow-commands --format json --output report",
        &format!("test --port {} --format json --output report -- sh own/a.sh", free_port()),
    ] {
        let printed = run(folder.path(), command);
        let report = fs::read_to_string(folder.path().join("report")).expect(&printed);
        assert!(report.contains("ann/redacted-1 and redacted-2 in /"), "{command}: {report}");
        assert_has_no_secret(command, report.as_bytes());
    }
}

#[test]
fn check_does_not_quote_a_login_in_an_address() {
    let folder = tempfile::tempdir().expect("a folder");
    let address = format!("address mqtt://ann:{MARK}Url@localhost:1\n");
    let twice = format!("address localhost:1\n{address}");
    for addresses in [twice, address.replace(":1", ""), address] {
        let conf = format!("connection up\n{addresses}topic # out\n");
        fs::write(folder.path().join("a.conf"), conf).expect("a file");
        for command in ["check a.conf", "check a.conf --format json"] {
            let printed = run(folder.path(), command);
            assert!(printed.contains("address"), "{printed}");
            assert_has_no_secret(command, printed.as_bytes());
        }
    }
}

#[test]
fn a_link_has_the_checksum_of_its_run_after_an_edit_and_a_typed_login() {
    let root = planted();
    let mut folder = Folder::read(&root.path().join("mine")).expect("a folder");
    let spec = RunSpec::new(folder.clone(), 0).with_steps(Vec::new());
    let timeline = |spec: RunSpec| {
        Timeline::new(Arc::new(spec.to_system().expect("a system")), spec).expect("a run")
    };
    let mut controller = Controller::new(timeline(spec));
    let console = |login: &str| {
        Request::from(system::Command::Console(format!("mosquitto_sub -h hub -t a {login}").into()))
    };
    let control = |control| Request::from(system::Command::RunControl(control));
    let jump =
        |seconds| control(system::run_control::RunControl::Jump(Duration::from_secs(seconds)));
    let mut edit = |file: &str, old: &str, new: &str| {
        let text = folder.files.get_mut(file).expect("a file");
        *text = text.replacen(old, new, 1);
        let edited = System::new("mine", folder.open("lab").expect("valid")).expect("a system");
        Request::from(system::Command::ChangeSystem(Arc::new(edited), Arc::new(folder.clone())))
    };
    let requests = [
        console("-u Zq9PlantedStranger -P Zq9PlantedGuess"),
        jump(1),
        // The run begins again with the first edit, and has the second one as a step.
        edit("edge.conf", "local_password", "remote_password Zq9PlantedNew\nlocal_password"),
        edit("edge.conf", "allow_anonymous true", "allow_anonymous true\npersistence true"),
        console("-u bob -P Zq9PlantedBob"),
        jump(3),
        control(system::run_control::RunControl::Share),
    ];
    for request in requests {
        assert!(controller.handle([request].into_iter()).is_continue());
        assert_eq!(controller.snapshot().last_error, None);
    }
    let snapshot = controller.snapshot();
    let shared = snapshot.run_status.as_ref().and_then(|status| status.shared.clone());
    let link = shared.expect("it is shared").link.clone().expect("a link");
    assert_has_no_secret("the link", link.as_bytes());
    assert_has_no_secret("the capture", &finish(export::capture(&snapshot)));
    assert_has_no_secret("the report", finish(export::report(&snapshot)).as_bytes());

    let spec = RunSpec::read(link.trim_start_matches('#')).expect("a run");
    assert!(spec.checksum.is_some() && spec.last_edit().is_some());
    let mut replay = timeline(spec);
    assert_eq!(replay.go_to_first_moment(), None, "the checksum differs");
    let events: Vec<_> =
        replay.entries().iter().map(|placed| placed.entry.event.describe()).collect();
    assert!(events.iter().any(|event| event.starts_with("hub: bob connected")), "{events:#?}");
}
