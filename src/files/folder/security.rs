//! The passwords and certificates of a system's real machines. The lab itself runs without them.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha512};

use crate::broker::password::PasswordHash;

/// In a path, it stands for the name of each board.
pub(crate) const BOARD: &str = "{board}";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Security {
    /// Whether each bridge and each device gets a user with a password.
    pub has_passwords: bool,
    pub tls: Tls,
    /// Where the files will be on each machine.
    pub folder: String,
    /// The paths of the user's authority, certificate and key on each machine.
    pub own: [String; 3],
    /// All passwords follow from it, so they stay when the system changes.
    secret: String,
    pub(crate) authority: Option<Pem>,
    /// By the host.
    pub(crate) certificates: BTreeMap<String, Pem>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Tls {
    None,
    New,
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
    /// Makes the secrets that are missing for these hosts.
    pub(crate) fn complete(&mut self, hosts: impl Iterator<Item = String>) -> Result<(), String> {
        if self.has_passwords && self.secret.is_empty() {
            let mut bytes = [0; 32];
            getrandom::fill(&mut bytes)
                .map_err(|why| format!("there are no random numbers for passwords: {why}"))?;
            self.secret = STANDARD.encode(bytes);
        }
        let mut old = std::mem::take(&mut self.certificates);
        for host in
            hosts.filter(|_| self.tls == Tls::New).collect::<std::collections::BTreeSet<_>>()
        {
            let pem = old.remove(&host).map_or_else(|| issue(&mut self.authority, &host), Ok);
            self.certificates.insert(
                host.clone(),
                pem.map_err(|why| format!("no certificate can be made for {host}: {why}"))?,
            );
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

    /// The paths of the authority, the certificate and the key there.
    pub(crate) fn tls_paths(&self, board: &str) -> [String; 3] {
        if self.tls == Tls::Own {
            self.own.clone().map(|path| path.trim().replace(BOARD, board))
        } else {
            TLS_FILES.map(|file| self.path(board, file))
        }
    }
}

/// A certificate for a host. The first one makes the authority, too.
#[cfg(feature = "live")]
fn issue(authority: &mut Option<Pem>, host: &str) -> Result<Pem, rcgen::Error> {
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
        KeyPair, KeyUsagePurpose, SanType,
    };

    let mut own = CertificateParams::default();
    own.distinguished_name.push(DnType::CommonName, "Authority of a Twinboard system");
    own.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    own.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let own_key =
        authority.as_ref().map_or_else(KeyPair::generate, |known| KeyPair::from_pem(&known.key))?;
    if authority.is_none() {
        *authority = Some(Pem {
            certificate: own.self_signed(&own_key)?.pem(),
            key: own_key.serialize_pem(),
        });
    }
    let (mut server, key) =
        (CertificateParams::new([host, "localhost"].map(str::to_owned))?, KeyPair::generate()?);
    if host.parse::<core::net::IpAddr>().is_ok() {
        // Mbed TLS 2, which ESP-IDF 4 has, looks for the address only among the DNS names.
        server.subject_alt_names.push(SanType::DnsName(host.try_into()?));
    }
    server.distinguished_name.push(DnType::CommonName, host);
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    Ok(Pem {
        certificate: server.signed_by(&key, &Issuer::new(own, own_key))?.pem(),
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
