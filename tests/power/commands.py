"""Scenarios of commands and settings: what has reported success is on disk, and what was interrupted can be repeated."""

import functools
import random
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

from disk import Moment
from programs import Publisher, Server, Word, until
from recordings import EPOCH_SECONDS, batch, rows_by_batch
from trial import Complaints, Scenario, Trial


def write_table(path: Path, rows: int) -> Path:
    lines = (f"{EPOCH_SECONDS + row},{row % 37 + random.random()},{row % 37 * 2 + random.random()}\n" for row in range(rows))
    path.write_text("time,a,b\n" + "".join(lines))
    return path


def record_samples(trial: Trial, recording: Path, size: int) -> int:
    """Records the topic `sensor`, and returns the number of its samples."""
    recorder = trial.programs.start("record", "-d", recording, "sensor")
    count = Publisher(trial.programs, "sensor", rate=500, size=size, count=300).finish()
    recorder.stop()
    return count


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def outputs(trial: Trial) -> Complaints:
    """The files that a command has written survive a cut right after its end."""
    programs, out = trial.programs, trial.disk.path
    plant = programs.folder / "plant"
    table = write_table(programs.folder / "tank.csv", 300)
    programs.succeed("import", table, "-d", plant)
    record_samples(trial, plant, size=10)
    broken = programs.folder / "broken.csv"
    broken.write_text(table.read_text() + "noon,1,2\n")

    commands: list[list[Word]] = [
        ["export", "-d", plant, "--topic", "tank", "-o", out / "tank.parquet"],
        ["export", "-d", plant, "--topic", "sensor", "-o", out / "sensor.mcap"],
        ["export", "-d", plant, "--format", "csv", "-o", out / "tables/all"],
        ["export", "-d", plant, "-o", out / "plant.rrd"],
        ["import", broken, "-d", programs.folder / "other", "--rejected", out / "rejected.csv"],
        ["init", "fleet", "-o", out / "farm.yaml"],
        ["detect", table, "--html", out / "report.html"],
        ["man", out / "manual"],
    ]
    finished: dict[Moment, dict[Path, bytes]] = {}
    for words in commands:
        before = contents(out)
        done = programs.run(*words)
        moment = trial.disk.now()
        finished[moment] = contents(out)
        assert finished[moment] != before, f"{words} has written nothing: {done.stderr}"

    for moment in trial.replay(trial.disk.now(), also=finished):
        left = contents(out)
        for path, content in finished.get(moment, {}).items():
            if left.get(path) != content:
                yield f"{path} is lost or incomplete"


def imports(trial: Trial) -> Complaints:
    """An interrupted import is completed by running it again."""
    programs = trial.programs
    recording = trial.disk.path / "plant"
    bag = programs.folder / "drive.mcap"
    counts = {"tank": 20_000, "sensor": record_samples(trial, programs.folder / "source", size=20_000)}
    programs.succeed("export", "-d", programs.folder / "source", "-o", bag)
    files = {"tank": write_table(programs.folder / "tank.csv", counts["tank"]), "sensor": bag}
    finished = {}
    for name, file in files.items():
        programs.succeed("import", file, "-d", recording)
        finished[name] = trial.disk.now()

    for moment in trial.replay():
        for name, file in files.items():
            if finished[name] > moment and (done := programs.run("import", file, "-d", recording)).returncode != 0:
                yield f"the import fails: {done.stderr}"
            if (found := programs.query(recording, f"SELECT count(*) AS n FROM {name}")) != [{"n": counts[name]}]:
                yield f"{name} has {found}, and not {counts[name]} rows"
        yield from trial.verify(recording, "after the imports")


def count_batches(trial: Trial, recording: Path) -> int:
    return len(rows_by_batch(functools.partial(trial.programs.query, recording)))


def check_restore(trial: Trial, repository: Path, batches: int) -> Complaints:
    copy = trial.programs.folder / "copy"
    shutil.rmtree(copy, ignore_errors=True)
    done = trial.programs.run("restore", "--repository", repository, "-d", copy)
    if done.returncode != 0 or count_batches(trial, copy) < batches:
        yield f"the restore fails or is incomplete: {done.stderr}"


def backup(trial: Trial) -> Complaints:
    """The repository is on the disk, and so is a restored copy."""
    programs = trial.programs
    recording = programs.folder / "plant"
    repository = trial.disk.path / "backups"
    restored = trial.disk.path / "restored"
    back_up: list[Word] = ["backup", "-d", recording, "--repository", repository]
    restore: list[Word] = ["restore", "--repository", repository, "-d", restored]

    backed_up = []
    for number in range(2):
        server = Server(programs, recording)
        assert server.write(batch(number, 20_000))
        programs.succeed(*back_up)
        backed_up.append(trial.disk.now())
        server.stop()
    programs.succeed(*restore)
    restored_at = trial.disk.now()

    for moment in trial.replay():
        backups = sum(finished <= moment for finished in backed_up)
        if backups > 0:
            yield from check_restore(trial, repository, backups)
        if backups < len(backed_up):
            if (done := programs.run(*back_up)).returncode != 0:
                yield f"the next backup fails: {done.stderr}"
            yield from check_restore(trial, repository, len(backed_up))
            continue

        was_interrupted = restored_at > moment and not (restored / "tidewire.json").exists()
        if was_interrupted and (done := programs.run(*restore)).returncode != 0:
            yield f"the next restore fails: {done.stderr}"
        if count_batches(trial, restored) != len(backed_up):
            yield "the restored copy is incomplete"


@dataclass(frozen=True)
class Setting:
    """A request, after which `name` is in the response to `listing`."""

    name: str
    method: str
    path: str
    body: str | None
    listing: str

    def is_listed(self, server: Server) -> bool:
        return until(lambda: self.name in server.call("GET", self.listing)[1], seconds=10)


RULE = "{query: SELECT max(v) AS v FROM m, when: v > 0, every: 1s}"
SILENCE = '{"labels": {"point": "p"}, "for": "9h", "comment": "new seal"}'
SETTINGS = [
    Setting("mill", "POST", "/query?q=CREATE+DATABASE+mill", None, "/query?q=SHOW+DATABASES"),
    Setting("pumps", "PUT", "/api/v1/boards?name=pumps", "charts: [{table: m, fields: v}]", "/api/v1/boards"),
    Setting("too-hot", "PUT", "/api/v1/alerts/rules?name=too-hot", RULE, "/api/v1/alerts"),
    Setting("new seal", "POST", "/api/v1/alerts/silences", SILENCE, "/api/v1/alerts"),
]


def settings(trial: Trial) -> Complaints:
    """Each setting that a server has confirmed is there after the cut, and so are a model and a token."""
    programs, disk = trial.programs, trial.disk
    recording = disk.path / "plant"
    model = disk.path / "pump.twm"
    server = Server(programs, recording)
    assert server.write("m v=1")
    prepared = disk.now()

    confirmed = {}
    for setting in SETTINGS:
        status, body = server.call(setting.method, setting.path, setting.body)
        assert 200 <= status < 300, body
        confirmed[setting] = disk.now()
    server.stop()
    programs.succeed("train", "-d", write_table(programs.folder / "pump.csv", 1500), "-o", model)
    trained = disk.now()
    programs.succeed("token", "add", "gauge", "-d", recording, "--write")
    token_added = disk.now()

    for moment in trial.replay(prepared, also=[*confirmed.values(), trained]):
        if trained <= moment and programs.run("model", "show", model).returncode != 0:
            yield "the model is lost"
        has_token = "gauge" in programs.run("token", "list", "-d", recording).stdout
        if token_added <= moment and not has_token:
            yield "the token is lost"

        server = Server(programs, recording)
        if not server.process.is_alive():
            yield f"the server does not start: {server.process.output()}"
            continue
        for setting, confirmed_at in confirmed.items():
            # A server with a token lists nothing without it.
            if confirmed_at <= moment and not has_token and not setting.is_listed(server):
                yield f"{setting.name} is lost"
        server.stop()
        yield from server.process.complaints()


def detector(trial: Trial) -> Complaints:
    """A detector starts from whatever is left of its state."""
    programs = trial.programs
    detect: list[Word] = ["detect", "--live", "*", "--state", trial.disk.path / "state"]
    process = programs.start(*detect)
    simulator = programs.spawn(programs.binary, "sim", "pump")
    time.sleep(14)
    simulator.stop()
    process.stop()

    for _ in trial.replay():
        process = programs.start(*detect)
        if not process.is_alive():
            yield f"the detector does not start: {process.output()}"
        process.stop()
        yield from (line for line in process.complaints() if "no topic" not in line)


SCENARIOS: dict[str, Scenario] = {
    "outputs": outputs,
    "imports": imports,
    "backup": backup,
    "settings": settings,
    "detector": detector,
}
