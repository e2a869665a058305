"""The promise to programs: what `tests/api/python.txt` lists stays. `TIDEWIRE_BLESS=1` adds to it, and never removes."""

import inspect
import os

import tidewire
from helpers import ROOT

SNAPSHOT = ROOT / "tests/api/python.txt"
SPECIAL = {"__init__", "__enter__", "__aenter__", "__iter__", "__aiter__", "__getitem__", "__len__", "__arrow_c_stream__"}


def items(name, value):
    yield name
    if inspect.isclass(value):
        yield from (f"{name} is {base.__name__}" for base in value.__mro__[1:-1] if not base.__name__.startswith("_"))
        for own in (it for it in value.__mro__ if it.__module__.startswith("tidewire")):
            for member in {*vars(own), *inspect.get_annotations(own)}:
                if member in SPECIAL or not member.startswith("_"):
                    yield from items(f"{name}.{member}", getattr(value, member, None))
    elif inspect.isfunction(value):
        for position, it in enumerate(inspect.signature(value).parameters.values()):
            yield f"{name}({it.name})"
            if it.kind in (it.POSITIONAL_ONLY, it.POSITIONAL_OR_KEYWORD):
                yield f"{name}({it.name}) at {position}"
            if it.default is not it.empty:
                yield f"{name}({it.name}) is optional"


def test_the_public_api_stays():
    now = {item for name in tidewire.__all__ for item in items(name, getattr(tidewire, name))}
    released = set(SNAPSHOT.read_text().splitlines())
    assert not released - now, "released, and gone or changed"
    if "TIDEWIRE_BLESS" in os.environ:
        SNAPSHOT.write_text("".join(f"{it}\n" for it in sorted(now)))
    else:
        assert not now - released, "new: run this test with TIDEWIRE_BLESS=1"
