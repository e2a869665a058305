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
class Clock(_tw.Struct):
    clock: _builtin_interfaces_msg_Time = ...
