//! Finds the remote broker of a bridge: which of several config files is meant by an address such
//! as `localhost:1884` or `hub.example.org`. It compares only names and listeners, and asks no DNS.

use twinboard_messaging::broker::Address;

use super::mosquitto::{DEFAULT_PORT, Listener};

/// A broker, as other machines see it.
#[derive(Debug, Clone, Copy)]
pub struct Reachable<'a> {
    /// The name of its config file, or of the folder of a `mosquitto.conf`. A host may have the
    /// same name.
    pub name: &'a str,
    pub listeners: &'a [Listener],
}

impl Reachable<'_> {
    pub fn listens_on(&self, port: u16) -> bool {
        self.listeners.iter().any(|listener| listener.port == port)
            || self.listeners.is_empty() && port == DEFAULT_PORT
    }

    /// Whether other machines can reach this port.
    pub fn is_open_on(&self, port: u16) -> bool {
        self.listeners.iter().any(|listener| listener.port == port && !listener.is_on_loopback())
    }

    pub(crate) fn is_bound_to(&self, address: &Address) -> bool {
        let mut listeners = self.listeners.iter();
        listeners.any(|listener| {
            listener.port == address.port
                && listener.bind_address.as_deref() == Some(address.host.as_str())
        })
    }
}

/// The indexes of the brokers that `address` can mean in the config file of `brokers[from]`.
/// Usually there is one, or none.
///
/// Brokers that are bound to exactly this address win. Otherwise a broker must listen on the port,
/// and must have the host's name unless the address is the loopback.
#[must_use]
pub fn named(address: &Address, from: usize, brokers: &[Reachable<'_>]) -> Vec<usize> {
    let select = |is_meant: &dyn Fn(&Reachable<'_>) -> bool| -> Vec<usize> {
        // Only one broker of a machine can listen on a port. The files may be from several
        // machines.
        if is_meant(&brokers[from]) {
            return vec![from];
        }
        (0..brokers.len()).filter(|at| is_meant(&brokers[*at])).collect()
    };
    let bound = select(&|broker| broker.is_bound_to(address));
    if !bound.is_empty() {
        return bound;
    }
    let listens = |broker: &Reachable<'_>| broker.listens_on(address.port);
    if address.is_loopback() {
        return select(&listens);
    }
    let host = short_name(&address.host);
    select(&|broker| broker.name.eq_ignore_ascii_case(host) && listens(broker))
}

/// The first part of a host name; the whole, if it is an IP address.
#[must_use]
pub fn short_name(host: &str) -> &str {
    let is_address = host.parse::<core::net::IpAddr>().is_ok();
    if is_address { host } else { host.split('.').next().unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::mosquitto::Config;

    #[test]
    fn the_broker_of_an_address_is_found() {
        let check = |address: &str, confs: [&str; 3], expected: &[usize]| {
            let address = crate::conf::mosquitto::address(address).expect("an address");
            let confs = confs.map(|text| Config::parse("x", text, "host").expect("a config file"));
            let names = ["a", "b", "c"].into_iter().zip(&confs);
            let brokers = names.map(|(name, conf)| Reachable { name, listeners: &conf.listeners });
            let found = named(&address, 0, &brokers.collect::<Vec<_>>());
            assert_eq!(found, expected, "{address}");
        };
        let one = "listener 1884\n";
        let two = "listener 1885 10.0.0.2\n";
        check("localhost:1884", ["", one, two], &[1]);
        check("127.0.0.1:1885", ["", one, two], &[2]);
        check("10.0.0.2:1885", ["", one, two], &[2]);
        check("10.0.0.2:1884", ["", one, two], &[]);
        check("b.example.org:1884", ["", one, two], &[1]);
        check("B:1884", ["", one, two], &[1]);
        check("b:1885", ["", one, two], &[]);
        check("localhost:1884", ["", one, one], &[1, 2]);
        // To itself.
        check("localhost", ["", "", two], &[0]);
        check("a:1884", [one, one, two], &[0]);
        check("localhost:1884", [one, one, two], &[0]);
    }
}
