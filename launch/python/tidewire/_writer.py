"""Writing samples to a topic."""

import contextlib
from collections.abc import Callable, Mapping
from typing import Any, Generic, TypeVar

from . import _native
from ._closing import Closing
from ._errors import Error, Timeout, note

T = TypeVar("T")

#: Seconds that closing waits for readers on other hosts.
_LINGER = 2.0


class Writer(Closing, Generic[T]):
    """Writes a topic. `Participant.writer` makes it."""

    def __init__(self, native: _native.Writer, topic: str, cls: type[T], why: Callable[[], str]) -> None:
        #: Its name on the bus.
        self.topic = topic
        #: The class of its samples.
        self.type = cls
        self._native, self._why = native, why

    def write(self, data: T | Mapping[str, Any], time_ns: int | None = None) -> None:
        """Writes an object or a dict of its members, as of now or of `time_ns` since the Unix epoch.

        Raises `SampleError` if a member does not fit, and `Timeout` if a reliable reader stays full for a second.
        """
        self._native.write(data, time_ns)

    def dispose(self, data: T | Mapping[str, Any]) -> None:
        """Ends the instance that has these key members. Raises `BusError` if the type has no key."""
        self._native.dispose(data)

    def wait_for_readers(self, count: int = 1, timeout: float | None = None) -> None:
        """Waits until `count` readers are matched. Raises `Timeout` after `timeout` seconds."""
        if timeout is None and not self._native.await_readers(count, 3.0):
            note(f"waiting: {self._why()}")
        if not self._native.await_readers(count, timeout):
            raise Timeout(f"{self.readers} of {count} readers within {timeout} s: {self._why()}")

    @property
    def readers(self) -> int:
        """How many readers it is matched with."""
        return self._native.matched()

    @property
    def written(self) -> int:
        """Samples so far."""
        return self._native.counts()[0]

    @property
    def unread(self) -> int:
        """Those of them that were written while no reader was matched."""
        return self._native.counts()[1]

    def close(self) -> None:
        """Ends it, after reliable readers on other hosts have all its samples, or after two seconds."""
        try:
            with contextlib.suppress(Error):
                if not self._native.await_acknowledgments(_LINGER):
                    note(f"a reader of `{self.topic}` has not acknowledged the last samples")
        finally:
            self._native.close()

    def __del__(self) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<tidewire.Writer of {self.type.__name__} on {self.topic!r}>"
