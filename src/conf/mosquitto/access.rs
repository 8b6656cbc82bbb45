//! Parses the options about who may connect and use which topics.
//!
//! ```text
//! allow_anonymous, password_file, acl_file --+-- of each listener, with per_listener_settings
//!                                            +-- of the whole broker, without it
//! ```

pub(crate) mod files;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::files::{parse_acl, parse_users};
use super::DEFAULT_PORT;
use super::line::Line;
use super::reader::Reader;
use crate::broker::acl::Acl;
use crate::broker::password::Users;
use crate::broker::{Access, AccessRules};
use crate::compat::markers::unreadable;
use crate::conf::characters::first_odd;
use crate::conf::error::{Mistake, MistakeKind};
use crate::conf::site::Image;
use crate::text::listed;

/// How many users a message names.
const MAX_NAMES: usize = 8;

/// The options so far.
#[derive(Default)]
pub(super) struct AccessOptions<'a> {
    /// By the number of their listener, counted from 1; 0 for those above the first one of a file.
    sections: BTreeMap<usize, Section<'a>>,
}

/// The options between two listeners.
#[derive(Default, Clone)]
struct Section<'a> {
    anonymous: Option<(bool, Line<'a>)>,
    /// `listener_allow_anonymous`: replaces `allow_anonymous` for this listener only.
    listener_anonymous: Option<(bool, Line<'a>)>,
    password_file: Option<Line<'a>>,
    acl_file: Option<Line<'a>>,
}

/// Reads the line if it is one of these options.
pub(super) fn read<'a>(reader: &mut Reader<'a>, line: &Line<'a>) -> bool {
    // [mosquitto 2.0.21, `src/conf.c`]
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
        "allow_anonymous" => section.anonymous = Some((line.flag(), *line)),
        "listener_allow_anonymous" => section.listener_anonymous = Some((line.flag(), *line)),
        "per_listener_settings" if line.flag() => {
            reader.config.origins.per_listener = Some(line.number);
        }
        // It changes to which sections the lines belong.
        "per_listener_settings" => {}
        "password_file" => section.password_file = Some(*line),
        "acl_file" => section.acl_file = Some(*line),
        _ => return false,
    }
    true
}

/// Parses the file that a line names; none if it cannot be read.
fn read_file<T>(
    reader: &mut Reader<'_>,
    line: &Line<'_>,
    parse: fn(&str) -> (T, Vec<Mistake>),
    help: &str,
) -> Option<T> {
    let path = line.value;
    let text = reader.others.text(path).map_err(|why| {
        let mistake = Mistake::new(unreadable(format_args!("`{path}`"), why)).with_help(help);
        reader.stop_twinboard(reader.mistake(line, mistake.with_cause(first_odd(line.text))));
    });
    let (parsed, found) = parse(&text.ok()?);
    let file = reader.others.shown(path);
    for mistake in found.into_iter().map(|mistake| Mistake { file: file.clone(), ..mistake }) {
        if mistake.kind == MistakeKind::Invalid {
            reader.stop_twinboard(mistake);
        } else {
            reader.config.notes.push(mistake);
        }
    }
    Some(parsed)
}

/// The remarks about users who are in only one of the two files.
fn compare(users: &Users, acl: &Acl) -> impl Iterator<Item = Mistake> {
    let strangers: Vec<_> =
        acl.users.keys().filter(|user| !users.contains_key(*user)).cloned().collect();
    let idle: Vec<_> = users
        .keys()
        .filter(|user| acl.patterns.is_empty() && !acl.users.contains_key(*user))
        .cloned()
        .collect();
    // The file may have the users of other brokers, too.
    let idle = if idle.len() == users.len() { idle } else { Vec::new() };
    let remarks = [
        (
            strangers,
            "have ACL rules but are not in the password file, so they cannot log in",
            "add them with `mosquitto_passwd FILE USER`, or correct their names",
        ),
        (
            idle,
            "have a password but no ACL rule, so they cannot use any topic",
            "add `user NAME` and its `topic` lines: rules above the first `user` apply only to clients without a \
             user name",
        ),
    ];
    remarks.into_iter().filter(|(names, ..)| !names.is_empty()).map(|(names, what, help)| {
        Mistake::misleading(format!("some users ({}) {what}", listed(names, MAX_NAMES)), help)
    })
}

/// Puts the options together, and tells when a listener refuses all clients.
pub(super) fn finish(reader: &mut Reader<'_>) {
    let per_listener = reader.order.sections.per_listener;
    let mut sections = std::mem::take(&mut reader.access.sections);
    if per_listener && reader.config.is_before_2_1() && reader.listeners.places().next().is_some() {
        give_to_default_listener(reader, &mut sections);
    }
    let listeners: Vec<_> = reader.listeners.places().collect();
    for section in sections.values_mut().filter(|_| per_listener) {
        section.anonymous = section.listener_anonymous.or(section.anonymous);
    }
    if !per_listener || listeners.is_empty() {
        let own = |index: usize| sections.get(&(index + 1))?.listener_anonymous;
        let own: Vec<_> = listeners.iter().map(|(index, port, _)| (*port, own(*index))).collect();
        let all = sections.into_values().fold(Section::default(), |all, next| all.with(&next));
        let listeners: Vec<_> = listeners.into_iter().map(|(.., line)| line).collect();
        // In a lab, clients come in through cables, and have the rules of the first listener.
        let first = own.first().and_then(|(_, anonymous)| *anonymous);
        let general = all.anonymous.map(|(allowed, _)| allowed);
        let all = Section { anonymous: first.or(all.anonymous), ..all };
        let is_open =
            |own: Option<(bool, _)>| own.map(|(allowed, _)| allowed).or(general) == Some(true);
        let has_open = own.iter().any(|(_, anonymous)| is_open(*anonymous));
        let common = all.into_access(reader, &listeners, has_open);
        let of_listeners = listeners
            .iter()
            .zip(&own)
            .filter_map(|(listener, (_, own))| Some((*listener, own.as_ref()?.1.number)));
        reader.config.origins.logins.extend(of_listeners);
        let mut by_port = BTreeMap::new();
        if own.iter().any(|(_, anonymous)| anonymous.is_some()) {
            for (line, (port, anonymous)) in listeners.iter().zip(own) {
                let access = Access { allow_anonymous: is_open(anonymous), ..common.clone() };
                add_port(reader, &mut by_port, (port, *line), access);
            }
        }
        reader.config.settings.access = Arc::new(AccessRules { common, by_port });
        return;
    }
    let mut rules = AccessRules::default();
    let has_others = listeners.len() > 1;
    for (index, port, line) in listeners {
        let section = sections.remove(&(index + 1)).unwrap_or_default();
        let access = section.into_access(reader, &[line], has_others);
        if rules.by_port.is_empty() {
            // In a lab, clients come in through cables and not at the ports of the file.
            rules.common = access.clone();
        }
        add_port(reader, &mut rules.by_port, (port, line), access);
    }
    reader.config.settings.access = Arc::new(rules);
}

/// Before mosquitto 2.1, the options above the first listener are those of the default listener.
fn give_to_default_listener<'a>(
    reader: &mut Reader<'a>,
    sections: &mut BTreeMap<usize, Section<'a>>,
) {
    let (early, help) = (
        sections.remove(&0).unwrap_or_default(),
        "move it below each `listener` line; it then decides who may use that port",
    );
    let Some(default) = reader.listeners.default else {
        let what = "with `per_listener_settings true`, this option has no effect above the first `listener`";
        for line in [early.anonymous.map(|(_, line)| line), early.acl_file].iter().flatten() {
            reader.config.notes.push(reader.mistake(line, Mistake::misleading(what, help)));
        }
        return;
    };
    let mut own = early.with(&sections.remove(&(default + 1)).unwrap_or_default());
    let others: Vec<_> =
        reader.listeners.places().filter(|(index, ..)| *index != default).collect();
    let is_unmeant = reader.order.sections.default_listener.is_none() && !others.is_empty();
    let mut owner = default;
    if let Some(line) = own.password_file.filter(|_| is_unmeant) {
        let what = "this option does not apply to the `listener` below it: mosquitto opens another listener for it, on \
                    port 1883";
        let note = match others.iter().find(|(_, port, _)| *port == DEFAULT_PORT) {
            // The rest is read as it is meant, so that the mistake causes no further ones.
            Some((index, ..)) => {
                (owner, own) =
                    (*index, own.with(&sections.remove(&(index + 1)).unwrap_or_default()));
                reader.listeners.leave_out_default();
                Mistake::refused(format!("{what}, which is then in use"), help)
            }
            None => Mistake::misleading(what, help),
        };
        reader.config.notes.push(reader.mistake(&line, note));
    }
    sections.insert(owner + 1, own);
}

/// Adds the rules of the listener in a line. The broker finds rules by the port, so a second listener on that port would
/// replace those of the first one.
fn add_port(
    reader: &mut Reader<'_>,
    by_port: &mut BTreeMap<u16, Access>,
    (port, line): (u16, usize),
    access: Access,
) {
    if by_port.get(&port).is_some_and(|other| *other != access) && !reader.for_mosquitto {
        let what =
            "Twinboard does not support different logins or ACLs for two listeners on one port";
        let mistake = Mistake::new(what).with_help("give this listener another port");
        reader.add_mistake(&reader.line(line), mistake.with_kind(MistakeKind::Unsupported));
    }
    by_port.insert(port, access);
}

fn last<'a>(one: Option<Line<'a>>, other: Option<Line<'a>>) -> Option<Line<'a>> {
    one.into_iter().chain(other).max_by_key(|line| line.number)
}

impl Section<'_> {
    /// The last line of each option in the two sections, without `listener_allow_anonymous`.
    fn with(&self, next: &Self) -> Self {
        let anonymous = self.anonymous.into_iter().chain(next.anonymous);
        Self {
            anonymous: anonymous.max_by_key(|(_, line)| line.number),
            listener_anonymous: None,
            password_file: last(self.password_file, next.password_file),
            acl_file: last(self.acl_file, next.acl_file),
        }
    }

    /// `listeners` are the lines of its listeners; without one, only this machine can connect. `has_others`
    /// says whether the broker has listeners with other rules.
    fn into_access(self, reader: &mut Reader<'_>, listeners: &[usize], has_others: bool) -> Access {
        // [mosquitto 1.6.15, `src/conf.c`]
        let by_default = if reader.config.image() == Some(Image::V1) {
            self.password_file.is_none()
                && !reader.has_auth_option
                && !reader.config.has_security_plugin()
        } else {
            listeners.is_empty()
        };
        let allow_anonymous = self.anonymous.map_or(by_default, |(allowed, _)| allowed);
        let line = self.anonymous.map(|(_, line)| line);
        let line = line.or_else(|| Some(reader.line(*listeners.first()?)));
        if let Some(decides) = self.password_file.filter(|_| !allow_anonymous).or(line) {
            // 0 stands for a missing `listener` line.
            reader
                .config
                .origins
                .logins
                .extend(listeners.iter().chain(&[0]).map(|listener| (*listener, decides.number)));
        }
        let (certified, mut uncertified): (Vec<usize>, Vec<usize>) =
            listeners.iter().partition(|line| reader.listeners.certificates_name_users(**line));
        // Such a listener does not open, whatever its logins are.
        uncertified.retain(|line| !reader.listeners.has_half_certificate(*line));
        let help = "correct the path or the volume; if there is no such file yet, create it with `mosquitto_passwd -c FILE USER`";
        let found = reader.mistakes.len() + reader.config.notes.len();
        let users = self
            .password_file
            .map(|line| read_file(reader, &line, parse_users, help).unwrap_or_default());
        // A mistake in the password file has a message of its own.
        let is_explained = reader.mistakes.len() + reader.config.notes.len() > found;
        let acl = self.acl_file.and_then(|line| {
            read_file(reader, &line, parse_acl, "correct the path, or create the file; without an ACL, each client may use all topics")
        });
        let has_other_users =
            reader.has_auth_option || reader.config.has_security_plugin() || !certified.is_empty();
        // Listeners may share one of the two files.
        let has_other_users = has_other_users
            || (reader.order.sections.per_listener && reader.listeners.places().nth(1).is_some());
        if let (Some(users), Some(acl), Some(line), false) =
            (&users, &acl, self.acl_file, is_explained || has_other_users)
        {
            for remark in compare(users, acl) {
                reader.config.notes.push(reader.mistake(&line, remark));
            }
        }
        if let Some(line) = line
            && !allow_anonymous
            && users.as_ref().is_none_or(Users::is_empty)
            && !is_explained
            && !reader.has_auth_option
            && (listeners.is_empty() || !uncertified.is_empty())
        {
            let note = if reader.config.has_security_plugin() {
                let what = "the authentication plugin is ignored, so Twinboard's broker refuses all clients";
                let help = "to try the file here, add a `password_file`";
                Mistake::new(what).with_help(help).with_kind(MistakeKind::Unsupported)
            } else {
                let port =
                    reader.listeners.places().find(|(.., line)| uncertified.first() == Some(line));
                let subject = match port.filter(|_| has_others || !certified.is_empty()) {
                    Some((_, port, _)) => format!("port {port}"),
                    None => "the broker".to_owned(),
                };
                let what = format!(
                    "{subject} refuses every client: with a listener, only clients with a password are \
                     accepted, and there are no passwords"
                );
                let help = if users.is_some() {
                    "add a user to the password file: `mosquitto_passwd FILE USER`"
                } else {
                    "add a `password_file` below this line, or write `allow_anonymous true`, which lets everybody in"
                };
                Mistake::new(what).with_help(help).with_kind(MistakeKind::RefusesAll)
            };
            let note = reader.mistake(&line, note);
            reader.config.notes.push(note);
        }
        Access { allow_anonymous, users, acl }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::acl::Action;
    use crate::conf::engine::Engine;
    use crate::conf::mosquitto::OtherFiles;
    use crate::conf::mosquitto::{Config, read_with};
    use crate::mqtt::{ClientId, Topic};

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
