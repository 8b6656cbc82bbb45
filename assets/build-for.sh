#!/usr/bin/env bash
# `cargo build` for another platform: assets/build-for.sh PLATFORM [OPTIONS]
set -euo pipefail
platform=$1
shift
if [ -d "$(rustc --print sysroot)/lib/rustlib/$platform" ]; then
    exec cargo build --locked --target "$platform" "$@"
fi
# Without rustup's standard library for it, Debian's packages rustc-web, cargo-web, rust-web-src and lld build one.
if [ ! -d /usr/lib/rustlib/src/rust/library ] || ! command -v wasm-ld >/dev/null; then
    echo "Rust cannot build for this platform yet. Run: rustup target add $platform" >&2
    exit 1
fi
export PATH=/usr/bin:$PATH CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER=wasm-ld
exec "$(dirname "$0")/older-rust.sh" build -Z build-std=std,panic_abort --locked --target "$platform" "$@"
