//! For tests: compares the tables of the manual, and the golden files, with what the code generates. With
//! `TWINBOARD_WRITE_MANUAL=1`, these files are written anew.

/// Asserts that a file in `tests/fixtures/golden` has this text.
pub(crate) fn assert_golden(name: &str, text: &str) {
    assert_unchanged(&format!("../../tests/fixtures/golden/{name}"), |_| text.to_owned());
}

/// Asserts that a page of the manual ends with a text that the code generates, from its first heading on.
pub(crate) fn assert_ends_with(page: &str, text: &str) {
    let heading = format!("\n{}\n", text.lines().nth(1).expect("a heading"));
    assert_unchanged(page, |old| {
        format!("{}{text}", old.split(&heading).next().unwrap_or_default())
    });
}

/// Asserts that a page has this table. Its first line says which one is meant.
pub(crate) fn assert_has_table(page: &str, table: &str) {
    assert_unchanged(page, |old| {
        let (before, rest) =
            old.split_once(table.lines().next().expect("a head")).expect("a table");
        format!("{before}{table}\n{}", rest.split_once("\n\n").map_or("", |(_, after)| after))
    });
}

fn assert_unchanged(page: &str, generate: impl Fn(&str) -> String) {
    let path = super::in_repository("assets/manual").join(page);
    let old = std::fs::read_to_string(&path).expect("a page of the manual").replace('\r', "");
    if std::env::var_os("TWINBOARD_WRITE_MANUAL").is_some() {
        return std::fs::write(&path, generate(&old)).expect("the page is written");
    }
    let new = generate(&old);
    let difference = similar::TextDiff::from_lines(&old, &new).unified_diff().to_string();
    assert!(
        old == new,
        "{page} is out of date: run this test with TWINBOARD_WRITE_MANUAL=1\n{difference}"
    );
}
