"""A node of real ROS 2 whose motor overheats once. It prints the diagnostics about that as a JSON line, and ends."""

import queue
import random
import threading
import time

import rclpy
from diagnostic_msgs.msg import DiagnosticArray
from sensor_msgs.msg import Temperature
from steps import emit, until

# The detector needs 150 messages before it reports an event.
HEALTHY_MESSAGES = 400
HOT_MESSAGES = 30
HEALTHY_CELSIUS = 40
HOT_CELSIUS = 90
PERIOD = 0.01


class Motor:
    def __init__(self, node):
        self.node = node
        self.noise = random.Random(1)
        self.statuses = queue.SimpleQueue()
        self.publisher = node.create_publisher(Temperature, "/motor", 100)
        node.create_subscription(DiagnosticArray, "/diagnostics", lambda message: self.statuses.put(message.status[0]), 10)

    def is_watched(self):
        return self.publisher.get_subscription_count() > 0 and self.node.count_publishers("/diagnostics") > 0

    def publish(self, celsius, count=1):
        for _ in range(count):
            message = Temperature(temperature=self.noise.gauss(celsius, 0.1))
            message.header.stamp = self.node.get_clock().now().to_msg()
            self.publisher.publish(message)
            time.sleep(PERIOD)

    def next_status(self):
        """Keeps publishing meanwhile, since a silence would be an anomaly too."""
        while self.statuses.empty():
            self.publish(HEALTHY_CELSIUS)
        status = self.statuses.get()
        values = {it.key: it.value for it in status.values}
        return {"level": ord(status.level), "message": status.message, "hardware_id": status.hardware_id, **values}


def main():
    rclpy.init()
    node = rclpy.create_node("base")
    motor = Motor(node)
    threading.Thread(target=rclpy.spin, args=[node], daemon=True).start()
    until("the detector", motor.is_watched)
    motor.publish(HEALTHY_CELSIUS, HEALTHY_MESSAGES)
    motor.publish(HOT_CELSIUS, HOT_MESSAGES)
    began = motor.next_status()
    # The status is repeated while the anomaly lasts.
    ended = motor.next_status()
    while ended["level"] != 0:
        ended = motor.next_status()
    [theirs] = node.get_publishers_info_by_topic("/diagnostics")
    [ours] = node.get_subscriptions_info_by_topic("/diagnostics")
    emit("overheated", began=began, ended=ended, announced=str(theirs.topic_type_hash), own=str(ours.topic_type_hash))


if __name__ == "__main__":
    main()
