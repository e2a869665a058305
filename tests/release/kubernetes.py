"""Runs the section "Kubernetes" of docs/guides/deploy.md as typed, while a client writes through the Service.

    kubernetes.sh STATE python kubernetes.py IMAGE FOLDER

No write may be refused, and in the end each pod must return each row once.
"""

import contextlib
import hashlib
import json
import re
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPException
from pathlib import Path
from typing import Any

from image import run
from recorders import DAY_NS, Api, CheckError, expect, say, until

CHECKOUT = Path(__file__).parents[2]
IMAGE_NAME = "localhost/tidewire:check"
SECONDS_BETWEEN_WRITES = 0.2


def kubectl(*arguments: str) -> str:
    """What a command of kubectl prints."""
    return subprocess.check_output(["kubectl", *arguments], text=True)


def import_image(name: str, root: Path, config: dict[str, Any], folder: Path) -> None:
    """Gives the node an image of one layer, since it has no registry."""
    folder.mkdir()
    run("tar", "-C", root, "-cf", folder / "layer.tar", ".")
    with (folder / "layer.tar").open("rb") as layer:
        digest = hashlib.file_digest(layer, "sha256").hexdigest()
    layers = {"type": "layers", "diff_ids": [f"sha256:{digest}"]}
    image = {"architecture": "amd64", "os": "linux", "config": config, "rootfs": layers}
    (folder / "config.json").write_text(json.dumps(image))
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    (folder / "manifest.json").write_text(json.dumps(manifest))
    archive = folder.with_suffix(".tar")
    run("tar", "-C", folder, "-cf", archive, "manifest.json", "config.json", "layer.tar")
    run("ctr", "--namespace", "k8s.io", "images", "import", archive)


def import_images(image: Path, work: Path) -> None:
    """Tidewire's image, and that of the container which only waits in each pod."""
    (work / "pause-root").mkdir()
    shutil.copy(shutil.which("catatonit") or "catatonit", work / "pause-root/init")
    import_image("localhost/pause:1", work / "pause-root", {"Entrypoint": ["/init", "-P"]}, work / "pause")

    built = json.loads((image / "config.json").read_text())
    config = {
        "User": built["USER"],
        "Env": [f"{name}={value}" for name, value in built["ENV"].items()],
        "Entrypoint": built["ENTRYPOINT"],
        "Cmd": built["CMD"],
        "StopSignal": built["STOPSIGNAL"],
    }
    import_image(IMAGE_NAME, image / "root", config, work / "tidewire")


def edit(file: Path, pattern: str, replacement: str) -> None:
    """Replaces the one match of a pattern."""
    text, count = re.subn(pattern, replacement, file.read_text())
    expect(count == 1, f"{file.name} has {count} matches of {pattern}")
    file.write_text(text)


def copy_manifests(work: Path) -> None:
    """Sets the image, as the guide says, and lets six pods share one small machine."""
    manifests = work / "deploy/kubernetes"
    shutil.copytree(CHECKOUT / "deploy/kubernetes", manifests)
    for file in ("begin.yaml", "cluster.yaml"):
        edit(manifests / file, "image: tidewire ", f"image: {IMAGE_NAME} ")
    edit(manifests / "cluster.yaml", r"      affinity:\n(        .*\n)+", "")
    edit(manifests / "cluster.yaml", r"cpu: \w+", "cpu: 100m")


class Guide:
    """The `sh` blocks of the section that have not run yet."""

    def __init__(self, work: Path) -> None:
        page = (CHECKOUT / "docs/guides/deploy.md").read_text()
        section = page.split("\n## Kubernetes\n")[1].split("\n## ")[0]
        self.blocks: list[str] = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
        self.work = work

    def run_next(self, command: str) -> None:
        """Runs the next block, which must contain a command."""
        block = self.blocks.pop(0)
        expect(command in block, f"the next block lacks {command}: {block}")
        subprocess.run(["bash", "-exo", "pipefail", "-c", block], cwd=self.work, check=True)


class Client:
    """Writes through the Service, and never tries again."""

    def __init__(self) -> None:
        added = kubectl("exec", "tidewire-0", "--", "tidewire", "token", "add", "check", "--read", "--write", "--json")
        self.token = json.loads(added)["token"]
        address = kubectl("get", "service", "tidewire-http", "--output", "jsonpath={.spec.clusterIP}")
        self.service = Api(address, 8080, self.token)
        self.time_ns = time.time_ns()
        self.batches = 0

    def write_until(self, is_done: threading.Event) -> None:
        """Fails at the first refusal."""
        while not is_done.wait(SECONDS_BETWEEN_WRITES):
            try:
                self.service.write(self.batches, self.time_ns)
            except (OSError, HTTPException, CheckError) as error:
                say(f"write {self.batches} is refused: {error}")
                raise
            self.batches += 1

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """Writes meanwhile."""
        is_done, before = threading.Event(), self.batches
        with ThreadPoolExecutor() as threads:
            writer = threads.submit(self.write_until, is_done)
            try:
                yield
                until("some writes are done", lambda: writer.done() or self.batches > before + 10)
            finally:
                is_done.set()
            writer.result()
        say(f"{self.batches - before} writes, and none refused")

    def check_pods(self, groups: str) -> None:
        """All pods vote, and each returns all rows."""
        listed = kubectl("get", "pods", "--selector", "app=tidewire", "--output", "jsonpath={..status.podIP}")
        pods = [Api(address, 8080, self.token) for address in listed.split()]
        expect(len(pods) == 3 * len(groups), f"the pods are at {listed}")
        for pod in pods:
            until("all pods vote", partial(pod.has_groups, groups, 3))
            until("a pod returns all rows", partial(pod.expect_batches, self.batches))


def disk_of_first_pod() -> str:
    """The name of its volume."""
    return kubectl("get", "pvc", "data-tidewire-0", "--output", "jsonpath={.spec.volumeName}")


def follow(guide: Guide) -> None:
    """Runs all blocks."""
    guide.run_next("begin.yaml")
    client = Client()
    with client.writing():
        guide.run_next("rollout restart")
    client.check_pods("a")

    failed_disk = disk_of_first_pod()
    with client.writing():
        guide.run_next("delete pvc")
    expect(disk_of_first_pod() != failed_disk, "tidewire-0 still has its disk")
    client.check_pods("a")

    with client.writing():
        guide.run_next("groups.sh 2")
    # A new group owns slots from the next period on.
    client.time_ns += DAY_NS
    with client.writing():
        until("both groups store rows", lambda: all(client.service.rows_of_groups()))
    client.check_pods("ab")
    expect(not guide.blocks, f"not run: {guide.blocks}")


def main(image: Path, work: Path) -> None:
    """Runs the check under the strictest of Kubernetes' security standards."""
    work.mkdir()
    import_images(image, work)
    copy_manifests(work)
    kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
    try:
        follow(Guide(work))
    except Exception:
        run("kubectl", "get", "pods,pvc,events", "--output", "wide")
        run("kubectl", "logs", "--selector", "app=tidewire", "--prefix", "--tail", "30", "--ignore-errors")
        raise


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
