"""Writes reference.json: forecasts of chronos-bolt-tiny by its authors' code.

Run `pip install chronos-forecasting==3.0.0`, then `python reference.py`.
"""

import json
import math
import random
from importlib import import_module
from pathlib import Path

# Every third step is kept, to keep the file small.
STRIDE = 3

# Name, range of the signal, range within that which is missing, and horizon.
CASES = [
    ("one value", (0, 1), (0, 0), 4),
    ("less than a patch", (0, 5), (0, 0), 16),
    ("part of a patch", (100, 197), (0, 0), 64),
    ("512 values", (300, 812), (0, 0), 64),
    ("whole patches missing", (900, 1300), (201, 290), 64),
    ("the end missing", (900, 1200), (280, 300), 32),
    ("more than the context", (0, 2200), (0, 0), 64),
    ("three passes", (1500, 1620), (0, 0), 150),
]


def main() -> None:
    torch = import_module("torch")
    pipeline = import_module("chronos").ChronosBoltPipeline.from_pretrained(
        "amazon/chronos-bolt-tiny"
    )
    noise = random.Random(1)
    signal = [
        round(math.sin(at * math.tau / 24) + math.sin(at / 90) + noise.gauss(0, 0.3), 2)
        for at in range(2200)
    ]
    lines = []
    for name, (start, end), missing, steps in CASES:
        history = torch.tensor(signal[start:end])
        history[missing[0] : missing[1]] = math.nan
        paths = pipeline.predict(history, prediction_length=steps)[0].tolist()
        case = {
            "name": name,
            "range": [start, end],
            "missing": missing,
            "steps": steps,
            "quantiles": [[round(value, 6) for value in path[::STRIDE]] for path in paths],
        }
        lines.append(json.dumps(case, separators=(",", ":")))
    values, cases = json.dumps(signal, separators=(",", ":")), ",\n".join(lines)
    text = f'{{"stride":{STRIDE},"signal":{values},"cases":[\n{cases}\n]}}\n'
    Path(__file__).with_name("reference.json").write_text(text)


if __name__ == "__main__":
    main()
