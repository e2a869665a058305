"""Files as Rerun's Python package writes and reads them.

write FILE   what a robot logs
read FILE    the points of all curves, a JSON list in each line: entity, time in ns since 1970, value
"""

import json
import sys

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


{"write": write, "read": read}[sys.argv[1]](sys.argv[2])
