//! Judges one of the user's own programs as a process: whether it has crashed, and whether it
//! connects. `twinboard run`, `twinboard test` and the windows all ask this module. The mistakes in
//! its packets are found in `verdict/clients`.
//!
//! The live world collects its observations in a [`Conduct`], and a [`Standing`] sums them up. The
//! program should connect to `MQTT_PORT`, which is the port of its cable.

use std::fmt;
use std::time::Duration;

pub(crate) use crate::trace::fact::Attempts;
use derive_more::Display;
use twinboard_configuration::system::NodeName;
use twinboard_messaging::program::Origin;

use crate::verdict::Cause;
use crate::world::snapshot::{ProgramView, RunState, Snapshot};

/// With more attempts to connect in one second, a client makes no pause between them.
pub(crate) const MAX_ATTEMPTS_PER_SECOND: u32 = 20;

/// What the live world has seen of a program, in all its runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Conduct {
    /// When its last process was started.
    pub started: Option<Duration>,
    /// The last time that it ended by itself.
    pub exit: Option<Exit>,
    /// How it ended the first time that it ended with an error.
    pub crash: Option<String>,
    pub has_connected: bool,
    /// Since when it runs without a connection, although its broker can be reached.
    pub absent_since: Option<Duration>,
    pub other_protocol: Option<OtherProtocol>,
    /// Whether a click waits in its standard input.
    pub has_unread_click: bool,
    /// Whether its cable got a fault while a client that may be this program was not on that cable.
    pub is_fault_missed: bool,
}

impl Conduct {
    /// How its last process has ended by itself; none while that runs, and after a step has ended
    /// it.
    pub(crate) fn last_exit(&self) -> Option<&Exit> {
        self.exit.as_ref().filter(|exit| Some(exit.at) >= self.started)
    }
}

/// What a client speaks in place of plain MQTT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub enum OtherProtocol {
    #[display("TLS")]
    Tls,
    WebSocket,
}

impl OtherProtocol {
    /// By the first bytes of a connection. [RFC 8446, section 5.1; RFC 6455, section 4.1]
    pub(crate) fn of(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0x16, 0x03, ..] => Some(Self::Tls),
            [b'G', b'E', b'T', b' ', ..] => Some(Self::WebSocket),
            _ => None,
        }
    }
}

/// The end of a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exit {
    pub at: Duration,
    /// "ended with exit status 1", with the line of its error.
    pub how: String,
    /// Whether a signal has ended it, as after a segmentation fault.
    pub is_by_signal: bool,
}

impl Attempts {
    pub(crate) const FIX: &str = "wait for a second or more after each failed attempt";

    /// "tried to connect 500 times in one second, without a pause"; none if it has paused.
    fn missing_pause_remark(self) -> Option<String> {
        let most = self.most_per_second;
        if most <= MAX_ATTEMPTS_PER_SECOND {
            return None;
        }
        Some(format!("tried to connect {most} times in one second, without a pause"))
    }
}

/// How a program is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    Connected,
    /// It has ended with an error at some time, or cannot be started.
    Crashed(String),
    /// It has ended by itself, with the exit status 0.
    Finished,
    /// It was not started, or the user or a step has ended or frozen it.
    Halted,
    /// Its cable has a fault, or its broker is down.
    CutOff,
    NeverConnected,
    /// It has not connected in a way that can be recognized, but a client of no known program has.
    Unrecognized,
    /// As `Unrecognized`, and a fault of its cable has therefore had no effect.
    FaultMissed,
    /// It has ended its connection with DISCONNECT, as a program does that connects for each
    /// message.
    Left,
    /// It connects again and again, and closes each connection at a repeated PUBREL.
    HangsUp,
    /// It has been without a connection for this time. It is overdue after twice its keep-alive.
    Away {
        time: Duration,
        is_overdue: bool,
    },
}

impl Standing {
    /// Whether it fails a run.
    #[cfg(feature = "live")]
    pub fn is_fault(&self) -> bool {
        match self {
            Self::Crashed(_) | Self::NeverConnected | Self::FaultMissed | Self::HangsUp => true,
            Self::Away { is_overdue, .. } => *is_overdue,
            Self::Connected
            | Self::Finished
            | Self::Halted
            | Self::CutOff
            | Self::Unrecognized
            | Self::Left => false,
        }
    }
}

/// A predicate, which follows the name of the program.
impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Connected => "runs and is connected",
            Self::Crashed(how) => how,
            Self::Finished => "has ended by itself, with exit status 0",
            Self::Halted => "has not crashed, and does not run now",
            Self::CutOff => "runs, and cannot reach its broker now",
            Self::NeverConnected => "has never connected",
            Self::Unrecognized => "runs, but it could not be decided whether it has connected",
            Self::FaultMissed => {
                "was not found at its broker, so the fault of its cable had no effect"
            }
            Self::Left => "runs, and has disconnected by itself",
            Self::HangsUp => "does not stay connected, because it hangs up at a repeated PUBREL",
            Self::Away { time, is_overdue } => {
                let seconds = time.as_secs();
                let limit =
                    if *is_overdue { ", which is more than twice its keep-alive" } else { "" };
                return write!(
                    f,
                    "has had no connection to its reachable broker for {seconds} s{limit}"
                );
            }
        })
    }
}

impl Snapshot {
    /// How one of the user's programs is doing; `None` for a built-in program, and in simulated
    /// time.
    pub fn standing(&self, program: &ProgramView) -> Option<Standing> {
        let conduct = &self.lab.command(&program.name)?.conduct;
        Some(match (&conduct.crash, &program.run, conduct.absent_since) {
            (Some(how), ..) => Standing::Crashed(how.clone()),
            (None, RunState::Failed(why), _) => Standing::Crashed(format!("does not start: {why}")),
            _ if conduct.is_fault_missed => Standing::FaultMissed,
            (None, RunState::Running, _) if self.keeps_hanging_up(&program.name) => {
                Standing::HangsUp
            }
            (None, RunState::Running, _) if program.is_online() => Standing::Connected,
            (None, RunState::Running, None) => Standing::CutOff,
            (None, RunState::Running, Some(_)) if self.may_be_unrecognized(program) => {
                Standing::Unrecognized
            }
            (None, RunState::Running, Some(_)) if !conduct.has_connected => {
                Standing::NeverConnected
            }
            (None, RunState::Running, Some(since)) => self.absence(&program.name, since),
            _ if conduct.last_exit().is_some() => Standing::Finished,
            _ => Standing::Halted,
        })
    }

    fn keeps_hanging_up(&self, program: &NodeName) -> bool {
        let hang_ups = self.lab.mistakes.iter().filter(|it| it.cause == Cause::HangsUpAtPubrel);
        hang_ups.map(|mistake| &mistake.session).any(|session| {
            self.lab.clients.iter().any(|it| it.session == *session && it.belongs_to(program))
        })
    }

    /// The standing of a program that was connected, and could have connected again from `since`
    /// on.
    fn absence(&self, program: &NodeName, since: Duration) -> Standing {
        let client = self.lab.client_of(program);
        if client.is_some_and(|client| client.has_left) {
            return Standing::Left;
        }
        let time = self.now.saturating_sub(since);
        let keep_alive =
            client.map(crate::verdict::Client::keep_alive).filter(|interval| !interval.is_zero());
        Standing::Away { time, is_overdue: keep_alive.is_some_and(|interval| time >= 2 * interval) }
    }

    /// Whether a program that has not connected may be one of the clients from this machine that
    /// belong to no program.
    fn may_be_unrecognized(&self, program: &ProgramView) -> bool {
        let broker = self.broker_of(program);
        self.lab.command(&program.name).is_some_and(|view| !view.conduct.has_connected)
            && self.lab.clients.iter().any(|client| client.is_stranger_at(broker))
    }

    /// Whether a click waits in the standard input of one of the user's programs.
    pub fn has_unread_click(&self, program: &ProgramView) -> bool {
        self.lab.command(&program.name).is_some_and(|view| view.conduct.has_unread_click)
    }

    /// Why a click on a sensor of one of the user's programs has had no effect, as sentences. Only
    /// Linux shows whether the program has read it, so elsewhere this names a condition.
    pub fn why_click_is_unused(&self, program: &ProgramView) -> Option<String> {
        let name = crate::trace::names::part(&self.system, program.name.as_str());
        if self.has_unread_click(program) {
            return Some(format!(
                "{name} has not read the click from its standard input. Use its own buttons, or \
                 let it read that input."
            ));
        }
        let mut sensors = program.state.own_sensors.iter();
        let was_clicked = self.lab.command(&program.name).is_some()
            && program.is_online()
            && sensors.any(|sensor| matches!(sensor.origin, Some((Origin::Clicked, _))));
        if was_clicked && !cfg!(target_os = "linux") {
            return Some(format!("{name} gets a click only if it reads its standard input."));
        }
        None
    }

    /// What a user should know about a program besides its standing, as sentences without their
    /// full stops.
    pub fn remarks_on(&self, program: &ProgramView) -> Vec<String> {
        let Some(conduct) = self.lab.command(&program.name).map(|view| &view.conduct) else {
            return Vec::new();
        };
        // At most one remark is about its connection: the most specific one that applies.
        let is_unheard = conduct.started.is_some() && !conduct.has_connected;
        let attempts = self.lab.attempts(program.name.as_str());
        let connection = if let Some(protocol) = conduct.other_protocol
            && is_unheard
        {
            Some(format!(
                "speaks {protocol}, but MQTT_PORT always has plain MQTT. Fix: connect there \
                 without {protocol}, or connect to the board's own port"
            ))
        } else if self.may_be_unrecognized(program) {
            Some(
                "may be one of the clients that belong to no known program. Fix: let it use \
                 MQTT_PORT, or write its client id in `client_id`"
                    .to_owned(),
            )
        } else if is_unheard && conduct.crash.is_none() && attempts.count == 0 {
            Some(
                "has not connected. It must use the environment variables MQTT_HOST and \
                 MQTT_PORT, or the port of its board"
                    .to_owned(),
            )
        } else {
            let standing = self
                .standing(program)
                .filter(|standing| matches!(standing, Standing::Away { is_overdue: false, .. }));
            standing.map(|standing| standing.to_string())
        };
        let mut remarks = Vec::from_iter(connection);
        if let Some(remark) = attempts.missing_pause_remark() {
            remarks.push(format!("{remark}. Fix: {}", Attempts::FIX));
        }
        if conduct.has_unread_click {
            let remark = "has not read a click from its standard input, so its sensor shows a \
                          value that the program does not know";
            remarks.push(remark.to_owned());
        }
        remarks.iter().map(|remark| format!("`{}` {remark}", program.name)).collect()
    }
}
