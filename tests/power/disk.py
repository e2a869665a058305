"""A file system on an image file, which can lose power. It needs root, loop devices, /dev/fuse and a mount namespace of its own.

A power cut loses the page cache, and any part of what the device has accepted since its last flush. `kill -9` loses neither.

    with Disk(folder, FILE_SYSTEMS["xfs"], CACHES["pages"], seed=1) as disk:
        ...  # Work in disk.path, and note disk.now() at each acknowledgement.
        for moment in disk.replay(disk.flushes()):
            ...  # disk.path is now what a cut at that moment leaves.

Use `Disk.cut` instead of `Disk.replay` if another machine, such as a broker, has to live through the cut.
"""

import ctypes
import os
import random
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import NewType, final

import device
from device import PAGE_BYTES, SECTOR_BYTES, LogEntry

# A position in the history of a device.
Moment = NewType("Moment", int)
START = Moment(0)

IMAGE_BYTES = 1 << 30


@dataclass(frozen=True)
class FileSystem:
    make: str
    mount_options: str
    is_checked_at_boot: bool = False


MAKE_EXT4 = "mkfs.ext4 -q -F -b 4096 -N 8192 -m 0 -E lazy_itable_init=0,lazy_journal_init=0"
FILE_SYSTEMS = {
    "ext4": FileSystem(MAKE_EXT4, "defaults"),
    "xfs": FileSystem("mkfs.xfs -q -f", "nouuid"),
    "ext4-writeback": FileSystem(MAKE_EXT4, "data=writeback,noauto_da_alloc"),
    "ext4-no-journal": FileSystem(MAKE_EXT4 + " -O ^has_journal", "defaults", is_checked_at_boot=True),
}


@dataclass(frozen=True)
class WriteCache:
    """What a device keeps of the writes since its last flush: each piece is written whole or not at all."""

    piece_bytes: int
    chance_to_survive: float


CACHES = {
    "pages": WriteCache(PAGE_BYTES, 0.5),
    "lost": WriteCache(PAGE_BYTES, 0.0),
    "sectors": WriteCache(SECTOR_BYTES, 0.8),
    "kept": WriteCache(PAGE_BYTES, 1.0),
}


def lacking(file_system: FileSystem) -> list[str]:
    """Lists what this machine lacks for a `Disk`."""
    if os.geteuid() != 0:
        return ["root"]
    devices = [path for path in ("/dev/loop-control", "/dev/fuse") if not os.path.exists(path)]
    program = file_system.make.split()[0]
    return devices if shutil.which(program) else [*devices, program]


def run(*words: str | Path) -> None:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise OSError(f"{words[0]} fails: {done.stderr.strip()}")


def copy_image(source: Path, target: Path) -> None:
    run("cp", "--sparse=always", "--remove-destination", source, target)


def unmount(path: Path) -> None:
    """Does nothing if nothing is mounted there."""
    if subprocess.run(["umount", path], capture_output=True, check=False).returncode != 0:
        subprocess.run(["umount", "--lazy", path], capture_output=True, check=False)


@final
class Disk:
    """A new file system, mounted at `path`, whose device remembers its history. Its own files are in `folder`."""

    def __init__(self, folder: Path, file_system: FileSystem, cache: WriteCache, seed: int) -> None:
        self.path = folder / "mounted"
        self._file_system = file_system
        self._cache = cache
        self._seed = seed
        self._image = folder / "image"
        self._served = folder / "served"
        self._log = folder / "log"
        # These are the image at the start of the history, at its last flush before a cut, and after that cut.
        self._start = folder / "start"
        self._flushed = folder / "flushed"
        self._remains = folder / "remains"
        self._server: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> "Disk":
        self.path.mkdir(parents=True)
        with self._image.open("wb") as file:
            file.truncate(IMAGE_BYTES)
        run(*self._file_system.make.split(), self._image)
        self._switch_on()
        return self

    def __exit__(self, *_: object) -> None:
        self._switch_off()

    def now(self) -> Moment:
        """What was acknowledged before this call must survive a cut at this moment or any later one."""
        return Moment(self._log.stat().st_size)

    def flushes(self, since: Moment = START) -> list[Moment]:
        """Returns the moments just before each flush, at which the write cache holds the most."""
        return [Moment(entry.position) for entry in device.read_log(self._log, since, self.now()) if entry.is_flush]

    def written_bytes(self, since: Moment) -> int:
        return sum(len(entry.data) for entry in device.read_log(self._log, since, self.now()))

    def write_back(self) -> None:
        """Writes the page cache to the device, as Linux does within half a minute."""
        run("sync", "--file-system", self.path)

    def slow_down(self, flush_seconds: float) -> None:
        assert self._server and self._server.stdin
        self._server.stdin.write(f"{flush_seconds}\n".encode())

    def cut(self, *processes: "subprocess.Popen[bytes]") -> None:
        """Cuts the power now, which also ends these processes, and mounts what is left."""
        assert self._server
        self._server.send_signal(signal.SIGSTOP)
        try:
            os.waitid(os.P_PID, self._server.pid, os.WSTOPPED)
            for process in processes:
                process.kill()
            moment = self.now()
        finally:
            self._server.send_signal(signal.SIGCONT)
        for process in processes:
            process.wait()

        self._switch_off()
        for _ in self._make_remains([moment]):
            self._remains.replace(self._image)
        self._switch_on()

    def replay(self, moments: Iterable[Moment]) -> Iterator[Moment]:
        """Ends the history. For each moment in ascending order, mounts what a cut then would have left, and yields the moment.

        No process may be using the disk.
        """
        self._switch_off()
        for moment in self._make_remains(sorted(moments)):
            self._mount(self._remains)
            try:
                yield moment
            finally:
                unmount(self.path)

    def _make_remains(self, moments: list[Moment]) -> Iterator[Moment]:
        """Makes the image of each moment: all flushed writes, and a random part of the others."""
        copy_image(self._start, self._flushed)
        cached: list[LogEntry] = []
        previous = START
        for moment in moments:
            self._apply_flushes(device.read_log(self._log, previous, moment), cached)
            previous = moment
            copy_image(self._flushed, self._remains)
            self._apply_survivors(cached, random.Random(f"{self._seed} {moment}"))
            if self._file_system.is_checked_at_boot:
                subprocess.run(["e2fsck", "-f", "-y", self._remains], capture_output=True, check=False)
            yield moment

    def _apply_flushes(self, entries: Iterable[LogEntry], cached: list[LogEntry]) -> None:
        """Adds each write to `cached`, which a flush empties into the flushed image."""
        with self._flushed.open("r+b") as file:
            for entry in entries:
                if not entry.is_flush:
                    cached.append(entry)
                    continue
                for write in cached:
                    os.pwrite(file.fileno(), write.data, write.offset)
                cached.clear()

    def _apply_survivors(self, cached: list[LogEntry], dice: random.Random) -> None:
        with self._remains.open("r+b") as file:
            for write in cached:
                # ext4 cannot be mounted if its superblock, in the first page, is torn. That is no fault of a program.
                piece_bytes = PAGE_BYTES if write.offset < PAGE_BYTES else self._cache.piece_bytes
                for start in range(0, len(write.data), piece_bytes):
                    if dice.random() < self._cache.chance_to_survive:
                        os.pwrite(file.fileno(), write.data[start : start + piece_bytes], write.offset + start)

    def _mount(self, image: Path) -> None:
        # The loop device detaches itself when the file system is unmounted.
        run("mount", "-o", f"loop,{self._file_system.mount_options}", image, self.path)

    def _switch_on(self) -> None:
        self._log.write_bytes(b"")
        self._served.write_bytes(b"")
        copy_image(self._image, self._start)

        fuse = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={fuse},rootmode={device.FILE_MODE:o},user_id=0,group_id=0"
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.mount(b"disk", bytes(self._served), b"fuse", 0, options.encode()) != 0:
            raise OSError(ctypes.get_errno(), "cannot mount a FUSE file")
        # Outside our process group, the server outlives a killed caller just long enough to end in order.
        self._server = subprocess.Popen(
            [sys.executable, "-B", device.__file__, str(fuse), self._image, self._log],
            stdin=subprocess.PIPE,
            bufsize=0,
            pass_fds=[fuse],
            start_new_session=True,
        )
        os.close(fuse)
        self._mount(self._served)

    def _switch_off(self) -> None:
        unmount(self.path)
        if self._server:
            unmount(self._served)
            self._server.communicate()
            self._server = None
