//! The list of the linter's checks, and the groups into which their findings fall.
//!
//! A finding is either a *mistake*, or a *loss*: what a correct system loses in a failure, or by
//! its QoS.

mod access;
mod connections;
mod duplicates;
mod losses;
mod mistake;
mod rules;

use self::access::{no_publisher, open_listener};
pub(super) use self::connections::unreachable::is_unreachable;
use self::connections::{
    cluster, no_listener, one_way_peer, refused, same_client_id, service, unreachable,
};
pub(super) use self::duplicates::two_ways::CHECK as TWO_WAYS;
use self::duplicates::{echo, loops, overlap, split_group, two_ways};
use self::losses::{
    burst, default_qos, memory_only, never_queued, no_session, older_mosquitto, qos_cap,
    retain_flag, retained_deletes, second_address,
};
use self::rules::{dead_rule, idle_rule, odd_name, prefix_slash, shadowed, stale_state, undone};
use super::{Check, Finding, Severity};

/// All checks, in the order of their findings with equal severity.
pub static CHECKS: &[&Check] = &[
    &mistake::CHECK,
    &mistake::EMPTY_PREFIX,
    &mistake::MISLEADING,
    &loops::CHECK,
    &service::CHECK,
    &unreachable::CHECK,
    &refused::CHECK,
    &one_way_peer::CHECK,
    &same_client_id::CHECK,
    &cluster::CHECK,
    &echo::CHECK,
    &undone::CHECK,
    &shadowed::CHECK,
    &overlap::CHECK,
    &two_ways::CHECK,
    &split_group::CHECK,
    &dead_rule::CHECK,
    &idle_rule::CHECK,
    &stale_state::CHECK,
    &default_qos::CHECK,
    &qos_cap::CHECK,
    &no_session::CHECK,
    &retained_deletes::CHECK,
    &retain_flag::CHECK,
    &burst::CHECK,
    &never_queued::CHECK,
    &prefix_slash::CHECK,
    &odd_name::CHECK,
    &open_listener::CHECK,
    &mistake::REFUSES_ALL,
    &no_publisher::CHECK,
    &no_listener::CHECK,
    &memory_only::CHECK,
    &second_address::CHECK,
    &older_mosquitto::CHECK,
    &mistake::UNSUPPORTED,
];

/// The checks that find losses. The others find mistakes.
const LOSSES: [&Check; 10] = [
    &burst::CHECK,
    &never_queued::CHECK,
    &default_qos::CHECK,
    &qos_cap::CHECK,
    &no_session::CHECK,
    &retained_deletes::CHECK,
    &retain_flag::CHECK,
    &memory_only::CHECK,
    &second_address::CHECK,
    &older_mosquitto::CHECK,
];

/// The checks that pass on what the parser has found.
pub(super) const ABOUT_A_LINE: [&Check; 4] =
    [&mistake::CHECK, &mistake::EMPTY_PREFIX, &mistake::MISLEADING, &mistake::UNSUPPORTED];
/// The checks about who can connect.
pub(super) const ABOUT_A_PORT: [&Check; 3] =
    [&unreachable::CHECK, &open_listener::CHECK, &mistake::REFUSES_ALL];

/// What a finding means for the system, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Harm {
    DoesNotStart,
    NeverConnectsOrLoops,
    Other,
    MayNotWork,
    Hint,
    OpenPort,
}

impl Check {
    /// The text of `check --explain`, with the sources of what the check knows.
    pub fn explanation(&self) -> String {
        let mut text = format!("{}: {}\n\n{}\n", self.id, self.about, self.why);
        if self.id == service::CHECK.id {
            text += "\nSources:\n";
            for service in twinboard_messaging::broker::service::all() {
                text += &format!("  {}: {}\n", service.name, service.source);
            }
        }
        text
    }
}

impl Finding {
    pub fn harm(&self) -> Harm {
        let is_of = |checks: &[&Check]| checks.iter().any(|check| check.id == self.id);
        let is_about_start = is_of(&[&mistake::CHECK, &mistake::EMPTY_PREFIX]);
        let is_about_connections = is_of(&[
            &refused::CHECK,
            &unreachable::CHECK,
            &mistake::REFUSES_ALL,
            &same_client_id::CHECK,
        ]);
        match self.severity {
            _ if is_of(&[&open_listener::CHECK]) => Harm::OpenPort,
            Severity::Error if is_about_start => Harm::DoesNotStart,
            Severity::Error => Harm::NeverConnectsOrLoops,
            Severity::Warning
                if is_about_start || is_about_connections || is_of(&[&loops::CHECK]) =>
            {
                Harm::NeverConnectsOrLoops
            }
            Severity::Warning => Harm::Other,
            Severity::Note
                if is_about_start
                    || is_about_connections
                    || is_of(&[&service::CHECK, &mistake::MISLEADING, &retain_flag::CHECK]) =>
            {
                Harm::MayNotWork
            }
            Severity::Note => Harm::Hint,
        }
    }

    /// Whether the finding says what the system loses, and is not about a mistake.
    pub fn is_loss(&self) -> bool {
        // The version in the compose file has this fault, so it is a mistake.
        let is_of_own_version = self.is_about_old_mosquitto() && self.severity > Severity::Note;
        LOSSES.iter().any(|check| check.id == self.id) && !is_of_own_version
    }

    /// Whether it says that a broker keeps old retained messages, although nothing fails.
    pub fn is_stale_state(&self) -> bool {
        self.id == retain_flag::CHECK.id && self.severity > Severity::Note
    }

    /// Whether it only says that Twinboard ignores a line of mosquitto.
    pub fn is_ignored_line(&self) -> bool {
        self.id == mistake::UNSUPPORTED.id && self.severity == Severity::Note
    }

    /// Whether the finding comes from the parser of the config file.
    pub fn is_about_a_line(&self) -> bool {
        ABOUT_A_LINE.iter().any(|check| check.id == self.id)
    }

    pub(super) fn is_from_parser(&self) -> bool {
        self.is_about_a_line() || self.id == mistake::REFUSES_ALL.id
    }

    /// Whether it may be wrong if another broker has other settings than its files show.
    pub(super) fn depends_on_other_files(&self) -> bool {
        let of_one_bridge = [
            &default_qos::CHECK,
            &no_session::CHECK,
            &memory_only::CHECK,
            &odd_name::CHECK,
            &prefix_slash::CHECK,
            &shadowed::CHECK,
            &undone::CHECK,
        ];
        of_one_bridge.iter().all(|check| check.id != self.id)
    }

    /// Whether it can stop a real message, but not a simulated one.
    pub fn is_obstacle(&self) -> bool {
        let checks = [&mistake::CHECK, &unreachable::CHECK, &mistake::REFUSES_ALL];
        self.severity > Severity::Note && checks.iter().any(|check| check.id == self.id)
    }

    /// Whether this says what another version of mosquitto does.
    pub fn is_about_old_mosquitto(&self) -> bool {
        self.id == older_mosquitto::CHECK.id
    }
}

/// Line numbers in words: `line 3`, `lines 3, 4 and 7`.
fn lines_text(lines: &[usize]) -> String {
    match lines {
        [] => String::new(),
        [only] => format!("line {only}"),
        _ if lines.len() > 6 => format!("lines {}", twinboard_messaging::text::listed(lines, 4)),
        _ => format!("lines {}", twinboard_messaging::text::joined(lines, "and")),
    }
}
