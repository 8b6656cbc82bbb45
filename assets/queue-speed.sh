#!/usr/bin/env bash
# Measures how the processor time of `twinboard sim` grows with queued messages: assets/queue-speed.sh PROGRAM [ROUNDS]
# Each figure is the least of its rounds.
set -euo pipefail
program=$(realpath "$1")
rounds=${2:-5}
examples=$(realpath "$(dirname "$0")/../broker-configs")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export XDG_DATA_HOME=$work LC_ALL=C

step() {
    printf '[[step]]\n%s\n' "$@"
}

# The dual board gets this many clicks while its bridge is cut.
clicks() {
    cp "$examples"/dual-board/*.conf "$work/lab"
    sed '/^\[\[step\]\]/,$d' "$examples/dual-board/scenario.toml"
    step 'wait = 2' 'cut = "bridge_to_broker1"'
    for _ in $(seq "$1"); do step 'toggle = { program = "card1_monitor", sensor = 1 }' 'wait = 1'; done
    step 'mend = "bridge_to_broker1"' 'wait = 30'
}

# This many subscribers are cut, 100 messages are queued for each, and all are mended.
subscribers() {
    printf '%s\n' 'listener 1883 127.0.0.1' 'allow_anonymous true' >"$work/lab/hall.conf"
    printf '%s\n' 'title = "Queues"' '[[board]]' 'name = "hall"' 'conf = "hall.conf"'
    printf '%s\n' '[[board.program]]' 'name = "news"' 'kind = "counter"' 'rate = 0'
    printf '[[board.program]]\nname = "reader%s"\nkind = "tally"\n' $(seq "$1")
    step 'wait = 2'
    for number in $(seq "$1"); do step "cut = \"reader$number\""; done
    step 'publish = { program = "news", count = 100 }' 'wait = 5'
    for number in $(seq "$1"); do step "mend = \"reader$number\""; done
    step 'wait = 30'
}

# Prints the milliseconds for one of the scenarios above, with its size.
measure() {
    rm -rf "$work/lab"
    mkdir "$work/lab"
    "$@" >"$work/lab/scenario.toml"
    local TIMEFORMAT='%3U %3S'
    for _ in $(seq "$rounds"); do
        { time "$program" sim "$work/lab" >"$work/report" 2>&1; } 2>&1 || { cat "$work/report" >&2 && exit 1; }
    done | awk '{ print ($1 + $2) * 1000 }' | sort -n | sed -n 1p
}

for load in 'clicks 90' 'subscribers 10'; do
    read -r name size <<<"$load"
    small=$(measure "$name" "$size")
    large=$(measure "$name" $((10 * size)))
    echo "$size $name: $small ms; $((10 * size)): $large ms; $(awk "BEGIN { printf \"%.1f\", $large / $small }") times"
done
