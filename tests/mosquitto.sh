#!/bin/bash
# Unpacks a mosquitto 2.1 or 2.0.21 from Debian's packages into a folder, with its own libraries, and prints its path. The
# installed mosquitto stays as it is.
#   tests/mosquitto.sh DIR [2.0.21]
set -euo pipefail
wanted=${2:-2.1}
if [ "$wanted" = 2.1 ]; then suite=forky; else suite=trixie; fi
mkdir -p "$1"
dir=$(cd "$1" && pwd)
program=$dir/mosquitto

if [ ! -x "$program" ]; then
    # The same mirror as the system, but a later Debian.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' | grep -m1 'debian/\?$')
    mkdir -p "$dir/lists/partial" "$dir/archives/partial" "$dir/root"
    echo "deb $mirror $suite main" >"$dir/sources"
    # As if nothing were installed, so that all libraries are fetched.
    options=(-q -o "Dir::Etc::sourcelist=$dir/sources" -o Dir::Etc::sourceparts=/dev/null -o APT::Sandbox::User=root
             -o "Dir::State::Lists=$dir/lists" -o "Dir::Cache::archives=$dir/archives" -o Dir::State::status=/dev/null)
    apt-get "${options[@]}" update >&2
    apt-get "${options[@]}" install -y --no-install-recommends --download-only mosquitto >&2
    for package in "$dir"/archives/{lib,zlib,mosquitto}*.deb; do dpkg -x "$package" "$dir/root"; done
    rm -rf "$dir/archives" "$dir/lists" "$dir/sources"
    # Some libraries are found only by links that their installation would make.
    PATH=$PATH:/sbin:/usr/sbin ldconfig -n "$(dirname "$(find "$dir/root/usr/lib" -name libc.so.6)")"
    cat >"$program" <<'PROGRAM'
#!/bin/sh
root=$(dirname "$0")/root
set -- "$root"/usr/lib*/ld-linux-*.so.* "$@"
loader=$1
shift
exec "$loader" --library-path "$(dirname "$(find "$root/usr/lib" -name libc.so.6)")" "$root/usr/sbin/mosquitto" "$@"
PROGRAM
    chmod +x "$program"
fi
version=$("$program" -h | sed -n '1s/^mosquitto version //p') || true
case $version in
"$wanted"*) echo "mosquitto $version" >&2 ;;
*) echo "this is no mosquitto $wanted: ${version:-it does not start}" >&2 && exit 1 ;;
esac
echo "$program"
