//! Parses the TLS and WebSocket options of listeners and bridges. It does not read the files that
//! they name.
//!
//! [`TransportOptions`] collects the lines of one listener or bridge. Only at the end can it tell
//! whether they fit together, for example whether a certificate has its key. So it keeps some lines
//! as a *place*: a [`Mistake`] that has its file and line, but no message yet.

use std::path::PathBuf;

use twinboard_messaging::broker::Transport;
use twinboard_messaging::broker::transport::{
    Authorities, BridgeTls, Certificate, ClientCertificates, ListenerTls, Protocol, TlsVersion,
    UserInCertificate,
};

use super::line::Line;
use super::listener::KEEP_DEFAULT_PORT;
use super::options::{self, Section};
use super::reader::ConfReader;
use crate::conf::error::{Mistake, MistakeKind};

/// How a bridge gets TLS, in every version of mosquitto.
pub(crate) const ADD_TLS: &str = "add `bridge_cafile FILE`, with the authority that signed the \
                                  remote broker's certificate, or on Linux `bridge_capath \
                                  /etc/ssl/certs` for a well-known authority";
const VERSIONS: &str = "it takes tlsv1.2 or tlsv1.3";

/// The options of one listener or bridge. Those of bridges begin with `bridge_`.
#[derive(Debug, Default)]
pub(super) struct TransportOptions {
    pub(super) protocol: Protocol,
    /// The number of the line `protocol text`.
    pub(super) text_line: Option<usize>,
    authorities: Authorities,
    certfile: Option<PathBuf>,
    keyfile: Option<PathBuf>,
    crlfile: Option<PathBuf>,
    oldest: TlsVersion,
    pub(super) require_certificate: bool,
    /// The place of `use_identity_as_username true`.
    use_identity: Option<Mistake>,
    /// The place of `use_subject_as_username true`.
    use_subject: Option<Mistake>,
    /// `bridge_insecure`: the remote certificate need not match the host name.
    any_host: bool,
    alpn: Option<String>,
    /// The place of the first line that asks for TLS.
    first: Option<Mistake>,
    /// The place of the last line that names the certificate or the key.
    of_certificate: Option<Mistake>,
}

/// Reads the line if it is a TLS option of listeners. Warns if it seems to be meant for a bridge.
pub(super) fn read(reader: &mut ConfReader<'_>, line: &Line<'_>) -> Result<bool, Mistake> {
    let Some(option) = options::find(line.option) else { return Ok(false) };
    if !option.is_for_tls || option.section == Section::Bridge {
        return Ok(false);
    }
    let place = reader.mistake(line, Mistake::default());
    let of_bridge = format!("bridge_{}", line.option);
    let listener = reader.listeners.current().map(|listener| listener.line);
    if reader.bridge().is_some_and(|bridge| Some(bridge.lines.connection) > listener)
        && options::find(&of_bridge).is_some()
    {
        let help = format!(
            "for the bridge, write `{of_bridge}`, but only if the remote port has TLS; for a \
             listener, move the line directly below its `listener`; if neither has TLS, remove \
             the line"
        );
        // Options such as `certfile` need no `listener` line: they open the default listener.
        if listener.is_none() && option.section == Section::Listener {
            let what = format!("`{}` belongs to a listener, not to this bridge", line.option);
            reader.remarks.clear();
            reader.reject_unless_for_mosquitto(
                reader.mistake(line, Mistake::new(what).with_help(help)),
            );
            return Ok(true);
        }
        let what = format!("`{}` belongs to the listener above, not to this bridge", line.option);
        reader.remarks.push(Mistake::misleading(what, help));
    }
    reader.listeners.transport().read(line, place)?;
    Ok(true)
}

/// Adds a note for each version of TLS that mosquitto refuses when it opens a listener or connects
/// a bridge.
pub(super) fn check_versions(reader: &mut ConfReader<'_>) {
    for ((section, name), (line, _)) in &reader.order.last {
        if name.ends_with("tls_version")
            && !matches!(line.value.trim_ascii(), "tlsv1.1" | "tlsv1.2" | "tlsv1.3")
        {
            let what = format!("`{name}` does not accept `{}`", line.value);
            let stops = reader.order.last.contains_key(&(*section, "certfile"));
            let note = if stops {
                Mistake::refused(what, VERSIONS)
            } else {
                Mistake::misleading(what, VERSIONS)
            };
            reader.config.notes.push(reader.mistake(line, note));
        }
    }
}

impl TransportOptions {
    /// Reads an option of TLS. `place` is the line as a mistake without a message.
    pub(super) fn read(&mut self, line: &Line<'_>, place: Mistake) -> Result<(), Mistake> {
        let mut asks_for_tls = true;
        if line.option.ends_with("certfile") || line.option.ends_with("keyfile") {
            self.of_certificate = Some(place.clone());
        }
        match line.option.strip_prefix("bridge_").unwrap_or(line.option) {
            "cafile" => self.authorities.file = Some(line.value.into()),
            "capath" => self.authorities.folder = Some(line.value.into()),
            "certfile" => self.certfile = Some(line.value.into()),
            "keyfile" => self.keyfile = Some(line.value.into()),
            "crlfile" => self.crlfile = Some(line.value.into()),
            "require_certificate" => {
                self.require_certificate = line.flag();
                asks_for_tls = self.require_certificate;
            }
            // Without TLS, these two have no effect.
            "use_identity_as_username" => {
                self.use_identity = if line.flag() { Some(place) } else { None };
                return Ok(());
            }
            "use_subject_as_username" => {
                self.use_subject = if line.flag() { Some(place) } else { None };
                return Ok(());
            }
            "tls_use_os_certs" => {
                self.authorities.system = line.flag();
                asks_for_tls = self.authorities.system;
            }
            "insecure" => {
                self.any_host = line.flag();
                asks_for_tls = self.any_host;
            }
            "alpn" => self.alpn = Some(line.value.to_owned()),
            "tls_version" => {
                self.oldest = match line.words().next() {
                    Some("tlsv1.3") => TlsVersion::V13,
                    // TLS 1.2 is the oldest version that Twinboard uses.
                    Some("tlsv1.2" | "tlsv1.1" | "tlsv1") => TlsVersion::V12,
                    _ => {
                        return Err(Mistake::misleading(
                            format!("`{}` does not accept `{}`", line.option, line.value),
                            VERSIONS,
                        ));
                    }
                };
                asks_for_tls =
                    !line.value.starts_with("tlsv1.1") && line.words().next() != Some("tlsv1");
            }
            _ => return Ok(()),
        }
        if asks_for_tls {
            self.first.get_or_insert(place);
        }
        Ok(())
    }

    /// Whether every client has a certificate that names its user.
    pub(super) fn certificates_name_users(&self) -> bool {
        (self.use_identity.is_some() || self.use_subject.is_some()) && self.first.is_some()
    }

    /// The line of a certificate without its key, or of a key without its certificate.
    pub(super) fn half_certificate(&self) -> Option<usize> {
        if self.certfile.is_some() == self.keyfile.is_some() {
            return None;
        }
        self.of_certificate.as_ref()?.line
    }

    /// The first line that asks for TLS.
    pub(super) fn first_line(&self) -> Option<usize> {
        self.first.as_ref()?.line
    }

    /// The transport of a listener, as far as it is known, and the mistake in its options.
    pub(super) fn listener(self) -> (Transport, Option<Mistake>) {
        let plain = Transport { protocol: self.protocol, tls: None };
        let Some(first) = self.first else { return (plain, None) };
        let has_files = self.certfile.is_some()
            || self.keyfile.is_some()
            || self.authorities != Authorities::default();
        let missing = match (&self.certfile, &self.keyfile) {
            (Some(_), _) => "`keyfile FILE`",
            (None, Some(_)) => "`certfile FILE`",
            (None, None) => "`certfile FILE` and `keyfile FILE`",
        };
        let (Some(chain), Some(key)) = (self.certfile, self.keyfile) else {
            let kind = if has_files { MistakeKind::Invalid } else { MistakeKind::Misleading };
            let what = "a listener with TLS needs a certificate and its key";
            let help = format!(
                "if all clients of this port use TLS, add {missing}; otherwise, remove the \
                 listener's TLS options"
            );
            let mistake =
                misleading_at(self.of_certificate.as_ref().unwrap_or(&first), what, &help);
            return (plain, Some(mistake.with_kind(kind)));
        };
        let certificate = Certificate { chain, key, issuers: self.authorities.file.clone() };
        // Mosquitto prefers the common name to the subject.
        let user = self.use_identity.map(|place| (UserInCertificate::CommonName, place));
        let user = user.or(self.use_subject.map(|place| (UserInCertificate::Subject, place)));
        let mistake = match &user {
            Some((_, place)) if !self.require_certificate => Some(misleading_at(
                place,
                "no client could connect: the user name is to be taken from the client's \
                 certificate, but the listener does not ask for a certificate",
                "set `require_certificate` to `true`; without this line, clients need no \
                 certificate",
            )),
            _ if self.require_certificate && self.authorities == Authorities::default() => {
                Some(misleading_at(
                    &first,
                    "no client could connect: the listener requires certificates, but does not \
                     say which authority must have signed them",
                    "add `cafile FILE`, with the authority that signed the certificates of the \
                     clients",
                ))
            }
            _ => None,
        };
        // Without an authority, no certificate is accepted.
        let authorities =
            if self.require_certificate { self.authorities } else { Authorities::default() };
        let user = user.map(|(user, _)| user);
        let clients = if self.require_certificate || user.is_some() {
            Some(ClientCertificates { authorities, revoked: self.crlfile, user })
        } else {
            None
        };
        let tls = Some(ListenerTls { certificate, oldest: self.oldest, clients });
        (Transport { tls, ..plain }, mistake)
    }

    /// The TLS of a bridge, if it uses any, and the mistake in its options.
    pub(super) fn bridge(self) -> (Option<BridgeTls>, Option<Mistake>) {
        let Some(first) = self.first else { return (None, None) };
        if self.authorities == Authorities::default() {
            let what = "the bridge would not use TLS, because no option says which certificate \
                        authority it trusts";
            let mut help = format!(
                "if the remote port has no TLS, remove the bridge's TLS options; if it has, \
                 {ADD_TLS}"
            );
            if self.certfile.is_some() && self.keyfile.is_none() {
                help += ". If `bridge_certfile` has that authority, rename it to `bridge_cafile`";
            }
            return (None, Some(misleading_at(&first, what, &help)));
        }
        let mistake = (self.certfile.is_some() != self.keyfile.is_some()).then(|| {
            misleading_at(
                self.of_certificate.as_ref().unwrap_or(&first),
                "a certificate of the bridge needs a key, and a key needs a certificate",
                "give both `bridge_certfile` and `bridge_keyfile`, or neither",
            )
        });
        let issuers = self.authorities.file.clone();
        let certificate =
            self.certfile.zip(self.keyfile).map(|(chain, key)| Certificate { chain, key, issuers });
        let tls = BridgeTls {
            authorities: self.authorities,
            certificate,
            any_host: self.any_host,
            oldest: self.oldest,
            protocol: self.alpn,
        };
        (Some(tls), mistake)
    }

    /// The mistake for TLS options that belong to no listener. If `notes` already says that
    /// mosquitto refuses the line, that note is removed.
    pub(super) fn without_listener(
        self,
        notes: &mut Vec<Mistake>,
        opens_further_port: bool,
    ) -> Option<Mistake> {
        let first = self.first.clone()?;
        let refusal = notes.iter().position(|note| {
            (&note.file, note.line, note.kind) == (&first.file, first.line, MistakeKind::Refused)
        });
        let kind = match refusal.map(|at| notes.remove(at)) {
            Some(_) => MistakeKind::Invalid,
            None => self.listener().1.map_or(MistakeKind::Misleading, |mistake| mistake.kind),
        };
        let what = "this option is before the `listener` that it belongs to";
        let help = if opens_further_port {
            KEEP_DEFAULT_PORT
        } else {
            "move it below a `listener` line of this file"
        };
        Some(misleading_at(&first, what, help).with_kind(kind))
    }
}

/// Gives a place its message. The kind is `Misleading`, because mosquitto starts with such lines,
/// but then uses no TLS or lets no client in.
fn misleading_at(place: &Mistake, what: &str, help: &str) -> Mistake {
    Mistake {
        kind: MistakeKind::Misleading,
        message: what.to_owned(),
        help: Some(help.to_owned()),
        ..place.clone()
    }
}
