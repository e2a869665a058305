"""Reporting and waiting, for all nodes. It imports no message type, so a node may bring its own."""

import json
import threading
import time

TIMEOUT = 30
PRINTING = threading.Lock()


def emit(event, **fields):
    with PRINTING:
        print(json.dumps({"event": event, **fields}), flush=True)


def until(what, done):
    end = time.monotonic() + TIMEOUT
    while not done():
        assert time.monotonic() < end, f"timed out waiting for {what}"
        time.sleep(0.01)


def await_subscribers(publishers, count=1):
    until("subscribers", lambda: all(it.get_subscription_count() >= count for it in publishers))
    # A match on this side does not mean that the subscriber has matched too, and ROS 2 cannot wait for that.
    time.sleep(2)
