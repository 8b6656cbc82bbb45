//! Finds the known name that is most similar to a mistyped one, for the "did you mean …?" in error
//! messages.

use twinboard_messaging::text::SCREEN_LINE;

/// The name with the smallest edit distance to `typed`; none if more than a third of the letters
/// differ. Two swapped letters count as one.
pub fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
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

/// The help for an unknown name: "did you mean `a`?", or else "choose a, b or c".
#[cfg(feature = "live")]
pub fn suggestion(typed: &str, known: &[&str]) -> String {
    let typed = typed.to_lowercase();
    let containing = || known.iter().copied().find(|name| typed.len() > 3 && name.contains(&typed));
    match nearest(&typed, known.iter().copied()).or_else(containing) {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("choose {}", twinboard_messaging::text::joined(known, "or")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggestion_names_one_or_all() {
        let known = ["dual-board", "redundant-tree", "cluster"];
        for (typed, name) in [("dualboard", known[0]), ("Dual_Board", known[0]), ("tree", known[1])]
        {
            assert_eq!(suggestion(typed, &known), format!("did you mean `{name}`?"));
        }
        assert_eq!(suggestion("x", &known), "choose dual-board, redundant-tree or cluster");
    }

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
