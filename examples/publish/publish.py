"""Publishes the temperature of an oven ten times a second: `python publish.py [COUNT]`."""

import sys
import time

import tidewire
from tidewire.types.sensor import Temperature

with tidewire.Participant(name="oven") as bus:
    writer = bus.writer("temperature", Temperature)
    for step in range(int(sys.argv[1]) if sys.argv[1:] else 100):
        writer.write(Temperature(point="oven", celsius=20.0 + step))
        time.sleep(0.1)
    print(f"{writer.written} samples written, {writer.unread} of them without a reader")
