"""The base of context managers."""

import abc
from types import TracebackType
from typing import TypeVar

_C = TypeVar("_C", bound="Closing")


class Closing(abc.ABC):
    """The end of a `with` block closes it."""

    @abc.abstractmethod
    def close(self) -> None:
        """Closes it. Closing it again does nothing."""

    def __enter__(self: _C) -> _C:  # noqa: PYI019, since Python 3.10 has no `Self`
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()
