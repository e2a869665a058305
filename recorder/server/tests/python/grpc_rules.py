"""Writes one valid level and one that is too high over gRPC. The argument is the address of the server."""

import sys

import grpc
import points_pb2 as points
import tidewire_pb2 as wire
import tidewire_pb2_grpc as service


def point(level):
    point = points.Point(measurement="tank", tags={"way": "grpc"}, time=level)
    point.fields["level"].double_value = level
    return point


tidewire = service.TidewireStub(grpc.insecure_channel(sys.argv[1]))
request = wire.WriteRequest(points=points.Points(points=[point(5), point(50)]))
(reply,) = tidewire.Write(iter([request]))
assert (reply.stored, reply.refused) == (2, 0), reply
