//! Says which words of a command or of a line of the console may be shown and shared.
//!
//! Any argument of a user's program can be a secret, so only the words that are listed here stay:
//! the program, its script, and the names of flags and variables.
//!
//! ```text
//! env KEY=abc python3 lamp.py --token def   -->   env KEY=*** python3 lamp.py --token ***
//! ```

use super::console::{is_tool, value_names};

/// What is shown in place of a secret.
pub(super) const HIDDEN: &str = "***";

/// Programs whose first argument is another program.
const WRAPPERS: [&str; 5] = ["env", "sudo", "exec", "nice", "nohup"];
/// The second word of commands such as `cargo run` and `npm start`.
const SUBCOMMANDS: [&str; 3] = ["run", "start", "exec"];
const SCRIPT_EXTENSIONS: [&str; 15] = [
    "py", "js", "mjs", "cjs", "ts", "sh", "rb", "pl", "php", "lua", "go", "jar", "dll", "ps1",
    "bat",
];
/// The values of `mosquitto_pub` and `mosquitto_sub` that stay, by their names in the help text.
const PUBLIC_VALUES: [&str; 12] = [
    "TOPIC",
    "FILTER",
    "TEXT",
    "0|1|2",
    "PORT",
    "HOST",
    "FORMAT",
    "COUNT",
    "SECONDS",
    "5|311|31",
    "publish",
    "message-expiry-interval",
];

/// What is known about a word that is not listed as public.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Private {
    UserName,
    Password,
    /// A client id is no secret, but it can contain one.
    ClientId,
    /// Nothing is known.
    Argument,
}

/// The same words, with each private part replaced by what `new` returns for it.
pub fn replace(words: &[String], new: &mut impl FnMut(Private, &str) -> String) -> Vec<String> {
    let mut replaced = Vec::new();
    let mut program_at = None;
    for (at, word) in words.iter().enumerate() {
        if is_path(word) && is_tool(word) {
            replaced.push(word.clone());
            replaced.extend(tool_arguments(&words[at + 1..], new));
            break;
        }
        let is_program = program_at.is_none() && is_program_name(word);
        let is_subcommand =
            program_at.is_some_and(|program| program + 1 == at) && SUBCOMMANDS.contains(&&**word);
        if is_program && !WRAPPERS.contains(&word.rsplit('/').next().unwrap_or(word)) {
            program_at = Some(at);
        }
        if is_program || is_subcommand || is_script(word) {
            replaced.push(word.clone());
        } else {
            replaced.push(argument(word, new));
        }
    }
    replaced
}

/// The same words, with `***` for each secret. A user name without a password is one.
pub(crate) fn hide(words: &[String]) -> Vec<String> {
    let mut has_password = false;
    replace(words, &mut |private, word| {
        has_password |= private == Private::Password && !word.is_empty();
        String::new()
    });
    replace(words, &mut |private, word| match private {
        Private::ClientId => word.to_owned(),
        Private::UserName if has_password => word.to_owned(),
        _ => HIDDEN.to_owned(),
    })
}

fn is_path(word: &str) -> bool {
    let is_of_path = |letter: char| letter.is_alphanumeric() || "_-+./\\:~ ".contains(letter);
    !word.starts_with('-') && !word.contains("://") && word.chars().all(is_of_path)
}

/// A path may have spaces, but a whole command line in one word has arguments after them.
fn is_program_name(word: &str) -> bool {
    let file = word.rsplit(['/', '\\']).next().unwrap_or(word);
    is_path(word) && !file.contains(' ') && !word.contains(" -")
}

fn is_script(word: &str) -> bool {
    let extension = word.rsplit_once('.').map_or("", |(_, extension)| extension);
    is_program_name(word) && SCRIPT_EXTENSIONS.contains(&extension)
}

/// Keeps only the name of a flag or a variable.
fn argument(word: &str, new: &mut impl FnMut(Private, &str) -> String) -> String {
    let (name, rest) = word.split_at(public_start(word));
    if rest.is_empty() { word.to_owned() } else { name.to_owned() + &new(Private::Argument, rest) }
}

/// The length of `--name`, `--name=`, `-n` or `NAME=` at the start of a word.
fn public_start(word: &str) -> usize {
    let (name, value) = word.split_once('=').unwrap_or((word, ""));
    let is_long_flag = name.strip_prefix("--").is_some_and(|flag| {
        flag.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'))
    });
    // Base64 ends with `=`, and that is no assignment.
    let is_variable = !value.trim_matches('=').is_empty()
        && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));
    match word.as_bytes() {
        _ if is_long_flag || is_variable => word.len() - value.len(),
        [b'-', letter, ..] if letter.is_ascii_alphabetic() => 2,
        _ => 0,
    }
}

/// The arguments of `mosquitto_pub` or `mosquitto_sub`, whose flags are known.
fn tool_arguments(words: &[String], new: &mut impl FnMut(Private, &str) -> String) -> Vec<String> {
    let mut replaced = Vec::new();
    let mut words = words.iter();
    while let Some(flag) = words.next() {
        replaced.push(argument(flag, new));
        for (name, value) in value_names(flag).zip(&mut words) {
            replaced.push(match name {
                _ if PUBLIC_VALUES.contains(&name) => value.clone(),
                "USER" => new(Private::UserName, value),
                "PASSWORD" => new(Private::Password, value),
                "ID" | "PREFIX" => new(Private::ClientId, value),
                "URL" => url(value, new),
                _ => new(Private::Argument, value),
            });
        }
    }
    replaced
}

/// Replaces the login in `mqtt://user:password@host/topic`.
fn url(url: &str, new: &mut impl FnMut(Private, &str) -> String) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return new(Private::Argument, url) };
    let server = rest.split('/').next().unwrap_or(rest);
    let Some((login, _)) = server.rsplit_once('@') else {
        // A password with a slash would end the server's part too early.
        let may_have_login = server.contains(':') && rest.contains('@');
        let has_port = server.rsplit(':').next().is_some_and(|port| port.parse::<u16>().is_ok());
        return if may_have_login && !has_port { new(Private::Argument, url) } else { url.into() };
    };
    let new_login = match login.split_once(':') {
        Some((user, password)) => {
            format!("{}:{}", new(Private::UserName, user), new(Private::Password, password))
        }
        None => new(Private::UserName, login),
    };
    format!("{scheme}://{new_login}{}", &rest[login.len()..])
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_listed_words_stay() {
        for (command, expected) in [
            ("mosquitto_pub -u a -P b -m b", "mosquitto_pub -u a -P *** -m b"),
            ("/bin/mosquitto_sub --pw b", "/bin/mosquitto_sub --pw ***"),
            ("mosquitto_sub -u token -t # --psk 12", "mosquitto_sub -u *** -t # --psk ***"),
            ("mosquitto_sub -L mqtt://a:b@c@h:1/x@y", "mosquitto_sub -L mqtt://a:***@h:1/x@y"),
            ("mosquitto_sub -L mqtt://token@h/x", "mosquitto_sub -L mqtt://***@h/x"),
            ("mosquitto_sub -L mqtt://a:b/c@h/x", "mosquitto_sub -L ***"),
            ("node a.js mqtt://a:b@c@host:1/x@y", "node a.js ***"),
            ("a --password b --password=c", "a --password *** --password=***"),
            (
                "env KEY=b python3 -u a.py --token c d",
                "env KEY=*** python3 -u a.py --token *** ***",
            ),
            ("cargo run -- -pabc run QUJD== YWJj=x", "cargo run -- -p*** *** *** ***"),
            ("sh -c 'a --token b.py'", "sh -c ***"),
            ("'a --token b/c'", "***"),
        ] {
            let words = shlex::split(command.replace('#', "'#'").as_str()).expect("words");
            assert_eq!(super::hide(&words).join(" "), expected);
        }
    }
}
