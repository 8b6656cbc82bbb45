#!/usr/bin/env bash
# Packs the program, its web version and its manual into target/package:
#   assets/package.sh [--linux | --raspberry-pi | --macos | --windows] [PROGRAM]
#
#   --linux          a Debian package and an archive; this needs dpkg
#   --raspberry-pi   the same for 64-bit ARM; with another processor, this needs a cross compiler and QEMU
#   --macos          a zip file with Twinboard.app
#   --windows        a zip file with twinboard.exe; on Linux, this needs MinGW
# The default is the system that it runs on. Without PROGRAM, it builds one for a release. It tries each program that
# this system can run.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
out=$target/package
arm_platform=aarch64-unknown-linux-gnu
# For another processor, these are the prefix of the tools' names, and the command that runs the program.
cross=
emulator=

fail() {
    echo "$1" >&2
    exit 1
}

# Notes a missing tool: need COMMAND DEBIAN_PACKAGE
need() {
    if ! command -v "$1" >/dev/null; then missing+=" $2"; fi
}

# Prints the version of the C library that the compiler builds for. It fails if that library is missing.
compilers_glibc() {
    echo __GLIBC__ __GLIBC_MINOR__ | "${cross}gcc" -E -P -include pthread.h - 2>/dev/null | tail -n 1 | tr ' ' .
}

# Warns of each Raspberry Pi OS whose C library is older than the version $1. The warning begins with the words $2.
warn_of_older_pis() {
    local pair release glibc
    for pair in "12 2.36" "13 2.41"; do
        read -r release glibc <<<"$pair"
        if ! printf '%s\n' "$1" "$glibc" | sort --version-sort --check=quiet; then
            echo "warning: $2 glibc $1, but Raspberry Pi OS $release has $glibc." \
                "For that system, build on Debian $release, for example in a container." >&2
        fi
    done
}

# Names all missing tools, before anything is built.
check_tools() {
    local missing='' platforms=wasm32-unknown-unknown platform is_ready=true
    command -v cargo >/dev/null || fail "Rust is missing: see https://rustup.rs"
    need python3 python3
    if [ "$system" = linux ]; then
        need dpkg-deb dpkg
        need gcc gcc
        # jemalloc is built with make.
        if [ -z "$built" ]; then need make make; fi
    elif ! command -v 7z >/dev/null; then
        need zip zip
    fi
    if [ "$host/$system" = linux/windows ]; then
        need x86_64-w64-mingw32-gcc gcc-mingw-w64-x86-64-posix
        if [ -z "$built" ]; then platforms+=" x86_64-pc-windows-gnu"; fi
    fi
    if [ -n "$cross" ]; then
        need "${cross}gcc" gcc-aarch64-linux-gnu
        need "${cross}strip" binutils-aarch64-linux-gnu
        compilers_glibc >/dev/null || missing+=" libc6-dev-arm64-cross"
        need qemu-aarch64 qemu-user
        if [ -z "$built" ]; then platforms+=" $arm_platform"; fi
    fi
    for platform in $platforms; do
        assets/build-for.sh "$platform" --help >/dev/null || is_ready=false
    done
    if [ -n "$missing" ]; then fail "Tools are missing. On Debian or Ubuntu, run: sudo apt install$missing"; fi
    "$is_ready"
}

# Copies the README, the manual with its examples, and the licences, into a folder.
copy_documents() {
    mkdir -p "$1"
    tar -cf - --exclude=target --exclude='*.conf.json' README.md LICENSE-* broker-configs/*/ assets/{manual,pictures} src/examples \
        src/messaging/broker/access/services tests/fixtures/plant tests/programs/lamp.py |
        (cd "$1" && tar -xf -)
    # A package has none of Twinboard's own source code, so the links to it become plain text.
    local page
    for page in assets/manual/{architecture,contributing}.md; do
        sed -E 's#\[([^]]*)\]\(\.\./\.\./(src|tests)/[^)]*\)#\1#g' "$page" >"$1/$page"
    done
    cp "$out/THIRD-PARTY-LICENSES" "$1"
}

collect_licenses() {
    mkdir -p "$out"
    python3 assets/licenses.py >"$out/THIRD-PARTY-LICENSES"
    grep -q "The Inter Project Authors" "$out/THIRD-PARTY-LICENSES" || fail "The licence of the font is missing."
}

# Writes the man pages and the shell completions into a folder.
write_shell_files() {
    if [ "$host" = "$system" ]; then $emulator "$built" shell-files "$1"; else cargo run --locked -- shell-files "$1"; fi
}

# Packs the content of a folder into FOLDER.zip.
zip_folder() {
    local archive
    archive=../$(basename "$1").zip
    rm -f "$1.zip"
    (cd "$1" && if command -v zip >/dev/null; then zip -qry "$archive" .; else 7z a "$archive" . >/dev/null; fi)
    ls -l "$1.zip"
}

# The packed program must run, and find its web version.
try_program() {
    local log=$out/web.log server
    $emulator "$1" sim dual-board >/dev/null
    : >"$log"
    $emulator "$1" web --listen 127.0.0.1:0 >"$log" &
    server=$!
    until [ -s "$log" ]; do
        kill -0 "$server" 2>/dev/null || fail "$1 does not serve the web version."
        sleep 0.1
    done
    head -n 1 "$log"
    kill "$server"
    wait "$server" || true
    rm "$log"
}

# Builds the program for a release, and sets `built` to its path.
build() {
    case $host/$system in
    linux/linux)
        # jemalloc does not start with larger pages than it was built for, and a Raspberry Pi 5 has 2^14 bytes.
        if [ "$architecture" = arm64 ]; then export JEMALLOC_SYS_WITH_LG_PAGE=14; fi
        if [ -n "$cross" ]; then
            CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=${cross}gcc \
                assets/build-for.sh "$arm_platform" --profile dist --features jemalloc --bin twinboard
            built=$target/$arm_platform/dist/twinboard
        else
            cargo build --profile dist --features jemalloc --locked
            built=$target/dist/twinboard
        fi
        ;;
    macos/macos)
        cargo build --profile dist --locked
        built=$target/dist/twinboard
        ;;
    windows/windows)
        RUSTFLAGS="${RUSTFLAGS:-} -C target-feature=+crt-static" cargo build --profile dist --locked
        built=$target/dist/twinboard.exe
        if grep -qai VCRUNTIME140.dll "$built"; then fail "$built needs VCRUNTIME140.dll, which Windows does not have."; fi
        ;;
    linux/windows)
        # MinGW's linker fails if one object file has more than 10 MB of names.
        assets/build-for.sh x86_64-pc-windows-gnu --profile dist --bin twinboard \
            --config profile.dist.package.twinboard.codegen-units=16
        built=$target/x86_64-pc-windows-gnu/dist/twinboard.exe
        ;;
    *) fail "The program for $system cannot be built on $host." ;;
    esac
}

package_linux() {
    local name root program glibc
    name=twinboard_${version}_$architecture
    rm -rf "${out:?}"/{"$name",twinboard,from-package}
    root=$out/$name
    program=$root/usr/lib/twinboard
    install -D "$built" "$program/twinboard"
    "${cross}strip" --strip-debug "$program/twinboard"
    # `twinboard web` looks for the page beside the program.
    install -D -m 644 -t "$program/page" "$target"/page/*
    mkdir "$root/usr/bin"
    ln -s ../lib/twinboard/twinboard "$root/usr/bin/twinboard"
    install -D -m 644 assets/twinboard.desktop "$root/usr/share/applications/twinboard.desktop"
    install -D -m 644 assets/pictures/icon.png "$root/usr/share/icons/hicolor/128x128/apps/twinboard.png"
    copy_documents "$root/usr/share/doc/twinboard"
    cat LICENSE-MIT LICENSE-APACHE >"$root/usr/share/doc/twinboard/copyright"

    # The archive has the same files, without the folders of a system.
    cp -r "$program" "$out/twinboard"
    copy_documents "$out/twinboard"
    write_shell_files "$out/twinboard"
    find "$root"/usr/share/{applications,icons} -type f -exec cp {} "$out/twinboard" \;
    tar -czf "$out/$name.tar.gz" -C "$out" twinboard

    install -D -m 644 -t "$root/usr/share/man/man1" "$out"/twinboard/man/*
    gzip -9n "$root"/usr/share/man/man1/*
    install -D -m 644 "$out/twinboard/completions/twinboard.bash" "$root/usr/share/bash-completion/completions/twinboard"
    install -D -m 644 -t "$root/usr/share/fish/vendor_completions.d" "$out/twinboard/completions/twinboard.fish"
    install -D -m 644 -t "$root/usr/share/zsh/vendor-completions" "$out/twinboard/completions/_twinboard"
    glibc=$("${cross}objdump" -p "$built" | sed -n 's/.*GLIBC_\([0-9.]\+\)$/\1/p' | sort -V | tail -n 1)
    mkdir "$root/DEBIAN"
    # The libraries of the desktop are only recommended, because the program loads them when it opens a window.
    cat >"$root/DEBIAN/control" <<END
Package: twinboard
Version: $version
Architecture: $architecture
Maintainer: The Twinboard authors <twinboard@localhost>
Depends: libc6 (>= $glibc), libgcc-s1
Recommends: libegl1, libgl1, libx11-xcb1, libxcursor1, libxi6, libxkbcommon-x11-0,
 libfontconfig1, libwayland-egl1, xdg-desktop-portal | zenity
Suggests: mosquitto, mosquitto-clients
Section: net
Priority: optional
Description: lab for MQTT systems of more than one broker
 It starts real brokers, joins them by bridges, lets you click the sensors of
 simulated boards and break things, and says what was lost, duplicated or restored.
END
    dpkg-deb -Zgzip -z6 --build --root-owner-group "$root" "$out/$name.deb"

    dpkg-deb --extract "$out/$name.deb" "$out/from-package"
    try_program "$out/from-package/usr/bin/twinboard"
    try_program "$out/twinboard/twinboard"
    ls -l "$out/$name.deb" "$out/$name.tar.gz"
    echo "The program needs the C library glibc $glibc or later."
    if [ "$architecture" = arm64 ]; then warn_of_older_pis "$glibc" "the program needs"; fi
}

package_macos() {
    local folder
    folder=$out/twinboard_${version}_macos_$(uname -m)
    local app=$folder/Twinboard.app/Contents
    rm -rf "$folder"
    copy_documents "$folder"
    write_shell_files "$folder"
    mkdir -p "$app"/{MacOS,Resources}
    cp "$built" "$app/MacOS/twinboard"
    sed "s/@VERSION@/$version/" assets/Info.plist >"$app/Info.plist"
    # `twinboard web` looks beside the program, where a signed bundle may have only code.
    cp -R "$target/page" "$app/Resources"
    ln -s ../Resources/page "$app/MacOS/page"
    if [ "$host" = macos ]; then
        sips -s format icns assets/pictures/icon.png --out "$app/Resources/twinboard.icns" >/dev/null
        # A signature without a developer's name. Without any, macOS calls the app damaged.
        codesign --force --sign - "$folder/Twinboard.app"
        try_program "$app/MacOS/twinboard"
    fi
    zip_folder "$folder"
}

package_windows() {
    local folder=$out/twinboard_${version}_windows
    rm -rf "$folder"
    copy_documents "$folder"
    write_shell_files "$folder"
    cp -R "$target/page" "$folder"
    if [ "$host" = windows ]; then
        cp "$built" "$folder/twinboard.exe"
        try_program "$folder/twinboard.exe"
    else
        x86_64-w64-mingw32-strip -o "$folder/twinboard.exe" "$built"
    fi
    zip_folder "$folder"
}

case $(uname -s) in
Darwin) host=macos ;;
MINGW* | MSYS*) host=windows ;;
*) host=linux ;;
esac
system=$host
architecture=$(dpkg --print-architecture 2>/dev/null || true)
case ${1:-} in
--linux | --macos | --windows) system=${1#--} && shift ;;
--raspberry-pi)
    if [ "$host" != linux ]; then fail "The program for a Raspberry Pi can be built only on Linux."; fi
    if [ "$architecture" != arm64 ]; then
        architecture=arm64
        cross=aarch64-linux-gnu-
        emulator="qemu-aarch64 -L /usr/aarch64-linux-gnu"
    fi
    shift
    ;;
-*) fail "usage: assets/package.sh [--linux | --raspberry-pi | --macos | --windows] [PROGRAM]" ;;
esac
built=${1:-}

check_tools
if [ "$system/$architecture" = linux/arm64 ] && [ -z "$built" ]; then
    warn_of_older_pis "$(compilers_glibc)" "this computer builds for"
fi
assets/web.sh
collect_licenses
if [ -z "$built" ]; then build; fi
"package_$system"
