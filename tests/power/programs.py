"""Runs Tidewire and a broker for a scenario, and ends only what it has started."""

import contextlib
import http.client
import json
import os
import random
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, final

Word = str | int | Path
Rows = list[dict[str, Any]]

TIMEOUT_SECONDS = 100
HTTP_PORT = 18080
MQTT_PORT = 18830


def until(condition: Callable[[], object], seconds: float = TIMEOUT_SECONDS, pause: float = 0.05) -> bool:
    """Polls a condition, and returns whether it has come true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause)
    return True


@final
class Programs:
    """Starts programs in a folder of their own. Leaving the context kills those that still run."""

    def __init__(self, binary: Path, folder: Path) -> None:
        self.binary = binary
        self.folder = folder
        self._started: list[Process] = []
        self._environment = {
            **os.environ,
            "XDG_CACHE_HOME": f"{folder}/cache",
            "XDG_STATE_HOME": f"{folder}/state",
            "NO_COLOR": "1",
        }

    def __enter__(self) -> "Programs":
        self.folder.mkdir()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill_all()

    def kill_all(self) -> None:
        for process in self._started:
            process.popen.kill()
            process.popen.wait()

    def run(self, *words: Word) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            [self.binary, *map(str, words)],
            capture_output=True,
            text=True,
            input="",
            timeout=TIMEOUT_SECONDS,
            cwd=self.folder,
            env=self._environment,
            check=False,
        )

    def succeed(self, *words: Word) -> None:
        done = self.run(*words)
        assert done.returncode == 0, done.stderr

    def query(self, recording: Path, statement: str) -> Rows:
        """A table that does not exist yet has no rows."""
        answer = self.run("query", "-d", recording, "--json", statement).stdout
        rows: Rows = json.loads(answer) if answer.startswith("[") else []
        return rows

    def spawn(self, program: Word, *words: Word) -> "Process":
        log = self.folder / f"{len(self._started)}.log"
        with log.open("wb") as output:
            popen = subprocess.Popen(
                [str(word) for word in (program, *words)],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                cwd=self.folder,
                env=self._environment,
            )
        self._started.append(Process(popen, log))
        return self._started[-1]

    def start(self, *words: Word) -> "Process":
        """Starts a command of Tidewire, which is ready or has ended when this returns."""
        process = self.spawn(self.binary, *words)
        until(lambda: "started" in process.output() or not process.is_alive())
        return process

    def start_broker(self) -> "Process":
        configuration = self.folder / "broker.conf"
        configuration.write_text(f"listener {MQTT_PORT} 127.0.0.1\nallow_anonymous true\nmax_queued_messages 1000000\n")
        broker = self.spawn("mosquitto", "-c", configuration)
        assert until(lambda: "running" in broker.output()), broker.output()
        return broker


class Process:
    """A program in the background, whose output goes to a file."""

    def __init__(self, popen: "subprocess.Popen[bytes]", log: Path) -> None:
        self.popen = popen
        self._log = log

    def is_alive(self) -> bool:
        return self.popen.poll() is None

    def output(self) -> str:
        return self._log.read_text(errors="replace").strip()

    def complaints(self) -> list[str]:
        return [line for line in self.output().splitlines() if re.search(r"\b(ERROR|WARN|error|warning)\b|panicked", line)]

    def send(self, line: str) -> None:
        assert self.popen.stdin
        self.popen.stdin.write(f"{line}\n".encode())
        self.popen.stdin.flush()

    def end_input(self) -> None:
        assert self.popen.stdin
        self.popen.stdin.close()

    def stop(self) -> None:
        self.popen.send_signal(signal.SIGINT)
        self.popen.wait(TIMEOUT_SECONDS)


class Server:
    """`serve`, or `record --http`. Once it is made, it is ready or has ended."""

    def __init__(self, programs: Programs, recording: Path, *options: Word, command: str = "serve") -> None:
        self.process = programs.spawn(programs.binary, command, "-d", recording, "--http", f"127.0.0.1:{HTTP_PORT}", *options)
        until(lambda: not self.process.is_alive() or self.call("GET", "/ping")[0] == 204)

    def call(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> tuple[int, str]:
        """Returns the status and the body. The status is 0 without a response."""
        connection = http.client.HTTPConnection("127.0.0.1", HTTP_PORT, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            return 0, repr(error)
        finally:
            connection.close()

    def write(self, lines: str, parameters: str = "", key: str | None = None) -> bool:
        """Returns whether the lines are acknowledged."""
        status, _ = self.call("POST", f"/write?{parameters}", lines, {"Idempotency-Key": key} if key else None)
        return status == 204

    def sql(self, statement: str) -> Rows:
        status, body = self.call("POST", "/api/v1/sql", statement, {"Content-Type": "text/plain"})
        rows: Rows = json.loads(body) if status == 200 else []
        return rows

    def metric(self, name: str) -> float:
        _, text = self.call("GET", "/metrics")
        return sum(map(float, re.findall(rf"^tidewire_{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)))

    def stop(self) -> None:
        self.process.stop()


class Publisher:
    """Publishes samples with `size` random bytes, numbered from `first` in the member `seq`. `sent` counts those handed over."""

    def __init__(
        self, programs: Programs, topic: str, *, rate: float, size: int = 88, count: int = 10**6, first: int = 0, domain: int = 0
    ) -> None:
        words = ["topic", "pub", topic, "tidewire::bench::KeyedSeq", "-", "--rate", "inf", "--domain", str(domain)]
        self.process = programs.spawn(programs.binary, *words)
        self.sent = 0
        self._is_stopped = False
        self._feeder = threading.Thread(target=self._feed, args=(rate, size, range(first, first + count)), daemon=True)
        self._feeder.start()

    def _feed(self, rate: float, size: int, numbers: range) -> None:
        began = time.monotonic()
        # A power cut may kill the process.
        with contextlib.suppress(OSError):
            for number in numbers:
                if self._is_stopped:
                    break
                time.sleep(max(0.0, began + self.sent / rate - time.monotonic()))
                self.process.send(json.dumps({"seq": number, "baggage": random.randbytes(size).hex()}))
                self.sent += 1
        with contextlib.suppress(OSError):
            self.process.end_input()

    def finish(self) -> int:
        """Waits until all samples are published, and returns their number."""
        self._feeder.join(TIMEOUT_SECONDS)
        self.process.popen.wait(TIMEOUT_SECONDS)
        return self.sent

    def stop(self) -> int:
        self._is_stopped = True
        return self.finish()
