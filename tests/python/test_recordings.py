import contextlib
import datetime
import http.client
import http.server
import json
import os
import threading
from pathlib import Path

import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from mcap_ros2.writer import Writer

import tidewire
from helpers import run, until
from tidewire.types.sensor import Temperature
from tidewire.types.sensor_msgs.msg import JointState

EPOCH = 1_800_000_000 * 10**9
BEGIN = datetime.datetime(2027, 1, 15, 8, tzinfo=datetime.timezone.utc)


@pytest.fixture
def recording(bus):
    """A sample a second of two ovens in turn, written backwards, on a topic with an odd name."""
    with tidewire.record("run") as recorder:
        writer = bus.writer('plant/"heat"', Temperature)
        for second in reversed(range(1000)):
            writer.write(Temperature(["oven", "o'ven"][second % 2], second), EPOCH + second * 10**9)
    assert recorder.recorded == {'plant/"heat"': 1000}
    return tidewire.open("run")


def test_a_result_is_arrow_for_pandas_polars_and_duckdb_without_a_copy(recording):
    before = pa.total_allocated_bytes()
    answer = recording.sql('SELECT time, point, celsius FROM "plant/""heat"""')
    assert answer.num_rows == 1000 and pa.total_allocated_bytes() - before < 4000
    recording.close()
    assert answer.to_pandas().time.min() == BEGIN
    assert pl.from_arrow(answer)["celsius"].sum() == duckdb.sql("SELECT sum(celsius) FROM answer").fetchall()[0][0] == 499_500
    with pytest.raises(tidewire.Closed):
        recording.topics()


def test_a_long_condition_works_and_a_deep_one_is_refused(recording):
    select = 'SELECT celsius FROM "plant/""heat""" WHERE '
    assert recording.sql(select + " OR ".join(f"celsius - {n} = 0" for n in range(500, 2500))).num_rows == 500
    with pytest.raises(tidewire.Error, match="nested operators"):
        recording.sql(select + "celsius" + " - 1" * 5000 + " = 0")


def test_topics_are_tables_in_order_and_cut_by_time(recording):
    (name,) = recording
    assert recording[name]["celsius"].to_pylist() == list(range(1000))
    later = BEGIN + datetime.timedelta(seconds=10)
    berlin = later.astimezone(datetime.timezone(datetime.timedelta(hours=1)))
    times = [
        later,
        berlin,
        later.replace(tzinfo=None),
        pd.Timestamp(later),
        np.datetime64("2027-01-15T08:00:10"),
        "2027-01-15T09:00:10+01:00",
    ]
    for start in [*times, EPOCH + 10**10, datetime.timedelta(seconds=10), np.timedelta64(10, "s"), pd.Timedelta("10s")]:
        assert recording.table(name, start=start, end=EPOCH + 13 * 10**9)["celsius"].to_pylist() == [10, 11, 12], start
    last = recording.table(name, "celsius", start=datetime.timedelta(seconds=-4), points="o'ven")
    assert last.column_names == ["time", "celsius"] and last["celsius"].to_pylist() == [995, 997, 999]
    assert recording.table(name, points=[]).num_rows == 0
    assert recording.table(name, end=EPOCH).schema == recording[name].schema


def test_a_long_result_comes_in_batches(recording):
    pieces = recording.batches("SELECT value FROM range(1000000000000)")
    assert next(pieces)["value"][0].as_py() == 0
    pieces.close()


def test_errors_name_the_remedy(recording):
    with pytest.raises(tidewire.QueryError, match="did you mean.*heat"):
        recording['plant/"hea"']
    with pytest.raises(tidewire.QueryError, match="syntax error"):
        recording.sql("SELEC 1")
    with pytest.raises(tidewire.QueryError, match="is no time"):
        recording.table('plant/"heat"', start=1.5)
    with pytest.raises(tidewire.RecordingError, match="there is no nowhere"):
        tidewire.open("nowhere")
    with pytest.raises(tidewire.RecordingError, match="recording"):
        tidewire.open(".")
    Path("junk.mcap").write_bytes(os.urandom(100))
    with pytest.raises(tidewire.RecordingError, match="junk.mcap"):
        tidewire.read("junk.mcap")
    with pytest.raises(tidewire.RecordingError, match="junk.mcap"):
        tidewire.record("junk.mcap/run")


def test_damage_is_an_error_unless_the_rest_is_asked_for():
    rows = "".join(f"heat,point=oven celsius={it * 0.37 % 5} {EPOCH + it * 10**6}\n" for it in range(200_000))
    Path("heat.lp").write_text(rows)
    run("tidewire", "import", "heat.lp", "-d", "run")
    largest = max(
        (it for it in Path("run").rglob("*") if it.is_file() and "mdb" not in it.name), key=lambda it: it.stat().st_size
    )
    with largest.open("r+b") as file:
        file.seek(largest.stat().st_size // 2)
        file.write(b"damage" * 4)
    with pytest.raises(tidewire.RecordingError, match="damaged.*partial=True"):
        tidewire.open("run").sql("SELECT * FROM heat")
    with pytest.warns(tidewire.Note):
        assert tidewire.open("run", partial=True).sql("SELECT * FROM heat").drop_null().num_rows < 200_000


def test_a_file_of_mcap_s_own_writer_is_read():
    with open("bag.mcap", "wb") as file, Writer(file) as writer:
        schema = writer.register_msgdef("my_robot/msg/Battery", "float32 volts\nstring name")
        for number in range(100):
            writer.write_message("/battery", schema, {"volts": number / 2, "name": "main"}, EPOCH + number)
    for _ in range(2):
        frame = tidewire.read("bag.mcap")["/battery"].to_pandas()
        assert frame.volts.tolist() == [it / 2 for it in range(100)] and set(frame.name) == {"main"}


def test_rows_of_a_file_that_are_left_out_are_reported():
    Path("tank.csv").write_text("time,level\n" + "".join(f"2027-01-15 08:00:{it:02}Z,{it}\n" for it in range(50)) + "soon,7\n")
    with pytest.warns(tidewire.Note, match="(?s)tank.csv.*52"):
        assert tidewire.read("tank.csv")["tank"].num_rows == 50


def test_recorded_samples_that_are_not_of_their_type_are_reported():
    Path("pump.idl").write_text("struct Pump { string name; double speed; };")
    older = tidewire.parse("struct Pump { string name; };").Pump
    with tidewire.record("run", types="pump.idl"), tidewire.Participant(dds="rustdds") as bus:
        bus.writer("pump", older).write(older("a"))
    with pytest.warns(tidewire.Note, match="pump"):
        assert tidewire.open("run")["pump"]["speed"].to_pylist() == [None]


def test_parameters_are_values(recording):
    count = 'SELECT count(*) AS n FROM "plant/""heat""" WHERE '
    ten = datetime.timedelta(seconds=10)
    for condition, values, wanted in [
        ("point = ? AND celsius < ?", ["o'ven", np.float32(10)], 5),
        ("time < $2 + $1", (ten, BEGIN), 10),
        ("time <= $end AND point = ANY($points)", {"points": ["oven"], "end": pd.Timestamp(BEGIN + ten) - pd.Timedelta(1)}, 5),
        ("time < ?", [np.datetime64("2027-01-15T08:00:10")], 10),
        ("point = ?", [None], 0),
        ("point = $a AND celsius < $b", pd.Series({"b": 10, "a": "oven"}), 5),
        ("point = ANY(?) AND celsius = ANY(?)", [pd.Series(["oven"]).unique(), pl.Series([0.0, 1.0, 2.0])], 2),
        ("point = ANY(?) AND celsius = ANY(?)", [pa.array(["oven"]), range(5)], 3),
        ("time < ? OR celsius = ?", [pd.NaT, pd.NA], 0),
        ("true", [], 1000),
    ]:
        assert recording.sql(count + condition, values)["n"].to_pylist() == [wanted], condition
    assert [it.num_rows for it in recording.batches("SELECT $a", {"a": 2**63})] == [1]
    for values in ([], [1, 2], [object()], [{"a": 1}]):
        with pytest.raises(tidewire.QueryError, match="parameter"):
            recording.sql("SELECT ?", values)
    with pytest.raises(tidewire.QueryError, match="give a list"):
        recording.sql("SELECT ?", {"a": 1})
    with pytest.raises(TypeError, match="in order"):
        recording.sql("SELECT ?", {1})


def test_sequences_are_text_or_lists(bus):
    with tidewire.record("arm"):
        bus.writer("/joint_states", JointState).write(JointState(name=["hip", "knee"], position=[0.25, 0.5]))
    arm = tidewire.open("arm")
    assert arm["/joint_states"]["position"].to_pylist() == ["[0.25,0.5]"]
    assert pl.from_arrow(arm.table("/joint_states", lists=True))["position"].to_list() == [[0.25, 0.5]]
    run("tidewire", "export", "-d", "arm", "--sql", 'SELECT * FROM "/joint_states" SETTINGS lists = true', "-o", "arm.parquet")
    assert duckdb.sql("SELECT name[2], list_sum(position) FROM 'arm.parquet'").fetchall() == [("knee", 0.75)]


def test_a_server_is_opened_like_a_folder(recording, start, port):
    token = json.loads(run("tidewire", "--json", "token", "add", "-d", "run", "reader", "--read").stdout)["token"]
    place = f"127.0.0.1:{port}"
    with pytest.raises(tidewire.RecordingError, match=place):
        tidewire.open(f"http://{place}")
    start("tidewire", "serve", "-d", "run", "--http", place)

    def opened():
        with contextlib.suppress(tidewire.RecordingError):
            return [tidewire.open(f"http://{place}", token=token)]

    (server,), (name,) = until(opened), recording
    assert list(server) == [name] and server[name].equals(recording[name])
    assert server.table(name, start=datetime.timedelta(seconds=-5)).num_rows == 6
    assert sum(it.num_rows for it in server.batches("SELECT * FROM range(?)", [500_000])) == 500_000
    with pytest.raises(tidewire.QueryError, match="nothing"):
        server.sql("SELECT * FROM nothing")
    fails_late = "SELECT 1 / (2000000 - value) FROM range(3000000)"
    with pytest.raises(tidewire.QueryError, match="incomplete"):
        server.sql(fails_late)
    assert "cannot be read" in run("tidewire", "query", "--server", f"http://{place}", "--token", token, fails_late, code=1).stderr

    class Proxy(http.server.BaseHTTPRequestHandler):
        """Only a client that comes from elsewhere needs a token."""

        def do_POST(self):
            with contextlib.closing(http.client.HTTPConnection(place)) as upstream:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                upstream.request("POST", self.path, body, {**self.headers, "X-Forwarded-For": "192.0.2.1"})
                response = upstream.getresponse()
                self.send_response(response.status)
                self.end_headers()
                self.wfile.write(response.read())

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        remote = f"http://127.0.0.1:{proxy.server_port}"
        assert list(tidewire.open(remote, token=token)) == [name]
        for wrong in ("wrong", None):
            with pytest.raises(tidewire.RecordingError, match="token"):
                tidewire.open(remote, token=wrong)
        proxy.shutdown()
