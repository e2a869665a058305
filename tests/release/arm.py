"""Runs the aarch64 `tidewire-edge` as a robot, with the x86-64 `tidewire` as its office.

    python arm.py TIDEWIRE TIDEWIRE_EDGE FOLDER [LIBRARIES KERNEL]

With the last two, which robots.py describes, the robot is a virtual machine with pages of 16 KiB.
"""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from image import run
from recorders import TIMEOUT_SECONDS, expect, logs_on_failure, say, until
from robots import Robot, on_16k_kernel, on_this_kernel

OFFICE_BUS = ["--domain", "1", "--interface", "lo", "--types", "types"]
ROBOT_BUS = "--domain 2 --interface lo"
TYPES = "module check { struct Frame { long number; string pixels; }; };"
LAUNCH_FILE = """version: 1
sites:
  robot: {domain: 2, interfaces: lo}
site: robot
nodes:
  bridge:
    kind: bridge
    params: {site: robot, connect: "tcp/${env:OFFICE}:7447", send: [readings], receive: [frames]}
"""

READINGS = [{"number": number, "pixels": f"reading {number}"} for number in range(100)]
FRAME_KIB = 900
BURST_FRAMES = 24
HELD_FRAMES = 8


def frame(number: int) -> dict[str, int | str]:
    """A large sample, in which a byte that was zeroed shows."""
    return {"number": number, "pixels": f"{number:04}" * (FRAME_KIB * 256)}


class Office:
    """Runs `tidewire` in one folder."""

    def __init__(self, binary: Path, work: Path) -> None:
        self.binary, self.work = binary, work

    def run(self, *args: str, stdin: str = "") -> str:
        """Runs a command to its end, and returns what it prints."""
        command = [str(self.binary), *args]
        return subprocess.check_output(command, input=stdin, text=True, cwd=self.work, timeout=TIMEOUT_SECONDS)

    def start(self, *args: str) -> subprocess.Popen[str]:
        """Starts a command on the office's bus, with its output in a log."""
        with (self.work / f"office-{args[0]}.log").open("a") as log:
            command = [str(self.binary), *args, *OFFICE_BUS]
            return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, text=True, cwd=self.work)

    def query(self, recording: str, sql: str) -> Any:
        """The rows of a result."""
        return json.loads(self.run("query", "-d", recording, "--json", sql))


def stop(process: subprocess.Popen[str]) -> None:
    """Presses Ctrl-C, and expects success."""
    process.send_signal(signal.SIGINT)
    expect(process.wait(TIMEOUT_SECONDS) == 0, f"{process.args!r} failed")


def check_frames(office: Office, robot: Robot) -> None:
    """The robot's bridge writes frames into shared memory, where they wait for a recorder that is stopped."""
    camera = office.start("topic", "pub", "frames", "check::Frame", "-")

    def send(*numbers: int) -> None:
        assert camera.stdin
        camera.stdin.writelines(json.dumps(frame(number)) + "\n" for number in numbers)
        camera.stdin.flush()

    def is_connected() -> bool:
        topic = json.loads(robot.run(f"tidewire-edge topic info frames --json {ROBOT_BUS}"))
        return bool(topic["writers"] and topic["readers"])

    def recorded_frames() -> int:
        recording = json.loads(robot.run("tidewire-edge info -d from-arm --json"))
        return sum(topic["samples"] for topic in recording["topics"])

    def used_frames() -> float:
        return int(robot.run("du -sk /dev/shm").split()[0]) / FRAME_KIB

    say("the office's frames cross the bridge")
    robot.run(f"tidewire-edge record frames -d from-arm {ROBOT_BUS} >&2 & recorder=$!")
    until("the recorder has found the bridge", is_connected)
    send(0)
    until("the first frame is recorded", lambda: recorded_frames() == 1)
    idle = used_frames()

    say("they wait in shared memory for a recorder that is stopped")
    burst = range(1, 1 + BURST_FRAMES)
    robot.run("kill -STOP $recorder")
    send(*burst)
    until("the burst is in shared memory", lambda: used_frames() > idle + BURST_FRAMES - 4)
    robot.run("kill -CONT $recorder")
    until("the burst is recorded", lambda: recorded_frames() == burst.stop)

    say("the recorder holds the next frames, beside memory that is free again")
    held = range(burst.stop, burst.stop + HELD_FRAMES)
    robot.run("kill -STOP $recorder")
    send(*held)
    # Without a kernel of its own, qemu ignores the call that releases memory.
    if robot.has_own_kernel:
        say("the bridge is trimmed")
        # An emulated node uses too much CPU to count as idle, which is the other reason for a trim.
        with robot.short_of_memory():
            until("only the held frames use memory", lambda: abs(used_frames() - idle - HELD_FRAMES) < 3)
    robot.run("kill -CONT $recorder")
    until("the held frames are recorded", lambda: recorded_frames() == held.stop)
    robot.run("kill -TERM $recorder && wait $recorder")

    say("x86-64 reads the robot's recording")
    robot.download("from-arm", office.work)
    office.run("verify", "-d", "from-arm")
    rows = office.query("from-arm", "SELECT number, pixels FROM frames ORDER BY number")
    damaged = [number for number in range(held.stop) if frame(number) not in rows]
    expect(not damaged, f"frames are damaged or missing: {damaged}")


def check_readings(office: Office, robot: Robot) -> None:
    """The robot replays a recording of x86-64, and its bridge sends the samples back."""
    say("the robot reads a recording of x86-64")
    recorder = office.start("record", "originals", "-d", "from-x86")
    lines = "".join(json.dumps(reading) + "\n" for reading in READINGS)
    office.run("topic", "pub", "originals", "check::Frame", "-", *OFFICE_BUS, stdin=lines)
    until("the office has recorded", lambda: len(office.query("from-x86", "SELECT 1 FROM originals")) == len(READINGS))
    stop(recorder)
    robot.upload(office.work / "from-x86")
    robot.run("tidewire-edge verify -d from-x86")

    say("its replay crosses the bridge")
    recorder = office.start("record", "readings", "-d", "returned")
    sql = "SELECT DISTINCT number, pixels FROM readings ORDER BY number"

    # The first replay may begin before the office's recorder has found the topic.
    def replay() -> bool:
        robot.run(f"tidewire-edge replay -d from-x86 --remap originals:=readings --wait 60 {ROBOT_BUS}")
        return bool(office.query("returned", sql) == READINGS)

    until("the office has the readings", replay)
    stop(recorder)


def main(binary: Path, edge: Path, work: Path, *virtual_machine: Path) -> None:
    """Runs all checks."""
    expect(os.getpid() == 1, "run it through .ci/release-check.sh, in namespaces of its own")
    run("ip", "link", "set", "lo", "up", "multicast", "on")
    run("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")
    with logs_on_failure(work):
        office = Office(binary, work)
        match virtual_machine:
            case [libraries, kernel]:
                robot = on_16k_kernel(edge, libraries, kernel, work)
            case _:
                robot = on_this_kernel(edge, work)
        (work / "types").mkdir()
        (work / "types/check.idl").write_text(TYPES)
        (work / "robot.yaml").write_text(LAUNCH_FILE)
        robot.upload(work / "robot.yaml")

        listen = ["--listen", "tcp/127.0.0.1:7447"]
        bridge = office.start("bridge", "--site", "office", *listen, "--send", "frames", "--receive", "readings")
        # Only a node of a launch file is told to trim.
        robot.run(f"OFFICE={robot.office_address} tidewire-edge up robot.yaml --for 0 >&2 & launcher=$!")
        check_frames(office, robot)
        check_readings(office, robot)
        robot.run("kill -TERM $launcher && wait $launcher")
        stop(bridge)


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
