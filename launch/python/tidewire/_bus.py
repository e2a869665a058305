"""DDS domain participants."""

import atexit
import json
import os
import sys
import time
import weakref
from collections.abc import Sequence
from typing import Any, NamedTuple, TypeVar, overload

from . import _classes, _native, _registry, _schema
from ._closing import Closing
from ._errors import BusError, Timeout, TypesError, suggest
from ._reader import Reader
from ._writer import Writer

T = TypeVar("T")

#: Seconds after joining in which discovery may be incomplete.
_DISCOVERY_TIME = 0.6

#: Seconds to wait for the description of a type.
TYPE_LOOKUP_TIMEOUT = 5.0


class Topic(NamedTuple):
    """A topic that has a writer or a reader."""

    name: str
    type_name: str
    writers: int
    readers: int


def words(given: str | Sequence[str]) -> list[str]:
    """One word, or several."""
    return [given] if isinstance(given, str) else list(given)


def usual_domain(domain: int | None) -> int:
    """The domain that was given, or else that of `TIDEWIRE_DOMAIN`, or else 0."""
    given = os.environ.get("TIDEWIRE_DOMAIN") or "0" if domain is None else str(domain)
    if not given.isdecimal() or int(given) > 232:
        raise BusError(f"`{given}` is no DDS domain: give a number from 0 to 232")
    return int(given)


class Participant(Closing):
    """A participant of a DDS domain, which creates readers and writers. Threads may share it; a child process needs its own.

    `name` is the collection point of what it writes, unless the type has a key `point`. `qos` is a profile, `FILE[::PROFILE]` or a
    shipped one, for all its readers and writers. `types` are known to it beside the shipped ones. `dds` is `cyclone` or `rustdds`.
    `interfaces` and `peers` configure discovery; without them it uses multicast on all interfaces.

    Raises `BusError` if it cannot join.
    """

    def __init__(
        self,
        domain: int | None = None,
        name: str | None = None,
        *,
        types: _registry.Types | None = None,
        qos: str | None = None,
        dds: str | None = None,
        interfaces: str | Sequence[str] = (),
        peers: str | Sequence[str] = (),
    ) -> None:
        self.domain = usual_domain(domain)
        script = os.path.splitext(os.path.basename(sys.argv[0]))[0] if sys.argv else ""
        self.name = name or (script if script[:1].isalnum() else "python")
        self._types = types
        self._native = _native.Participant(self.domain, self.name, dds, words(interfaces), words(peers), qos)
        self._joined = time.monotonic()
        self._endpoints: weakref.WeakSet[Reader[Any] | Writer[Any]] = weakref.WeakSet()
        _open.add(self)

    @overload
    def reader(
        self,
        topic: str,
        type: type[T],
        *,
        where: str | None = ...,
        reliable: bool | None = ...,
        durable: bool | None = ...,
        depth: int | None = ...,
        partition: str | Sequence[str] | None = ...,
        qos: str | None = ...,
    ) -> Reader[T]: ...

    @overload
    def reader(
        self,
        topic: str,
        type: str | None = ...,
        *,
        where: str | None = ...,
        reliable: bool | None = ...,
        durable: bool | None = ...,
        depth: int | None = ...,
        partition: str | Sequence[str] | None = ...,
        qos: str | None = ...,
        timeout: float | None = ...,
    ) -> Reader[Any]: ...

    def reader(
        self,
        topic: str,
        type: Any = None,
        *,
        where: str | None = None,
        reliable: bool | None = None,
        durable: bool | None = None,
        depth: int | None = None,
        partition: str | Sequence[str] | None = None,
        qos: str | None = None,
        timeout: float | None = 10.0,
    ) -> Reader[Any]:
        """A reader of a topic. Without `type` it waits up to `timeout` seconds for a participant that has one: see `type_of`.

        It never blocks a writer, and counts the samples it drops. One that is `reliable` gets every sample, and writers
        wait for it. One that is `durable` is reliable, and also gets what durable writers have kept. With `depth` it keeps only that many newest
        samples of each instance. `where` is a DDS filter, such as `"celsius > 80"`. `qos` is a profile, which the other keywords change.
        """
        cls = self.type_of(topic, timeout) if type is None else self._class(type)
        native = _classes.native(cls)
        topic = _on_bus(topic, native.name)
        made = self._native.reader(topic, native, _qos_overrides(reliable, durable, depth, partition, qos), where)
        reader: Reader[Any] = Reader(made, topic, cls, lambda: self._why(topic, "writes"))
        self._endpoints.add(reader)
        return reader

    @overload
    def writer(
        self,
        topic: str,
        type: type[T],
        *,
        reliable: bool | None = ...,
        durable: bool | None = ...,
        depth: int | None = ...,
        partition: str | Sequence[str] | None = ...,
        qos: str | None = ...,
    ) -> Writer[T]: ...

    @overload
    def writer(
        self,
        topic: str,
        type: str | None = ...,
        *,
        reliable: bool | None = ...,
        durable: bool | None = ...,
        depth: int | None = ...,
        partition: str | Sequence[str] | None = ...,
        qos: str | None = ...,
        timeout: float | None = ...,
    ) -> Writer[Any]: ...

    def writer(
        self,
        topic: str,
        type: Any = None,
        *,
        reliable: bool | None = None,
        durable: bool | None = None,
        depth: int | None = None,
        partition: str | Sequence[str] | None = None,
        qos: str | None = None,
        timeout: float | None = 10.0,
    ) -> Writer[Any]:
        """A writer of a topic. Without `type` it waits up to `timeout` seconds for a participant that has one: see `type_of`.

        It is reliable by default. One that is `durable` keeps the last 64 samples of each instance, or `depth`, for
        late joiners. It returns when the existing readers and recorders will get its first sample.
        """
        cls = self.type_of(topic, timeout) if type is None else self._class(type)
        native = _classes.native(cls)
        topic = _on_bus(topic, native.name)
        made = self._native.writer(topic, native, _qos_overrides(reliable, durable, depth, partition, qos))
        writer: Writer[Any] = Writer(made, topic, cls, lambda: self._why(topic, "reads"))
        self._endpoints.add(writer)
        made.await_followers()
        return writer

    def topics(self) -> list[Topic]:
        """The topics of the domain, by name."""
        time.sleep(max(0.0, self._joined + _DISCOVERY_TIME - time.monotonic()))
        return self._topics()

    def _topics(self) -> list[Topic]:
        return [Topic(*it) for it in json.loads(self._native.topics()) if not it[0].startswith("_tidewire/follows/")]

    def type_of(self, topic: str, timeout: float | None = 10.0) -> type[Any]:
        """The class of a topic's samples: a known one of that name, or else one made from what another program announces.

        Raises `Timeout` if the topic has no endpoint within `timeout` seconds, and `TypesError` if no participant describes its type.
        """
        end = time.monotonic() + (float("inf") if timeout is None else timeout)
        deadline = float("inf")
        while True:
            found = next((it for it in self._topics() if topic in (it.name, _as_in_ros(it))), None)
            if found is None and time.monotonic() >= end:
                raise Timeout(f"{self._why(topic, 'writes')} Or give the type, which needs no other participant.")
            if found is not None:
                try:
                    return self._type_of(found)
                except TypesError:
                    # Its description comes a little later than the endpoint.
                    deadline = min(deadline, time.monotonic() + TYPE_LOOKUP_TIMEOUT)
                    if time.monotonic() >= deadline or not self._native.reads_types():
                        raise
            time.sleep(0.02)

    def _type_of(self, topic: Topic) -> type[Any]:
        known = self._types or _registry.shipped()
        if topic.type_name in known._catalog["types"]:
            return known[topic.type_name]
        try:
            return _classes.class_of(self._native.announced(topic.name))
        except TypesError as error:
            raise TypesError(
                f"topic `{topic.name}` has the type `{topic.type_name}`, which is not known here: {error}. "
                "Load its file with `tidewire.load(FILE)`, and give its class"
            ) from None

    def _class(self, given: Any) -> Any:
        return (self._types or _registry.shipped())[given] if isinstance(given, str) else given

    def _why(self, topic: str, does: str) -> str:
        """Why no endpoint that `writes` or `reads` a topic is matched."""
        if mismatches := self._native.mismatches(topic):
            return f"the participant that {does} `{topic}` does not match: {' '.join(f'{it}.' for it in dict.fromkeys(mismatches))}"
        names = [it.name for it in self._topics() if (it.writers if does == "writes" else it.readers)]
        if topic in names:
            return f"a participant {does} `{topic}`; `tidewire why {topic} --domain {self.domain}` shows more."
        hint = suggest(topic, names) if names else "nor any other: is the domain right?"
        return f"no participant {does} `{topic}` in domain {self.domain}; {hint}{'' if hint.endswith('?') else '.'}"

    def wait(self, timeout: float | None = None) -> bool:
        """Waits until one of its readers may have a sample; False after `timeout` seconds. For one loop over several readers."""
        return self._native.wait(timeout)

    def close(self) -> None:
        """Closes its readers and writers, and leaves the domain. The end of the program does that, too."""
        _open.discard(self)
        for endpoint in list(self._endpoints):
            endpoint.close()
        self._native.close()

    def __repr__(self) -> str:
        return f"<tidewire.Participant {self.name!r} in domain {self.domain}>"


def _on_bus(topic: str, type_name: str) -> str:
    """ROS 2's `/chatter` is `rt/chatter` on the bus."""
    return f"rt{topic}" if topic.startswith("/") and _schema.is_ros(type_name) else topic


def _as_in_ros(topic: Topic) -> str:
    return topic.name[2:] if topic.name.startswith("rt/") and _schema.is_ros(topic.type_name) else topic.name


def _qos_overrides(
    reliable: bool | None, durable: bool | None, depth: int | None, partition: str | Sequence[str] | None, qos: str | None
) -> str:
    if depth is not None and not (isinstance(depth, int) and 0 < depth < 2**31):
        raise BusError(f"`depth={depth!r}` is no number of samples: give 1 or more")
    partitions = None if partition is None else words(partition)
    return json.dumps({"reliable": reliable, "durable": durable, "depth": depth, "partition": partitions, "qos": qos})


_open: weakref.WeakSet[Participant] = weakref.WeakSet()
os.register_at_fork(after_in_child=_native.forked)


@atexit.register
def _close_all() -> None:
    for participant in list(_open):
        participant.close()
