"""Compares the results of generated SQL statements in `tidewire serve` with those in DuckDB.

A seed determines the rows, and with a number one statement. A statement that fails is shrunk, and printed in both dialects.
Start reading at `statements.py`; `forms.py` lists the expressions, and `refusals.py` the errors that are no failure.
"""

import argparse
import itertools
import random
import sys
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from compare import difference
from dice import Dice, shrink
from engines import Reference, Refused, Tidewire, serve
from model import Statement
from refusals import allowed_refusal
from statements import statement

MAX_FAILURES = 5
# A generator that drifts into statements without an answer, or without rows, would pass without testing much.
MIN_SHARE_WITH_ROWS = 0.6


class Outcome(Enum):
    SAME = "same rows"
    EMPTY = "no rows in either"
    REFUSED = "refused as listed"
    UNCHECKED = "refused by DuckDB"
    WRONG = "wrong"
    ERROR = "failed with an error"


FAILURES = [Outcome.WRONG, Outcome.ERROR]


@dataclass(frozen=True)
class Verdict:
    outcome: Outcome
    detail: str = ""


@dataclass(frozen=True)
class Judge:
    tidewire: Tidewire
    reference: Reference

    def verdict(self, case: Statement) -> Verdict:
        try:
            expected = self.reference.run(case)
        except Refused as error:
            return Verdict(Outcome.UNCHECKED, str(error))
        try:
            found = self.tidewire.run(case.ours)
        except Refused as error:
            refusal = allowed_refusal(case.ours, str(error))
            return Verdict(Outcome.REFUSED, refusal.name) if refusal else Verdict(Outcome.ERROR, str(error))
        if detail := difference(case, found, expected):
            return Verdict(Outcome.WRONG, detail)
        return Verdict(Outcome.SAME if expected.num_rows else Outcome.EMPTY)

    def check(self, seed: int, number: int) -> Outcome:
        dice = Dice(random.Random(f"{seed} {number}"))
        case = statement(dice)
        verdict = self.verdict(case)
        if verdict.outcome in FAILURES:
            # The statement comes first, in case that shrinking meets one that stops the server.
            print(f"--seed {seed} --only {number}: {verdict.outcome.value}\n  generated: {case.ours}", flush=True)
            small = shrink(dice.drawn, statement, lambda it: len(it.ours), lambda it: self.verdict(it).outcome is verdict.outcome)
            print(f"  shrunk:    {small.ours}\n  in DuckDB: {small.duckdb}\n  {self.verdict(small).detail}\n", flush=True)
        return verdict.outcome


def count_failures(outcomes: Counter[Outcome]) -> int:
    return sum(outcomes[outcome] for outcome in FAILURES)


def run_seed(program: Path, seed: int, numbers: Iterable[int], outcomes: Counter[Outcome]) -> None:
    with serve(program, seed) as tidewire:
        judge = Judge(tidewire, Reference(seed))
        for number in numbers:
            outcomes[judge.check(seed, number)] += 1
            if count_failures(outcomes) >= MAX_FAILURES:
                return


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the tidewire binary")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--statements", type=int, default=2000, help="how many statements each seed gives")
    parser.add_argument("--seconds", type=float, default=0, help="go on with the next seeds for this long")
    parser.add_argument("--only", type=int, metavar="NUMBER", help="repeat one statement of the seed")
    options = parser.parse_args()

    numbers = range(options.statements) if options.only is None else [options.only]
    deadline = time.monotonic() + options.seconds
    outcomes: Counter[Outcome] = Counter()
    for seed in itertools.count(options.seed):
        run_seed(options.program, seed, numbers, outcomes)
        if time.monotonic() >= deadline or count_failures(outcomes) >= MAX_FAILURES:
            break
    print(f"seeds {options.seed} to {seed}:", ", ".join(f"{count} {outcome.value}" for outcome, count in outcomes.most_common()))
    if count_failures(outcomes):
        sys.exit(1)
    if options.only is None and outcomes[Outcome.SAME] < MIN_SHARE_WITH_ROWS * outcomes.total():
        sys.exit("too few statements had rows to compare")


if __name__ == "__main__":
    main()
