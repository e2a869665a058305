"""The same SQL on Tidewire, DuckDB and ClickHouse (chdb). Prints each run as a line of JSON."""

import importlib.util
import json
import shutil
import statistics
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path

if missing := [name for name in ("duckdb", "mcap", "numpy", "pyarrow") if not importlib.util.find_spec(name)]:
    sys.exit(f"{sys.executable} lacks {', '.join(missing)}: pip install duckdb chdb mcap numpy pyarrow")

import duckdb
import numpy as np
import pyarrow as pa

import loads
from statements import DIALECTS, QUERIES, spell

# The peers get their best case: each table is sorted by series and time, and its tags are dictionaries.
SERIES = {
    "plant": "machine",
    "machines": "machine",
    "faults": "machine",
    "quotes": "symbol",
    "trades": "symbol",
    "book": "symbol",
    "levels": "symbol",
    "fleet": "id",
    "requests": "service",
    "meters": "meter",
    "imu": None,
}
TAGS = {
    "plant": ("machine", "line"),
    **dict.fromkeys(("machines", "faults"), ("machine",)),
    **dict.fromkeys(("quotes", "trades", "book", "levels"), ("symbol",)),
    "requests": ("service",),
}
TOPICS = ("imu", "book", "fleet")
IN_NEW_PROCESS = ("plant: by line while running", "robot: greatest acceleration by second", "meters: one of many series")
Ask = Callable[[str], pa.Table]


def size(path: Path) -> int:
    return sum(f.stat().st_blocks * 512 for f in ([path] if path.is_file() else path.rglob("*")) if f.is_file())


def fingerprint(table: pa.Table) -> list[float]:
    """The number of rows and the sum of each column of numbers."""
    numbers = [c for c in table.columns if pa.types.is_floating(c.type) or pa.types.is_integer(c.type)]
    return [table.num_rows, *(float(np.nansum(c.cast(pa.float64()).to_numpy())) for c in numbers)]


def say(what: object) -> None:
    print(json.dumps(what), flush=True)


def report(name: str, kind: str, ours: list[float], theirs: list[float]) -> None:
    for one, other in zip(ours, theirs, strict=True):
        say({"name": name, "kind": kind, "ours": one, "theirs": other})


def order_of(table: str) -> str:
    return f"{SERIES[table]}, time" if SERIES[table] else "time"


def load_tidewire(program: str, work: Path) -> None:
    files = [work / f"{name}.{'mcap' if name in TOPICS else 'parquet'}" for name in SERIES]
    for args in (["import", *map(str, files), "-d"], ["compact"]):
        done = subprocess.run([program, *args, work / "tidewire"], capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(done.stderr)


def load_duckdb(work: Path) -> Ask:
    db = duckdb.connect(str(work / "duckdb"))
    for name in SERIES:
        order = order_of(name)
        db.execute(
            f"CREATE TABLE {name} AS SELECT * REPLACE (time::TIMESTAMP AS time) FROM '{work}/{name}.parquet' ORDER BY {order}"
        )
    db.execute("CHECKPOINT")
    return lambda sql: db.sql(sql).to_arrow_table()


def load_clickhouse(work: Path) -> Ask:
    db = importlib.import_module("chdb.session").Session(str(work / "clickhouse"))
    db.query("SET schema_inference_make_columns_nullable = 0")
    for name in SERIES:
        order = order_of(name)
        tags = TAGS.get(name, ())
        replace = "REPLACE (" + ", ".join(f"toLowCardinality({t}) AS {t}" for t in tags) + ")" if tags else ""
        db.query(
            f"CREATE TABLE {name} ENGINE = MergeTree ORDER BY ({order}) AS SELECT * {replace} FROM file('{work}/{name}.parquet')"
        )
    return lambda sql: db.query(sql, "ArrowTable")


def ask_tidewire(port: int) -> Ask:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def ask(sql: str) -> pa.Table:
        request = urllib.request.Request(
            f"http://127.0.0.1:{port}/api/v1/sql?format=arrow", sql.encode(), {"Content-Type": "text/plain"}
        )
        return pa.ipc.open_stream(opener.open(request, timeout=600).read()).read_all()

    return ask


def wait_for(server: "subprocess.Popen[bytes]", ask: Ask, log: Path) -> None:
    while server.poll() is None:
        try:
            ask("SELECT 1")
        except urllib.error.URLError:
            time.sleep(0.05)
        else:
            return
    sys.exit(f"tidewire serve has exited: {log.read_text()}")


def require_same_result(name: str, ours: pa.Table, reference: pa.Table) -> None:
    found = fingerprint(ours)
    wanted = fingerprint(reference)
    # DuckDB has microseconds here, so an as-of join or a frame may take a neighbouring row.
    depends_on_nanoseconds = "{asof}" in QUERIES[name] or "{range" in QUERIES[name]
    tolerance = 1e-2 if depends_on_nanoseconds else 1e-9
    if len(found) != len(wanted) or not np.allclose(found, wanted, rtol=1e-6, atol=tolerance):
        sys.exit(f"{name}: the row count and column sums are {found}, and DuckDB's {wanted}")


def time_statement(name: str, engines: dict[str, Ask], runs: int) -> dict[str, list[float]]:
    """Returns the milliseconds of each engine's runs. A first run fills the caches, and does not count."""
    text = QUERIES[name]
    ms: dict[str, list[float]] = {engine: [] for engine in engines}
    results = {}
    for _ in range(runs + 1):
        for engine, ask in engines.items():
            start = time.perf_counter()
            results[engine] = ask(spell(text, DIALECTS[engine]))
            ms[engine].append((time.perf_counter() - start) * 1e3)
    require_same_result(name, results["tidewire"], results["duckdb"])
    return {engine: times[1:] for engine, times in ms.items()}


def mean_of_each_run(by_statement: list[list[float]]) -> list[float]:
    return [statistics.geometric_mean(run) for run in zip(*by_statement, strict=True)]


def race(engines: dict[str, Ask], only: str, runs: int) -> None:
    """Reports each statement beside the faster peer, and then the mean over the statements."""
    ours = []
    theirs = []
    for name in QUERIES:
        if only not in name:
            continue
        say(name)
        ms = time_statement(name, engines, runs)
        ours.append(ms.pop("tidewire"))
        peer = min(ms, key=lambda engine: statistics.median(ms[engine]))
        theirs.append(ms[peer])
        report(name, peer, ours[-1], theirs[-1])
    if len(ours) > 1:
        report("geometric mean", "mean", mean_of_each_run(ours), mean_of_each_run(theirs))


def race_new_processes(program: str, work: Path, only: str, runs: int) -> None:
    """Each run of Tidewire starts a process. DuckDB only opens its file anew, which is in its favour."""
    names = [name for name in IN_NEW_PROCESS if only in name]
    if not names:
        return
    # The first file is still open, so it would answer from its caches.
    unopened = shutil.copy(work / "duckdb", work / "duckdb-unopened")
    for name in names:
        say(f"{name}, in a new process")
        command = [program, "query", "-d", str(work / "tidewire"), spell(QUERIES[name], DIALECTS["tidewire"])]
        ours = []
        theirs = []
        for _ in range(runs + 1):
            start = time.perf_counter()
            subprocess.run(command, capture_output=True, check=True)
            middle = time.perf_counter()
            with duckdb.connect(unopened, read_only=True) as db:
                db.sql(spell(QUERIES[name], DIALECTS["duckdb"])).to_arrow_table()
            ours.append((middle - start) * 1e3)
            theirs.append((time.perf_counter() - middle) * 1e3)
        report(f"{name}, in a new process", "duckdb", ours[1:], theirs[1:])


def generate_data(work: Path, rows: int) -> None:
    rng = np.random.default_rng(1)
    say("generating the data")
    loads.plant(work, rows, rng)
    loads.market(work, rows // 2, rng)
    loads.robot(work, rows // 5, rng)
    loads.book(work, rows // 20, rng)
    loads.fleet(work, rows // 5, rng)
    loads.requests(work, rows // 4, rng)
    loads.meters(work, rows // 5, rng)
    loads.plant_records(work, rows, rng)
    shutil.copy(work / "book.parquet", work / "levels.parquet")


def load_engines(program: str, work: Path, port: int) -> dict[str, Ask]:
    """Loads the data into each engine, and reports the time and the space that this takes."""
    say("loading")
    start = time.perf_counter()
    load_tidewire(program, work)
    middle = time.perf_counter()
    engines = {"tidewire": ask_tidewire(port), "duckdb": load_duckdb(work)}
    report("load", "load", [middle - start], [time.perf_counter() - middle])
    report("size on disk", "size", [size(work / "tidewire") / 1e6], [size(work / "duckdb") / 1e6])
    if importlib.util.find_spec("chdb"):
        engines["clickhouse"] = load_clickhouse(work)
    else:
        print("note: ClickHouse is not measured: pip install chdb", file=sys.stderr)
    return engines


def main(program: str, only: str, rows: int, runs: int, port: int) -> None:
    if not any(only in name for name in QUERIES):
        sys.exit(f"no statement has {only!r} in its name: they begin with plant, market, robot, fleet, requests or meters")
    work = Path(__file__).parent
    generate_data(work, rows)
    engines = load_engines(program, work, port)

    serve = [program, "serve", "-d", str(work / "tidewire"), "--http", f"127.0.0.1:{port}"]
    with open(work / "log", "wb") as log, subprocess.Popen(serve, stdout=log, stderr=log) as server:
        try:
            wait_for(server, engines["tidewire"], work / "log")
            race(engines, only, runs)
        finally:
            server.terminate()
    race_new_processes(program, work, only, runs)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), int(sys.argv[5]))
