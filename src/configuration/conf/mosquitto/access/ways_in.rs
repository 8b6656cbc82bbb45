//! Decides whether Twinboard's broker may open real ports with a config file: each way in must obey
//! the file's logins and addresses.
//!
//! MQTT, WebSocket, HTTP and lines of text all become a CONNECT at their listener, which the broker
//! checks with that listener's rules. The links of a standby and of a cluster pass by those rules, so
//! they need a secret unless the broker is open to everybody anyway.
//!
//! A [refusal](StartRefusal) is no mistake of the file. In simulated time nobody can come in, so saved
//! runs and links play regardless.

use twinboard_messaging::broker::{Access, Settings};

use crate::conf::error::{ConfError, Mistake};
use crate::conf::mosquitto::reader::ConfReader;
use crate::conf::mosquitto::{Config, Listener, cluster, standby};

/// How a broker is started with real ports. Each variant also has the refusals of those above it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Start {
    /// As the broker of a board.
    InLab,
    /// By `twinboard broker`.
    Daemon,
    /// By `twinboard broker`, with the rights of root.
    DaemonAsRoot,
}

/// A line with which the broker does not start in this way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartRefusal {
    start: Start,
    pub(in crate::conf::mosquitto) mistake: Mistake,
}

impl Config {
    /// The lines with which Twinboard's broker must not be started in this way.
    pub fn refusals(&self, start: Start) -> Vec<Mistake> {
        let refusals = self.start_refusals.iter().filter(|refusal| refusal.start <= start);
        refusals.map(|refusal| refusal.mistake.clone()).collect()
    }

    /// # Errors
    /// With the [refusals](Self::refusals), if there are any.
    pub fn check_start(&self, start: Start) -> Result<(), ConfError> {
        let mistakes = self.refusals(start);
        if mistakes.is_empty() { Ok(()) } else { Err(ConfError { mistakes }) }
    }

    /// The option whose lack would leave a link of the running broker open, although `reloaded`
    /// restricts clients. A reload ends no link, and of their options it applies only a standby's secret.
    pub fn link_that_stays_open(&self, reloaded: &Self) -> Option<&'static str> {
        let Settings { standby, cluster, .. } = &self.settings;
        if !reloaded.restricts_clients() {
            None
        } else if cluster.as_ref().is_some_and(|cluster| cluster.secret.is_empty()) {
            Some("cluster_secret")
        } else if standby.as_ref().is_some_and(|standby| standby.secret.is_empty())
            && reloaded.settings.standby.is_none()
        {
            Some("standby_secret")
        } else {
            None
        }
    }

    /// Whether a listener refuses some clients, or keeps some topics from them.
    fn restricts_clients(&self) -> bool {
        let settings = &self.settings;
        let mut rules = settings.access.by_port.values().chain([&settings.access.common]);
        let mut limits = settings.limits_by_port.values().chain([&settings.limits]);
        let needs_certificate = |listener: &Listener| {
            listener.transport.tls.as_ref().is_some_and(|tls| tls.clients.is_some())
        };
        rules.any(|access| *access != Access::default())
            || limits.any(|limits| limits.mount_point.is_some())
            || !settings.limits.client_id_prefix.is_empty()
            || self.listeners.iter().any(needs_certificate)
    }

    /// Whether other machines can reach the port on which the nodes of its cluster find each
    /// other, although they reach no listener.
    fn gossips_beyond_listeners(&self) -> bool {
        let Some(discovery) = &self.discovery else { return false };
        !discovery.listener.is_on_loopback() && self.listeners.iter().all(Listener::is_on_loopback)
    }
}

/// Finds the refusals of a file whose other subjects are finished.
pub(in crate::conf::mosquitto) fn finish(reader: &mut ConfReader<'_>) {
    let conf = &reader.config;
    let found = [
        (Start::InLab, unloaded_plugin(conf)),
        (Start::InLab, open_standby_link(conf)),
        (Start::InLab, open_cluster_links(conf)),
        (Start::Daemon, unstated_split(conf)),
        (Start::DaemonAsRoot, other_user(reader)),
    ];
    for (start, found) in found {
        let Some((line, mistake)) = found else { continue };
        let mut mistake = reader.mistake(&reader.line(line), mistake);
        reader.config.origins.place(&mut mistake);
        reader.config.start_refusals.push(StartRefusal { start, mistake });
    }
}

/// A mistake with the number of its line.
type Found = Option<(usize, Mistake)>;

/// The line of the first of these options that the file has.
fn line_of(conf: &Config, options: &[&str]) -> Option<usize> {
    options.iter().find_map(|option| conf.lines.options.get(option)).copied()
}

fn unloaded_plugin(conf: &Config) -> Found {
    let what = "Twinboard's broker cannot load this plugin, which may decide who can connect";
    let help = "run this file with mosquitto, or write `password_file` and `acl_file` in place of \
                the plugin";
    Some((conf.security_plugin_line()?, Mistake::new(what).with_help(help)))
}

fn open_standby_link(conf: &Config) -> Found {
    if !conf.settings.standby.as_ref()?.secret.is_empty() || !conf.restricts_clients() {
        return None;
    }
    let what = "this broker restricts its clients, but without a secret any program could connect \
                as the other machine, and copy all messages";
    let help = "add the same `standby_secret TEXT` at both machines";
    Some((line_of(conf, &standby::ROLES)?, Mistake::new(what).with_help(help)))
}

fn open_cluster_links(conf: &Config) -> Found {
    if !conf.settings.cluster.as_ref()?.secret.is_empty() {
        return None;
    }
    let restriction = if conf.restricts_clients() {
        "restricts its clients"
    } else if conf.gossips_beyond_listeners() {
        "accepts clients only from this machine"
    } else {
        return None;
    };
    let what = format!(
        "this node {restriction}, but without a secret any program that reaches its UDP port could \
         join the cluster, and publish here"
    );
    // Each option of a cluster makes the broker a node.
    let lines = conf.lines.options.iter().filter(|(option, _)| option.starts_with("cluster_"));
    let first_line = lines.map(|(_, line)| *line).min()?;
    Some((first_line, Mistake::new(what).with_help(cluster::ADD_SECRET)))
}

/// In the Lab, a split is the subject, so the default `alone` needs no line there.
fn unstated_split(conf: &Config) -> Found {
    if conf.lines.options.contains_key("without_standby") {
        return None;
    }
    let what = "this file does not say what the primary does when it loses its standby";
    let help = "add one of two lines at both machines. With `without_standby refuse`, the primary \
                refuses clients until its standby is back, and no acknowledged message is lost. With \
                `without_standby alone`, it goes on; if only the link between the machines is cut, \
                or if each of them runs for a while without the other, the messages that one of them \
                acknowledges meanwhile are lost";
    Some((line_of(conf, &standby::ROLES)?, Mistake::new(what).with_help(help)))
}

/// Mosquitto, too, ignores `user` unless root starts it.
fn other_user(reader: &ConfReader<'_>) -> Found {
    let line = reader.line(line_of(&reader.config, &["user"])?);
    let user = line.value.trim_ascii();
    if user == "root" {
        return None;
    }
    let what = "Twinboard's broker cannot change its user, and would keep the rights of root";
    let help = format!(
        "start it as `{user}`, for example with `sudo -u` or with `User=` in its systemd unit; or \
         write `user root`"
    );
    Some((line.number, Mistake::new(what).with_help(help)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of the lines that stop this start.
    fn refused_lines(text: &str, start: Start) -> Vec<usize> {
        let (conf, _) = Config::read("a.conf", text, "host");
        conf.refusals(start).iter().filter_map(|mistake| mistake.line).collect()
    }

    const RESTRICTIONS: [&str; 7] = [
        "listener 1",
        "listener 1\nallow_anonymous false",
        "listener 1\nallow_anonymous true\nlistener 2\nlistener_allow_anonymous false",
        "per_listener_settings true\nlistener 1\nallow_anonymous true\nlistener 2",
        "listener 1\nallow_anonymous true\nclientid_prefixes own-",
        "listener 1\nallow_anonymous true\nmount_point guests/",
        "listener 1\nallow_anonymous true\ncertfile a\nkeyfile a\ncafile a\nrequire_certificate true",
    ];

    #[test]
    fn a_link_needs_a_secret_if_clients_are_restricted() {
        for (link, secret) in [
            ("standby far:1", "standby_secret s"),
            ("standby_of far:1", "standby_secret s"),
            ("cluster_node one", "cluster_secret s"),
        ] {
            for rules in RESTRICTIONS {
                let text = format!("{link}\n{rules}");
                assert_eq!(refused_lines(&text, Start::InLab), [1], "{text}");
                assert!(refused_lines(&format!("{secret}\n{text}"), Start::InLab).is_empty());
            }
            let open = format!("{link}\nlistener 1\nallow_anonymous true");
            assert!(refused_lines(&open, Start::InLab).is_empty(), "{link}");
        }
    }

    #[test]
    fn nodes_find_each_other_only_where_they_accept_clients() {
        for (listener, gossip, address, is_refused) in [
            ("", "", Some("localhost"), false),
            ("listener 1", "", None, false),
            ("listener 1 127.0.0.1", "", Some("127.0.0.1"), false),
            ("listener 1 10.0.0.1", "cluster_listener 2", Some("10.0.0.1"), false),
            ("listener 1 127.0.0.1", "cluster_listener 2 0.0.0.0", Some("0.0.0.0"), true),
            ("", "cluster_listener 2 10.0.0.1", Some("10.0.0.1"), true),
        ] {
            let text = format!("cluster_node one\n{gossip}\n{listener}\nallow_anonymous true");
            let conf = Config::parse("a.conf", &text, "host").expect("no mistake");
            assert_eq!(conf.check_start(Start::InLab).is_err(), is_refused, "{text}");
            let discovery = conf.discovery.expect("a node");
            assert_eq!(discovery.listener.bind_address.as_deref(), address, "{text}");
        }
    }

    #[test]
    fn a_plugin_that_may_check_logins_stops_the_start() {
        for (plugins, lines) in [
            ("plugin /usr/lib/mosquitto_persist_sqlite.so", &[][..]),
            ("plugin_load s C:\\m\\mosquitto_sparkplug_aware.dll", &[]),
            ("plugin /usr/lib/mosquitto_dynamic_security.so", &[1]),
            ("auth_plugin ./go-auth.so", &[1]),
            ("global_plugin /mosquitto_persist_sqlite/auth.so", &[1]),
            ("plugin mosquitto_persist_sqlite.so\nplugin_load a persistent_logins.so", &[2]),
        ] {
            let text = format!("{plugins}\nlistener 1 127.0.0.1\nallow_anonymous true");
            assert_eq!(refused_lines(&text, Start::InLab), lines, "{plugins}");
        }
    }

    #[test]
    fn only_a_daemon_needs_the_choice_for_a_split_and_only_root_is_refused_for_user() {
        let starts = [Start::InLab, Start::Daemon, Start::DaemonAsRoot];
        for (text, expected) in [
            ("standby far:1", [false, true, true]),
            ("standby_of far:1", [false, true, true]),
            ("standby far:1\nwithout_standby alone", [false; 3]),
            ("standby far:1\nwithout_standby refuse", [false; 3]),
            ("user nobody", [false, false, true]),
            ("user root", [false; 3]),
        ] {
            let is_refused = starts.map(|start| refused_lines(text, start) == [1]);
            assert_eq!(is_refused, expected, "{text}");
        }
    }
}
