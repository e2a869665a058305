"""The rows of a run, and the files from which Tidewire imports them.

All tables and topics have the same columns, so that a statement can read any of them. They are small, and their values repeat.
"""

import math
import random
import struct
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, auto
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
from mcap.writer import Writer


class Storage(Enum):
    TABLE = auto()
    EVENTS = auto()
    TOPIC = auto()


@dataclass(frozen=True)
class Table:
    name: str
    storage: Storage
    rows: int
    has_unique_times: bool = False

    @property
    def orders_ties(self) -> bool:
        """Whether `time` alone gives the rows a defined order."""
        return self.has_unique_times or self.storage is Storage.EVENTS


TABLES = [
    Table("ticks", Storage.TABLE, 24, has_unique_times=True),
    Table("trades", Storage.EVENTS, 40),
    Table("gauges", Storage.TOPIC, 36),
    Table("readings", Storage.TABLE, 36),
    Table("quotes", Storage.EVENTS, 60),
    Table("pulses", Storage.TOPIC, 20, has_unique_times=True),
    Table("orders", Storage.TABLE, 5, has_unique_times=True),
]

# Rows come in bursts from these moments on: shortly before the clocks of New York and Berlin change, and at the end of a month.
BURSTS = [
    datetime(2025, 1, 31, 23, 59),
    datetime(2025, 3, 8, 7, 30),
    datetime(2025, 3, 9, 6, 59),
    datetime(2025, 3, 9, 13, 30),
    datetime(2025, 3, 30, 0, 59),
    datetime(2025, 11, 2, 5, 59),
]
SECONDS_IN_BURST = [0, 0.25, 1, 2, 4, 30, 59.5, 60, 61, 90, 600, 3600]

SYMBOLS = ["AA", "BB", "CC"]
NOTES = ["buy", "sell", "Buy", "b_y", "50%", "über", "a b"]
PRICES = ["10.10", "10.14", "10.15", "10.00", "9.99", "0.30", "20.06", "-10.14", "0.00", "1234567.89"]
QUARTERS = [-0.0, -0.0, *(count / 4 for count in range(-6, 15))]
# The huge values are positive, so that they cannot cancel each other in a sum.
WILD = [1.0, 2.0, 3.0, 0.1, 100.02, 100.02, -7.5, 999_999_999.0, 1e18, 1e100, math.nan, -math.nan, math.inf, -math.inf]
# Floats cannot tell some of these apart.
BIG = [0, -1, 2**31, 2**53, 2**53 + 1, 2**63 - 1, 2**63 - 2, -(2**63) + 1]


@dataclass
class Row:
    time: datetime
    sym: str | None
    venue: str
    id: int
    """Unique in its table, and ascending in the order of arrival."""
    n: int | None
    big: int | None
    x: float | None
    """A small multiple of 1/4, so that sums and products are exact in any order."""
    wild: float | None
    level: float | None
    """Large beside its variance, which one-pass formulas lose."""
    price: Decimal | None
    ok: bool | None
    note: str | None


ARROW_TYPES: dict[str, pa.DataType] = {
    "time": pa.timestamp("us"),
    "sym": pa.string(),
    "venue": pa.string(),
    "id": pa.int64(),
    "n": pa.int64(),
    "big": pa.int64(),
    "x": pa.float64(),
    "wild": pa.float64(),
    "level": pa.float64(),
    "price": pa.decimal128(11, 2),
    "ok": pa.bool_(),
    "note": pa.string(),
}
NULLABLE = ["sym", "n", "big", "x", "wild", "level", "price", "ok", "note"]

IDL = """@final struct Sample {
  long long id; long long big; double x; double wild; double level; long n;
  fixed<11, 2> price; boolean ok; @key string sym; @key string venue; string note;
};"""


def make_row(rng: random.Random, table: Table, number: int) -> Row:
    row = Row(
        time=rng.choice(BURSTS) + timedelta(seconds=rng.choice(SECONDS_IN_BURST)),
        sym=rng.choice(SYMBOLS),
        venue=rng.choice(["X", "Y"]),
        id=number,
        n=rng.randint(-3, 6),
        big=rng.choice(BIG),
        x=rng.choice(QUARTERS),
        wild=rng.choice(WILD),
        level=1_000_000 + rng.randint(0, 12) / 64,
        price=Decimal(rng.choice(PRICES)),
        ok=rng.random() < 0.6,
        note=rng.choice(NOTES),
    )
    if table.storage is Storage.TOPIC:
        return row
    # A table stores NaN as a missing value.
    if row.wild is not None and math.isnan(row.wild):
        row.wild = 0.0
    # The first row has every column, so that the table has them too.
    if number > 1:
        for column in NULLABLE:
            if rng.random() < 0.15:
                setattr(row, column, None)
    return row


def make_rows(seed: int, table: Table) -> list[Row]:
    rng = random.Random(f"{seed} {table.name}")
    rows: dict[object, Row] = {}
    while len(rows) < table.rows:
        row = make_row(rng, table, len(rows) + 1)
        if table.has_unique_times:
            rows.setdefault(row.time, row)
        elif table.storage is Storage.EVENTS:
            rows[row.id] = row
        else:
            rows.setdefault((row.time, row.sym, row.venue), row)
    return list(rows.values())


def to_arrow(rows: list[Row]) -> pa.Table:
    return pa.Table.from_pylist([asdict(row) for row in rows], pa.schema(ARROW_TYPES))


def to_cdr(row: Row) -> bytes:
    assert row.price is not None
    body = struct.pack("<qqdddi", row.id, row.big, row.x, row.wild, row.level, row.n)
    body += bytes.fromhex(f"{int(abs(row.price) * 100):011}{'d' if row.price < 0 else 'c'}")
    body += struct.pack("?", row.ok)
    for text in [row.sym, row.venue, row.note]:
        encoded = f"{text}\0".encode()
        body += bytes(-len(body) % 4) + struct.pack("<I", len(encoded)) + encoded
    return b"\0\1\0\0" + body


def write_mcap(path: Path, topic: str, rows: list[Row]) -> None:
    with path.open("wb") as file:
        writer = Writer(file)
        writer.start()
        schema = writer.register_schema("Sample", "omgidl", IDL.encode())
        channel = writer.register_channel(topic, "cdr", schema)
        for row in sorted(rows, key=lambda row: row.time):
            nanoseconds = round(row.time.replace(tzinfo=timezone.utc).timestamp() * 1000) * 1_000_000
            writer.add_message(channel, nanoseconds, to_cdr(row), nanoseconds, row.id)
        writer.finish()  # type: ignore[no-untyped-call]


def write_files(folder: Path, table: Table, rows: list[Row]) -> list[str]:
    """Writes the rows to two files, and returns the arguments with which `tidewire import` reads them."""
    half = len(rows) // 2
    arguments = []
    for number, part in enumerate([rows[:half], rows[half:]]):
        if table.storage is Storage.TOPIC:
            path = folder / f"{table.name}{number}.mcap"
            write_mcap(path, table.name, part)
        else:
            path = folder / f"{table.name}{number}.parquet"
            pq.write_table(to_arrow(part), path)
        arguments.append(str(path))
    if table.storage is not Storage.TOPIC:
        arguments += ["--table", table.name, "--tag", "sym", "--tag", "venue"]
    if table.storage is Storage.EVENTS:
        arguments.append("--events")
    return arguments
