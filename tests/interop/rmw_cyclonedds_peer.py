"""A stand-in for a node on rmw_cyclonedds_cpp, of which PyPI has no wheel: `rmw_cyclonedds_peer.py gripper|operator DOMAIN`.

It runs on Cyclone DDS, and frames requests and replies as `cdds_request_header_t` in that middleware's `serdata.hpp` does: a client's
id and a sequence number precede the members. Like the nodes of `ros/nodes.py` it prints JSON lines and runs the commands on its
standard input.
"""

import hashlib
import itertools
import json
import sys
import threading
import time

from cyclonedds.core import Policy, Qos
from cyclonedds.domain import DomainParticipant
from cyclonedds.idl import make_idl_struct
from cyclonedds.idl.types import (
    array,
    float64,
    int32,
    int64,
    sequence,
    uint8,
    uint32,
    uint64,
)
from cyclonedds.pub import DataWriter
from cyclonedds.sub import DataReader
from cyclonedds.topic import Topic
from cyclonedds.util import duration

TIMEOUT = 30
RELIABLE = [Policy.Reliability.Reliable(duration(seconds=1)), Policy.History.KeepLast(10), Policy.DataRepresentation(use_cdrv0_representation=True)]
NOTHING = {"structure_needs_at_least_one_member": uint8}
# The name of the type, and the members of its request and its response.
ROSBAG2 = {
    "pause": ("Pause", NOTHING, NOTHING),
    "is_paused": ("IsPaused", NOTHING, {"paused": bool}),
    "get_rate": ("GetRate", NOTHING, {"rate": float64}),
    "set_rate": ("SetRate", {"rate": float64}, {"success": bool}),
    "stop": ("Stop", NOTHING, NOTHING),
    # No release of rosbag2 has this request.
    "resume": ("Resume", {"sec": int32, "nanosec": uint32}, NOTHING),
}
LYRICAL = {
    **ROSBAG2,
    "resume": ("Resume", {"sec": int32, "nanosec": uint32, "mode": int32, "topic": str}, {"return_code": int32, "error_string": str}),
}


def emit(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


def wait_for(what, attempt):
    end = time.monotonic() + TIMEOUT
    while not (found := attempt()):
        assert time.monotonic() < end, f"timed out waiting for {what}"
        time.sleep(0.01)
    return found


def struct(name, /, **members):
    return make_idl_struct(name.split("::")[-1], name, members)


def service_topics(participant, name, kind, request, response):
    header = {"client": uint64, "number": int64}
    requests = Topic(participant, f"rq{name}Request", struct(f"{kind}_Request_", **header, **request))
    replies = Topic(participant, f"rr{name}Reply", struct(f"{kind}_Response_", **header, **response))
    return requests, replies


def valid(reader):
    return [sample for sample in reader.take(10) if sample.sample_info.valid_data]


def with_data(text):
    return Qos(*RELIABLE, Policy.Userdata(text.encode()))


def list_node(participant, name, writer):
    gid = struct("rmw_dds_common::msg::dds_::Gid_", data=array[uint8, 16])
    node = struct("rmw_dds_common::msg::dds_::NodeEntitiesInfo_", space=str, name=str, readers=sequence[gid], writers=sequence[gid])
    info = struct("rmw_dds_common::msg::dds_::ParticipantEntitiesInfo_", gid=gid, nodes=sequence[node])
    qos = Qos(*RELIABLE, Policy.Durability.TransientLocal, Policy.Userdata(b"typehash=RIHS01_" + b"0" * 64 + b";"))
    graph = DataWriter(participant, Topic(participant, "ros_discovery_info", info), qos)
    graph.write(info(gid(participant.guid.bytes), [node("/", name, [], [gid(writer.guid.bytes)])]))
    return graph


def gripper(participant):
    """Publishes /grip, whose type only its service get_type_description tells."""
    type_name = "gripper_msgs/msg/Grip"
    double = {"type_id": 11, "capacity": 0, "string_capacity": 0, "nested_type_name": ""}
    hashed = {"type_description": {"type_name": type_name, "fields": [{"name": "force", "type": double}]}, "referenced_type_descriptions": []}
    type_hash = "RIHS01_" + hashlib.sha256(json.dumps(hashed).encode()).hexdigest()

    # Unlike rmw_cyclonedds, this binding always announces a TypeObject. So the member has its name only in the description.
    grip = struct("gripper_msgs::msg::dds_::Grip_", unnamed=float64)
    publisher = DataWriter(participant, Topic(participant, "rt/grip", grip), with_data(f"typehash={type_hash};"))
    graph = list_node(participant, "gripper", publisher)

    field_type = struct("FieldType", type_id=uint8, capacity=uint64, string_capacity=uint64, nested_type_name=str)
    field = struct("Field", name=str, kind=field_type, default_value=str)
    description = struct("Description", type_name=str, fields=sequence[field])
    requests, replies = service_topics(
        participant,
        "/gripper/get_type_description",
        "type_description_interfaces::srv::dds_::GetTypeDescription",
        {"type_name": str, "type_hash": str, "include_type_sources": bool},
        {"successful": bool, "reason": str, "own": description, "referenced": sequence[description], "sources": sequence[str], "extra": sequence[str]},
    )
    reader, writer = DataReader(participant, requests, with_data("serviceid=1;")), DataWriter(participant, replies, with_data("serviceid=1;"))

    def serve():
        """A request without the header cannot be read, and ends the service."""
        while graph:
            for request in valid(reader):
                assert (request.type_name, request.type_hash) == (type_name, type_hash), request
                own = description(type_name, [field("force", field_type(**double), "")])
                writer.write(replies.data_type(request.client, request.number, True, "", own, [], [], []))
                emit("described")
            time.sleep(0.01)

    def publish():
        wait_for("a subscriber", publisher.get_matched_subscriptions)
        publisher.write(grip(2.5))
        assert publisher.wait_for_acks(duration(seconds=TIMEOUT))
        emit("published")

    threading.Thread(target=serve, daemon=True).start()
    return {"publish": publish}


def operator(participant, services=ROSBAG2):
    """Calls the services of rosbag2."""
    numbers = itertools.count(1)
    clients = {}

    def client(name):
        kind, request, response = services[name.split("/")[-1]]
        requests, replies = service_topics(participant, name, f"rosbag2_interfaces::srv::dds_::{kind}", request, response)
        qos = with_data(f"clientid={len(clients)};")
        return DataWriter(participant, requests, qos), DataReader(participant, replies, qos)

    def send(name, *arguments):
        if name not in clients:
            clients[name] = client(name)
        writer, reader = clients[name]
        wait_for(name, lambda: writer.get_matched_subscriptions() and reader.get_matched_publications())
        header = (writer.instance_handle % 2**64, next(numbers))
        writer.write(writer.topic.data_type(*header, *(map(json.loads, arguments) if arguments else [0])))
        assert writer.wait_for_acks(duration(seconds=TIMEOUT))
        return header

    def call(name, *arguments):
        header = send(name, *arguments)
        (reply,) = wait_for("the reply", lambda: [it for it in valid(clients[name][1]) if (it.client, it.number) == header])
        member, *_ = services[name.split("/")[-1]][2]
        emit("replied", value=None if member in NOTHING else getattr(reply, member))

    return {"call": call, "send": send}


def main():
    roles = {"gripper": gripper, "operator": operator, "lyrical": lambda participant: operator(participant, LYRICAL)}
    commands = roles[sys.argv[1]](DomainParticipant(int(sys.argv[2])))
    emit("ready")
    for line in sys.stdin:
        name, *arguments = line.split()
        commands[name](*arguments)


if __name__ == "__main__":
    main()
