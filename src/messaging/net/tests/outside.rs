//! Tests TLS and WebSocket at brokers, bridges, balancers and cables. Both protocols exist only on
//! the outside: a [`Translator`] turns them into plain MQTT.
//!
//! Each test makes its own certificates. The tests' clients use the TLS settings of a bridge.

use std::assert_matches;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::{SinkExt, StreamExt};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber,
};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::watch;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::Message;

use super::authority::Authority;
use super::client::{connect, soon};
use super::http::get;
use crate::broker::transport::{
    Authorities, BridgeTls, Certificate, ClientCertificates, ListenerTls, Protocol, TlsVersion,
    UserInCertificate,
};
use crate::broker::{Address, Event, Limits, Settings, Transport};
use crate::mqtt::packet::{Connect, ProtocolLevel};
use crate::mqtt::{Packet, codec};
use crate::net::bind;
use crate::net::cable::event::{CableEventKind, ConnectionCounter};
use crate::net::handshakes::dial_tls;
use crate::net::transport::pipe::Pipe;
use crate::net::transport::tls::Side;
use crate::net::transport::tls::{client_config, server_config, user_name};
use crate::net::transport::tls_websocket::Translation;
use crate::net::{
    BalancedBroker, Balancer, BalancerOptions, BrokerHandle, CableConnector, CableListener, Clock,
    Contact, Observer, SharedCable, StartOptions, Target, Translator,
};

const PING: [u8; 2] = [0xc0, 0x00];
const PONG: [u8; 2] = [0xd0, 0x00];
/// A CONNACK without an error.
const ACCEPTED: [u8; 4] = [0x20, 0x02, 0x00, 0x00];

fn mqtt_over_tls(tls: ListenerTls) -> Transport {
    Transport { protocol: Protocol::Mqtt, tls: Some(tls) }
}

fn translator(transport: &Transport) -> Option<Arc<Translator>> {
    try_translator(transport).expect("correct files")
}

/// Reads a listener's certificates and makes its translator. Plain MQTT needs none.
fn try_translator(transport: &Transport) -> Result<Option<Arc<Translator>>, String> {
    Translator::for_listener(1883, transport, &Settings::default())
}

fn any_port() -> std::net::TcpListener {
    bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a port")
}

/// A broker with a listener for each transport, and the reasons for which it refuses clients.
fn start(transports: &[Transport]) -> (BrokerHandle, UnboundedReceiver<String>) {
    let (refusals, received) = unbounded_channel();
    let listeners = transports.iter().map(|_| any_port()).collect();
    let options = StartOptions {
        translators: transports.iter().map(translator).collect(),
        on_event: Box::new(move |_, event, from| {
            if let (Event::Refused { reason, .. }, Some(_)) = (event, from) {
                refusals.send(reason).expect("the test runs");
            }
        }),
        ..StartOptions::in_memory("test", Settings::default(), listeners)
    };
    (BrokerHandle::start(options).expect("listeners that work"), received)
}

async fn tls_client(
    address: SocketAddr,
    settings: &BridgeTls,
) -> io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let stream = soon(TcpStream::connect(address)).await.expect("a listener");
    let connector = TlsConnector::from(Arc::new(client_config(settings).expect("correct files")));
    let name = ServerName::try_from("localhost").expect("a name");
    soon(connector.connect(name, stream)).await
}

fn connect_bytes() -> BytesMut {
    let mut bytes = BytesMut::new();
    let connect = Connect { clean_start: true, ..connect("client") };
    let packet = Packet::Connect(Box::new(connect));
    codec::write(&packet, ProtocolLevel::V311, &mut bytes);
    bytes
}

/// Connects and sends a PINGREQ on a stream for plain MQTT.
async fn ping(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    let mut answer = [0; 6];
    soon(stream.write_all(&[&connect_bytes()[..], &PING].concat())).await.expect("open");
    soon(stream.read_exact(&mut answer)).await.expect("open");
    assert_eq!(answer[..4], ACCEPTED);
    assert_eq!(answer[4..], PONG);
}

/// Connects and pings over a WebSocket, with messages that end in the middle of packets.
async fn ping_by_websocket(stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut request = "ws://localhost/mqtt".into_client_request().expect("a request");
    let protocols = "other, mqtt".parse().expect("a header");
    request.headers_mut().insert("Sec-WebSocket-Protocol", protocols);
    let (mut socket, response) = soon(client_async(request, stream)).await.expect("accepted");
    assert_eq!(response.headers()["Sec-WebSocket-Protocol"], "mqtt");
    let bytes = [&connect_bytes()[..], &PING, &PING].concat();
    let (one, rest) = bytes.split_at(5);
    let (two, three) = rest.split_at(rest.len() - 1);
    for part in [one, two, three] {
        let message = Message::Binary(part.to_vec().into());
        soon(socket.send(message)).await.expect("open");
    }
    let mut answer = Vec::new();
    while answer.len() < 8 {
        match soon(socket.next()).await.expect("open").expect("a message") {
            Message::Binary(bytes) => answer.extend_from_slice(&bytes),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(answer, [&ACCEPTED[..], &PONG, &PONG].concat());
    // A text frame must end the connection [MQTT-6.0.0-1].
    soon(socket.send(Message::Text("text".into()))).await.expect("open");
    while let Some(Ok(message)) = soon(socket.next()).await {
        assert_matches!(message, Message::Close(_));
    }
}

#[tokio::test]
async fn clients_use_tls_and_websockets() {
    let authority = Authority::new();
    let tls = authority.listener_tls();
    let (broker, _refusals) = start(&[
        Transport { protocol: Protocol::WebSockets, tls: None },
        mqtt_over_tls(tls.clone()),
        Transport { protocol: Protocol::WebSockets, tls: Some(tls) },
        Transport::default(),
    ]);
    let &[websocket, tls_only, secure_websocket, plain] = broker.addresses() else {
        panic!("four listeners")
    };
    let client = authority.client_tls();
    ping_by_websocket(TcpStream::connect(websocket).await.expect("a listener")).await;
    let mut stream = tls_client(tls_only, &client).await.expect("trusted");
    ping(&mut stream).await;
    let tls_stream = tls_client(secure_websocket, &client).await.expect("trusted");
    Box::pin(ping_by_websocket(tls_stream)).await;
    ping(&mut TcpStream::connect(plain).await.expect("a listener")).await;
    // A broker that stops closes TLS properly, so the client reads the end and no error.
    let mut rest = [0; 1];
    let (stopped, end) = tokio::join!(broker.stop(), soon(stream.read(&mut rest)));
    stopped.expect("no store");
    assert_eq!(end.expect("a correct end"), 0);
}

#[tokio::test]
async fn clients_need_a_certificate_if_the_listener_says_so() {
    let authority = Authority::new();
    let other = Authority::new();
    let clients = ClientCertificates {
        authorities: authority.authorities(),
        revoked: None,
        user: Some(UserInCertificate::CommonName),
    };
    let tls = mqtt_over_tls(ListenerTls { clients: Some(clients), ..authority.listener_tls() });
    let (broker, mut refusals) = start(std::slice::from_ref(&tls));
    let address = broker.addresses()[0];
    let expired = |params: &mut CertificateParams| {
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    };
    for (certificate, expected) in [
        (None, "sent no certificate"),
        (Some(other.sign("sensor", |_| {})), "was not signed by an authority in `cafile`"),
        (Some(authority.sign("old", expired)), "has expired: it needs a new one"),
    ] {
        let settings = BridgeTls { certificate, ..authority.client_tls() };
        // With TLS 1.3, the client learns of the refusal when it reads.
        let mut stream = tls_client(address, &settings).await.expect("the first half");
        soon(stream.read(&mut [0; 1])).await.expect_err("refused");
        let reason = soon(refusals.recv()).await.expect("an event");
        assert!(reason.contains(expected), "{reason}");
    }
    let certificate = Some(authority.sign("sensor", |_| {}));
    let settings = BridgeTls { certificate, ..authority.client_tls() };
    ping(&mut tls_client(address, &settings).await.expect("trusted")).await;

    // The pipe to the broker names the user.
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let translator = translator(&tls).expect("not plain TCP");
    let accept = async { translator.accept(listener.accept().await.expect("a client").0).await };
    let (accepted, _client) = tokio::join!(soon(accept), tls_client(address, &settings));
    assert_eq!(accepted.expect("trusted").0.client.user.as_deref(), Some("sensor"));
}

#[test]
fn a_certificate_names_a_user() {
    let authority = Authority::new();
    let change = |params: &mut CertificateParams| {
        params.distinguished_name.push(DnType::OrganizationName, " Pumps, Valves é ");
        params.distinguished_name.push(DnType::CountryName, "DE");
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        params.distinguished_name.push(email, "a@b.c");
    };
    let file = authority.sign("sensor", change).chain;
    let certificate = CertificateDer::from_pem_file(file).expect("a certificate");
    let name = |part| user_name(&certificate, part);
    assert_eq!(name(UserInCertificate::CommonName).as_deref(), Some("sensor"));
    // As `openssl x509 -subject -nameopt RFC2253` shows it.
    let subject = r"emailAddress=a@b.c,C=DE,O=\ Pumps\, Valves \C3\A9\ ,CN=sensor";
    assert_eq!(name(UserInCertificate::Subject).as_deref(), Some(subject));
}

#[tokio::test]
async fn a_bridge_accepts_a_certificate_that_signed_itself() {
    let mut authority = Authority::new();
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a name");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    std::fs::write(authority.path("ca"), certificate).expect("written");
    std::fs::write(authority.path("key"), key.serialize_pem()).expect("written");
    let self_signed =
        Certificate { chain: authority.path("ca"), key: authority.path("key"), issuers: None };
    let tls = ListenerTls { certificate: self_signed, oldest: TlsVersion::V12, clients: None };
    let (broker, _refusals) = start(&[mqtt_over_tls(tls)]);
    let address = broker.addresses()[0];
    ping(&mut tls_client(address, &authority.client_tls()).await.expect("trusted")).await;
    authority = Authority::new();
    tls_client(address, &authority.client_tls())
        .await
        .expect_err("not the certificate in `cafile`");
}

/// Clients know only the root. With `cafile`, the broker also sends the intermediate certificates.
#[tokio::test]
async fn the_authorities_between_are_sent() {
    let root = Authority::new();
    let mut params = CertificateParams::default();
    let key = KeyPair::generate().expect("a key");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "an authority between");
    let between = params.signed_by(&key, &root.issuer).expect("a certificate");
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("ca"), between.pem()).expect("written");
    let between = Authority { folder, issuer: Issuer::new(params, key) };
    let mut tls = between.listener_tls();
    let connect = async |tls: &ListenerTls| {
        let (broker, _refusals) = start(&[mqtt_over_tls(tls.clone())]);
        tls_client(broker.addresses()[0], &root.client_tls()).await.is_ok()
    };
    assert!(!connect(&tls).await, "the client does not know the authority between");
    tls.certificate.issuers = Some(between.path("ca"));
    assert!(connect(&tls).await);
}

#[tokio::test]
async fn a_revoked_certificate_is_refused() {
    let authority = Authority::new();
    let date = rcgen::date_time_ymd;
    let revoked = RevokedCertParams {
        serial_number: SerialNumber::from(7),
        revocation_time: date(2020, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: date(2020, 1, 1),
        next_update: date(4000, 1, 1),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&authority.issuer).expect("a list").pem().expect("text");
    std::fs::write(authority.path("crl"), list).expect("written");
    let clients = ClientCertificates {
        authorities: authority.authorities(),
        revoked: Some(authority.path("crl")),
        user: None,
    };
    let tls = ListenerTls { clients: Some(clients), ..authority.listener_tls() };
    let (broker, mut refusals) = start(&[mqtt_over_tls(tls)]);
    let connect = async |serial: u64| {
        let change = |params: &mut CertificateParams| params.serial_number = Some(serial.into());
        let certificate = Some(authority.sign("sensor", change));
        let settings = BridgeTls { certificate, ..authority.client_tls() };
        tls_client(broker.addresses()[0], &settings).await.expect("the first half")
    };
    ping(&mut connect(8).await).await;
    soon(connect(7).await.read(&mut [0; 1])).await.expect_err("refused");
    let reason = soon(refusals.recv()).await.expect("an event");
    assert!(reason.contains("revoked"), "{reason}");
}

/// The option `bridge_alpn` sets the protocol that a bridge offers in its handshake.
#[tokio::test]
async fn a_bridge_names_the_protocol_inside_tls() {
    let authority = Authority::new();
    let mut config = server_config(&authority.listener_tls()).expect("correct files");
    config.alpn_protocols = vec![b"mqtt".to_vec()];
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let acceptor = TlsAcceptor::from(Arc::new(config));
    for protocol in [None, Some("mqtt".to_owned())] {
        let settings = BridgeTls { protocol: protocol.clone(), ..authority.client_tls() };
        let accept = async {
            let (stream, _) = listener.accept().await.expect("a client");
            acceptor.accept(stream).await.expect("a bridge")
        };
        let (accepted, _client) = tokio::join!(soon(accept), tls_client(address, &settings));
        let found = accepted.get_ref().1.alpn_protocol();
        assert_eq!(found, protocol.as_ref().map(String::as_bytes));
    }
}

#[tokio::test]
async fn a_websocket_needs_the_subprotocol_of_mqtt() {
    let (broker, mut refusals) = start(&[Transport { protocol: Protocol::WebSockets, tls: None }]);
    let stream = TcpStream::connect(broker.addresses()[0]).await.expect("a listener");
    soon(client_async("ws://localhost/", stream)).await.map(drop).expect_err("refused");
    let reason = soon(refusals.recv()).await.expect("an event");
    assert_eq!(reason, "the client did not ask for the WebSocket subprotocol mqtt");
}

/// `max_connections` also counts clients with TLS.
#[tokio::test]
async fn limits_apply_to_clients_with_tls() {
    let authority = Authority::new();
    let limits = Limits { max_connections: Some(1), ..Limits::default() };
    let settings = Settings { limits, ..Settings::default() };
    let options = StartOptions {
        translators: vec![translator(&mqtt_over_tls(authority.listener_tls()))],
        ..StartOptions::in_memory("test", settings, vec![any_port()])
    };
    let broker = BrokerHandle::start(options).expect("a listener that works");
    let address = broker.addresses()[0];
    let mut first = tls_client(address, &authority.client_tls()).await.expect("trusted");
    ping(&mut first).await;
    let mut second = tls_client(address, &authority.client_tls()).await.expect("trusted");
    assert_eq!(soon(second.read(&mut [0; 1])).await.expect("a correct end"), 0);
}

/// A client that sends nothing, and one that sends anything else than TLS.
#[tokio::test]
async fn a_bad_handshake_delays_no_other_client() {
    let authority = Authority::new();
    let (broker, mut refusals) = start(&[mqtt_over_tls(authority.listener_tls())]);
    let address = broker.addresses()[0];
    let _silent = TcpStream::connect(address).await.expect("a listener");
    let mut plain = TcpStream::connect(address).await.expect("a listener");
    plain.write_all(&connect_bytes()).await.expect("open");
    ping(&mut tls_client(address, &authority.client_tls()).await.expect("trusted")).await;
    let reason = soon(refusals.recv()).await.expect("an event");
    assert_eq!(reason, "the other side does not speak TLS");
}

#[tokio::test]
async fn a_handshake_has_a_time_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let _client = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("open");
    let (accepted, _) = listener.accept().await.expect("a client");
    let translator =
        translator(&mqtt_over_tls(Authority::new().listener_tls())).expect("not plain TCP");
    let reason = soon(translator.accept_within(Duration::from_millis(50), accepted)).await;
    assert_eq!(reason.expect_err("silent"), "the handshake was not finished in 50ms");
}

#[tokio::test]
async fn a_bridge_checks_the_certificate_of_its_broker() {
    let authority = Authority::new();
    let other = Authority::new();
    let (broker, _refusals) = start(&[mqtt_over_tls(authority.listener_tls())]);
    let address = broker.addresses()[0];
    let dial = async |host: &str, settings: BridgeTls| {
        let stream = TcpStream::connect(address).await.expect("a listener");
        soon(dial_tls(stream, host, Arc::new(settings), Side::Bridge)).await.map(drop)
    };
    assert_eq!(dial("localhost", authority.client_tls()).await, Ok(()));
    let reason = dial("127.0.0.1", authority.client_tls()).await.expect_err("another name");
    assert!(reason.contains("is not for 127.0.0.1 but for localhost:"), "{reason}");
    assert!(reason.contains("localhost") && reason.contains("`bridge_insecure true`"), "{reason}");
    let any_host = |authority: &Authority| BridgeTls { any_host: true, ..authority.client_tls() };
    assert_eq!(dial("127.0.0.1", any_host(&authority)).await, Ok(()));
    for settings in [other.client_tls(), any_host(&other)] {
        let reason = dial("localhost", settings).await.expect_err("another authority");
        assert!(reason.contains("was not signed by an authority in"), "{reason}");
    }
}

#[test]
fn errors_in_files_say_what_to_do() {
    let authority = Authority::new();
    let listener = authority.listener_tls();
    let other_certificate = authority.sign("other", |_| {});
    let check = |chain: &PathBuf, key: &PathBuf, expected: &str| {
        let certificate = Certificate { chain: chain.clone(), key: key.clone(), issuers: None };
        let tls = mqtt_over_tls(ListenerTls { certificate, ..listener.clone() });
        let error = try_translator(&tls).map(drop).expect_err("a wrong file");
        assert!(error.contains(expected), "{error}");
    };
    let Certificate { chain, key, .. } = &listener.certificate;
    check(&authority.path("none"), key, "none: check the path in the config file");
    check(key, key, "localhost.key has no certificate");
    check(chain, chain, "localhost has no private key without a password: `openssl pkey");
    check(chain, &other_certificate.key, "other.key does not belong to the certificate in ");
    let expired =
        authority.sign("old", |params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
    let warning = |certificate| {
        let tls = mqtt_over_tls(ListenerTls { certificate, ..listener.clone() });
        translator(&tls).expect("not plain TCP").warning()
    };
    assert_eq!(warning(other_certificate), None);
    assert!(warning(expired).is_some_and(|text| text.contains("clients that check it do not")));
}

/// The files of a folder count only with the names that `openssl rehash` gives them.
#[test]
fn a_folder_of_authorities() {
    let authority = Authority::new();
    let authorities = Authorities { folder: Some(authority.path("")), ..Authorities::default() };
    let settings = BridgeTls { authorities, ..authority.client_tls() };
    let count = || crate::net::transport::tls::trusted(&settings.authorities).map(|all| all.len());
    assert_eq!(count(), Ok(0));
    client_config(&settings).expect("mosquitto starts with an empty folder, too");
    std::fs::copy(authority.path("ca"), authority.path("0123abcd.0")).expect("copied");
    assert_eq!(count(), Ok(1));
}

/// A new certificate is used without a restart.
#[tokio::test]
async fn certificates_are_read_again() {
    let old = Authority::new();
    let new = Authority::new();
    let tls = old.listener_tls();
    let translator = translator(&mqtt_over_tls(tls.clone())).expect("not plain TCP");
    let options = StartOptions {
        translators: vec![Some(Arc::clone(&translator))],
        ..StartOptions::in_memory("test", Settings::default(), vec![any_port()])
    };
    let broker = BrokerHandle::start(options).expect("a listener that works");
    let address = broker.addresses()[0];
    tls_client(address, &old.client_tls()).await.expect("trusted");
    let Certificate { chain, key, .. } = new.listener_tls().certificate;
    std::fs::copy(chain, &tls.certificate.chain).expect("copied");
    translator.reload().expect_err("the key belongs to the old certificate");
    tls_client(address, &old.client_tls()).await.expect("the old certificate is used");
    std::fs::copy(key, &tls.certificate.key).expect("copied");
    translator.reload().expect("correct files");
    tls_client(address, &new.client_tls()).await.expect("trusted");
}

/// A client with TLS, a cable, and a broker with TLS: the cable sees plain MQTT.
#[tokio::test]
async fn tls_ends_outside_of_cables() {
    let authority = Authority::new();
    let tls = mqtt_over_tls(authority.listener_tls());
    let (broker, _refusals) = start(std::slice::from_ref(&tls));
    let remote = Address { host: "localhost".to_owned(), port: broker.addresses()[0].port() };
    let (packets, forwarded) = mpsc::channel();
    let observer = Observer {
        clock: Clock::start(),
        connection_counter: ConnectionCounter::default(),
        on_event: Arc::new(move |event| {
            if let CableEventKind::Forwarded { bytes, .. } = event.kind {
                packets.send(bytes).expect("the test runs");
            }
        }),
    };
    let target = Target::Tls(remote, Arc::new(authority.client_tls()));
    let cable = SharedCable::default();
    let translator = translator(&tls);
    let listener = CableListener::listen(any_port(), translator, None, cable, target, observer);
    let listener = listener.expect("a listener that works");
    let mut client =
        tls_client(listener.address(), &authority.client_tls()).await.expect("trusted");
    ping(&mut client).await;
    let forwarded: Vec<u8> = forwarded.try_iter().flatten().collect();
    assert!(forwarded.starts_with(&connect_bytes()), "{forwarded:?}");
    drop(client);
    listener.stop().await;
}

#[tokio::test]
async fn the_cable_of_a_bridge_names_the_options_of_a_bridge() {
    let authority = Authority::new();
    let other = Authority::new();
    let (broker, _refusals) = start(&[mqtt_over_tls(authority.listener_tls())]);
    let remote = Address { host: "localhost".to_owned(), port: broker.addresses()[0].port() };
    let of_target = Arc::new(other.client_tls());
    for (of_bridge, advice) in [
        (Some(Arc::clone(&of_target)), "in `bridge_cafile` or `bridge_capath`"),
        // The cable belongs to a program.
        (None, "in the `cafile`"),
        // The target's settings come from its board, and not from the bridge.
        (Some(Arc::new(other.client_tls())), "in the `cafile`"),
    ] {
        let cable = SharedCable::default();
        cable.set_bridge_tls(of_bridge);
        let target = Target::Tls(remote.clone(), Arc::clone(&of_target));
        let listener = CableListener::start(cable.clone(), target, Observer::disabled());
        let listener = listener.expect("a port");
        let mut dialer = TcpStream::connect(listener.address()).await.expect("a listener");
        soon(dialer.read_u8()).await.expect_err("the cable ends the connection");
        let Contact::Failed(reason) = cable.contact() else { panic!("the handshake must fail") };
        assert!(reason.contains(advice), "{reason}");
        listener.stop().await;
    }
}

/// TLS ends at the balancer, and begins again behind it. Without a certificate, the balancer passes
/// it on.
#[tokio::test]
async fn a_balancer_has_tls_on_both_sides() {
    let authority = Authority::new();
    let tls = mqtt_over_tls(authority.listener_tls());
    let (broker, _refusals) = start(std::slice::from_ref(&tls));
    let remote = Address { host: "localhost".to_owned(), port: broker.addresses()[0].port() };
    for ends_tls in [true, false] {
        let connector = CableConnector {
            cable: SharedCable::default(),
            target: watch::Sender::new(Target::Host(remote.clone())).subscribe(),
            observer: Observer::disabled(),
        };
        let bridge_tls = Some(Arc::new(authority.client_tls()));
        let listener = any_port();
        let http = listener.local_addr().expect("a port");
        let balancer = Balancer::start(BalancerOptions {
            brokers: vec![BalancedBroker { name: "one".to_owned(), connector, tls: bridge_tls }],
            translator: if ends_tls { translator(&tls) } else { None },
            round_robin: false,
            // The first check begins at once, and this is its time limit, too.
            check_every: Duration::from_secs(30),
            http: Some(listener),
            on_change: Arc::new(|_| {}),
        });
        let balancer = balancer.expect("a port");
        let client = tls_client(balancer.address(), &authority.client_tls()).await;
        ping(&mut client.expect("trusted")).await;
        // The broker has a response time once a health check has reached it over TLS.
        let passed = async || {
            let status: Value = serde_json::from_str(&get(http, "/status").await.1).expect("JSON");
            status["brokers"]["one"]["response_time"].is_number()
        };
        soon(async { while !passed().await {} }).await;
        balancer.stop().await;
    }
}

/// A translation ends when its pipe is dropped, although the client stays connected.
#[tokio::test]
async fn a_translation_ends_with_its_pipe() {
    let (_client, outside) = tokio::io::duplex(100);
    let (outer, inner) = Pipe::pair();
    let translation = tokio::spawn(Translation::of_bytes(outside, outer).run());
    drop(inner);
    soon(translation).await.expect("no panic");
}

#[tokio::test]
async fn a_certificate_with_only_a_common_name_is_explained() {
    let authority = Authority::new();
    let certificate = authority.sign("plain", |params| params.subject_alt_names.clear());
    let (broker, _refusals) =
        start(&[mqtt_over_tls(ListenerTls { certificate, ..authority.listener_tls() })]);
    let stream = TcpStream::connect(broker.addresses()[0]).await.expect("a listener");
    let dialled =
        soon(dial_tls(stream, "plain", Arc::new(authority.client_tls()), Side::Client)).await;
    let reason = dialled.map(drop).expect_err("no name");
    assert!(reason.ends_with("make a new one with `subjectAltName=DNS:plain`"), "{reason}");
}
