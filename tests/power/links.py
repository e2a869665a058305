"""Scenarios in which one machine loses power again and again while its partner goes on: a bridge's two ends, and MQTT."""

import json
import time
from collections.abc import Callable, Collection
from pathlib import Path

from programs import MQTT_PORT, Process, Programs, Publisher, Server, Word, until
from trial import Complaints, Scenario, Trial

ROBOT_DOMAIN = 1
OFFICE_DOMAIN = 2
ENDPOINT = "tcp/127.0.0.1:7447"

# A sample is on the robot's disk after the sync interval. The rest is for its way to the bridge, and for the sync itself.
SECONDS_UNTIL_SYNCED = 2.0


def start_robot(programs: Programs, folder: Path) -> Process:
    words: list[Word] = ["--domain", ROBOT_DOMAIN, "--durable", folder / "robot-log", "--connect", ENDPOINT, "--send", "*"]
    return programs.start("bridge", "--site", "robot", *words)


def start_office(programs: Programs, folder: Path) -> Process:
    words: list[Word] = ["--domain", OFFICE_DOMAIN, "--durable", folder / "office-log", "--listen", ENDPOINT, "--receive", "*"]
    return programs.start("bridge", "--site", "office", *words, "--record", folder / "recording")


def start_fleet_office(programs: Programs, folder: Path) -> list[Process]:
    """The recorder and the bridge of `init fleet`."""
    recorder = programs.start("record", "--domain", OFFICE_DOMAIN, "-d", folder / "recording")
    words: list[Word] = ["--domain", OFFICE_DOMAIN, "--durable", folder / "office-log", "--listen", ENDPOINT, "--receive", "*"]
    return [recorder, programs.start("bridge", "--site", "office", *words, "--upload-to", folder / "recording", "--hand-over")]


def start_subscriber(programs: Programs, recording: Path) -> Server:
    return Server(programs, recording, "--mqtt", f"mqtt://127.0.0.1:{MQTT_PORT}/sensor/#")


def start_device(programs: Programs) -> Process:
    """Each line that it is sent becomes a message with QoS 1."""
    return programs.spawn("mosquitto_pub", "-h", "127.0.0.1", "-p", MQTT_PORT, "-q", 1, "-t", "sensor/press", "-l")


def recorded_numbers(programs: Programs, recording: Path) -> list[int]:
    return [row["seq"] for row in programs.query(recording, "SELECT seq FROM sensor")]


def check_exactly_once(trial: Trial, recording: Path, expected: Collection[int]) -> Complaints:
    until(lambda: set(expected) <= set(recorded_numbers(trial.programs, recording)), pause=1)
    found = recorded_numbers(trial.programs, recording)
    if missing := sorted(set(expected) - set(found)):
        yield f"{len(missing)} of {len(expected)} are missing, from {missing[0]} on"
    if duplicates := len(found) - len(set(found)):
        yield f"{duplicates} of {len(expected)} are there twice"
    yield from trial.verify(recording, "at the end")


def cut_office(trial: Trial, start: Callable[[Programs, Path], list[Process]]) -> Complaints:
    programs, folder = trial.programs, trial.disk.path
    start_robot(programs, programs.folder)
    processes = start(programs, folder)
    publisher = Publisher(programs, "sensor", rate=200, domain=ROBOT_DOMAIN)
    for _ in range(trial.wanted_cuts):
        time.sleep(trial.dice.uniform(0.2, 4))
        for process in processes:
            assert process.is_alive(), process.output()
        trial.cut(*processes)
        processes = start(programs, folder)
    yield from check_exactly_once(trial, folder / "recording", range(publisher.stop()))


def office(trial: Trial) -> Complaints:
    """The recording of the office's bridge has each sample exactly once."""
    return cut_office(trial, lambda programs, folder: [start_office(programs, folder)])


def hand_over(trial: Trial) -> Complaints:
    """So has a recording to whose recorder the bridge hands the samples over."""
    return cut_office(trial, start_fleet_office)


def robot(trial: Trial) -> Complaints:
    """The robot loses at most its last sync interval, whether or not the link is up."""
    programs = trial.programs
    expected: list[int] = []
    for cut in range(trial.wanted_cuts):
        partner = start_office(programs, programs.folder) if cut % 2 else None
        bridge = start_robot(programs, trial.disk.path)
        assert bridge.is_alive(), bridge.output()
        first = cut * 10**6
        # The slow topic is synced through the journal that the feeds share, and the fast one in its own file.
        publisher = Publisher(programs, "sensor", rate=trial.dice.choice([20, 400]), first=first, domain=ROBOT_DOMAIN)
        time.sleep(trial.dice.uniform(3, 5))
        expected += range(first, first + publisher.sent)
        time.sleep(SECONDS_UNTIL_SYNCED)
        trial.cut(bridge, publisher.process)
        if partner:
            partner.stop()

    start_office(programs, programs.folder)
    start_robot(programs, trial.disk.path)
    yield from check_exactly_once(trial, programs.folder / "recording", expected)


def mqtt(trial: Trial) -> Complaints:
    """With MQTT 5, each message is stored exactly once."""
    programs = trial.programs
    recording = trial.disk.path / "plant"
    programs.start_broker()
    server = start_subscriber(programs, recording)
    assert until(lambda: server.metric("mqtt_up")), server.process.output()
    device = start_device(programs)
    sent = 0
    for _ in range(trial.wanted_cuts):
        for _ in range(trial.dice.randrange(20, 400)):
            device.send(json.dumps({"seq": sent}))
            sent += 1
            time.sleep(0.005)
        assert server.process.is_alive(), server.process.output()
        trial.cut(server.process)
        server = start_subscriber(programs, recording)
    yield from check_exactly_once(trial, recording, range(sent))


SCENARIOS: dict[str, Scenario] = {"office": office, "hand-over": hand_over, "robot": robot, "mqtt": mqtt}
