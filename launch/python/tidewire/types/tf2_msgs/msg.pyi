# Made by `python -m tidewire.stubs`.
# ruff: noqa
import builtins as _b
import dataclasses as _d
import enum as _e
import typing as _t

import numpy as _np
import numpy.typing as _npt

import tidewire as _tw

from ..geometry_msgs.msg import TransformStamped as _geometry_msgs_msg_TransformStamped

@_d.dataclass
class TFMessage(_tw.Struct):
    transforms: list[_geometry_msgs_msg_TransformStamped] = ...
    def __init__(self, transforms: _t.Sequence[_geometry_msgs_msg_TransformStamped] = ...) -> None: ...
