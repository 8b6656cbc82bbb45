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
    xdotool mousemove 450 8 sleep 0.3
    import -window root "$work/picture.png"
    convert "$work/picture.png" "${@:2}" +repage +dither -colors 255 "$1"
}

export XDG_DATA_HOME=$work WINIT_X11_SCALE_FACTOR=1 DISPLAY=:$((200 + RANDOM % 200))
start Xvfb "$DISPLAY" -screen 0 1366x768x24
sleep 1
start openbox
sleep 0.5

# Sensor 2 fails, and is repaired while the bridge is cut.
TWINBOARD_THEME=Dark start "$program" dual-board --data "$work/dark" --one-window
sleep 12
click 235 245 14
click 850 108 6
click 235 245 12
picture assets/cut-bridge.png
kill "${processes[-1]}"
sleep 1

start "$program" sim dual-board --seed 1 --windows
sleep 8
picture assets/simulated-time.png
kill "${processes[-1]}"
sleep 1

# The other systems, so many seconds after "Play demo".
for shot in redundant-tree:22 cluster:18 gateway:14 primary-backup:31; do
    start "$program" "${shot%:*}" --data "$work/systems"
    sleep 4
    click 805 47 "${shot#*:}"
    picture "assets/systems/${shot%:*}.png"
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
picture assets/ring.png
kill "${processes[-1]}"
sleep 1
rm -rf "$work/twinboard"

# The exercise: "Run", sensor 2, a restart of the script, and its details. It needs paho-mqtt.
"$program" new "$work/exercise" --like own-program >/dev/null
start "$program" "$work/exercise" --data "$work/own" --one-window
sleep 4
click 476 213 2
click 230 240 1
click 410 199 3
click 130 199 1
picture assets/own-program.png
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
picture assets/own-config.png
kill "${processes[-1]}"
sleep 1

# The page about the Lab. First sensor 2 and the broker's details, with a number on each region of the window.
start "$program" dual-board --data "$work/lab"
sleep 8
click 172 243 12
click 85 132 1
marks=()
number=0
for place in 360,44 200,390 370,487 760,487 700,722; do
    marks+=(-fill '#b0188c' -draw "translate $place circle 0,0 15,0"
        -fill white -draw "translate $place text -6,7 '$((++number))'")
done
picture assets/lab.png -pointsize 20 "${marks[@]}" -crop 1026x724+2+20
# "Topics" and "Packets".
click 103 487 1
click 1003 487 1
picture assets/lab-topics.png -crop 1026x225+2+68
click 1003 88 1
click 163 487 2
picture assets/lab-packets.png -crop 1026x232+2+468
# "Restart" in the window of the card 2 monitor, and "Why?".
click 1326 238 3
click 955 722 5
picture assets/lab-why.png -crop 960x278+35+32
# "Cut", and sensor 1.
xdotool key Escape sleep 1
click 620 104 1
click 84 243 4
picture assets/lab-header.png -crop 1026x48+2+20
picture assets/lab-map.png -crop 1026x400+2+68
kill "${processes[-1]}"
sleep 1

# "both" on the first rule, and "Add that bridge".
start "$program" dual-board --data "$work/loop"
sleep 8
click 444 183 4
click 925 722 7
picture assets/loop.png -crop 1026x485+2+20
kill "${processes[-1]}"
sleep 1

# A click on sensor 2, and then on "Replay slowly".
start "$program" dual-board --data "$work/data"
sleep 4
click 1200 90 2
click 945 722 0
for number in {10..54}; do
    import -window root -crop 1026x400+2+68 +repage "$work/click$number.ppm"
    sleep 0.2
done
convert -delay 22 -loop 0 "$work"/click*.ppm +dither -colors 64 -layers optimize assets/click.gif

# "Restart" in the window of the card 2 monitor.
sleep 18
click 1346 238 2
picture assets/dual-board.png
kill "${processes[-1]}"
sleep 1

# "Slow motion", sensor 2, "Next", "Break here", and "Next" to the end.
start "$program" dual-board --data "$work/handshake"
sleep 6
click 530 104 1
number=0
for key in 2 n b n n n n; do
    xdotool key "$key" sleep 6
    import -window root -crop 1026x236+2+508 +repage "$work/handshake$((number++)).ppm"
done
convert -delay 200 -loop 0 "$work"/handshake?.ppm "$work/handshake6.ppm" +dither -colors 64 -layers optimize assets/handshake.gif
