//! Why something does not work as its owner expects, whether or not a promise of MQTT is broken.

use std::collections::BTreeMap;

use super::message::Message;
use super::session::SessionKey;
use crate::broker::event::DropReason;
use crate::mqtt::Topic;

/// More would not help the reader.
const MAX_CAUSES: usize = 20;
/// A client that has not noticed the end of its connection takes it over once.
const MIN_TAKEOVERS: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Refused,
    TakenOver,
    NoExpiry,
    Dropped(DropReason),
    Echo,
    OldName,
}

/// How often each has happened to a session, with the details of the first time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Causes(BTreeMap<(Cause, SessionKey), (u64, String)>);

impl Causes {
    pub(super) fn add(
        &mut self,
        cause: Cause,
        session: &SessionKey,
        details: impl FnOnce() -> String,
    ) {
        let key = (cause, session.clone());
        if self.0.contains_key(&key)
            || self.0.keys().filter(|(own, _)| *own == cause).count() < MAX_CAUSES
        {
            self.0.entry(key).or_insert_with(|| (0, details())).0 += 1;
        }
    }

    pub(super) fn connected(&mut self, session: &SessionKey) {
        self.0.remove(&(Cause::Refused, session.clone()));
    }

    /// Looks for an old topic in a message that a bridge has renamed. Announcements of devices have such texts.
    pub(super) fn bridged(&mut self, session: &SessionKey, before: &Message, topic: &Topic) {
        let Some(old) =
            before.topic.levels().next().filter(|old| Some(*old) != topic.levels().next())
        else {
            return;
        };
        let mut texts = std::str::from_utf8(&before.payload).unwrap_or_default().split('"');
        if let Some(named) = texts.find(|text| {
            text.len() < 200 && text.strip_prefix(old).is_some_and(|rest| rest.starts_with('/'))
        }) {
            self.add(Cause::OldName, session, || {
                format!(
                    "{} arrives as {topic}, but its payload still names `{named}`",
                    before.topic
                )
            });
        }
    }

    pub fn sentences(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|((cause, SessionKey { broker, client }), (count, details))| {
let sentence = match cause {
Cause::Refused => format!("{broker} refuses {client}: {details}"),
Cause::TakenOver if *count < MIN_TAKEOVERS => return None,
Cause::TakenOver => format!("two clients have the same id `{client}` at {broker}, and each ends the connection of the other; give each its own"),
Cause::NoExpiry => format!("{client} asks {broker} to continue its session, but with MQTT 5 it ends with the connection; set a Session Expiry Interval"),
Cause::Dropped(DropReason::InFlight) => format!(
"{broker} dropped {details} of {client}: {}. For a bridge, `twinboard check --losses` has the cure", DropReason::InFlight),
Cause::Dropped(DropReason::TooLarge) => format!("{broker} dropped {details} of {client}: it is above message_size_limit"),
Cause::Dropped(reason) => format!("{broker} dropped {details} of {client}: {reason}"),
Cause::Echo => format!("{details} came back to {broker} as an echo, so its subscribers get it twice; see `try_private`"),
Cause::OldName => format!("at {broker}, {details}"),
};
Some(if *count > 1 { format!("{count} times: {sentence}") } else { sentence })
})
    }
}
