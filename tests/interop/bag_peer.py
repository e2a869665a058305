"""Files of messages as other people's Python packages write them.

bag DIR [HOW]   a bag of ROS 2 in an SQLite file: thirty texts and ten points.
                message, file   compressed like that
                humble          as ROS 2 wrote it before its files defined their types
                torn            its writer dies: the last ten texts are in the log beside the file alone
events FILE     MCAP with two events of a service, described by the text of the service
many FILE       MCAP with 40,000 texts of 1 KB in two topics
latched FILE    MCAP with 20 texts, 50 ms apart, after a /tf_static that was written an hour before it was recorded
mounts FILE     the same with two messages on /tf_static
ties FILE       MCAP with 20 texts of one time, in two topics by turns
short FILE      MCAP with a message on /rosout whose schema has its first byte alone
fieldless FILE  MCAP with three messages on /chatter of a type without fields, whose schema is empty
undefined FILE  MCAP with a float on /level, whose schema is empty too
read DIR        the messages of a bag, a JSON list in each line: topic, type, type hash
protobuf FILE   MCAP with three Protobuf messages, one in JSON that a schema describes, and one of which nothing is said
"""

import json
import os
import sqlite3
import sys
from pathlib import Path
from typing import Any

import numpy
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    message_factory,
    text_format,
    timestamp_pb2,
)
from mcap.writer import Writer as McapWriter
from rosbags.rosbag2 import CompressionFormat, CompressionMode, Reader, Writer
from rosbags.typesys import Stores, get_types_from_msg, get_typestore

START = 1_700_000_000_000_000_000
STORE = get_typestore(Stores.ROS2_JAZZY)
ADD = "int64 a\nint64 b\n---\nint64 sum\n"


def bag(path: str, how: str = "") -> None:
    """Writes a bag."""
    writer = Writer(path, version=9 if how == "" else 8)
    if how in ("message", "file"):
        writer.set_compression(CompressionMode[how.upper()], CompressionFormat.ZSTD)
    kinds: Any = STORE.types
    text, point = kinds["std_msgs/msg/String"], kinds["geometry_msgs/msg/Point"]
    with writer:
        chatter = writer.add_connection("/chatter", text.__msgtype__, typestore=STORE)
        place = writer.add_connection("/place", point.__msgtype__, typestore=STORE)
        for at in range(30):
            data = STORE.serialize_cdr(text(f"hello {at}"), text.__msgtype__)
            writer.write(chatter, START + at * 1_000_000, data)
            if at % 3 == 0:
                data = STORE.serialize_cdr(point(x=at / 2, y=0.0, z=1.5), point.__msgtype__)
                writer.write(place, START + at * 1_000_000 + 1, data)
    if how not in ("humble", "torn"):
        return
    (file,) = Path(path).glob("*.db3")
    Path(path, "metadata.yaml").unlink()
    database = sqlite3.connect(file, isolation_level=None)
    if how == "humble":
        for table in ("message_definitions", "metadata", "schema"):
            database.execute(f"DROP TABLE {table}")
        return
    late = "topic_id = 1 AND timestamp >= ?"
    rows = database.execute(f"SELECT * FROM messages WHERE {late}", (START + 20_000_000,)).fetchall()
    database.execute(f"DELETE FROM messages WHERE {late}", (START + 20_000_000,))
    database.execute("PRAGMA journal_mode = WAL")
    database.executemany("INSERT INTO messages VALUES (?, ?, ?, ?)", rows)
    os._exit(0)


def events(path: str) -> None:
    """Writes what a service with introspection publishes of a call."""
    info = "uint8 event_type\nbuiltin_interfaces/Time stamp\nchar[16] client_gid\nint64 sequence_number"
    event = "service_msgs/ServiceEventInfo info\ndemo/Add_Request[<=1] request\ndemo/Add_Response[<=1] response"
    types: dict[str, Any] = {}
    for name, text in (
        ("service_msgs/msg/ServiceEventInfo", info),
        ("demo/msg/Add_Request", ADD.split("---\n")[0]),
        ("demo/msg/Add_Response", ADD.split("---\n")[1]),
        ("demo/msg/Add_Event", event),
    ):
        types |= get_types_from_msg(text, name)
    STORE.register({name: kind for name, kind in types.items() if name not in STORE.fielddefs})
    kinds: Any = STORE.types
    head = kinds["service_msgs/msg/ServiceEventInfo"]
    with open(path, "wb") as file:
        writer = McapWriter(file)
        writer.start("ros2")
        schema = writer.register_schema("demo/srv/Add_Event", "ros2msg", ADD.encode())
        channel = writer.register_channel("/add/_service_event", "cdr", schema)
        stamp = kinds["builtin_interfaces/msg/Time"](sec=7, nanosec=8)
        for at, (request, response) in enumerate((([(2, 3)], []), ([], [(5,)]))):
            about = head(event_type=at, stamp=stamp, client_gid=numpy.zeros(16, numpy.uint8), sequence_number=1)
            message = kinds["demo/msg/Add_Event"](
                info=about,
                request=[kinds["demo/msg/Add_Request"](*it) for it in request],
                response=[kinds["demo/msg/Add_Response"](*it) for it in response],
            )
            data = STORE.serialize_cdr(message, "demo/msg/Add_Event")
            writer.add_message(channel, START + at, bytes(data), START + at)
        writer.finish()


def many(path: str) -> None:
    """Writes a file that is large enough to take a while to read."""
    noise = numpy.random.default_rng(5).bytes(20_000_000).hex()
    with open(path, "wb") as file:
        writer = McapWriter(file)
        writer.start("ros2")
        schema = writer.register_schema("std_msgs/msg/String", "ros2msg", b"string data")
        channels = [writer.register_channel(topic, "cdr", schema) for topic in ("/even", "/odd")]
        for at in range(40_000):
            text = f"{at} {noise[at * 990 : (at + 1) * 990]}".ljust(1000, ".").encode() + b"\0"
            data = b"\0\1\0\0" + len(text).to_bytes(4, "little") + text
            writer.add_message(channels[at % 2], START + at, data, START + at)
        writer.finish()


LATCHED = """\
- {history: 1, depth: 1, reliability: 1, durability: 1, deadline: {sec: 0, nsec: 0}, lifespan: {sec: 0, nsec: 0}, liveliness: 1,
   liveliness_lease_duration: {sec: 0, nsec: 0}, avoid_ros_namespace_conventions: false}
"""


def ros_mcap(path: str, messages: list[tuple[str, Any, int, int]], schema: str = "") -> None:
    """Writes messages, each with its topic, its time of reception and that of publication."""
    with open(path, "wb") as file:
        writer, channels = McapWriter(file), {}
        writer.start("ros2")
        for topic, message, logged, published in messages:
            name = message.__msgtype__
            if topic not in channels:
                known = writer.register_schema(name, "ros2msg", (schema or STORE.generate_msgdef(name, ros_version=2)[0]).encode())
                qos = {"offered_qos_profiles": LATCHED} if topic == "/tf_static" else {}
                channels[topic] = writer.register_channel(topic, "cdr", known, qos)
            writer.add_message(channels[topic], logged, bytes(STORE.serialize_cdr(message, name)), published)
        writer.finish()


def latched(path: str, statics: int = 1) -> None:
    kinds: Any = STORE.types
    static = ("/tf_static", kinds["tf2_msgs/msg/TFMessage"]([]), START, START - 3600 * 10**9)
    times = [START + at * 50_000_000 for at in range(1, 21)]
    ros_mcap(path, [*[static] * statics, *(("/chatter", kinds["std_msgs/msg/String"](str(at)), time, time) for at, time in enumerate(times, 1))])


def mounts(path: str) -> None:
    latched(path, 2)


def ties(path: str) -> None:
    kinds: Any = STORE.types
    ros_mcap(path, [(("/b", "/a")[at % 2], kinds["std_msgs/msg/String"](str(at)), START, START - at) for at in range(20)])


def short(path: str) -> None:
    kinds: Any = STORE.types
    line = kinds["rcl_interfaces/msg/Log"](kinds["builtin_interfaces/msg/Time"](7, 8), 20, "talker", "hello", "talker.cpp", "main", 3)
    ros_mcap(path, [("/rosout", line, START, START)], "uint8 level")


def fieldless(path: str) -> None:
    STORE.register(get_types_from_msg("", "demo/msg/Tick"))
    kinds: Any = STORE.types
    ros_mcap(path, [("/chatter", kinds["demo/msg/Tick"](), START + at, START + at) for at in range(3)])


def undefined(path: str) -> None:
    with open(path, "wb") as file:
        writer = McapWriter(file)
        writer.start("ros2")
        channel = writer.register_channel("/level", "cdr", writer.register_schema("demo/msg/Level", "ros2msg", b""))
        writer.add_message(channel, START, b"\0\1\0\0" + numpy.float32(1).tobytes(), START)
        writer.finish()


def read(path: str) -> None:
    """Decodes each message by the definition in the bag alone."""
    with Reader(path) as reader:
        store = get_typestore(Stores.EMPTY)
        for connection in reader.connections:
            store.register(get_types_from_msg(connection.msgdef.data, connection.msgtype))
        for connection, _, data in reader.messages():
            store.deserialize_cdr(data, connection.msgtype)
            print(json.dumps([connection.topic, connection.msgtype, connection.digest]))


NOTE = {
    "type": "object",
    "properties": {
        "text": {"type": "string"},
        "level": {"type": "number"},
        "at": {"type": "object", "properties": {"sec": {"type": "integer"}}},
        "tags": {"type": "array", "items": {"type": "object"}},
        "picture": {"type": "string", "contentEncoding": "base64"},
    },
}
PUMP = """
name: "pump.proto" package: "plant" syntax: "proto3" dependency: "google/protobuf/timestamp.proto"
enum_type { name: "State" value { name: "OFF" number: 0 } value { name: "ON" number: 4 } }
message_type {
  name: "Pump"
  field { name: "stamp" number: 1 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
  field { name: "pressure" number: 2 type: TYPE_DOUBLE label: LABEL_OPTIONAL }
  field { name: "state" number: 3 type: TYPE_ENUM type_name: ".plant.State" label: LABEL_OPTIONAL }
  field { name: "valves" number: 4 type: TYPE_MESSAGE type_name: ".plant.Valve" label: LABEL_REPEATED }
  field { name: "limits" number: 5 type: TYPE_MESSAGE type_name: ".plant.Pump.LimitsEntry" label: LABEL_REPEATED }
  field { name: "fault" number: 6 type: TYPE_STRING label: LABEL_OPTIONAL oneof_index: 0 }
  field { name: "speed" number: 7 type: TYPE_SINT32 label: LABEL_OPTIONAL oneof_index: 0 }
  field { name: "spare" number: 8 type: TYPE_MESSAGE type_name: ".plant.Pump" label: LABEL_OPTIONAL }
  oneof_decl { name: "now" }
  nested_type {
    name: "LimitsEntry" options { map_entry: true }
    field { name: "key" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
    field { name: "value" number: 2 type: TYPE_FLOAT label: LABEL_OPTIONAL }
  }
}
message_type { name: "Valve" field { name: "open" number: 1 type: TYPE_BOOL label: LABEL_OPTIONAL } }
"""


def protobuf(path: str) -> None:
    """Writes Protobuf messages, and others that nothing describes."""
    files = descriptor_pb2.FileDescriptorSet()
    timestamp_pb2.DESCRIPTOR.CopyToProto(files.file.add())
    text_format.Parse(PUMP, files.file.add())
    pool = descriptor_pool.DescriptorPool()
    for file in files.file:
        pool.Add(file)
    pump = message_factory.GetMessageClass(pool.FindMessageTypeByName("plant.Pump"))
    messages = (
        'stamp { seconds: 7 nanos: 8 } pressure: 2.5 state: ON valves { open: true } valves {} limits { key: "low" value: 0.5 } speed: -3',
        'pressure: 4 fault: "dry"',
        "state: 9 spare { pressure: 1 }",
    )
    with open(path, "wb") as out:
        writer = McapWriter(out)
        writer.start()
        schema = writer.register_schema("plant.Pump", "protobuf", files.SerializeToString())
        channel = writer.register_channel("/pump", "protobuf", schema)
        for at, text in enumerate(messages):
            data = text_format.Parse(text, pump()).SerializeToString()
            writer.add_message(channel, START + at, data, START + at)
        schema = writer.register_schema("plant.Note", "jsonschema", json.dumps(NOTE).encode())
        note = {"text": "dry", "at": {"sec": 7}, "tags": [{"a": 1}], "picture": "AQID"}
        writer.add_message(writer.register_channel("/notes", "json", schema), START, json.dumps(note).encode(), START)
        writer.add_message(writer.register_channel("/raw", "", 0), START, b"\x01\x02\x03", START)
        writer.finish()


if __name__ == "__main__":
    {it.__name__: it for it in (bag, events, many, latched, mounts, ties, short, fieldless, undefined, read, protobuf)}[sys.argv[1]](*sys.argv[2:])
