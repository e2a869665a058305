"""Chronos-Bolt on one thread of PyTorch, for `tidewire bench detect`.

The argument is the model's folder. Each line of input is a history as a JSON array, and each line
of output is the time of one forecast in ms, with that forecast's median.
"""

import json
import sys
import time
from importlib import import_module

STEPS = 64


def main() -> None:
    torch = import_module("torch")
    torch.set_num_threads(1)
    pipeline = import_module("chronos").ChronosBoltPipeline.from_pretrained(sys.argv[1])
    for line in sys.stdin:
        history = torch.tensor(json.loads(line))
        begun = time.perf_counter()
        quantiles = pipeline.predict(history, prediction_length=STEPS)
        elapsed = (time.perf_counter() - begun) * 1e3
        median = quantiles[0, pipeline.quantiles.index(0.5)].tolist()
        print(json.dumps([elapsed, median]), flush=True)


if __name__ == "__main__":
    main()
