//! Finds prefixes that are joined to the pattern without a slash, or with two.

use twinboard_messaging::mqtt::BridgeRule;

use crate::lint::fix::Change;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "glued-prefix",
    about: "a prefix and a pattern without a slash between them, or with two",
    why: "A prefix is put before the pattern without a slash: `topic state out 2 board1 far` \
          matches `board1state`, not `board1/state`. If the prefix ends with a slash and the \
          pattern begins with one, there is an empty level between them: `a//b` is not `a/b`.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links() {
        for (at, (rule, line)) in
            link.rules().enumerate().filter(|(_, (rule, _))| !rule.pattern().is_empty())
        {
            let pattern = rule.pattern();
            let sides = [
                (rule.local_prefix(), rule.local_filter()),
                (rule.remote_prefix(), rule.remote_filter()),
            ];
            let faulty = sides.iter().find(|(prefix, _)| {
                !prefix.is_empty() && prefix.ends_with('/') == pattern.starts_with('/')
            });
            let Some((prefix, joined)) = faulty else { continue };
            let has_two_slashes = prefix.ends_with('/');
            let problem = if has_two_slashes {
                "with an empty topic level between them"
            } else {
                "without a slash between them"
            };
            let what = format!(
                "the prefix `{prefix}` and the pattern `{pattern}` are joined to `{joined}`, {problem}"
            );
            let fix = if has_two_slashes {
                format!("write `{}` for the pattern", pattern.trim_start_matches('/'))
            } else {
                format!("write `{prefix}/` for the prefix")
            };
            found.add(Severity::Warning, link.at(line.line), what, fix);
            if let Some(new) = with_one_slash(rule) {
                found.propose([Change::Rule { link: link.number, rule: at, new: Some(new) }]);
            }
        }
    }
}

/// The rule with one slash between each prefix and the pattern. A side without a prefix keeps its topics.
fn with_one_slash(rule: &BridgeRule) -> Option<BridgeRule> {
    let slash = if rule.pattern().starts_with('/') { "" } else { "/" };
    let [local, remote] = [rule.local_prefix(), rule.remote_prefix()].map(|prefix| match prefix {
        "" => String::new(),
        _ => format!("{}{slash}", prefix.trim_end_matches('/')),
    });
    BridgeRule::new(rule.pattern(), rule.direction(), rule.qos(), &local, &remote).ok()
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn joined_prefixes() {
        let check = |rule: &str, expected: Option<&str>| {
            let what = expected.map(|text| format!("a.conf:3 warning: {text}"));
            expect_bridge(&CHECK, &format!("topic {rule}"), what);
        };
        check("# out 0 l/ r/", None);
        check("/a out 0 l r", None);
        check("\"\" out 0 l r", None);
        check("a out 0", None);
        check(
            "a out 0 \"\" r",
            Some(
                "the prefix `r` and the pattern `a` are joined to `ra`, without a slash between them",
            ),
        );
        check(
            "/a out 0 l/ \"\"",
            Some(
                "the prefix `l/` and the pattern `/a` are joined to `l//a`, with an empty topic level between them",
            ),
        );
    }
}
