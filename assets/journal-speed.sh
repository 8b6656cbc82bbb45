#!/usr/bin/env bash
# Measures rumqttd with its journal, beside Twinboard's own broker: assets/journal-speed.sh PROGRAM
# Needs Linux and an optimized build. The figures are in assets/manual/speed.md.
set -euo pipefail
program=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# Copies a built-in system, with the steps on the standard input as its script.
with_script() {
    rm -rf lab data
    "$program" new lab --like "$1" >/dev/null </dev/null
    sed -i '/^\[\[step\]\]/,$d' lab/scenario.toml
    sed 's/^/[[step]]\n/; /wait_until/s/$/\nwithin = 600/' >>lab/scenario.toml
}

clicks() {
    echo 'wait_until = { agree = true }'
    for _ in {1..100}; do
        printf '%s\n' 'wait = 0.1' 'toggle = { program = "card1_monitor", sensor = 1 }'
    done
    echo 'wait = 1'
}

# The milliseconds from each change of sensor 1 at its monitor to that on the display.
delays() {
    grep '"event":{"sensor":{"sensor":1,' "$1" | awk -F '[:,}]' '
        { ms = $5 * 1000 + $7 / 1e6 }
        /card1_monitor/ { clicked = ms }
        /global_display/ && has_first++ { print ms - clicked }'
}

for round in 1 2 3; do
    for engine in native rumqttd; do
        clicks | with_script dual-board
        "$program" run ./lab --engine $engine --ports auto --data data --trace $engine$round.jsonl &>log
        delays $engine$round.jsonl >>$engine.ms
    done
done
for engine in native rumqttd; do
    sort -g $engine.ms | awk -v engine=$engine '{ all[NR] = $1 } END {
        printf "%s, %d clicks: median %.1f ms, 95 %% within %.1f ms\n", engine, NR, all[int(NR / 2)], all[int(NR * 0.95)] }'
done

for count in 10000 100000 500000; do
    for ((sent = 0; sent <= count; sent += 1000)); do
        echo "wait_until = { counted = { program = \"tally2\", received = $sent } }"
        ((sent == count)) || echo 'publish = { program = "counter", count = 1000 }'
    done | with_script counting
    "$program" run ./lab --engine rumqttd --ports auto --data data &>log &
    lab=$!
    rm -f memory files
    while kill -0 $lab 2>/dev/null; do
        # The brokers and their files do not exist at the very start and end.
        ps -o rss= --ppid $lab >>memory || true
        du -sk data/*/state/*/rumqttd 2>/dev/null | cut -f 1 >>files || true
        sleep 0.2
    done
    wait $lab
    echo "$count messages: a broker had at most $(sort -n memory | tail -1) kB of memory, and $(sort -n files | tail -1) kB of files"
done
