"""Runs the container and the pods of the Kubernetes manifests as docs/guides/deploy.md says.

    python container.py IMAGE FOLDER

Scheduling, Services and storage classes are Kubernetes' part, and are not checked.
"""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

from engine import SMALL_MEBIBYTES, Container, Engine, memory_cgroup
from image import run
from package import check_upgrade
from recorders import DAY_NS, Api, CheckError, expect, logs_on_failure, say, until

MANIFESTS = Path(__file__).parents[2] / "deploy/kubernetes"
SECRETS = {("tidewire", "cluster"): "of the release check"}
BACKLOG_ROWS = 4_000_000
BATCH_ROWS = 5000


def add_token(container: Container) -> str:
    """A token, created as in the guide."""
    command = "tidewire token add telegraf --read --write --json"
    return str(json.loads(container.execute(*command.split()))["token"])


class Pods:
    """The pods and disks of one cluster."""

    def __init__(self, engine: Engine, disks: Path) -> None:
        self.engine, self.disks = engine, disks
        self.sets: dict[str, Any] = {}
        self.running: dict[str, Container] = {}
        self.token = ""
        self.batches = 0

    def start(self, name: str, host: str, pod: Any, claim: str) -> Container:
        """Starts a pod on the disk of a claim, which is new unless it exists."""
        [container] = pod["containers"]
        [mount] = container["volumeMounts"]
        disk, group = self.disks / claim, pod["securityContext"]["fsGroup"]
        if not disk.exists():
            (disk / "lost+found").mkdir(parents=True)
            os.chown(disk, 0, group)
            disk.chmod(0o2775)
        env: dict[str, str] = {}
        for variable in container.get("env", []):
            match variable:
                case {"value": str(text)}:
                    value = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], text)
                case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                    value = name
                case {"valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}:
                    value = SECRETS[secret, key]
                case _:
                    raise CheckError(f"this check cannot set {variable}")
            env[variable["name"]] = value
        return self.engine.start(host, (disk, mount["mountPath"]), container["args"], env, group)

    def begin(self) -> None:
        """Runs the job of begin.yaml to its end."""
        _, job = yaml.safe_load_all((MANIFESTS / "begin.yaml").read_text())
        name, pod = job["metadata"]["name"], job["spec"]["template"]["spec"]
        self.start(name, name, pod, pod["volumes"][0]["persistentVolumeClaim"]["claimName"]).wait()

    def apply(self, groups: int) -> None:
        """Applies the manifests for some groups, and waits for them."""
        text = subprocess.check_output([MANIFESTS / "groups.sh", str(groups)])
        for manifest in yaml.safe_load_all(text):
            if manifest["kind"] == "StatefulSet":
                name, spec = manifest["metadata"]["name"], manifest["spec"]
                expect(self.sets.setdefault(name, spec) == spec, f"the pods of {name} would change")
        self.reconcile()

    def reconcile(self) -> None:
        """Starts all missing pods at once, and waits until all are ready and vote."""
        probes = {}
        for owner, spec in self.sets.items():
            pod, claim = spec["template"]["spec"], spec["volumeClaimTemplates"][0]["metadata"]
            for name in (f"{owner}-{number}" for number in range(spec["replicas"])):
                probes[name] = pod["containers"][0]["readinessProbe"]["httpGet"]["path"]
                if name not in self.running:
                    host = f"{name}.{spec['serviceName']}"
                    self.running[name] = self.start(name, host, pod, f"{claim['name']}-{name}")
        for name, path in probes.items():
            until(f"{name} is ready", partial(Api(self.running[name].address, 8080).call, path))
        self.token = self.token or add_token(self.running["tidewire-0"])
        for api in self.apis():
            until("all pods vote", partial(api.has_groups, "abc"[: len(self.sets)], 3))

    def apis(self) -> list[Api]:
        """The servers of all pods."""
        return [Api(pod.address, 8080, self.token) for pod in self.running.values()]

    def write_and_query(self, at: int) -> None:
        """Writes through every pod, and reads all rows through every pod."""
        for api in self.apis():
            until("a pod accepts a write", partial(api.write, self.batches, at))
            self.batches += 1
        for api in self.apis():
            until("a pod returns all rows", partial(api.expect_batches, self.batches))
        if len(self.sets) > 1:
            until("every group stores rows", lambda: all(self.apis()[0].rows_of_groups()))

    def stop(self, *names: str) -> None:
        """Deletes some pods, or all."""
        for name in names or list(self.running):
            self.running.pop(name).stop()


def write_backlog(api: Api) -> None:
    """Writes rows of ten signals, which take more than the container's memory. The server may ask for a pause."""
    signals = [",".join(f"s{signal}={random.random():.5f}" for signal in range(10)) for _ in range(BATCH_ROWS)]
    for first in range(0, BACKLOG_ROWS, BATCH_ROWS):
        lines = "".join(f"press,unit=u{row % 200} {signals[row]} {first + row}\n" for row in range(BATCH_ROWS))
        until("the server takes a batch", partial(api.call, "/write?db=tidewire&precision=ms", lines))


def expect_backlog(container: Container) -> None:
    """Queries without `-d`, since the image names the recording."""
    count = container.execute("tidewire", "query", "--format", "csv", "SELECT count(*) FROM press").split()[-1]
    expect(int(count) == BACKLOG_ROWS, f"{count} of {BACKLOG_ROWS} rows are stored")


def check_container(engine: Engine, cgroup: Path) -> None:
    """The image alone with little memory, on a new volume, which starts as a copy of the image's folder."""
    say("one container")
    path, volume = engine.config["VOLUME"], engine.work / "volume"
    run("cp", "-a", f"{engine.root}{path}", volume)
    start = partial(engine.start, "alone", (volume, path), [], {}, int(engine.config["USER"]), cgroup)
    container = start()
    container.await_health()
    api = Api(container.address, 8080, add_token(container))
    until("it accepts the token", partial(api.write, 0, None))
    api.expect_batches(1)

    say("it takes a backlog, is killed, and recovers")
    write_backlog(api)
    container.kill()
    container = start()
    container.await_health()
    expect_backlog(container)
    container.execute("tidewire", "backup", "--repository", f"{path}/backups")
    container.stop()


def check_growth(engine: Engine) -> None:
    """A running cluster gains a group, and survives a lost disk and new addresses."""
    say("one group")
    pods, now = Pods(engine, engine.work / "grown"), time.time_ns()
    pods.begin()
    pods.apply(1)
    pods.write_and_query(now)
    say("it gains a second group")
    pods.apply(2)
    # It owns slots from the next period on.
    later = now + DAY_NS
    pods.write_and_query(later)
    say("a pod of that group loses its disk")
    pods.stop("tidewire-b-0")
    shutil.rmtree(pods.disks / "data-tidewire-b-0")
    pods.reconcile()
    pods.write_and_query(later)
    say("all pods restart with new addresses")
    pods.stop()
    pods.reconcile()
    pods.write_and_query(later)
    pods.stop()


def check_two_groups(engine: Engine) -> None:
    """The pods of two groups start at once."""
    say("two groups from the start")
    pods = Pods(engine, engine.work / "new")
    pods.begin()
    pods.apply(2)
    pods.write_and_query(time.time_ns())
    pods.stop()


def main(image: Path, work: Path) -> None:
    """Runs all checks."""
    with logs_on_failure(work):
        engine = Engine(image, work)
        check_upgrade(engine.root, "tidewire", ["tidewire-record", "tidewire-serve"])
        with memory_cgroup(SMALL_MEBIBYTES) as cgroup:
            check_container(engine, cgroup)
        check_growth(engine)
        check_two_groups(engine)


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
