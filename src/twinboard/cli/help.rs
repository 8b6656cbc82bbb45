//! Formats the answer to `help`, which a user can type into `twinboard watch` and
//! `twinboard run --by-hand`. The lists come from the tables that define the steps of a script and
//! the network faults. Each row of these tables, a *form*, is an example and its meaning.

/// The width of an example. Its meaning follows after at least four blanks.
const WIDTH: usize = 60;

/// A line for each form. Its example stands between `before` and `after`.
pub(super) fn lines(forms: &[(&str, &str)], before: &str, after: &str) -> String {
    let line = |(example, meaning): &(&str, &str)| {
        format!("  {:WIDTH$}    {meaning}\n", format!("{before}{example}{after}"))
    };
    forms.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::scenario;
    use twinboard_messaging::cable::fault;

    #[test]
    fn the_manual_has_all_steps_and_faults() {
        for (head, forms) in [("action", scenario::FORMS), ("fault", fault::FORMS)] {
            let rows =
                forms.iter().map(|(example, meaning)| format!("| `{example}` | {meaning} |\n"));
            let table =
                format!("| {head} | what it does |\n| --- | --- |\n{}", rows.collect::<String>());
            crate::testing::manual::assert_has_table("scenario.md", &table);
        }
    }
}
