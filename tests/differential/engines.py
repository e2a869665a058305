"""Runs statements in Tidewire and in DuckDB, over the same rows."""

import http.client
import json
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import duckdb
import pyarrow as pa

from data import TABLES, make_rows, to_arrow, write_files
from model import Statement

# This ends a run whose server hangs. It says nothing about speed.
TIMEOUT_SECONDS = 300


class Refused(Exception):
    """An engine has answered with an error."""


class Tidewire:
    def __init__(self, address: str) -> None:
        self._connection = http.client.HTTPConnection(address, timeout=TIMEOUT_SECONDS)

    def run(self, sql: str) -> pa.Table:
        try:
            self._connection.request("POST", "/api/v1/sql?format=arrow", sql.encode(), {"Content-Type": "text/plain"})
            response = self._connection.getresponse()
            body = response.read()
        except (http.client.HTTPException, ConnectionError) as error:
            self._connection.close()
            raise Refused(f"the response broke off: {error}") from error
        if response.status != 200:
            raise Refused(json.loads(body)["error"])
        return pa.ipc.open_stream(body).read_all()

    def wait_for_rollups(self) -> None:
        """Waits until the plans have stopped changing, so that a seed gives the same results each time."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        for table in TABLES:
            while "rollup_1h" not in str(self.run(f"EXPLAIN SELECT sum(x) FROM {table.name} GROUP BY venue").to_pylist()):
                if time.monotonic() > deadline:
                    raise TimeoutError(f"{table.name} has no rollup")
                time.sleep(0.2)


@contextmanager
def serve(program: Path, seed: int) -> Iterator[Tidewire]:
    """Imports the rows of a seed into a new recording, and serves it. With an odd seed, it has rollups."""
    with tempfile.TemporaryDirectory() as folder:
        recording = Path(folder) / "recording"
        for table in TABLES:
            files = write_files(Path(folder), table, make_rows(seed, table))
            imported = subprocess.run([program, "import", "-d", recording, *files], check=False, capture_output=True, text=True)
            if imported.returncode != 0:
                raise RuntimeError(f"cannot import {table.name}: {imported.stderr}")
        rollups = ["--rollup", "1h"] if seed % 2 else []
        command = [str(program), "--json", "serve", "-d", str(recording), "--http", "127.0.0.1:0", *rollups]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
            try:
                assert server.stdout
                tidewire = Tidewire(json.loads(server.stdout.readline())["http"])
                if rollups:
                    tidewire.wait_for_rollups()
                yield tidewire
            finally:
                server.terminate()


class Reference:
    def __init__(self, seed: int) -> None:
        self._seed = seed
        self._database = self._load()

    def _load(self) -> duckdb.DuckDBPyConnection:
        database = duckdb.connect()
        database.execute(Path(__file__).with_name("reference.sql").read_text())
        for table in TABLES:
            database.from_arrow(to_arrow(make_rows(self._seed, table))).create(table.name)
        return database

    def run(self, statement: Statement) -> pa.Table:
        try:
            self._database.execute(f"SET TimeZone = '{statement.zone}'")
            rows: pa.Table = self._database.sql(statement.duckdb).to_arrow_table()
            return rows
        except duckdb.Error as error:
            # After such an error, DuckDB refuses all further statements.
            if isinstance(error, duckdb.InternalException | duckdb.FatalException):
                self._database = self._load()
            raise Refused(str(error)) from error
