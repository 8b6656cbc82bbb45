//! Reads the comments with which a file hides findings that its author intends:
//! `# twinboard: allow ID`. Each applies to the next line that is not a comment.

/// Begins such a comment. The ids of the checks follow.
pub(crate) const ALLOW: &str = "twinboard: allow";

/// A line that a comment above it exempts from one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedLine {
    pub file: String,
    pub line: usize,
    pub check_id: String,
}

/// What the comments in the text of this file allow.
pub fn allowed_lines(file: &str, text: &str) -> Vec<AllowedLine> {
    let mut allowed = Vec::new();
    let mut ids = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        match line.trim_start_matches(['\u{feff}', ' ']).strip_prefix('#') {
            Some(comment) => {
                let words = comment.trim_start().strip_prefix(ALLOW).unwrap_or_default();
                ids.extend(words.split([' ', ',', '(', ')']).filter(|id| !id.is_empty()));
            }
            None => allowed.extend(ids.drain(..).map(|id| AllowedLine {
                file: file.to_owned(),
                line: number,
                check_id: id.to_owned(),
            })),
        }
    }
    allowed
}
