"""The same SQL on Tidewire, DuckDB and ClickHouse (chdb). Prints each run as a line of JSON."""

import importlib.util
import json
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

HOUR = "time >= {at(01:00:00)} AND time < {at(02:00:00)}"
# Each statement ends in few rows, so that the engines are timed and not the transfer. {…} is what dialects spell differently.
QUERIES = {
    "plant: one machine, one hour, by minute": f"SELECT {{bin(60)}} AS t, avg(celsius) FROM plant WHERE machine = 'm7' AND {HOUR} GROUP BY t",
    "plant: means by hour and machine": "SELECT {bin(3600)} AS t, machine, avg(celsius), avg(bar), max(amperes) FROM plant GROUP BY t, machine",
    "plant: by line while running": "SELECT line, avg(amperes), count(*) FROM plant WHERE running GROUP BY line",
    "plant: last value of each machine": "SELECT machine, {last(celsius)} FROM plant GROUP BY machine",
    "plant: rare rows": "SELECT count(*), min(bar) FROM plant WHERE celsius > 85",
    "plant: ten hottest": "SELECT celsius FROM plant ORDER BY celsius DESC LIMIT 10",
    "plant: newest ten rows": "SELECT time FROM plant ORDER BY time DESC LIMIT 10",
    "plant: deviation and correlation": "SELECT machine, {stddev}(bar), corr(celsius, amperes) FROM plant GROUP BY machine",
    "plant: largest step of each machine": "SELECT machine, max(d) FROM (SELECT machine, bar - {lag(bar)} OVER (PARTITION BY machine ORDER BY time) AS d FROM plant) GROUP BY machine",
    "market: bars of a minute": "SELECT {bin(60)} AS t, symbol, {first(price)}, max(price), min(price), {last(price)} FROM trades GROUP BY t, symbol",
    "market: volume-weighted price": "SELECT symbol, sum(price * size) / sum(size) FROM trades GROUP BY symbol",
    "market: trades beside their quotes": "SELECT trades.symbol, avg(price - bid) FROM trades {asof} GROUP BY trades.symbol",
    "robot: greatest acceleration by second": "SELECT {bin(1)} AS t, max(sqrt({ax} * {ax} + {ay} * {ay} + {az} * {az})) FROM {imu} GROUP BY t",
    "robot: mean of one value": "SELECT avg({gz}) FROM {imu}",
    "robot: rare rows": "SELECT count(*) FROM {imu} WHERE {ax} > 1.2",
    "robot: ten seconds": "SELECT count(*), avg({ax}) FROM {imu} WHERE time >= {at(00:05:00)} AND time < {at(00:05:10)}",
}
ASOF = "ASOF JOIN quotes ON trades.symbol = quotes.symbol AND trades.time >= quotes.time"
PLAIN = {"imu": "imu", "ax": "ax", "ay": "ay", "az": "az", "gz": "gz", "asof": ASOF}
DIALECTS = {
    "tidewire": {
        "bin": "date_bin(INTERVAL '% seconds', time)",
        "at": "'2026-03-01T%Z'",
        "lag": "lag(%)",
        "stddev": "stddev",
        "first": "first_value(% ORDER BY time)",
        "last": "last_value(% ORDER BY time)",
        "imu": '"rt/imu"',
        "asof": "ASOF JOIN quotes MATCH_CONDITION (trades.time >= quotes.time) ON trades.symbol = quotes.symbol",
        "gz": "angular_velocity.z",
        **{"a" + c: "linear_acceleration." + c for c in "xyz"},
    },
    "duckdb": {
        "bin": "time_bucket(INTERVAL '% seconds', time)",
        "at": "TIMESTAMP '2026-03-01 %'",
        "lag": "lag(%)",
        "stddev": "stddev",
        "first": "arg_min(%, time)",
        "last": "arg_max(%, time)",
        **PLAIN,
    },
    "clickhouse": {
        "bin": "toStartOfInterval(time, INTERVAL % SECOND)",
        "at": "'2026-03-01 %'",
        "lag": "lag(toNullable(%))",
        "stddev": "stddevSamp",
        "first": "argMin(%, time)",
        "last": "argMax(%, time)",
        **PLAIN,
    },
}
TABLES = {"plant": "machine, time", "quotes": "symbol, time", "trades": "symbol, time", "imu": "time"}
Ask = Callable[[str], pa.Table]


def spell(text: str, words: dict[str, str]) -> str:
    while "{" in text:
        start = text.index("{")
        end = text.index("}", start)
        name, _, argument = text[start + 1 : end].partition("(")
        text = text[:start] + words[name].replace("%", argument[:-1]) + text[end + 1 :]
    return text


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


def load_tidewire(program: str, work: Path) -> None:
    files = [work / name for name in ("plant.parquet", "quotes.parquet", "trades.parquet", "imu.mcap")]
    for args in (["import", *map(str, files), "-d"], ["compact"]):
        done = subprocess.run([program, *args, work / "tidewire"], capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(done.stderr)


def load_duckdb(work: Path) -> Ask:
    db = duckdb.connect(str(work / "duckdb"))
    for name, order in TABLES.items():
        db.execute(
            f"CREATE TABLE {name} AS SELECT * REPLACE (time::TIMESTAMP AS time) FROM '{work}/{name}.parquet' ORDER BY {order}"
        )
    db.execute("CHECKPOINT")
    return lambda sql: db.sql(sql).to_arrow_table()


def load_clickhouse(work: Path) -> Ask:
    db = importlib.import_module("chdb.session").Session(str(work / "clickhouse"))
    db.query("SET schema_inference_make_columns_nullable = 0")
    for name, order in TABLES.items():
        tags = {"plant": ("machine", "line"), "imu": ()}.get(name, ("symbol",))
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


def race(engines: dict[str, Ask], only: str, runs: int) -> None:
    """The first run of each statement fills the caches, and does not count."""
    pairs = []
    for name, text in QUERIES.items():
        if only not in name:
            continue
        say(name)
        ms: dict[str, list[float]] = {engine: [] for engine in engines}
        results = {}
        for _ in range(runs + 1):
            for engine, ask in engines.items():
                start = time.perf_counter()
                results[engine] = ask(spell(text, DIALECTS[engine]))
                ms[engine].append((time.perf_counter() - start) * 1e3)
        found, wanted = fingerprint(results["tidewire"]), fingerprint(results["duckdb"])
        # DuckDB has microseconds here, so an as-of join may take a neighbouring row.
        if len(found) != len(wanted) or not np.allclose(found, wanted, rtol=1e-6, atol=1e-2 if "{asof}" in text else 1e-9):
            sys.exit(f"{name}: the row count and column sums are {found}, and DuckDB's {wanted}")
        ours = ms.pop("tidewire")[1:]
        peer = min(ms, key=lambda engine: statistics.median(ms[engine][1:]))
        report(name, peer, ours, ms[peer][1:])
        pairs.append((ours, ms[peer][1:]))
    if len(pairs) > 1:
        ours, theirs = ([statistics.geometric_mean(run) for run in zip(*side, strict=True)] for side in zip(*pairs, strict=True))
        report("geometric mean", "mean", ours, theirs)


def main(program: str, only: str, rows: int, runs: int, port: int) -> None:
    if not any(only in name for name in QUERIES):
        sys.exit(f"no statement has {only!r} in its name: they begin with plant, market or robot")
    work, rng = Path(__file__).parent, np.random.default_rng(1)
    say("generating the data")
    loads.plant(work, rows, rng)
    loads.market(work, rows // 2, rng)
    loads.robot(work, rows // 5, rng)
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
    serve = [program, "serve", "-d", str(work / "tidewire"), "--http", f"127.0.0.1:{port}"]
    with open(work / "log", "wb") as log, subprocess.Popen(serve, stdout=log, stderr=log) as server:
        try:
            wait_for(server, engines["tidewire"], work / "log")
            race(engines, only, runs)
        finally:
            server.terminate()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), int(sys.argv[5]))
