#!/usr/bin/env python3
"""Cuts the power at many moments of each kind of work, and checks what Tidewire makes of the remains.

A seed fixes the choices of a run, but not its timing. The exit code is 1 if something is wrong, and 2 if this machine lacks what
the run needs.
"""

import argparse
import collections
import itertools
import os
import random
import re
import signal
import sys
import tempfile
from pathlib import Path

import commands
import links
import recordings
import wear
from disk import CACHES, FILE_SYSTEMS, Disk, lacking
from programs import Programs
from trial import Complaints, Scenario, Trial

ISOLATE = Path(__file__).resolve().parents[2] / ".ci/isolate.sh"
CANNOT_RUN = 2
MAX_COMPLAINT_CHARACTERS = 600


def harness(trial: Trial) -> Complaints:
    """Shows that the disk keeps what is synced, and loses what is not."""
    synced = trial.disk.path / "synced"
    unsynced = trial.disk.path / "unsynced"
    content = b"x" * 10_000
    synced.write_bytes(content)
    trial.disk.write_back()
    unsynced.write_bytes(content)
    trial.disk.cut()
    if synced.read_bytes() != content:
        yield "a synced file is lost"
    if unsynced.exists() and unsynced.read_bytes() == content:
        yield "an unsynced file has survived"


CUTTING_SCENARIOS: dict[str, Scenario] = {"harness": harness, **recordings.SCENARIOS, **commands.SCENARIOS, **links.SCENARIOS}
SCENARIOS = CUTTING_SCENARIOS | wear.SCENARIOS


class Campaign:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.binary: Path = arguments.binary.resolve()
        self.names: list[str] = arguments.scenarios or list(CUTTING_SCENARIOS)
        self.file_systems: list[str] = arguments.fs or list(FILE_SYSTEMS)
        self.caches: list[str] = arguments.cache or list(CACHES)
        self.cuts_per_trial: int = arguments.each
        self.wear_seconds: float = arguments.wear_seconds
        self.max_gigabytes_a_day: float = arguments.max_wear
        self.cuts = 0
        self.has_failed = False

    def run_round(self, seed: int) -> None:
        """Runs each scenario once. From one seed to the next, each gets the next file system, and in time every cache with it."""
        for position, name in enumerate(self.names):
            turn = seed + position
            file_system = self.file_systems[turn % len(self.file_systems)]
            cache = self.caches[(seed + turn // len(self.file_systems)) % len(self.caches)]
            print(f"{name} --fs {file_system} --cache {cache} --seed {seed}", flush=True)
            self.run_trial(SCENARIOS[name], file_system, cache, seed)

    def run_trial(self, scenario: Scenario, file_system: str, cache: str, seed: int) -> None:
        with (
            tempfile.TemporaryDirectory(prefix="power-") as folder,
            Disk(Path(folder, "disk"), FILE_SYSTEMS[file_system], CACHES[cache], seed) as disk,
            Programs(self.binary, Path(folder, "work")) as programs,
        ):
            trial = Trial(disk, programs, random.Random(seed), self.cuts_per_trial, self.wear_seconds, self.max_gigabytes_a_day)
            complaints = collections.Counter(without_specifics(complaint, disk) for complaint in scenario(trial))

        for complaint, count in complaints.most_common():
            print(f"    WRONG, {count} times: {complaint[:MAX_COMPLAINT_CHARACTERS]}", flush=True)
        self.cuts += trial.cuts
        self.has_failed |= bool(complaints)


def without_specifics(complaint: str, disk: Disk) -> str:
    """Removes times and the disk's path, so that equal complaints are counted together."""
    return re.sub(r"\S*T\d\d:\S*", "", complaint.replace(str(disk.path), "")).strip()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the program `tidewire`")
    parser.add_argument("scenarios", nargs="*", help=f"by default all that cut the power: {', '.join(SCENARIOS)}")
    parser.add_argument("--fs", action="append", choices=FILE_SYSTEMS, help="by default all in turn")
    parser.add_argument(
        "--cache", action="append", choices=CACHES, help="what survives of unflushed writes; by default all in turn"
    )
    parser.add_argument("--each", type=int, default=15, help="cuts in each run of a scenario")
    parser.add_argument("--cuts", type=int, default=0, help="repeat the scenarios with further seeds until this many are made")
    parser.add_argument("--wear-seconds", type=float, default=30, help="how long wear is measured")
    parser.add_argument("--max-wear", type=float, default=7, help="in GB a day; at 7, a card that endures 30 TB lasts ten years")
    parser.add_argument("--seed", type=int, default=0)
    arguments = parser.parse_args()
    if unknown := set(arguments.scenarios) - set(SCENARIOS):
        parser.error(f"no such scenario: {', '.join(unknown)}")
    return arguments


def enter_namespaces() -> None:
    """Starts this program again with mounts and a network of its own, unless it has them or has tried."""
    if "TEST_IS_ISOLATED" not in os.environ and "POWER_HAS_TRIED_ISOLATION" not in os.environ:
        os.environ["POWER_HAS_TRIED_ISOLATION"] = "1"
        os.execv(ISOLATE, [str(ISOLATE), sys.executable, "-B", *sys.argv])


def main() -> int:
    arguments = parse_arguments()
    enter_namespaces()
    # `deploy/setup.sh test` unpacks the broker beside the Python of the tests.
    os.environ["PATH"] += f":/usr/sbin:{sys.prefix}/programs/bin:{sys.prefix}/programs/sbin"
    # An exception unmounts the disk and ends the programs.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    campaign = Campaign(arguments)
    needs = {need for name in campaign.file_systems for need in lacking(FILE_SYSTEMS[name])}
    if "TEST_IS_ISOLATED" not in os.environ:
        needs.add("the right to make namespaces")
    if needs:
        print(f"power cuts need {', '.join(sorted(needs))}", file=sys.stderr)
        return CANNOT_RUN

    for seed in itertools.count(arguments.seed):
        campaign.run_round(seed)
        if campaign.cuts >= arguments.cuts or campaign.cuts == 0:
            break
    print(f"{campaign.cuts} cuts, {'SOMETHING IS WRONG' if campaign.has_failed else 'nothing is wrong'}")
    return int(campaign.has_failed)


if __name__ == "__main__":
    sys.exit(main())
