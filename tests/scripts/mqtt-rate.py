#!/usr/bin/env python3
"""Measures how fast `tidewire ingress` takes messages from mosquitto, beside mosquitto_sub.

    .ci/isolate.sh tests/scripts/mqtt-rate.py target/release/tidewire

A publisher sends small JSON messages as fast as the broker reads them. The clock stops when the subscriber has the last one. The
ingress runs with a recorder, which must end up with every row. The subscribers take turns, each with a new broker on loopback.
`deploy/setup.sh test` installs mosquitto.
"""

import argparse
import contextlib
import json
import os
import shutil
import socket
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

PROGRAMS = Path(os.environ.get("TIDEWIRE_VENV", Path.home() / ".cache/tidewire/venv")) / "programs"
TIMEOUT = 120


def program(name: str) -> str:
    found = shutil.which(name, path=f"{PROGRAMS}/bin:{PROGRAMS}/sbin:/usr/sbin:{os.environ['PATH']}")
    if not found:
        raise SystemExit(f"{name} is missing: run deploy/setup.sh test")
    return found


@contextlib.contextmanager
def running(*command: str, cwd: str) -> Iterator["subprocess.Popen[str]"]:
    with subprocess.Popen(command, cwd=cwd, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as child:
        watchdog = threading.Timer(TIMEOUT, child.kill)
        watchdog.start()
        try:
            yield child
        finally:
            child.terminate()
            child.communicate()
            watchdog.cancel()


def await_line(child: "subprocess.Popen[str]", words: str) -> None:
    line = ""
    for line in child.stderr or []:
        if words in line:
            return
    raise SystemExit(f"{child.args!r} has ended with {child.wait()} and without `{words}`: {line}")


def packets(count: int, qos: int) -> bytes:
    """PUBLISH packets of MQTT 3.1.1. The last is not JSON, so the ingress reports it."""
    out = bytearray()
    for n in range(count + 1):
        topic = f"plant/pump{n % 100}".encode()
        payload = f'{{"flow": {n % 977}.5, "rpm": {n}, "state": "warm"}}'.encode() if n < count else b"{"
        packet_id = (n % 65535 + 1).to_bytes(2, "big") if qos else b""
        body = len(topic).to_bytes(2, "big") + topic + packet_id + payload
        out += bytes([0x30 | qos << 1, len(body)]) + body
    return bytes(out)


@contextlib.contextmanager
def publishing(port: int, data: bytes) -> Iterator[None]:
    with socket.create_connection(("127.0.0.1", port)) as link:

        def discard() -> None:
            # Few wake-ups leave the CPUs to the broker and the subscriber.
            while link.recv(1 << 20):
                time.sleep(0.005)

        reader = threading.Thread(target=discard, daemon=True)
        reader.start()
        link.sendall(b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01p" + data)
        yield
        link.sendall(b"\xe0\0")
        reader.join()


def seconds(tidewire: str | None, version: str, qos: int, count: int, data: bytes) -> float:
    """Of one run with the ingress, or else with mosquitto_sub."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        settings = "allow_anonymous true\nmax_queued_messages 0\nlog_type information\nlog_type subscribe\n"
        Path(folder, "conf").write_text(f"listener {port} 127.0.0.1\n{settings}")
        broker = stack.enter_context(running(program("mosquitto"), "-c", "conf", cwd=folder))
        await_line(broker, "running")
        if tidewire:
            bus = ("--domain", "77", "--json")
            stack.enter_context(running(tidewire, "record", "-d", "recording", *bus, cwd=folder))
            options = ("--listen", f"mqtt://127.0.0.1:{port}/plant/#", "--mqtt-version", version, "--buffer", "buffer")
            subscriber = stack.enter_context(running(tidewire, "ingress", *options, *bus, cwd=folder))
        else:
            options_of_sub = f"-h 127.0.0.1 -p {port} -t plant/# -q 1 -V {version.replace('.', '')} -C {count + 1}"
            shell = f'exec "$0" {options_of_sub} >/dev/null'
            subscriber = stack.enter_context(running("sh", "-c", shell, program("mosquitto_sub"), cwd=folder))
        await_line(broker, "plant/#")
        time.sleep(1)
        begun = time.perf_counter()
        with publishing(port, data):
            if tidewire:
                await_line(subscriber, "not JSON")
            elif subscriber.wait():
                raise SystemExit("mosquitto_sub has failed")
            taken = time.perf_counter() - begun
        while tidewire and recorded(tidewire, folder) != count:
            if time.perf_counter() - begun > TIMEOUT:
                raise SystemExit(f"MQTT {version}, QoS {qos}: rows are missing")
            time.sleep(0.2)
        return taken


def recorded(tidewire: str, folder: str) -> int:
    command = [tidewire, "query", "-d", "recording", "--json", "SELECT count(*) AS n FROM plant"]
    printed = subprocess.run(command, cwd=folder, capture_output=True, check=False)
    return 0 if printed.returncode else int(json.loads(printed.stdout)[0]["n"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidewire", type=Path)
    parser.add_argument("--messages", type=int, default=200_000)
    parser.add_argument("--runs", type=int, default=5)
    args = parser.parse_args()
    print("| MQTT | QoS | `mosquitto_sub`, messages/s | ingress, messages/s | paired ratio |\n|---|---|---:|---:|---:|")
    for version in ("5", "3.1.1"):
        for qos in (0, 1):
            data, subscribers = packets(args.messages, qos), (None, str(args.tidewire.resolve()))
            pairs = [
                [args.messages / seconds(it, version, qos, args.messages, data) for it in subscribers]
                for _ in range(args.runs)
            ]
            theirs, ours = (statistics.median(rates) for rates in zip(*pairs, strict=True))
            ratio = statistics.median(pair[1] / pair[0] for pair in pairs)
            print(f"| {version} | {qos} | {theirs:,.0f} | {ours:,.0f} | {ratio:.2f} |", flush=True)


if __name__ == "__main__":
    main()
