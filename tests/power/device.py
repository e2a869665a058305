"""Serves an image file through FUSE, and logs each write and each flush that reaches it.

A loop device over the served file is a disk whose whole history is known. This module speaks the kernel's FUSE protocol itself, so
it needs no library. `disk.py` runs it as a program:

    device.py FUSE_DESCRIPTOR IMAGE LOG

Each line on standard input is the time in seconds that a flush takes from then on. The program ends with its input.
"""

import errno
import os
import select
import struct
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

# A log entry says whether it is a flush, and has an offset and a length. The bytes of a write follow.
ENTRY_HEAD = struct.Struct("<?QI")

# These are the structures of <linux/fuse.h>, with padding in place of the fields that do not matter here.
REQUEST_HEAD = struct.Struct("<4xIQ24x")
REPLY_HEAD = struct.Struct("<IiQ")
INIT_REPLY = struct.Struct("<IIIIHHIIH34x")
ATTRIBUTES_REPLY = struct.Struct("<Q8xQQQ36xII20x")
OPEN_REPLY = bytes(16)
TRANSFER_REQUEST = struct.Struct("<8xQI20x")
WRITE_REPLY = struct.Struct("<I4x")

PROTOCOL_VERSION = (7, 31)
BIG_WRITES = 1 << 5
MAX_PAGES = 1 << 22
MAX_WRITE_BYTES = 1 << 20
PAGE_BYTES = 4096
SECTOR_BYTES = 512
FILE_MODE = 0o100600


class Operation(IntEnum):
    FORGET = 2
    GETATTR = 3
    OPEN = 14
    READ = 15
    WRITE = 16
    RELEASE = 18
    FSYNC = 20
    INIT = 26
    INTERRUPT = 36


@dataclass(frozen=True)
class LogEntry:
    position: int
    is_flush: bool
    offset: int
    data: bytes


def read_log(log: Path, start: int, end: int) -> Iterator[LogEntry]:
    """Yields the entries that begin in a range of positions."""
    with log.open("rb") as file:
        file.seek(start)
        while (position := file.tell()) < end and len(head := file.read(ENTRY_HEAD.size)) == ENTRY_HEAD.size:
            is_flush, offset, length = ENTRY_HEAD.unpack(head)
            yield LogEntry(position, is_flush, offset, file.read(length))


class Device:
    def __init__(self, image: str, log: str) -> None:
        self.image = os.open(image, os.O_RDWR)
        self.log = os.open(log, os.O_WRONLY | os.O_APPEND)
        self.flush_seconds = 0.0

    def serve(self, fuse: int) -> None:
        control = sys.stdin.fileno()
        while True:
            ready, _, _ = select.select([control, fuse], [], [])
            if control in ready:
                lines = os.read(control, PAGE_BYTES).splitlines()
                if not lines:
                    return
                self.flush_seconds = float(lines[-1])
                continue
            try:
                request = os.read(fuse, MAX_WRITE_BYTES + PAGE_BYTES)
            except OSError:
                # The file was unmounted.
                return
            self.reply(fuse, memoryview(request))

    def reply(self, fuse: int, request: memoryview) -> None:
        operation, number = REQUEST_HEAD.unpack_from(request)
        if operation in (Operation.FORGET, Operation.INTERRUPT):
            return
        answer = self.answer(operation, request[REQUEST_HEAD.size :])
        status = -errno.ENOSYS if answer is None else 0
        body = answer or b""
        os.writev(fuse, [REPLY_HEAD.pack(REPLY_HEAD.size + len(body), status, number), body])

    def answer(self, operation: int, body: memoryview) -> bytes | None:
        """Returns the body of the reply, or None for an operation that a loop device does without."""
        match operation:
            case Operation.INIT:
                return init_reply()
            case Operation.GETATTR:
                return attributes_reply(os.fstat(self.image).st_size)
            case Operation.OPEN:
                return OPEN_REPLY
            case Operation.RELEASE:
                return b""
            case Operation.READ:
                offset, length = TRANSFER_REQUEST.unpack_from(body)
                return os.pread(self.image, length, offset)
            case Operation.WRITE:
                offset, length = TRANSFER_REQUEST.unpack_from(body)
                data = body[TRANSFER_REQUEST.size :][:length]
                os.pwrite(self.image, data, offset)
                os.writev(self.log, [ENTRY_HEAD.pack(False, offset, length), data])
                return WRITE_REPLY.pack(length)
            case Operation.FSYNC:
                time.sleep(self.flush_seconds)
                os.write(self.log, ENTRY_HEAD.pack(True, 0, 0))
                return b""
        return None


def init_reply() -> bytes:
    readahead_bytes = 128 << 10
    max_background_requests = 16
    congestion_threshold = 12
    time_granularity_ns = 1
    return INIT_REPLY.pack(
        *PROTOCOL_VERSION,
        readahead_bytes,
        BIG_WRITES | MAX_PAGES,
        max_background_requests,
        congestion_threshold,
        MAX_WRITE_BYTES,
        time_granularity_ns,
        MAX_WRITE_BYTES // PAGE_BYTES,
    )


def attributes_reply(size: int) -> bytes:
    valid_seconds = 3600
    inode = 1
    links = 1
    return ATTRIBUTES_REPLY.pack(valid_seconds, inode, size, size // SECTOR_BYTES, FILE_MODE, links)


if __name__ == "__main__":
    descriptor = int(sys.argv[1])
    try:
        Device(sys.argv[2], sys.argv[3]).serve(descriptor)
    finally:
        # The last process of a mount namespace unmounts its file systems, and would wait for its own answers if this were open.
        os.close(descriptor)
