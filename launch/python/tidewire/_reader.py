"""Taking samples from a topic."""

import contextlib
import os
from collections.abc import AsyncIterator, Callable, Iterator
from typing import TYPE_CHECKING, Generic, TypeVar

from . import _native
from ._closing import Closing
from ._errors import Closed, Timeout, note
from ._native import Sample

if TYPE_CHECKING:
    import asyncio

T = TypeVar("T")

#: Seconds after which a loop without a writer warns.
_NO_WRITER_WARNING = 3.0

#: Samples that a task takes in a row before it yields to others.
_MAX_SAMPLES_PER_TURN = 64


class Reader(Closing, Generic[T]):
    """The samples of a topic, for `for` and `async for`. These loops end when it is closed. `Participant.reader` makes it."""

    def __init__(self, native: _native.Reader, topic: str, cls: type[T], why: Callable[[], str]) -> None:
        #: Its name on the bus.
        self.topic = topic
        #: The class of its samples.
        self.type = cls
        self._native, self._why = native, why
        self._waiting: dict[asyncio.AbstractEventLoop, set[asyncio.Future[None]]] = {}
        self._in_a_row = 0
        self._has_warned = False

    def take(self) -> Sample[T] | None:
        """The next sample, if one is there."""
        return self._native.take(0.0)

    def recv(self, timeout: float | None = None) -> Sample[T]:
        """The next sample. Raises `Timeout` if none comes within `timeout` seconds, and `Closed` if the reader is closed."""
        while (sample := self._native.take(_NO_WRITER_WARNING if timeout is None else timeout)) is None:
            if timeout is not None:
                raise Timeout(
                    f"no sample within {timeout} s: {f'`{self.topic}` has a writer, which is silent' if self.writers else self._why()}"
                )
            self._warn_no_writer()
        return sample

    async def recv_async(self) -> Sample[T]:
        """The next sample, for asyncio. None is lost if the task is cancelled. Raises `Closed` if the reader is closed."""
        import asyncio

        self._in_a_row += 1
        if self._in_a_row % _MAX_SAMPLES_PER_TURN == 0:
            await asyncio.sleep(0)
        while (sample := self._native.poll()) is None:
            await self._wait_readable(asyncio.get_running_loop())
        return sample

    async def _wait_readable(self, loop: "asyncio.AbstractEventLoop") -> None:
        event_fd, own = self._native.fileno(), loop.create_future()
        waiting = self._waiting.setdefault(loop, set())

        def wake() -> None:
            with contextlib.suppress(BlockingIOError):
                os.read(event_fd, 8)
            for future in waiting:
                if not future.done():
                    future.set_result(None)

        waiting.add(own)
        loop.add_reader(event_fd, wake)
        later = None if self._has_warned else loop.call_later(_NO_WRITER_WARNING, self._warn_no_writer)
        try:
            await own
        finally:
            if later:
                later.cancel()
            waiting.remove(own)
            if not waiting:
                del self._waiting[loop]
                loop.remove_reader(event_fd)

    def _warn_no_writer(self) -> None:
        if not self._has_warned and not self.writers:
            note(f"waiting: {self._why()}")
        self._has_warned = True

    def __iter__(self) -> Iterator[Sample[T]]:
        return self

    def __next__(self) -> Sample[T]:
        try:
            return self._native.take(0.0) or self.recv()
        except Closed:
            raise StopIteration from None

    def __aiter__(self) -> AsyncIterator[Sample[T]]:
        return self

    async def __anext__(self) -> Sample[T]:
        try:
            return await self.recv_async()
        except Closed:
            raise StopAsyncIteration from None

    @property
    def writers(self) -> int:
        """How many writers it is matched with."""
        return self._native.matched()

    @property
    def lost(self) -> int:
        """Samples that were written for it and never arrived, or that it dropped for lack of capacity."""
        return self._native.lost()

    @property
    def undecodable(self) -> int:
        """Samples that were left out since they are not of its type."""
        return self._native.undecodable()

    @property
    def loans(self) -> int:
        """Samples that arrays still point into. From 8 on, arrays are copies."""
        return self._native.loans()

    def close(self) -> None:
        """Ends it, also for threads and tasks that wait. Its samples stay valid."""
        self._native.close()

    def __repr__(self) -> str:
        return f"<tidewire.Reader of {self.type.__name__} on {self.topic!r}>"
