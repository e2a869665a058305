# Made by `python -m tidewire.stubs`.
# ruff: noqa
import builtins as _b
import dataclasses as _d
import enum as _e
import typing as _t

import numpy as _np
import numpy.typing as _npt

import tidewire as _tw

from ..geometry_msgs.msg import Point as _geometry_msgs_msg_Point
from ..geometry_msgs.msg import Polygon as _geometry_msgs_msg_Polygon

@_d.dataclass
class MeshTriangle(_tw.Struct):
    vertex_indices: _npt.NDArray[_np.uint32] = ...
    def __init__(self, vertex_indices: _npt.ArrayLike = ...) -> None: ...

@_d.dataclass
class Mesh(_tw.Struct):
    triangles: list[MeshTriangle] = ...
    vertices: list[_geometry_msgs_msg_Point] = ...
    def __init__(self, triangles: _t.Sequence[MeshTriangle] = ..., vertices: _t.Sequence[_geometry_msgs_msg_Point] = ...) -> None: ...

@_d.dataclass
class Plane(_tw.Struct):
    coef: _npt.NDArray[_np.float64] = ...
    def __init__(self, coef: _npt.ArrayLike = ...) -> None: ...

@_d.dataclass
class SolidPrimitive(_tw.Struct):
    type: int = ...
    dimensions: _npt.NDArray[_np.float64] = ...
    polygon: _geometry_msgs_msg_Polygon = ...
    def __init__(self, type: int = ..., dimensions: _npt.ArrayLike = ..., polygon: _geometry_msgs_msg_Polygon = ...) -> None: ...
