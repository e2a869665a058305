"""The HTTP API of recorders, and waiting for them."""

import contextlib
import http.client
import json
import pathlib
import subprocess
import sys
import time
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

TIMEOUT_SECONDS = 120
POINTS = 50
"""Collection points, enough for every group to own some."""
DAY_NS = 86_400 * 10**9


class CheckError(Exception):
    """Something is not as it should be."""


def expect(holds: object, what: str) -> None:
    """Fails unless something holds."""
    if not holds:
        raise CheckError(what)


def say(what: str) -> None:
    """Reports progress."""
    print(what, file=sys.stderr, flush=True)


def until(what: str, holds: Callable[[], object]) -> None:
    """Retries until something holds."""
    deadline, last = time.monotonic() + TIMEOUT_SECONDS, ""
    while time.monotonic() < deadline:
        try:
            if holds():
                return
        except (OSError, http.client.HTTPException, subprocess.CalledProcessError, CheckError) as error:
            last = f" ({error})"
        time.sleep(0.2)
    raise CheckError(f"timed out before {what}{last}")


@contextlib.contextmanager
def logs_on_failure(folder: pathlib.Path) -> Iterator[None]:
    """Creates a folder, and prints the ends of its logs after a failure."""
    folder.mkdir(parents=True)
    try:
        yield
    except Exception:
        for log in sorted(folder.glob("*.log")):
            lines = log.read_text(errors="replace").splitlines()
            events = [line for line in lines if not line.endswith(" on disk")]
            say("\n".join([f"--- {log.name}", *events[-20:]]))
        raise


@dataclass
class Api:
    """One recorder's HTTP server."""

    host: str
    port: int
    token: str = ""

    def call(self, path: str, body: str | None = None, key: str = "") -> str:
        """The body of a successful response."""
        headers = {"authorization": f"Bearer {self.token}"} if self.token else {}
        headers |= {"idempotency-key": key} if key else {}
        with contextlib.closing(http.client.HTTPConnection(self.host, self.port, 30)) as server:
            server.request("GET" if body is None else "POST", path, body, headers)
            response = server.getresponse()
            text = response.read().decode()
        expect(response.status < 300, f"{self.host}:{self.port}{path}: {response.status} {text}")
        return text or "ok"

    def write(self, batch: int, at: int | None) -> str:
        """Writes a row for each collection point, at a time in ns or at the server's."""
        stamp = "" if at is None else f" {at + batch}"
        lines = (f"load,point=p{point} batch={batch}i{stamp}\n" for point in range(POINTS))
        return self.call("/write?db=tidewire", "".join(lines), f"batch-{batch}")

    def sql(self, statement: str) -> list[str]:
        """The rows of a statement, as lines of CSV."""
        query = urllib.parse.urlencode({"q": statement, "format": "csv"})
        return self.call(f"/api/v1/sql?{query}").splitlines()[1:]

    def expect_batches(self, count: int, condition: str = "") -> bool:
        """Fails unless a query returns each row of the first batches exactly once."""
        rows = self.sql(f"SELECT batch, point FROM load {condition}")
        written = [f"{batch},p{point}" for batch in range(count) for point in range(POINTS)]
        lacking = sorted(set(written) - set(rows))[:5]
        what = f"{self.host}:{self.port} has {len(rows)} of {len(written)} rows, without {lacking}"
        expect(sorted(rows) == sorted(written), what)
        return True

    def expect_results(self, count: int) -> bool:
        """Checks the first batches while more are written. A scan, an aggregate and InfluxQL each reach a group in their own way."""
        condition = f"WHERE batch < {count}"
        self.expect_batches(count, condition)

        total = sum(range(count))
        sums = self.sql(f"SELECT point, sum(batch) FROM load {condition} GROUP BY point")
        expect(sorted(sums) == sorted(f"p{point},{total}" for point in range(POINTS)), f"the sums are not {total}: {sums}")

        query = urllib.parse.urlencode({"db": "tidewire", "q": f"SELECT sum(batch) FROM load {condition}"})
        (result,) = json.loads(self.call(f"/query?{query}"))["results"]
        expect("series" in result and result["series"][0]["values"][0][1] == total * POINTS, f"InfluxQL gives {result}")
        return True

    def cluster(self) -> Any:
        """The status of the cluster."""
        return json.loads(self.call("/api/v1/cluster"))

    def has_groups(self, names: Sequence[str], size: int) -> bool:
        """Whether the cluster has these groups, each with slots and with `size` voters that are up."""
        status = self.cluster()
        groups = status.get("groups") or [{"name": "a", "share": 1, "nodes": status["recorders"]}]
        voters = {
            group["name"]: [node["votes"] and node["answers"] for node in group["nodes"]]
            for group in groups
            if group["share"] > 0
        }
        expect(voters == {name: [True] * size for name in names}, json.dumps(status))
        return True

    def rows_of_groups(self) -> list[int]:
        """How many rows each group stores."""
        return [group["rows"] for group in self.cluster()["groups"]]
