"""Tidewire beside `cyclonedds` and `duckdb`: `measure.py RUNS ONLY`.

Each side has a Python process that writes and one that reads, RELIABLE and KEEP_ALL, on loopback. Readers wait without polling, and
look at the last byte of each sample. The near process measures, and the far one responds.
A line of the output is a run of both sides, or a text that says what is measured now.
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

#: Every byte of a sample has this value.
FILL = 7

# The number of a sample tells the far process what to do. It ends each response with DONE.
QUIT = -1
GREET = 0
FLOOD = 1
ECHO = 2
DONE = 0

#: The first function writes a number and bytes. The second waits for samples, and returns their numbers.
Ends = tuple[Callable[[int, bytes], None], Callable[[], list[int]]]


def ours(writes: str, reads: str, size: int) -> Ends:
    import tidewire

    block = tidewire.parse(f"@final struct Block {{ long number; octet data[{size}]; }};").Block
    bus = tidewire.Participant(DOMAIN, interfaces="lo")
    reader = bus.reader(reads, block, reliable=True)
    writer = bus.writer(writes, block)
    writer.wait_for_readers(1, TIMEOUT)

    def take() -> list[int]:
        data = reader.recv(TIMEOUT).data
        return [data.number] if data.data[-1] == FILL else []

    return lambda number, data: writer.write(block(number, data)), take


def theirs(writes: str, reads: str, size: int) -> Ends:
    os.environ["CYCLONEDDS_URI"] = LOOPBACK
    core, domain, idl, pub, sub, topic = (
        importlib.import_module(f"cyclonedds.{name}") for name in ("core", "domain", "idl", "pub", "sub", "topic")
    )
    # This is the package's fastest type: an array of octets is copied whole, a sequence number by number.
    block = idl.make_idl_struct("Block", "Block", {"number": idl.types.int32, "data": idl.types.array[idl.types.uint8, size]})
    limit = int(TIMEOUT * 1e9)
    policies = core.Policy.Reliability.Reliable(limit), core.Policy.History.KeepAll, core.Policy.ResourceLimits(max_samples=4096)
    qos = core.Qos(*policies)

    bus = domain.DomainParticipant(DOMAIN)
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
        return [sample.number for sample in samples if isinstance(sample, block) and sample.data[-1] == FILL]

    return lambda number, data: writer.write(block(number, data)), take


SIDES = {"ours": ours, "theirs": theirs}


def samples_per_second(side: str, ends: Ends, data: bytes) -> float:
    write, take = ends
    write(FLOOD, data)
    # The clock starts with the first samples, which do not count.
    numbers = take()
    begun = time.perf_counter()
    before = len(numbers)
    while numbers[-1] > DONE:
        numbers += take()
    rate = (len(numbers) - before) / (time.perf_counter() - begun)

    if numbers[:-1] != list(range(1, len(numbers))):
        raise RuntimeError(f"{side}: samples are missing")
    return rate


def round_trip_us(ends: Ends, data: bytes) -> float:
    write, take = ends
    trips = []
    end = time.perf_counter() + SECONDS
    while (begun := time.perf_counter()) < end:
        write(ECHO, data)
        take()
        trips.append(time.perf_counter() - begun)
    return statistics.median(trips) * 1e6


def near(side: str, kind: str, size: int) -> float:
    ends = SIDES[side]("ask", "answer", size)
    write, take = ends
    data = bytes([FILL]) * size
    # The first reply shows that both directions are matched.
    write(GREET, data)
    take()

    figure = samples_per_second(side, ends, data) if kind == "rate" else round_trip_us(ends, data)
    write(QUIT, data)
    return figure


def far(side: str, size: int) -> None:
    """Responds to each sample. For FLOOD, it first writes numbered samples for a while, unthrottled."""
    write, take = SIDES[side]("answer", "ask", size)
    data = bytes([FILL]) * size
    while True:
        for request in take():
            if request == QUIT:
                return
            number = 1
            end = time.perf_counter() + SECONDS
            while request == FLOOD and time.perf_counter() < end:
                write(number, data)
                number += 1
            write(DONE, data)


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
    file = Path(__file__).with_name("vibration.parquet")
    folder = Path(__file__).with_name("recording")
    step = np.arange(ROWS) // 10
    noise = np.random.default_rng(1)
    columns = {
        "time": pa.array(1_800_000_000_000_000_000 + step * 1_000_000, pa.timestamp("ns", "UTC")),
        "point": pa.array([f"pump{number}" for number in range(10)]).take(np.arange(ROWS) % 10),
        **{axis: np.round(np.sin(step * 0.157 + phase) + noise.normal(0, 0.1, ROWS), 4) for phase, axis in enumerate("xyz")},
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
    needs = dict.fromkeys(["tidewire", *(package for case in chosen for package in case.needs)])
    if missing := [package for package in needs if importlib.util.find_spec(package) is None]:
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
