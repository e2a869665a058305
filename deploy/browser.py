"""Headless Chromium, for dashboard tests and screenshots.

    python browser.py URL FILE.png [SECONDS]    waits, then takes a picture of 1200 x 900 points
"""

import asyncio
import base64
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

from websockets.asyncio.client import ClientConnection, connect

TIMEOUT_SECONDS = 60
"""Timeout in seconds for anything that is awaited."""


class Tab:
    """A page in the browser, driven over the DevTools protocol."""

    def __init__(self, socket: ClientConnection) -> None:
        self.socket = socket
        self.count = 0
        self.errors: list[Any] = []

    async def call(self, method: str, **parameters: object) -> Any:
        """Sends a command and returns its result."""
        self.count += 1
        await self.socket.send(json.dumps({"id": self.count, "method": method, "params": parameters}))
        while True:
            message = json.loads(await asyncio.wait_for(self.socket.recv(), TIMEOUT_SECONDS))
            if message.get("method") in ("Runtime.exceptionThrown", "Log.entryAdded"):
                self.errors.append(message["params"])
            if message.get("id") == self.count:
                if "error" in message:
                    raise RuntimeError(f"{method}: {message['error']}")
                return message["result"]

    async def js(self, code: str) -> Any:
        """Evaluates an expression on the page."""
        result = await self.call("Runtime.evaluate", expression=code, awaitPromise=True, returnByValue=True)
        if "exceptionDetails" in result:
            raise RuntimeError(f"{code}: {result['exceptionDetails']}")
        return result["result"].get("value")

    async def until(self, code: str) -> Any:
        """Waits until an expression is truthy, and returns its value."""
        end = time.monotonic() + TIMEOUT_SECONDS
        while True:
            # The page may still be loading.
            with contextlib.suppress(RuntimeError):
                if value := await self.js(code):
                    return value
            if time.monotonic() > end:
                text = await self.js("document.body?.innerText")
                raise TimeoutError(f"{code}\n{text}\n{self.errors}")
            await asyncio.sleep(0.05)

    async def press(self, key: str, code: int, modifiers: int = 0) -> None:
        """Presses a key; 2 stands for Ctrl."""
        for kind in ("rawKeyDown", "keyUp"):
            await self.call(
                "Input.dispatchKeyEvent", type=kind, key=key, code=key, windowsVirtualKeyCode=code, modifiers=modifiers
            )

    async def click(self, text: str) -> None:
        """Clicks the first link or button with this text."""
        found = f"[...document.querySelectorAll('a, button, summary')].find(it => it.innerText.includes({json.dumps(text)}))"
        await self.until(f"!!{found}")
        await self.js(f"{found}.click()")


def new_tab(port: int, address: str) -> str:
    """Opens a URL, and returns the DevTools address of its tab."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}/json/new?{address}", method="PUT")
    with urllib.request.urlopen(request) as answer:
        return str(json.load(answer)["webSocketDebuggerUrl"])


async def tab(port: int, address: str) -> Tab:
    """Opens a URL."""
    found = Tab(await connect(await asyncio.to_thread(new_tab, port, address), max_size=None))
    await found.call("Runtime.enable")
    await found.call("Log.enable")
    return found


@contextlib.contextmanager
def browser(program: str = "chromium") -> Iterator[int]:
    """Runs a browser, and yields its DevTools port."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        options = [
            "--headless",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--no-first-run",
            # Otherwise it makes background requests to its vendor.
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--remote-debugging-port=0",
            "--remote-allow-origins=*",
            f"--user-data-dir={folder}",
        ]
        if os.geteuid() == 0:
            # It does not start as root otherwise.
            options.append("--no-sandbox")
        process = subprocess.Popen([program, *options, "about:blank"], stderr=subprocess.DEVNULL)
        try:
            port_file = pathlib.Path(folder, "DevToolsActivePort")
            end = time.monotonic() + TIMEOUT_SECONDS
            while not (port_file.exists() and port_file.read_text().count("\n")):
                if process.poll() is not None or time.monotonic() > end:
                    raise RuntimeError(f"{program} does not start")
                time.sleep(0.05)
            yield int(port_file.read_text().split()[0])
        finally:
            process.terminate()
            process.wait()


async def picture(port: int, address: str, file: str, seconds: float) -> None:
    """Takes a screenshot of a page, some time after it was opened."""
    here = await tab(port, "about:blank")
    size = {"width": 1200, "height": 900, "deviceScaleFactor": 1, "mobile": False}
    await here.call("Emulation.setDeviceMetricsOverride", **size)
    await here.call("Page.navigate", url=address)
    await asyncio.sleep(seconds)
    shot = await here.call("Page.captureScreenshot", format="png")
    pathlib.Path(file).write_bytes(base64.b64decode(shot["data"]))


if __name__ == "__main__":
    with browser() as devtools:
        asyncio.run(picture(devtools, sys.argv[1], sys.argv[2], float((sys.argv[3:] or ["5"])[0])))
