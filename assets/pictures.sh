#!/usr/bin/env bash
# Makes the pictures of the documents from real runs: assets/pictures.sh PROGRAM
# Needs xvfb, openbox, xdotool and imagemagick. Look at the pictures before you commit them: the
# places of the clicks are fixed, and change with the windows.
set -euo pipefail
program=$(realpath "$1")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
processes=()
finish() {
    for process in "${processes[@]}"; do kill "$process" 2>/dev/null || true; done
    wait
    rm -rf "$work"
}
trap finish EXIT

start() {
    "$@" >>"$work/log" 2>&1 &
    processes+=($!)
}

click() {
    xdotool mousemove "$1" "$2" click 1
    sleep "${3:-0.5}"
}

drag() {
    xdotool mousemove "$1" "$2" sleep 0.3 mousedown 1 sleep 0.3 mousemove "$(($1 - 40))" "$2" sleep 0.3 \
        mousemove "$3" "$4" sleep 0.3 mouseup 1 sleep 2
}

# picture FILE [OPTIONS OF CONVERT]
picture() {
    xdotool mousemove 250 8 sleep 0.3
    import -window root "$work/picture.png"
    convert "$work/picture.png" "${@:2}" +repage +dither -colors 255 "$1"
}

export XDG_DATA_HOME=$work WINIT_X11_SCALE_FACTOR=1 DISPLAY=:$((200 + RANDOM % 200))
start Xvfb "$DISPLAY" -screen 0 1366x768x24
sleep 1
start openbox
sleep 0.5

# Sensor 2 fails, and is repaired while the bridge is cut.
TWINBOARD_THEME=Dark start "$program" dual-board --data "$work/dark"
sleep 4
click 226 140 2
click 663 436 3
click 226 140 4
picture assets/pictures/cut-bridge.png
kill "${processes[-1]}"
sleep 1

start "$program" sim dual-board --seed 1 --windows
sleep 8
picture assets/pictures/simulated-time.png
kill "${processes[-1]}"
sleep 1

# The small app: sensors 2 and 5, a restart of card 2, a cut, and three more clicks.
cp src/examples/mosquitto_bridge.conf "$work"
cargo build --quiet --example dual_board
start "${CARGO_TARGET_DIR:-target}/debug/examples/dual_board" "$work/mosquitto_bridge.conf"
sleep 4
for place in "185 200" "630 300" "505 78" "505 78" "60 452" "45 200" "325 200" "490 300"; do
    click "${place% *}" "${place#* }" 1
done
picture src/examples/screen.png -crop 1342x680+10+25
kill "${processes[-1]}"
sleep 1

# The other systems, this many seconds after "Play demo".
for shot in redundant-tree:22 cluster:16 gateway:19 primary-backup:42; do
    start "$program" "${shot%:*}" --data "$work/systems"
    sleep 4
    click 805 47 "${shot#*:}"
    picture "assets/pictures/${shot%:*}.png"
    kill "${processes[-1]}"
    sleep 1
done

# "Add board", and a bridge from the new board to each of the others.
start "$program" dual-board --data "$work/ring" --one-window
sleep 4
click 990 45 1
xdotool type --delay 100 Garden
xdotool key Return sleep 2
drag 1270 100 600 100
drag 1270 100 150 100
picture assets/pictures/ring.png
kill "${processes[-1]}"
sleep 1
rm -rf "$work/twinboard"

# The exercise: "Run", sensor 2, a restart of the script, and its details. It needs paho-mqtt.
"$program" new "$work/exercise" --like own-program >/dev/null
start "$program" "$work/exercise" --data "$work/own" --one-window
sleep 4
click 477 213 2
click 124 190 1
click 207 116 3
click 110 116 1
picture assets/pictures/own-program.png
kill "${processes[-1]}"
sleep 1

# The two files of the tutorial, with their bridge cut.
mkdir "$work/site"
for name in edge hub; do
    sed -n "/^# site\/$name.conf/,/^\`\`\`/p" assets/manual/check-config-files.md | sed '$d' >"$work/site/$name.conf"
done
"$program" check "$work/site" --fix >/dev/null || true
start "$program" "$work/site" --data "$work/files" --one-window
sleep 4
click 832 110
click 130 232
click 880 599 3
picture assets/pictures/own-config.png
kill "${processes[-1]}"
sleep 1

# The Lab is below the row of windows, and its map is a tab.
lab=1364x455+1+308
map=1364x332+1+388

# The README's second step: sensor 5, "Stop" in the card 2 monitor, sensor 2, and "Start". Then "Why?".
start "$program" dual-board --data "$work/lab"
sleep 4
click 683 100 1
click 790 38 1
click 226 140 2
click 683 203 5
picture assets/pictures/dual-board.png
picture assets/pictures/lab-windows.png -crop 1366x288+0+0
click 1295 741 5
picture assets/pictures/lab-why.png -crop "$lab"
xdotool key Escape sleep 1
# A number on each region, "Topics", "Packets", and the details of the card 1 monitor.
marks=()
number=0
for place in 195,38 370,332 450,372 170,600 900,741; do
    marks+=(-fill '#b0188c' -draw "translate $place circle 0,0 15,0"
        -fill white -draw "translate $place text -6,7 '$((++number))'")
done
picture assets/pictures/lab.png -pointsize 20 "${marks[@]}"
click 380 140 1
click 205 372 1
picture assets/pictures/lab-topics.png -crop 1364x230+1+356
click 266 372 2
picture assets/pictures/lab-packets.png -crop 1364x364+1+356
click 28 372
click 110 436 1
picture assets/pictures/lab-details.png -crop 1364x364+1+356
# "Cut", and sensor 1.
xdotool key Escape sleep 1
click 663 436 1
click 80 140 4
picture assets/pictures/lab-header.png -crop 1364x48+1+308
picture assets/pictures/lab-map.png -crop 1364x276+1+388
kill "${processes[-1]}"
sleep 1

# "both" on the first rule, and "Add that bridge".
start "$program" dual-board --data "$work/loop" --one-window
sleep 4
click 590 191 4
click 1255 722 7
picture assets/pictures/loop.png
kill "${processes[-1]}"
sleep 1

# A click on sensor 2, and then on "Replay slowly".
start "$program" dual-board --data "$work/data"
sleep 4
click 226 140 2
click 1272 741 0
for number in {10..69}; do
    import -window root -crop "$map" +repage "$work/click$number.ppm"
    sleep 0.3
done
convert -delay 22 -loop 0 "$work"/click*.ppm +dither -colors 64 -layers optimize assets/pictures/click.gif
kill "${processes[-1]}"
sleep 1

# "Slow motion", sensor 2, "Next", "Break here", and "Next" to the end.
start "$program" dual-board --data "$work/handshake"
sleep 6
click 565 436 1
xdotool mousemove 250 298
number=0
for key in 2 n b n n n n; do
    xdotool key "$key" sleep 6
    import -window root -crop 1364x407+1+356 +repage "$work/handshake$((number++)).ppm"
done
convert -delay 200 -loop 0 "$work"/handshake?.ppm "$work/handshake6.ppm" +dither -colors 64 -layers optimize assets/pictures/handshake.gif
