"""Sequences and arrays of numbers, which are numpy arrays."""

from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray


def pack(value: Any, dtype: np.dtype[Any], dims: Sequence[int]) -> bytes:
    """The numbers as contiguous bytes. `dims` is their required shape; empty for a sequence."""
    is_bytes = isinstance(value, bytearray) and dtype.itemsize == 1
    array = np.frombuffer(value, dtype) if is_bytes else np.asarray(value)
    if array.dtype.kind in "fO" and dtype.kind != "f" and isinstance(value, list | tuple):
        # Integers on both sides of 2**63 have no common dtype.
        array = np.array(value, object)
        if all(isinstance(number, int | np.integer) for number in array.flat):
            _check_range(array, dtype)
            array = array.astype(dtype)
    if array.ndim == 0 or (array.size and array.dtype.kind not in ("biuf" if dtype.kind == "f" else "biu")):
        found = type(value).__name__ if array.ndim == 0 or array.dtype.kind == "O" else array.dtype.name
        raise TypeError(f"it takes a list or an array of {dtype.name}, not {found}")
    if dims and array.shape != tuple(dims):
        raise ValueError(f"it takes the shape {tuple(dims)}, not {array.shape}")
    if dtype.kind != "f" and not np.can_cast(array.dtype, dtype):
        _check_range(array, dtype)
    return array.astype(dtype, copy=False).tobytes()


def _check_range(array: NDArray[Any], dtype: np.dtype[Any]) -> None:
    limits = np.iinfo(dtype)
    for number in (int(array.min()), int(array.max())) if array.size else ():
        if not limits.min <= number <= limits.max:
            raise ValueError(f"{number} is no {dtype.name}, which goes from {limits.min} to {limits.max}")


def filled(numbers: Any, dtype: Any, dims: Sequence[int]) -> NDArray[Any]:
    """An array of these numbers; of zeros if they are None."""
    array = np.zeros(dims or 0, dtype) if numbers is None else np.array(numbers, dtype)
    return array.reshape(dims) if dims else array


def same(one: Any, other: Any) -> bool:
    """Whether two members are equal, arrays and lists of them too."""
    if isinstance(one, np.ndarray) or isinstance(other, np.ndarray):
        one, other = (np.frombuffer(it, np.uint8) if isinstance(it, bytes) else it for it in (one, other))
        return bool(np.array_equal(one, other))
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(same, one, other))
    return bool(one == other)
