"""Publishes 30 temperatures of the bread oven."""

import time

import tidewire

Oven = tidewire.load("oven.idl").bakery.Oven

with tidewire.Participant(name="bread") as bus:
    writer = bus.writer("ovens", Oven)
    writer.wait_for_readers(timeout=30)
    for step in range(1, 31):
        writer.write(Oven(name="bread", celsius=200.0 + step))
        time.sleep(0.1)
