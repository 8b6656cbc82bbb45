#!/bin/bash
# Gives mosquitto the files of this folder, and starts it: bash install-broker.sh [BOARD]
# `uninstall.sh` brings the present files back.
if [ -z "${BASH_VERSION:-}" ]; then exec bash "$0" "$@"; fi
set -euo pipefail
cd "$(dirname "$0")"

# SETTINGS

# The paths of all files that `uninstall.sh` must restore.
list=/etc/mosquitto/twinboard-files
# This file tells it to enable mosquitto's service again.
disabled=/etc/mosquitto/twinboard-disabled-service

# Keeps a copy of the owner's file. A second installation leaves that copy alone.
keep() {
    if sudo grep -qsxF -- "$1" "$list"; then return; fi
    if sudo test -e "$1"; then sudo cp -a --backup=numbered "$1" "$1.before-twinboard"; fi
    printf '%s\n' "$1" | sudo tee -a "$list" >/dev/null
}

# Whether the owner has put an own config file in place of Twinboard's. It has neither its title nor any of its comments.
has_gone_back_by_hand() {
    sudo grep -qsxF -- "$config" "$list" &&
        ! sudo grep -qs '^# The broker of ' "$config" &&
        ! sudo grep -qsxF -- "$(grep '^# .' mosquitto.conf)" "$config"
}

# Whether the installed broker has another title and another address. One of them may change when a system is edited.
has_other_board() {
    local pattern='^# The broker of (.*), at (.*)$' title address
    sudo grep -qsxF -- "$config" "$list" || return
    [[ $(head -n 1 mosquitto.conf) =~ $pattern ]] || return
    title=${BASH_REMATCH[1]}
    address=${BASH_REMATCH[2]}
    [[ $(sudo head -n 1 "$config") =~ $pattern && ${BASH_REMATCH[1]} != "$title" && ${BASH_REMATCH[2]} != "$address" ]]
}

start_broker() {
    if "$has_other_brokers"; then
        sudo mosquitto -d -c "$config"
    else
        # After several quick starts, systemd would refuse another one.
        sudo systemctl reset-failed 'mosquitto*'
        sudo systemctl restart mosquitto
    fi
}

if [ "${1:-$board}" != "$board" ]; then
    echo "$PWD is the folder of $board, and not of $1. Copy the folder $1 to this machine." >&2
    exit 1
fi
if ! PATH=$PATH:/usr/sbin command -v mosquitto >/dev/null; then
    echo "mosquitto is not installed. Run: sudo apt install mosquitto" >&2
    exit 1
fi
for file in "${files[@]}"; do
    if [ ! -f "$file" ]; then
        echo "$PWD/$file is missing. Copy the whole folder to this machine." >&2
        exit 1
    fi
done
if has_other_board; then
    echo "$config is the broker of another board than $board. To replace it, first run: bash uninstall.sh" >&2
    exit 1
fi

# Mosquitto writes its store when it stops.
sudo systemctl stop mosquitto
if ! "$has_other_brokers"; then
    if has_gone_back_by_hand; then sudo rm "$list"; fi
elif systemctl --quiet is-enabled mosquitto; then
    # After a reboot, the programs would publish to the owner's broker.
    sudo touch "$disabled"
    sudo systemctl disable mosquitto
fi

if [ -n "$store" ]; then keep "$store"; fi
# The present config file may keep the states under the name that they have in the lab.
if sudo test -e "$lab_store" && sudo grep -qsxF "persistence_file ${lab_store##*/}" "$config"; then
    sudo cp -p --backup=numbered "$lab_store" "$store"
fi

for file in "${files[@]}"; do
    if [ "$file" = mosquitto.conf ]; then path=$config; else path=$folder$file; fi
    sudo mkdir -p "$(dirname "$path")"
    keep "$path"
    sudo cp --backup=numbered -- "$file" "$path"
    sudo chown mosquitto: "$path"
done

if ! start_broker; then
    echo "mosquitto does not start. To see why, run: sudo mosquitto -c $config" >&2
    echo "To go back to its earlier files, run: bash uninstall.sh" >&2
    exit 1
fi
echo "mosquitto runs with the new $config."
