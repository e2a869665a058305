"""Headless Chromium, for dashboard tests and screenshots.

    python browser.py URL FILE.png [SECONDS]    waits, then takes a picture of 1600 x 878 points in the dark colour scheme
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

TIMEOUT_SECONDS = 120
"""Timeout in seconds for anything that is awaited."""
CLICK_ATTEMPTS = 10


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
                text = await self.js("document.querySelector('main')?.innerText")
                raise TimeoutError(f"{code}\n{text}\n{self.errors}")
            await asyncio.sleep(0.05)

    async def press(self, key: str, code: int, modifiers: int = 0) -> None:
        """Presses a key; 2 stands for Ctrl."""
        text = {"text": "\r"} if key == "Enter" and not modifiers else {}
        stroke = {"key": key, "code": key, "windowsVirtualKeyCode": code, "modifiers": modifiers}
        await self.call("Input.dispatchKeyEvent", type="keyDown" if text else "rawKeyDown", **stroke, **text)
        await self.call("Input.dispatchKeyEvent", type="keyUp", **stroke)

    async def type(self, text: str) -> None:
        """Types into the element that has the focus."""
        await self.call("Input.insertText", text=text)

    async def mouse(self, kind: str, x: float, y: float, is_down: bool = False) -> None:
        """Sends `mouseMoved`, `mousePressed` or `mouseReleased`."""
        button = "left" if is_down or kind != "mouseMoved" else "none"
        await self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button=button, buttons=int(is_down), clickCount=1)

    async def place(self, element: str, share: float = 0.5) -> tuple[float, float]:
        """Waits until the element of an expression is visible, and returns a point at a share of its width."""
        x, y = await self.until(
            f"""(it => {{
              it.scrollIntoView({{block: 'center'}});
              const box = it.getBoundingClientRect();
              return box.width > 0 && [box.left + {share} * box.width, box.top + box.height / 2];
            }})({element})"""
        )
        return x, y

    async def click_on(self, element: str, share: float = 0.5) -> None:
        """Clicks the element of an expression with the mouse. If the page moves meanwhile, the click is undone and repeated."""
        for _ in range(CLICK_ATTEMPTS):
            x, y = await self.place(element, share)
            await self.js(
                f"""window.missed = false; addEventListener('click', event => {{
                  window.missed = !event.composedPath().includes({element});
                  if (missed) {{ event.preventDefault(); event.stopPropagation() }}
                  const link = event.target.closest('a[href^="#/"]');
                  window.leaving = link && link.href !== location.href ? event : undefined;
                  addEventListener('hashchange', () => {{ window.leaving = undefined }}, {{once: true}});
                }}, {{capture: true, once: true}})"""
            )
            await self.mouse("mouseMoved", x, y)
            await self.mouse("mousePressed", x, y, is_down=True)
            await self.mouse("mouseReleased", x, y)
            if not await self.js("window.missed"):
                # The old page stays until the browser reports the new address, and the next step must not act on it.
                await self.until("!window.leaving || leaving.defaultPrevented")
                return
        raise RuntimeError(f"another element covers {element}")

    async def click(self, text: str) -> None:
        """Clicks the link or button with this label or text, or else the first that contains it. An open dialog hides the others."""
        await self.click_on(
            f"""((all, text) => all.find(it => (it.ariaLabel ?? it.innerText).trim() === text)
                ?? all.find(it => (it.ariaLabel ?? it.innerText).includes(text)))(
              [...(document.querySelector('dialog[open]') ?? document).querySelectorAll('a, button, summary')], {json.dumps(text)})"""
        )

    async def drag(self, start: tuple[float, float], right: float, down: float) -> None:
        """Drags with the mouse."""
        x, y = start
        await self.mouse("mouseMoved", x, y)
        await self.mouse("mousePressed", x, y, is_down=True)
        for step in range(1, 11):
            await self.mouse("mouseMoved", x + right * step / 10, y + down * step / 10, is_down=True)
        await self.mouse("mouseReleased", x + right, y + down)

    async def set_screen(self, width: int = 1440, height: int = 900, scheme: str = "light") -> None:
        """Sets the window's size and colour scheme."""
        await self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        await self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    async def screenshot(self, file: str) -> None:
        """Saves what the window shows as PNG."""
        shot = await self.call("Page.captureScreenshot", format="png")
        pathlib.Path(file).write_bytes(base64.b64decode(shot["data"]))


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
    await found.call("Emulation.setFocusEmulationEnabled", enabled=True)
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
    await here.set_screen(1600, 878, "dark")
    await here.call("Emulation.setScrollbarsHidden", hidden=True)
    await here.call("Page.navigate", url=address)
    await asyncio.sleep(seconds)
    await here.screenshot(file)


if __name__ == "__main__":
    with browser() as devtools:
        asyncio.run(picture(devtools, sys.argv[1], sys.argv[2], float((sys.argv[3:] or ["5"])[0])))
