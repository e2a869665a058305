"""The examples, in both languages, beside programs of the `cyclonedds` package and beside the demo; the code in the manual."""

import json
import re
from dataclasses import dataclass
from pathlib import Path

import nbclient
import nbformat
import pytest
from cyclonedds.core import Policy, Qos
from cyclonedds.domain import DomainParticipant
from cyclonedds.idl import IdlStruct, annotations, types
from cyclonedds.pub import DataWriter
from cyclonedds.sub import DataReader
from cyclonedds.topic import Topic

import tidewire
from helpers import BUILT, ROOT, TIMEOUT, run, until
from tidewire.types.event import Anomaly

EXAMPLES = ROOT / "examples"
RELIABLE = Qos(Policy.Reliability.Reliable(10**9), Policy.History.KeepAll)


@dataclass
@annotations.final
@annotations.autoid("sequential")
class Temperature(IdlStruct, typename="tidewire::sensor::Temperature"):
    point: types.bounded_str[63]
    annotations.key("point")
    celsius: types.float64


@dataclass
@annotations.final
@annotations.autoid("sequential")
class String(IdlStruct, typename="std_msgs::msg::dds_::String_"):
    data: str


@pytest.fixture(params=["python", "rust"])
def example(request):
    python = request.param == "python"
    return lambda name: next(EXAMPLES.glob(f"*/{name}.py")) if python else BUILT / "examples" / name


@pytest.fixture
def theirs(domain):
    participant = DomainParticipant(domain)
    return lambda kind, topic, cls: kind(participant, Topic(participant, topic, cls), RELIABLE)


def taken(reader, cls):
    return [it for it in reader.take(100) if isinstance(it, cls)]


def test_publish_reaches_cyclone_dds(example, theirs, start):
    reader, got = theirs(DataReader, "temperature", Temperature), []
    start(example("publish"), 600)
    until(lambda: got.extend(taken(reader, Temperature)) or len(got) >= 5)
    assert got[:5] == [Temperature("oven", got[0].celsius + it) for it in range(5)]


def test_subscribe_receives_from_cyclone_dds_and_ends_on_ctrl_c(example, theirs, start):
    writer, program = theirs(DataWriter, "temperature", Temperature), start(example("subscribe"))
    until(lambda: writer.write(Temperature("kiln", 900.25)) or not program.lines.empty())
    assert program.line() == "kiln 900.2" and program.interrupt() == 0


def test_the_neighbour_replies_under_the_names_of_ros_2(example, theirs, start):
    writer, reader = theirs(DataWriter, "rt/chatter", String), theirs(DataReader, "rt/echo", String)
    program = start(example("neighbour"))
    assert until(lambda: writer.write(String("hello")) or taken(reader, String))[0] == String("HELLO")
    assert program.interrupt() == 0


def test_the_recording_is_queried(example):
    assert run(example("record"), "run").stdout == "1000 temperatures are recorded\n"
    assert run(example("query"), "run").stdout == "".join(f"oven{it}: 210.0 at most, in 500 samples\n" for it in range(2))


def test_the_detector_in_rust_finds_a_hot_oven(bus, start):
    start(BUILT / "examples/detect", 22.5)
    start(EXAMPLES / "publish/publish.py", 600)
    found = bus.reader("anomaly", Anomaly, durable=True).recv(TIMEOUT).data
    assert (found.point, found.model) == ("oven", "too_hot") and found.score > 0


def test_the_examples_run_beside_the_demo_of_the_wheel(start, monkeypatch):
    demo = start("tidewire", "demo", "--for", "0", "--json", "-o", "demo", "view:=false")
    monkeypatch.setenv("TIDEWIRE_DOMAIN", "42")
    assert re.fullmatch(r"plant/pump\d [\d.]+", start(EXAMPLES / "subscribe/subscribe.py").line())
    assert run(EXAMPLES / "publish/publish.py", 5).stdout == "5 samples written, 0 of them without a reader\n"
    until(lambda: "oven: 24.0 at most, in 5 samples" in run(EXAMPLES / "query/query.py", "demo/plant", code=None).stdout)
    with tidewire.Participant(43) as exchange:
        assert exchange.reader("quotes", timeout=TIMEOUT).recv(TIMEOUT).data.ask > 0
    with tidewire.Participant(42) as plant:
        # The arm may be the last node to start, and its topics must be in the summary too.
        assert len(plant.reader("joint_states", timeout=TIMEOUT).recv(TIMEOUT).data.position) > 0
    demo.interrupt()
    assert len(json.loads(demo.line())["topics"]) > 5


def test_the_notebook_runs_and_shows_a_bar():
    shown = []

    class Client(nbclient.NotebookClient):
        def process_message(self, message, *rest):
            shown.append(message["content"].get("data", {}).get("text/html", ""))
            return super().process_message(message, *rest)

    notebook = Client(nbformat.read(EXAMPLES / "notebook/pump.ipynb", 4), timeout=2 * TIMEOUT).execute()
    output = "".join(it.get("text", "") for cell in notebook.cells for it in cell.get("outputs", []))
    assert re.fullmatch(r"the shaft turns 2\d times a second\n", output) and any("<progress" in it for it in shown)


def test_the_code_in_the_manual_runs():
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/python.md").read_text(), re.DOTALL)
    assert len(blocks) > 5
    Path("manual.py").write_text("\n".join(blocks))
    assert run("manual.py").stderr == ""
