# Made by `python -m tidewire.stubs`.
# ruff: noqa
import builtins as _b
import dataclasses as _d
import enum as _e
import typing as _t

import numpy as _np
import numpy.typing as _npt

import tidewire as _tw

class Action(_e.IntEnum):
    PAUSE = 0
    RESUME = 1
    STEP = 2
    SEEK = 3
    RATE = 4
    STOP = 5

@_d.dataclass
class Control(_tw.Struct):
    action: Action = ...
    seconds: float = ...
    rate: float = ...
    samples: int = ...

class State(_e.IntEnum):
    PLAYING = 0
    PAUSED = 1
    ENDED = 2

@_d.dataclass
class Status(_tw.Struct):
    point: str = ...
    state: State = ...
    rate: float = ...
    time_ns: int = ...
    seconds: float = ...
    end_seconds: float = ...
    samples: int = ...
