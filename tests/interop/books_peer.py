"""Imports order books with a second time and lists, compares SQL's results with DuckDB's, and imports every export again."""

import json
import math
import random
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

BINARY, FOLDER = sys.argv[1], Path(sys.argv[2])
START_NS = 1_767_258_000_000_000_000
DRAW = random.Random(59)
INSTANT = pa.timestamp("ns", "UTC")
LEVEL = pa.struct([("price", pa.float64()), ("size", pa.int64())])


def tidewire(*args, recording="books"):
    done = subprocess.run([BINARY, *args, "-d", str(FOLDER / recording)], capture_output=True, check=False)
    assert done.returncode == 0, (args, done.stderr.decode())
    return done.stdout


def load(file, table, *options, recording="books"):
    named = [] if file.suffix == ".lp" else ["--table", table]
    return json.loads(tidewire("import", str(file), *named, "--json", *options, recording=recording))[0]


def result(sql, recording="books"):
    file = FOLDER / "result.parquet"
    tidewire("export", "--sql", f"{sql} SETTINGS lists = true", "-o", str(file), recording=recording)
    table = pq.read_table(file)
    file.unlink()
    return table


def rows(table):
    """Times and durations are nanoseconds, since Python's own have only microseconds."""
    columns = (it.cast(pa.int64()) if pa.types.is_temporal(it.type) else it for it in table.columns)
    return list(zip(*(column.to_pylist() for column in columns), strict=True))


def some(make):
    """A list that may be NULL or empty."""
    return None if DRAW.random() < 0.1 else [make() for _ in range(DRAW.randrange(5))]


def price():
    return DRAW.randrange(400, 800) / 4


times = [START_NS + 100_000_000 * n for n in range(600)]
books = pa.table(
    {
        "time": pa.array(times, INSTANT),
        "symbol": [DRAW.choice("AB") for _ in times],
        "n": range(len(times)),
        "sent": pa.array([None if n % 17 == 3 else time - DRAW.randrange(10**9) for n, time in enumerate(times)], INSTANT),
        "bids": pa.array([some(price) for _ in times], pa.list_(pa.float64())),
        "asks": pa.array([some(lambda: {"price": price(), "size": DRAW.randrange(9)}) for _ in times], pa.list_(LEVEL)),
    }
)
pq.write_table(books, FOLDER / "books.parquet")
load(FOLDER / "books.parquet", "books", "--tag", "symbol")
assert result("SELECT time, symbol, n, sent, bids, asks FROM books ORDER BY time").equals(books)

# DuckDB's instants have microseconds, so it gets these as timestamps without a zone.
duck = duckdb.connect()
naive = [field.with_type(pa.timestamp("ns")) if field.type == INSTANT else field for field in books.schema]
duck.register("books", books.cast(pa.schema(naive)))

# Each is one statement for both, or ours and DuckDB's.
STATEMENTS = [
    ("SELECT time - sent FROM books ORDER BY n", "SELECT epoch_ns(time) - epoch_ns(sent) FROM books ORDER BY n"),
    "SELECT n, sent FROM books WHERE sent >= '2026-01-01 09:00:30' ORDER BY sent DESC LIMIT 50",
    "SELECT symbol, min(sent), max(sent), count(sent) FROM books GROUP BY 1 ORDER BY 1",
    (
        "SELECT time_bucket(INTERVAL '10 seconds', sent), count(*) FROM books GROUP BY 1 ORDER BY 1",
        "SELECT epoch_ns(sent) // 10000000000 * 10000000000, count(*) FROM books GROUP BY 1 ORDER BY 1",
    ),
    (
        "SELECT a.n, b.n AS m FROM books a ASOF JOIN books b MATCH_CONDITION (a.sent > b.sent) ON a.symbol = b.symbol ORDER BY a.n",
        "SELECT a.n, b.n AS m FROM books a ASOF LEFT JOIN books b ON a.symbol = b.symbol AND a.sent > b.sent ORDER BY a.n",
    ),
    "SELECT bids[1], bids[-1], bids[2:3], asks[1].price, asks[2]['size'] FROM books ORDER BY n",
    "SELECT n, unnest(bids) AS bid FROM books ORDER BY n, bid",
    (
        "SELECT symbol, sum(ask.price * ask.size) FROM books, unnest(asks) AS ask GROUP BY 1 ORDER BY 1",
        "SELECT symbol, sum(ask.price * ask.size) FROM books, unnest(asks) AS t(ask) GROUP BY 1 ORDER BY 1",
    ),
    "SELECT array_length(bids), list_max(bids), list_sort(bids), list_contains(bids, 150.25) FROM books WHERE bids IS NOT NULL ORDER BY n",
    (
        "SELECT symbol, last(asks) FROM books GROUP BY 1 ORDER BY 1",
        "SELECT symbol, arg_max(asks, time) FROM books GROUP BY 1 ORDER BY 1",
    ),
]
for statement in STATEMENTS:
    ours, theirs = (statement, statement) if isinstance(statement, str) else statement
    found, expected = rows(result(ours)), rows(pa.table(duck.sql(theirs)))
    assert found == expected, (ours, next((a, b) for a, b in zip(found, expected, strict=True) if a != b))

# Without the setting, a list that is selected whole is JSON text, as a topic's sequence is.
whole = json.loads(tidewire("query", "--json", "SELECT bids, bids[1] AS best, bids LIKE '[%' AS is_text FROM books ORDER BY n"))
assert [(it["bids"], it["best"]) for it in whole] == [(bids, bids[0] if bids else None) for bids in books["bids"].to_pylist()]
assert {it["is_text"] for it in whole} == {True, None}

# Every format brings the rows back into their table, and those with types also into a new one.
EVERYTHING = "SELECT * FROM books ORDER BY time"
stored = result(EVERYTHING)
for ending in ["parquet", "arrow", "csv", "jsonl", "lp"]:
    file = FOLDER / f"export.{ending}"
    tidewire("export", "--topic", "books", "-o", str(file))
    options = ["--tag", "symbol"] if ending in ["csv", "jsonl"] else []
    assert load(file, "books", *options)["rows"] == 0, ending
    if ending in ["parquet", "arrow"]:
        load(file, "books", recording=ending)
        assert result(EVERYTHING, recording=ending).equals(stored), ending
assert result(EVERYTHING).select(["sent", "bids", "asks"]).equals(stored.select(["sent", "bids", "asks"]))

# Elements of other types, in the other kinds of lists.
odd = {
    "time": pa.array([START_NS], INSTANT),
    "local": pa.array([START_NS // 1000], pa.timestamp("us", "America/New_York")),
    "never": pa.array([253_402_214_400], pa.timestamp("s")),
    "grid": pa.array([[[1, None], None, []]], pa.large_list(pa.list_(pa.int8()))),
    "pair": pa.array([[0.1, -math.inf]], pa.list_(pa.float32(), 2)),
    "exact": pa.array([[Decimal("12345678901234567890.01")]], pa.list_(pa.decimal128(22, 2))),
    "fills": pa.array([[{"at": START_NS + 1, "Größe (m)": "x,\n"}, None]], pa.list_(pa.struct([("at", INSTANT), ("Größe (m)", pa.string())]))),
    "later": pa.array([[]], pa.list_(pa.null())),
    "grows": pa.array([[{"a": 1}]]),
}
with pa.ipc.new_file(FOLDER / "odd.arrow", pa.table(odd).schema) as writer:
    writer.write(pa.table(odd))
load(FOLDER / "odd.arrow", "odd")
found = result("SELECT * FROM odd")
assert rows(found.select(["local", "never"])) == [(START_NS, "9999-12-31T00:00:00")]
for name in ["grid", "pair", "exact", "fills"]:
    assert found[name].chunk(0).equals(odd[name].cast(found[name].type)), name
    assert found[name].type.value_type == odd[name].type.value_type or name == "grid", name

# A later file widens the type of a list.
more = {"time": pa.array([START_NS + 1], INSTANT), "later": [[True]], "grows": [[{"b": "x", "a": 0.5}]]}
pq.write_table(pa.table(more), FOLDER / "more.parquet")
load(FOLDER / "more.parquet", "odd")
assert rows(result("SELECT later, grows FROM odd ORDER BY time")) == [([], [{"a": 1.0, "b": None}]), ([True], [{"a": 0.5, "b": "x"}])]

print(json.dumps({"statements": len(STATEMENTS), "rows": stored.num_rows}))
