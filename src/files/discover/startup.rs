//! What the command of a container does before and when it starts mosquitto. It reads no file.

use std::path::Path;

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

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Startup {
    pub starts_mosquitto: bool,
    /// The file behind mosquitto's `-c`.
    pub conf: Option<String>,
    /// Whether it only runs a client or a tool.
    pub is_client: bool,
    /// What its other programs may do.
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

pub(super) fn words(command: &str) -> impl Iterator<Item = &str> + Clone {
    command
        .split(|c: char| c.is_whitespace() || "\"'[],;".contains(c))
        .filter(|word| !word.is_empty())
}

impl Startup {
    /// `has_own_entrypoint` says that a file of the user replaces the image's entrypoint.
    pub(super) fn of(command: &str, has_own_entrypoint: bool) -> Self {
        let (mut startup, mut has_tool, mut has_script) = (Self::default(), false, false);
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
            // The last program counts.
            startup.stop = match program {
                "mosquitto" => words(part)
                    .any(|word| matches!(word, "-d" | "--daemon"))
                    .then_some(Stop::Daemon),
                _ => None,
            };
            let is_tool = HARMLESS.contains(&program)
                || program.starts_with("mosquitto_")
                || matches!(program, "touch" | "cp");
            let effect = match program {
                "mosquitto" => None,
                _ if part.contains('>') => Some(Effect::ChangesConfig),
                _ if MAKE_FILES.contains(&program) => Some(Effect::AddsFiles),
                _ => (!HARMLESS.contains(&program)).then_some(Effect::ChangesConfig),
            };
            startup.effect = startup.effect.max(effect);
            has_tool |= is_tool || part.contains("mosquitto_");
            has_script |= !is_tool
                && words(part).any(|word| {
                    Path::new(word).extension().is_some_and(|end| end == "sh") && !is_wrapper(&word)
                });
            let mut broker =
                words(part).skip_while(|word| name(Path::new(word)) != "mosquitto").peekable();
            if !is_tool && !part.contains("mosquitto_") && broker.peek().is_some() {
                startup.starts_mosquitto = true;
                let conf =
                    broker.skip_while(|word| !matches!(*word, "-c" | "--config-file")).nth(1);
                startup.conf = startup.conf.or(conf.map(str::to_owned));
            }
        }
        let mut all = words(command);
        if !has_own_entrypoint
            && all.next() == Some(IMAGE_ENTRYPOINT)
            && all.next().is_some_and(|word| word.starts_with('-'))
        {
            return Self { stop: Some(Stop::NoProgram), ..Self::default() };
        }
        startup.is_client = has_tool && !has_script && !startup.starts_mosquitto;
        startup
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_read_program_by_program() {
        let (adds, changes) = (Some(Effect::AddsFiles), Some(Effect::ChangesConfig));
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
