"""Wires gpiozero's mock pins to files, in each Python that has this folder on its PYTHONPATH.

The file `wires/17` has the levels of GPIO 17 for the next readings, such as `0101`. The last
level stays. Without a file, nothing is connected to the pin.
"""

from pathlib import Path

from gpiozero import Device  # type: ignore[import-untyped]
from gpiozero.pins.mock import MockFactory, MockPin  # type: ignore[import-untyped]


class WiredPin(MockPin):  # type: ignore[misc]
    """A mock pin that takes its next level before each reading."""

    levels = ""
    remaining = ""

    def _get_state(self) -> bool:
        wire = Path("wires", repr(self).removeprefix("GPIO"))
        if wire.exists() and (levels := wire.read_text().strip()) != self.levels:
            self.levels = self.remaining = levels
        if self.remaining.startswith("1"):
            self.drive_high()
        elif self.remaining:
            self.drive_low()
        self.remaining = self.remaining[1:]
        return bool(super()._get_state())


Device.pin_factory = MockFactory(pin_class=WiredPin)
