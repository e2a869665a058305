"""Scenarios that cut no power, but measure what a quiet load writes to the device. A slow machine only lowers that."""

import json
import time
from collections.abc import Callable

from links import ROBOT_DOMAIN, recorded_numbers, start_device, start_office, start_robot, start_subscriber
from programs import Publisher, until
from trial import Complaints, Scenario, Trial

SECONDS_PER_DAY = 86_400
STEP_SECONDS = 0.1


def check_wear(trial: Trial, step: Callable[[], object] = lambda: None) -> Complaints:
    trial.disk.write_back()
    since = trial.disk.now()
    began = time.monotonic()
    for _ in range(round(trial.wear_seconds / STEP_SECONDS)):
        step()
        time.sleep(STEP_SECONDS)
    trial.disk.write_back()

    days = (time.monotonic() - began) / SECONDS_PER_DAY
    gigabytes_a_day = trial.disk.written_bytes(since) / 1e9 / days
    print(f"    {gigabytes_a_day:.1f} GB a day")
    if gigabytes_a_day > trial.max_gigabytes_a_day:
        yield f"that is more than {trial.max_gigabytes_a_day} GB"


def recorder(trial: Trial) -> Complaints:
    """It records 200 samples of 100 bytes a second, which is 1.7 GB a day."""
    recording = trial.disk.path / "drive"
    trial.programs.start("record", "-d", recording)
    Publisher(trial.programs, "sensor", rate=200)
    assert until(lambda: recorded_numbers(trial.programs, recording), pause=1)
    yield from check_wear(trial)


def bridge(trial: Trial) -> Complaints:
    """It sends six topics of 100 bytes at 10 Hz, which is 0.5 GB a day."""
    programs = trial.programs
    start_office(programs, programs.folder)
    start_robot(programs, trial.disk.path)
    topics = [f"axis{number}" for number in range(6)]
    for topic in topics:
        Publisher(programs, topic, rate=10, domain=ROBOT_DOMAIN)
    of_all_topics = " UNION ALL ".join(f"SELECT seq FROM {topic}" for topic in topics)
    assert until(lambda: programs.query(programs.folder / "recording", of_all_topics), pause=1)
    yield from check_wear(trial)


def subscriber(trial: Trial) -> Complaints:
    """It stores ten MQTT messages of 100 bytes a second, which is 0.09 GB a day."""
    trial.programs.start_broker()
    server = start_subscriber(trial.programs, trial.disk.path / "plant")
    assert until(lambda: server.metric("mqtt_up")), server.process.output()
    device = start_device(trial.programs)
    message = json.dumps({f"zone{zone}": 800.25 + zone for zone in range(6)})
    device.send(message)
    assert until(lambda: server.sql("SELECT zone0 FROM sensor"))
    yield from check_wear(trial, lambda: device.send(message))


SCENARIOS: dict[str, Scenario] = {"recorder_wear": recorder, "bridge_wear": bridge, "mqtt_wear": subscriber}
