"""Recordings, and files of other formats, as Arrow tables."""

from __future__ import annotations

import datetime
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Any

from . import _native
from ._bus import words
from ._closing import Closing
from ._errors import QueryError, RecordingError, note
from ._progress import Progress

if TYPE_CHECKING:
    import numpy as np
    import pyarrow as pa

    Time = datetime.datetime | np.datetime64 | datetime.timedelta | np.timedelta64 | str | int
    Parameters = Sequence[object] | Mapping[str, object]


class Recording(Closing):
    """A recording, finished or still being written: each query sees it as it is then. `tidewire.open` makes it.

    Iterating over it gives the names of its topics and tables, and `recording["vibration"]` is one of them, whole.
    """

    def __init__(self, path: Path, folder: str | os.PathLike[str], *, partial: bool = False) -> None:
        #: What was opened.
        self.path = path
        self._name, self._folder, self._partial = path.name, str(path), partial
        self._engine: _native.Engine | _native.Server = _native.Engine(folder)

    def sql(self, statement: str, parameters: Parameters | None = None, *, progress: bool | None = None) -> pa.Table:
        """The result of a SQL statement. Its columns are the memory that the statement has filled, not a copy.

        `parameters` is a sequence of values for `?` or `$1`, or a mapping for `$name`.
        Progress is shown if it takes a while; `progress` says always or never. Raises `QueryError` for a wrong statement.
        """
        return self._collect(_bind(statement, parameters), Progress(progress))

    def batches(self, statement: str, parameters: Parameters | None = None) -> Iterator[pa.RecordBatch]:
        """The same in batches, for a result that is larger than memory."""
        for part in self._parts(_bind(statement, parameters)):
            yield from part.to_batches()

    def table(
        self,
        name: str,
        columns: str | Sequence[str] = (),
        *,
        start: Time | None = None,
        end: Time | None = None,
        points: str | Sequence[str] | None = None,
        lists: bool = False,
        progress: bool | None = None,
    ) -> pa.Table:
        """A topic or table in order of time: all its columns, or `time` and these.

        Rows are from `start` on and before `end`, and of these collection points. A time is a datetime, ISO 8601 text or ns since
        the Unix epoch, in UTC unless it says otherwise. A timedelta counts from the first row, a negative one from the last.
        Sequences are JSON text, or with `lists` Arrow lists.
        """
        about = self._about(name)
        conditions = [f"time {sign} {_instant(it, about)}" for sign, it in ((">=", start), ("<", end)) if it is not None]
        if points is not None:
            conditions.append(f"point IN ({', '.join(map(_text, words(points)))})" if words(points) else "false")
        chosen = ", ".join(map(_name, dict.fromkeys(["time", *words(columns)]))) if columns else "*"
        where = f" WHERE {' AND '.join(conditions)}" if conditions else ""
        total = None if conditions else about.get("samples")
        settings = " SETTINGS lists = true" if lists else ""
        return _in_order(self._collect(f"SELECT {chosen} FROM {_name(about['topic'])}{where}{settings}", Progress(progress, total)))

    def topics(self) -> pa.Table:
        """One row for each topic and table: its name, type, number of samples, bytes, first and last time, and points."""
        return self.sql("SHOW TABLES")

    def _about(self, name: str) -> dict[str, Any]:
        """What `topics` says of one, with times in ns. ROS 2's `/imu` is `rt/imu`."""
        import pyarrow as pa

        listed = self.topics()
        names = listed["topic"].to_pylist()
        found = next((names.index(it) for it in (name, f"rt{name}") if it in names), None)
        if found is None:
            # The query's error will list the existing names.
            return {"topic": name, "first": 0, "last": 0}
        first, last = (listed[column].cast(pa.int64())[found].as_py() or 0 for column in ("first", "last"))
        return {"topic": names[found], "samples": listed["samples"][found].as_py(), "first": first, "last": last}

    def _collect(self, statement: str, progress: Progress) -> pa.Table:
        import pyarrow as pa

        parts, rows = [], 0
        with progress:
            for part in self._parts(statement):
                parts.append(part)
                rows += part.num_rows
                progress.show(f"{self._name}: {f'{rows:,} rows' if rows else 'running'}", rows)
        return pa.concat_tables(parts)

    def _parts(self, statement: str) -> Iterator[pa.Table]:
        import pyarrow as pa

        query = self._engine.start(statement)
        try:
            is_over = False
            while not is_over:
                rows, is_over = query.next()
                yield pa.RecordBatchReader.from_stream(rows).read_all()
            notes, damaged = query.remarks()
        finally:
            query.close()
        if damaged and not self._partial:
            remedy = f"`tidewire.open(…, partial=True)` reads the rest, and `tidewire repair -d {self._folder}` repairs it"
            raise RecordingError(f"a part of the recording is damaged: {'; '.join(damaged)}. {remedy}")
        for text in (*notes, *damaged):
            note(text)

    def __getitem__(self, name: str) -> pa.Table:
        return self.table(name)

    def __iter__(self) -> Iterator[str]:
        return map(str, self.topics()["topic"].to_pylist())

    def _ipython_key_completions_(self) -> list[str]:
        return list(self)

    def close(self) -> None:
        """Closes its files. Tables that it has given stay valid."""
        self._engine.close()

    def __repr__(self) -> str:
        return f"<tidewire.Recording {str(self.path)!r}>"


class _Served(Recording):
    """The recording of a server."""

    def __init__(self, address: str, token: str | None, ca_file: str | os.PathLike[str] | None, partial: bool) -> None:
        self.path, self._name, self._folder, self._partial = Path(address), address, "DIR", partial
        self._engine = _native.Server(address, token, ca_file, partial)
        try:
            self.sql("SELECT 1", progress=False)
        except QueryError as error:
            raise RecordingError(f"{address} refuses queries: {error}") from None

    def __repr__(self) -> str:
        return f"<tidewire.Recording {self._name!r}>"


def open(
    path: str | os.PathLike[str],
    *,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    partial: bool = False,
    progress: bool | None = None,
) -> Recording:
    """The recording in a folder or of a server such as `http://plant.example:8080`, or what `read` makes of a file.

    A server gets `token`, by default `TIDEWIRE_TOKEN`. `ca_file` has the certificates that may sign its own.
    A query that meets a damaged part raises `RecordingError`. With `partial` it gets the rest, and a warning. So it
    does if a group of a cluster is unavailable.
    """
    if isinstance(path, str) and re.match(r"[a-z]+://", path) and not os.path.exists(path):
        return _Served(path, os.environ.get("TIDEWIRE_TOKEN") if token is None else token, ca_file, partial)
    if token is not None or ca_file is not None:
        raise RecordingError(f"`token` and `ca_file` are for a server, and {path} is not an address: write http://HOST:8080")
    place = Path(path).expanduser()
    if not place.exists():
        raise RecordingError(f"there is no {place} (looked in {os.getcwd()}): give the folder of a recording, or a file")
    work = _native.Import(place.absolute())
    with Progress(progress) as bar:
        while (done := work.result(0.1)) is None:
            bar.show(work.progress() or f"{place.name}: importing")
    folder, notes = done
    recording = Recording(place, folder, partial=partial)
    if notes:
        message = "\n".join(notes)
        if "`--" in message:
            message += f"\nThese are options of `tidewire import {place} -d DIR`; then open DIR."
        if not list(recording):
            raise RecordingError(f"nothing of {place} could be read:\n{message}")
        note(message)
    return recording


def read(path: str | os.PathLike[str], *, progress: bool | None = None) -> Recording:
    """A recording of what a file has: MCAP, a ROS 2 bag, CSV, Parquet, Arrow, JSON lines, line protocol, MDF 4 or `.rrd`.

    The file is imported once, into a cache. Raises `RecordingError` if it cannot be read.
    """
    return open(path, progress=progress)


def _bind(statement: str, parameters: Parameters | None) -> str:
    import pyarrow as pa

    if parameters is None:
        return statement
    if isinstance(parameters, str | bytes | AbstractSet):
        raise TypeError(f"parameters are a list of values in order, or a dict, and not {parameters!r}")
    # A row of pandas has names, but is not a Mapping.
    if hasattr(parameters, "items") and re.search(r"\$[^\W\d]", statement):
        values = {str(name): it for name, it in parameters.items()}
    elif isinstance(parameters, Mapping):
        if parameters and re.search(r"\?|\$\d", statement):
            raise QueryError("a dict has the values of $name: give a list for ? and $1")
        values = {}
    else:
        values = {str(at): it for at, it in enumerate(parameters, 1)}
    row = pa.table({name: _column(name, value) for name, value in values.items()})
    stream = pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, row.schema) as writer:
        writer.write_table(row)
    return _native.bind(statement, stream.getvalue().to_pybytes())


def _column(name: str, value: object) -> pa.Array[Any]:
    """A parameter as an array of one value."""
    import numpy as np
    import pyarrow as pa

    if type(value).__name__ in ("NaTType", "NAType"):
        value = None
    elif hasattr(value, "to_pylist"):
        value = value.to_pylist()
    elif hasattr(value, "to_numpy"):
        # Collections of pandas and polars, and times of pandas, which keep their nanoseconds this way.
        value = value.to_numpy()
    elif isinstance(value, range):
        value = list(value)
    elif isinstance(value, Decimal) and value.is_finite() and value == int(value):
        value = int(value)
    try:
        if isinstance(value, np.datetime64 | np.timedelta64):
            values: Any = np.array([value], f"{value.dtype.kind}8[ns]")
        else:
            values = np.array([value], np.uint64) if isinstance(value, int) and value >= 1 << 63 else [value]
        column: pa.Array[Any] = pa.array(values)
    except (pa.ArrowException, OverflowError) as error:
        raise QueryError(f"the parameter ${name} cannot be bound: {error}") from None
    return column


def _in_order(table: pa.Table) -> pa.Table:
    """Rows come as long runs that are in order, which numpy merges many times faster than SQL sorts them."""
    import numpy as np

    times = table["time"].to_numpy().view(np.int64)
    return table if (times[1:] >= times[:-1]).all() else table.take(np.argsort(times, kind="stable"))


def _name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _text(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def _instant(time: Time, about: dict[str, Any]) -> str:
    """A time as a SQL literal."""
    import numpy as np

    if isinstance(time, str):
        # SQL wants the seconds.
        return _text(re.sub(r"([T ]\d\d:\d\d)(?!:)", r"\1:00", time, count=1))
    if isinstance(time, datetime.timedelta | np.timedelta64):
        ns = int(np.array(time, "timedelta64[ns]").view(np.int64))
        time = about["last" if ns < 0 else "first"] + ns
    if isinstance(time, datetime.date):
        return _text(time.isoformat())
    if isinstance(time, int | np.integer) and not isinstance(time, bool):
        time = np.datetime64(int(time), "ns")
    if isinstance(time, np.datetime64):
        return _text(f"{time.astype('datetime64[ns]')}Z")
    raise QueryError(f"{time!r} is no time: give a datetime, a timedelta, ISO 8601 text, or integer ns since the Unix epoch")
