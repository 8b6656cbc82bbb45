//! Serves the HTTP pages of a load balancer, for monitoring: `/health` says whether any of its
//! brokers is healthy, `/status` gives the last health check of each broker as JSON, and `/metrics`
//! is for Prometheus.

use std::fmt::Write as _;
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use serde_json::{Map, Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::net::balancer::BalancerState;

use crate::balancer::{Check, Health};
use crate::net::transport::port_guard::PortGuard;

/// Answers requests on an open listener, in the current tokio runtime. (axum is a part of rumqttd,
/// too, so it makes the program no larger.)
pub(in crate::net) fn serve(
    listener: TcpListener,
    state: Arc<BalancerState>,
) -> io::Result<impl Future<Output = ()>> {
    let router = Router::new()
        .route("/health", get(health))
        .route("/status", get(status))
        .route("/metrics", get(metrics))
        .with_state(state);
    let (guard, listener) = PortGuard::with_tokio_listener(listener)?;
    Ok(async move {
        let _guard = guard;
        if let Err(error) = axum::serve(listener, router).await {
            tracing::warn!(%error, "HTTP requests are not answered any more");
        }
    })
}

/// Whether a client would find a broker.
async fn health(State(state): State<Arc<BalancerState>>) -> (StatusCode, &'static str) {
    if state.selection.lock().health().iter().any(Health::is_well) {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "no broker is healthy\n")
    }
}

async fn status(State(state): State<Arc<BalancerState>>) -> impl IntoResponse {
    let selection = state.selection.lock().clone();
    let health = selection.health();
    let brokers: Map<String, Value> = state
        .brokers
        .iter()
        .zip(health)
        .map(|(broker, health)| (broker.options.name.clone(), broker_status(health)))
        .collect();
    let now_nanos = OffsetDateTime::now_utc().unix_timestamp_nanos().unsigned_abs();
    axum::Json(json!({
        "timestamp": date(Duration::from_nanos_u128(now_nanos)),
        "primary_broker": selection.first().map(|broker| &state.brokers[broker].options.name),
        "brokers": brokers,
        "overall_healthy": health.iter().any(Health::is_well),
    }))
}

/// The entry of one broker in `/status`.
fn broker_status(health: &Health) -> Value {
    let last_check = health.last.as_ref().and_then(|(at, _)| date(*at));
    let (response_time, error) = match &health.last {
        Some((_, Check::Passed { took })) => (Some(took.as_secs_f64()), None),
        Some((_, Check::NoAnswer(reason) | Check::Unreachable(reason))) => (None, Some(reason)),
        None => (None, None),
    };
    json!({
        "healthy": health.is_well(),
        "last_check": last_check,
        "response_time": response_time,
        "error": error,
    })
}

/// The health, the clients and the check time of each broker, in the text format of Prometheus.
async fn metrics(State(state): State<Arc<BalancerState>>) -> impl IntoResponse {
    let mut text = String::new();
    let selection = state.selection.lock().clone();
    let mut add_gauge = |name: &str, help: &str, value: &dyn Fn(usize) -> Option<String>| {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
        for (index, broker) in state.brokers.iter().enumerate() {
            if let Some(value) = value(index) {
                let _ = writeln!(text, "{name}{{broker=\"{}\"}} {value}", broker.options.name);
            }
        }
    };
    let health = selection.health();
    add_gauge(
        "twinboard_balancer_broker_healthy",
        "Whether the broker gets new clients.",
        &|index| Some(u8::from(health[index].is_well()).to_string()),
    );
    add_gauge(
        "twinboard_balancer_clients",
        "Clients that are connected with the broker.",
        &|index| Some(state.brokers[index].clients.load(Ordering::Relaxed).to_string()),
    );
    add_gauge("twinboard_balancer_check_seconds", "How long the last check took.", &|index| {
        match &health[index].last {
            Some((_, Check::Passed { took })) => Some(took.as_secs_f64().to_string()),
            _ => None,
        }
    });
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text)
}

/// A time since 1970 as text: `2026-12-17T09:30:00.5Z`.
fn date(time: Duration) -> Option<String> {
    let nanos = i128::try_from(time.as_nanos()).ok()?;
    OffsetDateTime::from_unix_timestamp_nanos(nanos).ok()?.format(&Rfc3339).ok()
}
