"""Writes, queries and deletes with the client of InfluxDB 1. The argument is the port of the server."""

import sys

from influxdb import InfluxDBClient
from influxdb.exceptions import InfluxDBClientError

client = InfluxDBClient(host="127.0.0.1", port=int(sys.argv[1]), database="plant", gzip=True)
assert client.ping().startswith("1.8")
client.create_database("plant")
assert {"name": "plant"} in client.get_list_database()
points = [
    {
        "measurement": "pump",
        "tags": {"site": "oslo", "no": str(i % 2)},
        "time": 1700000000 + i,
        "fields": {"flow": i / 4, "turns": i, "note": 'a "b", c'},
    }
    for i in range(1000)
]
assert client.write_points(points, time_precision="s", batch_size=300)
answer = client.query("SELECT mean(flow) AS flow FROM pump WHERE site = $site GROUP BY no", bind_params={"site": "oslo"})
assert [point["flow"] for point in answer.get_points(tags={"no": "1"})] == [125.0], answer
parts = list(client.query("SELECT turns, note FROM pump", chunked=True, chunk_size=100))
points = [point for part in parts for point in part.get_points()]
assert (len(parts), len(points), points[0]["note"]) == (10, 1000, 'a "b", c'), points[0]
try:
    client.write_points([{"measurement": "pump", "fields": {"flow": "high"}}])
except InfluxDBClientError as error:
    assert error.code == 400 and "field type conflict" in str(error), error
else:
    raise AssertionError("a text in a field of numbers")
client.create_retention_policy("week", "7d", "1", database="plant")
assert [p["name"] for p in client.get_list_retention_policies("plant")] == ["autogen", "week"]
client.delete_series(measurement="pump", tags={"no": "1"})
assert client.query("SELECT count(flow) FROM pump").raw["series"][0]["values"][0][1] == 500
client.drop_measurement("pump")
assert client.get_list_measurements() == []
client.drop_database("plant")
print("done")
