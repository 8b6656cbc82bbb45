//! Puts the conditions that a scenario waits for or expects into words, for progress messages and
//! reports: `online = "display"` becomes "display is connected".

use std::fmt;

use super::{Condition, Counts};

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shows { program, sensor, shown } => {
                write!(f, "{program} shows {} as {}", sensor.title(), shown_text(shown))
            }
            Self::Online(program) => write!(f, "{program} is connected"),
            Self::Offline(program) => write!(f, "{program} is not connected"),
            Self::Connected(bridge) => write!(f, "{bridge} is connected"),
            Self::Disconnected(bridge) => write!(f, "{bridge} is not connected"),
            Self::Standby(board) => write!(f, "{board} is a standby that can take over"),
            Self::Published { program, count } => {
                write!(f, "{program} has published {count}")
            }
            Self::Received { program, topic, payload } => {
                write!(f, "{program} has received {topic}")?;
                write_payload(f, payload.as_deref())
            }
            Self::NotReceived { program, topic, payload } => {
                write!(f, "{program} has not received {topic}")?;
                write_payload(f, payload.as_deref())
            }
            // This holds as soon as the tally has subscribed.
            Self::Counted { program, counts } if *counts == Counts::ANY => {
                write!(f, "{program} has subscribed")
            }
            Self::Counted { program, counts } => write!(f, "{program} has counted {counts}"),
            Self::Agree => f.write_str("all programs agree on every sensor"),
            Self::Quiet => f.write_str("nothing is queued and nothing waits to be sent"),
        }
    }
}

fn write_payload(f: &mut fmt::Formatter<'_>, payload: Option<&str>) -> fmt::Result {
    match payload {
        Some(payload) => write!(f, " = {payload:?}"),
        None => Ok(()),
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { received, missing, min_missing, doubled, out_of_order } = self;
        let counts = [
            (*received, "or more received"),
            (*missing, "missing"),
            (*min_missing, "or more missing"),
            (*doubled, "doubled"),
            (*out_of_order, "out of order"),
        ];
        let texts = counts.iter().filter_map(|(count, what)| Some(format!("{} {what}", (*count)?)));
        f.write_str(&texts.collect::<Vec<_>>().join(", "))
    }
}

/// What a sensor shows, in the words of the windows.
pub(crate) fn shown_text(shown: &str) -> &str {
    match shown {
        "ok" => "OK",
        "ko" => "KO",
        other => other,
    }
}
