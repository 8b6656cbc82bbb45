#!/bin/bash
# Starts programs as services of systemd, now and with the machine: bash install-services.sh PROGRAM...
# They run from this folder, as the user who runs this script.
if [ -z "${BASH_VERSION:-}" ]; then exec bash "$0" "$@"; fi
set -euo pipefail
cd "$(dirname "$0")"

fail() {
    echo "$1" >&2
    exit 1
}

if [ $# -eq 0 ]; then fail "usage: bash install-services.sh PROGRAM..."; fi
programs=$(sed -n '/^\[\[board\.program\]\]/,/^\[\[board\]\]/p' programs/scenario.toml)
for name in "$@"; do
    grep -q "name *= *[\"']${name}[\"']" <<<"$programs" ||
        fail "$PWD has no program $name. Use this machine's section of the README."
done
twinboard=$(type -P twinboard) || fail "twinboard is not on the PATH. Install its package, or add its folder to the PATH."
twinboard=$(realpath --no-symlinks "$twinboard")
if [[ $PWD$twinboard == *[[:cntrl:]]* ]]; then fail "A unit cannot have a path with a control character. Rename the folder."; fi

# In a unit, % begins a placeholder. Between quotes, \ and " are special, too.
folder=${PWD//%/%%}
twinboard=$(sed 's/[\\"]/\\&/g; s/%/%%/g' <<<"$twinboard")

user=$(id -un)
# With `sudo bash install-services.sh`, root would run files that another user can change.
if [ "$user" = root ] && [ "$(stat -c %U .)" = "${SUDO_USER:-}" ]; then user=$SUDO_USER; fi

units=()
for name in "$@"; do
    unit=twinboard@$name.service
    units+=("$unit")
    path=/etc/systemd/system/$unit
    if [ -e "$path" ]; then sudo cp -pf --backup=numbered "$path" "$path"; fi
    sudo tee "$path" >/dev/null <<END
[Unit]
Description=Twinboard program $name
After=mosquitto.service
StartLimitIntervalSec=0

[Service]
User=$user
WorkingDirectory=$folder/
Environment="TWINBOARD=$twinboard"
ExecStart=/bin/bash run-program.sh $name
SyslogIdentifier=twinboard
NotifyAccess=all
KillMode=mixed
# The script restarts the program itself. If it gives up, the unit shows as failed.
Restart=on-abnormal
RestartSec=2

[Install]
WantedBy=multi-user.target
END
done
sudo systemctl daemon-reload
sudo systemctl --quiet reenable "${units[@]}"
sudo systemctl restart "${units[@]}"
# Most mistakes show within this time.
sleep 3
sudo systemctl status --no-pager --full "${units[@]}"
