"""Nodes of real ROS 2: `nodes.py ROLE ARGUMENT...`, with a role of `ROLES`.

Each prints JSON lines, the first with the event `ready`, and runs the commands on its standard input until that ends.
"""

import array
import contextlib
import random
import sys
import threading
import time
import zlib

import numpy
import rclpy
import rosbag2
import scene
from geometry_msgs.msg import PointStamped, TransformStamped
from rclpy.action import ActionClient, ActionServer
from rclpy.duration import Duration
from rclpy.qos import (
    DurabilityPolicy,
    HistoryPolicy,
    QoSProfile,
    qos_profile_sensor_data,
)
from rclpy.serialization import serialize_message
from rclpy.time import Time
from rosgraph_msgs.msg import Clock
from sensor_msgs.msg import Image, Imu, JointState
from std_msgs.msg import String
from std_srvs.srv import SetBool
from steps import TIMEOUT, await_subscribers, emit, until
from test_msgs.action import Fibonacci
from test_msgs.msg import UnboundedSequences
from tf2_msgs.msg import TFMessage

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


def result(future):
    until("a reply", future.done)
    return future.result()


def in_executor(function, *arguments):
    """Calls it on the thread that spins. From another thread, Jazzy drops a reply that arrives before its request is registered,
    and destroying a publisher can end the executor."""
    return result(rclpy.get_global_executor().create_task(function, *arguments))


def await_acknowledgements(publishers):
    assert all(it.wait_for_all_acked(Duration(seconds=TIMEOUT)) for it in publishers)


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
        await_subscribers([publishers[it] for it in topics])
        for topic in topics:
            while len(sent[topic]) < TOPICS[topic][2]:
                send(topic)
                time.sleep(0.1 if topic == "/camera" else 0.005)
        await_acknowledgements(publishers.values())
        emit("published", messages=sent)

    def silence():
        for publisher in publishers.values():
            in_executor(node.destroy_publisher, publisher)
        emit("silent")

    return {"publish": publish, "silence": silence, "calls": lambda: emit("calls", calls=calls)}


def panel(node):
    brake, count = node.create_client(SetBool, "/brake"), ActionClient(node, Fibonacci, "/count")

    def call():
        until("the service", brake.service_is_ready)
        until("the action", count.server_is_ready)
        braked = result(in_executor(brake.call_async, SetBool.Request(data=True))).success
        goal = result(in_executor(count.send_goal_async, Fibonacci.Goal(order=3)))
        emit("called", braked=braked, counted=list(result(in_executor(goal.get_result_async)).result.sequence))

    return {"call": call}


def operator(node):
    """Calls the services of rosbag2. It also publishes /chatter and /tf_static, one message at a time."""
    publishers = {topic: node.create_publisher(TOPICS[topic][0], topic, TOPICS[topic][1]) for topic in ("/chatter", "/tf_static")}

    def call(name, argument=None):
        """Each call has a new client, which sends as soon as it sees the service, as that of a script does."""
        service = name.split("/")[-1]
        client = node.create_client(rosbag2.service_type(service), name)
        until(name, client.service_is_ready)
        response = result(in_executor(client.call_async, rosbag2.request(service, argument)))
        emit("replied", value=getattr(response, "data", None))

    def services(name):
        def offered():
            return name in node.get_node_names() and node.get_service_names_and_types_by_node(name, "/")

        until(f"the services of {name}", offered)
        emit("services", types={service: types[0] for service, types in offered()})

    def connect():
        await_subscribers(publishers.values())
        emit("connected")

    def publish(text):
        publishers["/chatter"].publish(String(data=text))
        publishers["/tf_static"].publish(TFMessage(transforms=[TransformStamped(child_frame_id=text)]))
        await_acknowledgements(publishers.values())
        emit("published")

    return {"call": call, "services": services, "connect": connect, "publish": publish}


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

    def graph():
        """The other nodes, and whether each publisher of the first topic has the type hash of ROS 2."""

        def others():
            return [it for it in node.get_node_names() if it != node.get_name()]

        def publishes(name):
            return topics[0] in dict(node.get_publisher_names_and_types_by_node(name, "/"))

        until("a node that publishes", lambda: any(map(publishes, others())))
        own = node.get_subscriptions_info_by_topic(topics[0])[0].topic_type_hash.value
        emit("graph", nodes=others(), hashes=[it.topic_type_hash.value == own for it in node.get_publishers_info_by_topic(topics[0])])

    return {"take": take, "graph": graph}


def simulator(node):
    """Its time begins at 1,000 s."""
    clock, point = node.create_publisher(Clock, "/clock", 10), node.create_publisher(PointStamped, "/point", 50)
    began = time.monotonic()

    def now():
        return Time(seconds=1000 + time.monotonic() - began).to_msg()

    node.create_timer(0.01, lambda: clock.publish(Clock(clock=now())))

    def publish(subscribers):
        await_subscribers([point], int(subscribers))
        for _ in range(20):
            made = PointStamped()
            made.header.stamp = now()
            point.publish(made)
            time.sleep(0.05)
        await_acknowledgements([point])
        emit("published")

    return {"publish": publish}


def follower(node):
    """It has `use_sim_time`."""
    node.set_parameters([rclpy.Parameter("use_sim_time", value=True)])
    points = []
    node.create_subscription(PointStamped, "/point", points.append, 50)

    def take():
        until("the points and a time", lambda: len(points) >= 20 and node.get_clock().now().nanoseconds)
        emit("taken", points=len(points), seconds=node.get_clock().now().nanoseconds / 1e9)

    return {"take": take}


def mixed(node):
    """Two publishers with different QoS on each topic; the weaker ones come first."""
    weak = [node.create_publisher(String, "/state", qos_profile_sensor_data), node.create_publisher(String, "/frames", 10)]

    def publish():
        await_subscribers(weak)
        strong = [node.create_publisher(String, "/state", 100), node.create_publisher(String, "/frames", LATCHED)]
        await_subscribers(strong)
        for number in range(20):
            weak[0].publish(String(data=f"best effort {number}"))
            strong[0].publish(String(data=f"reliable {number}"))
            time.sleep(0.01)
        weak[1].publish(String(data="volatile"))
        strong[1].publish(String(data="latched"))
        await_acknowledgements([*strong, weak[1]])
        emit("published")

    return {"publish": publish}


def demanding(node):
    """It asks for the stronger QoS of `mixed`."""
    state, frames = [], []
    node.create_subscription(String, "/state", lambda it: state.append(it.data), 100)
    node.create_subscription(String, "/frames", lambda it: frames.append(it.data), LATCHED)

    def take():
        until("the messages", lambda: len(state) >= 20 and frames)
        emit("taken", state=state, frames=frames)

    return {"take": take}


def camera(node):
    publisher = node.create_publisher(Image, "/camera", 10)
    frame = serialize_message(Image(height=1080, width=1920, step=5760, encoding="rgb8", data=array.array("B", bytes(1080 * 5760))))

    def publish(frames):
        await_subscribers([publisher])
        for _ in range(int(frames)):
            publisher.publish(frame)
            await_acknowledgements([publisher])
        emit("published")

    return {"publish": publish}


def once(lasting):
    def publish(count):
        """Each from a new participant."""
        for number in range(int(count)):
            context = rclpy.Context()
            rclpy.init(context=context)
            node = rclpy.create_node("short_lived", context=context)
            publisher = node.create_publisher(String, "/once", 10)
            await_subscribers([publisher])
            publisher.publish(String(data=str(number)))
            await_acknowledgements([publisher])
            node.destroy_node()
            rclpy.shutdown(context=context)
        emit("published")

    def publish_at_once(count):
        """Each from a new publisher, in the instant of its match."""
        first = lasting.create_publisher(String, "/once", 10)
        await_subscribers([first])
        publishers = []
        for number in range(int(count)):
            message = String(data=f"at once {number}")
            publishers.append(lasting.create_publisher(String, "/once", 10))
            until("subscribers", publishers[-1].get_subscription_count)
            publishers[-1].publish(message)
            time.sleep(0.1)
        await_acknowledgements(publishers)
        emit("published")

    return {"publish": publish, "at_once": publish_at_once}


def busy(_):
    """A node that does not spin while it publishes /custom, so it does not describe that type."""
    node = rclpy.create_node("not_spinning")
    publisher = node.create_publisher(UnboundedSequences, "/custom", 100)

    def publish(then):
        await_subscribers([publisher])
        for number in range(20):
            publisher.publish(message(node, "/custom", number))
        if then == "spin":
            rclpy.get_global_executor().add_node(node)
        await_acknowledgements([publisher])
        if then == "end":
            node.destroy_node()
        emit("published")

    return {"publish": publish}


def rover(node):
    """Every kind of message that the viewer draws."""
    kinds = {topic: type(made) for topic, made in scene.messages(0, Time().to_msg()).items()}
    publishers = {topic: node.create_publisher(kind, topic, LATCHED if topic in scene.LATCHED else 100) for topic, kind in kinds.items()}

    def publish(subscribers, steps):
        await_subscribers(publishers.values(), int(subscribers))
        for step in range(int(steps)):
            messages = scene.messages(step, node.get_clock().now().to_msg())
            for topic, made in messages.items():
                if step == 0 or topic not in scene.LATCHED:
                    publishers[topic].publish(made)
            time.sleep(0.1)
        node.get_logger().warning("the battery is low")
        await_acknowledgements(publishers.values())
        emit("published", last=scene.shapes(messages))

    return {"publish": publish}


def flood(node, history):
    """Publishes RELIABLE strings of 8 KB on /flood without end, with a history of `all` or of that depth."""
    qos = QoSProfile(history=HistoryPolicy.KEEP_ALL) if history == "all" else QoSProfile(depth=int(history))
    publisher = node.create_publisher(String, "/flood", qos)

    def publish():
        await_subscribers([publisher])
        text = String(data="x" * 8000)
        while True:
            # Bursts keep the rate up on a busy machine, where each sleep ends milliseconds late.
            for _ in range(10):
                # A full history makes `publish` raise after its blocking time.
                with contextlib.suppress(Exception):
                    publisher.publish(text)
            time.sleep(0.005)

    threading.Thread(target=publish, daemon=True).start()
    return {}


ROLES = {it.__name__: it for it in (robot, panel, operator, listener, simulator, follower, mixed, demanding, camera, once, busy, rover, flood)}


def main():
    rclpy.init()
    node = rclpy.create_node(sys.argv[1])
    commands = ROLES[sys.argv[1]](node, *sys.argv[2:])
    threading.Thread(target=rclpy.spin, args=[node, rclpy.get_global_executor()], daemon=True).start()
    emit("ready")
    for line in sys.stdin:
        name, *arguments = line.split()
        commands[name](*arguments)


if __name__ == "__main__":
    main()
