#!/bin/bash
# Switches off all services of Twinboard on this machine, and brings back the files that `install-broker.sh` has replaced.
if [ -z "${BASH_VERSION:-}" ]; then exec bash "$0" "$@"; fi
set -euo pipefail
shopt -s nullglob
list=/etc/mosquitto/twinboard-files
disabled=/etc/mosquitto/twinboard-disabled-service

# The programs end first, so that they publish nothing to the restored broker.
for link in /etc/systemd/system/multi-user.target.wants/twinboard@*.service; do
    sudo systemctl disable "${link##*/}"
done
sudo systemctl stop 'twinboard@*'
sudo systemctl reset-failed 'twinboard@*'
for unit in /etc/systemd/system/twinboard@?*.service; do
    sudo mv --backup=numbered "$unit" "$unit.twinboard"
done
sudo systemctl daemon-reload
echo "Twinboard's services are switched off."

if ! sudo test -e "$list"; then
    echo "mosquitto stays as it is: install-broker.sh has not replaced its files."
    exit
fi
sudo systemctl stop mosquitto
while sudo test -s "$list"; do
    path=$(sudo head -n 1 "$list")
    if sudo test -e "$path"; then sudo mv --backup=numbered "$path" "$path.twinboard"; fi
    if sudo test -e "$path.before-twinboard"; then sudo mv "$path.before-twinboard" "$path"; fi
    # If this script is interrupted, its next run goes on with the remaining files.
    sudo sed -i 1d "$list"
done
if sudo test -e "$disabled"; then sudo systemctl enable mosquitto; fi
# After several quick starts, systemd would refuse another one.
sudo systemctl reset-failed 'mosquitto*'
sudo systemctl restart mosquitto
sudo rm -f "$list" "$disabled"
echo "mosquitto runs with its earlier files."
