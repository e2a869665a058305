"""A test rig that records what it publishes, and all else on the bus: `python record.py FOLDER`."""

import math
import sys

import tidewire
from tidewire.types.sensor import Temperature

with tidewire.record(sys.argv[1]), tidewire.Participant(name="rig") as bus:
    writer = bus.writer("temperature", Temperature)
    for step in range(1000):
        writer.write(Temperature(f"oven{step % 2}", 200 + 10 * math.sin(step / 100)))

print(tidewire.open(sys.argv[1])["temperature"].num_rows, "temperatures are recorded")
