//! The actions that a step of a scenario's script can have, such as `kill = { broker = "board1" }`.
//! This file has their forms in `scenario.toml`, their words in reports, and the checks that the
//! names in them exist. It executes nothing: `system/command.rs` makes a command of each action.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use twinboard_messaging::cable;
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::program::SensorName;
use twinboard_messaging::program::console::{self, Line};
use twinboard_messaging::program::sensor::plain_text;

use super::read::ScenarioReader;
use super::read_programs::PUBLISH_COUNT;
use super::{Condition, raw};

macro_rules! actions {
    ($($key:literal = $example:literal $meaning:literal)*) => {
        /// The keys of all actions.
        pub const STEP_ACTIONS: &[&str] = &[$($key),*];

        /// An example of each action, and what it does: for `help`, and for the manual.
        #[cfg(feature = "live")]
        pub const FORMS: &[(&str, &str)] = &[$((concat!($key, " = ", $example), $meaning)),*];
    };
}

// The examples have the names of the dual board.
actions! {
    "toggle" = r#"{ program = "card1_monitor", sensor = 2 }"#
        "clicks a sensor"
    "set" = r#"{ program = "card2_monitor", sensor = 5, ok = false }"#
        "sets a sensor to KO; with `to = 21.5` instead of `ok`, sets it to a value"
    "stop" = r#"{ program = "card1_monitor" }"#
        "stops a part cleanly; a part is a `program`, `broker`, `bridge` or `balancer`"
    "start" = r#"{ broker = "board1" }"#
        "starts a part"
    "restart" = r#"{ bridge = "bridge_to_broker1" }"#
        "stops a part, and starts it again"
    "kill" = r#"{ broker = "board1" }"#
        "ends a part at once, without DISCONNECT and without saving"
    "freeze" = r#"{ broker = "board2" }"#
        "pauses a program, a broker or a balancer"
    "thaw" = r#"{ broker = "board2" }"#
        "lets a frozen part continue"
    "power_off" = r#""board1""#
        "switches a board off without warning; its connections end at once"
    "power_on" = r#""board1""#
        "switches a board on"
    "disk_full" = r#""board1""#
        "makes the disk of a board full, so that its broker cannot save"
    "disk_slow" = r#"{ board = "board1", ms = 50 }"#
        "delays each write to the disk of a board"
    "disk_ok" = r#""board1""#
        "ends `disk_full` and `disk_slow`"
    "erase_disk" = r#""board1""#
        "gives a board an empty disk while its broker is stopped; the data folder keeps the last \
         erased state in `erased`"
    "end_session" = r#"{ board = "board1", client = "phone" }"#
        "deletes the session of an offline client, with its queued messages"
    "cut" = r#""bridge_to_broker1""#
        "cuts a cable"
    "cut_silently" = r#""bridge_to_broker1""#
        "cuts a cable silently, so that neither end notices"
    "hold" = r#""bridge_to_broker1""#
        "holds back all packets in a cable"
    "fault" = r#"{ cable = "card1_monitor", direction = "in", cut = {} }"#
        "sets a fault on a cable; `direction` is optional"
    "clear" = r#"{ cable = "card1_monitor", fault = "delay" }"#
        "ends one fault of a cable"
    "release" = r#"{ cable = "card1_monitor", packets = 1, direction = "in" }"#
        "lets this many held packets pass (default: 1)"
    "reset" = r#""bridge_to_broker1""#
        "closes the connections on a cable once; the clients can reconnect at once"
    "mend" = r#""bridge_to_broker1""#
        "repairs a cable: ends its cut and all its other faults"
    "publish" = r#"{ program = "counter", count = 10 }"#
        "makes a counter publish this many numbers at once"
    "keep_counting" = r#""counter""#
        "lets a counter go on beyond its `limit`, until it is restarted"
    "message" = r#"{ program = "card1_monitor", topic = "a/b", payload = "x", qos = 1, retain = true }"#
        "makes a program publish this message"
    "console" = r#""mosquitto_pub -p 1883 -t a/b -m x""#
        "runs a command of the console"
    "wait" = "1.5"
        "waits for this many seconds"
    "wait_until" = "{ agree = true }"
        "waits until a condition holds; with `within = 20`, fails after 20 seconds"
}

/// What a step does. In a file, the key of a variant is its name in snake case.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum StepAction {
    /// Click a sensor's button.
    Toggle { program: String, sensor: SensorName },
    /// Set a sensor to OK (true) or KO (false), or `to` a value.
    Set {
        program: String,
        sensor: SensorName,
        #[serde(skip_serializing_if = "Option::is_none")]
        ok: Option<bool>,
        #[serde(skip_serializing_if = "Option::is_none")]
        to: Option<serde_json::Value>,
    },
    /// Stop cleanly.
    Stop(StepTarget),
    /// Start, if it is not running.
    Start(StepTarget),
    /// Stop cleanly and start again.
    Restart(StepTarget),
    /// Stop at once, without any cleanup.
    Kill(StepTarget),
    /// Pause a program or a broker without ending it.
    Freeze(StepTarget),
    /// Continue a frozen program or broker.
    Thaw(StepTarget),
    /// Switch off the power of a board, without a warning to its programs.
    PowerOff(String),
    /// Switch on the power of a board.
    PowerOn(String),
    /// Change a cable.
    /// In a file, it is one of the actions in `raw::CableAction`.
    #[serde(skip)]
    Cable { cable: String, command: cable::CableCommand },
    /// Make the disk of a board full. Its broker must store its state on disk.
    DiskFull(String),
    /// Make each commit to the disk of a board longer by `ms` milliseconds.
    DiskSlow { board: String, ms: u64 },
    /// Make the disk of a board work normally again.
    DiskOk(String),
    /// Remove the session that the broker of a board keeps for a client that is gone.
    EndSession { board: String, client: String },
    /// Wait for this time.
    #[serde(serialize_with = "raw::write_wait", deserialize_with = "raw::read_wait")]
    Wait(Duration),
    /// A counter publishes `count` more numbers at once.
    Publish { program: String, count: u64 },
    /// Publish a message on the connection of a program, which must be connected and does not
    /// notice. By default, the payload is empty, the QoS is 2 and `retain` is false. With
    /// `retain = true`, an empty payload deletes the retained message. [MQTT-3.3.1-10]
    #[serde(serialize_with = "raw::write_message", deserialize_with = "raw::read_message")]
    Message { program: String, message: Message },
    /// Wait until the condition holds. The script fails if that takes longer than `within`.
    /// In a file, `within` is a key of the step.
    #[serde(skip)]
    WaitUntil { condition: Condition, within: Duration },
    /// Run a command in Twinboard's console, such as `mosquitto_pub -t a -m b`.
    Console(ConsoleLine),
    /// Give a board an empty disk. Its broker must not run.
    EraseDisk(String),
    /// Let a counter go on beyond its limit.
    KeepCounting(String),
    /// Run these files from now on. Only a simulated run has this step, and no script.
    #[serde(skip)]
    Edit(BTreeMap<String, String>),
}

/// A command for the console. It can contain a password, which `Display` and `Debug` leave out.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Display)]
#[display("{}", console::without_passwords(_0))]
#[serde(transparent)]
pub struct ConsoleLine(pub String);

impl<T: Into<String>> From<T> for ConsoleLine {
    fn from(line: T) -> Self {
        Self(line.into())
    }
}

impl fmt::Debug for ConsoleLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl StepAction {
    /// The command of a `console` step.
    pub fn console_line(&self) -> Option<&str> {
        let Self::Console(ConsoleLine(line)) = self else { return None };
        Some(line)
    }

    /// The name of the part or the board on which it acts.
    pub fn subject_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Stop(target)
            | Self::Start(target)
            | Self::Restart(target)
            | Self::Kill(target)
            | Self::Freeze(target)
            | Self::Thaw(target) => {
                let (StepTarget::Program(name)
                | StepTarget::Broker(name)
                | StepTarget::Bridge(name)
                | StepTarget::Balancer(name)) = target;
                Some(name)
            }
            Self::Toggle { program: name, .. }
            | Self::Set { program: name, .. }
            | Self::Publish { program: name, .. }
            | Self::Message { program: name, .. }
            | Self::Cable { cable: name, .. }
            | Self::PowerOff(name)
            | Self::PowerOn(name)
            | Self::DiskFull(name)
            | Self::DiskOk(name)
            | Self::EraseDisk(name)
            | Self::KeepCounting(name)
            | Self::DiskSlow { board: name, .. }
            | Self::EndSession { board: name, .. } => Some(name),
            Self::Wait(_) | Self::WaitUntil { .. } | Self::Console(_) | Self::Edit(_) => None,
        }
    }

    /// The cable on which the step acts, unless it belongs to a client that the console starts.
    pub(crate) fn cable(&self) -> Option<&str> {
        let Self::Cable { cable, .. } = self else { return None };
        if console::is_client(cable) { None } else { Some(cable) }
    }

    pub fn is_wait(&self) -> bool {
        matches!(self, Self::Wait(_) | Self::WaitUntil { .. })
    }

    pub(crate) fn bridge(&self) -> Option<&str> {
        match self {
            Self::Stop(StepTarget::Bridge(name))
            | Self::Start(StepTarget::Bridge(name))
            | Self::Restart(StepTarget::Bridge(name))
            | Self::Kill(StepTarget::Bridge(name)) => Some(name),
            Self::WaitUntil { condition, .. } => condition.bridge(),
            _ => None,
        }
    }
}

/// What a step can stop, start, restart and kill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "lowercase", try_from = "WrittenTarget")]
pub enum StepTarget {
    /// A program, by its name.
    Program(String),
    /// A broker, by its board's name.
    #[display("the broker of {_0}")]
    Broker(String),
    /// A bridge, by its `connection` name.
    #[display("the bridge {_0}")]
    Bridge(String),
    /// A balancer, by its name.
    Balancer(String),
}

/// A [`StepTarget`] as a table. The errors of a table can show the right form, and those of an enum
/// cannot.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { program = \"NAME\" }")]
struct WrittenTarget {
    program: Option<String>,
    broker: Option<String>,
    bridge: Option<String>,
    balancer: Option<String>,
}

impl TryFrom<WrittenTarget> for StepTarget {
    type Error = &'static str;

    fn try_from(written: WrittenTarget) -> Result<Self, Self::Error> {
        let WrittenTarget { program, broker, bridge, balancer } = written;
        match (program, broker, bridge, balancer) {
            (Some(name), None, None, None) => Ok(Self::Program(name)),
            (None, Some(name), None, None) => Ok(Self::Broker(name)),
            (None, None, Some(name), None) => Ok(Self::Bridge(name)),
            (None, None, None, Some(name)) => Ok(Self::Balancer(name)),
            _ => Err("this must have exactly one of the keys `program`, `broker`, `bridge` and \
                 `balancer`"),
        }
    }
}

impl fmt::Display for StepAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Toggle { program, sensor } => write!(f, "toggle {} on {program}", sensor.title()),
            Self::Set { program, sensor, ok, to } => {
                let value = match (to, ok) {
                    (Some(value), _) => plain_text(value),
                    (None, Some(false)) => "KO".to_owned(),
                    (None, _) => "OK".to_owned(),
                };
                write!(f, "set {} on {program} to {value}", sensor.title())
            }
            Self::Stop(target) => write!(f, "stop {target}"),
            Self::Start(target) => write!(f, "start {target}"),
            Self::Restart(target) => write!(f, "restart {target}"),
            Self::Kill(target) => write!(f, "kill {target}"),
            Self::PowerOff(board) => write!(f, "power off {board}"),
            Self::PowerOn(board) => write!(f, "power on {board}"),
            Self::Freeze(target) => write!(f, "freeze {target}"),
            Self::Thaw(target) => write!(f, "thaw {target}"),
            Self::Cable { cable, command } => write_cable_command(f, cable, command),
            Self::DiskFull(board) => write!(f, "fill the disk of {board}"),
            Self::DiskSlow { board, ms } => {
                write!(f, "let each commit to the disk of {board} take {ms} ms more")
            }
            Self::DiskOk(board) => write!(f, "mend the disk of {board}"),
            Self::EndSession { board, client } => {
                write!(f, "end the session of {client} at {board}")
            }
            Self::Wait(time) => write!(f, "wait {} s", time.as_secs_f64()),
            Self::Publish { program, count } => write!(f, "publish {count} more on {program}"),
            Self::Message { program, message } => write_message(f, program, message),
            Self::WaitUntil { condition, within } => {
                write!(f, "wait until {condition}, at most {} s", within.as_secs())
            }
            Self::Console(line) => write!(f, "run {line}"),
            Self::EraseDisk(board) => write!(f, "erase the disk of {board}"),
            Self::KeepCounting(program) => write!(f, "let {program} keep counting"),
            Self::Edit(_) => write!(f, "edit the system"),
        }
    }
}

fn write_message(f: &mut fmt::Formatter<'_>, program: &str, message: &Message) -> fmt::Result {
    let Message { topic, payload, qos, retain, properties, .. } = message;
    if *retain && payload.is_empty() {
        return write!(f, "delete what is retained for {topic}, as {program} ({qos})");
    }
    let payload = String::from_utf8_lossy(payload);
    let retain = if *retain { ", retained" } else { "" };
    write!(f, "publish {topic} = {payload:?} as {program} ({qos}{retain}")?;
    if let Some(seconds) = properties.message_expiry_s() {
        write!(f, ", expires after {seconds} s")?;
    }
    f.write_str(")")
}

fn write_cable_command(
    f: &mut fmt::Formatter<'_>,
    cable: &str,
    command: &cable::CableCommand,
) -> fmt::Result {
    if *command == cable::CableCommand::cut() {
        return write!(f, "cut the cable of {cable}");
    }
    if *command == cable::CableCommand::cut_silently() {
        return write!(f, "cut the cable of {cable} silently");
    }
    match command {
        cable::CableCommand::Mend => write!(f, "mend the cable of {cable}"),
        other => write!(f, "the cable of {cable}: {other}"),
    }
}

impl ScenarioReader<'_> {
    /// Checks that what an action names exists and can do it. `at` is the byte offset for a
    /// mistake.
    pub(super) fn check_action(&mut self, at: usize, action: &StepAction) {
        match action {
            StepAction::Toggle { program, sensor } => self.check_button(at, program, sensor),
            StepAction::Set { program, sensor, ok, to } => {
                self.check_button(at, program, sensor);
                if ok.is_some() == to.is_some() {
                    let help = "write `ok = false`, or `to = 21.5`";
                    let what = "this step does not say what the sensor is set to";
                    self.add_mistake(at, what, Some(help.to_owned()));
                } else if let Some(value) = to {
                    // Only `to` is checked: saved random schedules have `ok = false` even for
                    // sensors without a KO value.
                    self.check_value(at, program, sensor, value);
                }
            }
            StepAction::Stop(target)
            | StepAction::Start(target)
            | StepAction::Restart(target)
            | StepAction::Kill(target) => self.check_target(at, target),
            StepAction::Freeze(StepTarget::Bridge(_)) | StepAction::Thaw(StepTarget::Bridge(_)) => {
                let help = "freeze the broker, or hold the cable of the bridge".to_owned();
                self.add_mistake(at, "a bridge cannot be frozen without its broker", Some(help));
            }
            StepAction::Freeze(target) | StepAction::Thaw(target) => {
                self.check_target(at, target);
            }
            StepAction::PowerOff(board)
            | StepAction::PowerOn(board)
            | StepAction::DiskFull(board)
            | StepAction::DiskSlow { board, .. }
            | StepAction::DiskOk(board)
            | StepAction::EraseDisk(board)
            | StepAction::EndSession { board, .. } => self.check_board(at, board),
            StepAction::Cable { command, .. } => self.check_cable_command(at, command),
            StepAction::Publish { program, count } => {
                if !self.program_can(program, "republish") {
                    self.check_program_can(at, program, "publish");
                }
                if !PUBLISH_COUNT.contains(count) {
                    let first = PUBLISH_COUNT.start();
                    let last = PUBLISH_COUNT.end();
                    let what = format!("`count` must be from {first} to {last}, not {count}");
                    self.add_mistake(at, what, None);
                }
            }
            StepAction::Message { program, message } => self.check_message(at, program, message),
            StepAction::Console(ConsoleLine(line)) => {
                if let Err(why) = Line::parse(line) {
                    self.add_mistake(at, why, None);
                }
            }
            StepAction::KeepCounting(program) => self.check_program_can(at, program, "publish"),
            StepAction::Wait(_) | StepAction::WaitUntil { .. } | StepAction::Edit(_) => {}
        }
    }

    fn check_message(&mut self, at: usize, program: &str, message: &Message) {
        let setup = self.check_program(at, program);
        if setup.as_ref().is_some_and(|setup| setup.command().is_some()) {
            let what = format!(
                "the lab cannot publish over the connection of `{program}`, which is your own \
                 program"
            );
            self.add_mistake(at, what, Some("write `console = \"mosquitto_pub …\"`".to_owned()));
        }
        let level = setup.map(|setup| setup.facts.session.level);
        if !message.properties.is_empty() && level.is_some_and(|level| level != ProtocolLevel::V5) {
            let what = format!("`{program}` uses MQTT 3.1.1, which has no `expiry`");
            self.add_mistake(at, what, Some("give it the key `mqtt = 5`".to_owned()));
        }
    }

    fn check_target(&mut self, at: usize, target: &StepTarget) {
        match target {
            StepTarget::Program(name) => {
                self.check_program(at, name);
            }
            StepTarget::Broker(board) => self.check_board(at, board),
            // The names of bridges are in conf files, which are read later.
            StepTarget::Bridge(_) => {}
            StepTarget::Balancer(name) => {
                if !self.balancers.contains_key(name) {
                    let help = self.suggestion(name, self.balancers.keys());
                    self.add_mistake(at, format!("there is no balancer `{name}`"), help);
                }
            }
        }
    }
}
