"""One robot of a fleet, on real ROS 2: `fleet.py SEED`. All robots have the same node and topic names.

It prints JSON lines, the first with the event `ready`, and runs the commands on its standard input until that ends.
"""

import array
import math
import random
import sys
import threading
import time

import rclpy
from diagnostic_msgs.msg import DiagnosticArray
from geometry_msgs.msg import Twist
from sensor_msgs.msg import BatteryState, Image
from steps import await_subscribers, emit
from test_msgs.msg import BasicTypes

PERIOD = 0.01
# The camera, the battery and the planner publish once for so many messages of the motor.
SLOW_DIVISOR = 10
# No divisor of the model's hop, so that it is trained on windows of every phase.
MESSAGES_PER_TURN = 23.7
FAULTY_MESSAGES = 150
# Small enough for the ring to keep every frame.
WIDTH, HEIGHT = 80, 60
# Deep enough that no message is lost while a subscriber gets no CPU.
DEPTH = 5000


class Robot:
    def __init__(self, node, seed):
        self.node = node
        self.noise = random.Random(seed)
        self.voltage = 20.0 + seed
        # Tidewire does not ship the type of /motor.
        self.motor = node.create_publisher(BasicTypes, "/motor", DEPTH)
        self.camera = node.create_publisher(Image, "/camera", DEPTH)
        self.battery = node.create_publisher(BatteryState, "/battery_state", DEPTH)
        self.planner = node.create_publisher(Twist, "/cmd_vel", DEPTH)
        node.create_subscription(Twist, "/cmd_vel", self.on_command, DEPTH)
        node.create_subscription(DiagnosticArray, "/diagnostics", self.on_diagnostics, DEPTH)
        self.sent = 0
        self.faulty_until = 0
        self.commands = []
        self.statuses = []
        self.stopping = threading.Event()
        self.driver = threading.Thread(target=self.drive, daemon=True)

    def on_command(self, message):
        self.commands.append(message.linear.x)

    def on_diagnostics(self, message):
        stamp = f"{message.header.stamp.sec}.{message.header.stamp.nanosec:09}"
        for status in message.status:
            values = {it.key: it.value for it in status.values}
            self.statuses.append({"stamp": stamp, "level": ord(status.level), "hardware_id": status.hardware_id, **values})

    def drive(self):
        while not self.stopping.is_set():
            self.publish_motor()
            if self.sent % SLOW_DIVISOR == 0:
                self.publish_others(self.sent // SLOW_DIVISOR)
            self.sent += 1
            time.sleep(PERIOD)

    def publish_motor(self):
        angle = 2 * math.pi * self.sent / MESSAGES_PER_TURN
        # A worn bearing rattles.
        spread = 2.0 if self.sent < self.faulty_until else 0.05
        speed = math.sin(angle) + self.noise.uniform(-0.05, 0.05)
        current = math.cos(angle) + self.noise.uniform(-spread, spread)
        message = BasicTypes(float32_value=speed, float64_value=current)
        # Only a robot with the updated type has this field.
        if hasattr(message, "celsius"):
            message.celsius = 60.0
        self.motor.publish(message)

    def publish_others(self, number):
        frame = Image(height=HEIGHT, width=WIDTH, step=WIDTH, encoding="mono8")
        frame.header.frame_id = str(number)
        frame.data = array.array("B", random.randbytes(WIDTH * HEIGHT))
        self.camera.publish(frame)
        self.battery.publish(BatteryState(voltage=self.voltage))
        command = Twist()
        command.linear.x = float(number)
        self.planner.publish(command)

    def start(self):
        # The recorder reads all topics, the bridge all but the camera, and this node its commands.
        await_subscribers([self.motor, self.battery, self.planner], 2)
        self.driver.start()
        self.report()

    def fail(self):
        self.faulty_until = self.sent + FAULTY_MESSAGES
        self.report()

    def stop(self):
        self.stopping.set()
        self.driver.join()
        self.report()

    def report(self):
        commands = list(self.commands)
        repeated = len(commands) - len(set(commands))
        emit("report", sent=self.sent, frame=self.sent // SLOW_DIVISOR, repeated_commands=repeated, statuses=list(self.statuses))


def main():
    rclpy.init()
    node = rclpy.create_node("base")
    robot = Robot(node, int(sys.argv[1]))
    threading.Thread(target=rclpy.spin, args=[node], daemon=True).start()
    emit("ready")
    commands = {it.__name__: it for it in (robot.start, robot.fail, robot.stop, robot.report)}
    for line in sys.stdin:
        commands[line.strip()]()


if __name__ == "__main__":
    main()
