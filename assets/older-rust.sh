#!/usr/bin/env bash
# Runs a command of cargo with Rust 1.96: assets/older-rust.sh COMMAND [OPTIONS]
# Debian and conda-forge have the standard libraries for other platforms only in that version. With rustup's, no script
# needs this one. Its clippy warns of the newer lints that Cargo.toml names; that fails nothing.
set -euo pipefail
command=$1
shift
# What Twinboard uses of Rust 1.100, and what is still unstable in 1.96.
features=result_option_map_or_default
export RUSTC_BOOTSTRAP=1 RUSTFLAGS="${RUSTFLAGS:-} -Zcrate-attr=feature($features) -Aunused_features"
exec cargo "$command" --ignore-rust-version "$@"
