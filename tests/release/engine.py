"""Runs containers of an image from image.py, each in namespaces of its own, on one bridge."""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from image import run
from recorders import TIMEOUT_SECONDS, expect, until

SMALL_MEBIBYTES = 256
"""The memory within which both images must work."""

MOUNT = """set -e
root=$1 volume=$2 target=$3 hosts=$4 cgroup=$5
hostname "$6"
shift 6
mount --bind "$root" "$root"
mount --bind "$volume" "$root$target"
mount --bind "$hosts" "$root/etc/hosts"
mount --bind /dev/null "$root/etc/resolv.conf"
mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
if [ -n "$cgroup" ]; then mount --bind -o ro "$cgroup" "$root/sys/fs/cgroup"; fi
mount -t tmpfs -o size=64m tmpfs "$root/dev/shm"
for device in null zero random urandom; do mount --bind /dev/$device "$root/dev/$device"; done
mount -o remount,bind,ro "$root"
exec chroot "$root" "$@"
"""

JOIN_CGROUP = 'echo 0 >"$0/cgroup.procs" && exec "$@"'


@contextlib.contextmanager
def memory_cgroup(mebibytes: int) -> Iterator[Path]:
    """A cgroup with a memory limit, such as an engine makes for `--memory`."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in own:
        parent, limit_file = f"/sys/fs/cgroup/memory{own['memory']}", "memory.limit_in_bytes"
    else:
        # In version 2, a cgroup that has processes cannot limit its children. The root is exempt.
        parent, limit_file = "/sys/fs/cgroup", "memory.max"
    cgroup = Path(tempfile.mkdtemp(prefix="tidewire-", dir=parent))
    try:
        cgroup.chmod(0o755)
        (cgroup / limit_file).write_text(str(mebibytes << 20))
        yield cgroup
    finally:
        until("the cgroup is empty", partial(kill_members, cgroup))
        cgroup.rmdir()


def kill_members(cgroup: Path) -> bool:
    """Kills what a failed check has left in a cgroup, and returns whether it was empty."""
    members = (cgroup / "cgroup.procs").read_text().split()
    for member in members:
        os.kill(int(member), signal.SIGKILL)
    return not members


@dataclass
class Container:
    """A running container, whose command is process 1."""

    address: str
    parent: subprocess.Popen[bytes]
    as_user: list[str]
    stop_signal: signal.Signals
    health_check: list[str]

    def pid(self) -> int:
        """The id of its command outside the container."""
        children = Path(f"/proc/{self.parent.pid}/task/{self.parent.pid}/children").read_text()
        expect(children, f"the container at {self.address} does not run")
        return int(children)

    def execute(self, *command: str) -> str:
        """Runs another command in it, and returns what that prints."""
        enter = ["nsenter", f"--target={self.pid()}", "--all", "--root", "--wd"]
        return subprocess.check_output([*enter, *self.as_user, *command], text=True)

    def await_health(self) -> None:
        """Waits until the image's health check passes."""
        until("the container is healthy", lambda: self.execute(*self.health_check))

    def kill(self) -> None:
        """Ends it as the kernel does when memory runs out."""
        os.kill(self.pid(), signal.SIGKILL)
        self.parent.wait(TIMEOUT_SECONDS)

    def wait(self) -> None:
        """Waits for it to end with success."""
        code = self.parent.wait(TIMEOUT_SECONDS)
        expect(code == 0, f"the container at {self.address} ended with {code}")

    def stop(self) -> None:
        """Sends the image's stop signal, and waits."""
        os.kill(self.pid(), self.stop_signal)
        self.wait()


class Engine:
    """It changes the network and the mounts of this process, which needs its own namespaces."""

    def __init__(self, image: Path, work: Path) -> None:
        expect(os.getpid() == 1, "run it through .ci/release-check.sh, in namespaces of its own")
        self.root, self.work = image / "root", work
        self.config = json.loads((image / "config.json").read_text())
        self.names: dict[str, str] = {}
        self.started = 0
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        run("ip", "link", "add", "pods", "type", "bridge")
        run("ip", "address", "add", "10.42.0.1/24", "dev", "pods")
        run("ip", "link", "set", "pods", "up")

    def connect(self, name: str) -> tuple[str, str]:
        """A new network namespace and its address, to which a host name resolves from now on."""
        self.started += 1
        net, address = f"pod{self.started}", f"10.42.0.{self.started + 1}"
        run("ip", "netns", "add", net)
        run("ip", "link", "add", net, "type", "veth", "peer", "name", "eth0", "netns", net)
        run("ip", "link", "set", net, "master", "pods", "up")
        run("ip", "-n", net, "address", "add", f"{address}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            run("ip", "-n", net, "link", "set", link, "up")
        self.names[name] = address
        lines = [f"{at} {host}\n" for host, at in self.names.items()]
        # In place and without truncation: running containers have this file.
        hosts = os.open(self.work / "hosts", os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(hosts, "".join(["127.0.0.1 localhost\n", *lines]).encode())
        os.close(hosts)
        return net, address

    def start(
        self,
        name: str,
        mount: tuple[Path, str],
        args: list[str],
        env: dict[str, str],
        group: int,
        cgroup: Path | None = None,
    ) -> Container:
        """Starts the image without privileges on a read-only root, with a folder at a path, and a further group id."""
        net, address = self.connect(name)
        user = self.config["USER"]
        as_user = ["setpriv", f"--reuid={user}", f"--regid={user}", f"--groups={group}"]
        as_user += ["--no-new-privs", "--bounding-set=-all", "env", "-i", f"HOME={mount[1]}"]
        as_user += [f"{key}={value}" for key, value in (self.config["ENV"] | env).items()]
        command = ["sh", "-c", JOIN_CGROUP, str(cgroup)] if cgroup else []
        command += ["nsenter", f"--net=/run/netns/{net}", "unshare", "--mount", "--uts", "--ipc", "--cgroup"]
        command += ["--pid", "--fork", "--kill-child", "sh", "-c", MOUNT, "sh", str(self.root)]
        command += [str(mount[0]), mount[1], str(self.work / "hosts"), str(cgroup or ""), name.split(".")[0]]
        command += [*as_user, *self.config["ENTRYPOINT"], *(args or self.config["CMD"])]
        with (self.work / f"{name}.log").open("a") as log:
            parent = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        stop_signal = signal.Signals[self.config["STOPSIGNAL"]]
        return Container(address, parent, as_user, stop_signal, self.config["HEALTHCHECK"])
