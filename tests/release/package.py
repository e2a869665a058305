"""Checks the scripts of a .deb that is installed in an image, against a `systemctl` that only notes its calls."""

import subprocess
from pathlib import Path

from image import PATH
from recorders import expect, say

CONFIGURE = """set -e
root=$1 package=$2 previous_version=$3
mount -t tmpfs tmpfs "$root/run"
mount -t tmpfs tmpfs "$root/usr/local/bin"
mkdir -p "$root/run/systemd/system"
printf '#!/bin/sh\\necho "$@"\\n' | install /dev/stdin "$root/usr/local/bin/systemctl"
DPKG_MAINTSCRIPT_PACKAGE=$package exec chroot "$root" "/var/lib/dpkg/info/$package.postinst" configure "$previous_version"
"""


def calls_of_systemctl(root: Path, package: str, previous_version: str) -> list[str]:
    """Configures the package as dpkg does on a machine that runs systemd."""
    command = ["unshare", "--mount", "sh", "-c", CONFIGURE, "sh", str(root), package, previous_version]
    return subprocess.check_output(command, env={"PATH": PATH}, text=True).splitlines()


def check_upgrade(root: Path, package: str, units: list[str]) -> None:
    """A first installation starts nothing, and an upgrade restarts the units that run."""
    say("an upgrade of the package")
    calls = calls_of_systemctl(root, package, "")
    expect(calls == ["daemon-reload"], f"an installation calls {calls}")
    calls = calls_of_systemctl(root, package, "0.1.0")
    restart = " ".join(["try-restart", *(f"{unit}.service" for unit in units)])
    expect(calls == ["daemon-reload", restart], f"an upgrade calls {calls}")
