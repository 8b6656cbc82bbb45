#!/usr/bin/env bash
# Builds the web page. `twinboard web` serves it from target/page.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}
platform=wasm32-unknown-unknown

assets/build-for.sh "$platform" --profile web --bin twinboard-web --no-default-features --features web

# wasm-bindgen must have the version of the crate that the page uses.
version=$(sed -n '/^name = "wasm-bindgen"$/{n;s/^version = "\(.*\)"/\1/p;}' Cargo.lock)
tools=$target/wasm-bindgen-$version
if [ ! -x "$tools/bin/wasm-bindgen" ]; then
    # The workflow of a release locks the tool's dependencies. Elsewhere, a mirror of crates.io may lack those versions.
    CARGO_PROFILE_DEV_DEBUG=false cargo install --debug ${GITHUB_ACTIONS:+--locked} wasm-bindgen-cli \
        --version "$version" --bin wasm-bindgen --root "$tools"
fi

mkdir -p "$target/page"
# The names of the functions would be more than a third of the file.
"$tools/bin/wasm-bindgen" --target web --no-typescript --remove-name-section --out-name twinboard \
    --out-dir "$target/page" "$target/$platform/web/twinboard-web.wasm"
bytes=$(($(wc -c <"$target/page/twinboard_bg.wasm")))
sed "s/data-bytes=\"\"/data-bytes=\"$bytes\"/" assets/web/index.html >"$target/page/index.html"
ls -l "$target/page"
