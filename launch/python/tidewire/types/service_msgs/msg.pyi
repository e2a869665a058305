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

@_d.dataclass
class ServiceEventInfo(_tw.Struct):
    event_type: int = ...
    stamp: _builtin_interfaces_msg_Time = ...
    client_gid: _npt.NDArray[_np.uint8] = ...
    sequence_number: int = ...
    def __init__(self, event_type: int = ..., stamp: _builtin_interfaces_msg_Time = ..., client_gid: _npt.ArrayLike = ..., sequence_number: int = ...) -> None: ...
