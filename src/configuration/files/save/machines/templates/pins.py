#!/usr/bin/env python3
"""Reads sensors from the pins of a Raspberry Pi, and prints their states for Twinboard.

Wire each sensor as a contact between its pin and GND. Never connect a pin to 5 V.
"""

import itertools
import json
import time

from gpiozero import InputDevice  # type: ignore[import-untyped]

# The pin of each sensor: its GPIO number, as `pinout` shows it, and not its place on the header.
# Write None for a sensor that is not wired: its stored state is marked as not read.
PINS: dict[str, int | None] = {}

# With True, a closed contact is OK, and an open contact or a broken wire is KO.
CLOSED_IS_OK = True

# Contacts bounce, so a state changes only when the other level leads by this many readings.
LEAD_FOR_CHANGE = 5
SECONDS_BETWEEN_READINGS = 0.01


class Sensor:
    """A pin with its last stable state."""

    def __init__(self, number: int) -> None:
        self.pin = InputDevice(number, pull_up=True)
        # The pull-up resistor needs a moment to raise an open wire.
        time.sleep(SECONDS_BETWEEN_READINGS)
        self.is_ok = self.read()
        self.lead = 0

    def read(self) -> bool:
        return bool(self.pin.is_active) == CLOSED_IS_OK

    def update(self) -> None:
        if self.read() == self.is_ok:
            self.lead = max(0, self.lead - 1)
        else:
            self.lead += 1
        if self.lead >= LEAD_FOR_CHANGE:
            self.is_ok = not self.is_ok
            self.lead = 0


def main() -> None:
    sensors = {key: Sensor(pin) for key, pin in PINS.items() if pin is not None}
    printed = None
    # This reads levels, and not edges: after one missed edge, a state would stay wrong.
    for reading in itertools.count(1):
        time.sleep(SECONDS_BETWEEN_READINGS)
        for sensor in sensors.values():
            sensor.update()
        states = {key: sensors[key].is_ok if key in sensors else None for key in PINS}
        # The first line matters, too: a pin may have failed while nothing ran.
        if reading >= LEAD_FOR_CHANGE and states != printed:
            print(json.dumps(states), flush=True)
            printed = states


if __name__ == "__main__":
    main()
