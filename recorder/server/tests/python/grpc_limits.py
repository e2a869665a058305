"""Exceeds each limit of gRPC, and prints the outcomes. The argument is the address of the server."""

import sys

import grpc
import tidewire_pb2 as wire
import tidewire_pb2_grpc as service

tidewire = service.TidewireStub(grpc.insecure_channel(sys.argv[1]))


def follow(sql):
    return tidewire.Subscribe(wire.SubscribeRequest(sql=sql))


for call in [
    lambda: tidewire.Write(iter([wire.WriteRequest(lines="m v=1\n" * (6 << 20))])),
    lambda: tidewire.Query(wire.QueryRequest(sql=" " * (5 << 20))),
    lambda: follow(" " * (5 << 20)),
    lambda: tidewire.Subscribe(wire.SubscribeRequest(tables=[f"t{n}*" for n in range(20_000)])),
    lambda: follow("SELECT * FROM generate_series(1, 100000000)"),
    lambda: follow("SELECT repeat('x', 1000) || value FROM generate_series(1, 90000)"),
]:
    try:
        next(call())
        print("answered")
    except grpc.RpcError as error:
        print("unavailable" if error.code() == grpc.StatusCode.UNAVAILABLE else "refused")
