"""Upgrades clusters under writes as docs/guides/upgrade.md says: one that then gets a second group, and one that has two.

python upgrade.py OLD_BINARY NEW_BINARY FOLDER
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from recorders import DAY_NS, TIMEOUT_SECONDS, Api, expect, logs_on_failure, say, until


class Recorder:
    """A process that restarts with the same folder and options."""

    def __init__(self, work: Path, number: int, program: Path, *options: str) -> None:
        self.folder, self.log = work / f"n{number}", work / f"n{number}.log"
        self.api, self.address = Api("127.0.0.1", 8080 + number), f"127.0.0.1:{9000 + number}"
        self.options = ["--http", f"127.0.0.1:{self.api.port}", "--cluster", self.address, *options]
        self.start(program)

    def start(self, program: Path) -> None:
        """Starts it with some release."""
        command = [str(program), "serve", "-d", str(self.folder), *self.options]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def stop(self) -> int:
        """Stops it, and returns its exit code."""
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(TIMEOUT_SECONDS)

    def is_leader(self) -> bool:
        """Whether it leads its group."""
        members = self.api.cluster()["recorders"]
        return any(it["leads"] and it["address"] == self.address for it in members)


class Writer:
    """Writes numbered batches, and retries each on the next recorder until it is acknowledged."""

    def __init__(self, apis: list[Api]) -> None:
        self.apis, self.batches, self.attempts = apis, 0, 0
        self.time: int | None = None
        """Without one the server assigns the time, so a write that is applied twice shows."""
        self.stop = threading.Event()

    def attempt(self) -> str:
        """Sends the current batch to the next recorder."""
        self.attempts += 1
        return self.apis[self.attempts % len(self.apis)].write(self.batches, self.time)

    def run(self) -> None:
        """Writes until it is stopped."""
        while not self.stop.wait(0.1):
            until("a write is acknowledged", self.attempt)
            self.batches += 1

    def advance(self) -> None:
        """Waits for some more batches."""
        goal = self.batches + 12
        until("writes continue", lambda: self.batches >= goal)


def has_groups(program: Path) -> bool:
    """Whether a release knows replica groups. The first one does not."""
    return "--group" in subprocess.run([program, "serve", "--help"], capture_output=True, text=True, check=True).stdout


def expect_refusal(work: Path, new: Path, seed: Recorder, old: Recorder) -> None:
    """A second group cannot join, and learns which recorder to upgrade."""
    (work / "n4.log").unlink(missing_ok=True)
    joiner = Recorder(work, 4, new, "--join", seed.address, "--group", "b")

    def is_refused() -> bool:
        lines = joiner.log.read_text().lower().splitlines()
        return any(old.address in line and "upgrade" in line for line in lines)

    until("the second group is refused", is_refused)
    joiner.stop()
    say(joiner.log.read_text())
    expect(not seed.api.cluster().get("groups"), "the refused group is in the cluster")


def start_first_group(work: Path, program: Path) -> list[Recorder]:
    """Starts a cluster of three."""
    recorders = [Recorder(work, 1, program)]
    until("the first recorder is ready", partial(recorders[0].api.call, "/health"))
    recorders += [Recorder(work, number, program, "--join", recorders[0].address) for number in (2, 3)]
    for recorder in recorders:
        until("there are three voters", partial(recorder.api.has_groups, "a", 3))
    return recorders


def add_second_group(work: Path, program: Path, recorders: list[Recorder], writer: Writer) -> None:
    """Adds group b to `recorders`, and writes to both groups."""
    say("group b joins")
    options = ["--join", recorders[0].address, "--group", "b"]
    recorders += [Recorder(work, number, program, *options) for number in (4, 5, 6)]
    for recorder in recorders:
        until("there are two groups", partial(recorder.api.has_groups, "ab", 3))
    writer.apis = [recorder.api for recorder in recorders]
    writer.advance()
    # Group b owns slots from the next period on.
    writer.time = time.time_ns() + DAY_NS
    writer.advance()
    until("both groups store rows", lambda: all(recorders[0].api.rows_of_groups()))


def upgrade_recorder(recorder: Recorder, new: Path, writer: Writer, groups: str) -> None:
    """Restarts a recorder with the new release, after it has missed some writes."""
    say(f"{recorder.address} is upgraded")
    expect(recorder.stop() == 0, f"{recorder.address} did not stop cleanly")
    writer.advance()
    recorder.start(new)
    until("it has rejoined", partial(recorder.api.has_groups, groups, 3))


@contextlib.contextmanager
def under_writes(recorders: list[Recorder], new: Path) -> Iterator[Writer]:
    """Writes to a cluster. Afterwards each recorder must have every row once, and stop with an intact folder."""
    writer = Writer([recorder.api for recorder in recorders])
    with ThreadPoolExecutor() as threads:
        writing = threads.submit(writer.run)
        try:
            yield writer
        finally:
            writer.stop.set()
            writing.result()
    for recorder in recorders:
        until("a recorder has all rows", partial(recorder.api.expect_batches, writer.batches))
    for recorder in recorders:
        expect(recorder.stop() == 0, f"{recorder.address} did not stop cleanly")
        subprocess.run([new, "verify", recorder.folder], check=True)
    say(f"all {writer.batches} batches are there, each once")


def upgrade_one_group(work: Path, old: Path, new: Path) -> None:
    """Upgrades the followers, then the leader, and adds a group."""
    recorders = start_first_group(work, old)
    with under_writes(recorders, new) as writer:
        order = sorted(recorders, key=Recorder.is_leader)
        for recorder in order:
            writer.advance()
            if recorder is order[-1] and not has_groups(old):
                for seed in (order[0], recorder):
                    expect_refusal(work, new, seed, recorder)
            upgrade_recorder(recorder, new, writer, "a")
        add_second_group(work, new, recorders, writer)


def upgrade_two_groups(work: Path, old: Path, new: Path) -> None:
    """Upgrades one group after the other. In between, each release has to query a group that has only the other."""
    recorders = start_first_group(work, old)
    with under_writes(recorders, new) as writer:
        add_second_group(work, old, recorders, writer)
        for group in (recorders[:3], recorders[3:]):
            for recorder in sorted(group, key=Recorder.is_leader):
                upgrade_recorder(recorder, new, writer, "ab")
                for queried in recorders:
                    until("queries reach both groups", partial(queried.api.expect_results, writer.batches))


def main(old: Path, new: Path, work: Path) -> None:
    """Runs the check."""
    expect(os.getpid() == 1, "run it through .ci/release-check.sh, in namespaces of its own")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with logs_on_failure(work / "one-group"):
        upgrade_one_group(work / "one-group", old, new)
    if has_groups(old):
        with logs_on_failure(work / "two-groups"):
            upgrade_two_groups(work / "two-groups", old, new)


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
