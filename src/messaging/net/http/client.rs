//! Carries out a request to a broker's HTTP interface as a short-lived MQTT client.
//!
//! The broker sees it as any other client, with the user name and the password of the request, so
//! HTTP needs no access rules of its own. A handler that takes a [`RequestClient`] as an argument
//! runs only after the broker has accepted the login.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use tokio::time::timeout;

use super::error::Error;
use crate::broker::http;
use crate::mqtt::packet::{Connect, Notice, ProtocolLevel, Publish, Subscribe};
use crate::mqtt::{Filter, Message, Packet, PacketId, Properties, QoS, Reason};
use crate::net::transport::pipe::ClientInfo;
use crate::net::transport::query::QueryClient;
use crate::net::transport::stream::Stream;

pub(super) struct RequestClient(QueryClient);

impl<S: Sync> FromRequestParts<S> for RequestClient {
    type Rejection = Error;

    /// Connects to the broker.
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Error> {
        let caller = parts.extensions.get::<Arc<Caller>>().cloned();
        let caller = caller.ok_or_else(|| Error::unavailable("there is no broker"))?;
        let (username, password) = login(&parts.headers, parts.uri.query())?;
        let connect = Connect {
            username,
            password,
            properties: Properties::of(&[http::PROPERTY]),
            ..Connect::unknown(ProtocolLevel::V5)
        };
        within_answer_limit(Self::connect(&caller, connect)).await
    }
}

impl RequestClient {
    pub(super) async fn connect(caller: &Caller, connect: Connect) -> Result<Self, Error> {
        let stream = caller.connect().await.map_err(Error::unavailable)?;
        let mut client = QueryClient::new(stream, connect).await.map_err(Error::unavailable)?;
        match client.receive().await.map_err(Error::unavailable)? {
            Packet::ConnAck(answer) => match answer.reason {
                Reason::Success => Ok(Self(client)),
                Reason::NotAuthorized | Reason::BadUserNameOrPassword => Err(Error::new(
                    StatusCode::UNAUTHORIZED,
                    "the login is missing or wrong: send the header `X-API-Key: KEY`, or a user \
                     and a password, for example with `curl -u NAME:PASSWORD`",
                )),
                reason => Err(Error::unavailable(format!("the broker refuses clients: {reason}"))),
            },
            _ => Err(Error::unavailable("the broker sent no CONNACK")),
        }
    }

    /// Publishes the message. The broker has it when this returns; if it is for a bridge, the
    /// remote broker has it.
    pub(super) async fn publish(self, message: &Message) -> Result<(), Error> {
        within_answer_limit(self.publish_without_limit(message)).await
    }

    async fn publish_without_limit(mut self, message: &Message) -> Result<(), Error> {
        let id = if message.qos == QoS::AtMostOnce { None } else { Some(PacketId::MIN) };
        let publish =
            Publish { properties: message.properties.clone(), ..Publish::of(message, id) };
        self.send(Packet::Publish(publish)).await?;
        if id.is_none() {
            // The broker answers this after it has handled the message.
            self.send(Packet::PingReq).await?;
        }
        let reason = loop {
            match self.0.receive().await.map_err(Error::unavailable)? {
                Packet::PubAck(ack) => break ack.reason,
                Packet::PubRec(ack) => {
                    if !ack.reason.is_error() {
                        self.send(Packet::PubRel(PacketId::MIN.into())).await?;
                    }
                    break ack.reason;
                }
                Packet::PingResp => break Reason::Success,
                Packet::Disconnect(notice) => break notice.reason,
                _ => {}
            }
        };
        let status =
            StatusCode::from_u16(http::status(reason, http::is_for_bridge(&message.topic)));
        let status = status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
        if !status.is_success() {
            return Err(Error::new(status, refusal_text(reason, message)));
        }
        self.send(Packet::Disconnect(Notice::default())).await
    }

    /// What the broker publishes below `$SYS`, as far as the user may read it.
    pub(super) async fn statistics(mut self) -> Result<BTreeMap<String, String>, Error> {
        within_answer_limit(async {
            let all = Filter::parse("$SYS/#").expect("a filter");
            let subscribe = Subscribe::new(PacketId::MIN, vec![(all, QoS::AtMostOnce.into())]);
            self.send(Packet::Subscribe(subscribe)).await?;
            // The values are retained messages, and the PINGRESP follows the last of them.
            self.send(Packet::PingReq).await?;
            let mut statistics = BTreeMap::new();
            loop {
                match self.0.receive().await.map_err(Error::unavailable)? {
                    Packet::Publish(publish) => {
                        let text = String::from_utf8_lossy(&publish.payload).into_owned();
                        statistics.insert(publish.topic.as_str().to_owned(), text);
                    }
                    Packet::PingResp => break,
                    _ => {}
                }
            }
            self.send(Packet::Disconnect(Notice::default())).await?;
            if statistics.is_empty() {
                let text = "this user may not read `$SYS/#`, or the broker has `sys_interval 0`";
                return Err(Error::new(StatusCode::FORBIDDEN, text));
            }
            Ok(statistics)
        })
        .await
    }

    async fn send(&mut self, packet: Packet) -> Result<(), Error> {
        self.0.send(&packet).await.map_err(Error::unavailable)
    }
}

async fn within_answer_limit<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(http::ANSWER_LIMIT, work).await.unwrap_or_else(|_| {
        let text = "the broker has not answered for 10 seconds: a message may still arrive";
        Err(Error::new(StatusCode::GATEWAY_TIMEOUT, text))
    })
}

fn refusal_text(reason: Reason, message: &Message) -> String {
    let topic = &message.topic;
    match reason {
        Reason::NotAuthorized => format!("this user may not publish to {topic}: see `acl_file`"),
        Reason::PacketTooLarge => "the broker does not accept a message of this size".to_owned(),
        Reason::QosNotSupported | Reason::RetainNotSupported => {
            format!("the broker's settings do not allow this: {reason}")
        }
        Reason::ImplementationSpecificError => {
            "a bridge is not connected, and this message cannot be queued for it".to_owned()
        }
        Reason::NoMatchingSubscribers => format!("there is no bridge for {topic}"),
        Reason::QuotaExceeded => {
            "not all subscribers get the message: a queue, the memory or the disk is full, or a bridge \
             could not deliver it"
                .to_owned()
        }
        reason => format!("the message was not accepted: {reason}"),
    }
}

/// The user name and the password of a request. The first of these counts: the header `X-API-Key`,
/// the header `Authorization`, the parameter `api_key`.
fn login(
    headers: &HeaderMap,
    query: Option<&str>,
) -> Result<(Option<String>, Option<Bytes>), Error> {
    let header =
        |name| headers.get(name).map(HeaderValue::as_bytes).filter(|value| !value.is_empty());
    let mut parameters = query.unwrap_or_default().split('&');
    let key = if let Some(key) = header("x-api-key") {
        Some(key.to_vec())
    } else if let Some(value) = header("authorization") {
        key_in_authorization(value)
    } else if let Some(key) = parameters.find_map(|parameter| parameter.strip_prefix("api_key=")) {
        Some(percent_decode_str(&key.replace('+', " ")).collect())
    } else {
        return Ok((None, None));
    };
    // The key must fit into a CONNECT: UTF-8 without NUL, of at most 65,535 bytes.
    let key = key.and_then(|key| String::from_utf8(key).ok());
    let key = key.filter(|key| u16::try_from(key.len()).is_ok() && !key.contains('\0'));
    let key = key.ok_or_else(|| {
        let text = "the login cannot be read: send `X-API-Key: KEY`, `Authorization: Bearer KEY` \
                    or `Authorization: Basic …`";
        Error::new(StatusCode::UNAUTHORIZED, text)
    })?;
    let (name, password) = http::login_of_key(&key);
    Ok((Some(name.to_owned()), Some(Bytes::copy_from_slice(password.as_bytes()))))
}

/// The token of `Bearer`, or the `NAME:PASSWORD` of `Basic`.
fn key_in_authorization(value: &[u8]) -> Option<Vec<u8>> {
    let (scheme, key) = str::from_utf8(value).ok()?.split_once(' ')?;
    match scheme.to_ascii_lowercase().as_str() {
        "basic" => BASE64_STANDARD.decode(key.trim()).ok().filter(|key| key.contains(&b':')),
        "bearer" => Some(key.trim().into()),
        _ => None,
    }
}

/// Opens an MQTT connection to the broker.
pub(in crate::net) type Connector = Arc<dyn Fn(ClientInfo) -> Connecting + Send + Sync>;

pub(in crate::net) type Connecting = Pin<Box<dyn Future<Output = Result<Stream, String>> + Send>>;

/// The client of a connection with HTTP, and its way to the broker.
pub(super) struct Caller {
    pub(super) info: ClientInfo,
    pub(super) connector: Connector,
}

impl Caller {
    pub(super) async fn connect(&self) -> Result<Stream, String> {
        (self.connector)(self.info.clone()).await
    }
}

#[cfg(test)]
mod tests {
    use axum::http::header;

    use super::*;

    #[test]
    fn the_key_of_a_user_can_be_sent_in_two_ways() {
        let login = |value: &str| {
            let headers = HeaderMap::from_iter([(header::AUTHORIZATION, value.parse().ok()?)]);
            let (name, password) = login(&headers, None).ok()?;
            Some((name?, String::from_utf8(password?.to_vec()).ok()?))
        };
        let expected = Some(("web".to_owned(), "a:b".to_owned()));
        assert_eq!(login("Basic d2ViOmE6Yg=="), expected);
        assert_eq!(login("bearer web:a:b"), expected);
        assert_eq!(login("Bearer key"), Some(("key".to_owned(), String::new())));
        let long = format!("Bearer {}:a", "a".repeat(70_000));
        for wrong in
            [&*long, "Basic AGE6YQ==", "Basic web:a", "Basic d2Vi", "Digest web:a", "web:a"]
        {
            assert_eq!(login(wrong), None, "{wrong}");
        }
    }
}
