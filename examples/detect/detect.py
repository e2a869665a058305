"""A detector and an enrichment, which `tidewire up detect.yaml` runs."""

import math

from tidewire import Sample
from tidewire.types.sensor import Reading, Temperature, Vibration


def too_hot(sample: Sample[Temperature], limit: float) -> float:
    """A number is a score: here the degrees above the limit. Scores above the threshold are anomalies."""
    return sample.data.celsius - limit


class Loudness:
    """An object of a topic's type is published: here the RMS of each hundred samples of a point."""

    def __init__(self, samples: int) -> None:
        self.samples = samples
        self.squares: dict[str, list[float]] = {}

    def __call__(self, sample: Sample[Vibration]) -> Reading | None:
        squares = self.squares.setdefault(sample.point, [])
        squares.append(sample.data.x**2 + sample.data.y**2)
        if len(squares) < self.samples:
            return None
        del self.squares[sample.point]
        return Reading(sample.point, "rms", math.sqrt(sum(squares) / len(squares)))
