"""A node of the kind `python`: a user's function as a detector or an enrichment."""

import collections
import functools
import importlib.util
import inspect
import io
import json
import numbers
import os
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any

from . import _native, _registry
from ._bus import TYPE_LOOKUP_TIMEOUT, Participant, Topic
from ._classes import Struct
from ._errors import Error, Timeout, TypesError, suggest
from ._events import Events
from ._reader import Reader
from ._writer import Writer

#: Seconds between two polls for topics, and two reports.
_TICK = 0.05

#: Samples taken from one reader before the next reader is served.
_MAX_SAMPLES_PER_TURN = 256


class _NoOutput(Error):
    """A fatal error in the function's output: every other sample would fail too."""


def run(host: _native.Hosted) -> None:
    """Runs until the launcher stops it."""
    spec = json.loads(host.spec)
    # Its output is a log, which a user may be tailing.
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    function = _function(spec["params"])
    types = _registry.load(*spec["types"])
    with Participant(spec["domain"], spec["name"], types=types, qos=spec["qos"], **spec["network"]) as bus:
        node, due = _Node(bus, function, spec), 0.0
        while not host.is_stopping():
            if time.monotonic() >= due:
                node.tick()
                host.report(json.dumps(node.report()))
                due = time.monotonic() + _TICK
            if not node.work():
                bus.wait(_TICK)
        # Sources have stopped first: drain their last samples.
        end = time.monotonic() + 1.0
        while node.work() and time.monotonic() < end:
            pass
        node.events.close(float("inf"))
        host.report(json.dumps(node.report()))


def _function(params: dict[str, Any]) -> Callable[[Any], Any]:
    file, name = params["file"], params["function"]
    title = os.path.splitext(os.path.basename(file))[0]
    found = importlib.util.spec_from_file_location(title, file)
    if not os.path.isfile(file) or found is None or found.loader is None:
        raise Error(f"there is no Python file {file}: name one that ends in `.py`, from the folder of the launch file")
    sys.path.insert(0, os.path.dirname(os.path.abspath(file)))
    module = importlib.util.module_from_spec(found)
    sys.modules.setdefault(title, module)
    found.loader.exec_module(module)
    given: Any = getattr(module, name, None)
    if not callable(given):
        known = [word for word, it in vars(module).items() if callable(it) and it.__module__ == title]
        raise Error(f"{file} has no function `{name}`; {suggest(name, known)}")
    args = params.get("args", {})
    is_class = isinstance(given, type)
    try:
        inspect.signature(given).bind(*([] if is_class else ["sample"]), **args)
    except TypeError as error:
        raise Error(
            f"`{name}` has to take {'' if is_class else 'a sample, and '}the node's `args` as keywords: {error}"
        ) from None
    function: Callable[[Any], Any] = given(**args) if is_class else functools.partial(given, **args)
    if not callable(function):
        raise Error(f"the class `{name}` needs a method `__call__(self, sample)`")
    if inspect.iscoroutinefunction(given):
        raise Error(f"`{name}` is called for each sample, and not awaited: take `async` away")
    return function


class _Node:
    def __init__(self, bus: Participant, function: Callable[[Any], Any], spec: dict[str, Any]) -> None:
        params, remap = spec["params"], spec["remap"]
        self.bus, self.function, self.params = bus, function, params
        self.output: str = remap.get(output := params.get("output", "anomaly"), output)
        self.patterns: list[str] = [remap.get(it, it) for it in params["topics"]]
        self.readers: dict[str, Reader[Any] | None] = {}
        self.first_lookup: dict[str, float] = {}
        self.writer: Writer[Any] | None = None
        self.refused = 0
        self.failures: collections.Counter[str] = collections.Counter()
        self.events = Events(params["function"], params.get("threshold", 0.0), params.get("calm_s", 1.0), self.publish)
        # Accept ROS 2's topic names, too.
        self.patterns += [f"rt{it}" for it in self.patterns if it.startswith("/")]
        self.has_profile = spec["qos"] is not None
        bus._native.follow(self.patterns, [self.output, "_tidewire/*"])

    def tick(self) -> None:
        self.events.close(time.monotonic())
        for topic in self.bus._topics():
            is_ours = topic.name == self.output or topic.name.startswith("_tidewire/")
            is_new = topic.writers and topic.name not in self.readers and not is_ours
            if is_new and any(_native.selects(it, topic.name) for it in self.patterns):
                self.open(topic)

    def open(self, topic: Topic) -> None:
        try:
            cls = self.bus._type_of(topic)
        except TypesError as error:
            since = self.first_lookup.setdefault(topic.name, time.monotonic())
            if self.bus._native.reads_types() and time.monotonic() < since + TYPE_LOOKUP_TIMEOUT:
                return
            message = f"topic `{topic.name}` has the type `{topic.type_name}`, which is not known: name its folder in `types`"
            if topic.name in self.patterns:
                raise Error(message) from error
            print(message, file=sys.stderr)
            self.readers[topic.name] = None
            return
        self.readers[topic.name] = self.bus.reader(topic.name, cls)

    def work(self) -> bool:
        """Passes the available samples to the function. False if there were none."""
        has_taken = False
        for reader in filter(None, self.readers.values()):
            for _ in range(_MAX_SAMPLES_PER_TURN):
                if (sample := reader.take()) is None:
                    break
                has_taken = True
                try:
                    if (result := self.function(sample)) is not None:
                        self.handle_result(sample, result)
                except _NoOutput:
                    raise
                except Exception as error:  # noqa: BLE001, one sample that makes the function fail must not stop the others
                    if not self.failures[type(error).__name__]:
                        traceback.print_exc()
                    self.failures[type(error).__name__] += 1
        return has_taken

    def handle_result(self, sample: _native.Sample[Any], result: Any) -> None:
        if isinstance(result, Struct):
            if "output" not in self.params and type(result).__name__ != "Anomaly":
                raise _NoOutput(
                    f"`{self.params['function']}` returns a {type(result).__name__}: say in `output` which topic that goes to"
                )
            self.publish(result, sample.time_ns)
        elif isinstance(result, numbers.Real) or type(result).__name__ in ("bool", "bool_"):
            self.events.see(sample, float(result))
        else:
            raise TypeError(
                f"the function has returned a {type(result).__name__}: return a score, True or False, an object of a topic's type, or None"
            )

    def publish(self, data: Struct, time_ns: int | None = None) -> None:
        if self.writer is None:
            is_event = type(data).__name__ == "Anomaly" and not self.has_profile
            self.writer = self.bus.writer(self.output, type(data), durable=is_event or None)
        if not isinstance(data, self.writer.type):
            both = f"{self.writer.type.__name__} and {type(data).__name__}"
            raise _NoOutput(f"a topic has one type, but `{self.params['function']}` gives {both}: make two nodes of it")
        try:
            self.writer.write(data, time_ns)
        except Timeout:
            self.refused += 1

    def report(self) -> dict[str, Any]:
        readers = list(filter(None, self.readers.values()))
        notes = [f"{count:,} times {name}: see its log" for name, count in self.failures.items()]
        for count, what in (
            (sum(it.lost for it in readers), "lost on the way"),
            (sum(it.undecodable for it in readers), "not of their type"),
        ):
            notes += [f"{count:,} samples {what}"] if count else []
        if not readers:
            notes.append(f"waiting: {self.bus._why(self.patterns[0], 'writes')}")
        counts = self.writer and {"written": self.writer.written, "unread": self.writer.unread, "refused": self.refused}
        return {
            "ready": True,
            "topics": {self.output: counts} if counts else {},
            "note": ", ".join(notes),
            "details": {"failures": self.failures},
        }
