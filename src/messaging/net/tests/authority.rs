//! Makes certificates and TLS settings for tests.

use std::path::PathBuf;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;

use crate::broker::transport::{Authorities, BridgeTls, Certificate, ListenerTls, TlsVersion};

/// A certificate authority, and a folder with its own certificate (`ca`) and those that it signed.
pub(super) struct Authority {
    pub folder: TempDir,
    pub issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(super) fn new() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let mut params = CertificateParams::default();
        let key = KeyPair::generate().expect("a key");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "test authority");
        let certificate = params.self_signed(&key).expect("a certificate");
        std::fs::write(folder.path().join("ca"), certificate.pem()).expect("written");
        Self { folder, issuer: Issuer::new(params, key) }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn authorities(&self) -> Authorities {
        Authorities { file: Some(self.path("ca")), ..Authorities::default() }
    }

    /// A certificate for this host, which is also its common name.
    pub(super) fn sign(
        &self,
        host: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Certificate {
        let mut params = CertificateParams::new([host.to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, host);
        change(&mut params);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        let path = self.path(&format!("{host}.key"));
        let files = Certificate { chain: self.path(host), key: path, issuers: None };
        std::fs::write(&files.chain, certificate.pem()).expect("written");
        std::fs::write(&files.key, key.serialize_pem()).expect("written");
        files
    }

    /// The settings of a listener whose certificate for `localhost` this authority has signed.
    pub(super) fn listener_tls(&self) -> ListenerTls {
        let certificate = self.sign("localhost", |_| {});
        ListenerTls { certificate, oldest: TlsVersion::V12, clients: None }
    }

    /// The settings of a client that trusts only this authority, and has no certificate itself.
    pub(super) fn client_tls(&self) -> BridgeTls {
        BridgeTls {
            authorities: self.authorities(),
            certificate: None,
            any_host: false,
            oldest: TlsVersion::V12,
            protocol: None,
        }
    }
}
