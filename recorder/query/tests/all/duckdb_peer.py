"""Runs the statements of shortcuts.rs in DuckDB, and compares its results with the saved ones. Times are integer nanoseconds here."""

import math
import re
import sys
from pathlib import Path

import duckdb
import pyarrow as pa

MACROS = """
SET default_null_order = 'nulls_last_on_asc_first_on_desc';
CREATE MACRO to_timestamp_nanos(ns) AS ns;
CREATE MACRO instant(ns) AS make_timestamp(ns // 1000);
CREATE MACRO date_bin(length, ns, origin := '1970-01-01') AS epoch_ns(time_bucket(length, instant(ns), CAST(origin AS TIMESTAMP)));
CREATE MACRO truncated(unit, ns) AS epoch_ns(CAST(date_trunc(unit, instant(ns)) AS TIMESTAMP));
CREATE MACRO vwap(price, size) AS sum(CAST(price AS DOUBLE) * size) / nullif(sum(size) FILTER (WHERE price IS NOT NULL), 0);
"""
DIALECT = [
    (r"time, ('2026[^']*)Z'\)", r"time, origin := \1')"),
    (r"date_trunc\(", "truncated("),
    # Tokyo has no daylight saving time.
    (r"time_bucket\((.*?), time, 'Asia/Tokyo'\)", r"date_bin(\1, time, origin := '1969-12-31 15:00:00')"),
    (r"\bfirst\((.*?)\)", r"arg_min(\1, time)"),
    (r"\blast\((.*?)\)", r"arg_max(\1, time)"),
    (r"\b(first|last)_value\(", r"\1("),
    (r"ASOF JOIN (\w+) b MATCH_CONDITION (\(.*?\)) ON", r"ASOF LEFT JOIN \1 b ON \2 AND"),
    (r"ASOF JOIN (\w+) b MATCH_CONDITION", r"ASOF LEFT JOIN \1 b ON"),
]


def with_integer_times(table):
    columns = [it.cast(pa.int64()) if pa.types.is_timestamp(it.type) else it for it in table.columns]
    return pa.table(columns, table.column_names)


def read(path):
    return with_integer_times(pa.ipc.open_stream(path.read_bytes()).read_all())


def rows(table, sql):
    found = list(zip(*(column.to_pylist() for column in table.columns), strict=True))
    # The keys of a group come first, and are exact.
    return found if " LIMIT " in sql else sorted(found, key=lambda row: [(it is None, it) for it in row])


def is_close(one, other):
    is_float = None not in (one, other) and float in (type(one), type(other))
    return math.isclose(one, other, rel_tol=1e-6, abs_tol=1e-9) if is_float else one == other


def main(folder):
    db = duckdb.connect()
    db.execute(MACROS)
    for path in folder.glob("*.table"):
        db.from_arrow(read(path)).create(path.stem)
    compared, wrong = 0, []
    for path in folder.glob("*.sql"):
        sql = theirs = path.read_text()
        # DuckDB has no gap filling.
        if "gapfill" in sql:
            continue
        for pattern, replacement in DIALECT:
            theirs = re.sub(pattern, replacement, theirs)
        found, wanted = rows(read(path.with_suffix(".result")), sql), rows(db.sql(theirs).to_arrow_table(), sql)
        pairs = zip(found, wanted, strict=False)
        differs = next((pair for pair in pairs if pair[0] != pair[1] and not all(map(is_close, *pair))), None)
        if differs or len(found) != len(wanted):
            wrong.append(f"{sql}\n{len(found)} rows, DuckDB has {len(wanted)}: {differs}")
        compared += 1
    print(f"{compared} statements compared, {len(wrong)} differ", *wrong[:10], sep="\n")
    sys.exit(1 if wrong or not compared else 0)


main(Path(sys.argv[1]))
