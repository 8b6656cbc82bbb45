//! Splits a line of the console into its tool and its flags, as a shell and the real tools do. The
//! table of flags also gives the `--help` text. What the values mean in MQTT is left to `line`.
//! [mosquitto_pub(1) and mosquitto_sub(1), version 2]

use super::Tool::{self, Pub, Sub};
use crate::program::public_words::{self, HIDDEN, Private};
use crate::text::{aligned, shortened};

/// The longest line, in bytes.
const MAX_LINE: usize = 10_000;
/// The most characters of a word that an error quotes.
const MAX_QUOTED: usize = 40;

struct Flag {
    short: &'static str,
    long: &'static str,
    /// A word for each value that follows.
    values: &'static str,
    /// None if both tools have it.
    only: Option<Tool>,
    about: &'static str,
}

macro_rules! flags {
    ($($short:literal $long:literal $values:literal $only:expr, $about:literal;)*) => {
        const FLAGS: &[Flag] = &[$(Flag {
            short: $short,
            long: $long,
            values: $values,
            only: $only,
            about: $about,
        }),*];
    };
}

// The short name, the long name, the values, the only tool that has the flag, and the help text.
flags! {
    "-t" "--topic" "TOPIC" None, "the topic; mosquitto_sub takes several filters";
    "-m" "--message" "TEXT" Some(Pub), "the payload";
    "-n" "--null-message" "" Some(Pub), "an empty payload";
    "-r" "--retain" "" Some(Pub), "the broker retains the message";
    "-q" "--qos" "0|1|2" None, "the QoS; default: 0";
    "-p" "--port" "PORT" None, "the port of one of the lab's brokers; default: 1883";
    "-h" "--host" "HOST" None, "localhost, or the name of a board";
    "-L" "--url" "URL" None, "mqtt://[user[:password]@]host[:port]/topic";
    "-v" "--verbose" "" Some(Sub), "prints the topic before the payload";
    "-F" "" "FORMAT" Some(Sub), "prints %t topic, %p payload, %q QoS, %r retain flag, %l length, %x hex";
    "-C" "" "COUNT" Some(Sub), "ends after this many messages";
    "-W" "" "SECONDS" Some(Sub), "ends after this time";
    "-E" "" "" Some(Sub), "ends when it has subscribed";
    "-R" "" "" Some(Sub), "does not print retained messages";
    "-T" "--filter-out" "FILTER" Some(Sub), "does not print these topics";
    "" "--retained-only" "" Some(Sub), "ends at the first message that is not retained";
    "" "--remove-retained" "" Some(Sub), "deletes the retained messages that it gets";
    "-i" "--id" "ID" None, "the client id";
    "-I" "--id-prefix" "PREFIX" None, "the beginning of the client id";
    "-c" "--disable-clean-session" "" None, "a persistent session; needs -i";
    "-x" "" "SECONDS" None, "the Session Expiry Interval of MQTT 5";
    "-k" "--keepalive" "SECONDS" None, "the keep-alive interval; default: 60";
    "-u" "--username" "USER" None, "the user name";
    "-P" "--pw" "PASSWORD" None, "the password";
    "-V" "--protocol-version" "5|311|31" None, "the version of MQTT; default: 311";
    "" "--will-topic" "TOPIC" None, "the topic of a will message";
    "" "--will-payload" "TEXT" None, "its payload";
    "" "--will-qos" "0|1|2" None, "its QoS";
    "" "--will-retain" "" None, "the broker retains it";
    "" "--repeat" "COUNT" Some(Pub), "publishes this many times";
    "" "--repeat-delay" "SECONDS" Some(Pub), "the time between two messages";
    "-D" "--property" "publish message-expiry-interval SECONDS" Some(Pub), "the message expires; MQTT 5";
    "-d" "--debug" "" None, "prints all packets";
    "-N" "" "" Some(Sub), "has no effect here";
    "" "--quiet" "" None, "has no effect here";
    "" "--nodelay" "" None, "has no effect here";
}

/// Flags of the real tools that the console does not have, with the reason.
const LEFT_OUT: [(&[&str], &str); 3] = [
    (
        &["-f", "--file", "-s", "--stdin-file", "-l", "--stdin-line", "-o"],
        "the console has no files and no standard input; give the payload with -m",
    ),
    (
        &[
            "--cafile",
            "--capath",
            "--cert",
            "--key",
            "--ciphers",
            "--insecure",
            "--psk",
            "--psk-identity",
            "--tls-version",
            "--tls-alpn",
            "--tls-use-os-certs",
            "--ws",
        ],
        "the clients of the console use plain MQTT, also at a port with TLS or WebSocket; leave it out",
    ),
    (
        &[
            "-U",
            "--unsubscribe",
            "-A",
            "-S",
            "--proxy",
            "--unix",
            "--pretty",
            "--retain-as-published",
            "--random-filter",
        ],
        "use the real tool in a terminal for it",
    ),
];

/// The flags of a line with their values, in order. Each has its short name if it has one.
pub(super) struct Flags {
    pub tool: Tool,
    all: Vec<(&'static str, Vec<String>)>,
}

impl Flags {
    /// # Errors
    /// What is wrong, and what to type instead.
    pub(super) fn read(line: &str) -> Result<Self, String> {
        let mut words = words(line)?.into_iter();
        let name = words.next().unwrap_or_default();
        if name.is_empty() {
            return Err("Type a line that begins with mosquitto_pub or mosquitto_sub.".to_owned());
        }
        let Some(tool) = tool(&name) else {
            let name = shortened(&name, MAX_QUOTED);
            return Err(format!(
                "The console is not a shell and cannot run `{name}`. It takes mosquitto_pub and mosquitto_sub."
            ));
        };
        let mut all = Vec::new();
        while let Some(word) = words.next() {
            let flag = find(tool, &word)?;
            let count = flag.values.split_whitespace().count();
            let values: Vec<_> = words.by_ref().take(count).collect();
            if values.len() < count {
                let hint = if line.contains(" #") {
                    " A shell takes # for a comment, so write '#'."
                } else {
                    ""
                };
                return Err(format!("{word} needs a value: {word} {}.{hint}", flag.values));
            }
            all.push((if flag.short.is_empty() { flag.long } else { flag.short }, values));
        }
        Ok(Self { tool, all })
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.all(flag).next().is_some()
    }

    /// The values of each use of a flag.
    pub(super) fn all(&self, flag: &str) -> impl Iterator<Item = &[String]> {
        debug_assert!(
            FLAGS.iter().any(|known| [known.short, known.long].contains(&flag)),
            "{flag}"
        );
        self.all.iter().filter(move |(name, _)| *name == flag).map(|(_, values)| &values[..])
    }

    /// The value of its last use.
    pub(super) fn text(&self, flag: &str) -> Option<&str> {
        Some(self.all(flag).last()?.first()?)
    }
}

/// Whether a word is the name or the path of one of the two tools.
pub(crate) fn is_tool(word: &str) -> bool {
    tool(word).is_some()
}

/// The names of the values that follow a flag, such as `TOPIC`; none for an unknown flag.
pub(crate) fn value_names(flag: &str) -> impl Iterator<Item = &'static str> + use<> {
    let found =
        FLAGS.iter().find(|known| !flag.is_empty() && [known.short, known.long].contains(&flag));
    found.map_or("", |flag| flag.values).split_whitespace()
}

/// The line with each private word replaced by what `new` returns for it, and without a comment.
pub fn replace_secrets(line: &str, new: &mut impl FnMut(Private, &str) -> String) -> String {
    match words(line) {
        Ok(old) => with_words(line, &old, &public_words::replace(&old, new)),
        Err(_) => new(Private::Argument, line),
    }
}

/// A line as it can be shown and reported.
pub fn without_passwords(line: &str) -> String {
    match words(line) {
        Ok(old) => with_words(line, &old, &public_words::hide(&old)),
        Err(_) => HIDDEN.to_owned(),
    }
}

/// Whether a line may have a password or a token.
pub fn has_secrets(line: &str) -> bool {
    !words(line).is_ok_and(|words| public_words::hide(&words) == words)
}

/// The line that has the `new` words. It stays as it was typed if that has nothing else.
fn with_words(line: &str, old: &[String], new: &[String]) -> String {
    let has_comment = words(&line.replace('#', "_")).map(|all| all.len()) != Ok(old.len());
    if new == old && !has_comment {
        return line.to_owned();
    }
    shlex::try_join(new.iter().map(String::as_str)).unwrap_or_else(|_| HIDDEN.to_owned())
}

fn tool(word: &str) -> Option<Tool> {
    let name = word.rsplit(['/', '\\']).next()?.to_ascii_lowercase();
    Tool::ALL.into_iter().find(|tool| name.trim_end_matches(".exe") == tool.name())
}

/// The flag that `word` names, or an explanation of why this tool does not take it.
fn find(tool: Tool, word: &str) -> Result<&'static Flag, String> {
    let name = tool.name();
    let shown = shortened(word, MAX_QUOTED);
    let found =
        FLAGS.iter().find(|flag| !word.is_empty() && [flag.short, flag.long].contains(&word));
    let left_out = LEFT_OUT.iter().find(|(flags, _)| flags.contains(&word));
    match (found, left_out) {
        (Some(flag), _) => match flag.only.filter(|only| *only != tool) {
            None => Ok(flag),
            Some(other) => {
                Err(format!("{name} has no flag {shown} here. It is a flag of {}.", other.name()))
            }
        },
        (None, Some((_, why))) => {
            Err(format!("The console does not have the flag {shown}: {why}."))
        }
        _ if word.starts_with(['|', '>', '<', ';', '&']) || word.starts_with("2>") => Err(format!(
            "The console is not a shell, so `{shown}` does not work. Type one command on each line."
        )),
        _ if word.starts_with('-') => {
            Err(format!("Unknown flag {shown}. `{name} --help` lists the flags."))
        }
        _ => Err(format!(
            "`{shown}` is not the value of any flag. Put quotes around a value that has spaces."
        )),
    }
}

/// The words of a line, without what a document has around a command: a prompt, `sudo`, or `&` at the end.
fn words(line: &str) -> Result<Vec<String>, String> {
    if line.len() > MAX_LINE {
        return Err("The line is too long: the console takes at most 10,000 bytes.".to_owned());
    }
    let before = line.find("mosquitto_").map_or("", |at| &line[..at]);
    let line = &line[before.rfind(['$', '#', '>', '%']).map_or(0, |at| at + 1)..];
    // Word processors replace spaces, dashes and quotes.
    let mut line = line.replace('\u{a0}', " ").replace(" \\ ", " ");
    let has_quotes = line.contains(['"', '\'']);
    if !has_quotes {
        line = line.replace(['“', '”', '„'], "\"").replace(['‘', '’'], "'");
    }
    let mut words = shlex::split(&line).ok_or("A quote in this line is not closed.")?;
    for word in &mut words {
        if let Some(rest) = word.strip_prefix(['–', '—', '−']) {
            let mut flags = [format!("-{rest}"), format!("--{rest}")].into_iter();
            let is_flag =
                |word: &String| FLAGS.iter().any(|flag| flag.short == word || flag.long == word);
            *word = flags.find(is_flag).unwrap_or_else(|| word.clone());
        }
    }
    if words.first().is_some_and(|word| word == "sudo") {
        words.remove(0);
    }
    words.pop_if(|word| word == "&");
    Ok(words)
}

/// The answer to `help` or to `--help`; none for any other line.
pub fn help(line: &str) -> Option<Vec<String>> {
    let tool = match &words(line).ok()?[..] {
        [word] if word == "help" => None,
        [name] => Some(tool(name)?),
        [name, flag] if flag == "--help" => Some(tool(name)?),
        _ => return None,
    };
    let flags =
        FLAGS.iter().filter(|flag| tool.is_none() || flag.only.is_none() || flag.only == tool);
    let rows = flags.map(|flag| {
        let name = if flag.short.is_empty() { flag.long } else { flag.short };
        vec![format!("{name} {}", flag.values), flag.about.to_owned()]
    });
    // The longest flag would push all explanations to the right.
    let (long, short): (Vec<_>, Vec<_>) = rows.partition(|row| row[0].len() > MAX_QUOTED);
    Some(aligned(&short, |_| false).into_iter().chain(long).map(|row| row.join("  ")).collect())
}
