"""Files whose content has to survive an import and an export, written and read by the packages `mcap` and `rosbags`.

earlier FILE RELEASE   a .db3 file without definitions, with each built-in message that has changed since that release of ROS 2
decode DIR             the messages of a bag, decoded by its own definitions with both packages
changed RELEASE        the messages whose members differ between that release and Kilted
mixed FILE [plain]     MCAP with JSON, ROS 1 and CDR channels, attachments and metadata; `plain`: without chunks
content FILE           all that an MCAP file has, as one JSON object
"""

import json
import sqlite3
import sys
from pathlib import Path
from typing import Any

import numpy
from mcap.reader import make_reader
from mcap.writer import Writer
from mcap_ros2.decoder import DecoderFactory
from rosbags.highlevel import AnyReader
from rosbags.interfaces import Nodetype
from rosbags.typesys import Stores, get_typestore

START = 1_700_000_000_000_000_000
TOPICS = {
    "/sonar": "sensor_msgs/msg/Range",
    "/box": "shape_msgs/msg/SolidPrimitive",
    "/markers": "visualization_msgs/msg/MarkerArray",
}
GRIPPER = {"type": "object", "properties": {"gap": {"type": "number"}, "tool": {"type": "object", "properties": {"id": {"type": "integer"}}}}}


def example(store: Any, kind: Nodetype, detail: Any) -> Any:
    """A value without a zero, and with two elements in each sequence."""
    if kind == Nodetype.NAME:
        return store.types[detail](*(example(store, *field) for _, field in store.fielddefs[detail][1]))
    if kind == Nodetype.BASE:
        return {"string": "text", "bool": True, "float32": 2.5, "float64": 2.5}.get(detail[0], 1)
    element, length = detail
    items = [example(store, *element)] * (length if kind == Nodetype.ARRAY else 2)
    return numpy.array(items, element[1][0]) if element[0] == Nodetype.BASE else items


def earlier(path: str, release: str) -> None:
    store = get_typestore(Stores[f"ROS2_{release.upper()}"])
    with sqlite3.connect(path) as db:
        db.execute("CREATE TABLE topics(id INTEGER PRIMARY KEY, name TEXT, type TEXT, serialization_format TEXT)")
        db.execute("CREATE TABLE messages(id INTEGER PRIMARY KEY, topic_id INTEGER, timestamp INTEGER, data BLOB)")
        for number, (topic, name) in enumerate(TOPICS.items()):
            data = bytes(store.serialize_cdr(example(store, Nodetype.NAME, name), name))
            db.execute("INSERT INTO topics VALUES (?, ?, ?, 'cdr')", (number, topic, name))
            db.execute("INSERT INTO messages VALUES (?, ?, ?, ?)", (number, number, START + number, data))
    print(json.dumps({topic: store.hash_rihs01(name) for topic, name in TOPICS.items()}))


def decode(path: str) -> None:
    with AnyReader([Path(path)]) as bag:
        hashes = {connection.topic: connection.digest for connection in bag.connections}
        for connection, _, data in bag.messages():
            bag.deserialize(data, connection.msgtype)
    with next(Path(path).glob("*.mcap")).open("rb") as file:
        messages = make_reader(file, decoder_factories=[DecoderFactory()]).iter_decoded_messages()
        values = {channel.topic: value for _, channel, _, value in messages}
    print(json.dumps({"hashes": hashes, "range": values["/sonar"].range, "text": values["/markers"].markers[1].text}))


def changed(release: str) -> None:
    then, now = (get_typestore(Stores[f"ROS2_{name.upper()}"]).fielddefs for name in (release, "kilted"))
    print(json.dumps(sorted(name for name in then.keys() & now.keys() if then[name][1] != now[name][1])))


def mixed(path: str, layout: str = "") -> None:
    with open(path, "wb") as file:
        writer = Writer(file, use_chunking=layout != "plain")
        writer.start()
        writer.add_attachment(1, 2, "calibration.yaml", "text/yaml", b"fx: 525.0")
        writer.add_metadata("vehicle", {"vin": "A1", "driver": "none"})
        gripper = writer.register_schema("lab.Gripper", "jsonschema", json.dumps(GRIPPER).encode())
        old = writer.register_schema("std_msgs/UInt8", "ros1msg", b"uint8 data")
        new = writer.register_schema("std_msgs/msg/UInt8", "ros2msg", b"uint8 data\n")
        channels = {
            writer.register_channel("/arm/gripper", "json", gripper, {"unit": "mm"}): b'{"unnamed": [1e3], "gap":  %d.50, "tool": null}',
            writer.register_channel("/arm/notes", "json", 0): b'["free", %d]',
            writer.register_channel("/old", "ros1", old): b"%d",
            writer.register_channel("/new", "cdr", new, {"sensor": "left"}): b"\0\1\0\0%d",
        }
        for step in range(5):
            for channel, template in channels.items():
                time = START + step * 10 + channel
                writer.add_message(channel, time, template % step, time)
        writer.add_attachment(3, 4, "map.pgm", "image/x-portable-graymap", bytes(range(256)))
        writer.finish()


def content(path: str) -> None:
    derived = ("dds_topic", "dds_type", "point", "topic_type_hash")
    with open(path, "rb") as file:
        reader = make_reader(file)
        messages = [
            {
                "topic": channel.topic,
                "encoding": channel.message_encoding,
                "metadata": {key: value for key, value in channel.metadata.items() if key not in derived},
                "schema": schema and [schema.name, schema.encoding, schema.data.hex()],
                "times": [message.log_time, message.publish_time],
                "data": message.data.hex(),
            }
            for schema, channel, message in reader.iter_messages()
        ]
        attachments = [[it.name, it.media_type, it.create_time, it.log_time, it.data.hex()] for it in reader.iter_attachments()]
        metadata = [[it.name, it.metadata] for it in reader.iter_metadata()]
    print(json.dumps({"messages": messages, "attachments": attachments, "metadata": metadata}))


if __name__ == "__main__":
    commands: list[Any] = [earlier, decode, changed, mixed, content]
    {it.__name__: it for it in commands}[sys.argv[1]](*sys.argv[2:])
