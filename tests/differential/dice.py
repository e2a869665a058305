"""Random choices that can be replayed, and simplified while a statement keeps failing.

The generator lists the simplest alternative of each choice first. Smaller numbers and fewer parts then give a simpler statement.
"""

import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import TypeVar

T = TypeVar("T")


@dataclass
class Choices:
    """The numbers that were drawn for one part of a statement, and for the parts within it."""

    label: str
    numbers: list[int] = field(default_factory=list)
    parts: list["Choices"] = field(default_factory=list)

    def descendants(self) -> Iterator["Choices"]:
        for part in self.parts:
            yield part
            yield from part.descendants()

    def simplifications(self) -> Iterator["Choices"]:
        if any(self.numbers) or self.parts:
            yield Choices(self.label)
        yield from (part for part in self.descendants() if part.label == self.label)
        for at, number in enumerate(self.numbers):
            if number:
                yield replace(self, numbers=[*self.numbers[:at], 0, *self.numbers[at + 1 :]])
        for at, part in enumerate(self.parts):
            if any(later.label == part.label for later in self.parts[at + 1 :]):
                yield replace(self, parts=[*self.parts[:at], *self.parts[at + 1 :]])
            for simpler in part.simplifications():
                yield replace(self, parts=[*self.parts[:at], simpler, *self.parts[at + 1 :]])


class Dice:
    """Draws from a generator, or replays earlier choices. Where those end, it draws zeros."""

    def __init__(self, source: random.Random | Choices) -> None:
        self.drawn = Choices("statement")
        self._rng = source if isinstance(source, random.Random) else None
        self._script = source if isinstance(source, Choices) else Choices("statement")

    def below(self, end: int) -> int:
        at = len(self.drawn.numbers)
        if self._rng:
            number = self._rng.randrange(end)
        else:
            number = self._script.numbers[at] % end if at < len(self._script.numbers) else 0
        self.drawn.numbers.append(number)
        return number

    def pick(self, alternatives: Sequence[T]) -> T:
        return alternatives[self.below(len(alternatives))]

    def one_in(self, times: int) -> bool:
        return self.below(times) == times - 1

    @contextmanager
    def part(self, label: str) -> Iterator[None]:
        """Groups choices, so that they can be dropped without shifting the others, or replace a part with the same label."""
        outer_drawn = self.drawn
        outer_script = self._script
        earlier = sum(part.label == label for part in outer_drawn.parts)
        scripts = [part for part in outer_script.parts if part.label == label]
        self._script = scripts[earlier] if earlier < len(scripts) else Choices(label)
        self.drawn = Choices(label)
        outer_drawn.parts.append(self.drawn)
        yield
        self.drawn = outer_drawn
        self._script = outer_script


def shrink(choices: Choices, generate: Callable[[Dice], T], size: Callable[[T], int], fails: Callable[[T], bool]) -> T:
    """Returns a failing case of which no simplification fails."""
    smallest = generate(Dice(choices))
    passing: list[T] = []
    while True:
        for candidate in choices.simplifications():
            dice = Dice(candidate)
            case = generate(dice)
            if size(case) >= size(smallest) or case in passing:
                continue
            if fails(case):
                smallest = case
                choices = dice.drawn
                break
            passing.append(case)
        else:
            return smallest
