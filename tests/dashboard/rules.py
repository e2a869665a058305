"""The alert rules of a server, through its API."""

import json
import time

from support import TIMEOUT_SECONDS

RECENT = "time > now() - interval '1 hour'"
HOT = {"query": f"SELECT name, last(celsius) AS celsius FROM oven WHERE {RECENT} GROUP BY name", "when": "celsius > 300"}


def add_rule(server, name, rule):
    server.request(f"api/v1/alerts/rules?name={name}", json.dumps({"every": "1s", **rule}), "PUT")


def wait_for(server, is_reached, path="api/v1/alerts"):
    end = time.monotonic() + TIMEOUT_SECONDS
    while not is_reached(answer := json.loads(server.request(path))):
        assert time.monotonic() < end, answer
        time.sleep(0.1)
    return answer


def firing(overview):
    return {(it["rule"], it["labels"].get("rule"), it["machine"]) for it in overview["alerts"] if it["state"] == "firing"}
