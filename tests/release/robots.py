"""Emulated aarch64 robots, each with a shell in which `tidewire-edge` is on the PATH."""

import base64
import contextlib
import lzma
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from recorders import CheckError, expect

END_OF_OUTPUT = "--- status"
NETWORK_MODULES = ["failover", "net_failover", "virtio_net"]

INIT = f"""#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mkdir -p /proc /sys /tmp /robot /ballast
mount -t devtmpfs dev /dev
mkdir /dev/shm
mount -t tmpfs shm /dev/shm
mount -t tmpfs -o size=100% ballast /ballast
mount -t proc proc /proc
mount -t sysfs sys /sys
for module in {" ".join(NETWORK_MODULES)}; do insmod /$module.ko; done
ip link set lo up
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0
until [ -e /dev/vport*p1 ]; do sleep 0.1; done
cd /robot
exec 3<>"$(echo /dev/vport*p1)"
# The launcher would draw its live table on a terminal.
HOME=/robot sh <&3 2>&1 >&3 3>&- | cat
"""


@dataclass
class Robot:
    """A shell on the robot, which reads commands from a pipe."""

    shell: subprocess.Popen[str]
    office_address: str
    """The address at which the robot reaches this machine's loopback."""
    has_own_kernel: bool

    def run(self, commands: str) -> str:
        """Runs commands whose last must succeed, and returns what they print."""
        assert self.shell.stdin and self.shell.stdout
        self.shell.stdin.write(f"{{ {commands}\n}} </dev/null\nprintf '\\n%s %d\\n' '{END_OF_OUTPUT}' $?\n")
        self.shell.stdin.flush()
        lines: list[str] = []
        while line := self.shell.stdout.readline():
            if line.startswith(END_OF_OUTPUT):
                output = "".join(lines)
                expect(line.split()[-1] == "0", f"failed on the robot: {commands[:200]}\n{output}")
                return output
            lines.append(line)
        raise CheckError("the robot's shell has ended")

    @contextlib.contextmanager
    def short_of_memory(self) -> Iterator[None]:
        """Fills a virtual machine's memory. The launcher trims nodes below 1/8 free, and stops them below 1/16."""
        sizes = self.run("awk '/^Mem(Total|Available):/ { print $2 }' /proc/meminfo")
        total_kib, available_kib = map(int, sizes.split())
        ballast_kib = available_kib - total_kib * 3 // 32
        self.run(f"fallocate -l {ballast_kib * 1024} /ballast/file")
        yield
        self.run("rm /ballast/file")

    def upload(self, path: Path) -> None:
        """Copies a file or folder into the robot's working directory."""
        archive = subprocess.check_output(["tar", "-C", path.parent, "-cz", path.name])
        self.run(f"base64 -d <<END | tar -xz\n{base64.encodebytes(archive).decode()}END")

    def download(self, name: str, folder: Path) -> None:
        """Copies a file or folder from the robot's working directory."""
        archive = base64.b64decode(self.run(f"tar -cz {name} | base64"))
        subprocess.run(["tar", "-C", folder, "-xz"], input=archive, check=True)


def start_shell(command: list[str | Path], work: Path, env: dict[str, str] | None = None) -> subprocess.Popen[str]:
    """Starts a command that connects a shell to its standard input and output."""
    with (work / "robot.log").open("a") as log:
        pipe = subprocess.PIPE
        return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=log, text=True, cwd=work / "robot", env=env)


def on_this_kernel(binary: Path, work: Path) -> Robot:
    """A robot with its own /dev/shm. The kernel must be set up to start aarch64 programs through qemu."""
    home = work / "robot"
    home.mkdir()
    (home / "tidewire-edge").symlink_to(binary)
    env = {"HOME": str(home), "PATH": f"{home}:{os.environ['PATH']}"}
    script = "mount -t tmpfs shm /dev/shm && exec sh"
    return Robot(start_shell(["unshare", "--mount", "sh", "-c", script], work, env), "127.0.0.1", has_own_kernel=False)


def on_16k_kernel(binary: Path, libraries: Path, kernel: Path, work: Path) -> Robot:
    """A virtual Raspberry Pi 5. `kernel` has Debian's kernel with 16 KiB pages and BusyBox, unpacked."""
    root = work / "robot"
    shutil.copytree(libraries / "lib", root / "lib", symlinks=True)
    (root / "bin").mkdir()
    shutil.copy(kernel / "usr/bin/busybox", root / "bin")
    shutil.copy(binary, root / "bin/tidewire-edge")
    [image] = kernel.glob("boot/vmlinuz-*")
    for name in NETWORK_MODULES:
        [module] = kernel.rglob(f"{name}.ko.xz")
        (root / f"{name}.ko").write_bytes(lzma.decompress(module.read_bytes()))
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    subprocess.run("find . | cpio --quiet -o -H newc >../initrd", shell=True, cwd=root, check=True)

    qemu: list[str | Path] = ["qemu-system-aarch64", "-M", "virt", "-cpu", "cortex-a76", "-smp", "2", "-m", "2G"]
    qemu += ["-kernel", image, "-initrd", work / "initrd", "-append", "console=ttyAMA0 quiet panic=-1", "-no-reboot"]
    qemu += ["-nodefaults", "-display", "none", "-serial", f"file:{work}/console.log"]
    qemu += ["-netdev", "user,id=net", "-device", "virtio-net-pci,netdev=net,romfile="]
    qemu += ["-chardev", "stdio,id=shell", "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=shell"]
    robot = Robot(start_shell(qemu, work), "10.0.2.2", has_own_kernel=True)
    expect("16 kB" in robot.run("grep KernelPageSize /proc/self/smaps"), "the kernel's pages are not of 16 KiB")
    return robot
