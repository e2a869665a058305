"""Runs the container of `tidewire-edge` with little memory: it records a sample on its volume, and stops on the image's signal.

    python edge_container.py IMAGE FOLDER
"""

import sys
from pathlib import Path

from engine import SMALL_MEBIBYTES, Engine, memory_cgroup
from image import run
from package import check_upgrade
from recorders import logs_on_failure, until

PUBLISH = "tidewire-edge topic pub heat tidewire::sensor::Temperature {} --once --timeout 60s"


def main(image: Path, work: Path) -> None:
    """Runs the check."""
    with logs_on_failure(work), memory_cgroup(SMALL_MEBIBYTES) as cgroup:
        engine = Engine(image, work)
        check_upgrade(engine.root, "tidewire-edge", ["tidewire-edge"])
        path, volume = engine.config["VOLUME"], work / "volume"
        run("cp", "-a", f"{engine.root}{path}", volume)
        container = engine.start("robot", (volume, path), [], {}, int(engine.config["USER"]), cgroup)
        container.await_health()
        container.execute(*PUBLISH.split())
        info = ["tidewire-edge", "info", "-d", f"{path}/recording"]
        until("the topic is recorded", lambda: "heat" in container.execute(*info))
        container.stop()


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
