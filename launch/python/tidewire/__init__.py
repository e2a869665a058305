"""Tidewire in Python: its recordings, and its DDS bus.

Start at `open` or `read` for recordings, at `Participant` for the bus, and at `load` or `tidewire.types` for types.
"""

from ._bus import Participant, Topic
from ._classes import Struct, decode, encode
from ._errors import (
    BusError,
    Closed,
    Error,
    Note,
    QueryError,
    RecordingError,
    SampleError,
    Timeout,
    TypesError,
)
from ._native import VERSION, Sample
from ._reader import Reader
from ._recorder import Recorder, record
from ._recording import Recording, open, read
from ._registry import Types, load, parse
from ._writer import Writer

__version__ = VERSION

__all__ = [
    "BusError",
    "Closed",
    "Error",
    "Note",
    "Participant",
    "QueryError",
    "Reader",
    "Recorder",
    "Recording",
    "RecordingError",
    "Sample",
    "SampleError",
    "Struct",
    "Timeout",
    "Topic",
    "Types",
    "TypesError",
    "Writer",
    "decode",
    "encode",
    "load",
    "open",
    "parse",
    "read",
    "record",
]
