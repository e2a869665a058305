"""The command in the wheel, and nodes of the kind `python`."""

import json
import os
import shutil
import sys
import zipfile
from pathlib import Path

import pytest

import tidewire
from helpers import BUILT, ROOT, run, until
from tidewire.types.event import Anomaly
from tidewire.types.sensor import Temperature


def test_the_wheel_fits_on_pypi_and_is_for_every_python_from_3_10():
    wheel = Path(os.environ["TIDEWIRE_WHEEL"])
    assert "-cp310-abi3-manylinux_" in wheel.name and wheel.stat().st_size < 100 << 20
    with zipfile.ZipFile(wheel) as files:
        assert "tidewire/py.typed" in files.namelist()
        of_a_benchmark = b"so nothing is measured under load"
        assert of_a_benchmark in (BUILT / "tidewire").read_bytes()
        assert of_a_benchmark not in files.read("tidewire/_native.abi3.so")


def test_the_command_has_its_exit_codes_and_no_benchmarks_but_one():
    assert run("tidewire", "-V").stdout == run("-m", "tidewire", "-V").stdout == f"tidewire {tidewire.__version__}\n"
    assert run("tidewire", "--version").stdout.startswith(f"tidewire {tidewire.__version__} (")
    assert "Usage: tidewire" in run("tidewire", "nonsense", code=2).stderr
    assert "make build" in run("tidewire", "bench", "bus", code=1).stderr
    figures = [
        json.loads(it) for it in run("tidewire", "bench", "python", "--only", "1 MB: samples", "--json").stdout.splitlines()
    ]
    assert [(it["peer"], it["ours"] > 0, it["theirs"] > 0) for it in figures] == [("cyclonedds", True, True)]


@pytest.mark.parametrize("launcher", ["tidewire", BUILT / "tidewire"], ids=["wheel", "binary"])
def test_the_example_detects_and_enriches_and_sample_counts_match(domain, launcher):
    shutil.copytree(ROOT / "examples/detect", "example")
    # Whatever pauses this machine makes, no sample is lost and no anomaly is cut in two.
    file = Path("example/detect.yaml")
    text = file.read_text().replace("kind: python", "kind: python\n    qos: Reliable").replace("30}", "30}, calm_s: 600")
    file.write_text(f"{text}domain: {domain}\n")
    run(launcher, "up", "example/detect.yaml", "--for", "3s", "-o", "out")
    recording = tidewire.open("out/recorder")
    opened, closed = recording["anomaly"].to_pylist()[-2:]
    assert (closed["point"], closed["topic"], closed["model"]) == ("pump1", "temperature", "too_hot")
    hottest = recording.sql("SELECT max(celsius) - 30 AS most FROM temperature")["most"][0].as_py()
    assert opened["start_ns"] == closed["start_ns"] < closed["end_ns"] and closed["score"] == hottest
    assert recording["loudness"].num_rows == recording["vibration"].num_rows // 100 > 0
    assert "hot" in Path("out/latency.json").read_text()


def plant(domain, params):
    Path("mine.py").write_text("def score(sample):\n    return 1 / sample.data.celsius\n")
    Path("both.py").write_text("def score(sample):\n    return sample.data if sample.sequence % 2 else 1\n")
    own = {"file": "mine.py", "function": "score", "topics": "heat", **params}
    Path("plant.yaml").write_text(
        json.dumps({"domain": domain, "nodes": {"mine": {"kind": "python", "respawn": "never", "params": own}}})
    )


def test_scores_become_events_and_an_exception_costs_one_sample(bus, start, domain):
    plant(domain, {"threshold": 0.4, "calm_s": 100})
    launcher = start("sh", "-c", "exec tidewire up plant.yaml --for 0 -o out 2>&1")
    anomalies, writer = bus.reader("anomaly", Anomaly, durable=True), bus.writer("heat", Temperature)
    writer.wait_for_readers(1, 30)
    for second, celsius in [(1, 5), (2, 2), (3, 0), (4, 1), (5, 0), (6, 2), (7, 5), (200, 2)]:
        writer.write(Temperature("oven", celsius), second * 10**9)
    found = [anomalies.recv(30).data for _ in range(3)]
    assert [(it.start_ns // 10**9, it.end_ns // 10**9, it.score) for it in found] == [(2, 2, 0.5), (2, 6, 1), (200, 200, 0.5)]
    assert launcher.interrupt() == 0
    assert Path("out/logs/mine.log").read_text().count("ZeroDivisionError") == 1
    until(lambda: "2 times ZeroDivisionError" in launcher.line())


@pytest.mark.parametrize(
    ("params", "message"),
    [
        ({"function": "scor"}, "did you mean `score`"),
        ({"file": "gone.py"}, "gone.py"),
        ({"args": {"limit": 3}}, "unexpected keyword argument 'limit'"),
        ({"python": sys._base_executable}, "pip install tidewire"),
        ({"python": "/no/python"}, "cannot run /no/python"),
        ({"topics": []}, "must name at least one"),
    ],
)
def test_an_invalid_node_names_the_remedy(domain, params, message):
    plant(domain, params)
    output = run("tidewire", "up", "plant.yaml", "--for", "20s", "-o", "out", code=1)
    assert message in output.stderr + output.stdout


def test_a_function_that_returns_two_types_is_reported(start, domain):
    plant(domain, {"file": "both.py", "topics": "temperature", "output": "both"})
    start(ROOT / "examples/publish/publish.py", 600)
    start("tidewire", "up", "plant.yaml", "--for", "0", "-o", "out")
    log = Path("out/logs/mine.log")
    until(lambda: log.exists() and "make two nodes" in log.read_text())


def test_check_names_a_file_that_is_not_there(domain):
    plant(domain, {"file": "gone.py"})
    output = run("tidewire", "check", "plant.yaml", code=1)
    assert "there is no file gone.py" in output.stdout + output.stderr
