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
class Empty_Request(_tw.Struct):
    structure_needs_at_least_one_member: int = ...

@_d.dataclass
class Empty_Response(_tw.Struct):
    structure_needs_at_least_one_member: int = ...

@_d.dataclass
class SetBool_Request(_tw.Struct):
    data: bool = ...

@_d.dataclass
class SetBool_Response(_tw.Struct):
    success: bool = ...
    message: str = ...

@_d.dataclass
class Trigger_Request(_tw.Struct):
    structure_needs_at_least_one_member: int = ...

@_d.dataclass
class Trigger_Response(_tw.Struct):
    success: bool = ...
    message: str = ...
