//! Makes random folders of config files: with bridges, TLS, public services, containers of several
//! versions, shared and included files, and common mistakes.

use twinboard_messaging::random::Random;

use crate::check::advice::USER;

/// The topic of which `--topic` is asked.
pub const TOPIC: &str = "door/front";

struct Writer(Random);

impl Writer {
    /// One of the alternatives between the bars.
    fn one<'a>(&mut self, choices: &'a str) -> &'a str {
        choices.split('|').min_by_key(|_| self.0.next_u64()).expect("a choice")
    }

    fn lines(&mut self, all: &[&str]) -> String {
        all.iter().flat_map(|choices| [self.one(choices), "\n"]).collect()
    }

    fn broker(&mut self) -> String {
        self.lines(&[
            "listener 1883|listener 1883|listener 1883|listener 1883 127.0.0.1",
            "allow_anonymous true|allow_anonymous true|allow_anonymous true|listener_allow_anonymous true|password_file users|",
            "persistence true|persistence false|persistence true\npersistence_location /mosquitto/data/||",
            "max_qos 1|retain_available false|max_queued_messages 10|max_packet_size 999|max_inflight_messages 0||||",
            "global_max_clients 9|log_timestmp false|pid_file /run/mosquitto.pid|listener 8883\ncertfile crt\nkeyfile key|||||||",
        ])
    }

    fn bridge(&mut self, name: &str, addresses: &str) -> String {
        let start = format!("connection {name}\naddress {}\n", self.one(addresses));
        start + &self.lines(&[
            "cleansession true|try_private false|bridge_protocol_version mqttv50|notifications false|start_type once|\
             bridge_protocol_version mqttv50\nbridge_session_expiry_interval 99|cleansession true\nlocal_cleansession false||||",
            "remote_username u\nremote_password p|",
            "topic door/# both 1|topic door/# in|topic # out 2|topic lamp/# out 0|topic lamp/# in 1|topic lamp/# out",
            "topic t out 1 \"\" far|topic home/# out 1 home/ far/|topic lamp/a out 2|topic $SYS/# in 0|topic t both 2|||||",
        ])
    }
}

pub fn random(seed: u64) -> Vec<(&'static str, String)> {
    const SERVICES: &str = "a-ats.iot.eu-west-1.amazonaws.com:8883\nbridge_cafile crt\nbridge_certfile crt\nbridge_keyfile key|\
        a.s1.eu.hivemq.cloud:8883\nbridge_tls_use_os_certs true|\
        a.azure-devices.net:8883\nremote_clientid lamp\nbridge_cafile crt|far.example.net:1884";
    let mut writer = Writer(Random(seed));
    let mut files = vec![("users", USER.to_owned())];
    let (mut hub, mut edge) = (writer.broker(), writer.broker());
    let up = writer.bridge("up", "hub:1883|hub:1883|hub:1883|hub:1883|hub 1883|hub:1884");
    if writer.one("included||").is_empty() {
        edge += &up;
    } else {
        edge += "include_dir conf.d\n";
        files.push(("conf.d/up.conf", up));
    }
    match writer.one("back|cloud|") {
        "back" => hub += &writer.bridge("back", "edge:1883"),
        "cloud" => hub += &writer.bridge("cloud", SERVICES),
        _ => {}
    }
    let mut compose = String::new();
    for service in writer.one("hub edge|hub edge edge2||").split_whitespace() {
        let tag = writer.one("2|2.0.11|2.0.21|2-openssl|1.6|2.1-alpine");
        let conf = service.trim_end_matches('2');
        compose += &format!(
            "  {service}:\n    image: eclipse-mosquitto:{tag}\n    volumes: ['./{conf}.conf:/mosquitto/config/mosquitto.conf', \
             './users:/users', './conf.d:/conf.d', '{service}:/mosquitto/data']\n"
        );
        compose += &writer.lines(&["    ports: ['1883']|"]);
    }
    if !compose.is_empty() {
        files.push(("compose.yaml", format!("services:\n{compose}")));
    }
    files.extend([("hub.conf", hub), ("edge.conf", edge)]);
    files
}
