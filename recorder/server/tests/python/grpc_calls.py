"""Writes, queries and subscribes with generated gRPC code. The argument is the address of the server."""

import sys
import threading

import grpc
import points_pb2 as points
import tidewire_pb2 as wire
import tidewire_pb2_grpc as service

channel = grpc.insecure_channel(sys.argv[1])
tidewire = service.TidewireStub(channel)


def batch(i):
    point = points.Point(measurement="pump", tags={"site": "oslo"}, time=1700000000000000000 + i)
    point.fields["flow"].double_value = i / 2
    point.fields["turns"].int_value = i
    return wire.WriteRequest(points=points.Points(points=[point]), key=f"batch {i}")


replies = list(tidewire.Write(batch(i) for i in [0, 1, 2, 3, 3, 2]))
assert [(reply.stored, reply.refused) for reply in replies] == [(1, 0)] * 6, replies
(reply,) = tidewire.Write(iter([wire.WriteRequest(lines="pump,site=bergen flow=7 1700000000000000000\npump flow=")]))
assert (reply.stored, reply.refused) == (1, 1) and "line 2" in reply.error, reply

tables = list(tidewire.Query(wire.QueryRequest(sql="SELECT time, site, flow, turns FROM pump ORDER BY flow")))
columns = {column.name: column for column in tables[0].columns}
assert list(columns["flow"].floats) == [0, 0.5, 1, 1.5, 7], tables
assert list(columns["turns"].nulls) == [4] and list(columns["site"].texts)[4] == "bergen", tables
assert list(columns["time"].times)[1] == 1700000000000000001
for rows in (0, 1):
    tables = tidewire.Query(wire.QueryRequest(sql=f"SELECT flow FROM pump LIMIT {rows} SETTINGS speed = 1"))
    (note,) = [note for table in tables for note in table.notes]
    assert "has no effect" in note, note
try:
    list(tidewire.Query(wire.QueryRequest(sql="SELECT * FROM pomp")))
except grpc.RpcError as error:
    assert error.code() == grpc.StatusCode.INVALID_ARGUMENT and "pump" in error.details(), error
else:
    raise AssertionError("there is no such table")

news = tidewire.Subscribe(wire.SubscribeRequest(tables=["tank"]))
stop = threading.Event()


def write():
    while not stop.wait(0.1):
        list(tidewire.Write(iter([wire.WriteRequest(lines="tank level=3")])))


writer = threading.Thread(target=write)
writer.start()
table = next(news).tables[0]
assert table.name == "tank" and table.columns[1].floats[0] == 3, table
stop.set()
writer.join()
news.cancel()
answers = tidewire.Subscribe(wire.SubscribeRequest(sql="SELECT count(*) AS n FROM pump", every_ms=50))
assert next(answers).tables[0].columns[0].integers[0] == 5
list(tidewire.Write(iter([batch(9)])))
assert next(answers).tables[0].columns[0].integers[0] == 6
answers.cancel()
print("done")
