"""Writes a value and disposes it at once, as `dds_writedispose` does. The argument is the domain.

The key is not the first member, so the serialised key differs from the start of the value.
"""

import json
import sys
import time
from dataclasses import dataclass

import cyclonedds.idl.annotations as annotate
from cyclonedds.core import Policy, Qos
from cyclonedds.domain import DomainParticipant
from cyclonedds.idl import IdlStruct
from cyclonedds.idl.types import float64
from cyclonedds.pub import DataWriter
from cyclonedds.topic import Topic
from cyclonedds.util import duration


@dataclass
@annotate.final
@annotate.autoid("sequential")
class Gauge(IdlStruct, typename="works::Gauge"):
    v: float64
    point: str
    annotate.key("point")


qos = Qos(Policy.Reliability.Reliable(duration(seconds=10)), Policy.History.KeepAll)
participant = DomainParticipant(int(sys.argv[1]))
writer = DataWriter(
    participant, Topic(participant, "works/gauge", Gauge, qos=qos), qos=qos
)
while not writer.get_matched_subscriptions():
    time.sleep(0.02)
# The test sends a line when its reader has matched too.
sys.stdin.readline()
writer.write(Gauge(1.5, "pump"))
writer.write_dispose(Gauge(2.5, "pump"))
writer.write(Gauge(3.5, "pump"))
print(json.dumps({"event": "done"}))
sys.stdin.read()
