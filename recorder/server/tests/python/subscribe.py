"""Subscribes to tables and queries over WebSocket, as a page does. The argument is the address of the server."""

import asyncio
import json
import sys
import urllib.request

import websockets

server = sys.argv[1]


def write(lines):
    urllib.request.urlopen(f"http://{server}/write", data=lines.encode())


async def receive(page):
    return json.loads(await asyncio.wait_for(page.recv(), 30))


async def main():
    async with websockets.connect(f"ws://{server}/api/v1/subscribe?tables=cpu,d*") as page:
        # It follows from some moment on.
        while True:
            write("disk v=0")
            try:
                first = json.loads(await asyncio.wait_for(page.recv(), 0.5))
                break
            except asyncio.TimeoutError:
                pass
        assert first[0]["table"] == "disk", first
        write("other v=1\ncpu,host=a v=2.5,n=3i 1700000000000000000")
        news = await receive(page)
        while news[0]["table"] != "cpu":
            news = await receive(page)
        assert news == [
            {"table": "cpu", "missed": 0, "rows": [{"time": "2023-11-14T22:13:20.000000000Z", "host": "a", "n": 3, "v": 2.5}]}
        ], news
    sql = "SELECT+max(v)+AS+top+FROM+cpu"
    async with websockets.connect(f"ws://{server}/api/v1/subscribe?sql={sql}&every=0.05") as page:
        assert await receive(page) == {"rows": [{"top": 2.5}]}
        write("cpu v=1")
        write("cpu v=9")
        assert await receive(page) == {"rows": [{"top": 9.0}]}
    async with websockets.connect(f"ws://{server}/api/v1/subscribe?sql=SELECT+nonsense") as page:
        assert "nonsense" in (await receive(page))["error"]
    try:
        await websockets.connect(f"ws://{server}/api/v1/subscribe?tables=cpu", origin="http://evil.example")
    except websockets.exceptions.InvalidStatus as error:
        assert error.response.status_code == 403
    else:
        raise AssertionError("a page of another site follows")


asyncio.run(main())
print("done")
