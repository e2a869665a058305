"""Queries the table `cpu` with ADBC. The argument is the URL of the server."""

import datetime
import sys
import warnings

import adbc_driver_flightsql.dbapi as flight
from adbc_driver_manager import ProgrammingError

warnings.simplefilter("ignore")

with flight.connect(sys.argv[1]) as connection, connection.cursor() as cursor:
    cursor.execute("SELECT host, sum(v) AS total, count(*) AS n FROM cpu GROUP BY host ORDER BY host")
    assert cursor.fetchall() == [("a", 2450.0, 50), ("b", 2500.0, 50)]
    cursor.execute("SELECT * FROM cpu WHERE v > 1e9")
    table = cursor.fetch_arrow_table()
    assert table.num_rows == 0 and table.schema.names == ["time", "host", "v"], table
    cursor.adbc_prepare("SELECT 6 * 7 AS answer")
    cursor.execute("SELECT 6 * 7 AS answer")
    assert cursor.fetchone() == (42,)
    for host, least, count in [("a", 90, 5), ("b", 96.5, 2), ("a' OR 'x' = 'x", 0, 0)]:
        cursor.execute(
            "SELECT count(*) FROM cpu WHERE host = ? AND v >= ? AND time < ?", (host, least, datetime.datetime(2000, 1, 1))
        )
        assert cursor.fetchall() == [(count,)]
    types = cursor.adbc_prepare("SELECT v FROM cpu WHERE v > $2 AND host = $1").types
    assert list(map(str, types)) == ["string", "double"], types
    try:
        cursor.execute("SELECT ?, ?", (1,))
    except ProgrammingError as error:
        assert "2 parameters" in str(error), error
    else:
        raise AssertionError("a value is missing")
    try:
        cursor.execute("SELECT * FROM cup")
    except ProgrammingError as error:
        assert "cpu" in str(error), error
    else:
        raise AssertionError("there is no such table")
    cursor.execute("SELECT v FROM cpu SETTINGS speed = 1")
    assert b"has no effect" in cursor.fetch_arrow_table().schema.metadata[b"tidewire:notes"]
    objects = connection.adbc_get_objects(depth="all").read_all().to_pylist()
    (table,) = objects[0]["catalog_db_schemas"][0]["db_schema_tables"]
    assert table["table_name"] == "cpu", objects
    assert [column["column_name"] for column in table["table_columns"]] == ["time", "host", "v"], table
    assert connection.adbc_get_info()["vendor_name"] == "Tidewire"
print("done")
