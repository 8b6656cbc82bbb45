//! Does the handshakes of connections that are not plain MQTT over TCP: clients may use TLS,
//! WebSocket, HTTP or lines of text, and bridges may use TLS.
//!
//! Brokers and cables understand only plain MQTT. So a handshake returns a [`Pipe`] with plain
//! MQTT, and a [`Translation`], which the caller must run to move the data between that pipe and
//! the socket.
//!
//! Callers give each connection its own task, so a slow or hostile handshake delays no other
//! client.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_tungstenite::accept_hdr_async_with_config;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tokio_tungstenite::tungstenite::http::{HeaderValue, StatusCode, header};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

use super::http::client::Connector;
use super::http::server::{AnswerHandler, Api};
use super::join::run_blocking;
use super::text::hold::TextHold;
use super::text::{self, waiting};
use super::transport::pipe::{ClientInfo, Pipe};
use super::transport::tls;
use super::transport::tls_websocket::Translation;
use crate::broker::transport::{BridgeTls, ListenerTls, Protocol};
use crate::broker::{Settings, Transport};

/// How long the handshakes of TLS and WebSocket may take together.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// The names of MQTT in WebSocket, the standard one first. [MQTT-6.0.0-3]
const SUBPROTOCOLS: [&str; 2] = ["mqtt", "mqttv3.1"];

/// What a listener with TLS, WebSocket, HTTP or lines of text needs to accept clients.
pub struct Translator {
    protocol: Protocol,
    /// Whether clients send lines of text in place of MQTT.
    is_text: bool,
    /// Where these clients wait while the broker is a standby.
    hold: Option<Arc<TextHold>>,
    /// Answers the requests, if the protocol is HTTP.
    api: Option<Api>,
    tls: Option<Tls>,
}

struct Tls {
    settings: ListenerTls,
    /// Replaced when the files are read again.
    acceptor: Mutex<TlsAcceptor>,
}

impl Translator {
    /// Makes a translator for each listener of a broker, which is given with its port. A listener
    /// with plain MQTT over TCP gets `None`. Reads the TLS files that the settings name.
    ///
    /// `text_indexes` says which listeners have `protocol text`. Their clients wait in `hold` while the
    /// broker is a standby. A broker that `is_disabled` only passes requests on to its bridges.
    ///
    /// # Errors
    /// With the port, the file, what is wrong with it, and what to do.
    pub fn for_listeners(
        listeners: &[(u16, &Transport)],
        text_indexes: &BTreeSet<usize>,
        hold: Option<&Arc<TextHold>>,
        settings: &Settings,
        is_disabled: bool,
    ) -> Result<Vec<Option<Arc<Self>>>, String> {
        let mut translators = Vec::new();
        for (index, (port, transport)) in listeners.iter().enumerate() {
            let cannot_start =
                |reason: String| format!("the listener at port {port} cannot start: {reason}");
            let api = if transport.protocol == Protocol::Http {
                let api = Api::new(listeners, text_indexes, settings, is_disabled);
                Some(api.map_err(|error| cannot_start(error.to_string()))?)
            } else {
                None
            };
            let is_text = text_indexes.contains(&index);
            translators.push(Self::new(transport, is_text, hold, api).map_err(cannot_start)?);
        }
        Ok(translators)
    }

    /// The translator of a single listener that does not take lines of text.
    pub fn for_listener(
        port: u16,
        transport: &Transport,
        settings: &Settings,
    ) -> Result<Option<Arc<Self>>, String> {
        Ok(Self::for_listeners(&[(port, transport)], &BTreeSet::new(), None, settings, false)?
            .remove(0))
    }

    /// A translator for lines of text over plain TCP.
    pub fn for_text(hold: Option<Arc<TextHold>>) -> Arc<Self> {
        Arc::new(Self { protocol: Protocol::Mqtt, is_text: true, hold, api: None, tls: None })
    }

    fn new(
        transport: &Transport,
        is_text: bool,
        hold: Option<&Arc<TextHold>>,
        api: Option<Api>,
    ) -> Result<Option<Arc<Self>>, String> {
        if *transport == Transport::default() && !is_text {
            return Ok(None);
        }
        let tls = match &transport.tls {
            Some(settings) => {
                let acceptor = Mutex::new(acceptor(settings)?);
                Some(Tls { settings: settings.clone(), acceptor })
            }
            None => None,
        };
        let hold = if is_text { hold.cloned() } else { None };
        Ok(Some(Arc::new(Self { protocol: transport.protocol, is_text, hold, api, tls })))
    }

    /// Reads the TLS files again, for new connections. After an error, the old content is used.
    ///
    /// # Errors
    /// As [`Self::for_listeners`].
    pub fn reload(&self) -> Result<(), String> {
        if let Some(tls) = &self.tls {
            *tls.acceptor.lock() = acceptor(&tls.settings)?;
        }
        Ok(())
    }

    /// Why clients may refuse the certificate of this listener.
    pub fn warning(&self) -> Option<String> {
        tls::expiry_warning(&self.tls.as_ref()?.settings.certificate.chain)
    }

    /// Lets an HTTP listener report its answers from now on.
    pub fn report_answers(&self, handler: impl FnOnce() -> AnswerHandler) {
        if let Some(api) = &self.api {
            api.on_answer.get_or_init(handler);
        }
    }

    /// Whether the listener stays open while its broker is a standby.
    pub fn holds_clients(&self) -> bool {
        self.hold.is_some()
    }

    /// Does the handshakes with a client. Returns the pipe with its plain MQTT, and the translation
    /// that feeds the pipe. A text client of a standby waits here until the takeover.
    ///
    /// # Errors
    /// With the reason, if the client cannot be accepted.
    pub(super) async fn accept(&self, client: TcpStream) -> Result<(Pipe, Translation), String> {
        self.accept_within(HANDSHAKE_LIMIT, client).await
    }

    /// As [`Self::accept`], with another time limit.
    pub(super) async fn accept_within(
        &self,
        limit: Duration,
        client: TcpStream,
    ) -> Result<(Pipe, Translation), String> {
        // On the heap: otherwise each connection would have room for a handshake in its task.
        Box::pin(self.handshake(limit, client)).await
    }

    /// Whether clients send requests of HTTP. Then [`Self::answer`] serves them.
    pub(super) fn is_http(&self) -> bool {
        self.api.is_some()
    }

    /// Answers the requests of a client. Each has its own MQTT connection, from `connector`.
    ///
    /// # Errors
    /// With the reason, if the client cannot be accepted.
    pub(super) async fn answer(
        &self,
        client: TcpStream,
        connector: Connector,
    ) -> Result<(), String> {
        let Some(api) = &self.api else { return Ok(()) };
        let info = ClientInfo::of(&client);
        match &self.tls {
            None => api.serve(client, info, connector).await,
            Some(tls) => {
                let accepted = timeout(HANDSHAKE_LIMIT, Box::pin(tls.accept(client, info))).await;
                let (stream, info) =
                    accepted.map_err(|_| "the TLS handshake was not finished".to_owned())??;
                api.serve(stream, info, connector).await;
            }
        }
        Ok(())
    }

    async fn handshake(
        &self,
        limit: Duration,
        client: TcpStream,
    ) -> Result<(Pipe, Translation), String> {
        let info = ClientInfo::of(&client);
        let deadline = Deadline::after(limit);
        let Some(tls) = &self.tls else { return self.translate(client, info, deadline).await };
        let (stream, info) = deadline.limit(tls.accept(client, info)).await?;
        Box::pin(self.translate(stream, info, deadline)).await
    }

    /// Translates what the client sends over TCP, or inside TLS.
    async fn translate<S>(
        &self,
        mut stream: S,
        info: ClientInfo,
        deadline: Deadline,
    ) -> Result<(Pipe, Translation), String>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        if let Some(hold) = &self.hold {
            let held = waiting::wait(&mut stream, hold).await.map_err(|why| why.to_string())?;
            return Ok(text::adapt(stream, info, Some(held)));
        }
        if self.is_text {
            return Ok(text::adapt(stream, info, None));
        }
        if self.protocol == Protocol::WebSockets {
            return deadline.limit(accept_websocket(stream, info)).await;
        }
        let (outer, inner) = Pipe::pair_for(info);
        Ok((inner, Translation::of_bytes(stream, outer)))
    }
}

/// The time by which all handshakes of a connection must be finished.
#[derive(Clone, Copy)]
struct Deadline {
    at: Instant,
    limit: Duration,
}

impl Deadline {
    fn after(limit: Duration) -> Self {
        Self { at: Instant::now() + limit, limit }
    }

    async fn limit<T>(
        self,
        handshake: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let too_slow = |_| format!("the handshake was not finished in {:?}", self.limit);
        timeout_at(self.at, handshake).await.map_err(too_slow)?
    }
}

impl Tls {
    /// Does the TLS handshake. Adds the user that the client's certificate names to `info`, if the
    /// listener takes user names from certificates.
    async fn accept(
        &self,
        client: TcpStream,
        mut info: ClientInfo,
    ) -> Result<(TlsStream<TcpStream>, ClientInfo), String> {
        let acceptor = self.acceptor.lock().clone();
        let stream = acceptor
            .accept(client)
            .await
            .map_err(|error| tls::explain(&error, tls::Side::Listener))?;
        if let Some(part) = self.settings.clients.as_ref().and_then(|clients| clients.user) {
            let (_, session) = stream.get_ref();
            let certificates = session.peer_certificates();
            let name = certificates.and_then(|chain| tls::user_name(chain.first()?, part));
            info.user =
                Some(name.ok_or("the certificate names no user, and the listener needs one")?);
        }
        Ok((stream, info))
    }
}

fn acceptor(settings: &ListenerTls) -> Result<TlsAcceptor, String> {
    Ok(TlsAcceptor::from(Arc::new(tls::server_config(settings)?)))
}

async fn accept_websocket<S>(stream: S, info: ClientInfo) -> Result<(Pipe, Translation), String>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // Small buffers: there can be many clients, and MQTT packets are small.
    let config = WebSocketConfig::default().read_buffer_size(4 * 1024).write_buffer_size(0);
    let accepted = accept_hdr_async_with_config(stream, choose_subprotocol, Some(config)).await;
    let socket = accepted.map_err(|error| match error {
        Error::Http(_) => "the client did not ask for the WebSocket subprotocol mqtt".to_owned(),
        error => format!("no WebSocket connection: {error}"),
    })?;
    let (outer, inner) = Pipe::pair_for(info);
    Ok((inner, Translation::of_messages(socket, outer)))
}

fn choose_subprotocol(
    request: &Request,
    mut response: Response,
) -> Result<Response, ErrorResponse> {
    let offered = request.headers().get_all(header::SEC_WEBSOCKET_PROTOCOL);
    let offered: Vec<_> = offered.iter().filter_map(|value| value.to_str().ok()).collect();
    let is_offered = |name: &&str| {
        offered.iter().flat_map(|names| names.split(',')).any(|offered| offered.trim() == *name)
    };
    let Some(name) = SUBPROTOCOLS.into_iter().find(is_offered) else {
        let text = "this is an MQTT broker: the client must ask for the subprotocol mqtt\n";
        let mut refusal = ErrorResponse::new(Some(text.to_owned()));
        *refusal.status_mut() = StatusCode::BAD_REQUEST;
        return Err(refusal);
    };
    response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(name));
    Ok(response)
}

/// Starts TLS on a connection to `host`. Returns the pipe for plain MQTT, and the translation that
/// feeds it. The files are read each time, so a new certificate needs no restart.
///
/// # Errors
/// With the reason.
pub(super) async fn dial_tls(
    stream: TcpStream,
    host: &str,
    settings: Arc<BridgeTls>,
    side: tls::Side,
) -> Result<(Pipe, Translation), String> {
    let config = run_blocking(move || tls::client_config(&settings)).await?;
    let name = ServerName::try_from(host.to_owned())
        .map_err(|_| format!("{host} is not a valid name for a certificate"))?;
    let connecting = TlsConnector::from(Arc::new(config)).connect(name, stream);
    let connected = timeout(HANDSHAKE_LIMIT, connecting).await;
    let stream = connected
        .map_err(|_| format!("{host} does not answer the TLS handshake"))?
        .map_err(|error| tls::explain(&error, side))?;
    let (outer, inner) = Pipe::pair();
    Ok((inner, Translation::of_bytes(stream, outer)))
}
