//! The HTTP server of a broker, for a listener with `protocol http_api`: its connections and their limits.
//!
//! ```text
//! HTTP request ---> RequestClient ---CONNECT, PUBLISH---> cable or broker
//! ```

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
use super::routes::{Facts, health, routes};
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
/// After this time, a connection ends with the next answer. A client that does not read it is cut off after
/// [`REQUEST_LIMIT`].
const CONNECTION_LIMIT: Duration = Duration::from_mins(1);
/// How many connections there are at the same time, so that files and memory are left for MQTT. Others only learn
/// whether the broker works.
const MAX_CONNECTIONS: usize = 250;
/// How many such others there are at the same time. More of them wait.
const MAX_OTHERS: usize = 50;
/// How long one of them may take.
const OTHERS_LIMIT: Duration = Duration::from_secs(4);

/// Learns of each answer: the client's address, the method and the path, and the status. It must not block.
pub(crate) type AnswerHandler = Arc<dyn Fn(Option<SocketAddr>, String, u16) + Send + Sync>;

/// The HTTP interface of one broker.
pub(in crate::net) struct Api {
    router: Router,
    permits: Semaphore,
    /// What others can ask while there are [`MAX_CONNECTIONS`].
    only_health: Router,
    other_permits: Semaphore,
    /// Whether the log has said that there are too many.
    is_full: AtomicBool,
    /// Has a thread of its own, so that no flood of requests delays MQTT clients.
    runtime: Option<Runtime>,
    pub(in crate::net) on_answer: OnceLock<AnswerHandler>,
}

impl Api {
    /// The interface of a broker with these listeners and settings. `text` has the indexes of those for text.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub(in crate::net) fn new(
        listeners: &[(u16, &Transport)],
        text: &BTreeSet<usize>,
        settings: &Settings,
    ) -> io::Result<Self> {
        let facts = Facts::of(listeners, text, settings);
        let (router, description) = routes().split_for_parts();
        // The text is made once: each request would take a millisecond for it.
        let description = Bytes::from(description.to_json().unwrap_or_default());
        let describe = axum::routing::get(async move || {
            ([(header::CONTENT_TYPE, "application/json")], description.clone())
        });
        let router = router
            .route("/openapi.json", describe)
            .fallback(unknown)
            .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
            .layer(from_fn(limit_time))
            .layer(Extension(Arc::new(facts)));
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("http")
            .enable_all()
            .build()?;
        let health_routes = axum::routing::get(health);
        let only_health = Router::new()
            .route("/health", health_routes.clone())
            .route("/healthz", health_routes)
            .fallback(async || {
                let text =
                    format!("there are {MAX_CONNECTIONS} connections already: try again later");
                let close = [(header::CONNECTION, "close")];
                (close, Error::new(StatusCode::SERVICE_UNAVAILABLE, text))
            });
        Ok(Self {
            router,
            permits: Semaphore::new(MAX_CONNECTIONS),
            only_health,
            other_permits: Semaphore::new(MAX_OTHERS),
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
        let (Some(runtime), permit) = (&self.runtime, self.permits.try_acquire()) else { return };
        let is_full = permit.is_err();
        if is_full && !self.is_full.swap(true, Ordering::Relaxed) {
            tracing::warn!("{MAX_CONNECTIONS} HTTP connections: others can only ask for /health");
        } else if !is_full {
            self.is_full.store(false, Ordering::Relaxed);
        }
        let _other_permit = if is_full { self.other_permits.acquire().await.ok() } else { None };
        let (router, limit) = if is_full {
            (&self.only_health, OTHERS_LIMIT)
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
        let service = TowerToHyperService::new(router);
        let served = async move {
            let mut served = std::pin::pin!(
                http1::Builder::new()
                    .timer(TokioTimer::new())
                    .header_read_timeout(HEAD_LIMIT)
                    .max_buf_size(MAX_HEAD_BYTES)
                    .serve_connection(TokioIo::new(stream), service)
            );
            if let Ok(ended) = timeout(CONNECTION_LIMIT, served.as_mut()).await {
                return ended;
            }
            served.as_mut().graceful_shutdown();
            served.await
        };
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

async fn unknown(method: Method, uri: Uri) -> Error {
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
    // The query can have an API key.
    let line = format!("{} {}", request.method(), request.uri().path());
    let answer = next.run(request).await;
    on_answer(client, line, answer.status().as_u16());
    answer
}

async fn limit_time(request: Request, next: Next) -> Response {
    let (method, path) = (request.method().clone(), request.uri().path().to_owned());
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
