"""MCAP as ROS 2's own Python packages write and read it.

write FILE   twenty texts and ten poses
read FILE    all messages as JSON lines: topic, type, times, value
"""

import json
import sys
from typing import Any

from mcap.reader import make_reader
from mcap_ros2.decoder import DecoderFactory
from mcap_ros2.writer import Writer

STRING = "string data"
POSE = """geometry_msgs/Point position
float64[4] orientation
================================================================================
MSG: geometry_msgs/Point
float64 x
float64 y
float64 z"""


def write(path: str) -> None:
    """Writes a file."""
    with open(path, "wb") as file:
        writer = Writer(file)
        text = writer.register_msgdef("std_msgs/msg/String", STRING)
        pose = writer.register_msgdef("plant_msgs/msg/Place", POSE)
        for at in range(20):
            time = 1_700_000_000_000_000_000 + at * 1_000_000
            writer.write_message("/chatter", text, {"data": f"hello {at}"}, time + 500, time, at)
            if at % 2 == 0:
                place = {"position": {"x": at / 2, "y": 0.0, "z": 1.5}, "orientation": [0.0, 0.0, 0.0, 1.0]}
                writer.write_message("/place", pose, place, time + 700, time, at)
        writer.finish()


def plain(value: Any) -> Any:
    """A message as JSON has it."""
    if hasattr(value, "__slots__"):
        return {name: plain(getattr(value, name)) for name in value.__slots__}
    if isinstance(value, (list, tuple, bytes)):
        return [plain(item) for item in value]
    return value


def read(path: str) -> None:
    """Prints a file."""
    with open(path, "rb") as file:
        reader = make_reader(file, decoder_factories=[DecoderFactory()])
        summary = reader.get_summary()
        assert summary is not None and summary.statistics is not None, "there is no index"
        for schema, channel, message in reader.iter_messages():
            value: Any = None
            if schema is not None and schema.encoding == "ros2msg":
                decoder = DecoderFactory().decoder_for(channel.message_encoding, schema)
                value = plain(decoder(message.data)) if decoder else None
            about = {
                "topic": channel.topic,
                "type": schema.name if schema else None,
                "encoding": schema.encoding if schema else None,
                "published": message.publish_time,
                "logged": message.log_time,
                "value": value,
            }
            print(json.dumps(about))


if __name__ == "__main__":
    {"write": write, "read": read}[sys.argv[1]](sys.argv[2])
