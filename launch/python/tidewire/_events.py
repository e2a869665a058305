"""From the scores of samples to anomalies."""

import dataclasses
import time
from collections.abc import Callable
from typing import Any

from ._native import Sample
from .types.event import Anomaly


class Events:
    """Scores above the threshold are one anomaly of their topic and point, until none has come for `calm` seconds.

    It is published when it opens, and with its whole range and its peak when it closes, as those of `tidewire detect` are.
    """

    def __init__(self, model: str, threshold: float, calm: float, publish: Callable[[Anomaly], None]) -> None:
        self._model, self._threshold, self._calm, self._publish = model, threshold, calm, publish
        #: Each with when its last score came.
        self._open: dict[tuple[str, str], tuple[Anomaly, float]] = {}

    def see(self, sample: Sample[Any], score: float) -> None:
        """Takes the score of a sample."""
        if not score > self._threshold:
            return
        key, when = (sample.topic, sample.point), sample.time_ns
        known = self._open.get(key)
        # In a fast replay the calm period passes sooner in event time than on this host's clock.
        if known and when - known[0].end_ns > self._calm * 1e9:
            self._publish(self._open.pop(key)[0])
            known = None
        if known:
            anomaly = dataclasses.replace(known[0], end_ns=max(known[0].end_ns, when), score=max(known[0].score, score))
        else:
            point = sample.point.encode()[:63].decode(errors="ignore")
            anomaly = Anomaly(point, sample.topic, when, when, score, self._threshold, [], self._model)
            self._publish(anomaly)
        self._open[key] = anomaly, time.monotonic()

    def close(self, now: float) -> None:
        """Closes those that are calm at this time of `time.monotonic`."""
        for key in [key for key, (_, last) in self._open.items() if now - last > self._calm]:
            self._publish(self._open.pop(key)[0])
