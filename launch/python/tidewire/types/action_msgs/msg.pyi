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
from ..unique_identifier_msgs.msg import UUID as _unique_identifier_msgs_msg_UUID

@_d.dataclass
class GoalInfo(_tw.Struct):
    goal_id: _unique_identifier_msgs_msg_UUID = ...
    stamp: _builtin_interfaces_msg_Time = ...

@_d.dataclass
class GoalStatusArray(_tw.Struct):
    status_list: list[GoalStatus] = ...
    def __init__(self, status_list: _t.Sequence[GoalStatus] = ...) -> None: ...

@_d.dataclass
class GoalStatus(_tw.Struct):
    goal_info: GoalInfo = ...
    status: int = ...
