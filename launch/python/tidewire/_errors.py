"""Exceptions and warnings. Each message says what to do."""

import difflib
import os
import sys
import warnings
from collections.abc import Iterable
from types import FrameType


class Error(Exception):
    """The base of all of Tidewire's exceptions."""


class BusError(Error):
    """A participant, reader or writer cannot be created, or has failed."""


class Closed(Error):
    """It has been closed."""


class QueryError(Error):
    """A SQL statement is invalid, or has failed."""


class RecordingError(Error):
    """A recording or a file cannot be read or written, or a part of it is damaged."""


class SampleError(Error, ValueError):
    """A value does not fit its type."""


class Timeout(Error, TimeoutError):
    """A wait has timed out."""


class TypesError(Error, LookupError):
    """A type is unknown, or its file is wrong."""


class Note(UserWarning):
    """A warning: the operation continues."""


for _class in (Error, *Error.__subclasses__(), Note):
    _class.__module__ = "tidewire"


def note(text: str) -> None:
    """Warns at the line of the user's code that has led here."""
    level = 1
    frame: FrameType | None = sys._getframe()
    while frame is not None and frame.f_code.co_filename.startswith(os.path.dirname(__file__) + os.sep):
        level, frame = level + 1, frame.f_back
    warnings.warn(text, Note, stacklevel=level)


def suggest(name: str, known: Iterable[str]) -> str:
    """The end of a message about a name that is none of those known."""
    names = sorted(known)
    near = difflib.get_close_matches(name, names, n=1)
    if near:
        return f"did you mean `{near[0]}`?"
    more = f" and {len(names) - 12} more" if len(names) > 12 else ""
    return f"there are {', '.join(names[:12])}{more}" if names else "there are none"
