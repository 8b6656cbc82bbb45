//! Finds the passwords in a command or a line of the console, so that they are not shown or shared.

use super::console::is_tool;

/// What is shown in place of a password.
pub(super) const HIDDEN: &str = "***";

/// The same words, with each password replaced by what `new` returns for it.
pub fn replace(words: &[String], new: &mut impl FnMut(&str) -> String) -> Vec<String> {
    // Other programs have other meanings for these flags.
    let flags: &[&str] = if words.iter().any(|word| is_tool(word)) {
        &["--password", "--pw", "-P"]
    } else {
        &["--password"]
    };
    let replaced = words.iter().enumerate().map(|(at, word)| {
        if at.checked_sub(1).is_some_and(|before| flags.contains(&words[before].as_str())) {
            return new(word);
        }
        if let Some(password) = word.strip_prefix("--password=") {
            return format!("--password={}", new(password));
        }
        let in_url = word.split_once("://").and_then(|(scheme, rest)| {
            let server = rest.split('/').next()?;
            let (login, _) = server.rsplit_once('@')?;
            let (user, password) = login.split_once(':')?;
            Some(format!("{scheme}://{user}:{}{}", new(password), &rest[login.len()..]))
        });
        in_url.unwrap_or_else(|| word.clone())
    });
    replaced.collect()
}

/// The same words, without their passwords.
pub(crate) fn hide(words: &[String]) -> Vec<String> {
    replace(words, &mut |_| HIDDEN.to_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_passwords_are_hidden() {
        for (command, expected) in [
            ("mosquitto_pub -u a -P b -m b", "mosquitto_pub -u a -P *** -m b"),
            ("/bin/mosquitto_sub --pw b", "/bin/mosquitto_sub --pw ***"),
            ("node a.js mqtt://a:b@c@host:1/x@y", "node a.js mqtt://a:***@host:1/x@y"),
            ("a --password b --password=c", "a --password *** --password=***"),
            ("python3 -P a.py mqtt://a@host:1/b:c@d", "python3 -P a.py mqtt://a@host:1/b:c@d"),
        ] {
            let words: Vec<_> = command.split(' ').map(str::to_owned).collect();
            assert_eq!(super::hide(&words).join(" "), expected);
        }
    }
}
