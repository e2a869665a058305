#!/usr/bin/env python3
"""Measures what 20 and 200 robots cost the office of `tidewire init fleet`.

    tests/scripts/fleet-scale.py target/release

A robot is a durable bridge with its own credential, and a publisher of `/imu` in its own DDS
domain. All run in a network namespace that has only loopback. The exit code is 1 if ten times the
robots cost the office more than twelve times its CPU or memory.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

FLEETS = (20, 200)
MAX_GROWTH = 12
SAMPLES_PER_SECOND = 2
MEASURED_SECONDS = 30
JOIN_SECONDS = 300
ADDRESS = "127.0.0.1:17447"
# The ports of DDS domains above 101 are among those that Linux hands out by default.
EPHEMERAL_PORTS = "58000 65535"


@dataclass
class Cost:
    cores: float
    megabytes: float
    samples_per_second: float


class Fleet:
    def __init__(self, programs: Path, stack: ExitStack) -> None:
        self.programs = programs
        self.stack = stack
        self.home = stack.enter_context(tempfile.TemporaryDirectory())

    def command(self, line: str) -> list[str]:
        program, *arguments = line.split()
        return [str(self.programs / program), *arguments]

    def run(self, line: str) -> str:
        command = self.command(line)
        return subprocess.check_output(command, cwd=self.home, text=True)

    def start(self, line: str) -> int:
        with open(Path(self.home) / "log", "a") as log:
            process = subprocess.Popen(self.command(line), cwd=self.home, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.send_signal, signal.SIGINT)
        return process.pid

    def start_robot(self, number: int) -> None:
        name = f"robot{number}"
        bus = f"--ros --domain {number} --interface lo"
        link = f"--site {name} --connect tcp/{ADDRESS} --credential {name}.pem --durable {name}"
        self.start(f"tidewire-edge bridge {bus} {link} --send /imu --receive /diagnostics")
        message = "/imu sensor_msgs/msg/Imu {}"
        self.start(f"tidewire-edge topic pub {message} {bus} --rate {SAMPLES_PER_SECOND}")

    def recorded(self) -> tuple[int, int]:
        """The robots and the samples in the office's recording."""
        sql = 'SELECT count(DISTINCT point) AS robots, count(*) AS samples FROM "/imu"'
        command = [*self.command("tidewire query -d office/recording --json"), sql]
        answer = subprocess.run(command, check=False, cwd=self.home, capture_output=True)
        row = json.loads(answer.stdout)[0] if answer.returncode == 0 else {}
        return row.get("robots", 0), row.get("samples", 0)


def with_descendants(pid: int) -> list[int]:
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    children = [int(child) for listed in lists for child in listed.read_text().split()]
    return [pid, *(found for child in children for found in with_descendants(child))]


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def own_megabytes(pid: int) -> float:
    """Leaves out the program's code, whose share depends on how many processes run it."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    own = [line for line in lines if line.startswith(("Pss_Anon:", "Pss_Shmem:"))]
    return sum(int(line.split()[1]) for line in own) * 1024 / 1e6


def measure(fleet: Fleet, robots: int) -> Cost:
    fleet.run("tidewire init fleet")
    for number in range(1, robots + 1):
        fleet.run(f"tidewire fleet issue robot{number}")
    office = fleet.start(f"tidewire up fleet-office.yaml --for 0 domain:=0 listen:={ADDRESS}")
    for number in range(1, robots + 1):
        fleet.start_robot(number)
        time.sleep(0.2)

    deadline = time.monotonic() + JOIN_SECONDS
    while (joined := fleet.recorded()[0]) < robots:
        print(f"{joined} of {robots} robots are recorded", file=sys.stderr)
        if time.monotonic() > deadline:
            sys.exit((Path(fleet.home) / "log").read_text()[-4000:])
        time.sleep(5)
    time.sleep(10)

    processes = with_descendants(office)
    samples, began = fleet.recorded()[1], time.monotonic()
    used = sum(map(cpu_seconds, processes))
    time.sleep(MEASURED_SECONDS)
    used = sum(map(cpu_seconds, processes)) - used
    samples, seconds = fleet.recorded()[1] - samples, time.monotonic() - began
    return Cost(used / seconds, sum(map(own_megabytes, processes)), samples / seconds)


def enter_own_network() -> None:
    """Starts this script again in a new namespace, and returns only there."""
    if "--isolated" not in sys.argv:
        unshare = ["unshare", "--net", "--map-root-user"]
        os.execvp("unshare", [*unshare, sys.executable, *sys.argv, "--isolated"])
    subprocess.check_call(["ip", "link", "set", "lo", "up", "multicast", "on"])
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text(EPHEMERAL_PORTS)


def main() -> int:
    enter_own_network()
    costs = []
    for robots in FLEETS:
        with ExitStack() as stack:
            cost = measure(Fleet(Path(sys.argv[1]).resolve(), stack), robots)
            print(
                f"{robots} robots: {cost.cores:.1%} of a core, {cost.megabytes:.0f} MB, "
                f"{cost.samples_per_second:.0f} samples/s recorded",
                flush=True,
            )
        costs.append(cost)

    small, large = costs
    cpu, memory = large.cores / small.cores, large.megabytes / small.megabytes
    print(f"{cpu:.1f} times the CPU, {memory:.1f} times the memory")
    return int(max(cpu, memory) > MAX_GROWTH)


if __name__ == "__main__":
    sys.exit(main())
