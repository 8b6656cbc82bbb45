//! Serves the connections of a listener with `protocol http_api`, and limits their number, size and
//! time, so that HTTP clients cannot starve the broker. The handlers are in `routes.rs`. They reach
//! the broker over MQTT, directly or through a cable.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::client::{Caller, Connector};
use super::error::Error;
use super::routes::{BrokerFacts, health, routes};
use crate::broker::{Settings, Transport};
use crate::net::transport::pipe::ClientInfo;

/// The largest body of a request, in bytes.
const MAX_BODY_BYTES: usize = 2_000_000;
/// The largest head of a request, in bytes.
const MAX_HEAD_BYTES: usize = 64 * 1024;
/// How long a client may take to send the head of a request, and how long a connection may be idle.
const HEAD_LIMIT: Duration = Duration::from_secs(10);
/// How long a request may take in all.
const REQUEST_LIMIT: Duration = Duration::from_secs(30);
/// After this time, a connection ends with the next answer. A client that does not read it is cut
/// off after [`REQUEST_LIMIT`].
const CONNECTION_LIMIT: Duration = Duration::from_mins(1);
/// How many connections are served in full at a time, so that files and memory are left for MQTT.
/// Further ones are overflow connections: they can only ask whether the broker works.
const MAX_CONNECTIONS: usize = 250;
/// How many overflow connections are served at a time. More of them wait.
const MAX_OVERFLOW_CONNECTIONS: usize = 50;
/// How long an overflow connection may last.
const OVERFLOW_LIMIT: Duration = Duration::from_secs(4);

/// Learns of each answer: the client's address, the method and the path, and the status. It must
/// not block.
pub type AnswerHandler = Arc<dyn Fn(Option<SocketAddr>, String, u16) + Send + Sync>;

/// The HTTP interface of one broker.
pub(in crate::net) struct Api {
    router: Router,
    permits: Semaphore,
    /// The routes for the connections beyond [`MAX_CONNECTIONS`].
    overflow_router: Router,
    overflow_permits: Semaphore,
    /// Whether the log has said that there are too many connections.
    is_full: AtomicBool,
    /// Has a thread of its own, so that no flood of requests delays MQTT clients.
    runtime: Option<Runtime>,
    pub(in crate::net) on_answer: OnceLock<AnswerHandler>,
}

impl Api {
    /// The interface of a broker with these listeners and settings. `text_indexes` says which
    /// listeners have `protocol text`.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub(in crate::net) fn new(
        listeners: &[(u16, &Transport)],
        text_indexes: &BTreeSet<usize>,
        settings: &Settings,
        is_disabled: bool,
    ) -> io::Result<Self> {
        let router = full_router(BrokerFacts::of(listeners, text_indexes, settings, is_disabled));
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("http")
            .enable_all()
            .build()?;
        Ok(Self {
            router,
            permits: Semaphore::new(MAX_CONNECTIONS),
            overflow_router: overflow_router(),
            overflow_permits: Semaphore::new(MAX_OVERFLOW_CONNECTIONS),
            is_full: AtomicBool::new(false),
            runtime: Some(runtime),
            on_answer: OnceLock::new(),
        })
    }

    /// Answers the requests of one connection.
    pub(in crate::net) async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        info: ClientInfo,
        connector: Connector,
    ) {
        let Some(runtime) = &self.runtime else { return };
        let permit = self.permits.try_acquire();
        let is_full = permit.is_err();
        if is_full && !self.is_full.swap(true, Ordering::Relaxed) {
            tracing::warn!("{MAX_CONNECTIONS} HTTP connections: others can only ask for /health");
        } else if !is_full {
            self.is_full.store(false, Ordering::Relaxed);
        }
        let _overflow_permit =
            if is_full { self.overflow_permits.acquire().await.ok() } else { None };
        let (router, limit) = if is_full {
            (&self.overflow_router, OVERFLOW_LIMIT)
        } else {
            (&self.router, CONNECTION_LIMIT + REQUEST_LIMIT)
        };
        let info = ClientInfo { is_request: true, ..info };
        let address = info.address;
        let mut router = router.clone().layer(Extension(Arc::new(Caller { info, connector })));
        if let Some(on_answer) = self.on_answer.get().cloned() {
            let report =
                move |request, next| report(request, next, address, Arc::clone(&on_answer));
            router = router.layer(from_fn(report));
        }
        let served = serve_connection(stream, router);
        let served = async move { timeout(limit, served).await.unwrap_or(Ok(())) };
        // The task ends with this function, also if its caller ends earlier.
        let mut task = JoinSet::new();
        task.spawn_on(served, runtime.handle());
        match task.join_next().await {
            Some(Ok(Err(error))) => tracing::debug!(%error, "a connection with HTTP has failed"),
            Some(Err(error)) => tracing::error!(%error, "an HTTP request hit a bug in Twinboard"),
            _ => {}
        }
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        // A runtime must not be dropped by a task of another one.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// All routes, with the limits on a request.
fn full_router(facts: BrokerFacts) -> Router {
    let (router, description) = routes().split_for_parts();
    // The text is made once: each request would take a millisecond for it.
    let description = Bytes::from(description.to_json().unwrap_or_default());
    let describe = axum::routing::get(async move || {
        ([(header::CONTENT_TYPE, "application/json")], description.clone())
    });
    router
        .route("/openapi.json", describe)
        .fallback(unknown_route)
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(from_fn(limit_time))
        .layer(Extension(Arc::new(facts)))
}

/// Answers health checks, and refuses all other requests.
fn overflow_router() -> Router {
    let health_route = axum::routing::get(health);
    let refuse = async || {
        let text = format!("there are {MAX_CONNECTIONS} connections already: try again later");
        let close = [(header::CONNECTION, "close")];
        (close, Error::new(StatusCode::SERVICE_UNAVAILABLE, text))
    };
    Router::new()
        .route("/health", health_route.clone())
        .route("/healthz", health_route)
        .fallback(refuse)
}

/// Speaks HTTP/1 on `stream`, and shuts the connection down gracefully after [`CONNECTION_LIMIT`].
async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: Router,
) -> hyper::Result<()> {
    let mut connection = std::pin::pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_LIMIT)
            .max_buf_size(MAX_HEAD_BYTES)
            .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router))
    );
    if let Ok(ended) = timeout(CONNECTION_LIMIT, connection.as_mut()).await {
        return ended;
    }
    connection.as_mut().graceful_shutdown();
    connection.await
}

async fn unknown_route(method: Method, uri: Uri) -> Error {
    if method == Method::GET {
        let text = format!("there is no {}: GET /openapi.json lists all routes", uri.path());
        Error::new(StatusCode::NOT_FOUND, text)
    } else {
        Error::new(StatusCode::METHOD_NOT_ALLOWED, "")
    }
}

async fn report(
    request: Request,
    next: Next,
    client: Option<SocketAddr>,
    on_answer: AnswerHandler,
) -> Response {
    // The query is left out, because it can have an API key.
    let line = format!("{} {}", request.method(), request.uri().path());
    let answer = next.run(request).await;
    on_answer(client, line, answer.status().as_u16());
    answer
}

/// Ends a request after [`REQUEST_LIMIT`]. Also gives each answer with status 405 its text.
async fn limit_time(request: Request, next: Next) -> Response {
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    match timeout(REQUEST_LIMIT, next.run(request)).await {
        Ok(answer) if answer.status() == StatusCode::METHOD_NOT_ALLOWED => {
            let allowed = answer.headers().get(header::ALLOW).cloned();
            let error = Error::new(answer.status(), format!("{method} is not possible at {path}"));
            (allowed.map(|allowed| [(header::ALLOW, allowed)]), error).into_response()
        }
        Ok(answer) => answer,
        Err(_) => {
            let text = "the request was not complete after 30 seconds";
            Error::new(StatusCode::REQUEST_TIMEOUT, text).into_response()
        }
    }
}
