"""Reads back what the client of InfluxDB 2 writes. The arguments are the port of the server, and `plain` or `gzip`."""

import sys
import warnings
from datetime import datetime, timedelta, timezone

from influxdb_client import InfluxDBClient, Point, WritePrecision
from influxdb_client.client.write_api import SYNCHRONOUS
from influxdb_client.rest import ApiException

start = datetime(2026, 5, 1, 12, tzinfo=timezone.utc)
client = InfluxDBClient(url=f"http://127.0.0.1:{sys.argv[1]}", token="any", org="any", enable_gzip=sys.argv[2] == "gzip")
assert client.ping()
points = [
    Point("pump")
    .tag("site", "oslo")
    .tag("no", str(i % 2))
    .field("flow", i / 4)
    .field("turns", i)
    .field("note", f'a "{i}", b\nc')
    .field("on", i % 3 == 0)
    .time(start + timedelta(seconds=i), WritePrecision.NS)
    for i in range(1000)
]
client.write_api(write_options=SYNCHRONOUS).write("plant", record=points)

# What was written is read back, with its types.
api = client.query_api()
tables = api.query(
    """from(bucket: "plant") |> range(start: since, stop: until)
    |> filter(fn: (r) => r._measurement == "pump" and r.no == no)""",
    params={"since": start, "until": start + timedelta(hours=1), "no": "1"},
)
found = {table.records[0].get_field(): table.records for table in tables}
assert list(found) == ["flow", "note", "on", "turns"], found.keys()
for i, (flow, note, on, turns) in enumerate(zip(*found.values())):
    i = 2 * i + 1
    assert flow.get_value() == i / 4 and turns.get_value() == i and type(turns.get_value()) is int
    assert on.get_value() is (i % 3 == 0) and note.get_value() == f'a "{i}", b\nc', note
    assert flow.get_time() == start + timedelta(seconds=i) and flow["site"] == "oslo"
    assert flow.get_start() == start and flow.get_measurement() == "pump"
assert len(found["flow"]) == 500
assert tables[0].get_group_key()[-1].label == "site"

means = api.query_stream("""from(bucket: "plant") |> range(start: 2026-05-01T12:00:00Z, stop: 2026-05-01T12:20:00Z)
    |> filter(fn: (r) => r._field == "flow") |> group() |> aggregateWindow(every: 10m, fn: mean)""")
assert [record.get_value() for record in means] == [74.875, 199.875]
names = api.query('import "influxdata/influxdb/schema" schema.measurements(bucket: "plant", start: 0)')
assert [record.get_value() for record in names[0].records] == ["pump"]
assert "plant" in [record["name"] for record in api.query("buckets()")[0].records]
assert api.query('from(bucket: "plant") |> range(start: -1s)') == []

for text, status, words in [
    ('from(bucket: "plant") |> join()', 400, "line 1, column 26: `join` is not known here"),
    ('from(bucket: "none") |> range(start: -1h)', 404, "could not find bucket"),
]:
    try:
        api.query(text)
    except ApiException as error:
        assert error.status == status and words in error.message, error
    else:
        raise AssertionError(text)

try:
    import pandas
except ImportError:
    print("done without pandas")
    sys.exit()
warnings.simplefilter("ignore")
frame = api.query_data_frame("""from(bucket: "plant") |> range(start: 2026-05-01T12:00:00Z, stop: 2026-05-01T13:00:00Z)
    |> group(columns: ["_measurement", "_field"]) |> filter(fn: (r) => r._field == "flow" or r._field == "turns")
    |> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value") |> sort(columns: ["_time"])""")
assert list(frame["flow"] * 4) == list(frame["turns"]) == list(range(1000)), frame
assert frame["_time"].iloc[-1] == pandas.Timestamp(start + timedelta(seconds=999))
print("done")
