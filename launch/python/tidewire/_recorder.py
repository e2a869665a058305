"""A recorder inside this process, for test rigs."""

import atexit
import json
import os
from collections.abc import Sequence
from pathlib import Path

from . import _native
from ._bus import usual_domain, words
from ._closing import Closing
from ._errors import note


class Recorder(Closing):
    """Records until it is closed. `tidewire.record` makes it."""

    def __init__(self, path: Path, native: _native.Started) -> None:
        #: The folder of the recording.
        self.path = path
        self._native, self._has_ended = native, False
        while not json.loads(native.report()).get("ready") and not native.ends(0.02):
            pass
        self._process = os.getpid()
        atexit.register(self.close)

    @property
    def recorded(self) -> dict[str, int]:
        """How many samples of each topic are on disk."""
        return {name: counts.get("recorded", 0) for name, counts in json.loads(self._native.report())["topics"].items()}

    def close(self) -> None:
        """Drains the samples in flight, and closes the recording. Raises `RecordingError` if recording has failed."""
        atexit.unregister(self.close)
        if not self._has_ended and self._process == os.getpid():
            self._has_ended = True
            self._native.stop()
            self._native.ends(None)
            for name, counts in json.loads(self._native.report())["topics"].items():
                if missing := counts.get("lost", 0) + counts.get("refused", 0):
                    note(f"{missing:,} samples of `{name}` are not recorded")


def record(
    path: str | os.PathLike[str],
    topics: str | Sequence[str] = (),
    *,
    domain: int | None = None,
    types: str | Sequence[str | os.PathLike[str]] = (),
    interfaces: str | Sequence[str] = (),
    peers: str | Sequence[str] = (),
) -> Recorder:
    """Begins to record all topics of a domain, or those of some names or patterns, into a folder. An existing recording is continued.

    `types` are files and folders with the types of topics that are not shipped. Raises `RecordingError` if it cannot begin.
    """
    spec = {
        "name": "recorder",
        "kind": "record",
        "domain": usual_domain(domain),
        "network": {"interfaces": words(interfaces), "peers": words(peers)},
        "types": [os.fspath(it) for it in ([types] if isinstance(types, str | os.PathLike) else types)],
        "params": {"dir": os.path.abspath(path), "topics": words(topics), "drain_ms": 500},
    }
    return Recorder(Path(path), _native.Started(json.dumps(spec)))
