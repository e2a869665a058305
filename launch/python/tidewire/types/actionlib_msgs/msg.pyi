# Made by `python -m tidewire.stubs`.
# ruff: noqa
import builtins as _b
import dataclasses as _d
import enum as _e
import typing as _t

import numpy as _np
import numpy.typing as _npt

import tidewire as _tw

from ..builtin_interfaces.msg import Time as _builtin_interfaces_msg_Time
from ..std_msgs.msg import Header as _std_msgs_msg_Header

@_d.dataclass
class GoalID(_tw.Struct):
    stamp: _builtin_interfaces_msg_Time = ...
    id: str = ...

@_d.dataclass
class GoalStatusArray(_tw.Struct):
    header: _std_msgs_msg_Header = ...
    status_list: list[GoalStatus] = ...
    def __init__(self, header: _std_msgs_msg_Header = ..., status_list: _t.Sequence[GoalStatus] = ...) -> None: ...

@_d.dataclass
class GoalStatus(_tw.Struct):
    goal_id: GoalID = ...
    status: int = ...
    text: str = ...
