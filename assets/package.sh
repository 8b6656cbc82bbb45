#!/usr/bin/env bash
# Packs the program, its web page and its manual into target/package.
#   assets/package.sh [PROGRAM]             a Debian package and an archive; it tries both
#   assets/package.sh --windows [PROGRAM]   a zip file with twinboard.exe; it needs zip and MinGW
# Without PROGRAM, it builds one for a release.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
out=$target/package

# Copies the README and all that it links to into a folder.
copy_documents() {
    mkdir -p "$1"
    cp -r --parents README.md LICENSE-* broker-configs assets/{manual,lessons,services} assets/*.{png,gif,svg} "$1"
}

if [ "${1:-}" = --windows ]; then
    if ! command -v zip >/dev/null || ! command -v x86_64-w64-mingw32-gcc >/dev/null; then
        echo "zip or MinGW is missing. Run: sudo apt install zip gcc-mingw-w64-x86-64-posix" >&2
        exit 1
    fi
    assets/web.sh
    if [ $# -eq 1 ]; then
        # MinGW's linker fails if one object file has more than 10 MB of names.
        assets/build-for.sh x86_64-pc-windows-gnu --profile dist --bin twinboard \
            --config profile.dist.package.twinboard.codegen-units=16
    fi
    name=twinboard_${version}_windows
    rm -rf "${out:?}/$name" "$out/$name.zip"
    copy_documents "$out/$name"
    cp -r "$target/page" "$out/$name"
    x86_64-w64-mingw32-strip -o "$out/$name/twinboard.exe" "${2:-$target/x86_64-pc-windows-gnu/dist/twinboard.exe}"
    (cd "$out/$name" && zip -qr "../$name.zip" .)
    ls -l "$out/$name.zip"
    exit
fi

# First, because it fails at once where Rust cannot build web pages.
assets/web.sh
if [ $# -eq 0 ]; then
    cargo build --profile dist --features jemalloc --locked
    set -- "$target/dist/twinboard"
fi
architecture=$(dpkg --print-architecture)
name=twinboard_${version}_$architecture
rm -rf "${out:?}"/{"$name",twinboard,from-package}
root=$out/$name
program=$root/usr/lib/twinboard
install -D "$1" "$program/twinboard"
strip --strip-debug "$program/twinboard"
# `twinboard web` looks for the page beside the program.
install -D -m 644 -t "$program/page" "$target"/page/*
mkdir "$root/usr/bin"
ln -s ../lib/twinboard/twinboard "$root/usr/bin/twinboard"
install -D -m 644 assets/twinboard.desktop "$root/usr/share/applications/twinboard.desktop"
install -D -m 644 assets/icon.png "$root/usr/share/icons/hicolor/128x128/apps/twinboard.png"
copy_documents "$root/usr/share/doc/twinboard"
cat LICENSE-MIT LICENSE-APACHE >"$root/usr/share/doc/twinboard/copyright"

# The archive has the same files, without the folders of a system.
cp -r "$program" "$out/twinboard"
copy_documents "$out/twinboard"
find "$root"/usr/share/{applications,icons} -type f -exec cp {} "$out/twinboard" \;
tar -czf "$out/$name.tar.gz" -C "$out" twinboard

mkdir "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<END
Package: twinboard
Version: $version
Architecture: $architecture
Maintainer: The Twinboard authors <twinboard@localhost>
Depends: libc6, libgcc-s1, libegl1, libgl1, libx11-xcb1, libxcursor1, libxi6, libxkbcommon-x11-0
Suggests: mosquitto, mosquitto-clients
Section: net
Priority: optional
Description: lab for MQTT systems of more than one broker
 It starts real brokers, joins them by bridges, lets you click the sensors of
 simulated boards and break things, and says what was lost, doubled or restored.
END
dpkg-deb -Zgzip -z6 --build --root-owner-group "$root" "$out/$name.deb"

# Both must contain a program that runs, and the page.
dpkg-deb --extract "$out/$name.deb" "$out/from-package"
for program in "$out/from-package/usr/bin/twinboard" "$out/twinboard/twinboard"; do
    "$program" sim dual-board >/dev/null
    coproc "$program" web --listen 127.0.0.1:0
    read -r line <&"${COPROC[0]}"
    echo "$line"
    kill "$COPROC_PID"
    wait "$COPROC_PID" || true
done
ls -l "$out/$name.deb" "$out/$name.tar.gz"
