#!/usr/bin/env bash
# Lets Rust 1.96 compile Twinboard: assets/older-rust.sh CARGO_COMMAND [OPTIONS]
# The caller puts that compiler first in PATH. It is needed where rustup cannot add a target: `.ci/other-systems` and
# `assets/web.sh` then take that version from conda-forge and from Debian. Its clippy warns that it does not know some lints in Cargo.toml, but passes.
set -euo pipefail
command=$1
shift
# The features that Twinboard uses, and that are stable in Rust 1.100 but not in 1.96.
features=result_option_map_or_default
export RUSTC_BOOTSTRAP=1 RUSTFLAGS="${RUSTFLAGS:-} -Zcrate-attr=feature($features) -Aunused_features"
exec cargo "$command" --ignore-rust-version "$@"
