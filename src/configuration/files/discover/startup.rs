//! Estimates what a shell command in a compose file or a Dockerfile does, from its words alone.
//!
//! For `sh -c 'envsubst < /t > /a && mosquitto -c /a'`, it finds that mosquitto starts with `/a`,
//! and that another program may change the config first. This tells which containers are brokers,
//! and how far the files in the user's folder can be trusted to be what the broker reads.

use std::path::Path;

use super::understood::is_unknown_mosquitto_option;
use crate::conf::paths::name;
use crate::conf::site::Effect;

/// Programs that do nothing to the contents of a broker's files.
const HARMLESS: [&str; 11] = [
    "chown", "chmod", "mkdir", "sleep", "set", "cd", "true", "apk", "apt-get", "adduser",
    "addgroup",
];
/// Programs that only print, unless their output is redirected.
const PRINT: [&str; 4] = ["echo", "printf", "ls", "cat"];
/// Programs that make password files and certificates.
const MAKE_FILES: [&str; 4] = ["mosquitto_passwd", "mosquitto_ctrl", "openssl", "touch"];
/// Words that only start the program behind them.
const WRAPPERS: [&str; 8] = ["sh", "bash", "ash", "exec", "-c", "-ec", "-e", "-xc"];
/// The entrypoint of mosquitto's image, which only changes the owner of its files.
pub(super) const IMAGE_ENTRYPOINT: &str = "/docker-entrypoint.sh";

/// What is known about a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Startup {
    pub starts_mosquitto: bool,
    /// The file behind mosquitto's `-c`.
    pub conf: Option<String>,
    /// Whether mosquitto gets an option that is not followed, such as `-p`.
    pub has_unknown_option: bool,
    /// Whether it only runs a client or a tool.
    pub is_client: bool,
    /// The most that its programs other than mosquitto may do to the broker's files.
    pub effect: Option<Effect>,
    pub stop: Option<Stop>,
}

/// Why a container stops right after its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// Mosquitto goes into the background, and the first process ends.
    Daemon,
    /// The command has only options.
    NoProgram,
}

/// The words of a command in shell or JSON form, without quotes and brackets.
pub(super) fn words(command: &str) -> impl Iterator<Item = &str> + Clone {
    command
        .split(|c: char| c.is_whitespace() || "\"'[],;".contains(c))
        .filter(|word| !word.is_empty())
}

impl Startup {
    /// Reads a command. `has_own_entrypoint` says that the user has replaced the image's
    /// entrypoint.
    pub(super) fn of(command: &str, has_own_entrypoint: bool) -> Self {
        if !has_own_entrypoint && has_only_options(command) {
            return Self { stop: Some(Stop::NoProgram), ..Self::default() };
        }
        let mut startup = Self::default();
        let mut has_tool = false;
        let mut has_script = false;
        for part in command.split(['&', ';', '\n']) {
            let is_wrapper = |word: &&str| {
                WRAPPERS.contains(&name(Path::new(word)))
                    || (*word == IMAGE_ENTRYPOINT && !has_own_entrypoint)
            };
            let Some(program) =
                words(part).find(|word| !is_wrapper(word)).map(|word| name(Path::new(word)))
            else {
                continue;
            };
            if PRINT.contains(&program) && !part.contains(['>', '|', '`', '(']) {
                continue;
            }
            // Only the last program decides whether the container stops.
            let is_daemon =
                program == "mosquitto" && words(part).any(|word| matches!(word, "-d" | "--daemon"));
            startup.stop = if is_daemon { Some(Stop::Daemon) } else { None };
            let is_tool = HARMLESS.contains(&program)
                || program.starts_with("mosquitto_")
                || matches!(program, "touch" | "cp");
            startup.effect = startup.effect.max(effect_on_files(program, part));
            has_tool |= is_tool || part.contains("mosquitto_");
            has_script |= !is_tool
                && words(part).any(|word| {
                    Path::new(word).extension().is_some_and(|end| end == "sh") && !is_wrapper(&word)
                });
            let mut broker =
                words(part).skip_while(|word| name(Path::new(word)) != "mosquitto").peekable();
            if !is_tool && !part.contains("mosquitto_") && broker.peek().is_some() {
                startup.starts_mosquitto = true;
                startup.has_unknown_option |= broker.clone().any(is_unknown_mosquitto_option);
                let conf =
                    broker.skip_while(|word| !matches!(*word, "-c" | "--config-file")).nth(1);
                startup.conf = startup.conf.or(conf.map(str::to_owned));
            }
        }
        startup.is_client = has_tool && !has_script && !startup.starts_mosquitto;
        startup
    }
}

/// Whether the image's entrypoint gets an option where it expects a program.
fn has_only_options(command: &str) -> bool {
    let mut words = words(command);
    words.next() == Some(IMAGE_ENTRYPOINT) && words.next().is_some_and(|word| word.starts_with('-'))
}

/// What the `part` of a command that runs `program` may do. An unknown program may do anything.
fn effect_on_files(program: &str, part: &str) -> Option<Effect> {
    match program {
        "mosquitto" => None,
        _ if part.contains('>') => Some(Effect::ChangesConfig),
        _ if MAKE_FILES.contains(&program) => Some(Effect::AddsFiles),
        _ if HARMLESS.contains(&program) => None,
        _ => Some(Effect::ChangesConfig),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_read_program_by_program() {
        let adds = Some(Effect::AddsFiles);
        let changes = Some(Effect::ChangesConfig);
        for (command, starts_mosquitto, conf, is_client, effect) in [
            ("", false, None, false, None),
            ("mosquitto -v", true, None, false, None),
            (
                "/docker-entrypoint.sh /usr/sbin/mosquitto -c /a.conf",
                true,
                Some("/a.conf"),
                false,
                None,
            ),
            (
                "sh -c 'chown -R mosquitto /x && exec mosquitto -c /a'",
                true,
                Some("/a"),
                false,
                None,
            ),
            (
                "sh -c 'mosquitto_passwd -b -c /p u x; mosquitto -c /a'",
                true,
                Some("/a"),
                false,
                adds,
            ),
            ("sh -c 'envsubst < /t > /a && mosquitto -c /a'", true, Some("/a"), false, changes),
            ("sh -c 'echo starting mosquitto && mosquitto -c /a'", true, Some("/a"), false, None),
            ("sh -c 'mosquitto -d -c /a; sleep 99'", true, Some("/a"), false, None),
            ("/start.sh", false, None, false, changes),
            ("mosquitto_sub -h hub -t a", false, None, true, changes),
        ] {
            let expected = Startup {
                has_unknown_option: false,
                starts_mosquitto,
                conf: conf.map(str::to_owned),
                is_client,
                effect,
                stop: None,
            };
            assert_eq!(Startup::of(command, false), expected, "{command}");
        }
    }
}
