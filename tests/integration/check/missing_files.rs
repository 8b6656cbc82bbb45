//! What `check` has not seen is unknown: the files of an image, a config file that a script makes, the main file that
//! includes a bridge, and the lines of another broker. The rules of `COPY` are those of Docker's Dockerfile reference.

use crate::common::answer::{OPEN, answer, answer_in, assert_says, folder};

const CONF: &str = "/mosquitto/config/mosquitto.conf";
const BUILT: &str = "services:\n  hub:\n    build: .\n";
const BRIDGE: &str = "connection up\naddress far.example.org:1883\ntopic t out 1\n";

/// The lines of an answer that begin with "Not checked" and have these words.
fn not_checked(answer: &str, words: &str) -> usize {
    answer.lines().filter(|line| line.starts_with("Not checked") && line.contains(words)).count()
}

#[test]
fn a_file_that_an_image_may_have_is_no_finding() {
    for line in [
        "auth_plugin /mosquitto/login.so\nauth_opt_a 1\nauth_opt_b 2",
        "plugin_load login /opt/login.so",
        "password_file /etc/mosquitto/users",
        "acl_file /etc/mosquitto/acl",
        "certfile /certs/a.crt\nkeyfile /certs/a.key",
        "include_dir /etc/mosquitto/conf.d",
    ] {
        for (image, is_known) in [
            ("example/mosquitto-with-login:1", false),
            ("example/mosquitto", false),
            ("docker.io/library/eclipse-mosquitto:2", true),
        ] {
            let compose = format!(
                "services:\n  mqtt:\n    image: {image}\n    volumes: ['./mosquitto.conf:{CONF}']\n"
            );
            let conf = format!("{OPEN}{line}\n");
            let said = answer(&[("compose.yml", &compose), ("mosquitto.conf", &conf)], &["check"]);
            assert_eq!(said.contains("[mistake]"), is_known, "{image} {line}\n{said}");
            assert_eq!(
                not_checked(&said, "look into an image"),
                usize::from(!is_known),
                "{line}\n{said}"
            );
            assert!(said.matches("[unsupported]").count() <= 1, "{said}");
        }
    }
}

#[test]
fn a_file_in_a_volume_or_far_from_the_folder_may_be_there() {
    for (source, finding, condition) in [
        ("keys", "note[mistake]", "if the Docker volume has the file"),
        ("/etc/elsewhere", "warning[mistake]", "if the broker's machine has the file"),
        ("./keys", "warning[mistake]", "cannot be read here"),
    ] {
        let compose = format!(
            "services:\n  hub:\n    image: eclipse-mosquitto\n    volumes: ['./a.conf:{CONF}', '{source}:/keys']\n"
        );
        let conf = "listener 1883\npassword_file /keys/users\n";
        let said = answer(&[("compose.yml", &compose), ("a.conf", conf)], &["check"]);
        assert_says(&said, &[finding, condition], &[]);
    }
}

#[test]
fn another_service_may_make_the_files_of_a_volume_that_it_can_write_to() {
    for (source, mode, may_be_made) in
        [("./made", "rw", true), ("made", "rw", true), ("./made", "ro", false)]
    {
        let compose = |mounts: &str| {
            format!(
                "services:\n  hub:\n    image: eclipse-mosquitto:2.0\n    volumes: [{mounts}]\n  \
                 setup:\n    image: alpine\n    command: /make.sh\n    volumes: ['{source}:/out:{mode}']\n"
            )
        };
        let of_conf = compose(&format!("'{source}:/mosquitto/config'"));
        let said = answer(&[("compose.yml", &of_conf)], &["check"]);
        assert_eq!(
            said.contains("no mistake found in 1 file; the config of"),
            may_be_made,
            "{said}"
        );
        let of_users = compose(&format!("'./a.conf:{CONF}', '{source}:/keys'"));
        let conf = "listener 1883\npassword_file /keys/users\n";
        let said = answer(&[("compose.yml", &of_users), ("a.conf", conf)], &["check"]);
        assert_eq!(said.contains("if the service `setup` makes"), may_be_made, "{said}");
        assert_says(&said, &["cannot be read here"], &["error["]);
    }
}

#[test]
fn included_files_that_are_not_here_may_have_the_listener_and_the_logins() {
    let check = |lines: &str| {
        let conf = format!("{lines}include_dir /etc/elsewhere/included\n");
        answer(&[("mosquitto.conf", &conf)], &["check"])
    };
    assert_says(&check(""), &["Not checked"], &["`listener"]);
    assert_says(&check("listener 1883\n"), &["note[refuses-all]", "if an included file"], &[]);
}

#[test]
fn a_config_file_that_is_made_or_hidden_in_an_image_gets_no_finding() {
    let official = "image: eclipse-mosquitto:2.0\n    ";
    for (service, dockerfile) in [
        (format!("{official}entrypoint: /start.sh"), ""),
        (format!("{official}command: sh -c 'echo listener 1883 >/a && mosquitto -c /a'"), ""),
        (format!("{official}entrypoint: /start.sh\n    volumes: ['./made:/mosquitto/config']"), ""),
        ("image: example/mosquitto".to_owned(), ""),
        ("build: .".to_owned(), "RUN echo listener 1883 >>/mosquitto/config/mosquitto.conf"),
        ("build: .".to_owned(), "COPY --from=example/settings /out/ /mosquitto/config/"),
        ("build: .".to_owned(), "ADD https://example.org/mosquitto.conf /mosquitto/config/"),
        ("build: .".to_owned(), "ADD config.tar.gz /mosquitto/"),
        ("build: .".to_owned(), "COPY <<END /mosquitto/config/mosquitto.conf\nlistener 1883\nEND"),
    ] {
        let compose = format!("services:\n  hub:\n    {service}\n    ports: ['8883:8883']\n");
        let dockerfile = format!("FROM eclipse-mosquitto:2.0\n{dockerfile}\n");
        let edge = "listener 1884 127.0.0.1\nallow_anonymous true\npersistence true\n\
                    connection up\naddress hub:1885\ntopic t out 1\n";
        let files = [("compose.yml", &*compose), ("Dockerfile", &dockerfile), ("edge.conf", edge)];
        let (said, status) = answer_in(folder(&files).path(), &["check"]);
        let summary = ["no mistake found", " files; the config of 1 broker was not seen"];
        assert_says(&said, &summary, &["broker `hub` restarts", "  hub  "]);
        assert_eq!(not_checked(&said, "the config file of this service"), 1, "{said}");
        assert_eq!(status, Some(0));
    }
}

#[test]
fn a_config_file_that_is_mounted_where_the_image_does_not_look_is_no_second_broker() {
    for (volume, is_read) in [
        ("./config:/config", false),
        ("./config:/etc/mosquitto", false),
        ("./config:/mosquitto/conf", false),
        ("./config/mosquitto.conf:/mosquitto/mosquitto.conf", false),
        ("./config/mosquitto.conf:/mosquitto/config/mosquito.conf", false),
        ("./config:/mosquitto/config", true),
    ] {
        let compose =
            format!("services:\n  hub:\n    image: eclipse-mosquitto\n    volumes: ['{volume}']\n");
        let files = [
            ("compose.yml", &*compose),
            ("config/mosquitto.conf", "listener 1999\ninclude_dir /mosquitto/config/conf.d\n"),
            ("config/conf.d/bridge.conf", BRIDGE),
        ];
        let said = answer(&files, &["check"]);
        assert_eq!(said.contains("`hub` never reads config/mosquitto.conf"), !is_read, "{said}");
        assert_eq!(said.contains("1999"), is_read, "{said}");
        assert_eq!(said.contains("far.example.org"), is_read, "{said}");
    }
}

#[test]
fn the_file_of_another_program_is_left_out_although_it_is_named_after_mosquitto() {
    for (text, is_of_broker) in [
        ("start on runlevel [2]\nrespawn\nexec /usr/sbin/mosquitto\n", false),
        ("[program:mosquitto]\ncommand=mosquitto\nuser=mosquitto\n", false),
        ("/var/log/mosquitto.log {\n  rotate 7\n  daily\n}\n", false),
        ("server {\n  listen 8883;\n  proxy_pass hub:1883;\n}\n", false),
        ("check process mosquitto\n  start program = \"/up\"\n  stop program = \"/down\"\n", false),
        ("Listener=1884\nAllow_Anonymous=true\nPersistence=true\n", true),
    ] {
        let said = answer(&[("hub.conf", OPEN), ("init/mosquitto.conf", text)], &["check"]);
        assert_eq!(said.contains("error["), is_of_broker, "{said}");
        assert_eq!(said.contains("Left out: init/mosquitto.conf"), !is_of_broker, "{said}");
    }
}

#[test]
fn a_plugin_may_close_an_open_port_and_a_script_may_fill_in_an_address() {
    let conf = format!("{OPEN}plugin /login.so\nconnection up\naddress ${{HUB}}\ntopic t out 1\n");
    let said = answer(&[("a.conf", &conf)], &["check", "a.conf"]);
    assert_says(&said, &["unless a plugin refuses it", "made from this template"], &[]);
}

#[test]
fn a_finding_says_that_a_script_may_correct_it() {
    let compose = format!(
        "services:\n  hub:\n    image: eclipse-mosquitto\n    entrypoint: /start.sh\n    ports: ['1883:1883']\n    \
         volumes: ['./a.conf:{CONF}']\n"
    );
    let conf = format!(
        "{OPEN}connection up\naddress a.s1.eu.hivemq.cloud:8883\nbridge_capath /etc/ssl/certs\ntopic t out 1\n"
    );
    let said = answer(&[("compose.yml", &compose), ("a.conf", &conf)], &["check"]);
    for id in ["warning[service]", "warning[open-listener]"] {
        let finding = said.lines().find(|line| line.contains(id)).unwrap_or_default();
        assert!(finding.contains("if the commands in ./compose.yml:4"), "{id}\n{said}");
    }
}

#[test]
fn copies_end_where_docker_puts_them() {
    let conf = "listener 1883\npassword_file /mosquitto/config/users\n";
    for steps in [
        "FROM IMAGE\nWORKDIR /mosquitto/config\nCOPY etc/mosquitto.conf .\nCOPY keys/users ./",
        "FROM IMAGE\nWORKDIR /mosquitto\nCOPY etc/mosquitto.conf keys/users config",
        "FROM IMAGE\nCOPY etc/*.conf k?ys/user[s] /mosquitto/config/",
        "FROM IMAGE\nCOPY --chown=1883 [\"etc/\", \"/mosquitto/config\"]\nCOPY keys /mosquitto/config",
        "FROM IMAGE\nENV TO=/mosquitto/config\nCOPY etc keys ${TO}/",
        "FROM IMAGE AS base\nCOPY etc /mosquitto/config\nFROM base\nCOPY keys /mosquitto/config",
        "FROM alpine AS files\nCOPY etc keys /out/\nFROM IMAGE\n\
         COPY --from=files /out/mosquitto.conf /out/users /mosquitto/config/",
        "FROM alpine AS tools\nWORKDIR /src\nRUN make\nFROM IMAGE\nCOPY etc keys mosquitto/config/",
    ] {
        let dockerfile = steps.replace("IMAGE", "eclipse-mosquitto:2.0.21");
        let files = [
            ("compose.yml", BUILT),
            ("Dockerfile", &dockerfile),
            ("etc/mosquitto.conf", conf),
            ("keys/users", crate::check::advice::USER),
            ("other/mosquitto.conf.example", OPEN),
        ];
        let expected = ["(password)", "as mosquitto 2.0.21", "no mistake"];
        let said = answer(&files, &["check"]);
        assert_says(&said, &expected, &["Not checked"]);
    }
}

#[test]
fn the_target_of_a_build_and_a_mount_above_a_copy_decide_which_file_is_read() {
    let dockerfile = format!(
        "FROM eclipse-mosquitto AS first\nCOPY one.conf {CONF}\nFROM first\nCOPY two.conf {CONF}\n"
    );
    for (lines, file) in [
        ("build: .", "two.conf"),
        ("build: {context: ., target: first}", "one.conf"),
        ("build: .\n    volumes: ['./live:/mosquitto/config']", "live/mosquitto.conf"),
    ] {
        let compose = format!("services:\n  hub:\n    {lines}\n");
        let confs = ["one.conf", "two.conf", "live/mosquitto.conf"].map(|name| (name, OPEN));
        let files = [&[("compose.yml", &*compose), ("Dockerfile", &dockerfile)][..], &confs];
        let said = answer(&files.concat(), &["check"]);
        assert_says(&said, &[&format!("hub ({file}, in a container)")], &[]);
    }
}

#[test]
fn lines_of_vernemq_that_are_not_read_are_named_and_cause_no_finding() {
    for (lines, port, option) in [
        (
            "listener.tcp.a = 0.0.0.0:1883\nlistener.tcp.allowed_protocol_versions = 3",
            1883,
            "versions",
        ),
        ("listener.ssl.a = 0.0.0.0:1885", 1885, "listener.ssl.a"),
        ("listener.tcp.a = 0.0.0.0:1883\nmax_message_size = 9", 1883, "max_message_size"),
    ] {
        let edge = format!(
            "listener 1884 127.0.0.1\nallow_anonymous true\nconnection up\naddress vernemq:{port}\ntopic t out 1\n"
        );
        let said = answer(&[("edge.conf", &edge), ("vernemq.conf", lines)], &["check"]);
        assert_eq!(not_checked(&said, option), 1, "{said}");
        assert_says(&said, &["`try_private false`"], &["[unreachable]", "does not listen"]);
    }
}

#[test]
fn a_file_with_only_bridges_gets_no_advice_about_listeners_or_persistence() {
    for (name, more, is_part) in [
        ("bridge.conf", "", true),
        ("share/mosquitto/mosquitto.conf", "", true),
        ("conf.d/bridge.conf", "", true),
        ("far.conf", "log_type all\nmax_queued_messages 5000\n", true),
        ("mosquitto.conf", "", false),
        ("bridge.conf", "allow_anonymous true\n", false),
        ("bridge.conf", "pid_file /run/mosquitto.pid\n", false),
    ] {
        let conf = format!("{more}{BRIDGE}");
        let folder = folder(&[(name, &conf)]);
        let (said, _) = answer_in(folder.path(), &["check", "--losses"]);
        assert_eq!(not_checked(&said, "no main file here"), usize::from(is_part), "{name}\n{said}");
        for words in ["`listener 1883`", "`persistence true`", "Who can connect"] {
            assert_eq!(said.contains(words), !is_part, "{name}: {words}\n{said}");
        }
        if is_part {
            assert_says(
                &answer_in(folder.path(), &["check", "--fix"]).0,
                &["No file is"],
                &["crash"],
            );
        }
    }
}

#[test]
fn a_bridge_leads_to_the_broker_after_which_its_file_is_named() {
    let conf = "connection up\naddress cloud:1883\ntopic t out 1\n";
    assert_says(&answer(&[("cloud.conf", conf)], &["check"]), &["nothing found"], &[]);
}

#[test]
fn files_with_only_bridges_can_still_make_a_loop() {
    let [a, b] = ["b", "a"].map(|to| format!("connection up\naddress {to}:1883\ntopic t out 1\n"));
    let said = answer(&[("a.conf", &a), ("b.conf", &b)], &["check"]);
    assert_says(&said, &["error[loop]"], &["[unreachable]"]);
}

#[test]
fn one_line_names_the_defaults_that_an_unknown_broker_may_refuse() {
    let second = "connection two\naddress other.example.org:1883\ntopic u out 1\n";
    for (lines, counts) in [
        ("", [1, 1]),
        (second, [1, 1]),
        ("try_private false", [0, 1]),
        ("bridge_protocol_version mqttv50", [0, 1]),
        ("notifications_local_only true", [1, 0]),
        ("try_private false\nnotifications false", [0, 0]),
    ] {
        let said = answer(&[("a.conf", &format!("{BRIDGE}{lines}\n"))], &["check"]);
        let named = ["`try_private false`", "`notifications false`"];
        assert_eq!(named.map(|line| said.matches(line).count()), counts, "{said}");
    }
}
