"""Waits until both kinds of subscriber are told that group b is missing. The argument is the address of the server."""

import json
import sys

from websockets.sync.client import connect

with connect(f"ws://{sys.argv[1]}/api/v1/subscribe?tables=*") as page:
    while "unavailable" not in (news := json.loads(page.recv(30))[0]):
        pass
    print(news["unavailable"])
with connect(f"ws://{sys.argv[1]}/", subprotocols=["foxglove.sdk.v1"]) as viewer:
    while "group b" not in json.loads(viewer.recv(30)).get("message", ""):
        pass
