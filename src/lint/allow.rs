//! Reads the comments with which a file hides findings that its author intends:
//! `# twinboard: allow ID`. Each applies to the next line that is not a comment.

/// Begins such a comment. The ids of the checks follow.
const ALLOW: &str = "twinboard: allow";

/// Pairs of a line's number and the id of a check that is allowed for that line.
pub(crate) fn allowed_checks(text: &str) -> Vec<(usize, &str)> {
    let mut allowed = Vec::new();
    let mut ids = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        match line.trim_start_matches(['\u{feff}', ' ']).strip_prefix('#') {
            Some(comment) => {
                let words = comment.trim_start().strip_prefix(ALLOW).unwrap_or_default();
                ids.extend(words.split([' ', ',', '(', ')']).filter(|id| !id.is_empty()));
            }
            None => allowed.extend(ids.drain(..).map(|id| (number, id))),
        }
    }
    allowed
}
