# Made by `python -m tidewire.stubs`.
# ruff: noqa
import builtins as _b
import dataclasses as _d
import enum as _e
import typing as _t

import numpy as _np
import numpy.typing as _npt

import tidewire as _tw

@_d.dataclass
class Duration(_tw.Struct):
    sec: int = ...
    nanosec: int = ...

@_d.dataclass
class Time(_tw.Struct):
    sec: int = ...
    nanosec: int = ...
