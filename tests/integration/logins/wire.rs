//! Clients that log in once and return the answer, and the certificates for them.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::BytesMut;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, IsCa, Issuer,
    KeyPair,
};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{self, Message};
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel};
use twinboard_messaging::mqtt::{ClientId, Packet, codec};

/// The codes in a CONNACK of MQTT 3.1.1.
pub const ACCEPTED: Option<u8> = Some(0);
pub const REFUSED: Option<u8> = Some(5);

pub fn tcp(port: u16) -> TcpStream {
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("a listener");
    stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket");
    stream
}

/// A CONNECT with `NAME:PASSWORD`, only `NAME`, or an empty text for no login.
pub fn connect(level: ProtocolLevel, login: &str) -> Connect {
    let mut parts = login.splitn(2, ':').filter(|_| !login.is_empty()).map(str::to_owned);
    Connect {
        client_id: ClientId::new("client"),
        clean_start: true,
        username: parts.next(),
        password: parts.next().map(Into::into),
        ..Connect::unknown(level)
    }
}

fn encode(connect: Connect) -> BytesMut {
    let (mut bytes, level) = (BytesMut::new(), connect.level);
    codec::write(&Packet::Connect(Box::new(connect)), level, &mut bytes);
    bytes
}

/// The code in the CONNACK; none if there is no CONNACK.
pub fn answer_to(mut stream: impl Read + Write, connect: Connect) -> Option<u8> {
    let mut answer = [0; 4];
    stream.write_all(&encode(connect)).and_then(|()| stream.read_exact(&mut answer)).ok()?;
    (answer[0] == 0x20).then_some(answer[3])
}

pub fn mqtt(stream: impl Read + Write, login: &str) -> Option<u8> {
    answer_to(stream, connect(ProtocolLevel::V311, login))
}

pub fn websocket(stream: impl Read + Write, login: &str) -> Option<u8> {
    let mut request = "ws://localhost/mqtt".into_client_request().expect("a request");
    request.headers_mut().insert("Sec-WebSocket-Protocol", "mqtt".parse().expect("a header"));
    let (mut socket, _) = tungstenite::client(request, stream).ok()?;
    socket.send(Message::Binary(encode(connect(ProtocolLevel::V311, login)).freeze())).ok()?;
    socket.read().ok()?.into_data().get(3).copied()
}

/// The status of a request for `METHOD PATH`; none if there is no answer. `header` is empty or a whole line.
pub fn http(stream: impl Read + Write, target: &str, header: &str) -> Option<u16> {
    let body = if target.starts_with("POST") { r#"{"topic": "a"}"# } else { "" };
    request(stream, target, header, body)
}

/// The status of `POST /publish` with this body, and without a login.
pub fn publish(port: u16, body: &str) -> Option<u16> {
    request(tcp(port), "POST /publish", "", body)
}

fn request(mut stream: impl Read + Write, target: &str, header: &str, body: &str) -> Option<u16> {
    let request = format!(
        "{target} HTTP/1.1\r\nHost: localhost\r\n{header}Content-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut start = [0; b"HTTP/1.1 200".len()];
    stream.write_all(request.as_bytes()).and_then(|()| stream.read_exact(&mut start)).ok()?;
    str::from_utf8(&start).ok()?.split_once(' ')?.1.parse().ok()
}

/// Checks the status of `POST /publish` for each way to send a key.
pub fn assert_key_gets<S: Read + Write>(dial: impl Fn() -> S, key: &str, status: u16) {
    let basic =
        BASE64_STANDARD.encode(if key.contains(':') { key.to_owned() } else { format!("{key}:") });
    let encoded: String = key.bytes().map(|byte| format!("%{byte:02X}")).collect();
    for (query, header) in [
        (String::new(), format!("X-API-Key: {key}\r\n")),
        (String::new(), format!("Authorization: Bearer {key}\r\n")),
        (String::new(), format!("Authorization: Basic {basic}\r\n")),
        (format!("?a=b&api_key={encoded}"), String::new()),
    ] {
        let found = http(dial(), &format!("POST /publish{query}"), &header);
        assert_eq!(found, Some(status), "{key}: {query}{header}");
    }
}

pub struct Authority {
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate with its key.
pub type Identity = (Certificate, KeyPair);

impl Authority {
    pub fn new() -> Self {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().expect("a key"));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("a certificate");
        Self { certificate, issuer: Issuer::new(params, key) }
    }

    /// An authority with the files `ca.crt`, `server.crt` and `server.key`, and the folder `authorities`.
    pub fn in_folder(folder: &Path) -> Self {
        let authority = Self::new();
        let (certificate, key) = authority.sign("localhost");
        std::fs::create_dir(folder.join("authorities")).expect("a folder");
        for (name, text) in [
            ("ca.crt", authority.certificate.pem()),
            ("authorities/0123abcd.0", authority.certificate.pem()),
            ("server.crt", certificate.pem()),
            ("server.key", key.serialize_pem()),
        ] {
            std::fs::write(folder.join(name), text).expect("a file");
        }
        authority
    }

    pub fn sign(&self, name: &str) -> Identity {
        let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        (params.signed_by(&key, &self.issuer).expect("a certificate"), key)
    }

    /// A TLS connection that trusts this authority.
    #[expect(deprecated, reason = "ring is the only provider in this build")]
    pub fn tls(&self, port: u16, identity: Option<&Identity>) -> impl Read + Write + use<> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.der().clone()).expect("a certificate");
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions();
        let builder = builder.expect("versions of TLS").with_root_certificates(roots);
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
                builder.with_client_auth_cert(vec![certificate.der().clone()], key).expect("a key")
            }
        };
        let name = "localhost".try_into().expect("a name");
        StreamOwned::new(ClientConnection::new(Arc::new(config), name).expect("TLS"), tcp(port))
    }
}
