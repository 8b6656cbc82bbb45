//! The users of a `password_file`, and the check of a password.
//!
//! A check takes from a tenth of a millisecond to a second, as the hash demands. So callers with
//! other clients to serve do it elsewhere: see [`crate::broker::Input::PasswordChecked`].

use std::collections::BTreeMap;

use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use sha2::{Digest, Sha512};

/// The length of all hashes, in bytes.
const HASH_BYTES: usize = 64;

/// The most memory that a hash may need, in KiB. `mosquitto_passwd` uses 46 MiB.
const MAX_MEMORY_KIB: u32 = 1 << 20;

/// The users, with the hashes of their passwords.
pub type Users = BTreeMap<String, PasswordHash>;

/// A password as `mosquitto_passwd` stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PasswordHash {
    method: Method,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Method {
    Sha512,
    /// PBKDF2 with HMAC-SHA512, and its iterations.
    Pbkdf2(u32),
    Argon2id(Params),
}

impl PasswordHash {
    /// Parses `$argon2id$v=19$parameters$salt$hash` of mosquitto 2.1, `$7$iterations$salt$hash` of 2.0, or
    /// `$6$salt$hash`; none if it is no such hash.
    pub fn parse(text: &str) -> Option<Self> {
        let parts: Vec<_> = text.split('$').collect();
        let (method, salt, hash) = match parts[..] {
            ["", "argon2id", "v=19", parameters, salt, hash] => {
                (Method::Argon2id(argon2_parameters(parameters)?), salt, hash)
            }
            ["", "7", iterations, salt, hash] => {
                (Method::Pbkdf2(iterations.parse().ok().filter(|count| *count > 0)?), salt, hash)
            }
            ["", "6", salt, hash] => (Method::Sha512, salt, hash),
            _ => return None,
        };
        // Only the older hashes end with `=`.
        let decode = |text: &str| STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok();
        let salt = decode(salt)?;
        let hash = decode(hash)?;
        (hash.len() == HASH_BYTES).then_some(Self { method, salt, hash })
    }

    /// The text of a hash that is quick to check, and quick to guess.
    pub fn quick(password: &[u8]) -> String {
        format!("$6$${}", STANDARD.encode(Sha512::digest(password)))
    }

    /// The hash whose text is [`Self::quick`].
    pub fn unsalted(password: &[u8]) -> Self {
        Self { method: Method::Sha512, salt: Vec::new(), hash: Sha512::digest(password).to_vec() }
    }

    /// The text of a hash as `mosquitto_passwd` 2.0 writes it. Mosquitto 2.1 reads it, too.
    pub fn salted(password: &[u8], salt: &[u8; 12]) -> String {
        const ITERATIONS: u32 = 101;
        let mut hash = [0; HASH_BYTES];
        pbkdf2::pbkdf2_hmac::<Sha512>(password, salt, ITERATIONS, &mut hash);
        format!("$7${ITERATIONS}${}${}", STANDARD.encode(salt), STANDARD.encode(hash))
    }

    /// Whether this is the hash of `password`.
    pub fn is_of(&self, password: &[u8]) -> bool {
        let mut hash = [0; HASH_BYTES];
        match &self.method {
            Method::Sha512 => {
                let digest = Sha512::new().chain_update(password).chain_update(&self.salt);
                hash.copy_from_slice(&digest.finalize());
            }
            Method::Pbkdf2(iterations) => {
                pbkdf2::pbkdf2_hmac::<Sha512>(password, &self.salt, *iterations, &mut hash);
            }
            Method::Argon2id(parameters) => {
                let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters.clone());
                if argon2.hash_password_into(password, &self.salt, &mut hash).is_err() {
                    return false;
                }
            }
        }
        // It compares all bytes, so that the time does not tell how many are equal.
        hash.iter().zip(&self.hash).fold(0, |differs, (one, other)| differs | (one ^ other)) == 0
    }
}

/// Parses `m=47104,t=1,p=1`: memory in KiB, rounds and lanes.
fn argon2_parameters(text: &str) -> Option<Params> {
    let mut parts = text.split(',');
    let mut number = |name| parts.next()?.strip_prefix(name)?.parse::<u32>().ok();
    let memory = number("m=")?;
    let rounds = number("t=")?;
    let lanes = number("p=")?;
    if memory > MAX_MEMORY_KIB {
        return None;
    }
    Params::new(memory, rounds, lanes, Some(HASH_BYTES)).ok()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The password `right`, by `mosquitto_passwd` 2.0.
    pub(crate) const RIGHT: &str = "$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf/Dh9hS7SIGFKaJERsgIDM+PGw+tXdH\
                                    hWdOlnpTDPNgF0XM0j2+plKD2RZ37ovHpR3+VHR0Vny4uBMg==";

    /// The same in the form of `mosquitto_passwd` 2.1, by Python's argon2-cffi with little memory.
    const ARGON2: &str = "$argon2id$v=19$m=64,t=1,p=1$c2FsdHNhbHRzYWx0$G1N9qhGCK9kcsF+XfOjNehfT4mkBlFeJJ+my\
                          aSSklgkFufolsnBInPFvjqxaVDFrZafMYmOg9KREkC2fjxs+0g";

    #[test]
    fn hashes_of_mosquitto_passwd() {
        // By Python's hashlib: sha512(b"right" + b"salt").
        let sha512 = "$6$c2FsdA==$akeNEeKigph6cnKksPtzP6ESv8q4U+0tR+4UOQ8QmCfWyKAw\
                      38DwUf6X+DaRlV/wVChEz1Gno72R4rXlabVdKg==";
        for text in [RIGHT, sha512, ARGON2, &PasswordHash::quick(b"right")] {
            let hash = PasswordHash::parse(text).expect("a hash");
            assert!(hash.is_of(b"right"), "{text}");
            assert!(!hash.is_of(b"wrong") && !hash.is_of(b""), "{text}");
        }
    }

    #[test]
    fn what_is_no_hash() {
        let other = RIGHT.replace("101", "0");
        let short = "$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf";
        let large = ARGON2.replace("m=64", "m=2000000");
        for text in ["", "right", "$7$", "$5$a$b", "$argon2id$v=19$x$y", &*other, short, &*large] {
            assert_eq!(PasswordHash::parse(text), None, "{text}");
        }
    }
}
