"""What the dashboard's tests share. They drive the command named by TIDEWIRE, and Chromium with its mouse and keyboard.

A module calls `run(globals())`, which runs each `async def test_…(page, folder)`, or those named in the arguments.
"""

import asyncio
import contextlib
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/scripts"))

from browser import TIMEOUT_SECONDS, Tab, browser, tab

AXE = ROOT / "recorder/server/page/node_modules/axe-core/axe.min.js"
SECOND = 10**9
# Below the ports of DDS, and the ephemeral ones that any connection may take before a server binds. Browsers refuse some lower ones.
UNTRIED_PORTS = iter(range(6700, 7400))
START = 1_766_000_000 * SECOND
"""2025-12-17T19:33:20Z"""

DOMAINS = [int(it) for it in os.environ.get("DOMAINS", "36 37").split()]
"""Two that are reserved for this script. Shared memory would connect it to any other test on the same domain."""

processes = []


def tidewire(*arguments):
    """Runs the command to its end, and returns its output."""
    done = subprocess.run([os.environ["TIDEWIRE"], *map(str, arguments)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def start(command, **options):
    """Starts a program. It is killed when the test ends."""
    processes.append(subprocess.Popen(command, stdout=subprocess.DEVNULL, **options))
    return processes[-1]


def spawn(*arguments):
    """Starts the command."""
    return start([os.environ["TIDEWIRE"], *map(str, arguments)], stdin=subprocess.DEVNULL)


def free_port():
    """Returns a port that is reserved until this process ends, by the same names as the Rust tests use."""
    for port in UNTRIED_PORTS:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as reservation, socket.socket() as probe, contextlib.suppress(OSError):
            reservation.bind(f"\0tidewire-test-port-{port}")
            probe.bind(("127.0.0.1", port))
            reservation.detach()
            return port
    raise OSError("no port of loopback is free")


class Server:
    """`tidewire serve`, or another command that takes `-d` and `--http`."""

    def __init__(self, folder, *options, command="serve"):
        self.port = free_port()
        self.arguments = [command, "-d", folder, "--http", f"127.0.0.1:{self.port}", *options]
        self.url = f"http://127.0.0.1:{self.port}/"
        self.start()

    def start(self):
        self.process = spawn(*self.arguments)
        end = time.monotonic() + TIMEOUT_SECONDS
        while self.process.poll() is None and time.monotonic() < end:
            with contextlib.suppress(OSError):
                return self.request("ping")
            time.sleep(0.05)
        raise RuntimeError("the server does not start")

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def request(self, path, body=None, method=None):
        with urllib.request.urlopen(urllib.request.Request(self.url + path, body and body.encode(), method=method)) as response:
            return response.read().decode()

    def write(self, lines, database="tidewire"):
        self.request("api/v2/write?" + urllib.parse.urlencode({"bucket": database}), "\n".join(lines))


def css(selector):
    return f"document.querySelector({json.dumps(selector)})"


class Page(Tab):
    async def open(self, server, fragment=""):
        await self.call("Page.navigate", url="about:blank")
        await self.call("Page.navigate", url=f"{server.url}#/{fragment}")
        await self.until(f"!!{css('main > *')}")

    async def shows(self, pattern, within="body"):
        """Waits until an element's text matches a regular expression, in which any white space is one blank. Returns the match."""
        return await self.until(f"new RegExp({json.dumps(pattern)}).exec({css(within)}.innerText.replace(/\\s+/g, ' '))")

    async def texts(self, selector):
        return await self.js(f"[...document.querySelectorAll({json.dumps(selector)})].map(it => it.innerText.replace(/\\s+/g, ' ').trim())")

    async def control(self, label):
        """The expression for the input or list with this label, in the open dialog if there is one."""
        found = f"""[...({css("dialog[open]")} ?? document).querySelectorAll('input, select, textarea')]
          .find(it => (it.ariaLabel ?? it.labels[0]?.firstChild.textContent.trim()) === {json.dumps(label)})"""
        await self.until(f"!!{found}")
        return found

    async def fill(self, label, text):
        control = await self.control(label)
        await self.click_on(control)
        await self.js(f"{control}.select()")
        await self.type(text)

    async def choose(self, label, value):
        await self.js(f"(it => {{ it.value = {json.dumps(value)}; it.dispatchEvent(new Event('change')) }})({await self.control(label)})")

    async def drop(self, *files):
        data = {"items": [], "files": [str(file) for file in files], "dragOperationsMask": 1}
        for kind in ("dragEnter", "dragOver", "drop"):
            await self.call("Input.dispatchDragEvent", type=kind, x=700, y=300, data=data)

    async def enter(self):
        await self.press("Enter", 13)

    async def check_accessibility(self):
        """axe finds nothing serious, in either colour scheme."""
        await self.js(f"!!window.axe || (() => {{ {AXE.read_text()} }})()")
        for scheme in ("dark", "light"):
            await self.set_screen(scheme=scheme)
            found = json.loads(await self.js("axe.run(document, {resultTypes: ['violations']}).then(it => JSON.stringify(it.violations))"))
            serious = [(it["id"], [node["html"] for node in it["nodes"]]) for it in found if it["impact"] in ("serious", "critical")]
            assert not serious, serious

    def allow_errors(self, text):
        """Forgets the console's errors that contain a text. Any other fails the test."""
        self.errors = [it for it in self.errors if text not in json.dumps(it)]


async def run_test(port, test):
    page = Page((await tab(port, "about:blank")).socket)
    await page.set_screen()
    with tempfile.TemporaryDirectory() as folder:
        try:
            await test(page, pathlib.Path(folder))
            await page.js("0")
            errors = [it for it in page.errors if "entry" not in it or it["entry"]["level"] == "error"]
            assert not errors, errors
        finally:
            await page.call("Page.navigate", url="about:blank")
            while processes:
                processes[-1].kill()
                processes.pop().wait()


def run(module):
    assert AXE.exists(), f"{AXE} is missing; run deploy/setup.sh test (make test does)"
    with browser() as port:
        for name in sys.argv[1:] or [name for name in module if name.startswith("test_")]:
            print(name, file=sys.stderr, flush=True)
            asyncio.run(run_test(port, module[name]))
