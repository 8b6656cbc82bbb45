//! Parses `host[:port]`, the address of a broker. There are three parsers:
//!
//! - [`address`] forgives what people type or paste, such as `MQTT://Hub:1883/`.
//! - [`parse`] is strict, and serves the options that only Twinboard has.
//! - [`of_bridge`] reads an `address` line as mosquitto does, and warns of surprises.

use twinboard_messaging::broker::Address;

use super::value::{Remarks, loose_number, parse_in_range};
use crate::conf::characters::first_odd;
use crate::conf::error::Mistake;

pub const DEFAULT_PORT: u16 = 1883;
pub(crate) const TLS_PORT: u16 = 8883;
const PORTS: std::ops::RangeInclusive<i64> = 1..=65_535;

/// Parses an address that is not in a conf file, for example from the command line.
///
/// # Errors
/// What is wrong with it, in words.
pub fn address(text: &str) -> Result<Address, String> {
    parse_leniently(text).map_err(|error| match error.help {
        Some(help) => format!("{}; {help}", error.message),
        None => error.message,
    })
}

/// Parses an address as people type or paste it: in any letter case, with blanks, or as a URL.
fn parse_leniently(text: &str) -> Result<Address, Mistake> {
    let plain =
        text.trim_matches(|c: char| c.is_whitespace() || "\"'<>".contains(c)).to_lowercase();
    let rest = match plain.split_once("://") {
        None => &*plain,
        Some(("mqtt" | "tcp", rest)) => rest,
        Some((scheme, _)) => {
            return Err(Mistake::new(format!("`{scheme}://` is not plain MQTT"))
                .with_help("write HOST:PORT"));
        }
    };
    if rest.contains('@') {
        return Err(Mistake::new("an address must not contain a user name or a password")
            .with_help("write HOST:PORT"));
    }
    // Both `hub : 1883` and `hub 1883` become `hub:1883`.
    let parts: Vec<_> = rest
        .trim_end_matches('/')
        .split(':')
        .map(|part| part.split_whitespace().collect::<Vec<_>>().join(":"))
        .collect();
    let address = parse(&parts.join(":")).map_err(|mistake| mistake.with_cause(first_odd(text)))?;
    if !is_host(&address.host) {
        let what = format!("`{}` is not a valid host", text.trim().escape_debug());
        return Err(Mistake::new(what).with_help("write HOST:PORT").with_cause(first_odd(text)));
    }
    Ok(address)
}

/// Parses `host`, `host:port`, `[ipv6]`, `[ipv6]:port` and mosquitto's own form `ipv6:port`.
pub(super) fn parse(text: &str) -> Result<Address, Mistake> {
    parse_with(text, DEFAULT_PORT)
}

/// Like [`parse`], with another default port.
pub(super) fn parse_with(text: &str, default_port: u16) -> Result<Address, Mistake> {
    let (host, port) = split_host_and_port(text)?;
    if host.is_empty() {
        return Err(Mistake::new(format!("`{text}` names no host")));
    }
    let port = match port {
        None => default_port,
        Some(digits) => parse_in_range("port", digits, &PORTS)?,
    };
    Ok(Address { host: host.to_ascii_lowercase(), port })
}

/// Parses a word of an `address` line as mosquitto does: the digits after the last colon are the
/// port.
pub(super) fn of_bridge(word: &str, remarks: &mut Remarks) -> Result<Address, Mistake> {
    if word.starts_with('[')
        && let Ok(address) = parse(word)
    {
        remarks.push(Mistake::misleading(
            "mosquitto reads the brackets as a part of the host, and never connects",
            format!("write `{address}`"),
        ));
        return Ok(address);
    }
    // Such a host has no address anyway, and its name goes into messages and traces.
    let word = &without_login(word).unwrap_or_else(|| word.to_owned());
    let help = if word.contains(['$', '{']) {
        "mosquitto fills in no placeholders: write `HOST:PORT`, or check the file that is made \
         from this template"
    } else {
        "write only `HOST:PORT`"
    };
    let (host, port) = match word.rsplit_once(':') {
        Some((host, port)) => (
            host,
            loose_number("port", port, &PORTS, remarks)
                .map_err(|mistake| mistake.with_help(help))?,
        ),
        None => (word.as_str(), DEFAULT_PORT),
    };
    if !is_host(host) {
        remarks.push(Mistake::misleading(
            format!("`{host}` is read as the host, so the bridge never connects"),
            help,
        ));
    }
    Ok(Address { host: host.to_ascii_lowercase(), port })
}

/// The address with `***` for its login, if it has one as a URL does. A template's `@HOST@` is none.
pub(crate) fn without_login(word: &str) -> Option<String> {
    let (login, rest) = word.rsplit_once('@')?;
    if login.starts_with('@') { None } else { Some(format!("***@{rest}")) }
}

/// Whether the text can be a host name or an IP address.
pub(crate) fn is_host(text: &str) -> bool {
    let is_name = text.starts_with(char::is_alphanumeric)
        && text.chars().all(|c| c.is_alphanumeric() || "-._".contains(c));
    // An IPv6 address may name its interface.
    is_name
        || text
            .split('%')
            .next()
            .is_some_and(|address| address.parse::<core::net::Ipv6Addr>().is_ok())
}

fn split_host_and_port(text: &str) -> Result<(&str, Option<&str>), Mistake> {
    if let Some(rest) = text.strip_prefix('[') {
        let Some((host, after)) = rest.split_once(']') else {
            return Err(Mistake::new(format!("`{text}` has no closing bracket")));
        };
        return match (after, after.strip_prefix(':')) {
            ("", _) => Ok((host, None)),
            (_, Some(port)) => Ok((host, Some(port))),
            _ => Err(Mistake::new(format!("after the bracket of `{text}` only :port can follow"))),
        };
    }
    match text.rsplit_once(':') {
        None => Ok((text, None)),
        // Mosquitto takes the part after the last colon as the port, so `::1` would lose its end.
        Some((host, _)) if host.ends_with(':') => {
            Err(Mistake::new(format!("`{text}` has no port"))
                .with_help("write an IPv6 address in brackets: `[::1]:1883`"))
        }
        Some((host, port)) => Ok((host, Some(port))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        let check = |text: &str, host: &str, port: u16| {
            let address = parse(text).expect("an address");
            assert_eq!((address.host.as_str(), address.port), (host, port), "{text}");
        };
        check("localhost", "localhost", 1883);
        check("localhost:1884", "localhost", 1884);
        check("127.0.0.1:1", "127.0.0.1", 1);
        check("[::1]", "::1", 1883);
        check("[fe80::2]:1885", "fe80::2", 1885);
        check("::1:1885", "::1", 1885);
    }

    #[test]
    fn invalid_addresses() {
        let check = |text: &str, expected: &str| {
            let error = parse(text).expect_err("no address").message;
            assert!(error.contains(expected), "{text}: {error}");
        };
        check("a:", "takes a number, not ``");
        check("a:0", "from 1 to 65535, not 0");
        check("a:65536", "from 1 to 65535, not 65536");
        check("a:b", "takes a number, not `b`");
        check(":1883", "names no host");
        check("::1", "has no port");
        check("[::1", "no closing bracket");
        check("[::1]1883", "only :port can follow");
    }

    #[test]
    fn addresses_as_people_write_them() {
        for text in [
            "Hub",
            " hub:1883\u{a0}",
            "MQTT://HUB:1883/",
            "tcp://hub",
            "hub : 1883",
            "hub 1883",
            "<mqtt://hub/>",
        ] {
            assert_eq!(address(text).expect(text).to_string(), "hub:1883");
        }
        for text in ["mqtts://hub", "mqtt://ann:hidden@hub", "hub/topic", "a\nlistener 1"] {
            assert!(!address(text).expect_err(text).contains("hidden"));
        }
    }
}
