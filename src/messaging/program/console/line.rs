//! Checks the values of a console line's flags, and turns them into a [`Line`]. This file also
//! formats received messages as `mosquitto_sub` prints them.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use super::flags::Flags;
use super::{SubscriberProgress, Tool};
use crate::mqtt::packet::{ProtocolLevel, Publish};
use crate::mqtt::{Filter, Message, QoS, Topic};
use crate::program::limits::KEEP_ALIVE;
use crate::program::{ConnectOptions, Link};
use crate::text::{shortened, visible};

/// The most characters of a message that are printed.
const MAX_PRINTED: usize = 2_000;
/// A character has at most four bytes in UTF-8.
const MAX_PRINTED_BYTES: usize = 4 * MAX_PRINTED;

/// A parsed line of `mosquitto_pub` or `mosquitto_sub`.
#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    /// As it was typed.
    pub text: String,
    pub host: Option<String>,
    pub port: Option<u16>,
    id: IdChoice,
    pub(super) session: ConnectOptions,
    pub link: Link,
    pub keep_alive: Duration,
    pub session_expiry_s: Option<u32>,
    pub prints_packets: bool,
    pub work: Work,
}

/// How the client of a line gets its client id.
#[derive(Debug, Clone, PartialEq)]
enum IdChoice {
    /// Given with `-i`. If it is empty, the broker chooses one.
    Exact(String),
    /// This prefix, followed by the number of the line.
    Numbered(String),
}

/// What the client does once it is connected.
#[derive(Debug, Clone, PartialEq)]
pub enum Work {
    Publish { message: Message, count: u64, delay: Duration },
    Subscribe(Subscriber),
}

/// What a `mosquitto_sub` subscribes to, what it prints, and when it ends.
#[derive(Debug, Clone, PartialEq)]
pub struct Subscriber {
    pub filters: Vec<(Filter, QoS)>,
    /// The filters of `-T`, whose messages are not printed.
    hidden: Vec<Filter>,
    format: String,
    hides_retained: bool,
    pub(super) only_retained: bool,
    pub(super) removes_retained: bool,
    /// It ends after this many messages.
    pub count: Option<u64>,
    pub(super) timeout: Option<Duration>,
}

/// The parts of `-L`.
#[derive(Default)]
struct Url<'a> {
    username: Option<&'a str>,
    password: Option<&'a str>,
    host: Option<&'a str>,
    port: Option<&'a str>,
    topic: Option<&'a str>,
}

impl Line {
    /// # Errors
    /// What is wrong, and what to type instead.
    pub fn parse(text: &str) -> Result<Self, String> {
        let flags = &Flags::read(text)?;
        let url = flags.text("-L").map(url).transpose()?.unwrap_or_default();
        let topics: Vec<_> =
            url.topic.into_iter().chain(flags.all("-t").map(|values| &*values[0])).collect();
        let Some(last) = topics.last() else {
            return Err("A topic is missing: add -t TOPIC.".to_owned());
        };
        let qos = qos(flags, "-q")?;
        let work = match flags.tool {
            Tool::Pub => publish(flags, topic(last)?, qos)?,
            Tool::Sub => Work::Subscribe(Subscriber::read(flags, &topics, qos)?),
        };
        let session_expiry_s = match flags.text("-x") {
            Some("-1" | "∞") => Some(u32::MAX),
            other => number(other, "-x", 0..=u32::MAX)?,
        };
        if flags.has("-c") && flags.text("-i").is_none_or(str::is_empty) {
            return Err("A persistent session needs a client id: add -i ID to -c.".to_owned());
        }
        let level = level(flags, session_expiry_s.is_some() || flags.has("-D"))?;
        let username = flags.text("-u").or(url.username);
        let password = flags.text("-P").or(url.password);
        if password.is_some() && username.is_none() {
            return Err("A password needs a user name: add -u USER.".to_owned());
        }
        let id = match (flags.text("-i"), flags.text("-I")) {
            (Some(id), _) => IdChoice::Exact(id.to_owned()),
            (_, Some(prefix)) => IdChoice::Numbered(prefix.to_owned()),
            (_, None) => IdChoice::Numbered(format!("{}_", flags.tool.name())),
        };
        let keep_alive = number(flags.text("-k"), "-k", 5..=u64::from(u16::MAX))?;
        Ok(Self {
            text: text.trim().to_owned(),
            host: flags.text("-h").or(url.host).map(str::to_owned),
            port: number(flags.text("-p").or(url.port), "The port", 1..=u16::MAX)?,
            id,
            session: ConnectOptions {
                clean_session: !flags.has("-c"),
                will: will(flags)?,
                level,
                ..ConnectOptions::default()
            },
            link: Link {
                username: username.map(str::to_owned),
                password: password.map(str::to_owned),
                ..Link::default()
            },
            keep_alive: keep_alive.map_or(KEEP_ALIVE, Duration::from_secs),
            session_expiry_s,
            prints_packets: flags.has("-d"),
            work,
        })
    }

    pub fn tool(&self) -> Tool {
        match self.work {
            Work::Publish { .. } => Tool::Pub,
            Work::Subscribe(_) => Tool::Sub,
        }
    }

    /// The progress of a subscriber that has received nothing yet; `None` if the line publishes.
    pub fn progress(&self) -> Option<SubscriberProgress> {
        match &self.work {
            Work::Subscribe(subscriber) => Some(SubscriberProgress::new(subscriber.clone())),
            Work::Publish { .. } => None,
        }
    }

    /// The real tool asks for no more messages at once than it is going to print, if that is less than its usual limit.
    pub(in crate::program) fn receive_maximum(&self) -> Option<u16> {
        const USUAL: u16 = 20;
        let Work::Subscribe(subscriber) = &self.work else { return None };
        u16::try_from(subscriber.count?).ok().filter(|count| (1..USUAL).contains(count))
    }

    pub(super) fn client_id(&self, number: u64) -> String {
        match &self.id {
            IdChoice::Numbered(prefix) => format!("{prefix}{number}"),
            IdChoice::Exact(id) => id.clone(),
        }
    }
}

impl Subscriber {
    fn read(flags: &Flags, topics: &[&str], qos: QoS) -> Result<Self, String> {
        let filter = |text: &str| {
            Filter::parse(text)
                .map_err(|why| format!("`{text}` is not a valid topic filter: {why}."))
        };
        let format = flags.text("-F").unwrap_or(if flags.has("-v") { "%t %p" } else { "%p" });
        let mut codes = format.split("%%").flat_map(|part| part.split('%').skip(1));
        if let Some(code) = codes.find(|code| !code.starts_with(['t', 'p', 'q', 'r', 'l', 'x'])) {
            let code: String = code.chars().take(1).collect();
            return Err(format!(
                "-F does not have %{code} here. It has %t, %p, %q, %r, %l and %x."
            ));
        }
        let count = number(flags.text("-C"), "-C", 1..=u64::from(u32::MAX))?;
        Ok(Self {
            filters: topics
                .iter()
                .map(|text| Ok((filter(text)?, qos)))
                .collect::<Result<_, String>>()?,
            hidden: flags.all("-T").map(|values| filter(&values[0])).collect::<Result<_, _>>()?,
            format: format.to_owned(),
            hides_retained: flags.has("-R"),
            only_retained: flags.has("--retained-only"),
            removes_retained: flags.has("--remove-retained"),
            count: if flags.has("-E") { Some(0) } else { count },
            timeout: number(flags.text("-W"), "-W", 1..=86_400)?.map(Duration::from_secs),
        })
    }

    /// Whether it prints a message, and counts it for `-C`.
    pub(super) fn prints(&self, topic: &Topic, retain: bool) -> bool {
        let is_hidden = if retain { self.hides_retained } else { self.only_retained };
        !is_hidden && !self.hidden.iter().any(|filter| filter.matches(topic))
    }

    /// What it prints for a message, as one line.
    pub fn print(&self, topic: &Topic, publish: &Publish) -> String {
        let start = &publish.payload[..publish.payload.len().min(MAX_PRINTED_BYTES + 1)];
        let mut text = String::new();
        let mut letters = self.format.chars();
        while text.len() <= MAX_PRINTED_BYTES
            && let Some(letter) = letters.next()
        {
            let code = if letter == '%' { letters.next() } else { None };
            text += &match code {
                Some('t') => topic.to_string(),
                Some('p') if start.is_empty() && self.format == "%t %p" => "(null)".to_owned(),
                Some('p') => String::from_utf8_lossy(start).into_owned(),
                Some('q') => publish.qos.level().to_string(),
                Some('r') => u8::from(publish.retain).to_string(),
                Some('l') => publish.payload.len().to_string(),
                Some('x') => hex::encode(start),
                _ => letter.to_string(),
            };
        }
        visible(shortened(&text, MAX_PRINTED))
    }
}

fn publish(flags: &Flags, topic: Topic, qos: QoS) -> Result<Work, String> {
    let payload = match (flags.text("-m"), flags.has("-n")) {
        (Some(text), false) => text.to_owned(),
        (None, true) => String::new(),
        (None, false) => {
            return Err("A payload is missing: add -m TEXT, or -n for an empty one.".to_owned());
        }
        (Some(_), true) => return Err("A message has one payload: leave out -m or -n.".to_owned()),
    };
    let mut expiry = None;
    for property in flags.all("-D") {
        if !property[..2].join(" ").eq_ignore_ascii_case("publish message-expiry-interval") {
            return Err(
                "The only property that the console supports is -D publish message-expiry-interval SECONDS."
                    .to_owned(),
            );
        }
        expiry = number(Some(&property[2]), "The expiry interval", 0..=u32::MAX)?;
    }
    let delay = number(flags.text("--repeat-delay"), "--repeat-delay", 0.0..=86_400.0)?;
    Ok(Work::Publish {
        message: Message::new(topic, payload, qos, flags.has("-r")).with_expiry(expiry),
        count: number(flags.text("--repeat"), "--repeat", 1..=10_000)?.unwrap_or(1),
        delay: Duration::from_secs_f64(delay.unwrap_or_default()),
    })
}

fn will(flags: &Flags) -> Result<Option<Message>, String> {
    let Some(name) = flags.text("--will-topic") else {
        let other = ["--will-payload", "--will-qos", "--will-retain"]
            .into_iter()
            .find(|flag| flags.has(flag));
        return match other {
            Some(flag) => Err(format!("{flag} needs --will-topic TOPIC.")),
            None => Ok(None),
        };
    };
    let payload = flags.text("--will-payload").unwrap_or_default().to_owned();
    Ok(Some(Message::new(
        topic(name)?,
        payload,
        qos(flags, "--will-qos")?,
        flags.has("--will-retain"),
    )))
}

/// `needs_5` says that another flag needs MQTT 5.
fn level(flags: &Flags, needs_5: bool) -> Result<ProtocolLevel, String> {
    match flags.text("-V").map(|text| text.trim_start_matches("mqttv")) {
        Some("5") => Ok(ProtocolLevel::V5),
        None if needs_5 => Ok(ProtocolLevel::V5),
        Some("311" | "31") if needs_5 => Err("-x and -D need MQTT 5: write -V 5.".to_owned()),
        None | Some("311") => Ok(ProtocolLevel::V311),
        Some("31") => Ok(ProtocolLevel::V31),
        Some(_) => Err("-V must be 5, 311 or 31.".to_owned()),
    }
}

fn topic(text: &str) -> Result<Topic, String> {
    Topic::parse(text).map_err(|why| format!("A message cannot be published on `{text}`: {why}."))
}

fn qos(flags: &Flags, flag: &str) -> Result<QoS, String> {
    Ok(number(flags.text(flag), flag, 0..=2)?.and_then(QoS::from_level).unwrap_or(QoS::AtMostOnce))
}

fn number<T: FromStr + PartialOrd + Display>(
    text: Option<&str>,
    name: &str,
    range: RangeInclusive<T>,
) -> Result<Option<T>, String> {
    let parse = |text: &str| {
        let number = text.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| {
            format!("{name} must be a number from {} to {}.", range.start(), range.end())
        })
    };
    text.map(parse).transpose()
}

fn url(text: &str) -> Result<Url<'_>, String> {
    let parts = text.strip_prefix("mqtt://").and_then(|rest| rest.split_once('/'));
    let (server, topic) =
        parts.ok_or("-L must have the form mqtt://[user[:password]@]host[:port]/topic.")?;
    let (login, address) = match server.rsplit_once('@') {
        Some((login, address)) => (Some(login), address),
        None => (None, server),
    };
    let (username, password) = login.map(split_at_colon).unzip();
    let (host, port) = split_at_colon(address);
    Ok(Url { username, password: password.flatten(), host: Some(host), port, topic: Some(topic) })
}

fn split_at_colon(text: &str) -> (&str, Option<&str>) {
    match text.split_once(':') {
        Some((before, after)) => (before, Some(after)),
        None => (text, None),
    }
}
