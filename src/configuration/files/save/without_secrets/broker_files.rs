//! Makes the public form of the files that a broker reads: config files, ACLs and password files.
//! [`options`] lists the public options.

use twinboard_messaging::broker::acl::Acl;
use twinboard_messaging::broker::password::PasswordHash;

use super::comments::Comments;
use crate::conf::MistakeKind;
use crate::conf::characters::MARK;
use crate::conf::mosquitto::access::files::parse_acl;
use crate::conf::mosquitto::options::Section;
use crate::conf::mosquitto::value::Kind;
use crate::conf::mosquitto::{BECAUSE, Line};
use crate::conf::secrets::Secrets;
use crate::conf::secrets::options::{self, Value};

pub(super) fn public_conf(text: &str, comments: Comments, secrets: &mut Secrets) -> String {
    map_lines(text, comments, secrets, |raw, secrets| match Line::parse(0, raw) {
        Some(line) => public_option(raw, &line, comments, secrets),
        None => String::new(),
    })
}

pub(super) fn public_acl(text: &str, comments: Comments, secrets: &mut Secrets) -> String {
    map_lines(text, comments, secrets, |raw, secrets| {
        if let Some(name) = raw.trim().strip_prefix("user ") {
            return format!("user {}", secrets.user(name.trim()));
        }
        let (acl, mistakes) = parse_acl(raw);
        if acl != Acl::default() {
            raw.to_owned()
        } else if mistakes.iter().any(|mistake| mistake.kind == MistakeKind::Invalid) {
            // The line stays a mistake.
            secrets.unlisted(raw)
        } else {
            String::new()
        }
    })
}

pub(super) fn public_passwords(text: &str, secrets: &mut Secrets) -> String {
    users(text)
        .map(|(name, hash)| format!("{}:{}\n", secrets.user(name), secrets.hash(&hash)))
        .collect()
}

/// The lines of a password file with which a user can log in.
pub(super) fn users(text: &str) -> impl Iterator<Item = (&str, PasswordHash)> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let mut fields = line.trim_start_matches(MARK).split(':').map(str::trim);
        Some((fields.next()?, PasswordHash::parse(fields.next()?)?))
    })
}

/// Replaces each comment by its public part, and each other line by what `public` returns for it.
fn map_lines(
    text: &str,
    comments: Comments,
    secrets: &mut Secrets,
    public: impl Fn(&str, &mut Secrets) -> String,
) -> String {
    let lines = text.split('\n').map(|raw| {
        // Mosquitto reads nothing after a carriage return.
        let (line, end) = raw.split_once('\r').map_or((raw, ""), |(line, _)| (line, "\r"));
        let line = line.trim_start_matches(MARK);
        let content = line.trim_start();
        let new = if content.starts_with('#') {
            let indent = &line[..line.len() - content.len()];
            let comment = comments.public_part(content, secrets);
            if comment.is_empty() { comment } else { format!("{indent}{comment}") }
        } else if content.is_empty() {
            line.to_owned()
        } else {
            public(line, secrets)
        };
        new + end
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn public_option(raw: &str, line: &Line<'_>, comments: Comments, secrets: &mut Secrets) -> String {
    let name = line.name();
    let after_name = line.text.split_once(name).map_or("", |(_, rest)| rest);
    let value = if name == line.option {
        line.value.trim_ascii()
    } else {
        after_name.trim_start_matches(['=', ':', ' ', '\t']).trim_ascii()
    };
    let Some(option) = line.meant_option() else {
        let is_of_name = |byte: u8| matches!(byte, b'a'..=b'z' | b'_' | b'.');
        let may_be_option = !line.value.is_empty() && line.option.bytes().all(is_of_name);
        if may_be_option {
            return format!("{name} {}", secrets.unlisted(value));
        }
        return secrets.unlisted(line.text);
    };
    let new_value = match options::value_of(option, value) {
        Value::Secret if option.section == Section::Plugin => secrets.unlisted(value),
        Value::Secret => secrets.password(value),
        Value::UserName => secrets.user(value),
        Value::ClientId => {
            let (id, reason) = match value.find(BECAUSE) {
                Some(at) if option.name == "service_client" => value.split_at(at),
                _ => (value, ""),
            };
            let id = replace_comment_in_text(id, secrets);
            secrets.client_id(&id) + &secrets.hide_in(reason)
        }
        Value::Public => match option.kind {
            _ if option.name == "notification_topic" => secrets.hide_in_topic(value),
            Kind::Text | Kind::ShortText | Kind::Path(_) => replace_comment_in_text(value, secrets),
            _ => {
                // The pattern of a `topic` line may be `#`.
                let (words, comment) = split_comment(value);
                let words =
                    if option.name == "topic" { words.into() } else { secrets.hide_in(words) };
                match comments.public_part(comment.trim_start(), secrets) {
                    public if public == comment.trim_start() => words + comment,
                    _ => words,
                }
            }
        },
    };
    if new_value == value { raw.to_owned() } else { format!("{name} {new_value}") }
}

/// Splits a value before the first later word that begins with `#`.
fn split_comment(value: &str) -> (&str, &str) {
    let start = [" #", "\t#"].into_iter().filter_map(|sign| value.find(sign)).min();
    value.split_at(start.unwrap_or(value.len()))
}

/// For mosquitto, a comment after a text is a part of that text. So it cannot simply be dropped.
fn replace_comment_in_text(text: &str, secrets: &mut Secrets) -> String {
    match split_comment(text) {
        (text, "") => text.to_owned(),
        (text, comment) => {
            let comment = comment.trim_start_matches([' ', '\t', '#']);
            format!("{text} #{}", secrets.unlisted(comment))
        }
    }
}
