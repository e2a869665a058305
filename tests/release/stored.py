"""Has a release store what users keep, and opens it with today's program.

python stored.py OLD_BINARY NEW_BINARY FOLDER

`upgrade.py` does so for the folders of a cluster, and the test `formats` for each format of recordings and for a bridge's log.
"""

import contextlib
import http.client
import json
import math
import os
import shutil
import signal
import subprocess
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from recorders import TIMEOUT_SECONDS, Api, expect, logs_on_failure, say, until

DEMO = "demo"
RECORDING = f"{DEMO}/plant"
QUERIES = (
    "SELECT time, point, x, y, z FROM vibration ORDER BY time, point",
    "SELECT time, point, data FROM mode ORDER BY time",
    "SELECT time, point, level FROM tank ORDER BY time",
)
"""They read a fast topic, a slow one and a table, which are encoded in different ways."""
START_SECONDS = 1_767_225_600
MINUTES_PER_DAY = 1440
FLUSH_MINUTES = range(900, 910)
"""The tank is nearly empty in these minutes of a day."""


@dataclass
class Program:
    """The command of one release."""

    path: Path

    def run(self, *arguments: str) -> str:
        """The output of a command that must succeed."""
        command = [str(self.path), *arguments]
        return subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True).stdout

    def json(self, *arguments: str) -> Any:
        """The same as JSON."""
        return json.loads(self.run(*arguments, "--json"))

    def rows(self, recording: str) -> list[Any]:
        """The results of the QUERIES."""
        return [self.json("query", "-d", recording, query) for query in QUERIES]

    def is_first_release(self) -> bool:
        """The first release has no backups, and its detectors keep no state."""
        return subprocess.run([self.path, "backup", "--help"], capture_output=True, check=False).returncode != 0


def write_day_of_tank(day: int, flush: range = FLUSH_MINUTES) -> str:
    """Writes a CSV file with a row for each minute, and returns its name."""
    lines = ["time,point,level"]
    for minute in range(MINUTES_PER_DAY):
        level = (20 if minute in flush else 80) + math.sin(minute**2 + day)
        lines.append(f"{START_SECONDS + 60 * (day * MINUTES_PER_DAY + minute)},tank1,{level}")
    file = Path(f"day{day}", "tank.csv")
    file.parent.mkdir(exist_ok=True)
    file.write_text("\n".join(lines) + "\n")
    return str(file)


def stop(process: subprocess.Popen[bytes]) -> None:
    """Stops a recorder or a server as Ctrl-C does."""
    process.send_signal(signal.SIGINT)
    expect(process.wait(TIMEOUT_SECONDS) == 0, f"{process.args!r} did not stop cleanly")


def record(old: Program) -> None:
    """Runs the demo, and adds a slow topic and a table to its recording."""
    # Releases are built without optimisation. On slow cores they fall behind the market's usual rate, and then fail to stop in time.
    old.run("demo", "--for", "5s", "-o", DEMO, "view:=false", "rate:=200")
    recorder = subprocess.Popen([old.path, "record", "-o", RECORDING], stdout=subprocess.DEVNULL)
    old.run("topic", "pub", "mode", "std_msgs/msg/Int32", "{data: 7}", "--rate", "20", "--count", "8")
    stop(recorder)
    old.run("import", write_day_of_tank(0), "-d", RECORDING, "--tag", "point")


def check_model(old: Program, new: Program) -> None:
    """A model of a day without a flush finds that of the recording."""
    old.run("import", write_day_of_tank(1, flush=range(0)), "-d", "healthy", "--tag", "point")
    old.run("train", "-d", "healthy", "--topic", "tank", "-o", "tank.twm")
    anomalies = new.json("detect", "tank.twm", "-d", RECORDING)
    flush_ns = (START_SECONDS + 60 * FLUSH_MINUTES.start) * 10**9
    expect(len(anomalies) == 1 and anomalies[0]["start_ns"] <= flush_ns <= anomalies[0]["end_ns"], f"found {anomalies}")


def status_of(api: Api, token: str, path: str, body: str) -> int:
    """The status code of a POST."""
    with contextlib.closing(http.client.HTTPConnection(api.host, api.port, TIMEOUT_SECONDS)) as server:
        headers = {"authorization": f"Bearer {token}", "content-type": "application/x-www-form-urlencoded"}
        server.request("POST", path, body, headers)
        return server.getresponse().status


def check_tokens(old: Program, new: Program) -> None:
    """A token keeps its rights and gains none, and a revoked one stays so."""
    writer = old.run("token", "add", "gateway", "-d", RECORDING, "--write").strip()
    revoked = old.run("token", "add", "lost", "-d", RECORDING, "--write").strip()
    old.run("token", "revoke", "lost", "-d", RECORDING)

    api = Api("127.0.0.1", 8080)
    with Path("serve.log").open("w") as log:
        server = subprocess.Popen([new.path, "serve", "-d", RECORDING], stdout=log, stderr=log)
    until("the server is ready", partial(api.call, "/health"))
    statuses = [
        status_of(api, writer, "/write?db=tidewire", "door open=1"),
        status_of(api, writer, "/query?db=tidewire", "q=SELECT * FROM tank"),
        status_of(api, revoked, "/write?db=tidewire", "door open=0"),
    ]
    stop(server)
    expect(statuses == [204, 403, 401], f"a write, a query and a write with the revoked token got {statuses}")


def check_verdict(old: Program, new: Program) -> None:
    """A flush that was marked as normal is not reported on the next day."""
    old.run("detect", write_day_of_tank(0), "--state", "tank.state")
    (flush,) = old.json("incident", "list", "--state", "tank.state")
    old.run("incident", "normal", flush["id"], "--state", "tank.state")
    next_day = write_day_of_tank(1)
    expect(new.json("detect", next_day), "without the verdict there is nothing to report either")
    expect(not new.json("detect", next_day, "--state", "tank.state"), "the flush is reported again")


def check_backup(old: Program, new: Program) -> None:
    """A restored recording has the same rows, and the repository takes another backup."""
    old.run("backup", "-d", RECORDING, "--repository", "backups")
    new.run("restore", "--repository", "backups", "-d", "restored")
    new.run("verify", "restored")
    expect(new.rows("restored") == old.rows(RECORDING), "the restored rows differ")
    new.run("backup", "-d", "restored", "--repository", "backups")


def check_tier(old: Program, new: Program) -> None:
    """Rows are read from a tier, and come back from it."""
    rows = old.rows(RECORDING)
    expect(all(rows), "a query has no rows")
    old.run("tier", "-d", RECORDING, "--to", "archive", "--older", "1s")
    for name in ("vibration", "mode", "tank"):
        expect(list(Path("archive").glob(f"*={name}/**/*.parquet")), f"{name} is not in the tier")
    expect(new.rows(RECORDING) == rows, "the tiered rows differ")
    new.run("tier", "-d", RECORDING, "--back")
    expect(new.rows(RECORDING) == rows, "the rows differ after their return")


def check_continued_run(_old: Program, new: Program) -> None:
    """The launch file of the demo runs on in its folder, with its models and with their calibrations."""
    new.run("up", f"{DEMO}/launch/demo.yaml", "--for", "3s", "-o", DEMO, "view:=false")
    log = Path(DEMO, "logs", "plant-plant-detector.log").read_text()
    # The arm has a model of relations, whose state is that of one version. All other topics have models of windows.
    warm_ups = [line for line in log.splitlines() if "warms up again" in line]
    expect(all("by another version" in line and "joint_states" in line for line in warm_ups), log)
    new.run("verify", RECORDING)


def main(old: Program, new: Program, work: Path) -> None:
    """Runs the check."""
    expect(os.getpid() == 1, "run it through .ci/release-check.sh, in namespaces of its own")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/dev/shm"], check=True)
    checks = [check_model, check_tokens, check_tier, check_continued_run]
    if not old.is_first_release():
        checks += [check_verdict, check_backup]
    with logs_on_failure(work):
        os.chdir(work)
        record(old)
    for check in checks:
        say(f"{check.__name__}: {check.__doc__}")
        # Each has a copy of its own, since the old release may not open what today's has written to.
        with logs_on_failure(work / check.__name__):
            os.chdir(work / check.__name__)
            shutil.copytree(work / DEMO, DEMO)
            check(old, new)


if __name__ == "__main__":
    old_binary, new_binary, work_folder = (Path(argument).resolve() for argument in sys.argv[1:])
    main(Program(old_binary), Program(new_binary), work_folder)
