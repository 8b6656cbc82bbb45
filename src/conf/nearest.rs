//! Finds the known name that is most similar to a mistyped one.

use crate::text::SCREEN_LINE;

/// The name with the smallest edit distance to `typed`; none if more than a third of the letters
/// differ. Two swapped letters count as one.
pub(crate) fn nearest<'a>(
    typed: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let length = typed.chars().count();
    // A comparison costs the square of the length, and nobody types so much.
    if length > SCREEN_LINE {
        return None;
    }
    let allowed = length.div_ceil(3);
    known
        .into_iter()
        .filter(|name| name.chars().count().abs_diff(length) <= allowed)
        .map(|name| (strsim::osa_distance(typed, name), name))
        .filter(|(changes, _)| *changes <= allowed)
        .min_by_key(|(changes, _)| *changes)
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names() {
        let known = ["listener", "address", "addresses", "topic"];
        let check = |typed: &str, expected: Option<&str>| {
            assert_eq!(nearest(typed, known), expected, "{typed}");
        };
        check("listner", Some("listener"));
        check("adress", Some("address"));
        check("topics", Some("topic"));
        check("tpoci", Some("topic"));
        check("colour", None);
        check("", None);
    }
}
