//! Settings for what carries MQTT outside of this program: TLS and WebSocket. The core does not
//! read them: `net` translates, so that brokers and cables see plain MQTT.

use std::path::PathBuf;

/// How clients reach a listener. The default is plain TCP.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Transport {
    pub protocol: Protocol,
    pub tls: Option<ListenerTls>,
}

/// `protocol`: what clients send to a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Protocol {
    #[default]
    Mqtt,
    WebSockets,
    /// Requests of HTTP, which become MQTT.
    Http,
}

/// The TLS options of a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerTls {
    pub certificate: Certificate,
    /// `tls_version`: the oldest version that is accepted.
    pub oldest: TlsVersion,
    /// `require_certificate`: which certificates clients need.
    pub clients: Option<ClientCertificates>,
}

/// Which certificates a listener accepts from its clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCertificates {
    pub authorities: Authorities,
    /// `crlfile`: a list of certificates that were revoked.
    pub revoked: Option<PathBuf>,
    /// What in the certificate is the user name, if anything.
    pub user: Option<UserInCertificate>,
}

/// The part of a certificate that is the user name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserInCertificate {
    /// `use_identity_as_username`.
    CommonName,
    /// `use_subject_as_username`: `CN=sensor,O=company`.
    Subject,
}

/// The TLS options of a bridge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BridgeTls {
    pub authorities: Authorities,
    /// What the bridge shows to the remote broker.
    pub certificate: Option<Certificate>,
    /// `bridge_insecure`: the certificate may be for another host.
    pub any_host: bool,
    /// `bridge_tls_version`: the oldest version that is accepted.
    pub oldest: TlsVersion,
    /// `bridge_alpn`: the name of the protocol inside TLS.
    pub protocol: Option<String>,
}

/// Files in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The certificate, and after it those of the authorities between it and the root.
    pub chain: PathBuf,
    pub key: PathBuf,
    /// `cafile`: where certificates of authorities are looked for that are missing in the chain.
    pub issuers: Option<PathBuf>,
}

/// The authorities whose certificates are trusted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Authorities {
    /// `cafile`: a file in PEM.
    pub file: Option<PathBuf>,
    /// `capath`: a folder with files in PEM.
    pub folder: Option<PathBuf>,
    /// `bridge_tls_use_os_certs`: also those that the operating system trusts.
    pub system: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TlsVersion {
    #[default]
    V12,
    V13,
}

impl ListenerTls {
    /// For clients that need no certificate.
    pub fn new(chain: PathBuf, key: PathBuf) -> Self {
        let certificate = Certificate { chain, key, issuers: None };
        Self { certificate, oldest: TlsVersion::default(), clients: None }
    }

    /// The paths of all files that the settings name.
    pub fn paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let clients = self.clients.as_mut().map(|clients| {
            let authorities = &mut clients.authorities;
            [&mut authorities.file, &mut authorities.folder, &mut clients.revoked]
        });
        self.certificate.paths_mut().chain(clients.into_iter().flatten().flatten())
    }
}

impl BridgeTls {
    /// Without a certificate of its own.
    pub fn new(authorities: Authorities) -> Self {
        let oldest = TlsVersion::default();
        Self { authorities, certificate: None, any_host: false, oldest, protocol: None }
    }

    /// The paths of all files that the settings name.
    pub fn paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let authorities = [&mut self.authorities.file, &mut self.authorities.folder];
        let certificate = self.certificate.as_mut().map(Certificate::paths_mut);
        authorities.into_iter().flatten().chain(certificate.into_iter().flatten())
    }
}

impl Certificate {
    fn paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.chain, &mut self.key].into_iter().chain(&mut self.issuers)
    }
}
