//! Makes the passwords and the TLS certificates for the real machines of a system.
//!
//! Inside Twinboard, the system runs without them. The user chooses them when it is saved for real
//! machines. The choices and the secrets are kept in `machines.json`, so that saving again gives
//! the same passwords and certificates.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha512};
use twinboard_messaging::broker::password::PasswordHash;

/// In a path, this placeholder stands for the name of the board whose machine gets the file.
pub const BOARD: &str = "{board}";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Security {
    /// Whether each bridge and each device gets a user with a password.
    pub has_passwords: bool,
    pub tls: Tls,
    /// Where the files will be on each machine.
    pub folder: String,
    /// The paths of the user's authority, certificate and key on each machine.
    pub own: [String; 3],
    /// The random seed from which all passwords are derived, so they stay when the system changes.
    secret: String,
    /// The certificate authority that signs the new certificates.
    pub(crate) authority: Option<Pem>,
    /// The new server certificates, by their hosts.
    pub(crate) certificates: BTreeMap<String, Pem>,
}

/// Where the certificates of the brokers come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tls {
    /// The brokers use no TLS.
    None,
    /// Twinboard makes an authority and certificates.
    New,
    /// The user has certificates, at the paths in [`Security::own`].
    Own,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pem {
    pub certificate: String,
    pub key: String,
}

/// The names of new files for the authority, the certificate and the key.
pub(crate) const TLS_FILES: [&str; 3] = ["ca.crt", "server.crt", "server.key"];

impl Default for Security {
    fn default() -> Self {
        let own = TLS_FILES.map(|file| format!("/etc/mosquitto/certs/{file}"));
        Self {
            has_passwords: false,
            tls: Tls::None,
            folder: "/etc/mosquitto".to_owned(),
            own,
            secret: String::new(),
            authority: None,
            certificates: BTreeMap::new(),
        }
    }
}

impl Security {
    /// Makes the secrets that are missing for these hosts, and drops the certificates of others.
    pub(crate) fn complete(&mut self, hosts: impl Iterator<Item = String>) -> Result<(), String> {
        if self.has_passwords && self.secret.is_empty() {
            let mut bytes = [0; 32];
            getrandom::fill(&mut bytes)
                .map_err(|why| format!("there are no random numbers for passwords: {why}"))?;
            self.secret = STANDARD.encode(bytes);
        }
        let mut old = std::mem::take(&mut self.certificates);
        if self.tls != Tls::New {
            return Ok(());
        }
        for host in hosts.collect::<BTreeSet<_>>() {
            let pem = match old.remove(&host) {
                Some(pem) => pem,
                None => issue(&mut self.authority, &host)
                    .map_err(|why| format!("no certificate can be made for {host}: {why}"))?,
            };
            self.certificates.insert(host, pem);
        }
        Ok(())
    }

    fn derive(&self, what: &str) -> Vec<u8> {
        Sha512::new().chain_update(&self.secret).chain_update(what).finalize().to_vec()
    }

    pub(crate) fn password(&self, user: &str) -> String {
        STANDARD
            .encode(self.derive(&format!("password {user}")))
            .chars()
            .filter(char::is_ascii_alphanumeric)
            .take(24)
            .collect()
    }

    /// The line of a password file.
    pub(crate) fn user_line(&self, user: &str, password: &str) -> String {
        let salt = self.derive(&format!("salt {user}"));
        format!(
            "{user}:{}\n",
            PasswordHash::salted(password.as_bytes(), &std::array::from_fn(|at| salt[at]))
        )
    }

    /// The path of a new file on the machine of a board.
    pub(crate) fn path(&self, board: &str, file: &str) -> String {
        format!("{}/{file}", self.folder.trim().trim_end_matches(['/', '\\'])).replace(BOARD, board)
    }

    /// The paths of the authority, the certificate and the key on the machine of a board.
    pub(crate) fn tls_paths(&self, board: &str) -> [String; 3] {
        if self.tls == Tls::Own {
            self.own.clone().map(|path| path.trim().replace(BOARD, board))
        } else {
            TLS_FILES.map(|file| self.path(board, file))
        }
    }
}

/// Issues a certificate for a host. If there is no authority yet, it is made first.
#[cfg(feature = "live")]
fn issue(authority: &mut Option<Pem>, host: &str) -> Result<Pem, rcgen::Error> {
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
        KeyPair, KeyUsagePurpose, SanType,
    };

    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, "Authority of a Twinboard system");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let ca_key =
        authority.as_ref().map_or_else(KeyPair::generate, |pem| KeyPair::from_pem(&pem.key))?;
    if authority.is_none() {
        *authority =
            Some(Pem { certificate: ca.self_signed(&ca_key)?.pem(), key: ca_key.serialize_pem() });
    }
    let mut server = CertificateParams::new([host, "localhost"].map(str::to_owned))?;
    let key = KeyPair::generate()?;
    if host.parse::<core::net::IpAddr>().is_ok() {
        // Mbed TLS 2, which ESP-IDF 4 has, looks for the address only among the DNS names.
        server.subject_alt_names.push(SanType::DnsName(host.try_into()?));
    }
    server.distinguished_name.push(DnType::CommonName, host);
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    Ok(Pem {
        certificate: server.signed_by(&key, &Issuer::new(ca, ca_key))?.pem(),
        key: key.serialize_pem(),
    })
}

#[cfg(not(feature = "live"))]
fn issue(_: &mut Option<Pem>, _: &str) -> Result<Pem, &'static str> {
    Err("the web version cannot create certificates: save the system with the desktop program")
}

#[cfg(all(test, feature = "live"))]
mod tests {
    use x509_parser::extensions::GeneralName::{DNSName, IPAddress};

    use super::*;

    #[test]
    fn an_ip_address_is_also_a_dns_name_of_its_certificate() {
        for (host, expected) in [
            (
                "10.0.0.7",
                &[IPAddress(&[10, 0, 0, 7]), DNSName("localhost"), DNSName("10.0.0.7")][..],
            ),
            ("pi.local", &[DNSName("pi.local"), DNSName("localhost")]),
        ] {
            let text = issue(&mut None, host).expect("a certificate").certificate;
            let (_, pem) = x509_parser::pem::parse_x509_pem(text.as_bytes()).expect("PEM");
            let certificate = pem.parse_x509().expect("X.509");
            let names = certificate.subject_alternative_name().expect("valid").expect("names");
            assert_eq!(names.value.general_names, expected);
        }
    }
}
