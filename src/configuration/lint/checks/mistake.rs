//! Reports what the parser found: mistakes, empty patterns without both prefixes, options of
//! mosquitto that Twinboard does not support yet, and wrong references between a scenario's files.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use crate::conf::mosquitto::Config;
use crate::conf::site::{Effect, Source};
use crate::conf::{Mistake, MistakeKind};
use crate::lint::{Check, Findings, Severity, System};

pub(super) static CHECK: Check = Check {
    id: "mistake",
    about: "a line that is not valid, or a file that cannot be read",
    why: "A broker does not start with such a file. The other lines are still checked, as \
          far as they can be read.\n\n\
          Certificates, keys, password files and ACLs that are not here, as in a clone, share one warning. \
          The JSON has a finding for each, which can be an error. The folders of mosquitto's packages, such as \
          `/var/lib/mosquitto`, are assumed to exist. For a Dockerfile without a compose file, `docker run` is \
          assumed to publish all ports, and to mount the data and each file that the image lacks.\n\n\
          If the files do not show the version, a line that stops only mosquitto 2.1 is a warning. A line that \
          mosquitto 2 refuses is only a note for version 1.",
    find: |system, found| {
        report_kind(system, found, &system.mistakes, MistakeKind::Invalid, Severity::Error);
        report_kind(system, found, notes(system), MistakeKind::Refused, Severity::Error);
        for node in &system.nodes {
            report_options_of_package(&node.conf, found);
        }
    },
};

pub(super) static EMPTY_PREFIX: Check = Check {
    id: "empty-prefix",
    about: "a `topic` line whose pattern and prefix are both empty",
    why: "`topic \"\" both 2 here there` joins two topics with different names: if the pattern is \
          empty, the prefixes are the topics. If one of the prefixes is empty too, there is no \
          topic on that side. As in mosquitto's manual, prefixes beside a pattern may be empty, \
          but an empty pattern needs both.",
    find: |system, found| {
        report_kind(system, found, &system.mistakes, MistakeKind::EmptyPattern, Severity::Error);
    },
};

pub(super) static UNSUPPORTED: Check = Check {
    id: "unsupported",
    about: "a mosquitto option that Twinboard does not support yet",
    why: "The file may be correct for mosquitto. After a note, `twinboard broker` ignores the line; \
          after a warning it does not start. The checks ignore both, so they do not know their \
          effect on security or topics.",
    find: |system, found| {
        report_kind(system, found, &system.mistakes, MistakeKind::Unsupported, Severity::Warning);
        report_kind(system, found, notes(system), MistakeKind::Unsupported, Severity::Note);
    },
};

pub(super) static REFUSES_ALL: Check = Check {
    id: "refuses-all",
    about: "a listener that refuses every client",
    why: "A broker with a `listener` line accepts only clients with a password, unless \
          `allow_anonymous true` allows the others. Without a `password_file`, nobody can connect. \
          Mosquitto starts with such a file, too.",
    find: |system, found| {
        report_kind(system, found, notes(system), MistakeKind::RefusesAll, Severity::Warning);
    },
};

pub(super) static MISLEADING: Check = Check {
    id: "misleading",
    about: "a line that mosquitto accepts, but that does not do what it seems to do",
    why: "Mosquitto starts with such a line and says nothing. The file looks right, and the system does \
          something else.\n\n\
          For example, mosquitto looks for a relative path in the folder where it is started. A container, or a \
          path such as `/var/lib/mosquitto`, shows that this is not the folder of the config file. A relative \
          path to a certificate, a password file or an ACL is then a warning.",
    find: |system, found| {
        report_kind(
            system,
            found,
            system.mistakes.iter().chain(notes(system)),
            MistakeKind::Misleading,
            Severity::Warning,
        );
        for node in &system.nodes {
            report_relative_paths(&node.conf, found);
        }
    },
};

/// Reports the options of a `conf.d` that its assumed main file has, too, and that mosquitto accepts only once.
fn report_options_of_package(conf: &Config, found: &mut Findings) {
    if conf.site().is_none_or(|site| site.source != Source::Package) {
        return;
    }
    let line_of = |option| (option, conf.lines.options.get(option).copied());
    let log_file = ("log_dest file", conf.advice.log_file_line);
    for (option, line) in [line_of("persistence_location"), line_of("pid_file"), log_file] {
        let Some(line) = line else { continue };
        let what = format!(
            "if the main file has `{option}` too, as that of Debian 12's package has, mosquitto does not start"
        );
        found.add(Severity::Warning, conf.at(line), what, "remove that option from the main file");
    }
}

/// Reports the files that mosquitto finds only if it is started in the right folder.
fn report_relative_paths(conf: &Config, found: &mut Findings) {
    let Some(site) = conf.site() else { return };
    for (line, path) in &site.relative_files {
        let (severity, effect) = if site.is_deployed {
            (
                Severity::Warning,
                "; as a service or in a container, that is not the folder of this file",
            )
        } else {
            (Severity::Note, ", and not beside this file; a service starts in `/`")
        };
        let what = format!(
            "mosquitto looks for the relative path `{path}` in the folder where it is started{effect}"
        );
        found.add(
            severity,
            conf.at(*line),
            what,
            "write the file's absolute path, as the broker sees it",
        );
        if let Some(doubt) = site.script(Effect::AddsFiles) {
            found.holds_unless(Severity::Note, &doubt);
        }
    }
}

/// Hints about files that a broker accepts.
fn notes(system: &System) -> impl Iterator<Item = &Mistake> {
    system.nodes.iter().flat_map(|node| &node.conf.notes)
}

/// If a mistake may not exist in the real system: its lower severity, and the rest of the sentence
/// "you can ignore this if …". For example, the script of a container may write a missing file.
fn doubt(conf: &Config, mistake: &Mistake) -> Option<(Severity, String)> {
    let site = conf.site()?;
    let refuses_all = mistake.kind == MistakeKind::RefusesAll;
    if refuses_all && conf.may_include_unseen_files() {
        return Some((Severity::Note, "an included file has the logins".to_owned()));
    }
    if let Some(script) = site.script_for_logins(mistake) {
        return Some((Severity::Note, script));
    }
    // A line that mosquitto misreads is there, whatever a script adds to the file.
    if !(mistake.stops_mosquitto() || refuses_all || mistake.is_about_unreadable) {
        return None;
    }
    // If the files are checked on their own machine, a missing file stops the broker. Nothing in
    // them says whether they are, or whether another service really makes the file.
    let is_likely = site.is_about_file_of_other_machine(mistake)
        || site.writer_of_missing_file(mistake).is_some()
        || site.depends_on_version(mistake);
    Some((if is_likely { Severity::Warning } else { Severity::Note }, site.doubt(mistake)?))
}

/// Adds a finding for each mistake of this kind. A [`doubt`] replaces its severity.
fn report_kind<'a>(
    system: &System,
    found: &mut Findings,
    mistakes: impl IntoIterator<Item = &'a Mistake>,
    kind: MistakeKind,
    severity: Severity,
) {
    let confs = LazyCell::new(|| {
        let mut by_file: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for conf in system.nodes.iter().map(|node| &node.conf) {
            for file in conf.files().chain(conf.access_sources.files.iter().map(String::as_str)) {
                by_file.entry(file).or_default().push(conf);
            }
        }
        by_file
    });
    for mistake in mistakes.into_iter().filter(|mistake| mistake.kind == kind) {
        let readers = confs.get(mistake.file.as_str());
        let conf = readers.and_then(|readers| readers.last());
        // What the image may have is listed as not checked.
        let site = conf.and_then(|conf| conf.site());
        if site.is_some_and(|site| site.is_about_file_of_image(mistake)) {
            continue;
        }
        let (severity, message) = match conf.and_then(|conf| doubt(conf, mistake)) {
            // That is no reason to ignore the line: 2.0 may misread it, and an update stops the broker.
            _ if site.is_some_and(|site| site.is_accepted_by_2_0(mistake)) => {
                (Severity::Warning, format!("{} (mosquitto 2.0 starts)", mistake.sentence()))
            }
            Some((severity, doubt)) => {
                (severity, format!("{}; you can ignore this if {doubt}", mistake.sentence()))
            }
            None => (severity, mistake.sentence()),
        };
        let what = match mistake.text.as_str() {
            "" => message,
            text => format!("{message}: `{text}`"),
        };
        let at = (mistake.file.as_str(), mistake.line);
        let corrected = mistake.correction.as_deref().and_then(|correction| {
            let conf = readers?.iter().find(|conf| conf.file == correction.conf_file)?;
            Some((*conf, correction.clone()))
        });
        let finding = if let Some(corrected) = corrected {
            found.add_corrected(severity, at, what, corrected)
        } else {
            let fix = mistake.help.as_deref().unwrap_or(match kind {
                MistakeKind::Unsupported => {
                    "if the line is for mosquitto, keep it; the lab runs without it"
                }
                _ => "correct the line",
            });
            found.add(severity, at, what, fix)
        };
        finding.is_about_unreadable = mistake.is_about_unreadable;
    }
}

#[cfg(test)]
mod tests {
    use super::{CHECK, EMPTY_PREFIX, MISLEADING, REFUSES_ALL, UNSUPPORTED};
    use crate::lint::fixtures::expect;

    #[test]
    fn a_listener_that_refuses_all() {
        let expected = "a.conf:2 warning: the broker refuses every client: it requires a \
                        password, and has none: \
                        `allow_anonymous false`";
        expect(&REFUSES_ALL, "listener 1\nallow_anonymous false\n", [expected]);
        expect(&REFUSES_ALL, "listener 1\n", [""; 0]);
    }

    #[test]
    fn mistakes_of_the_parser() {
        expect(&CHECK, "listener 1883 localhost\n", [""; 0]);
        expect(
            &CHECK,
            "allow_anonymous true\nconnection a\nadress h\naddress h\ntopic a\n",
            &["a.conf:3 error: `adress` is an option that neither mosquitto nor Twinboard knows: \
               `adress h`"],
        );
    }

    #[test]
    fn mosquittos_table() {
        let check = |words: &str, is_mistake: bool| {
            let text = format!("connection a\naddress h\ntopic {words}\n");
            let what = format!(
                "a.conf:3 error: an empty pattern needs a local and a remote prefix, to name one \
                 topic on each side: `topic {words}`"
            );
            let expected: &[&str] = &[&what];
            expect(&EMPTY_PREFIX, &text, if is_mistake { expected } else { &[] });
        };
        check("a out 2 l/ r/", false);
        check("a out 2 l/", false);
        check("a out 2 \"\" r/", false);
        check("a", false);
        check("\"\" out 2 l r", false);
        check("\"\" out 2 l", true);
        check("\"\" out 2 \"\" r", true);
        check("\"\"", true);
    }

    #[test]
    fn misleading_lines() {
        let bridge = "connection a\naddress h\ntopic a\n";
        expect(&MISLEADING, bridge, [""; 0]);
        expect(
            &MISLEADING,
            &bridge.replace("address h", "address h 1884"),
            &["a.conf:2 warning: `1884` is read as a second host, and not as the port of `h`: \
               `address h 1884`"],
        );
        expect(
            &MISLEADING,
            &format!("listener 8883\n{bridge}cafile /ca\n"),
            &["a.conf:5 warning: `cafile` belongs to the listener above, not to this bridge: \
               `cafile /ca`"],
        );
    }

    #[test]
    fn unsupported_options() {
        expect(
            &UNSUPPORTED,
            "listener 8883 localhost\npsk_file /ca\nallow_anonymous true\n",
            &["a.conf:2 warning: `psk_file` is a mosquitto option that Twinboard does not \
               support yet: `psk_file /ca`"],
        );
        expect(
            &UNSUPPORTED,
            "listener 8883 localhost\nplugin /x.so\nallow_anonymous true\n",
            &["a.conf:2 note: Twinboard does not load this plugin: `plugin /x.so`"],
        );
    }
}
