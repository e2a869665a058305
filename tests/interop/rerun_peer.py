"""Files as Rerun's Python package writes and reads them.

write FILE   what a robot logs
read FILE    the points of all curves, a JSON list in each line: entity, time in ns since 1970, value
last FILE    the last value of each entity and component, as one JSON object; bytes and many points by their checksum
"""

import json
import sys
import zlib

import numpy as np
import rerun as rr

START = 1_777_636_800


def write(file):
    stream = rr.RecordingStream("robot")
    stream.save(file)
    stream.log("arm/speed", rr.SeriesLines(names="speed"), static=True)
    for row in range(10):
        stream.set_time("stamp", timestamp=START + row)
        stream.set_time("frame", sequence=100 + row)
        stream.log("arm/speed", rr.Scalars(row / 4))
        stream.log("arm/hand", rr.Transform3D(translation=[row, 2, 3]))
        if row == 3:
            stream.log("log", rr.TextLog("Öl is low", level="WARN"))
            stream.log("both", rr.TextLog("short"), rr.TextDocument("long"))
            stream.log("spectrum", rr.Scalars(np.arange(100)))
            stream.log("camera", rr.Image(np.zeros((80, 80), np.uint8)))
    stream.disconnect()


def read(file):
    for chunk in rr.experimental.RrdReader(file).stream():
        batch = chunk.to_record_batch()
        if "Scalars:scalars" in batch.schema.names:
            times = next(batch[field.name] for field in batch.schema if field.metadata[b"rerun:kind"] == b"index")
            for time, values in zip(times.cast("int64"), batch["Scalars:scalars"], strict=True):
                print(json.dumps([str(chunk.entity_path), time.as_py(), *values.as_py()]))


def last(file):
    found = {}
    for chunk in rr.experimental.RrdReader(file).stream():
        batch, entity = chunk.to_record_batch(), str(chunk.entity_path).split("/", 2)[-1]
        times = batch["time"].cast("int64").to_pylist() if "time" in batch.schema.names else [0] * len(batch)
        for name in (field.name for field in batch.schema if field.metadata[b"rerun:kind"] == b"data"):
            rows = [(time, values) for time, values in zip(times, batch[name], strict=True) if values.is_valid]
            key = f"{entity} {name}"
            found[key] = [max(rows + found.get(key, []), key=lambda it: it[0])]

    def plain(name, values):
        if name.endswith((":buffer", ":blob", ":data")):
            return zlib.crc32(bytes(values[0]))
        return zlib.crc32(np.array(values, "<f4").tobytes()) if len(values) > 1000 else values

    print(json.dumps({name: plain(name, values.as_py()) for name, [(_, values)] in found.items()}, default=str))


{"write": write, "read": read, "last": last}[sys.argv[1]](sys.argv[2])
