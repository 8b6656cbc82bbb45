#!/bin/sh
# Tests of the library have no twinboard that could start a broker for them. This script takes its place, and starts the
# mosquitto that TWINBOARD_MOSQUITTO names, with the same arguments.
shift 2
exec "${TWINBOARD_MOSQUITTO:?must name a mosquitto 2.1}" "$@"
