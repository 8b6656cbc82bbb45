//! The program kind `alarm`, which compares the number on one topic with a range. Whenever the
//! result changes, it publishes `ok`, `low` or `high`, retained, on the topic `to`. With
//! `range = [10, 30]`, the numbers 20, 25 and 31 give `ok` and then `high`.

use std::time::Duration;

use serde_json::Value;

use super::keys::Keys;
use super::kind::{Facts, Kind, Start, start};
use super::state::{Count, Level, Line};
use super::{ConnectionState, Input, Output, Program, ProgramState, Token};
use crate::mqtt::{Filter, Message, QoS, Topic};

/// Publishes whether a number is in its range.
pub static ALARM: Kind = Kind {
    name: "alarm",
    title: "an alarm",
    about: "publishes ok, low or high when a number leaves its range or comes back",
    keys: &["topic", "key", "range", "to"],
    words: &[],
    http: false,
    read,
};

/// Reads an alarm's settings in `scenario.toml`. Returns its description and its constructor, or
/// `None` after a mistake, which `keys` records.
fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    for key in ["topic", "range"] {
        if !keys.has(key) {
            let help = "write `topic = \"greenhouse/temperature\", range = [10, 30]`";
            keys.refuse(key, format!("an alarm needs a `{key}`"), Some(help));
        }
    }
    let topic = keys.parse("topic", "", Topic::parse);
    let to = keys.parse("to", "alarm", Topic::parse);
    let topic = topic?;
    let key = keys.take("key");
    let range = keys.take::<(f64, f64)>("range")?;
    let to = to?;
    let mut state = ProgramState::default();
    state.shown.about = format!("{topic} from {} to {}", range.0, range.1).into();
    state.shown.counts = vec![Count::new("alarms", 0)];
    state.shown.foot = Some((format!("On {to}"), ""));
    let alarm =
        Alarm { topic, key, range, to, state, verdict: None, published: 0, is_acknowledged: true };
    let mut facts = Facts::new(keys.session(false), "alarm");
    facts.publishes = vec![(alarm.to.clone(), QoS::AtLeastOnce)];
    facts.subscribes = vec![alarm.subscription()];
    facts.window.size = (380, 260);
    facts.window.least = (300, 220);
    Some((facts, start(move |_, _| alarm.clone())))
}

#[derive(Debug, Clone)]
struct Alarm {
    /// The topic on which the number arrives.
    topic: Topic,
    /// The key of the number, if the messages are JSON objects.
    key: Option<String>,
    range: (f64, f64),
    to: Topic,
    state: ProgramState,
    /// `ok`, `low` or `high`; none before the first number.
    verdict: Option<&'static str>,
    published: u64,
    /// Whether the broker has acknowledged the latest verdict.
    is_acknowledged: bool,
}

impl Alarm {
    fn subscription(&self) -> (Filter, QoS) {
        (Filter::from(&self.topic), QoS::AtLeastOnce)
    }

    /// The number in a message.
    fn number(&self, payload: &[u8]) -> Option<f64> {
        let value: Value = serde_json::from_slice(payload).ok()?;
        match &self.key {
            Some(key) => value.get(key)?.as_f64(),
            None => value.as_f64(),
        }
    }

    fn verdict(&self, number: f64) -> &'static str {
        let (least, most) = self.range;
        if number < least {
            "low"
        } else if number > most {
            "high"
        } else {
            "ok"
        }
    }

    /// Publishes the verdict, retained. Later messages replace it, so only the last one is sent again.
    fn publish(&mut self) -> Option<Output> {
        let payload = self.verdict?;
        self.published += 1;
        self.is_acknowledged = false;
        let message = Message::new(self.to.clone(), payload, QoS::AtLeastOnce, true);
        Some(Output::Publish(Token(self.published), message))
    }

    fn receive(&mut self, now: Duration, payload: &[u8]) -> Option<Output> {
        let Some(number) = self.number(payload) else {
            let topic = self.topic.to_string();
            self.state.ignore(now, &topic, "there is no number in it".to_owned());
            return None;
        };
        let verdict = self.verdict(number);
        self.state.updated = Some(now);
        let is_new = self.verdict.replace(verdict) != Some(verdict);
        if is_new && verdict != "ok" {
            self.state.shown.counts[0].number += 1;
        }
        let level = if verdict == "ok" { Level::Normal } else { Level::Bad };
        self.state.shown.lines =
            vec![Line { at: None, text: format!("{verdict}: {number}"), level }];
        if is_new { self.publish() } else { None }
    }
}

impl Program for Alarm {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        match input {
            Input::Connected { session_present } => {
                self.state.connection = ConnectionState::Online { since: now, session_present };
                outputs.push(Output::Subscribe(vec![self.subscription()]));
                if !self.is_acknowledged {
                    outputs.extend(self.publish());
                }
            }
            Input::Disconnected { reason } => self.state.connection.set_offline(now, reason),
            Input::Subscribed => self.state.shown.subscribed = true,
            Input::Message { payload, .. } => outputs.extend(self.receive(now, &payload)),
            Input::Acknowledged(token) => self.is_acknowledged |= token == Token(self.published),
            Input::Time
            | Input::PublishNumbers(_)
            | Input::KeepCounting
            | Input::Toggle(_)
            | Input::Set(..) => {}
        }
        self.state.shown.unsent = u64::from(!self.is_acknowledged);
        outputs
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Setup;

    #[test]
    fn it_speaks_when_the_number_leaves_its_range() {
        let keys = "topic = 'air'\nkey = 'c'\nrange = [10, 30]";
        let mut alarm = Setup::parse(&ALARM, "alarm", keys).expect("an alarm").start(0, None);
        alarm.handle(Duration::ZERO, Input::Connected { session_present: false });
        let published =
            ["{\"c\": 20}", "{\"c\": 30}", "{\"c\": 30.5}", "{}", "{\"c\": 40}", "{\"c\": 9}"].map(
                |text| {
                    let topic = Topic::parse("air").expect("a topic");
                    let message = Input::Message { topic, payload: text.into(), retain: false };
                    alarm.handle(Duration::ZERO, message).into_iter().find_map(
                        |output| match output {
                            Output::Publish(_, message) => Some(message.payload),
                            Output::Subscribe(_) => None,
                        },
                    )
                },
            );
        let published = published
            .map(|payload| payload.map(|payload| String::from_utf8_lossy(&payload).into_owned()));
        assert_eq!(
            published.each_ref().map(Option::as_deref),
            [Some("ok"), None, Some("high"), None, None, Some("low")]
        );
        let again = alarm.handle(Duration::ZERO, Input::Connected { session_present: true });
        assert_eq!(again.len(), 2, "nobody has acknowledged the last one: {again:?}");
        assert_eq!(
            (alarm.state().shown.number("alarms"), alarm.state().ignored_count),
            (Some(2), 1)
        );
    }
}
