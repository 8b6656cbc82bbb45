//! Lists the comments that go out. People note passwords in comments, so all others stay behind.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::conf::advice::allow::{ALLOW, allowed_lines};
use crate::conf::mosquitto::{options, without_passwords};
use crate::conf::secrets::Secrets;
use crate::files::edit::GENERATED_DISPLAY;
use crate::files::localize::conf_copy::LEFT_OUT;

/// Which comments of a file go out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comments {
    /// Twinboard's own comments, and the directives for it.
    OnlyListed,
    /// The file belongs to a lesson, so its comments are written for the students.
    OfLesson,
}

/// The text of each comment in the built-in scenarios and lessons, from its `#` on.
static BUILT_IN: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
    let folders =
        twinboard_broker_configs::SCENARIOS.iter().chain(twinboard_broker_configs::LESSONS);
    let lines = folders.flat_map(|(_, files)| *files).flat_map(|(_, text)| text.lines());
    lines.filter_map(|line| Some(line[line.find('#')?..].trim_end())).collect()
});

impl Comments {
    /// What goes out of a comment, which begins with its `#`. That may be nothing.
    pub(super) fn public_part(self, comment: &str, secrets: &mut Secrets) -> String {
        let left_out_option = comment.strip_prefix(LEFT_OUT).and_then(options::find);
        if BUILT_IN.contains(comment.trim_end())
            || left_out_option.is_some()
            || comment.trim_end() == GENERATED_DISPLAY
        {
            return comment.to_owned();
        }
        // Such a command, and an option that is commented out, have passwords also in a lesson.
        if self == Self::OfLesson && !comment.contains("mosquitto_passwd -b") {
            return secrets.hide_in_report(&without_passwords(comment));
        }
        let is_check_id = |id: &String| id.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'));
        let allowed = allowed_lines("", &format!("{comment}\nthe line below"));
        let ids: Vec<_> =
            allowed.into_iter().map(|line| line.check_id).filter(is_check_id).collect();
        if ids.is_empty() { String::new() } else { format!("# {ALLOW} {}", ids.join(" ")) }
    }
}
