"""Runs the steps of a Containerfile on a root made by debootstrap. It needs a mount namespace.

    unshare --mount python image.py CONTAINERFILE CONTEXT CACHE IMAGE

The folder IMAGE gets the files as `root`, and the settings as `config.json`.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from recorders import CheckError, expect, say

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
MIRROR = os.environ.get("TIDEWIRE_DEBIAN_MIRROR", "http://deb.debian.org/debian")


def run(*command: str | Path) -> None:
    """Runs a command that must succeed."""
    subprocess.run(command, check=True)


def copy_base(image: str, cache: Path, root: Path) -> None:
    """Fills a root with the packages of a Debian image."""
    match = re.fullmatch(r"debian:(\w+)-slim", image)
    if not match:
        raise CheckError(f"debootstrap cannot make {image}")
    base = cache / f"debian-{match[1]}"
    if not base.exists():
        partial = base.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        cache.mkdir(parents=True, exist_ok=True)
        run("/usr/sbin/debootstrap", "--variant=minbase", match[1], partial, MIRROR)
        partial.rename(base)
    run("cp", "-a", f"{base}/.", root)


def run_step(step: str, root: Path, stages: dict[str, Path], env: dict[str, str]) -> None:
    """Runs a RUN instruction. Like an engine, it lends the host's name resolution and proxy."""
    binds = {root / name: Path("/", name) for name in ("etc/hosts", "etc/resolv.conf", "proc")}
    if mount := re.match(r"--mount=type=bind,from=(\w+),target=/(\S+)\s+", step):
        binds[root / mount[2]] = stages[mount[1]]
        step = step[mount.end() :]
    for target, source in binds.items():
        if source.is_dir():
            target.mkdir(exist_ok=True)
        else:
            target.touch()
        run("mount", "--rbind", source, target)
    proxy = {name: value for name, value in os.environ.items() if name.endswith("_proxy")}
    command = ["chroot", str(root), "sh", "-c", step]
    subprocess.run(command, check=True, env=env | proxy, stdin=subprocess.DEVNULL)
    run("umount", "--lazy", *binds)


def build(containerfile: Path, context: Path, cache: Path, image: Path) -> None:
    """Runs all instructions, and fails on one that it does not know."""
    stages: dict[str, Path] = {}
    config: dict[str, Any] = {"ENV": {"PATH": PATH}}
    root = image / "root"
    for line in containerfile.read_text().replace("\\\n", " ").splitlines():
        if not line or line.startswith("#"):
            continue
        say(line)
        instruction, rest = line.split(maxsplit=1)
        match instruction, shlex.split(rest):
            case "FROM", ["scratch", "AS", name]:
                root = stages[name] = image / name
                root.mkdir(parents=True)
            case "FROM", [base]:
                root = image / "root"
                root.mkdir(parents=True)
                copy_base(base, cache, root)
            case "COPY", [pattern, target]:
                files = list(context.glob(pattern))
                expect(files, f"{context} has no {pattern}")
                run("cp", *files, root / target.lstrip("/"))
            case "RUN", _ if "USER" not in config:
                run_step(rest, root, stages, config["ENV"])
            case "ENV", pairs:
                config["ENV"] |= dict(pair.split("=", 1) for pair in pairs)
            case "USER" | "VOLUME" | "WORKDIR" | "EXPOSE" | "STOPSIGNAL", _:
                config[instruction] = rest
            case "ENTRYPOINT" | "CMD", _:
                config[instruction] = json.loads(rest)
            case "HEALTHCHECK", _:
                config[instruction] = json.loads(rest.partition("CMD ")[2])
            case _:
                raise CheckError(f"this check cannot run: {line}")
    (image / "config.json").write_text(json.dumps(config))


if __name__ == "__main__":
    build(*(Path(argument).resolve() for argument in sys.argv[1:]))
