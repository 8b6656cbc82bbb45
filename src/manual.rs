//! For tests: compares the tables of the manual with those of the code.

/// Asserts that a page of the manual ends with a text that the code generates. With `TWINBOARD_WRITE_MANUAL=1`, the
/// page gets the text, from its first heading on.
pub fn assert_ends_with(page: &str, text: &str) {
    let path = format!("{}/assets/manual/{page}", env!("CARGO_MANIFEST_DIR"));
    let old = std::fs::read_to_string(&path).expect("a page of the manual").replace('\r', "");
    if std::env::var_os("TWINBOARD_WRITE_MANUAL").is_some() {
        let heading = format!("\n{}\n", text.lines().nth(1).expect("a heading"));
        let start = old.split(&heading).next().unwrap_or_default();
        return std::fs::write(&path, format!("{start}{text}")).expect("the page is written");
    }
    assert!(
        old.ends_with(text),
        "{page} is out of date: run this test with TWINBOARD_WRITE_MANUAL=1"
    );
}
