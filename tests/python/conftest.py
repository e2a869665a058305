"""Tests of the installed wheel: `deploy/wheel.sh test`."""

import itertools
import os
import socket
import subprocess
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


@pytest.fixture(autouse=True)
def shared_memory():
    """Under `.ci/isolate.sh`, each test has an empty /dev/shm, whatever the tests before it have left."""
    if not os.environ.get("TEST_IS_ISOLATED"):
        yield
        return
    subprocess.run(["mount", "--types", "tmpfs", "tmpfs", "/dev/shm"], check=True)
    yield
    # A participant that is not yet collected may still map a segment.
    subprocess.run(["umount", "--lazy", "/dev/shm"], check=True)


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
