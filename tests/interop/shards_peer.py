"""Clients of every protocol against a sharded cluster. It fails if a result is wrong.

`shards_peer.py protocols ADDRESS...` writes, queries and subscribes on each of these recorders.
`shards_peer.py outage ADDRESS GROUP ROWS` queries `load` while a group is down; the others have ROWS rows with the value 1.
"""

import json
import queue
import struct
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import adbc_driver_flightsql.dbapi as flight
import grpc
import pyarrow
from websockets.sync.client import connect

POINTS = [f"p{at}" for at in range(24)]
SECONDS = 1_767_225_600
TIMEOUT = 30


class Refused(Exception):
    """The server's error, with its status."""


def post(address, path, body, kind="text/plain", **headers):
    body = body.encode() if isinstance(body, str) else body
    request = urllib.request.Request(f"http://{address}{path}", body, {"Content-Type": kind, **headers})
    try:
        with urllib.request.urlopen(request, timeout=2 * TIMEOUT) as response:
            return response.read(), response.headers.get("Tidewire-Notes", "")
    except urllib.error.HTTPError as error:
        raise Refused(f"{error.code} {error.read().decode()}") from None


def load_protos(address):
    with tempfile.TemporaryDirectory() as folder:
        for file in ["tidewire.proto", "points.proto"]:
            urllib.request.urlretrieve(f"http://{address}/{file}", Path(folder, file))
        sys.path.insert(0, folder)
        return grpc.protos_and_services("tidewire.proto")


def stub(address):
    return service.TidewireStub(grpc.insecure_channel(address))


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    """A Protobuf field: an integer, or bytes."""
    return varint(number << 3) + varint(value) if isinstance(value, int) else varint(number << 3 | 2) + varint(len(value)) + value


def prometheus(address, path, message):
    body = pyarrow.compress(message, "snappy", asbytes=True)
    return post(address, f"/api/v1/prom/{path}", body, "application/x-protobuf", **{"Content-Encoding": "snappy"})[0]


def lines(table, second):
    return "".join(f"{table},point={point} value=1 {second * 10**9}\n" for point in POINTS)


def write_json(address, second):
    points = [{"measurement": "load", "tags": {"point": point}, "fields": {"value": 1.0}, "timestamp": second} for point in POINTS]
    post(address, "/ingest?precision=s", json.dumps(points), "application/json")


def write_csv(address, second):
    stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))
    rows = "".join(f"{stamp},{point},1.0\n" for point in POINTS)
    post(address, "/ingest?format=csv&measurement=load&tags=point", "time,point,value\n" + rows, "text/csv")


def write_grpc(address, second):
    (reply,) = stub(address).Write(iter([wire.WriteRequest(lines=lines("load", second), key=f"grpc {second}")]))
    assert (reply.stored, reply.refused) == (len(POINTS), 0), reply


def write_prometheus(address, second):
    def series(point):
        labels = [field(1, field(1, name) + field(2, value)) for name, value in [(b"__name__", b"load"), (b"point", point.encode())]]
        return field(1, b"".join(labels) + field(2, b"\x09" + struct.pack("<d", 1) + field(2, second * 1000)))

    prometheus(address, "write", b"".join(map(series, POINTS)))


def write_lines(path):
    return lambda address, second: post(address, path, lines("load", second))


WRITERS = [write_json, write_csv, write_grpc, write_prometheus] + [
    write_lines(path) for path in ["/write", "/write?stream=true", "/api/v2/write?bucket=tidewire", "/api/v3/write_lp?db=tidewire"]
]


# Each reader returns the number of rows in `load`, and its warnings.
def read_sql(address, options=""):
    body, notes = post(address, f"/api/v1/sql{options}", "SELECT point, value FROM load")
    return len(json.loads(body)), notes


def read_aggregate(address, options=""):
    body, notes = post(address, f"/api/v1/sql{options}", "SELECT sum(value) AS n FROM load")
    return json.loads(body)[0]["n"], notes


def read_influxql(address, options=""):
    (result,) = json.loads(post(address, f"/query{options}", "SELECT sum(value) FROM load", "application/vnd.influxql")[0])["results"]
    assert "error" not in result, result
    return result["series"][0]["values"][0][1], json.dumps(result["messages"]) if "messages" in result else ""


def read_flux(address, options=""):
    query = 'from(bucket: "tidewire") |> range(start: 0) |> filter(fn: (r) => r._measurement == "load")'
    body, notes = post(address, f"/api/v2/query{options}", query, "application/vnd.flux")
    return body.count(b",load,"), notes


def read_grpc(address):
    try:
        return sum(table.rows for table in stub(address).Query(wire.QueryRequest(sql="SELECT value FROM load"))), ""
    except grpc.RpcError as error:
        raise Refused(f"{error.code().name} {error.details()}") from None


def read_flight(address):
    try:
        with flight.connect(f"grpc://{address}") as connection, connection.cursor() as cursor:
            cursor.execute("SELECT value FROM load")
            return len(cursor.fetchall()), ""
    except flight.Error as error:
        raise Refused(str(error)) from None


def read_prometheus(address):
    query = field(2, 2**42) + field(3, field(2, b"__name__") + field(3, b"load"))
    body = prometheus(address, "read", field(1, query))
    length = next(at for at, byte in enumerate(body) if byte < 128) + 1
    size = sum((byte & 127) << 7 * at for at, byte in enumerate(body[:length]))
    return pyarrow.decompress(body, size, "snappy", asbytes=True).count(b"\x09" + struct.pack("<d", 1)), ""


PARTIAL_READERS = [read_sql, read_aggregate, read_influxql, read_flux]
READERS = [*PARTIAL_READERS, read_grpc, read_flight, read_prometheus]


def websocket_points(address, table):
    with connect(f"ws://{address}/api/v1/subscribe?tables={table}") as socket:
        for message in socket:
            yield from ((row["point"], row["value"]) for news in json.loads(message) for row in news["rows"])


def grpc_points(address, table):
    for news in stub(address).Subscribe(wire.SubscribeRequest(tables=[table])):
        for rows in news.tables:
            columns = {column.name: column for column in rows.columns}
            yield from zip(columns["point"].texts, columns["value"].floats, strict=True)


def check_subscription(follow, address, writer, table):
    """It follows from some moment on. From then on it has each row of each group once."""
    received = queue.Queue()
    threading.Thread(target=lambda: [received.put(row) for row in follow(address, table)], daemon=True).start()

    def write(value):
        post(writer, "/write", "".join(f"{table},point={point} value={value}\n" for point in POINTS))

    seen, deadline = set(), time.monotonic() + TIMEOUT
    while seen != set(POINTS):
        assert time.monotonic() < deadline, f"{follow.__name__} on {address} lacks {set(POINTS) - seen}"
        write(0)
        time.sleep(0.2)
        seen.update(received.get()[0] for _ in range(received.qsize()))
    rows = []
    for value in [1, 2]:
        write(value)
        while {point for point, found in rows if found == value} != set(POINTS):
            rows.append(received.get(timeout=TIMEOUT))
    assert sorted(point for point, value in rows if value == 1) == sorted(POINTS), rows


def check_live_query(address, writer, table):
    """Each write reaches one group."""
    post(address, "/write", f"{table},point=first value=1")
    query = urllib.parse.quote(f"SELECT count(*) AS n FROM {table}")
    with connect(f"ws://{address}/api/v1/subscribe?sql={query}&every=0.05") as socket:
        for count, point in enumerate(POINTS[:8], 1):
            assert json.loads(socket.recv(TIMEOUT)) == {"rows": [{"n": count}]}
            post(writer, "/write", f"{table},point={point} value=1")


def protocols(*addresses):
    second = SECONDS
    for address in addresses:
        for write in WRITERS:
            write(address, second)
            second += 1
        # A recorder shows what it has acknowledged, and a group's log is in order.
        for read in READERS:
            found, expected = read(address), ((second - SECONDS) * len(POINTS), "")
            assert found == expected, f"{read.__name__} on {address}: {found}, not {expected}"
    for at, address in enumerate(addresses):
        check_subscription(websocket_points, address, addresses[at - 1], f"socket{at}")
        check_subscription(grpc_points, address, addresses[at - 1], f"grpc{at}")
        check_live_query(address, addresses[at - 1], f"live{at}")


def outage(address, group, rows):
    def fails(read):
        try:
            found = read(address)
        except Refused as error:
            assert group in str(error) and ("503" in str(error) or "UNAVAILABLE" in str(error).upper()), f"{read.__name__}: {error}"
        else:
            raise AssertionError(f"{read.__name__} returns {found}")

    def warns(read):
        found, notes = read(address, "?partial=true")
        assert found == int(rows) and group in notes, f"{read.__name__}: {found} {notes}"

    with ThreadPoolExecutor(len(READERS)) as pool:
        list(pool.map(fails, READERS))
        list(pool.map(warns, PARTIAL_READERS))


warnings.simplefilter("ignore")
wire, service = load_protos(sys.argv[2])
{"protocols": protocols, "outage": outage}[sys.argv[1]](*sys.argv[2:])
