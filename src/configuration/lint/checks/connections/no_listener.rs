//! Finds bridges that seem to lead to a broker of the system, and reach none.

use twinboard_messaging::broker::is_loopback;
use twinboard_messaging::text::joined;

use crate::conf::remote::short_name;
use crate::lint::system::{Link, Node};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "nobody-there",
    about: "a bridge whose address matches no listener in these config files",
    why: "The bridge tries to connect again and again, unless another program listens there. The other checks do \
         not know where it leads: a loop over that broker is not found. If several brokers listen on that port, \
         `check` cannot tell which one is meant: name it with `--address`. Of a bridge's several \
         addresses, the first one that leads to your files counts.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links().filter(|link| link.remote_node.is_none() && link.service().is_none())
    {
        let address = link.settings.addresses.iter().find(|address| is_loopback(&address.host));
        let Some(address) = address else {
            similar_name(system, &link, found);
            continue;
        };
        let what = format!("no config file has a listener at {address}, or more than one has");
        let fix = "correct the port, or check the remote broker's file together with this one";
        let at = link.at(link.lines.line_or_start("address"));
        found.add(Severity::Note, at, what, fix);
    }
}

/// Notes a bridge whose host is named like a broker of the system, but was not resolved to that
/// broker.
fn similar_name(system: &System, link: &Link<'_>, found: &mut Findings) {
    if link.conf.site().is_none() {
        return;
    }
    let Some(address) = link.settings.addresses.first() else { return };
    let host = short_name(&address.host);
    let others = system.nodes.iter().enumerate().filter(|(at, _)| *at != link.local_node);
    let mut others = others.map(|(_, node)| node);
    let at = link.at(link.lines.line_or_start("address"));
    let has_other_port = |Node { name, conf, .. }: &&Node| {
        name == host && !conf.listens_on(address.port) && !conf.may_have_unseen_listeners()
    };
    if let Some(Node { name, conf, .. }) = others.clone().find(has_other_port) {
        let what = format!(
            "`{name}` does not listen on port {}, so {address} is assumed to be a broker outside these files",
            address.port
        );
        let ports = joined(conf.ports(), "or");
        found.add(Severity::Note, at, what, format!("if you mean `{name}`, use its port {ports}"));
    } else if let Some(Node { name, .. }) =
        others.find(|Node { name, .. }| name.len() > 2 && host != *name && host.contains(name))
    {
        let what = format!(
            "{address} is assumed to be a broker outside these files, so loops and duplicates through it are not found"
        );
        let fix = format!("if it is {name}, add `--address {address}={name}`");
        found.add(Severity::Note, at, what, fix);
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect;

    #[test]
    fn addresses() {
        let check = |address: &str, expected: &[&str]| {
            let text =
                format!("listener 1884 localhost\nconnection a\naddress {address}\ntopic b in 2\n");
            expect(&CHECK, &text, expected);
        };
        check("elsewhere:1885", &[]);
        check("localhost:1884", &[]);
        check(
            "localhost:1885",
            &[
                "a.conf:3 note: no config file has a listener at localhost:1885, or more than one has",
            ],
        );
    }
}
