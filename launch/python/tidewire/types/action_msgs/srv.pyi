# Made by `python -m tidewire.stubs`.
# ruff: noqa
import builtins as _b
import dataclasses as _d
import enum as _e
import typing as _t

import numpy as _np
import numpy.typing as _npt

import tidewire as _tw

from ..action_msgs.msg import GoalInfo as _action_msgs_msg_GoalInfo

@_d.dataclass
class CancelGoal_Request(_tw.Struct):
    goal_info: _action_msgs_msg_GoalInfo = ...

@_d.dataclass
class CancelGoal_Response(_tw.Struct):
    return_code: int = ...
    goals_canceling: list[_action_msgs_msg_GoalInfo] = ...
    def __init__(self, return_code: int = ..., goals_canceling: _t.Sequence[_action_msgs_msg_GoalInfo] = ...) -> None: ...
