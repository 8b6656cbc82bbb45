//! Builds the rustls configurations of listeners and bridges from the files that mosquitto's
//! options name (`cafile`, `certfile`, `keyfile` and others). It also reads user names from
//! certificates, and explains TLS errors: what is wrong, and what to do. It does not use sockets.

use std::fmt::Write as _;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, TrustAnchor, UnixTime,
};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{
    ALL_VERSIONS, AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error,
    OtherError, RootCertStore, ServerConfig, SignatureScheme, SupportedProtocolVersion,
};
use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::prelude::{FromDer, X509Certificate, X509Name};

use crate::broker::transport::{
    Authorities, BridgeTls, Certificate, ClientCertificates, ListenerTls, TlsVersion,
    UserInCertificate,
};

/// The TLS of a listener.
///
/// # Errors
/// With the file, what is wrong with it, and what to do.
pub(in crate::net) fn server_config(settings: &ListenerTls) -> Result<ServerConfig, String> {
    let builder = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions(settings.oldest))
        .map_err(|error| error.to_string())?;
    let builder = match &settings.clients {
        None => builder.with_no_client_auth(),
        Some(clients) => {
            let trusted = trusted(&clients.authorities)?;
            let roots = Arc::new(root_store(&trusted, &clients.authorities)?);
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
                .with_crls(read_revocation_lists(clients)?)
                .only_check_end_entity_revocation()
                .enforce_revocation_expiration();
            builder.with_client_cert_verifier(verifier.build().map_err(|error| error.to_string())?)
        }
    };
    let (chain, key) = read_chain_and_key(&settings.certificate)?;
    builder
        .with_single_cert(chain, key)
        .map_err(|error| certificate_error(&settings.certificate, &error))
}

/// The TLS of a bridge.
///
/// # Errors
/// As [`server_config`].
pub(in crate::net) fn client_config(settings: &BridgeTls) -> Result<ClientConfig, String> {
    let trusted = trusted(&settings.authorities)?;
    let roots = Arc::new(root_store(&trusted, &settings.authorities)?);
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider())
        .build()
        .map_err(|error| error.to_string())?;
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(versions(settings.oldest))
        .map_err(|error| error.to_string())?;
    let verifier = Arc::new(BridgeVerifier { verifier, trusted, any_host: settings.any_host });
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = match &settings.certificate {
        None => builder.with_no_client_auth(),
        Some(files) => {
            let (chain, key) = read_chain_and_key(files)?;
            builder
                .with_client_auth_cert(chain, key)
                .map_err(|error| certificate_error(files, &error))?
        }
    };
    config.alpn_protocols = settings.protocol.iter().map(|name| name.clone().into()).collect();
    Ok(config)
}

/// Whether the files have a certificate and a key, and the key is that of another certificate.
pub fn has_wrong_key(files: &Certificate) -> bool {
    read_chain_and_key(files).is_ok_and(|(chain, key)| {
        matches!(CertifiedKey::from_der(chain, key, &provider()), Err(Error::InconsistentKeys(_)))
    })
}

/// Why clients may refuse the certificate in a file; none if it is valid now.
pub fn expiry_warning(chain: &Path) -> Option<String> {
    let chain_in_file = read_certificates(chain).ok()?;
    let (_, certificate) = X509Certificate::from_der(chain_in_file.first()?).ok()?;
    let validity = certificate.validity();
    if validity.is_valid() {
        return None;
    }
    Some(format!(
        "{}: this certificate is valid from {} to {}: clients that check it do not connect. \
         Replace it",
        chain.display(),
        validity.not_before,
        validity.not_after
    ))
}

/// The user name in a certificate; none if that part is missing or empty.
pub(in crate::net) fn user_name(
    certificate: &CertificateDer<'_>,
    part: UserInCertificate,
) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let subject = certificate.subject();
    let name = match part {
        UserInCertificate::CommonName => {
            subject.iter_common_name().next()?.as_str().ok()?.to_owned()
        }
        UserInCertificate::Subject => subject_text(subject)?,
    };
    if name.is_empty() { None } else { Some(name) }
}

/// The subject as mosquitto writes it, the last part first. [RFC 2253, section 2]
fn subject_text(subject: &X509Name<'_>) -> Option<String> {
    let mut parts = Vec::new();
    for part in subject.iter_rdn() {
        let mut attributes = Vec::new();
        for attribute in part.iter() {
            let name = match oid2abbrev(attribute.attr_type(), oid_registry()).ok()? {
                // As OpenSSL names it.
                "Email" => "emailAddress",
                name => name,
            };
            attributes.push(format!("{name}={}", escaped(attribute.as_str().ok()?)));
        }
        attributes.reverse();
        parts.push(attributes.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

/// Puts a backslash before characters that separate the parts of a subject, and writes all outside
/// of ASCII as bytes. [RFC 2253, section 2.4]
fn escaped(value: &str) -> String {
    let last = value.len().saturating_sub(1);
    let mut text = String::new();
    for (at, byte) in value.bytes().enumerate() {
        let is_edge = (at == 0 && matches!(byte, b' ' | b'#')) || (at == last && byte == b' ');
        if is_edge || b",+\"\\<>;".contains(&byte) {
            text.extend(['\\', char::from(byte)]);
        } else if byte.is_ascii_graphic() || byte == b' ' {
            text.push(char::from(byte));
        } else {
            let _ = write!(text, "\\{byte:02X}");
        }
    }
    text
}

/// Who gets the advice about a failed handshake. Each has other options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::net) enum Side {
    Listener,
    Bridge,
    /// Any other client, such as a program or a balancer.
    Client,
}

/// Why a TLS connection failed.
pub(in crate::net) fn explain(error: &io::Error, side: Side) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    match inner {
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            "the other side closed the connection during the TLS handshake".to_owned()
        }
        None => error.to_string(),
        Some(Error::InvalidCertificate(error)) => explain_certificate(error, side),
        Some(Error::NoCertificatesPresented) => {
            "the client sent no certificate: give it one, or remove `require_certificate`"
                .to_owned()
        }
        Some(Error::InvalidMessage(_)) => "the other side does not speak TLS".to_owned(),
        Some(Error::AlertReceived(alert)) => explain_alert(*alert, side),
        Some(other) => format!("no TLS connection: {other}"),
    }
}

fn explain_certificate(error: &CertificateError, side: Side) -> String {
    let text = match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the certificate of the other side has expired: it needs a new one"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the certificate of the other side is not valid yet: check the clocks of both machines"
        }
        CertificateError::Revoked => "the certificate of the other side was revoked",
        // A signature is wrong if the authority has the same name as a trusted one, but another
        // key.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            let options = match side {
                Side::Listener => "`cafile` or `capath`",
                Side::Bridge => "`bridge_cafile` or `bridge_capath`",
                Side::Client => "the `cafile`",
            };
            return format!(
                "the certificate of the other side was not signed by an authority in {options}: \
                 add the certificate of its authority there"
            );
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            return explain_names(&expected.to_str(), presented, side);
        }
        other => {
            let reason = match other {
                CertificateError::Other(OtherError(source)) => source.to_string(),
                other => other.to_string(),
            };
            return format!(
                "the certificate of the other side cannot be used: {reason}. It must be an X.509 \
                 certificate of version 3 that was signed by an authority, and that of a broker \
                 needs its host in a `subjectAltName`: sign it with \
                 `openssl x509 -req … -extfile <(echo subjectAltName=DNS:HOST)`"
            );
        }
    };
    text.to_owned()
}

/// Why a certificate with the `presented` names is not valid for `host`.
fn explain_names(host: &str, presented: &[String], side: Side) -> String {
    // rustls has only texts such as `DnsName("a.org")` and `IpAddress(10.0.0.1)`.
    let names = presented.iter().filter_map(|name| {
        let inner = name.strip_prefix("DnsName(").or_else(|| name.strip_prefix("IpAddress("))?;
        Some(inner.trim_matches(['"', ')']))
    });
    let names = crate::text::joined(names, "and");
    let or_insecure = if side == Side::Bridge { ", or add `bridge_insecure true`" } else { "" };
    if names.is_empty() {
        let kind = if host.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
        return format!(
            "the certificate of the other side names no host in a `subjectAltName`. Mosquitto's \
             clients accept its common name instead, but Twinboard does not: make a new one with \
             `subjectAltName={kind}:{host}`{or_insecure}"
        );
    }
    format!(
        "the certificate of the other side is not for {host} but for {names}: write a name from \
         the certificate in `address`{or_insecure}"
    )
}

fn explain_alert(alert: AlertDescription, side: Side) -> String {
    match alert {
        AlertDescription::UnknownCA | AlertDescription::BadCertificate => {
            "the other side does not trust this broker's certificate: give it the certificate of \
             the authority that signed it"
                .to_owned()
        }
        AlertDescription::CertificateExpired => {
            "the other side says that this broker's certificate has expired: replace it".to_owned()
        }
        AlertDescription::CertificateRequired if side == Side::Client => {
            "the other side wants a client certificate: use a port that needs none".to_owned()
        }
        AlertDescription::CertificateRequired => {
            "the other side wants a certificate: add `bridge_certfile` and `bridge_keyfile`"
                .to_owned()
        }
        other => format!("the other side refuses the TLS connection: {other:?}"),
    }
}

#[expect(deprecated, reason = "the other provider, aws-lc, takes minutes of each clean build")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn versions(oldest: TlsVersion) -> &'static [&'static SupportedProtocolVersion] {
    match oldest {
        TlsVersion::V12 => ALL_VERSIONS,
        TlsVersion::V13 => &ALL_VERSIONS[..1],
    }
}

fn read_chain_and_key(
    files: &Certificate,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|error| {
        let what = "no private key without a password: `openssl pkey -in FILE -out NEW_FILE` \
                    removes the password";
        file_error(&files.key, &error, what)
    })?;
    let mut chain = read_certificates(&files.chain)?;
    if let Some(issuers) = &files.issuers {
        add_intermediates(&mut chain, &read_certificates(issuers)?);
    }
    Ok((chain, key))
}

/// Adds the authorities between the certificate and the root, which the other side may not know.
fn add_intermediates(
    chain: &mut Vec<CertificateDer<'static>>,
    issuers: &[CertificateDer<'static>],
) {
    while let Some(last) = chain.last()
        && let Ok((_, last)) = X509Certificate::from_der(last)
        && let Some(next) = issuers.iter().find(|issuer| {
            X509Certificate::from_der(issuer).is_ok_and(|(_, issuer)| {
                issuer.subject() == last.issuer() && issuer.subject() != issuer.issuer()
            })
        })
        && !chain.contains(next)
    {
        let next = next.clone();
        chain.push(next);
    }
}

fn certificate_error(files: &Certificate, error: &Error) -> String {
    let chain = files.chain.display();
    let key = files.key.display();
    match error {
        Error::InconsistentKeys(_) => {
            format!("the key in {key} does not belong to the certificate in {chain}")
        }
        other => format!("{chain} and {key} cannot be used: {other}"),
    }
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let found: Vec<_> = found.map_err(|error| file_error(path, &error, "no certificate"))?;
    if found.is_empty() {
        return Err(file_error(path, &pem::Error::NoItemsFound, "no certificate"));
    }
    Ok(found)
}

fn read_revocation_lists(
    clients: &ClientCertificates,
) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let Some(path) = &clients.revoked else { return Ok(Vec::new()) };
    let list = CertificateRevocationListDer::from_pem_file(path);
    Ok(vec![list.map_err(|error| file_error(path, &error, "no list of revoked certificates"))?])
}

/// Explains why a PEM file cannot be used. `missing`, such as "no certificate", is for a file that
/// lacks the wanted item.
fn file_error(path: &Path, error: &pem::Error, missing: &str) -> String {
    let path = path.display();
    match error {
        pem::Error::Io(error) if error.kind() == io::ErrorKind::NotFound => {
            format!("there is no file {path}: check the path in the config file")
        }
        pem::Error::Io(error) => format!("{path} cannot be read: {error}"),
        pem::Error::NoItemsFound => format!("{path} has {missing}"),
        other => format!("{path} is not a valid PEM file: {other}"),
    }
}

/// Reads the certificates of the trusted authorities: from a file, a folder and the system.
pub(in crate::net) fn trusted(
    authorities: &Authorities,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let mut trusted = Vec::new();
    if let Some(file) = &authorities.file {
        trusted.extend(read_certificates(file)?);
    }
    if let Some(folder) = &authorities.folder {
        let unreadable = |error| format!("the folder {} cannot be read: {error}", folder.display());
        for entry in folder.read_dir().map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            if is_hashed(&path) {
                trusted.extend(read_certificates(&path)?);
            }
        }
    }
    if authorities.system {
        trusted.extend(rustls_native_certs::load_native_certs().certs);
    }
    Ok(trusted)
}

fn root_store(
    trusted: &[CertificateDer<'static>],
    authorities: &Authorities,
) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    if roots.is_empty() {
        if authorities.folder.is_none() {
            return Err("there is no certificate of an authority".to_owned());
        }
        // As mosquitto, the broker starts with an empty folder. The library needs an authority:
        // this one has no key, so it has signed nothing.
        let nothing = || Vec::new().into();
        roots.roots.push(TrustAnchor {
            subject: nothing(),
            subject_public_key_info: nothing(),
            name_constraints: None,
        });
    }
    Ok(roots)
}

/// Whether the file has a name that `openssl rehash` makes, such as `0a1b2c3d.0`. OpenSSL reads
/// only these files of a `capath`.
fn is_hashed(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.split_once('.').is_some_and(|(hash, number)| {
        hash.len() == 8
            && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
            && !number.is_empty()
            && number.bytes().all(|byte| byte.is_ascii_digit())
    })
}

/// Checks the certificate of a remote broker. Like OpenSSL, and unlike rustls, it accepts a
/// certificate that is itself among the trusted ones: many brokers have a self-signed one.
#[derive(Debug)]
struct BridgeVerifier {
    verifier: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    /// Whether the certificate may be for another host, if it is correct otherwise.
    any_host: bool,
}

impl BridgeVerifier {
    /// Checks the time and the name in a certificate that is trusted itself.
    fn verify_trusted(
        certificate: &CertificateDer<'_>,
        server_name: &ServerName<'_>,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = X509Certificate::from_der(certificate);
        let (_, parsed) = parsed.map_err(|_| CertificateError::BadEncoding)?;
        if !parsed.validity().is_valid() {
            return Err(CertificateError::Expired.into());
        }
        verify_server_name(&ParsedCertificate::try_from(certificate)?, server_name)?;
        Ok(ServerCertVerified::assertion())
    }
}

impl ServerCertVerifier for BridgeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = if self.trusted.contains(end_entity) {
            Self::verify_trusted(end_entity, server_name)
        } else {
            let verifier = &self.verifier;
            verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
        };
        match verified {
            // The name is checked last.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.any_host => Ok(ServerCertVerified::assertion()),
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
