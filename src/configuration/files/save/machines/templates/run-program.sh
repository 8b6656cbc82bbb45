#!/bin/bash
# Runs a program with its script for the pins, if it has one: bash run-program.sh PROGRAM
# If either ends, both start again. The services of `install-services.sh` run this file.
set -u
shopt -s nullglob
cd "$(dirname "$0")" || exit
name=${1:?usage: bash run-program.sh PROGRAM}
twinboard=${TWINBOARD:-twinboard}

# Sets the line "Status" of `systemctl status`, which is kept in memory. The log may be on an SD card.
set_status() {
    if [ -n "${NOTIFY_SOCKET:-}" ]; then systemd-notify --status="$1"; fi
}

report() {
    echo "$1" >&2
    set_status "$1"
}

fail() {
    report "$1"
    exit 1
}

show_states() {
    if [ -z "${NOTIFY_SOCKET:-}" ]; then exec cat; fi
    local states shown=
    while true; do
        # The program repeats its line each second. `read` fails with 1 when the program has ended.
        IFS= read -r -t 10 states
        case $? in
        0) ;;
        1) return ;;
        *) states="$name does not answer, so no state is known." ;;
        esac
        # Of several waiting lines, only the last one matters.
        if [ "$states" != "$shown" ] && ! read -r -t 0; then
            set_status "$states"
            shown=$states
        fi
    done
}

# Sets `script` to the path of the program's script, or to nothing.
find_script() {
    script=
    local file others=()
    for file in pins/*; do
        case ${file#pins/} in
        "$name" | "$name.py" | "$name.sh")
            if [ -n "$script" ]; then fail "$name has two scripts, $script and $file. Rename one of them."; fi
            script=$file
            ;;
        *.example.py) ;;
        *) others+=("$file") ;;
        esac
    done
    if [ "$script" = "pins/$name" ] && [ ! -x "$script" ]; then
        fail "$script is not executable. Run: chmod +x $script"
    elif [ -n "$script" ]; then
        echo "$name reads its pins with $script." >&2
    elif [ -e "pins/$name.example.py" ]; then
        echo "$name reads no pins, because there is no file pins/$name.py.${others[0]:+ It does not use ${others[*]}.}" >&2
    fi
}

# Runs the script, and then ends the process with the given id, whose states would no longer be true.
read_pins() {
    case $script in
    "") return ;;
    *.py) python3 -u "$script" ;;
    *.sh) bash "$script" ;;
    *) "$script" ;;
    esac
    echo "$script has ended with status $?." >&2
    kill "$1"
}

# The subshell that runs this function becomes the program.
become_program() {
    local id=$BASHPID
    # With this variable, it expects the script to print each OK/KO sensor.
    if [ -n "$script" ]; then export TWINBOARD_HAS_PIN_SCRIPT=1; fi
    # With this one, its output marks the states that are not current.
    if [ -n "${NOTIFY_SOCKET:-}" ]; then export TWINBOARD_PRINTS_STATUS=1; fi
    exec "$twinboard" ./programs --program "$name" < <(read_pins "$id" </dev/null) > >(show_states)
}

stop() {
    if [ -z "$program" ]; then return; fi
    kill -- "-$program"
    wait "$program"
    set_status "Stopped."
}

program=
trap stop EXIT
pause=2
while true; do
    command -v "$twinboard" >/dev/null || fail "$twinboard is missing. Install Twinboard, and run install-services.sh again."
    find_script
    set_status "No state is known yet."
    SECONDS=0
    # With job control, the program and its script get a process group of their own, and can be ended together.
    set -m
    become_program &
    set +m
    program=$!
    wait "$program" 2>/dev/null
    status=$?
    kill -KILL -- "-$program" 2>/dev/null
    program=

    # A program waits for its broker by itself, so an error at its start is a mistake that only the owner can mend.
    # A status above 128 comes from a signal.
    if ((status > 0 && status < 128 && SECONDS < 10)); then fail "$name cannot start: its log says why."; fi
    if ((status > 128)); then echo "$name got the signal $(kill -l "$status")." >&2; fi
    if ((SECONDS >= 30)); then pause=2; fi
    report "$name${script:+ or its script $script} has ended, and starts again in $pause seconds."
    sleep "$pause"
    if ((pause < 256)); then pause=$((pause * 2)); fi
done
