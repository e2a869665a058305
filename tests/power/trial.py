"""What a scenario is given, and the two ways in which it can have the power cut."""

import random
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from disk import START, Disk, Moment
from programs import Process, Programs

# A scenario yields a sentence for each thing that is wrong.
Complaints = Iterator[str]


@dataclass
class Trial:
    """One run of a scenario, on a disk of its own."""

    disk: Disk
    programs: Programs
    dice: random.Random
    wanted_cuts: int
    wear_seconds: float
    max_gigabytes_a_day: float
    cuts: int = field(default=0, init=False)

    def replay(self, since: Moment = START, also: Iterable[Moment] = ()) -> Iterator[Moment]:
        """Mounts in turn what cuts would have left: now, at the moments `also`, and before some of the flushes after `since`."""
        flushes = self.disk.flushes(since)
        chosen = self.dice.sample(flushes, min(self.wanted_cuts - 1, len(flushes)))
        for moment in self.disk.replay({*chosen, *also, self.disk.now()}):
            self.cuts += 1
            yield moment
            self.programs.kill_all()

    def cut(self, *processes: Process) -> None:
        """Cuts the power of these processes now, while all others go on."""
        self.cuts += 1
        self.disk.cut(*(process.popen for process in processes))

    def verify(self, recording: Path, when: str) -> Complaints:
        done = self.programs.run("verify", "-d", recording)
        if done.returncode != 0:
            yield f"verify {when}: {(done.stdout + done.stderr).strip()}"


Scenario = Callable[[Trial], Complaints]
