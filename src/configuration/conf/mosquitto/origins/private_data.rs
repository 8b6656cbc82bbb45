//! What is known about a broker beyond the public fields of its `Config`, grouped by subject. Line
//! numbers count through the joined text.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use twinboard_messaging::broker::CoreOptions;

use crate::conf::advice::allow::AllowedLine;
use crate::conf::advice::correction::Corrections;
use crate::conf::mosquitto::plugin::Plugin;
use crate::conf::reach::ListenerReach;
use crate::conf::site::{Image, Site};

/// The values of the options for which the released settings types have no field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MoreSettings {
    /// The listeners with `protocol text`, by their indexes in the configuration.
    pub text_listeners: BTreeSet<usize>,
    /// Whether the clients of text listeners can connect while the broker is a standby.
    pub holds_text_clients: bool,
    pub core: CoreOptions,
    /// `MQTT_BROKER_ENABLED=false`, which no reload can change.
    pub is_disabled: bool,
    pub plugins: Vec<Plugin>,
}

impl MoreSettings {
    /// The options that Twinboard's broker applies.
    pub(crate) fn for_broker(&self) -> Self {
        Self { plugins: Vec::new(), ..self.clone() }
    }

    /// The options that have other values in `other`. Each needs a restart.
    pub fn changed_options(&self, other: &Self) -> Vec<&'static str> {
        let Self { text_listeners, holds_text_clients, core, is_disabled: _, plugins: _ } = self;
        let all = [
            ("protocol", *text_listeners != other.text_listeners),
            ("hold_text_clients", *holds_text_clients != other.holds_text_clients),
            ("work_ms", core.work != other.core.work),
        ];
        all.into_iter().filter(|(_, differs)| *differs).map(|(option, _)| option).collect()
    }
}

/// The lines and files that decide who can connect.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessSources {
    /// The line that decides how clients log in, by the line of their listener.
    pub logins: BTreeMap<usize, usize>,
    /// The lines of the listeners that `bind_interface` keeps on the loopback.
    pub on_loopback_interface: BTreeSet<usize>,
    /// The lines of the listeners whose loopback address some builds of mosquitto ignore.
    pub doubtful_addresses: BTreeSet<usize>,
    /// The line with `per_listener_settings true`.
    pub per_listener: Option<usize>,
    /// The line of a certificate without its key, or of a key without its certificate, by the line
    /// of their listener.
    pub half_certificates: BTreeMap<usize, usize>,
    /// The names of the password files and ACLs, as mistakes have them.
    pub files: BTreeSet<String>,
    /// The texts of the password files and ACLs that may be on no disk, by their names.
    pub unsaved: BTreeMap<String, String>,
}

/// The lines whose effect is not known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Unread {
    /// The `include_dir` lines whose files cannot be read.
    pub includes: Vec<usize>,
    /// The lines of another broker's config file that are not translated, each with the name of its
    /// option. These numbers count through that file.
    pub options: Vec<(usize, String)>,
}

/// Which findings the user has silenced, and how mistakes can be fixed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Advice {
    /// What the comments in all files of the broker allow, also in its ACL and its compose file.
    pub allowed: Vec<AllowedLine>,
    pub corrections: Corrections,
    /// The line of `log_dest file`. The line numbers of the options have only the last `log_dest`.
    pub log_file_line: Option<usize>,
    /// Whether `max_keepalive` is below 10. The settings lack the value for a version that ignores it.
    pub has_short_max_keepalive: bool,
}

/// Which software the real broker is, where it runs, and how it is reached.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deployment {
    /// None for the broker of a scenario.
    pub site: Option<Arc<Site>>,
    /// The mosquitto of its container; none if it has no container, or another image.
    pub image: Option<Image>,
    /// Its name, if it is neither Twinboard's nor mosquitto. Its failures cannot be simulated.
    pub other_broker: Option<&'static str>,
    /// Whether the file only describes a broker that runs outside the lab.
    pub is_external: bool,
    /// Whether rumqttd runs as it is, even with `persistence true`.
    pub is_without_journal: bool,
    /// The authority of its certificate, if it runs outside the lab and has TLS.
    pub cafile: Option<PathBuf>,
    pub reach: Vec<ListenerReach>,
}

/// The programs of a scenario that connect to the broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Programs {
    /// The user name and the port with which each program connects.
    pub logins: BTreeMap<String, (Option<String>, u16)>,
    /// The names of the programs that the user has written. What they publish is not known.
    pub commands: Vec<String>,
}
