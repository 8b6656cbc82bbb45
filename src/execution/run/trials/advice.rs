//! Words the fix for each problem that `twinboard test` finds in a client.
//!
//! A fix has up to three parts: what to do in terms of MQTT, how to do it with the program's
//! library if that is known, and an option of the test that may help. For example: "subscribe after
//! each connection (paho: in `on_connect`)". A fix asks for nothing that the program was seen to do
//! already.

use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::text::joined;

use super::problem::{Need, Problem, WhyOffline, WhyOnline};
use super::{Library, Plan};
use crate::verdict::Cause;
use crate::world::reading::conduct::Attempts;

/// What a fix depends on, besides its problem.
pub(super) struct Circumstances<'a> {
    pub plan: &'a Plan,
    pub library: Option<Library>,
    /// Whether an error has ended the program's network thread.
    pub has_lost_network_thread: bool,
    pub has_crashed: bool,
    /// Whether the client has given up in the same way on another occasion, such as its start.
    pub gives_up_elsewhere: bool,
}

/// The fix for a problem, or None if the problem only says that a trial was not decided.
pub(super) fn fix(problem: &Problem, circumstances: &Circumstances<'_>) -> Option<String> {
    let Circumstances { plan, library, has_lost_network_thread, has_crashed, gives_up_elsewhere } =
        *circumstances;
    let needs_network_thread = problem.is_timeout()
        || matches!(problem, Problem::GaveUp(_) | Problem::StillOffline { .. });
    if has_lost_network_thread && needs_network_thread && !matches!(problem, Problem::NoAttempt(_))
    {
        return Some(
            "correct or catch this error: one that leaves a callback ends paho's network thread"
                .to_owned(),
        );
    }
    let (what, how) = if gives_up_elsewhere {
        let what = "after each lost connection and each failed attempt, also the first one, pause \
                    and connect again";
        let first = if problem.is_ending() { "catch each of these errors; " } else { "" };
        (format!("{first}{what}"), library.and_then(always_retrying))
    } else {
        (in_mqtt(problem)?, library.and_then(|library| in_library(problem, library)))
    };
    let option = plan.option_hint(match problem {
        _ if problem.is_ending() && !plan.is_supervised => {
            "; if a supervisor starts it again, test it with `--restart`"
        }
        _ if has_crashed => "",
        Problem::BadTopic { is_invented: false, .. } => {
            "; if any message there is meant to do that, use `--skip payloads`"
        }
        _ if problem.is_timeout() && !plan.patience.is_zero() => {
            "; if it is only slow, raise `--patience`"
        }
        _ if problem.is_timeout() => "; if it is only slow, test it with `--patience SECONDS`",
        Problem::StillOffline { why: WhyOffline::NotPublished, .. } if !plan.is_thorough => {
            "; if it repeats its status about once a minute, only a full test sees that"
        }
        _ => "",
    });
    let how = how.map_or_default(|words| format!(" ({words})"));
    Some(format!("{what}{how}{option}"))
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
        P::HangsUpAtPubrel(_) | P::EndedAtPubrel(_) | P::IgnoresPubrel => {
            Cause::HangsUpAtPubrel.fix()?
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
        P::StillOnline { why, .. } => for_stale_status(*why),
        P::NoWill { is_retained: true, .. } => {
            "give CONNECT a retained will such as `offline` on that topic"
        }
        P::NoWill { .. } => {
            "retain the status, and give CONNECT a retained will such as `offline` on that topic"
        }
        P::OtherStatuses(_) => {
            "a connection has only one will: publish the status only on its topic, or let the \
             subscribers read that topic, too"
        }
        P::NotStopped(_) => {
            "end within ten seconds after SIGTERM; check that its shutdown does not wait for ever \
             for a thread, a lock or an acknowledgement"
        }
        P::BadPayload(..) if !problem.is_failure() => {
            "let the library and the message callback cope with a large payload, or set \
             `max_packet_size` in the broker"
        }
        P::BadTopic { is_invented: true, .. } => {
            "a wildcard also matches other topics, so check the topic and the payload before you use \
             them, and catch errors in the message callback"
        }
        P::BadTopic { .. }
        | P::BadPayload(..)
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

fn for_stale_status(why: WhyOnline) -> &'static str {
    match why {
        WhyOnline::WillNotRetained => "set the retain flag of the will",
        WhyOnline::NoFarewell => {
            "publish the payload of the will before DISCONNECT, with the retain flag"
        }
        WhyOnline::FarewellNotRetained => {
            "set the retain flag of the status that it publishes before DISCONNECT"
        }
    }
}

fn session_steps(needs: &[Need]) -> String {
    let steps = needs.iter().map(|need| match need {
        Need::FixedId => "give it a fixed client id",
        Need::IdKnownToBeFixed => "make sure that it has a fixed client id",
        Need::IdOutsideTest => "set `MQTT_CLIENT_ID` also outside this test",
        Need::PersistentSession => "turn Clean Session off",
        Need::NoCleanStart => "turn Clean Start off",
        Need::Expiry => "set a Session Expiry Interval in its CONNECT",
        Need::Qos1 => "subscribe with QoS 1",
    });
    joined(steps, "and")
}

/// How a program with this library never gives up connecting.
fn always_retrying(library: Library) -> Option<&'static str> {
    Some(match library {
        Library::PahoPython => {
            "paho: call `connect` in a loop that catches `OSError` and sleeps; then `loop_start` \
             or `loop_forever` reconnects, unless a callback raises an error or ends it"
        }
        Library::Aiomqtt => {
            "aiomqtt: put `async with Client(…)` into a loop that catches `MqttError` and sleeps"
        }
        Library::MqttJs => {
            "MQTT.js: listen for `error`, do not call `end` or exit at `error` or `close`, and \
             keep `reconnectPeriod` above 0; version 5 needs `reconnectOnConnackError: true`"
        }
        Library::OtherWrapper => return None,
    })
}

/// How to fix a problem with this library.
fn in_library(problem: &Problem, library: Library) -> Option<&'static str> {
    use Library::{Aiomqtt, MqttJs, PahoPython};
    use Problem as P;
    Some(match (problem, library) {
        (P::EndedWithoutBroker(_) | P::NoFirstConnection(_), PahoPython) => {
            "paho: call `connect` in a loop that catches `OSError` and sleeps"
        }
        (P::NotBack(_), PahoPython) => {
            "paho: `loop_start` and `loop_forever` do that, but `loop` does not"
        }
        (P::NotBack(_), Aiomqtt) => {
            "aiomqtt: put `async with Client(…)` into a loop that catches `MqttError` and sleeps; \
             only reading `client.messages` or publishing raises that error"
        }
        (P::GaveUp(_), MqttJs) => {
            "MQTT.js: listen for `error`; version 5 needs `reconnectOnConnackError: true`"
        }
        (
            P::Ended(_)
            | P::EndedWithoutBroker(_)
            | P::NoFirstConnection(_)
            | P::NotBack(_)
            | P::GaveUp(_),
            Aiomqtt | MqttJs,
        ) => always_retrying(library)?,
        (P::NotNoticed { .. }, MqttJs) => {
            "MQTT.js 4 notices a silent link only with `reschedulePings: false`"
        }
        (P::NoExpiry(_), PahoPython) => {
            "paho: `SessionExpiryInterval` in the `properties` of `connect`"
        }
        (P::NotSubscribed(_), PahoPython) => "paho: in `on_connect`",
        (P::NoWill { .. }, PahoPython) => "paho: `will_set` with `retain=True`, before `connect`",
        (P::NoWill { .. }, Aiomqtt) => "aiomqtt: `will=Will(…, retain=True)` in `Client`",
        _ => return None,
    })
}
