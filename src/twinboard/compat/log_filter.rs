//! Keeps filters such as `RUST_LOG=twinboard::net=debug` working. The log names a module by the crate
//! that has it, such as `twinboard_messaging::net`, and released versions were one crate.

const LOWER_CRATES: [&str; 3] =
    ["twinboard_configuration", "twinboard_execution", "twinboard_messaging"];

/// Repeats each directive about a module of `twinboard` for the lower crates. `twinboard=debug` needs
/// no repetition, because a directive matches the beginning of a name.
pub(crate) fn for_all_crates(filter: &str) -> String {
    let mut directives = vec![filter.to_owned()];
    for module in filter.split(',').filter_map(|own| own.trim().strip_prefix("twinboard::")) {
        directives.extend(LOWER_CRATES.map(|name| format!("{name}::{module}")));
    }
    directives.join(",")
}
