"""Sends the queries of Grafana. The argument is the URL of the server.

ADBC's driver is written in Go, so with the header `database` its requests are like Grafana's.
"""

import sys
import warnings

import adbc_driver_flightsql.dbapi as flight

warnings.simplefilter("ignore")


def query(sql, header="database"):
    options = {f"adbc.flight.sql.rpc.call_header.{header}": "tidewire"}
    with flight.connect(sys.argv[1], db_kwargs=options) as connection, connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetch_arrow_table()


schemas = "SELECT DISTINCT table_schema FROM information_schema.tables WHERE table_schema != 'information_schema'"
assert query(schemas).to_pydict() == {"table_schema": ["iox"]}
assert query(schemas, "bucket-name").to_pydict() == {"table_schema": ["topics"]}
columns = query(
    "SELECT column_name FROM information_schema.columns WHERE table_schema = 'iox' AND table_name = 'plant/pump' ORDER BY 1"
)
assert columns.to_pydict() == {"column_name": ["accel.x", "on", "site", "time"]}, columns
panel = query("""SELECT date_bin(interval '60 second', "time", timestamp '1970-01-01T00:00:00Z') AS "time", AVG("accel.x") AS mean
    FROM "plant/pump" WHERE "time" >= cast('2026-05-01T10:00:30+02:00' as timestamp) AND "time" <= cast('2026-05-02T00:00:00Z' as timestamp)
    GROUP BY 1 ORDER BY "time" LIMIT 50""")
assert panel["mean"].to_pylist() == [2.0], panel

assert str(query("SELECT price FROM trades", "bucket-name")["price"].type).startswith("decimal")
row = query("""SELECT price, DATE '1970-01-02' AS day, to_timestamp_seconds(2) AS second, [1, 2] AS list, X'ff' AS bytes, NULL AS nothing,
    named_struct('a', 1) AS struct FROM trades""")
assert [row[name].cast("int64")[0].as_py() for name in ["day", "second"]] == [86_400 * 10**9, 2 * 10**9], row
others = row.drop_columns(["day", "second"])
assert others.to_pylist() == [{"price": 1.1, "list": "[1, 2]", "bytes": "ff", "nothing": None, "struct": "{a: 1}"}], row
assert str(row["nothing"].type) == "string"
print("done")
