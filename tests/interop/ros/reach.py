"""Nodes that show who hears whom.

`reach.py listen TOPIC...` answers each line of its standard input with the numbers of messages and publishers on each topic.
`reach.py talk JSON` publishes on each topic of that object, from a node that has the environment variables given for it.
"""

import json
import os
import sys
import threading
import time
from unittest import mock

import rclpy
from rclpy.qos import qos_profile_sensor_data
from std_msgs.msg import String


def emit(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


def start_node(name):
    context = rclpy.Context()
    rclpy.init(context=context)
    return rclpy.create_node(name, context=context, enable_rosout=False, start_parameter_services=False)


def listen(*topics):
    node = start_node("listener")
    counts = dict.fromkeys(topics, 0)
    for topic in topics:

        def count(_message, topic=topic):
            counts[topic] += 1

        node.create_subscription(String, topic, count, qos_profile_sensor_data)
    executor = rclpy.executors.SingleThreadedExecutor(context=node.context)
    executor.add_node(node)
    threading.Thread(target=executor.spin, daemon=True).start()
    emit("ready")
    for _ in sys.stdin:
        publishers = {topic: node.count_publishers(topic) for topic in topics}
        emit("heard", counts=dict(counts), publishers=publishers)


def talk(environments):
    nodes, publishers = [], []
    for topic, variables in json.loads(environments).items():
        with mock.patch.dict(os.environ, variables):
            nodes.append(start_node(topic))
        publishers.append(nodes[-1].create_publisher(String, topic, 10))

    def publish():
        while True:
            for publisher in publishers:
                publisher.publish(String(data="go"))
            time.sleep(0.2)

    threading.Thread(target=publish, daemon=True).start()
    emit("ready")
    sys.stdin.read()


if __name__ == "__main__":
    {"listen": listen, "talk": talk}[sys.argv[1]](*sys.argv[2:])
    os._exit(0)
