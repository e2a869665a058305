"""Scenarios of a recording: what was acknowledged is there once, and what was removed stays away."""

import functools
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from disk import START, Moment
from programs import Publisher, Rows, Server, until
from trial import Complaints, Scenario, Trial

EPOCH_SECONDS = 1_780_000_000
CLIENTS = 3
CLUSTER = ("--cluster", "127.0.0.1:19000")
EVENTS = "events=true"

# It answers SQL, from a folder or through a server.
Ask = Callable[[str], Rows]


def batch(number: int, rows: int, start_seconds: int = EPOCH_SECONDS) -> str:
    first_ns = (start_seconds + number) * 10**9
    return "\n".join(f"m,batch={number} v={random.random()},row={row}i {first_ns + row}" for row in range(rows))


def rows_by_batch(ask: Ask) -> dict[int, int]:
    return {int(row["batch"]): row["n"] for row in ask("SELECT batch, count(*) AS n FROM m GROUP BY batch")}


def check_restart(
    trial: Trial, recording: Path, check: Callable[[Ask], Complaints], *options: str, exists: bool = True
) -> Complaints:
    """Checks the rows as a reader sees them, and then through a new server, which also has to take a write."""
    if exists:
        yield from trial.verify(recording, "before the restart")
    # A replica has its last rows only in the log of its cluster.
    if exists and options != CLUSTER:
        for complaint in check(functools.partial(trial.programs.query, recording)):
            yield f"before the restart: {complaint}"

    server = Server(trial.programs, recording, *options)
    if not server.process.is_alive():
        yield f"the server does not start: {server.process.output()}"
        return
    if not until(lambda: server.write("probe v=1")):
        yield "the server takes no write"
    yield from check(server.sql)
    server.stop()
    yield from server.process.complaints()
    yield from trial.verify(recording, "after the restart")


@dataclass(frozen=True)
class WrittenBatch:
    number: int
    rows: int
    acknowledged: Moment


def write_batch(trial: Trial, server: Server, parameters: str, number: int, rows: int) -> WrittenBatch:
    lines = batch(number, rows)
    assert until(lambda: server.write(lines, parameters, key=f"k{number}")), server.process.output()
    return WrittenBatch(number, rows, trial.disk.now())


def check_batches(written: list[WrittenBatch], moment: Moment, ask: Ask) -> Complaints:
    found = rows_by_batch(ask)
    for each in written:
        allowed = [each.rows] if each.acknowledged <= moment else [each.rows, 0]
        if found.get(each.number, 0) not in allowed:
            yield f"a batch has {found.get(each.number, 0)} rows, and not one of {allowed}"


def writes(trial: Trial, *, batches: int, rounds: int, parameters: str = "", options: tuple[str, ...] = ()) -> Complaints:
    """Several clients write batches. Each round has a server of its own, whose end flushes and whose start compacts."""
    recording = trial.disk.path / "plant"
    written: list[WrittenBatch] = []
    for _ in range(rounds):
        server = Server(trial.programs, recording, *options)
        numbers = range(len(written), len(written) + batches)
        sizes = trial.dice.choices([1, 1, 20, 300, 3000], k=batches)
        with ThreadPoolExecutor(CLIENTS) as clients:
            written += clients.map(functools.partial(write_batch, trial, server, parameters), numbers, sizes)
        server.stop()

    created = min(each.acknowledged for each in written)
    for moment in trial.replay():
        check = functools.partial(check_batches, written, moment)
        yield from check_restart(trial, recording, check, *options, exists=created <= moment)


REMOVAL_ROWS = 2000
RECENT_BATCHES = [*range(6), *range(10, 18)]
EXPIRED_BATCHES = [6, 7]


def check_removed(removed: dict[int, Moment], moment: Moment, ask: Ask) -> Complaints:
    found = rows_by_batch(ask)
    for number in RECENT_BATCHES + EXPIRED_BATCHES:
        allowed = [REMOVAL_ROWS]
        if number in removed:
            allowed = [0] if removed[number] <= moment else [0, REMOVAL_ROWS]
        if found.get(number, 0) not in allowed:
            yield f"batch {number} has {found.get(number, 0)} rows, and not one of {allowed}"


def removal(trial: Trial) -> Complaints:
    """DELETE in a server, `delete`, `compact` and retention."""
    programs, disk = trial.programs, trial.disk
    recording = disk.path / "plant"
    recently = int(time.time()) - 100
    for number in range(8):
        start = recently - 90 * 86400 if number in EXPIRED_BATCHES else recently
        server = Server(programs, recording)
        assert server.write(batch(number, REMOVAL_ROWS, start) + "\n" + batch(10 + number, REMOVAL_ROWS, recently))
        server.stop()
    prepared = disk.now()

    server = Server(programs, recording)
    status, body = server.call("POST", "/query", "DELETE FROM m WHERE batch = '1'", {"Content-Type": "application/vnd.influxql"})
    assert status == 200, body
    removed = {1: disk.now()}
    server.stop()
    programs.succeed("delete", "-d", recording, "--table", "m", "--where", "batch = '2'")
    removed[2] = disk.now()
    programs.succeed("compact", "-d", recording)
    server = Server(programs, recording, "--keep", "30d")
    assert until(lambda: rows_by_batch(server.sql).keys().isdisjoint(EXPIRED_BATCHES), pause=0.5)
    server.stop()
    removed |= dict.fromkeys(EXPIRED_BATCHES, disk.now())

    for moment in trial.replay(prepared):
        yield from check_restart(trial, recording, functools.partial(check_removed, removed, moment))


def check_samples(promised: float, ask: Ask) -> Complaints:
    rows = ask("SELECT count(*) AS n, count(DISTINCT seq) AS different, max(seq) - min(seq) + 1 AS span FROM sensor")
    count = rows[0]["n"] if rows else 0
    if count < promised:
        yield f"{count} samples are left of {promised:.0f} that were on disk"
    if count and not count == rows[0]["different"] == rows[0]["span"]:
        yield f"the samples have gaps or duplicates: {rows[0]}"


def samples(trial: Trial, *, seconds: float, rate: float, size: int, count: int = 10**6, flush_seconds: float = 0) -> Complaints:
    """A recorder loses none of the samples that its metrics call on disk."""
    recording = trial.disk.path / "drive"
    trial.disk.slow_down(flush_seconds)
    recorder = Server(trial.programs, recording, "sensor", command="record")
    prepared = trial.disk.now()

    publisher = Publisher(trial.programs, "sensor", rate=rate, size=size, count=count)
    counts = {START: 0.0}
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        # The first metric includes samples that are not on disk yet. Reading the second one later errs on the safe side.
        on_disk = recorder.metric("topic_samples_total") - recorder.metric("lag")
        counts[trial.disk.now()] = on_disk
        time.sleep(0.03)
    publisher.stop()
    recorder.stop()

    for moment in trial.replay(prepared):
        promised = max(on_disk for counted, on_disk in counts.items() if counted <= moment)
        yield from check_restart(trial, recording, functools.partial(check_samples, promised))


def first_flush(trial: Trial) -> Complaints:
    """No cut in the first flush of a new recording looks like damage."""
    recording = trial.disk.path / "drive"
    recorder = Server(trial.programs, recording, "sensor", command="record")
    count = Publisher(trial.programs, "sensor", rate=100, count=50).finish()
    assert until(lambda: recorder.metric("topic_samples_total") == count and recorder.metric("lag") == 0)
    journalled = trial.disk.now()
    recorder.stop()

    for _ in trial.replay(journalled, also=trial.disk.flushes(journalled)):
        yield from trial.verify(recording, "after the cut")
        yield from check_samples(count, functools.partial(trial.programs.query, recording))


SCENARIOS: dict[str, Scenario] = {
    "creation": functools.partial(writes, batches=1, rounds=1),
    "writes": functools.partial(writes, batches=18, rounds=7),
    "events": functools.partial(writes, batches=18, rounds=4, parameters=EVENTS),
    "cluster_creation": functools.partial(writes, batches=1, rounds=1, options=CLUSTER),
    "cluster": functools.partial(writes, batches=18, rounds=4, parameters=EVENTS, options=CLUSTER),
    "removal": removal,
    "first_flush": first_flush,
    "samples": functools.partial(samples, seconds=6, rate=100, size=400),
    # It lasts until the samples are flushed for their age, since they have paused.
    "old_samples": functools.partial(samples, seconds=35, rate=20, size=400, count=300),
    "camera": functools.partial(samples, seconds=8, rate=10, size=900_000, count=70),
    # The disk is slower than the camera, so the store bypasses its journal.
    "overload": functools.partial(samples, seconds=14, rate=40, size=900_000, count=110, flush_seconds=0.4),
}
