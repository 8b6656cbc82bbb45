//! Parses and writes mosquitto's password files and ACL files.
//! [mosquitto 2.1.2, `plugins/password-file` and `plugins/acl-file`]
//!
//! ```text
//! password file       ACL file
//! ann:$7$101$…        topic read public/#     for clients without a user name
//!                     pattern write %u/#      for every client
//!                     user ann
//!                     topic sensors/#         for ann
//! ```
//!
//! Besides invalid lines, the parsers report [remarks](crate::conf::mosquitto::value::Remarks).
//! Each report has its line number, and the caller adds the file's name.

use std::collections::BTreeMap;

use twinboard_messaging::broker::acl::{Acl, Permission, Rule};
use twinboard_messaging::broker::password::{PasswordHash, Users};
use twinboard_messaging::mqtt::Filter;

use crate::conf::characters::{MARK, first_odd, first_odd_in};
use crate::conf::error::Mistake;
use crate::conf::mosquitto::value::{Remarks, quotes_or_comment_remark};

const PERMISSIONS: [(&str, Permission); 4] = [
    ("read", Permission::Read),
    ("write", Permission::Write),
    ("readwrite", Permission::ReadWrite),
    ("deny", Permission::Deny),
];

/// Given the user's own file, `mosquitto_passwd` 2.0.11 drops all users from its first comment or empty line on.
pub(super) const NEW_PASSWORD_LINE: &str =
    "run `mosquitto_passwd -c NEW_FILE USER`, and copy that file's line";

/// Parses a password file. No remark quotes its line, which could contain a password.
pub(super) fn parse_users(text: &str) -> (Users, Remarks) {
    let mut users = Users::new();
    let mut remarks = Vec::new();
    let mut lines = BTreeMap::new();
    let new_password = format!("replace this line: {NEW_PASSWORD_LINE}");
    for (raw, number) in text.lines().zip(1..) {
        let mut remark = |remark| remarks.push(Mistake { line: Some(number), ..remark });
        let line = raw.trim_start_matches(MARK);
        if raw.starts_with('#') || line.trim().is_empty() {
            continue;
        }
        let mut fields = raw.split(':').map(str::trim_ascii);
        let (Some(written), Some(hash)) = (fields.next(), fields.next()) else {
            if !line.trim_start().starts_with('#') {
                remark(Mistake::misleading("this line has no `:`, and is ignored", &new_password));
            }
            continue;
        };
        let name = written.trim_start_matches(MARK).trim();
        let parsed = PasswordHash::parse(hash.trim());
        if let Some(first) = lines.insert(written, number) {
            remark(Mistake::refused(
                format!("the user `{name}` is already defined in line {first}"),
                "keep one of the two lines",
            ));
        } else if name.is_empty() {
            remark(Mistake::refused("this line has no user name", "remove it"));
        } else if parsed.is_none() || hash != hash.trim() {
            let what = format!(
                "the user `{name}` cannot connect: the line has no password hash from \
                 `mosquitto_passwd`"
            );
            remark(
                Mistake::refused(what, &new_password).with_cause(first_odd(raw.trim_ascii_end())),
            );
        } else if let Some(odd) = first_odd_in(raw, written) {
            let what = format!(
                "with mosquitto, `{name}` cannot log in, because the name in this line contains \
                         invisible characters"
            );
            remark(Mistake::misleading(what, "").with_cause(Some(odd)));
        }
        if let Some(hash) = parsed {
            users.insert(name.to_owned(), hash);
        }
    }
    (users, remarks)
}

/// Parses an ACL file. Returns its valid rules, and its mistakes and remarks in one list.
pub(crate) fn parse_acl(text: &str) -> (Acl, Vec<Mistake>) {
    let mut acl = Acl::default();
    let mut mistakes = Vec::new();
    let mut user: Option<String> = None;
    // Whether no empty line and no comment came since a `user` line.
    let mut is_below_user = false;
    for (raw, number) in text.lines().map(str::trim_ascii_end).zip(1..) {
        if raw.is_empty() || (raw.starts_with('#') && !raw.contains('\r')) {
            is_below_user = false;
            continue;
        }
        let unmarked = raw.trim_start_matches(MARK);
        let line = unmarked.trim();
        let (word, rest) =
            line.split_once(' ').map_or((line, ""), |(word, rest)| (word, rest.trim()));
        // An unknown line may be `name:password` from a password file, so only its start is shown.
        let is_known = matches!(word, "user" | "topic" | "pattern");
        let shown = if is_known { line } else { line.split([':', '=']).next().unwrap_or_default() };
        is_below_user |= word == "user";
        let result = match word {
            _ if line.is_empty() || unmarked.starts_with('#') => Ok(None),
            _ if line.starts_with('#') => {
                Err(Mistake::new("a comment must have its `#` in the first column")
                    .with_help("remove the spaces before it"))
            }
            "user" if rest.is_empty() => Err(Mistake::new("`user` needs a name")),
            "user" => Ok(quotes_or_comment_remark(user.insert(rest.to_owned()))),
            "topic" | "pattern" => parse_rule(rest).map(|rule| {
                let owner = if is_below_user && word == "pattern" { user.as_deref() } else { None };
                let remark = misread(&rule, word, rest)
                    .or_else(|| pattern_below_user(&rule, owner?))
                    .or_else(|| write_to_sys(&rule));
                match (word, &user) {
                    ("pattern", _) => acl.patterns.push(rule),
                    (_, None) => acl.anonymous.push(rule),
                    (_, Some(user)) => acl.users.entry(user.clone()).or_default().push(rule),
                }
                remark
            }),
            other => {
                let name = other.split([':', '=']).next().unwrap_or_default();
                Err(Mistake::new(format!("`{name}` cannot begin a line of an ACL"))
                    .with_help("a line begins with user, topic, pattern or #"))
            }
        };
        let odd = first_odd(raw);
        let found = match result {
            Err(mistake) => Some(mistake),
            _ if line.is_empty() || !raw.trim_start_matches(' ').starts_with(word) => {
                Some(Mistake::refused("only spaces may come before the first word", ""))
            }
            Ok(None) if odd.is_some() => Some(Mistake::misleading(
                "this line contains invisible characters, which mosquitto reads as a part of it",
                "",
            )),
            Ok(remark) => remark,
        };
        if let Some(found) = found {
            mistakes.push(Mistake {
                line: Some(number),
                text: shown.to_owned(),
                ..found.with_cause(odd)
            });
        }
    }
    (acl, mistakes)
}

/// The lines of a password file with which a user can log in.
pub(crate) fn usable_users(text: &str) -> String {
    let mut hashes = BTreeMap::new();
    for line in text.lines() {
        let (mut users, _remarks) = parse_users(line);
        if let Some((name, _)) = users.pop_first()
            && !name.is_empty()
            && let Some(hash) = line.split(':').nth(1)
        {
            hashes.insert(name, hash.trim());
        }
    }
    hashes.iter().map(|(name, hash)| format!("{name}:{hash}\n")).collect()
}

/// Writes an ACL in the format that [`parse_acl`] reads.
pub(crate) fn acl_text(acl: &Acl) -> String {
    let lines = |start: &str, rules: &[Rule]| -> String {
        let word = |rule: &Rule| {
            PERMISSIONS
                .iter()
                .find(|(_, permission)| *permission == rule.permission)
                .map_or("", |(word, _)| *word)
        };
        rules.iter().map(|rule| format!("{start} {} {}\n", word(rule), rule.filter)).collect()
    };
    let users =
        acl.users.iter().map(|(user, rules)| format!("user {user}\n{}", lines("topic", rules)));
    [lines("topic", &acl.anonymous), lines("pattern", &acl.patterns)]
        .into_iter()
        .chain(users)
        .collect()
}

fn permission(word: &str) -> Option<Permission> {
    PERMISSIONS.iter().find(|(name, _)| *name == word).map(|(_, permission)| *permission)
}

/// Parses `[read|write|readwrite|deny] filter`. A filter may have spaces only after one of these
/// words.
fn parse_rule(text: &str) -> Result<Rule, Mistake> {
    let (word, filter) =
        text.split_once(' ').map_or(("readwrite", text), |(word, rest)| (word, rest.trim()));
    let Some(permission) = permission(word) else {
        let help = "write `read`, `write`, `readwrite` or `deny`, and then only the topic; a \
                    user's name belongs in a line `user NAME` above its rules";
        return Err(Mistake::new(format!("`{word}` is not a kind of access")).with_help(help));
    };
    let filter = Filter::parse(filter).map_err(|why| {
        if filter.contains('\t') && Filter::parse(&filter.replace('\t', " ")).is_ok() {
            return Mistake::misleading("this rule matches no topic", "");
        }
        let mistake = Mistake::new(format!("`{filter}` is not a valid topic filter: {why}"));
        if filter.contains(" #") {
            mistake.with_help("give the comment a line of its own")
        } else {
            mistake
        }
    })?;
    Ok(Rule { permission, filter })
}

/// The remark about a rule that matches other topics than it seems to. `text` follows the line's
/// first `word`.
fn misread(rule: &Rule, word: &str, text: &str) -> Option<Mistake> {
    let mut placeholders =
        rule.filter.levels().filter(|level| level.contains("%c") || level.contains("%u"));
    if permission(text).is_some() {
        Some(Mistake::misleading(
            format!("`{text}` is read as the topic"),
            format!("add the topic: `{word} {text} #`"),
        ))
    } else if word == "topic" && placeholders.next().is_some() {
        Some(Mistake::misleading(
            "`%c` and `%u` are replaced only in a `pattern`",
            "write the name itself; with `pattern` in place of `topic`, every client gets this \
             right",
        ))
    } else if placeholders.any(|level| level.len() > 2) {
        Some(Mistake::misleading(
            "`%c` and `%u` stand for a whole level of the topic",
            "write them between two `/`: `pattern write sensors/%u/data`",
        ))
    } else if rule.filter.levels().any(|level| level == "*") {
        Some(Mistake::misleading(
            "`*` is no wildcard, so this rule matches only a topic with a `*`",
            "write `+` for one level, or `#` for all further ones; the rule then applies to them",
        ))
    } else {
        quotes_or_comment_remark(rule.filter.as_str())
    }
}

/// The remark about a `pattern` that seems to be for this user alone.
fn pattern_below_user(rule: &Rule, user: &str) -> Option<Mistake> {
    let filter = rule.filter.as_str();
    if filter.contains("%c") || filter.contains("%u") {
        return None;
    }
    let what = format!("a `pattern` applies to every client, and not only to `{user}`");
    let help = "write `topic` in place of `pattern`, or move it above the first `user`";
    Some(Mistake::misleading(what, help))
}

/// The remark about a `write` rule for topics on which no client can publish.
fn write_to_sys(rule: &Rule) -> Option<Mistake> {
    // Bridges publish their states in `$SYS/broker/connection/ID/state`.
    let mut levels = rule.filter.levels().zip(["$SYS", "broker", "connection"]);
    let is_reserved = rule.filter.as_str().starts_with("$SYS/")
        && levels.any(|(level, state)| ![state, "+", "#"].contains(&level));
    if rule.permission != Permission::Write || !is_reserved {
        return None;
    }
    let what = "only the broker itself publishes there, whatever this file allows";
    Some(Mistake::misleading(what, "remove this line, and choose a topic outside `$SYS`"))
}
