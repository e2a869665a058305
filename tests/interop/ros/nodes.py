"""Nodes of real ROS 2: `nodes.py robot`, `nodes.py panel`, `nodes.py listener TOPIC...`.

Each prints JSON lines, the first with the event `ready`, and runs the commands on its standard input until that ends.
"""

import array
import json
import random
import sys
import threading
import time
import zlib

import numpy
import rclpy
from geometry_msgs.msg import TransformStamped
from rclpy.action import ActionClient, ActionServer
from rclpy.duration import Duration
from rclpy.qos import DurabilityPolicy, QoSProfile
from sensor_msgs.msg import Image, Imu, JointState
from std_msgs.msg import String
from std_srvs.srv import SetBool
from test_msgs.action import Fibonacci
from test_msgs.msg import UnboundedSequences
from tf2_msgs.msg import TFMessage

TIMEOUT = 30
LATCHED = QoSProfile(depth=1, durability=DurabilityPolicy.TRANSIENT_LOCAL)
# Type, QoS, and how many messages the robot sends. Tidewire does not ship the type of /custom.
TOPICS = {
    "/chatter": (String, 100, 20),
    "/imu": (Imu, 100, 100),
    "/joint_states": (JointState, 100, 20),
    "/custom": (UnboundedSequences, 100, 20),
    "/camera": (Image, 10, 5),
    "/tf_static": (TFMessage, LATCHED, 1),
}
PRINTING = threading.Lock()


def emit(event, **fields):
    with PRINTING:
        print(json.dumps({"event": event, **fields}), flush=True)


def plain(value):
    """A message as JSON; bytes by their length and checksum."""
    if hasattr(value, "get_fields_and_field_types"):
        return {name: plain(getattr(value, name)) for name in value.get_fields_and_field_types()}
    if isinstance(value, array.array) and value.typecode == "B":
        return {"bytes": len(value), "crc32": zlib.crc32(value)}
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, (array.array, numpy.ndarray)):
        return value.tolist()
    return [plain(it) for it in value] if isinstance(value, list) else value


def message(node, topic, number):
    made = TOPICS[topic][0]()
    if hasattr(made, "header"):
        made.header.stamp = node.get_clock().now().to_msg()
    if topic == "/chatter":
        made.data = f"grüß dich {number}"
    elif topic == "/imu":
        made.linear_acceleration.z = float(number)
        made.orientation_covariance[8] = number / 7
    elif topic == "/joint_states":
        made.name, made.position = ["hip", "knee"], [number / 3, -0.5]
    elif topic == "/custom":
        made.alignment_check, made.int32_values, made.string_values = number, [number, -1], ["a", "b"]
    elif topic == "/camera":
        made.height, made.width, made.step, made.encoding = 1080, 1920, 5760, "rgb8"
        made.data = array.array("B", random.Random(number).randbytes(1080 * 5760))
    else:
        made.transforms = [TransformStamped(child_frame_id=it) for it in ("lidar", "camera")]
    return made


def until(what, done):
    end = time.monotonic() + TIMEOUT
    while not done():
        assert time.monotonic() < end, f"timed out waiting for {what}"
        time.sleep(0.01)


def result(future):
    until("a reply", future.done)
    return future.result()


def robot(node):
    calls = []

    def brake(request, response):
        calls.append("brake")
        response.success = request.data
        return response

    def count(goal):
        calls.append("count")
        goal.publish_feedback(Fibonacci.Feedback(sequence=[0, 1]))
        goal.succeed()
        return Fibonacci.Result(sequence=[0, 1, 1, 2])

    node.create_service(SetBool, "/brake", brake)
    node.action = ActionServer(node, Fibonacci, "/count", count)
    publishers = {topic: node.create_publisher(kind, topic, qos) for topic, (kind, qos, _) in TOPICS.items()}
    sent = {topic: [] for topic in TOPICS}

    def send(topic):
        made = message(node, topic, len(sent[topic]))
        publishers[topic].publish(made)
        sent[topic].append(plain(made))

    # Before any subscriber is there.
    send("/tf_static")

    def publish(*topics):
        topics = topics or list(TOPICS)
        until("subscribers", lambda: all(publishers[it].get_subscription_count() for it in topics))
        # A match on this side does not tell that the subscriber has matched too, and ROS 2 cannot wait for that.
        time.sleep(2)
        for topic in topics:
            while len(sent[topic]) < TOPICS[topic][2]:
                send(topic)
                time.sleep(0.1 if topic == "/camera" else 0.005)
        assert all(it.wait_for_all_acked(Duration(seconds=TIMEOUT)) for it in publishers.values())
        emit("published", messages=sent)

    def silence():
        for publisher in publishers.values():
            node.destroy_publisher(publisher)
        emit("silent")

    return {"publish": publish, "silence": silence, "calls": lambda: emit("calls", calls=calls)}


def panel(node):
    brake, count = node.create_client(SetBool, "/brake"), ActionClient(node, Fibonacci, "/count")

    def call():
        until("the service", brake.service_is_ready)
        until("the action", count.server_is_ready)
        braked = result(brake.call_async(SetBool.Request(data=True))).success
        goal = result(count.send_goal_async(Fibonacci.Goal(order=3)))
        emit("called", braked=braked, counted=list(result(goal.get_result_async()).result.sequence))

    return {"call": call}


def listener(node, *topics):
    got = {topic: [] for topic in topics}
    for topic in topics:
        kind, qos, _ = TOPICS[topic]
        node.create_subscription(kind, topic, got[topic].append, qos)

    def take(*counts):
        """Waits for so many messages of each topic. What is missing then shows in the result."""
        end = time.monotonic() + TIMEOUT / 2
        while time.monotonic() < end and any(len(got[topic]) < int(it) for topic, it in zip(topics, counts, strict=True)):
            time.sleep(0.01)
        emit("taken", messages={topic: plain(it) for topic, it in got.items()})

    return {"take": take}


def main():
    rclpy.init()
    node = rclpy.create_node(sys.argv[1])
    commands = {"robot": robot, "panel": panel, "listener": listener}[sys.argv[1]](node, *sys.argv[2:])
    threading.Thread(target=rclpy.spin, args=[node], daemon=True).start()
    emit("ready")
    for line in sys.stdin:
        name, *arguments = line.split()
        commands[name](*arguments)


if __name__ == "__main__":
    main()
