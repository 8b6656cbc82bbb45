//! Parses the options of `mosquitto.conf` that say who may connect and who may use which topics.
//!
//! The password and ACL files are read only at the end, by [`finish`], which also warns if no
//! client could connect.
//!
//! ```text
//! allow_anonymous, password_file, acl_file --+-- of each listener, with per_listener_settings
//!                                            +-- of the whole broker, without it
//! ```

pub(crate) mod files;
pub(super) mod ways_in;

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::password::Users;
use twinboard_messaging::broker::{Access, AccessRules};
use twinboard_messaging::text::listed;

use self::files::{parse_acl, parse_users};
use super::DEFAULT_PORT;
use super::line::Line;
use super::listener::TcpListenerRef;
use super::reader::ConfReader;
use crate::conf::advice::allow::allowed_lines;
use crate::conf::characters::first_odd;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::site::Image;

/// How many users a message names.
const MAX_NAMES: usize = 8;

const MISSING_PASSWORDS_HELP: &str = "correct the path or the volume; if there is no such file \
                                      yet, create it with `mosquitto_passwd -c FILE USER`";
const MISSING_ACL_HELP: &str =
    "correct the path, or create the file; without an ACL, each client may use all topics";

/// The access options that have been read so far.
#[derive(Default)]
pub(super) struct AccessOptions<'a> {
    /// The key is the index of the listener above the options, plus 1. The key 0 is for options
    /// above the first listener of a file.
    sections: BTreeMap<usize, AccessSection<'a>>,
}

/// An `allow_anonymous` or `listener_allow_anonymous` line.
#[derive(Clone, Copy)]
struct Anonymous<'a> {
    is_allowed: bool,
    line: Line<'a>,
}

/// The access options between two `listener` lines.
#[derive(Default, Clone)]
struct AccessSection<'a> {
    anonymous: Option<Anonymous<'a>>,
    /// `listener_allow_anonymous`: replaces `allow_anonymous` for this listener only.
    listener_anonymous: Option<Anonymous<'a>>,
    password_file: Option<Line<'a>>,
    acl_file: Option<Line<'a>>,
}

/// Reads the line if it has one of this module's options, and returns whether it does.
pub(super) fn read<'a>(reader: &mut ConfReader<'a>, line: &Line<'a>) -> bool {
    // Before 2.1, such a line opens the default listener. [mosquitto 2.0.21, `src/conf.c`]
    if line.option == "password_file"
        && reader.config.is_before_2_1()
        && reader.order.sections.per_listener
        && reader.listeners.current.is_none()
    {
        reader.listeners.default_listener(line.number);
    }
    let above = reader.listeners.current.map_or(0, |listener| listener + 1);
    let section = reader.access.sections.entry(above).or_default();
    match line.option {
        "allow_anonymous" => {
            section.anonymous = Some(Anonymous { is_allowed: line.flag(), line: *line });
        }
        "listener_allow_anonymous" => {
            section.listener_anonymous = Some(Anonymous { is_allowed: line.flag(), line: *line });
        }
        "per_listener_settings" if line.flag() => {
            reader.config.access_sources.per_listener = Some(line.number);
        }
        // `Order` keeps track of the value, because it decides to which sections lines belong.
        "per_listener_settings" => {}
        "password_file" => section.password_file = Some(*line),
        "acl_file" => section.acl_file = Some(*line),
        _ => return false,
    }
    true
}

/// Parses the file that a line names; none if it cannot be read.
fn read_file<T>(
    reader: &mut ConfReader<'_>,
    line: &Line<'_>,
    parse: fn(&str) -> (T, Vec<Mistake>),
    help: &str,
) -> Option<T> {
    let path = line.value;
    let text = match reader.others.text(path) {
        Ok(text) => text,
        Err(why) => {
            let mistake = Mistake::unreadable(format_args!("`{path}`"), why).with_help(help);
            reader.reject_unless_for_mosquitto(
                reader.mistake(line, mistake.with_cause(first_odd(line.text))),
            );
            return None;
        }
    };
    let (parsed, found) = parse(&text);
    let file = reader.others.shown(path);
    reader.config.access_sources.files.insert(file.clone());
    // Older versions skip a wrong line of a password file, and start.
    let skips_wrong_lines = line.name() == "password_file" && reader.config.is_before_2_1();
    reader.config.advice.allowed.extend(allowed_lines(&file, &text));
    for mistake in found.into_iter().map(|mistake| Mistake { file: file.clone(), ..mistake }) {
        if mistake.kind == MistakeKind::Invalid {
            reader.reject_unless_for_mosquitto(mistake);
        } else if mistake.kind == MistakeKind::Refused && skips_wrong_lines {
            let kind = MistakeKind::Misleading;
            reader.config.notes.push(Mistake { kind, refused_by: None, ..mistake });
        } else {
            reader.config.notes.push(mistake);
        }
    }
    Some(parsed)
}

/// The remarks about users who are in only one of the two files.
fn unmatched_users(users: &Users, acl: &Acl) -> impl Iterator<Item = Mistake> {
    let without_password: Vec<_> =
        acl.users.keys().filter(|user| !users.contains_key(*user)).cloned().collect();
    let without_rules: Vec<_> = users
        .keys()
        .filter(|user| acl.patterns.is_empty() && !acl.users.contains_key(*user))
        .cloned()
        .collect();
    // The password file may serve other brokers, too. So this is reported only if no user has a
    // rule.
    let without_rules = if without_rules.len() == users.len() { without_rules } else { Vec::new() };
    let add_them = format!("correct their names, or add them: {}", files::NEW_PASSWORD_LINE);
    let remarks = [
        (
            without_password,
            "have ACL rules but are not in the password file, so they cannot log in",
            add_them,
        ),
        (
            without_rules,
            "have a password but no ACL rule, so they cannot use any topic",
            "add `user NAME` and its `topic` lines: rules above the first `user` apply only to \
             clients without a user name"
                .to_owned(),
        ),
    ];
    remarks.into_iter().filter(|(names, ..)| !names.is_empty()).map(|(names, what, help)| {
        Mistake::misleading(format!("some users ({}) {what}", listed(names, MAX_NAMES)), help)
    })
}

/// Builds the broker's access rules from the collected lines.
pub(super) fn finish(reader: &mut ConfReader<'_>) {
    let per_listener = reader.order.sections.per_listener;
    let mut sections = std::mem::take(&mut reader.access.sections);
    if per_listener {
        if reader.config.is_before_2_1() && reader.listeners.on_tcp().next().is_some() {
            give_to_default_listener(reader, &mut sections);
        }
        for section in sections.values_mut() {
            section.anonymous = section.listener_anonymous.or(section.anonymous);
        }
    }
    let listeners: Vec<_> = reader.listeners.on_tcp().collect();
    let rules = if per_listener && !listeners.is_empty() {
        rules_per_listener(reader, sections, &listeners)
    } else {
        shared_rules(reader, sections, &listeners)
    };
    reader.config.settings.access = Arc::new(rules);
}

/// The rules with `per_listener_settings true`: each listener has the options of its section.
fn rules_per_listener(
    reader: &mut ConfReader<'_>,
    mut sections: BTreeMap<usize, AccessSection<'_>>,
    listeners: &[TcpListenerRef],
) -> AccessRules {
    let mut rules = AccessRules::default();
    let has_others = listeners.len() > 1;
    for listener in listeners {
        let section = sections.remove(&(listener.index + 1)).unwrap_or_default();
        let access = section.into_access(reader, &[listener.line], has_others);
        if rules.by_port.is_empty() {
            // A program of the lab that names no port gets the rules of the first listener.
            rules.common = access.clone();
        }
        add_port(reader, &mut rules.by_port, listener, access);
    }
    rules
}

/// The rules without `per_listener_settings`: the last line of each option holds for all listeners.
/// Only `listener_allow_anonymous` can override that for one listener.
fn shared_rules(
    reader: &mut ConfReader<'_>,
    sections: BTreeMap<usize, AccessSection<'_>>,
    listeners: &[TcpListenerRef],
) -> AccessRules {
    let overrides: Vec<Option<Anonymous<'_>>> = listeners
        .iter()
        .map(|listener| sections.get(&(listener.index + 1))?.listener_anonymous)
        .collect();
    let mut merged = sections
        .into_values()
        .fold(AccessSection::default(), |merged, next| merged.merged_with(&next));
    let is_open_by_default = merged.anonymous.is_some_and(|anonymous| anonymous.is_allowed);
    let is_open = |anonymous: &Option<Anonymous<'_>>| {
        anonymous.map_or(is_open_by_default, |anonymous| anonymous.is_allowed)
    };
    // As in `rules_per_listener`, the common rules are those of the first listener.
    if let Some(Some(first)) = overrides.first() {
        merged.anonymous = Some(*first);
    }
    let lines: Vec<_> = listeners.iter().map(|listener| listener.line).collect();
    let common = merged.into_access(reader, &lines, overrides.iter().any(is_open));

    let mut by_port = BTreeMap::new();
    if overrides.iter().any(Option::is_some) {
        for (listener, anonymous) in listeners.iter().zip(&overrides) {
            if let Some(anonymous) = anonymous {
                reader.config.access_sources.logins.insert(listener.line, anonymous.line.number);
            }
            let access = Access { allow_anonymous: is_open(anonymous), ..common.clone() };
            add_port(reader, &mut by_port, listener, access);
        }
    }
    AccessRules { common, by_port }
}

/// Before mosquitto 2.1, the options above the first listener are those of the default listener.
fn give_to_default_listener<'a>(
    reader: &mut ConfReader<'a>,
    sections: &mut BTreeMap<usize, AccessSection<'a>>,
) {
    let early = sections.remove(&0).unwrap_or_default();
    let help = "move it below each `listener` line; it then decides who may use that port";
    let Some(default) = reader.listeners.default else {
        let what = "with `per_listener_settings true`, this option has no effect above the first \
                    `listener`";
        for line in
            [early.anonymous.map(|anonymous| anonymous.line), early.acl_file].iter().flatten()
        {
            reader.config.notes.push(reader.mistake(line, Mistake::misleading(what, help)));
        }
        return;
    };
    let mut section = early.merged_with(&sections.remove(&(default + 1)).unwrap_or_default());
    let others: Vec<_> =
        reader.listeners.on_tcp().filter(|listener| listener.index != default).collect();
    let is_opened_by_accident =
        reader.order.sections.default_listener.is_none() && !others.is_empty();
    let mut owner = default;
    if is_opened_by_accident && let Some(line) = section.password_file {
        let what = "this option does not apply to the `listener` below it: mosquitto opens \
                    another listener for it, on port 1883";
        let note = match others.iter().find(|other| other.port == DEFAULT_PORT) {
            // The rest is read as it is meant, so that the mistake causes no further ones.
            Some(meant) => {
                owner = meant.index;
                section = section.merged_with(&sections.remove(&(owner + 1)).unwrap_or_default());
                reader.listeners.leave_out_default();
                Mistake::refused(format!("{what}, which is then in use"), help)
            }
            None => Mistake::misleading(
                what,
                format!(
                    "if clients use port 1883, add `listener 1883` below \
                     `per_listener_settings`; if not, {help}"
                ),
            ),
        };
        reader.config.notes.push(reader.mistake(&line, note));
    }
    sections.insert(owner + 1, section);
}

/// Adds the rules of one listener. The broker finds rules by the port, so a second listener on that
/// port would replace those of the first one.
fn add_port(
    reader: &mut ConfReader<'_>,
    by_port: &mut BTreeMap<u16, Access>,
    listener: &TcpListenerRef,
    access: Access,
) {
    if by_port.get(&listener.port).is_some_and(|other| *other != access) && !reader.for_mosquitto {
        let what =
            "Twinboard does not support different logins or ACLs for two listeners on one port";
        let mistake = Mistake::new(what).with_help("give this listener another port");
        reader
            .add_mistake(&reader.line(listener.line), mistake.with_kind(MistakeKind::Unsupported));
    }
    by_port.insert(listener.port, access);
}

fn later_line<'a>(one: Option<Line<'a>>, other: Option<Line<'a>>) -> Option<Line<'a>> {
    one.into_iter().chain(other).max_by_key(|line| line.number)
}

impl AccessSection<'_> {
    /// The last line of each option in the two sections, without `listener_allow_anonymous`.
    fn merged_with(&self, next: &Self) -> Self {
        let anonymous = self.anonymous.into_iter().chain(next.anonymous);
        Self {
            anonymous: anonymous.max_by_key(|anonymous| anonymous.line.number),
            listener_anonymous: None,
            password_file: later_line(self.password_file, next.password_file),
            acl_file: later_line(self.acl_file, next.acl_file),
        }
    }

    /// Reads the password and ACL files of this section, and warns if its rules keep clients out.
    ///
    /// `listeners` are the line numbers of the listeners that get these rules. `has_others` says
    /// whether the broker also has listeners with other rules.
    fn into_access(
        self,
        reader: &mut ConfReader<'_>,
        listeners: &[usize],
        has_others: bool,
    ) -> Access {
        let allow_anonymous = self.allows_anonymous(reader, listeners);
        // Without an `allow_anonymous` line, it is the `listener` line that sets the default.
        let anonymous_line = match self.anonymous {
            Some(anonymous) => Some(anonymous.line),
            None => listeners.first().map(|number| reader.line(*number)),
        };
        let login_line =
            if allow_anonymous { anonymous_line } else { self.password_file.or(anonymous_line) };
        if let Some(login_line) = login_line {
            // 0 stands for a missing `listener` line.
            for listener in listeners.iter().chain(&[0]) {
                reader.config.access_sources.logins.insert(*listener, login_line.number);
            }
        }
        let (by_certificate, mut by_password): (Vec<usize>, Vec<usize>) =
            listeners.iter().partition(|line| reader.listeners.certificates_name_users(**line));
        // A listener that lacks its certificate or its key does not open, whatever its logins are.
        by_password.retain(|line| !reader.listeners.has_half_certificate(*line));

        let reported_before = reader.mistakes.len() + reader.config.notes.len();
        let users = self.password_file.map(|line| {
            read_file(reader, &line, parse_users, MISSING_PASSWORDS_HELP).unwrap_or_default()
        });
        let has_bad_password_file =
            reader.mistakes.len() + reader.config.notes.len() > reported_before;
        let acl =
            self.acl_file.and_then(|line| read_file(reader, &line, parse_acl, MISSING_ACL_HELP));
        // The warnings below would repeat that mistake, or overlook another way to log in.
        if has_bad_password_file || reader.has_auth_option {
            return Access { allow_anonymous, users, acl };
        }

        let may_share_files =
            reader.order.sections.per_listener && reader.listeners.on_tcp().nth(1).is_some();
        let has_other_users =
            reader.config.has_security_plugin() || !by_certificate.is_empty() || may_share_files;
        if !has_other_users
            && let (Some(users), Some(acl), Some(line)) = (&users, &acl, self.acl_file)
        {
            for remark in unmatched_users(users, acl) {
                reader.config.notes.push(reader.mistake(&line, remark));
            }
        }
        if let Some(line) = anonymous_line
            && !allow_anonymous
            && users.as_ref().is_none_or(Users::is_empty)
            && (listeners.is_empty() || !by_password.is_empty())
        {
            let only_at = if has_others || !by_certificate.is_empty() {
                reader
                    .listeners
                    .on_tcp()
                    .find(|listener| by_password.first() == Some(&listener.line))
            } else {
                None
            };
            let line =
                reader.config.security_plugin_line().map_or(line, |number| reader.line(number));
            let refusal = self.refusal_of_all_clients(reader, only_at, &by_password);
            let note = reader.mistake(&line, refusal);
            if !reader.config.notes.contains(&note) {
                reader.config.notes.push(note);
            }
        }
        Access { allow_anonymous, users, acl }
    }

    /// The value of `allow_anonymous`, or its default in the broker's version of mosquitto.
    fn allows_anonymous(&self, reader: &ConfReader<'_>, listeners: &[usize]) -> bool {
        if let Some(anonymous) = self.anonymous {
            anonymous.is_allowed
        } else if reader.config.image() == Some(Image::V1) {
            // [mosquitto 1.6.15, `src/conf.c`]
            self.password_file.is_none()
                && !reader.has_auth_option
                && !reader.config.has_security_plugin()
        } else {
            // Without a listener, only clients on the broker's machine can connect.
            listeners.is_empty()
        }
    }

    /// The note that nobody can log in, either at one listener or at the whole broker. `listeners`
    /// are the lines of those that require a password.
    fn refusal_of_all_clients(
        &self,
        reader: &ConfReader<'_>,
        only_at: Option<TcpListenerRef>,
        listeners: &[usize],
    ) -> Mistake {
        if reader.config.has_security_plugin() {
            let what =
                "Twinboard does not load the plugin, and without it the broker refuses all clients";
            let help = "to try the file here, write a `password_file` in place of the plugin";
            return Mistake::new(what).with_help(help).with_kind(MistakeKind::Unsupported);
        }
        let subject = match only_at {
            Some(listener) => format!("port {}", listener.port),
            None => "the broker".to_owned(),
        };
        let what = format!("{subject} refuses every client: it requires a password, and has none");
        let help = if self.password_file.is_some() {
            "add a user to the password file: `mosquitto_passwd FILE USER`"
        } else if !listeners.is_empty()
            && listeners.iter().all(|line| reader.listeners.requires_certificate(*line))
        {
            "add `use_identity_as_username true` below `require_certificate`, so that a client's \
             certificate is its login"
        } else {
            "add a `password_file` below this line, or write `allow_anonymous true`, which lets \
             everybody in; without that, each client and bridge needs a login"
        };
        Mistake::new(what).with_help(help).with_kind(MistakeKind::RefusesAll)
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::broker::acl::Action;
    use twinboard_messaging::mqtt::{ClientId, Topic};

    use super::*;
    use crate::conf::engine::Engine;
    use crate::conf::mosquitto::OtherFiles;
    use crate::conf::mosquitto::{Config, read_with};

    const HASH: &str = "$7$101$M8a+R6Ba63xhHPcY$4OeBtmMf/Dh9hS7SIGFKaJERsgIDM+PGw+tXdHhWdOlnpTDPNgF0\
                        XM0j2+plKD2RZ37ovHpR3+VHR0Vny4uBMg==";

    /// Files in memory.
    struct Files(BTreeMap<&'static str, String>);

    impl OtherFiles for Files {
        fn text(&self, path: &str) -> Result<String, String> {
            self.0.get(path).cloned().ok_or_else(|| "it is not there".to_owned())
        }

        fn names_in(&self, _: &str) -> Result<Vec<String>, String> {
            Ok(Vec::new())
        }
    }

    /// The configuration, and its mistakes and notes.
    fn read(engine: &Engine, text: &str) -> (Config, String) {
        let files = Files(BTreeMap::from([
            ("pw", format!("# users\nann:{HASH}\n\nbob:plain\neve\n dan :{HASH}\r\n")),
            ("acl", "topic read a/#\n\nuser ann b\ntopic x y\npattern deny %c\n".to_owned()),
            ("good", "topic read a b\nuser ann b\ntopic c\n# no\npattern write %u/#\n".to_owned()),
            ("bad", "usr x\ntopic\nuser\npattern write a%c/b\ntopic read a/#/b\n".to_owned()),
        ]));
        let (config, mistakes) = read_with(engine, "b.conf", text, "host", &files);
        let all = mistakes.iter().chain(&config.notes).map(ToString::to_string);
        let all = all.collect::<Vec<_>>().join("\n");
        (config, all)
    }

    #[test]
    fn users() {
        let (config, found) = read(&Engine::Native, "listener 1\npassword_file pw\n");
        let access = config.settings.access.at(None);
        let names: Vec<_> = access.users.iter().flatten().map(|(name, _)| name.as_str()).collect();
        assert_eq!((names, access.allow_anonymous), (vec!["ann", "dan"], false));
        assert!(
            found.starts_with("pw:4: mosquitto 2.1 does not start: the user `bob` cannot connect"),
            "{found}"
        );
        assert!(!found.contains("plain") && !found.contains("refuses every client"), "{found}");
    }

    #[test]
    fn an_access_list() {
        let (config, found) = read(&Engine::Native, "acl_file good\n");
        assert_eq!(found, "");
        let acl = config.settings.access.common.acl.as_ref().expect("a list");
        let may = |user, action, topic: &str| {
            let topic = Topic::parse(topic).expect("a topic");
            acl.allows(action, &topic, &ClientId::new("c"), user)
        };
        assert!(may(None, Action::Read, "a b") && !may(None, Action::Write, "a b"));
        assert!(may(Some("ann b"), Action::Write, "c") && !may(Some("ann"), Action::Write, "c"));
        assert!(may(Some("ann"), Action::Write, "ann/x") && !may(None, Action::Write, "ann/x"));
    }

    #[test]
    fn mistakes_in_files() {
        let check = |text: &str, expected: &[&str]| {
            let (_, found) = read(&Engine::Native, text);
            for expected in expected {
                assert!(found.contains(expected), "{text}: {found}");
            }
        };
        check("password_file no", &["b.conf:1: `no` cannot be read", "mosquitto_passwd -c FILE"]);
        check("acl_file no", &["b.conf:1: `no` cannot be read: it is not there"]);
        check("acl_file acl", &["acl:4: `x` is not a kind of access"]);
        let expected = [
            "bad:1: `usr` cannot begin a line",
            "bad:2: `` is not a valid topic filter",
            "bad:3: `user` needs a name",
            "bad:4: `%c` and `%u` stand for a whole level",
            "bad:5: `a/#/b` is not a valid topic filter",
        ];
        check("acl_file bad", &expected);
        let (_, found) = read(&Engine::Mosquitto, "listener 1\npassword_file no\nacl_file no\n");
        assert_eq!(found.matches("does not start: `no` cannot be read").count(), 2, "{found}");
    }

    #[test]
    fn a_closed_port_is_not_called_a_closed_broker() {
        let tls = "certfile a\nkeyfile a\ncafile a\nrequire_certificate true";
        for open in
            ["listener_allow_anonymous true", &format!("{tls}\nuse_identity_as_username true")]
        {
            let (_, found) = read(&Engine::Native, &format!("listener 1\nlistener 2\n{open}\n"));
            assert!(found.contains("b.conf:1: port 1 refuses every client"), "{found}");
        }
    }

    #[test]
    fn a_second_listener_on_a_port_does_not_open_the_first_one() {
        let listeners = "listener 1 10.0.0.1\nlistener 1 127.0.0.1";
        for text in [
            format!("per_listener_settings true\n{listeners}\nallow_anonymous true\n"),
            format!("{listeners}\nlistener_allow_anonymous true\n"),
        ] {
            let stops = |engine| read(engine, &text).1.contains("two listeners on one port");
            assert_eq!([&Engine::Native, &Engine::Mosquitto].map(stops), [true, false], "{text}");
        }
    }

    #[test]
    fn settings_of_each_listener() {
        let text = "per_listener_settings true\nlistener 1\npassword_file pw\nlistener 2\n\
                    allow_anonymous true\nacl_file good\nlistener 3\n";
        let (config, found) = read(&Engine::Native, text);
        let at = |port| {
            let access = config.settings.access.at(Some(port));
            (access.allow_anonymous, access.users.is_some(), access.acl.is_some())
        };
        assert_eq!(
            [at(1), at(2), at(3)],
            [(false, true, false), (true, false, true), (false, false, false)]
        );
        assert!(found.contains("b.conf:7: port 3 refuses every client"), "{found}");
        let tls = "certfile a\nkeyfile a\ncafile a\nrequire_certificate true\n";
        let certificates = format!("{text}{tls}use_identity_as_username true\n");
        let (_, found) = read(&Engine::Native, &certificates);
        assert!(!found.contains("refuses every client"), "{found}");
        let early = text.replace("listener 1\n", "allow_anonymous true\nlistener 1\n");
        let (_, found) = read(&Engine::Native, &early);
        assert!(found.contains("because of `per_listener_settings`, and there is no"), "{found}");
        let (config, _) =
            read(&Engine::Native, &text.replace("true\nlistener 1", "false\nlistener 1"));
        let access = config.settings.access.at(Some(3));
        assert!(access.allow_anonymous && access.users.is_some() && access.acl.is_some());
    }
}
