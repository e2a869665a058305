"""Writes and queries with the client of InfluxDB 3. The argument is the URL of the server."""

import sys

from influxdb_client_3 import InfluxDBClient3, Point

client = InfluxDBClient3(host=sys.argv[1], token="any", database="plant")
times = [1700000000000000000 + i for i in range(3)]
client.write([Point("pump").tag("site", "oslo").field("flow", i / 2).field("turns", i).time(times[i]) for i in range(3)])
table = client.query("SELECT flow, turns, site FROM pump ORDER BY time")
assert table.to_pylist() == [{"flow": i / 2, "turns": i, "site": "oslo"} for i in range(3)], table
table = client.query("SELECT turns FROM pump WHERE site = $site AND flow > $flow", query_parameters={"flow": 0.7, "site": "oslo"})
assert table.to_pylist() == [{"turns": 2}], table
table = client.query("SELECT mean(flow) FROM pump", language="influxql")
assert table.column("mean").to_pylist() == [0.5], table
print("done")
