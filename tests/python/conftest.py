"""Tests of the installed wheel: `deploy/wheel.sh test`."""

import itertools
import os
import socket
import sys

import pytest

import tidewire
from helpers import Program

# Processes that run tests side by side have ranges of their own.
FIRST_DOMAIN = 50 + 25 * int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:])
DOMAINS = itertools.cycle(range(FIRST_DOMAIN, FIRST_DOMAIN + 25))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """In CI a test that cannot run fails."""
    report = yield
    if report.skipped and os.environ.get("CI"):
        report.outcome = "failed"
    return report


@pytest.fixture(autouse=True)
def domain(monkeypatch, tmp_path):
    """Each test has a domain, a folder and a cache of its own, and the environment's programs first on its PATH."""
    number = next(DOMAINS)
    monkeypatch.setenv("TIDEWIRE_DOMAIN", str(number))
    monkeypatch.setenv("COLUMNS", "10000")  # messages that tests search are not wrapped
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", f"{os.path.dirname(sys.executable)}:/usr/bin:/bin")
    monkeypatch.chdir(tmp_path)
    return number


@pytest.fixture
def bus():
    with tidewire.Participant(name="test") as participant:
        yield participant


@pytest.fixture
def port():
    """A TCP port that a server can listen on. The kernel offers it to no other socket during the test."""
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        yield reservation.getsockname()[1]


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
