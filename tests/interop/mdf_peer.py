"""MDF 4 files as asammdf writes and reads them.

write DIR    the same measurement plain, compressed and transposed; and a logger's file that was never finished
read FILE    the records of each group, a JSON list in each line; times in ns since 1970
"""

import datetime
import json
import pathlib
import struct
import sys

import numpy as np
from asammdf import MDF, Signal

START = datetime.datetime(2026, 5, 1, 12, tzinfo=datetime.UTC)
ROWS = 40


def write(folder):
    at = np.arange(ROWS)

    def signal(name, samples, every=0.125, **more):
        return Signal(samples, at * every, name=name, **more)

    def converted(name, conversion):
        return signal(name, at.astype("<i2") - 5, conversion=conversion)

    mdf = MDF(version="4.10")
    mdf.header.start_time = START
    mdf.append([
        signal("turns", at.astype("<u8") + 2**60, unit="rpm"),
        signal("big", (at * -300).astype(">i4")),
        signal("level", (at / 4).astype("<f4"), invalidation_bits=at % 7 == 3),
        converted("linear", {"a": 0.5, "b": -3}),
        converted("rational", {"P1": 1, "P2": 2, "P3": 3, "P4": 0, "P5": 0, "P6": 4}),
        converted("formula", {"formula": "2 * X - X**2"}),
        converted("curve", {"raw_0": 0, "phys_0": 1, "raw_1": 8, "phys_1": 5, "interpolation": True}),
        converted("steps", {"raw_0": 0, "phys_0": 1, "raw_1": 9, "phys_1": 5}),
        converted("gear", {"val_0": 0, "text_0": "idle", "val_1": 1, "text_1": "first", "default_addr": b"other"}),
    ], acq_name="engine")
    mdf.append([
        signal("note", np.array([f"Öl {'x' * (row % 5)}".encode() for row in at]), 1, encoding="utf-8"),
        signal("frame", np.stack([at, at + 1, at * 6], axis=1).astype("u1"), 1),
    ], acq_name="cabin")
    # Several blocks, and records that lie in two of them.
    mdf.configure(write_fragment_size=500)
    for compression, name in enumerate(["plain", "deflated", "transposed"]):
        mdf.save(folder / f"{name}.mf4", compression=compression)
    (folder / "logger.mf4").write_bytes(unfinished())


def unfinished():
    """Records of two groups and the strings of one in a single block, without its length or their number."""
    out = bytearray(b"UnFinMF 4.11    logger  " + struct.pack("<4xH30xHH", 411, 0x25, 0) + bytes(104))

    def block(kind, links, data=b""):
        data += bytes(-len(data) % 8)
        return b"##" + kind + struct.pack(f"<4xQQ{len(links)}Q", 24 + 8 * len(links) + len(data), len(links), *links) + data

    def add(*parts):
        out.extend(block(*parts))
        return len(out) - len(block(*parts))

    def text(words):
        return add(b"TX", [], words.encode() + b"\0")

    def channel(name, after, role, written, byte, bit, bits, data=0):
        about = struct.pack("<BBBBIIII52x", role, role == 2, written, bit, byte, bits, 0, 0)
        return add(b"CN", [after, 0, text(name), 0, 0, data, 0, 0], about)

    def group(name, number, after, channels, length, flags=0):
        return add(b"CG", [after, channels, text(name), 0, 0, 0], struct.pack("<QQHH4xII", number, 0, flags, 0, length, 0))

    texts = group("", 3, 0, 0, 0, 1)
    words = channel("t", channel("word", 0, 1, 7, 8, 0, 64, texts), 2, 4, 0, 0, 64)
    bits = channel("t", channel("id", channel("tilt", 0, 0, 2, 9, 5, 9), 0, 0, 8, 2, 11), 2, 4, 0, 0, 64)
    groups = group("can", 1, group("words", 2, texts, words, 16), bits, 11)
    shared = add(b"DG", [0, groups, len(out) + 64, 0], b"\1")
    add(b"DT", [])
    offset = 0
    for row in range(ROWS):
        out.extend(struct.pack("<Bd", 1, row / 2) + (row * 50 << 2 | (row - 20) % 512 << 13 | 3).to_bytes(3, "little"))
        word = f"w{row}".encode()
        out.extend(struct.pack("<BdQBI", 2, row, offset, 3, len(word)) + word)
        offset += 4 + len(word)
    out[64:168] = block(b"HD", [shared, 0, 0, 0, 0, 0], struct.pack("<Q4xB19x", int(START.timestamp()) * 10**9, 2))
    return out


def read(file):
    def plain(value):
        if isinstance(value, np.ndarray):
            return value.tobytes().hex()
        return value.decode() if isinstance(value, bytes) else value.item()

    mdf = MDF(file)
    start = round(mdf.header.start_time.timestamp()) * 10**9
    for index, group in enumerate(mdf.groups):
        if not group.channels:
            continue
        rows = [{"time": start + round(time * 1e9)} for time in mdf.get_master(index)]
        for at, channel in enumerate(group.channels[1:], 1):
            signal = mdf.get(group=index, index=at, ignore_invalidation_bits=True)
            for row, value in enumerate(signal.samples):
                is_valid = signal.invalidation_bits is None or not signal.invalidation_bits[row]
                rows[row][channel.name] = plain(value) if is_valid else None
        print(json.dumps([group.channel_group.acq_name, rows]))


{"write": write, "read": read}[sys.argv[1]](pathlib.Path(sys.argv[2]))
