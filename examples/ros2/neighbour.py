"""A neighbour of ROS 2 nodes, without ROS: it shouts on `/echo` what it hears on `/chatter`. `python neighbour.py`

Beside it: `ros2 run demo_nodes_cpp talker`, and `ros2 topic echo /echo`.
"""

import contextlib

import tidewire
from tidewire.types.std_msgs.msg import String

with tidewire.Participant() as bus, contextlib.suppress(KeyboardInterrupt):
    echo = bus.writer("/echo", String)
    for heard in bus.reader("/chatter", String):
        echo.write(String(heard.data.data.upper()))
