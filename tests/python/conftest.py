"""Tests of the installed wheel: `deploy/wheel.sh test`."""

import itertools
import os
import sys

import pytest

import tidewire
from helpers import Program

DOMAINS = itertools.cycle(range(50, 100))


@pytest.fixture(autouse=True)
def domain(monkeypatch, tmp_path):
    """Each test has a domain, a folder and a cache of its own, and the environment's programs first on its PATH."""
    number = next(DOMAINS)
    monkeypatch.setenv("TIDEWIRE_DOMAIN", str(number))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", f"{os.path.dirname(sys.executable)}:/usr/bin:/bin")
    monkeypatch.chdir(tmp_path)
    return number


@pytest.fixture
def bus():
    with tidewire.Participant(name="test") as participant:
        yield participant


@pytest.fixture
def start():
    """Starts programs, which end with the test."""
    started = []

    def start(*words):
        started.append(Program(words))
        return started[-1]

    yield start
    for program in started:
        program.end()
