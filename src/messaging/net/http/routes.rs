//! Answers the requests to a broker's HTTP interface: publishing, status, health and metrics.
//!
//! A handler asks the broker as an MQTT client ([`RequestClient`]), and takes the statistics from
//! `$SYS`. utoipa copies the doc comments of handlers and schemas into the OpenAPI description.
//!
//! The paths below `/api/v1` are those of mosquitto 2.1. `GET /openapi.json` describes all.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::JsonRejection;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::IntoResponse;
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::timeout;
use utoipa::openapi::security::{ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{ComponentsBuilder, InfoBuilder, OpenApiBuilder, SecurityRequirement};
use utoipa::{ToSchema, openapi};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::client::{Caller, RequestClient};
use super::error::{Error, ErrorBody};
use crate::balancer::CHECK_CLIENT;
use crate::broker::transport::Protocol;
use crate::broker::{Settings, Transport, http};
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{BridgeRules, ClientId, Direction, Message, Packet, Properties, QoS, Topic};
use crate::net::transport::query::QueryClient;

/// What the answers say of the broker's settings.
#[derive(Clone)]
pub(super) struct BrokerFacts {
    listeners: Vec<ListenerFacts>,
    bridges: Vec<BridgeFacts>,
    /// The setting `message_size_limit`.
    max_payload_bytes: usize,
    /// Whether its variables switch the broker off, so that no client can subscribe.
    is_disabled: bool,
}

#[derive(Clone)]
struct BridgeFacts {
    name: String,
    /// Where the bridge publishes whether it is connected, as `1` or `0`.
    state_topic: String,
    rules: BridgeRules,
}

/// A listener, as mosquitto describes it.
#[derive(Clone, Serialize, ToSchema)]
struct ListenerFacts {
    port: u16,
    /// `mqtt`, `websockets`, `httpapi` or `text`.
    protocol: &'static str,
    tls: bool,
    /// Whether clients need a certificate.
    mtls: bool,
    allow_anonymous: bool,
}

#[derive(Serialize, ToSchema)]
struct Listeners {
    listeners: Vec<ListenerFacts>,
}

/// A message to publish.
#[derive(Deserialize, ToSchema)]
struct Publication {
    #[schema(example = "sensors/card1")]
    topic: String,
    /// Text is published as it is, other JSON as JSON. Without it, or with null, the payload is empty.
    #[schema(value_type = Option<serde_json::Value>)]
    payload: Option<Box<RawValue>>,
    /// 0, 1 or 2.
    #[schema(maximum = 2, default = 1)]
    qos: Option<u8>,
    /// Whether the broker keeps the message for later subscribers. `retained` is another name for it.
    #[serde(alias = "retained")]
    #[schema(default = false)]
    retain: Option<bool>,
    /// The name of a bridge: then the message is only for the broker at its other end. With `internal`, it is
    /// only for this broker. If it is missing or empty, it is for this broker and the rules of its bridges.
    broker: Option<String>,
    #[serde(flatten)]
    #[schema(ignore)]
    other_keys: BTreeMap<String, serde_json::Value>,
}

impl Publication {
    /// Applications add keys of their own, which are skipped. But a key that may stand for a known
    /// one must not be: the message would silently lack its payload or an option.
    fn doubtful_key(&self) -> Option<&String> {
        let is_doubtful = |key: &&String| {
            let key = key.to_lowercase();
            let is_similar = |known: &&str| strsim::osa_distance(&key, known) <= 1;
            self.payload.is_none()
                || key == "qos"
                || ["payload", "retain", "retained", "broker"].iter().any(is_similar)
        };
        self.other_keys.keys().find(is_doubtful)
    }
}

#[derive(Serialize, ToSchema)]
#[schema(as = Published)]
struct PublishAnswer {
    published: bool,
    /// Always `success`.
    status: &'static str,
    /// The same in words.
    message: &'static str,
}

/// What the broker publishes about itself. A value is missing if `sys_interval` is 0, or if the
/// user may not read it.
#[derive(Serialize, ToSchema)]
struct BrokerStatus {
    /// False with `MQTT_BROKER_ENABLED=false`.
    running: bool,
    version: Option<String>,
    uptime_s: Option<u64>,
    connected_clients: Option<u64>,
    retained_messages: Option<u64>,
    received_messages: Option<u64>,
    sent_messages: Option<u64>,
    /// Messages that wait for clients.
    queued_messages: Option<u64>,
    /// Whether another machine can take over; missing if the broker has no standby.
    has_standby: Option<bool>,
    /// How many nodes of its cluster do not answer; missing without a cluster.
    missing_nodes: Option<u64>,
}

#[derive(Serialize, ToSchema)]
struct BridgeStatus {
    name: String,
    /// Missing if the bridge has `notifications false`, or if the user may not read its state.
    connected: Option<bool>,
    /// Messages that wait for the remote broker.
    queued_messages: Option<u64>,
}

#[derive(Serialize, ToSchema)]
struct Status {
    broker: BrokerStatus,
    bridges: Vec<BridgeStatus>,
}

/// The payloads below `$SYS`, by topic.
type Statistics = BTreeMap<String, String>;

/// How long the check of a broker's health may take.
const HEALTH_LIMIT: Duration = Duration::from_secs(3);

/// The part of the OpenAPI description that no route gives: the title, and the ways to log in.
fn api_description() -> openapi::OpenApi {
    let scheme = |scheme, text: &str| {
        let scheme = HttpBuilder::new().scheme(scheme).description(Some(text));
        SecurityScheme::Http(scheme.build())
    };
    let schemes = ComponentsBuilder::new()
        .security_scheme("user", scheme(HttpAuthScheme::Basic, "A user of `password_file`."))
        .security_scheme("key", scheme(HttpAuthScheme::Bearer, "An API key, or `NAME:PASSWORD`."))
        .security_scheme(
            "key_in_header",
            SecurityScheme::ApiKey(ApiKey::Header(ApiKeyValue::new("X-API-Key"))),
        )
        .security_scheme(
            "key_in_query",
            SecurityScheme::ApiKey(ApiKey::Query(ApiKeyValue::new("api_key"))),
        );
    let info = InfoBuilder::new()
        .title("Twinboard broker")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some("Each request has the rights of an MQTT client with the same user."));
    let none: [String; 0] = [];
    let description = OpenApiBuilder::new()
        .info(info.build())
        .components(Some(schemes.build()))
        .security(Some([
            SecurityRequirement::default(),
            SecurityRequirement::new("user", none.clone()),
            SecurityRequirement::new("key", none.clone()),
            SecurityRequirement::new("key_in_header", none.clone()),
            SecurityRequirement::new("key_in_query", none),
        ]));
    openapi::OpenApi::from(description)
}

pub(super) fn routes() -> OpenApiRouter {
    OpenApiRouter::<()>::with_openapi(api_description())
        .routes(routes!(publish))
        .routes(routes!(broker_status))
        .routes(routes!(status))
        .routes(routes!(healthz))
        .routes(routes!(health))
        .routes(routes!(metrics))
        .routes(routes!(version))
        .routes(routes!(listeners))
        .routes(routes!(systree))
}

/// Publish a message
///
/// The answer comes when the broker has the message. With QoS 1 or 2, each bridge that forwards it has then saved it on
/// disk, or delivered it.
#[utoipa::path(post, path = "/publish", request_body = Publication, responses(
    (status = 200, description = "The broker has the message.", body = PublishAnswer),
    (status = 400, description = "The request is not correct.", body = ErrorBody),
    (status = 401, description = "The broker does not accept the user.", body = ErrorBody),
    (status = 403, description = "The user may not publish to this topic.", body = ErrorBody),
    (status = 404, description = "There is no bridge of this name.", body = ErrorBody),
    (status = 413, description = "The message is too large.", body = ErrorBody),
    (status = 415, description = "The body is not marked as JSON.", body = ErrorBody),
    (status = 422, description = "A key is missing or wrong.", body = ErrorBody),
    (status = 503, description = "The broker does not accept the message.", body = ErrorBody),
    (status = 504, description = "No answer for 10 seconds: it may still arrive.", body = ErrorBody),
))]
async fn publish(
    client: RequestClient,
    Extension(facts): Extension<Arc<BrokerFacts>>,
    body: Result<Json<Publication>, JsonRejection>,
) -> Result<Json<PublishAnswer>, Error> {
    let Json(publication) = body?;
    client.publish(&facts.message(publication)?).await?;
    Ok(Json(PublishAnswer {
        published: true,
        status: "success",
        message: "the message is published",
    }))
}

/// The state of the broker
#[utoipa::path(get, path = "/broker/status", responses(
    (status = 200, description = "The broker works.", body = BrokerStatus),
    (status = 401, description = "The broker does not accept the user.", body = ErrorBody),
    (status = 503, description = "The broker does not work.", body = ErrorBody),
))]
async fn broker_status(
    client: RequestClient,
    Extension(facts): Extension<Arc<BrokerFacts>>,
) -> Result<Json<BrokerStatus>, Error> {
    Ok(Json(BrokerStatus::of(&facts, &client.statistics().await?)))
}

/// The state of the broker and its bridges
#[utoipa::path(get, path = "/status", responses(
    (status = 200, description = "The broker works.", body = Status),
    (status = 401, description = "The broker does not accept the user.", body = ErrorBody),
    (status = 503, description = "The broker does not work.", body = ErrorBody),
))]
async fn status(
    client: RequestClient,
    Extension(facts): Extension<Arc<BrokerFacts>>,
) -> Result<Json<Status>, Error> {
    let statistics = client.statistics().await?;
    Ok(Json(Status {
        broker: BrokerStatus::of(&facts, &statistics),
        bridges: facts.bridge_statuses(&statistics),
    }))
}

/// Whether the broker works
///
/// Needs no user. Other brokers do not change the status, so that the loss of one machine never restarts others. After `ok`,
/// there is a line if the standby or a node is missing, or if messages wait.
#[utoipa::path(get, path = "/healthz", responses(
    (status = 200, description = "The broker works.", body = str),
    (status = 503, description = "The broker does not work.", body = str),
))]
async fn healthz(Extension(caller): Extension<Arc<Caller>>) -> (StatusCode, String) {
    let check = async {
        let connect = Connect {
            client_id: ClientId::new(&format!("{CHECK_CLIENT}http")),
            properties: Properties::of(&[http::PROPERTY]),
            ..Connect::unknown(ProtocolLevel::V5)
        };
        let mut client = QueryClient::new(caller.connect().await.ok()?, connect).await.ok()?;
        // A refusal is an answer, too.
        let Packet::ConnAck(answer) = client.receive().await.ok()? else { return None };
        Some(answer.properties.user_property(http::HEALTH).unwrap_or_default().to_owned())
    };
    match timeout(HEALTH_LIMIT, check).await {
        Ok(Some(notes)) => (StatusCode::OK, format!("ok\n{notes}")),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "the broker does not answer\n".to_owned()),
    }
}

/// The same as `/healthz`
#[utoipa::path(get, path = "/health", responses(
    (status = 200, description = "The broker works.", body = str),
    (status = 503, description = "The broker does not work.", body = str),
))]
pub(super) async fn health(caller: Extension<Arc<Caller>>) -> (StatusCode, String) {
    healthz(caller).await
}

/// Statistics for Prometheus
#[utoipa::path(get, path = "/metrics", responses(
    (status = 200, description = "The values of `$SYS/broker`.", body = str),
    (status = 401, description = "The broker does not accept the user.", body = ErrorBody),
))]
async fn metrics(
    client: RequestClient,
    Extension(facts): Extension<Arc<BrokerFacts>>,
) -> Result<impl IntoResponse, Error> {
    let statistics = client.statistics().await?;
    let mut text = String::new();
    write_broker_metrics(&mut text, &statistics);
    let bridges = facts.bridge_statuses(&statistics);
    write_bridge_gauge(&mut text, "twinboard_bridge_connected", &bridges, |bridge| {
        bridge.connected.map(u64::from)
    });
    write_bridge_gauge(&mut text, "twinboard_bridge_queued", &bridges, |bridge| {
        bridge.queued_messages
    });
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text))
}

/// Appends a metric for each number below `$SYS/broker`, except those of bridges.
fn write_broker_metrics(text: &mut String, statistics: &Statistics) {
    for (topic, value) in statistics {
        if let Some(name) = topic.strip_prefix("$SYS/broker/")
            && !name.starts_with("connection/")
            && let Some(value) = number::<f64>(value)
        {
            let kind = if COUNTERS.contains(&name) { "counter" } else { "gauge" };
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            // Writing to a string cannot fail.
            let _ = writeln!(text, "# TYPE twinboard_broker_{name} {kind}");
            let _ = writeln!(text, "twinboard_broker_{name} {value}");
        }
    }
}

/// Appends a gauge with a line for each bridge whose value is known, if there is such a bridge.
fn write_bridge_gauge(
    text: &mut String,
    metric: &str,
    bridges: &[BridgeStatus],
    value_of: impl Fn(&BridgeStatus) -> Option<u64>,
) {
    if bridges.iter().any(|bridge| value_of(bridge).is_some()) {
        let _ = writeln!(text, "# TYPE {metric} gauge");
    }
    for bridge in bridges {
        if let Some(value) = value_of(bridge) {
            let name = bridge.name.replace('\\', "\\\\").replace('"', "\\\"");
            let _ = writeln!(text, "{metric}{{bridge=\"{name}\"}} {value}");
        }
    }
}

/// The values of `$SYS/broker` that only grow.
const COUNTERS: [&str; 11] = [
    "uptime",
    "clients/expired",
    "messages/received",
    "messages/sent",
    "publish/messages/received",
    "publish/messages/sent",
    "publish/messages/dropped",
    "publish/bytes/received",
    "publish/bytes/sent",
    "bytes/received",
    "bytes/sent",
];

/// The version of the broker
#[utoipa::path(get, path = "/api/v1/version", responses(
    (status = 200, description = "The version.", body = str),
))]
async fn version(_: RequestClient) -> impl IntoResponse {
    ([ANY_ORIGIN], env!("CARGO_PKG_VERSION"))
}

/// The listeners of the broker
#[utoipa::path(get, path = "/api/v1/listeners", responses(
    (status = 200, description = "The listeners.", body = Listeners),
))]
async fn listeners(
    _: RequestClient,
    Extension(facts): Extension<Arc<BrokerFacts>>,
) -> impl IntoResponse {
    ([ANY_ORIGIN], Json(Listeners { listeners: facts.listeners.clone() }))
}

/// The numbers of `$SYS/broker`, by topic
#[utoipa::path(get, path = "/api/v1/systree", responses(
    (status = 200, description = "The numbers.", body = BTreeMap<String, u64>),
))]
async fn systree(client: RequestClient) -> Result<impl IntoResponse, Error> {
    let statistics = client.statistics().await?;
    let numbers = statistics.iter().filter(|(topic, _)| !topic.contains("/connection/"));
    let numbers = numbers.filter_map(|(topic, value)| Some((topic.clone(), number(value)?)));
    Ok(([ANY_ORIGIN], Json(numbers.collect::<BTreeMap<String, u64>>())))
}

/// Pages of other sites may show what `/api/v1` says, as with mosquitto.
const ANY_ORIGIN: (HeaderName, &str) = (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*");

/// The number at the start of a value of `$SYS`, such as `12 seconds`.
fn number<T: FromStr>(text: &str) -> Option<T> {
    text.split(' ').next()?.parse().ok()
}

impl BrokerFacts {
    pub(super) fn of(
        listeners: &[(u16, &Transport)],
        text_indexes: &BTreeSet<usize>,
        settings: &Settings,
        is_disabled: bool,
    ) -> Self {
        let listeners = listeners.iter().enumerate().map(|(at, (port, transport))| ListenerFacts {
            port: *port,
            protocol: match transport.protocol {
                Protocol::Mqtt if text_indexes.contains(&at) => "text",
                Protocol::Mqtt => "mqtt",
                Protocol::WebSockets => "websockets",
                Protocol::Http => "httpapi",
            },
            tls: transport.tls.is_some(),
            mtls: transport.tls.as_ref().is_some_and(|tls| tls.clients.is_some()),
            allow_anonymous: settings.access.at(Some(*port)).allow_anonymous,
        });
        let bridges = settings.bridges.iter().map(|bridge| BridgeFacts {
            name: bridge.name.clone(),
            state_topic: bridge.notification_topic().to_string(),
            rules: bridge.rules.clone(),
        });
        Self {
            listeners: listeners.collect(),
            bridges: bridges.collect(),
            max_payload_bytes: match settings.limits.message_size_limit {
                0 => usize::MAX,
                limit => limit,
            },
            is_disabled,
        }
    }

    /// Refuses a message that can reach nobody: the broker is disabled, and no bridge takes it.
    fn refuse_if_unreachable(&self, message: &Message) -> Result<(), Error> {
        let topic = &message.topic;
        let takes_it = |bridge: &BridgeFacts| bridge.rules.forward(Direction::Out, topic).is_some();
        let has_bridge = http::is_for_bridge(topic) || self.bridges.iter().any(takes_it);
        if !self.is_disabled || (has_bridge && !http::is_internal(message)) {
            return Ok(());
        }
        let text = format!("the broker is not running, and no bridge forwards {topic}");
        Err(Error::new(StatusCode::SERVICE_UNAVAILABLE, text))
    }

    fn bridge_statuses(&self, statistics: &Statistics) -> Vec<BridgeStatus> {
        let statuses = self.bridges.iter().map(|BridgeFacts { name, state_topic, .. }| {
            let queued = statistics.get(&format!("$SYS/broker/connection/{name}/queued"));
            BridgeStatus {
                name: name.clone(),
                connected: statistics.get(state_topic).map(|state| state == "1"),
                queued_messages: queued.and_then(|queued| number(queued)),
            }
        });
        statuses.collect()
    }

    fn check_bridge_exists(&self, name: &str) -> Result<(), Error> {
        if self.bridges.iter().any(|bridge| bridge.name == name) {
            return Ok(());
        }
        let names: Vec<_> = self.bridges.iter().map(|bridge| bridge.name.as_str()).collect();
        let hint = if names.is_empty() {
            "this broker has none".to_owned()
        } else {
            format!("there are {}", names.join(", "))
        };
        Err(Error::new(StatusCode::NOT_FOUND, format!("there is no bridge named {name}: {hint}")))
    }

    /// Checks the body of `POST /publish`, and makes its MQTT message.
    fn message(&self, publication: Publication) -> Result<Message, Error> {
        if let Some(key) = publication.doubtful_key() {
            let text = format!(
                "unknown key `{key}`: the keys are `topic`, `payload`, `qos`, `retain` and `broker`"
            );
            return Err(Error::new(StatusCode::UNPROCESSABLE_ENTITY, text));
        }
        let Publication { topic, payload, qos, retain, broker, .. } = publication;
        let retain = retain.unwrap_or(false);
        let qos = QoS::from_level(qos.unwrap_or(1));
        let qos = qos.ok_or_else(|| Error::bad_request("`qos` must be 0, 1 or 2"))?;
        let parse = |topic: &str| Topic::parse(topic).map_err(Error::bad_request);
        let mut topic = parse(&topic)?;
        let mut properties = Properties::NONE;
        match broker.as_deref().unwrap_or_default() {
            "" => {}
            "internal" if http::is_for_bridge(&topic) => {
                return Err(Error::bad_request(
                    "the topic names a bridge, but `broker` is `internal`",
                ));
            }
            "internal" => properties = Properties::of(&[http::INTERNAL]),
            name => {
                self.check_bridge_exists(name)?;
                topic = parse(&http::bridge_topic(name, topic.as_str()))?;
            }
        }
        let payload = payload.map_or_else(String::new, |payload| {
            // A JSON string loses its quotes. Other JSON, such as `1.50`, stays as it was written.
            serde_json::from_str(payload.get()).unwrap_or_else(|_| payload.get().to_owned())
        });
        if payload.len() > self.max_payload_bytes {
            let text = format!("a payload has at most {} bytes here", self.max_payload_bytes);
            return Err(Error::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        }
        let message = Message { properties, ..Message::new(topic, payload, qos, retain) };
        self.refuse_if_unreachable(&message)?;
        Ok(message)
    }
}

impl BrokerStatus {
    fn of(facts: &BrokerFacts, statistics: &Statistics) -> Self {
        let text = |name: &str| statistics.get(&format!("$SYS/broker/{name}"));
        let count = |name: &str| number(text(name)?);
        Self {
            running: !facts.is_disabled,
            version: text("version").cloned(),
            uptime_s: count("uptime"),
            connected_clients: count("clients/connected"),
            retained_messages: count("retained messages/count"),
            received_messages: count("publish/messages/received"),
            sent_messages: count("publish/messages/sent"),
            queued_messages: count("clients/queued"),
            has_standby: count("standby").map(|has_standby| has_standby == 1),
            missing_nodes: count("cluster/missing"),
        }
    }
}
