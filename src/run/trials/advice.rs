//! Words the fix for each problem that `twinboard test` finds in a client.
//!
//! A fix has up to three parts: what to do in terms of MQTT, how to do it with the usual library of
//! the program's language, and an option of the test that may help. For example: "subscribe after
//! each connection (paho: in `on_connect`)". A fix asks for nothing that the program was seen to do
//! already.

use super::Plan;
use super::problem::{Need, Problem, WhyOffline, WhyOnline};
use crate::mqtt::QoS;
use crate::text::joined;
use crate::verdict::Cause;
use crate::world::reading::conduct::Attempts;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Language {
    Python,
    JavaScript,
}

impl Language {
    /// Guesses the language from the interpreter or the script in a command line.
    #[cfg_attr(not(feature = "live"), expect(dead_code, reason = "only a live world has commands"))]
    pub(crate) fn of(command: &[String]) -> Option<Self> {
        command.iter().take(3).find_map(|word| {
            let file = word.rsplit(['/', '\\']).next()?.to_ascii_lowercase();
            let name = file
                .trim_end_matches(".exe")
                .trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
            match name.rsplit('.').next()? {
                "python" | "py" | "uv" | "poetry" => Some(Self::Python),
                "node" | "npm" | "npx" | "js" | "mjs" | "cjs" | "ts" => Some(Self::JavaScript),
                _ => None,
            }
        })
    }
}

/// The fix for a problem, or None if the problem only says that a trial was not decided.
/// `has_lost_network_thread` says that an error has ended the program's network thread.
pub(super) fn fix(problem: &Problem, plan: &Plan, has_lost_network_thread: bool) -> Option<String> {
    let needs_network_thread = problem.is_timeout()
        || matches!(problem, Problem::GaveUp(_) | Problem::StillOffline { .. });
    if has_lost_network_thread && needs_network_thread && !matches!(problem, Problem::NoAttempt(_))
    {
        return Some(
            "correct or catch this error: one that leaves a callback ends paho's network thread"
                .to_owned(),
        );
    }
    let library = plan.language.and_then(|language| in_library(problem, language));
    let option = match problem {
        // A test that runs in the Lab window has no command-line options.
        _ if plan.is_in_lab => "",
        Problem::Ended(_) | Problem::EndedWithoutBroker(_) if !plan.is_supervised => {
            "; if a supervisor starts it again, test it with `--restart`"
        }
        _ if problem.is_timeout() && !plan.patience.is_zero() => {
            "; if it is only slow, raise `--patience`"
        }
        _ if problem.is_timeout() => "; if it is only slow, test it with `--patience SECONDS`",
        _ => "",
    };
    let library = library.map(|words| format!(" ({words})")).unwrap_or_default();
    Some(format!("{}{library}{option}", in_mqtt(problem)?))
}

/// What to do, in terms of MQTT.
fn in_mqtt(problem: &Problem) -> Option<String> {
    use Problem as P;
    let fix = match problem {
        P::Ended(_) => "catch the error, and connect again in a loop",
        P::EndedWithoutBroker(_) | P::NoFirstConnection(_) => {
            "repeat the first connection until it succeeds"
        }
        P::FalseSuccess => "end with another exit status than 0 if the message was not sent",
        P::NotBack(_) | P::FewerConnections { .. } => {
            "after each lost connection, connect again until that succeeds"
        }
        P::GaveUp(_) => "try again after the CONNACK \"server unavailable\"",
        P::NoPause { .. } | P::ShortPause { .. } => Attempts::FIX,
        P::MoreConnections { .. } | P::KeepsReconnecting(_) => {
            "reconnect in one place only: the library may already do it for the old client"
        }
        P::NotSubscribed(_) => "subscribe after each connection",
        P::StoppedPublishing(_) => {
            "let the loop that publishes go on after an error, and with the new connection"
        }
        P::MoreMessages(_) | P::Growing(..) | P::MoreAnswers { .. } => {
            "start timers and add handlers once, and not after each connection"
        }
        P::Changed(_) => "use the same code for the first connection and for later ones",
        P::DroppedReadings { qos: QoS::AtMostOnce, .. } => {
            "if each reading counts, keep it while there is no connection, and publish it with QoS 1"
        }
        P::DroppedReadings { .. } => "if each reading counts, keep it while there is no connection",
        P::CleanSession(needs) => {
            return Some(format!("if it needs them, {}", session_steps(needs)));
        }
        P::NoExpiry(needs) => return Some(session_steps(needs)),
        P::ChangedId { .. } => Cause::AbandonedSession.fix()?,
        P::Qos0Subscription => Cause::Qos0Subscription.fix()?,
        P::NotRepublished(_) => "publish the retained state after each connection",
        P::NoKeepAlive => "set a keep-alive, such as 60 s",
        P::NotNoticed { has_pinged: true, .. } => "connect again if a PINGREQ gets no answer",
        P::NotNoticed { .. } => {
            "send PINGREQ within the keep-alive, and connect again if no answer comes"
        }
        P::NoAnswer(_) => "let the message handler receive and answer on the new connection",
        P::StateOverwritten { is_subscribed: true, .. } => {
            "publish no default after a connection; at the start, wait for the retained state"
        }
        P::StateOverwritten { .. } => {
            "publish no default after a connection; at the start, subscribe to that topic, and \
             wait for the retained state"
        }
        P::StillOffline { why, .. } => match why {
            WhyOffline::NotPublished => Cause::StaleWill.fix()?,
            WhyOffline::NotRetained => {
                "set the retain flag of the status that it publishes after a connection"
            }
            WhyOffline::PublishesWill => {
                "publish the payload of the will only before a DISCONNECT, and not when a connection is lost"
            }
            WhyOffline::LateWill => {
                "use the same client id for each connection, so that the broker ends the old one first"
            }
        },
        P::StillOnline { why, .. } => match why {
            WhyOnline::WillNotRetained => "set the retain flag of the will",
            WhyOnline::NoFarewell => {
                "publish the payload of the will before DISCONNECT, with the retain flag"
            }
            WhyOnline::FarewellNotRetained => {
                "set the retain flag of the status that it publishes before DISCONNECT"
            }
        },
        P::NoWill { is_retained: true, .. } => {
            "give CONNECT a retained will such as `offline` on that topic"
        }
        P::NoWill { .. } => {
            "retain the status, and give CONNECT a retained will such as `offline` on that topic"
        }
        P::NotStopped(_) => "end within ten seconds after SIGTERM",
        P::BadPayload(..) if !problem.is_failure() => {
            "raise the library's limit on packets, or set `max_packet_size` in the broker"
        }
        P::BadPayload(..)
        | P::LostConnection
        | P::Unacknowledged(_)
        | P::LoopEnded
        | P::NetworkThreadEnded => {
            "check each payload before you use it, and catch errors in the message callback"
        }
        P::NoAttempt(_) | P::Undecided(_) => return None,
    };
    Some(fix.to_owned())
}

fn session_steps(needs: &[Need]) -> String {
    let steps = needs.iter().map(|need| match need {
        Need::FixedId => "give it a fixed client id",
        Need::IdOutsideTest => "set `MQTT_CLIENT_ID` also outside this test",
        Need::PersistentSession => "turn Clean Session off",
        Need::NoCleanStart => "turn Clean Start off",
        Need::Expiry => "set a Session Expiry Interval in its CONNECT",
        Need::Qos1 => "subscribe with QoS 1",
    });
    joined(steps, "and")
}

/// How to do it with the usual library of the language.
fn in_library(problem: &Problem, language: Language) -> Option<&'static str> {
    use Language::{JavaScript, Python};
    use Problem as P;
    Some(match (problem, language) {
        (P::EndedWithoutBroker(_) | P::NoFirstConnection(_), Python) => {
            "paho: call `connect` in a loop that catches `OSError` and sleeps"
        }
        (P::Ended(_) | P::EndedWithoutBroker(_), JavaScript) => {
            "MQTT.js: listen for `error` without ending, and keep `reconnectPeriod` above 0"
        }
        (P::NotBack(_), Python) => {
            "paho: `loop_start` and `loop_forever` do that, but `loop` does not"
        }
        (P::NotBack(_), JavaScript) => {
            "MQTT.js: keep `reconnectPeriod` above 0, and do not call `end`"
        }
        (P::GaveUp(_), JavaScript) => {
            "MQTT.js: listen for `error`; version 5 needs `reconnectOnConnackError: true`"
        }
        (P::NotNoticed { .. }, JavaScript) => {
            "MQTT.js 4 notices a silent link only with `reschedulePings: false`"
        }
        (P::NoExpiry(_), Python) => {
            "paho: `SessionExpiryInterval` in the `properties` of `connect`"
        }
        (P::NotSubscribed(_), Python) => "paho: in `on_connect`",
        (P::NoWill { .. }, Python) => "paho: `will_set` with `retain=True`, before `connect`",
        _ => return None,
    })
}
