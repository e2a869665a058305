"""The types that come with Tidewire: `from tidewire.types.sensor import Vibration`, `from tidewire.types.std_msgs.msg import String`.

The stubs beside this file are made by `python -m tidewire.stubs --shipped -o launch/python/tidewire/types`.
"""

from .._registry import install, shipped

install(__name__, shipped())
