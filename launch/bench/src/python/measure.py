"""Tidewire beside `cyclonedds` and `duckdb`: `measure.py RUNS ONLY`.

Each side has a Python process that writes and one that reads, RELIABLE and KEEP_ALL, on loopback. Readers wait without polling, and
look at the last byte of each sample. A line of the output is a run of both sides, or a text that says what is measured now.
"""

import contextlib
import dataclasses
import functools
import importlib.util
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

SIZES = {"64 B": 64, "1 MB": 1_000_000}
SECONDS = 1.0
ROWS = 10_000_000
DOMAIN = 229
TIMEOUT = 30.0
LOOPBACK = (
    '<General><Interfaces><NetworkInterface name="lo"/></Interfaces><AllowMulticast>false</AllowMulticast></General>'
    '<Discovery><ParticipantIndex>auto</ParticipantIndex><Peers><Peer address="127.0.0.1"/></Peers></Discovery>'
)

#: Writes a number and bytes; waits for samples, and gives their numbers.
Ends = tuple[Callable[[int, bytes], None], Callable[[], list[int]]]


def ours(writes: str, reads: str, size: int) -> Ends:
    import tidewire

    block = tidewire.parse(f"@final struct Block {{ long number; octet data[{size}]; }};").Block
    bus = tidewire.Participant(DOMAIN, interfaces="lo")
    reader, writer = bus.reader(reads, block, reliable=True), bus.writer(writes, block)
    writer.wait_for_readers(1, TIMEOUT)

    def take() -> list[int]:
        data = reader.recv(TIMEOUT).data
        return [data.number] if data.data[-1] == 7 else []

    return lambda number, data: writer.write(block(number, data)), take


def theirs(writes: str, reads: str, size: int) -> Ends:
    os.environ["CYCLONEDDS_URI"] = LOOPBACK
    core, domain, idl, pub, sub, topic = (
        importlib.import_module(f"cyclonedds.{it}") for it in ("core", "domain", "idl", "pub", "sub", "topic")
    )
    # Its fastest way: an array of octets is copied whole, a sequence number by number.
    block = idl.make_idl_struct("Block", "Block", {"number": idl.types.int32, "data": idl.types.array[idl.types.uint8, size]})
    limit = int(TIMEOUT * 1e9)
    policies = core.Policy.Reliability.Reliable(limit), core.Policy.History.KeepAll, core.Policy.ResourceLimits(max_samples=4096)
    bus, qos = domain.DomainParticipant(DOMAIN), core.Qos(*policies)
    reader = sub.DataReader(bus, topic.Topic(bus, reads, block), qos)
    writer = pub.DataWriter(bus, topic.Topic(bus, writes, block), qos)
    waits = core.WaitSet(bus)
    waits.attach(core.ReadCondition(reader, core.SampleState.Any | core.ViewState.Any | core.InstanceState.Any))
    end = time.monotonic() + TIMEOUT
    while not (writer.get_matched_subscriptions() and reader.get_matched_publications()) and time.monotonic() < end:
        time.sleep(0.01)

    def take() -> list[int]:
        while not (samples := reader.take(64)):
            if not waits.wait(limit):
                raise TimeoutError("no sample comes")
        return [it.number for it in samples if isinstance(it, block) and it.data[-1] == 7]

    return lambda number, data: writer.write(block(number, data)), take


SIDES = {"ours": ours, "theirs": theirs}


def near(side: str, kind: str, size: int) -> float:
    """Samples a second that it takes, or microseconds there and back."""
    write, take = SIDES[side]("ask", "answer", size)
    data, figure = bytes([7]) * size, 0.0
    # The first reply shows that both directions are matched.
    write(0, data)
    take()
    if kind == "rate":
        write(1, data)
        numbers = take()
        begun, before = time.perf_counter(), len(numbers)
        while numbers[-1] > 0:
            numbers += take()
        figure = (len(numbers) - before) / (time.perf_counter() - begun)
        if numbers[:-1] != list(range(1, len(numbers))):
            raise RuntimeError(f"{side}: samples are missing")
    else:
        trips, end = [], time.perf_counter() + SECONDS
        while (begun := time.perf_counter()) < end:
            write(2, data)
            take()
            trips.append(time.perf_counter() - begun)
        figure = statistics.median(trips) * 1e6
    write(-1, data)
    return figure


def far(side: str, size: int) -> None:
    """Echoes each sample. A sample numbered 1 makes it write unthrottled for a while."""
    write, take = SIDES[side]("answer", "ask", size)
    data = bytes([7]) * size
    while True:
        for asked in take():
            if asked < 0:
                return
            number, end = 1, time.perf_counter() + SECONDS
            while asked == 1 and time.perf_counter() < end:
                write(number, data)
                number += 1
            write(0, data)


def exchange(side: str, kind: str, size: int) -> float:
    with subprocess.Popen([sys.executable, __file__, "far", side, str(size)]) as other:
        try:
            return float(subprocess.check_output([sys.executable, __file__, "near", side, kind, str(size)], timeout=4 * TIMEOUT))
        finally:
            with contextlib.suppress(subprocess.TimeoutExpired):
                other.wait(1)
            other.kill()


@functools.cache
def rows() -> tuple[Path, Path]:
    """A Parquet file with the vibration of ten pumps at 1 kHz, and a recording of it."""
    import numpy as np
    import pyarrow as pa
    import pyarrow.parquet

    say(f"writing {ROWS:,} rows")
    file, folder = Path(__file__).with_name("vibration.parquet"), Path(__file__).with_name("recording")
    step, noise = np.arange(ROWS) // 10, np.random.default_rng(1)
    columns = {
        "time": pa.array(1_800_000_000_000_000_000 + step * 1_000_000, pa.timestamp("ns", "UTC")),
        "point": pa.array([f"pump{it}" for it in range(10)]).take(np.arange(ROWS) % 10),
        **{axis: np.round(np.sin(step * 0.157 + at) + noise.normal(0, 0.1, ROWS), 4) for at, axis in enumerate("xyz")},
    }
    pyarrow.parquet.write_table(pa.table(columns), file)
    subprocess.run(
        [sys.executable, "-m", "tidewire", "import", file, "-d", folder, "--tag", "point", "--json"],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    return file, folder


def into_pandas(side: str) -> float:
    """Rows a second, from opening to a whole frame. DuckDB gets the faster of its two ways."""
    import tidewire

    duckdb = importlib.import_module("duckdb")
    file, folder = rows()

    def timed(read: Callable[[], Any]) -> float:
        begun = time.perf_counter()
        frame = read()
        rate = len(frame) / (time.perf_counter() - begun)
        if frame.shape != (ROWS, 5):
            raise RuntimeError(f"{side} has read {frame.shape}")
        return rate

    if side == "ours":
        return timed(lambda: tidewire.open(folder).sql("SELECT * FROM vibration", progress=False).to_pandas())
    return max(
        timed(lambda: duckdb.read_parquet(str(file)).df()),
        timed(lambda: duckdb.read_parquet(str(file)).to_arrow_table().to_pandas()),
    )


@dataclasses.dataclass
class Case:
    name: str
    kind: str
    needs: tuple[str, ...]
    measure: Callable[[str], float]


def cases() -> Iterator[Case]:
    for title, size in SIZES.items():
        for kind, what in (("rate", "samples to a reader"), ("trip", "there and back, median")):
            yield Case(f"{title}: {what}", kind, ("cyclonedds",), functools.partial(exchange, kind=kind, size=size))
    yield Case(f"{ROWS:,} rows into pandas", "rows", ("duckdb", "pandas"), into_pandas)


def say(what: object) -> None:
    print(json.dumps(what), flush=True)


def main(runs: int, only: str) -> None:
    chosen = [case for case in cases() if only in case.name]
    needs = dict.fromkeys(["tidewire", *(it for case in chosen for it in case.needs)])
    if missing := [it for it in needs if importlib.util.find_spec(it) is None]:
        sys.exit(f"{sys.executable} lacks packages: pip install {' '.join(missing)}")
    for case in chosen:
        for run in range(runs):
            say(f"{case.name}: run {run + 1} of {runs}")
            say({"name": case.name, "kind": case.kind, **{side: case.measure(side) for side in SIDES}})


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["near", side, kind, size]:
            print(near(side, kind, int(size)))
        case ["far", side, size]:
            far(side, int(size))
        case [runs, only]:
            main(int(runs), only)
