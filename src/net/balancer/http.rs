//! What a balancer says over HTTP: `/health`, `/status` and `/metrics`.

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
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    Ok(async move {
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
    let brokers = state.brokers.iter().zip(health).map(|(broker, health)| {
        let (last_check, response_time, error) = match &health.last {
            Some((at, Check::Passed { took })) => (Some(*at), Some(took.as_secs_f64()), None),
            Some((at, Check::NoAnswer(why) | Check::Unreachable(why))) => {
                (Some(*at), None, Some(why.clone()))
            }
            None => (None, None, None),
        };
        let last_check = last_check.map(date);
        let entry = json!({
            "healthy": health.is_well(),
            "last_check": last_check,
            "response_time": response_time,
            "error": error,
        });
        (broker.own.name.clone(), entry)
    });
    let brokers: Map<String, Value> = brokers.collect();
    axum::Json(json!({
        "timestamp": date(Duration::from_nanos_u128(
            OffsetDateTime::now_utc().unix_timestamp_nanos().unsigned_abs(),
        )),
        "primary_broker": selection.first().map(|broker| &state.brokers[broker].own.name),
        "brokers": brokers,
        "overall_healthy": health.iter().any(Health::is_well),
    }))
}

/// In the text format of Prometheus.
async fn metrics(State(state): State<Arc<BalancerState>>) -> impl IntoResponse {
    let mut text = String::new();
    let selection = state.selection.lock().clone();
    let mut add = |name: &str, help: &str, value: &dyn Fn(usize) -> Option<String>| {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
        for (index, broker) in state.brokers.iter().enumerate() {
            if let Some(value) = value(index) {
                let _ = writeln!(text, "{name}{{broker=\"{}\"}} {value}", broker.own.name);
            }
        }
    };
    let health = selection.health();
    add("twinboard_balancer_broker_healthy", "Whether the broker gets new clients.", &|index| {
        Some(u8::from(health[index].is_well()).to_string())
    });
    add("twinboard_balancer_clients", "Clients that are connected with the broker.", &|index| {
        Some(state.brokers[index].clients.load(Ordering::Relaxed).to_string())
    });
    add(
        "twinboard_balancer_check_seconds",
        "How long the last check took.",
        &|index| match &health[index].last {
            Some((_, Check::Passed { took })) => Some(took.as_secs_f64().to_string()),
            _ => None,
        },
    );
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text)
}

/// A time since 1970 as text: `2026-12-17T09:30:00.5Z`.
fn date(time: Duration) -> Option<String> {
    let nanos = i128::try_from(time.as_nanos()).ok()?;
    OffsetDateTime::from_unix_timestamp_nanos(nanos).ok()?.format(&Rfc3339).ok()
}
