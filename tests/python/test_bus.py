import asyncio
import gc
import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest

import tidewire
from helpers import ROOT, TIMEOUT, run, shared_files, until
from tidewire.types.sensor import Temperature, Vibration
from tidewire.types.sensor_msgs.msg import Image

PEER = ROOT / "tests/interop/peer.py"


def events(peer, kind, count):
    found = []
    while len(found) < count:
        found += [it for it in [json.loads(peer.line())] if it["event"] == kind]
    return found


@pytest.mark.parametrize("name", ["Valve", "Machine", "Batch", "Gauge"])
def test_a_type_that_only_a_cyclone_dds_program_knows_goes_both_ways(bus, start, domain, name):
    theirs = start(PEER, "pub", domain, "there", name, 12)
    reader = bus.reader("there", reliable=True, timeout=TIMEOUT)
    sent = events(theirs, "sent", 12)
    samples = [reader.recv(TIMEOUT).data for _ in sent]
    assert type(samples[0]).__name__ == name
    listener = start(PEER, "sub", domain, "back", name, 12)
    writer = bus.writer("back", reader.type)
    writer.wait_for_readers(1, TIMEOUT)
    for sample in samples:
        writer.write(sample)
    # It takes them instance by instance.
    assert sorted(str(it["value"]) for it in events(listener, "received", 12)) == sorted(str(it["value"]) for it in sent)


def test_a_cyclone_dds_program_reads_our_type_without_a_file(bus, start, domain):
    writer = bus.writer("ours", Vibration)
    listener = start(PEER, "read", domain, "ours", "-", 1)
    writer.wait_for_readers(1, TIMEOUT)
    writer.write({"point": "pump1", "x": 0.5})
    assert events(listener, "received", 1)[0]["value"] == {"point": "pump1", "x": 0.5, "y": 0, "z": 0}


def test_rustdds_carries_samples_too_and_reports_that_it_knows_no_types(start, domain):
    start(PEER, "pub", domain, "valve", "Valve", 3)
    with tidewire.Participant(dds="rustdds") as bus:
        with pytest.raises(tidewire.TypesError, match="works::Valve.*tidewire.load"):
            bus.reader("valve", timeout=TIMEOUT)
        reader = bus.reader("valve", tidewire.load(ROOT / "tests/interop/works.idl").works.Valve, reliable=True)
        assert [reader.recv(TIMEOUT).data.opened for _ in range(3)] == [0, -1, -2]


def test_rustdds_receives_after_its_process_was_stopped(start, domain):
    listener = start(
        "-c",
        "import sys, tidewire\n"
        "bus = tidewire.Participant(dds='rustdds')\n"
        "reader = bus.reader('valve', tidewire.load(sys.argv[1]).works.Valve, reliable=True)\n"
        "print('ready', flush=True)\n"
        "print([reader.recv(30).data.opened for _ in range(3)], flush=True)",
        ROOT / "tests/interop/works.idl",
    )
    assert listener.line() == "ready"
    listener.process.send_signal(signal.SIGSTOP)
    os.waitpid(listener.process.pid, os.WUNTRACED)
    listener.process.send_signal(signal.SIGCONT)
    start(PEER, "pub", domain, "valve", "Valve", 3)
    assert listener.line() == "[0, -1, -2]"


def mapping_of(array):
    address = array.__array_interface__["data"][0]
    with open("/proc/self/maps") as lines:
        return next(it for it in lines if int(it.split("-")[0], 16) <= address < int(it.split("-")[1].split()[0], 16))


def frame(number, size=1 << 20):
    return Image(height=number, data=np.full(size, number, np.uint8))


def test_a_large_array_lies_in_shared_memory_until_its_last_view_is_gone(bus):
    reader, writer = bus.reader("camera", Image, reliable=True), bus.writer("camera", Image)
    writer.write(frame(1))
    view = reader.recv(TIMEOUT).data.data[1000:2000].reshape(10, 100)
    assert "/dev/shm/" in mapping_of(view) and reader.loans == 1
    with pytest.raises(ValueError, match="WRITEABLE"):
        view.flags.writeable = True
    for number in range(2, 200):
        writer.write(frame(number))
        assert reader.recv(TIMEOUT).data.data[-1] == number
    assert reader.loans == 1
    bus.close()
    gc.collect()
    assert (view == 1).all()
    del view
    assert reader.loans == 0


def test_a_list_of_large_samples_does_not_starve_their_writer(bus):
    reader, writer = bus.reader("camera", Image, reliable=True), bus.writer("camera", Image)
    kept = []
    for number in range(50):
        writer.write(frame(number, 5 << 20))
        kept.append(reader.recv(TIMEOUT).data)
    assert reader.loans == 8 and all((it.data == number).all() for number, it in enumerate(kept))


def test_a_forgotten_reader_blocks_no_writer_and_counts_what_it_lost(bus):
    reader, newest = bus.reader("heat", Temperature), bus.reader("heat", Temperature, depth=2)
    writer = bus.writer("heat", Temperature)
    writer.write(Temperature("oven", -1))
    assert reader.recv(TIMEOUT).data.celsius == -1
    for number in range(5000):
        writer.write(Temperature("oven", number))
    assert [it.data.celsius for it in iter(reader.take, None)] == list(range(5000 - 1024, 5000))
    assert reader.lost == 5000 - 1024
    assert [it.data.celsius for it in iter(newest.take, None)] == [4998, 4999]
    with bus.reader("heat", Temperature, reliable=True), pytest.raises(tidewire.Timeout, match="does not keep up"):
        for _ in range(100_000):
            writer.write(Temperature())


def test_durable_filtered_and_disposed(bus):
    writer = bus.writer("heat", Temperature, durable=True, depth=1)
    for point, celsius in [("a", 90), ("b", 10), ("a", 95), ("c", 99)]:
        writer.write(Temperature(point, celsius), time_ns=celsius)
    reader = bus.reader("heat", durable=True, where="celsius > 80")
    assert sorted((it.point, it.time_ns) for it in (reader.recv(TIMEOUT), reader.recv(TIMEOUT))) == [("a", 95), ("c", 99)]
    writer.dispose({"point": "a"})
    writer.write(Temperature("d", 81))
    assert reader.recv(TIMEOUT).point == "d"


def test_async_readers_share_a_loop_lose_nothing_when_cancelled_and_end_when_closed(bus):
    reader, writer = bus.reader("heat", Temperature, reliable=True), bus.writer("heat", Temperature)
    taken = []

    async def take():
        async for sample in reader:
            taken.append(sample.data.celsius)

    async def main():
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(reader.recv_async(), 0.05)
        tasks = [asyncio.create_task(take()) for _ in range(3)]
        await asyncio.to_thread(lambda: [writer.write(Temperature("oven", it)) for it in range(20_000)])
        await asyncio.to_thread(until, lambda: len(taken) == 20_000)
        reader.close()
        await asyncio.wait_for(asyncio.gather(*tasks), TIMEOUT)

    asyncio.run(main())
    assert taken == list(range(20_000))


def test_other_threads_run_while_one_waits_and_closing_ends_the_wait(bus):
    reader, writer = bus.reader("heat", Temperature), bus.writer("heat", Temperature)
    with ThreadPoolExecutor() as threads:
        # This is one call: if it kept the lock, nothing would be written before its time is over.
        waiting = threads.submit(reader.recv, TIMEOUT)
        time.sleep(0.3)
        writer.write(Temperature("oven", 7))
        assert waiting.result().data.celsius == 7
        waiting = threads.submit(list, reader)
        time.sleep(0.3)
        bus.close()
        assert waiting.result(TIMEOUT) == []
    with pytest.raises(tidewire.Closed):
        writer.write(Temperature())


@pytest.mark.parametrize(
    "wait",
    [
        "reader.recv()",
        "list(reader)",
        "asyncio.run(reader.recv_async())",
        "bus.reader('nothing', timeout=None)",
        "bus.writer('other', reader.type).wait_for_readers()",
        "[bus.wait() for _ in range(10**6)]",
        "run.sql('SELECT max(a.value * b.value) FROM range(1000000) a, range(1000000) b')",
    ],
)
def test_ctrl_c_ends_every_wait_and_leaves_nothing_behind(start, domain, wait):
    before = shared_files(domain)
    program = start(
        "-c",
        "import asyncio, os, signal, threading, tidewire\n"
        "tidewire.record('run').close()\n"
        "run, bus = tidewire.open('run'), tidewire.Participant()\n"
        "reader, _ = bus.reader('heat', 'sensor.Temperature'), run.topics()\n"
        "timer = threading.Timer(1, os.kill, [os.getpid(), signal.SIGINT])\n"
        f"try: timer.start(); {wait}\nexcept KeyboardInterrupt: print('interrupted')",
    )
    assert program.line() == "interrupted" and program.process.wait(TIMEOUT) == 0
    assert shared_files(domain) <= before


def test_a_child_of_fork_leaves_what_its_parent_has_alone():
    output = run(
        "-c",
        "import os, sys, tidewire\n"
        "bus = tidewire.Participant()\n"
        "reader, writer = bus.reader('heat', 'sensor.Temperature'), bus.writer('heat', 'sensor.Temperature')\n"
        "if not os.fork():\n"
        "    try: writer.write({})\n"
        "    except tidewire.Error as error: sys.exit(print(error))\n"
        "os.wait(); writer.write({'celsius': 5}); print(reader.recv(30).data.celsius)",
    )
    assert "create one in each process\n5.0" in output.stdout


def test_a_timeout_names_its_cause(bus):
    writer = bus.writer("temperature", Temperature, reliable=False)
    with pytest.raises(tidewire.Timeout, match="no participant writes `temprature`.*did you mean `temperature`"):
        bus.reader("temprature", timeout=0.1)
    with pytest.raises(TimeoutError, match="(?i)reliability: offered BEST_EFFORT"):
        bus.reader("temperature", reliable=True).recv(0.1)
    with pytest.raises(tidewire.Timeout, match="no participant reads|does not match"):
        writer.wait_for_readers(1, 0.1)
    with pytest.raises(tidewire.BusError, match="celsius"):
        bus.reader("temperature", where="celsus > 1")
    with pytest.raises(tidewire.TypesError, match="no type of a topic"):
        bus.writer("other", dict)
    with pytest.raises(tidewire.BusError, match="0 to 232"):
        tidewire.Participant(300)


def test_samples_of_another_layout_are_counted_and_reported_once():
    old, new = (tidewire.parse(f"struct Pump {{ {it} }};").Pump for it in ("string name;", "string name; double speed;"))
    with tidewire.Participant(dds="rustdds") as bus:
        reader, wrong, right = bus.reader("pump", new), bus.writer("pump", old), bus.writer("pump", new)
        wrong.write(old("a"))
        wrong.write(old("b"))
        with pytest.warns(tidewire.Note, match="does not match the local definition of Pump") as notes:
            assert reader.take() is None
        right.write(new("c", 1))
        assert (reader.recv(TIMEOUT).data.name, reader.undecodable, len(notes)) == ("c", 2, 1)


def test_a_program_that_closes_nothing_ends_quietly_and_leaves_nothing_behind(domain):
    before = shared_files(domain)
    output = run(
        "-c",
        "import threading, tidewire\n"
        "bus = tidewire.Participant()\n"
        "threading.Thread(target=list, args=[bus.reader('a', 'sensor.Imu')], daemon=True).start()\n"
        "bus.own = bus.writer('a', 'sensor.Imu'), tidewire.record('run')",
    )
    assert output.stderr == "" and shared_files(domain) <= before
    run("tidewire", "verify", "run")


def test_samples_of_a_program_that_has_ended_are_still_there(bus):
    reader = bus.reader("temperature", Temperature, reliable=True)
    run(ROOT / "examples/publish/publish.py", 5)
    assert [it.data.celsius for it in iter(reader.take, None)] == [20, 21, 22, 23, 24]
