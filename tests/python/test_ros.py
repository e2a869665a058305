"""The module beside real ROS 2."""

import json
import os
import zlib
from pathlib import Path

import numpy
import pytest

from helpers import ROOT, until
from tidewire.types.sensor_msgs.msg import Image, JointState

VENV = Path(os.environ.get("TIDEWIRE_VENV", Path.home() / ".cache/tidewire/venv"))


@pytest.fixture(params=["kilted", "jazzy"])
def ros(request, start, domain, monkeypatch, tmp_path):
    monkeypatch.setenv("ROS_DOMAIN_ID", str(domain))
    monkeypatch.setenv("ROS_LOG_DIR", str(tmp_path))
    monkeypatch.setenv("FASTDDS_BUILTIN_TRANSPORTS", "UDPv4")

    def node(*words):
        program = start(VENV / f"ros-{request.param}/bin/python", "-B", ROOT / "tests/interop/ros/nodes.py", *words)
        assert json.loads(program.line())["event"] == "ready"
        return program

    return node


def ask(node, command):
    print(command, file=node.process.stdin, flush=True)
    return json.loads(node.line())["messages"]


def test_types_with_sequences_reach_ros_2(ros, bus):
    listener = ros("listener", "/joint_states", "/camera")
    joints, camera = bus.writer("/joint_states", JointState), bus.writer("/camera", Image)
    until(lambda: joints.readers and camera.readers)
    pixels = numpy.arange(230_400).astype(numpy.uint8)
    for number in range(5):
        joints.write(JointState(name=["hip", "knee"], position=[number, -0.5]))
        camera.write(Image(height=240, width=320, step=960, encoding="rgb8", data=pixels))
    heard = ask(listener, "take 5 5")
    assert [(it["name"], it["position"]) for it in heard["/joint_states"]] == [(["hip", "knee"], [n, -0.5]) for n in range(5)]
    assert [it["data"] for it in heard["/camera"]] == [{"bytes": len(pixels), "crc32": zlib.crc32(pixels)}] * 5


def test_types_with_sequences_come_from_ros_2(ros, bus):
    robot = ros("robot")
    reader = bus.reader("/joint_states", JointState, reliable=True)
    sent = ask(robot, "publish /joint_states")["/joint_states"]
    assert [list(reader.recv(30).data.position) for _ in sent] == [it["position"] for it in sent]
