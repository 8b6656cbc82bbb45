//! Tells `twinboard check` whether a system stands still even without a failure: a broker does not
//! start, or a bridge never connects or loops. The table of what each failure loses then means
//! little.
//!
//! A finding with a condition, such as a file that only this computer lacks, does not count.

use super::checks::Harm;
use super::system::{Link, System};
use super::{Finding, Severity};
use crate::conf::mosquitto::is_host;
use crate::conf::reach::Login;

/// Whether the system cannot work, judged by the `findings` that the user sees.
pub fn stands_still(system: &System, findings: &[Finding]) -> bool {
    let serious: Vec<_> =
        findings.iter().filter(|finding| finding.severity > Severity::Note).collect();
    serious.iter().any(|finding| finding.severity == Severity::Error)
        || !serious.is_empty() && system.links().any(|link| never_connects(system, &link, &serious))
}

fn never_connects(system: &System, link: &Link<'_>, findings: &[&Finding]) -> bool {
    let is_in_bridge = |file: &str, line: Option<usize>| {
        let mut lines = link.lines.options.values().chain([&link.lines.connection]);
        line.is_some_and(|line| lines.any(|other| link.at(*other) == (file, line)))
    };
    let has_finding = findings.iter().any(|finding| {
        finding.harm() == Harm::NeverConnectsOrLoops
            && !finding.is_about_a_line()
            && is_in_bridge(&finding.file, finding.line)
    });
    let lacks_file = link.conf.notes.iter().any(|note| {
        note.is_about_unreadable
            && is_in_bridge(&note.file, note.line)
            && link.conf.site().is_none_or(|site| site.doubt(note).is_none())
    });
    let has_no_host = !link.settings.addresses.iter().any(|address| is_host(&address.host));
    let remote_ports = system.remote_node(link).map(|node| node.conf.known_reach());
    let is_shut_out = remote_ports
        .iter()
        .flatten()
        .any(|port| port.listener.port == link.remote_port() && port.login == Login::Impossible);
    has_finding || lacks_file || has_no_host || is_shut_out
}
