#!/usr/bin/env python3
"""Runs the task that opens a page of the manual, and checks the output that the page shows.

The task is the `sh` blocks before the first `## ` heading. They run in one `bash -e`, in an empty
folder, with the checkout in $TIDEWIRE_SRC. PATH begins with the folder of `tidewire`, which must
also have `tidewire-edge` if the page uses that. A task must stop what it starts.

A `text` block that follows an `sh` block shows its output. Each shown line must appear in what the
task prints from that block on. Runs of white space count as one space, and `…` matches any text.

Each task has its own loopback network, /dev/shm and process tree. Pages can therefore use the same
ports and DDS domains, and a task that fails leaves no process behind.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
END_OF_STEP = "--- end of a step ---"
# The Rust tests give up on a command after 90 seconds, and could not say which step hung.
TIMEOUT_SECONDS = 85
# The exit status where the kernel refuses namespaces. It is Automake's status for a skipped test.
CANNOT_ISOLATE = 77

PREPARE_NAMESPACES = """
ip link set lo up multicast on
ip route add 224.0.0.0/4 dev lo
mount -t tmpfs tmpfs /dev/shm
"$@"
"""


class TaskError(Exception):
    """A page has no task, or its task does not do what the page says."""


@dataclass
class Step:
    """One `sh` block, with the output that the page shows and the output that it really had."""

    commands: str
    shown: str = ""
    stdout: str = ""
    stderr: str = ""


def read_steps(page: str, until: str | None) -> list[Step]:
    """Returns the steps before the first line of prose that starts with `until`."""
    steps: list[Step] = []
    previous_language = ""
    lines = iter(page.splitlines(keepends=True))
    for line in lines:
        if until is not None and line.startswith(until):
            break
        if not line.startswith("```"):
            continue
        language = line.removeprefix("```").strip()
        body = ""
        for body_line in lines:
            if body_line.rstrip() == "```":
                break
            body += body_line
        if language == "sh":
            steps.append(Step(commands=body))
        elif language == "text" and previous_language == "sh":
            steps[-1].shown = body
        previous_language = language
    return steps


def isolated(*command: str) -> list[str]:
    """Wraps a command so that it runs in namespaces of its own."""
    unshare = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.geteuid() != 0:
        unshare += ["--user", "--map-current-user", "--keep-caps"]
    return [*unshare, "sh", "-ec", PREPARE_NAMESPACES, "sh", *command]


def environment(binary: Path, scratch: Path) -> dict[str, str]:
    """Returns a task's variables. The caller's tokens, servers and proxies must not reach it."""
    venv = Path(os.environ.get("TIDEWIRE_VENV", Path.home() / ".cache/tidewire/venv"))
    programs = venv / "programs"
    folders = [binary.parent, venv / "bin", programs / "bin", programs / "sbin"]
    libraries = [programs / "lib", *programs.glob("lib/*-linux-gnu")]
    return {
        "PATH": os.pathsep.join([*map(str, folders), os.environ["PATH"], "/usr/sbin"]),
        "LD_LIBRARY_PATH": os.pathsep.join(map(str, libraries)),
        "TIDEWIRE_SRC": str(CHECKOUT),
        "HOME": str(scratch),
        "TMPDIR": str(scratch),
        "LANG": "C.UTF-8",
        "TZ": "UTC",
        "NO_COLOR": "1",
        # Tidewire wraps its messages at this width.
        "COLUMNS": "10000",
    }


def run_script(script: str, binary: Path, scratch: Path) -> str | None:
    """Runs a script with its output in two files of `scratch`. Returns why it failed, if it did."""
    folder = scratch / "task"
    folder.mkdir()
    # In a shared file, a server's log could land in the middle of another command's result.
    with (scratch / "stdout").open("ab") as stdout, (scratch / "stderr").open("ab") as stderr:
        try:
            subprocess.run(
                isolated("bash", "-ec", script),
                cwd=folder,
                env=environment(binary, scratch),
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                timeout=TIMEOUT_SECONDS,
                check=True,
            )
        except subprocess.CalledProcessError as error:
            return f"failed with status {error.returncode}"
        except subprocess.TimeoutExpired:
            return f"was still running after {TIMEOUT_SECONDS} seconds"
    return None


def read_by_step(path: Path) -> list[str]:
    return path.read_text(encoding="utf-8", errors="replace").split(END_OF_STEP + "\n")


def run_steps(steps: list[Step], binary: Path) -> None:
    """Runs the steps in one shell, and stores the output of each."""
    separator = f"echo '{END_OF_STEP}'; echo '{END_OF_STEP}' >&2\n"
    # The final `wait` times out if the task has left a background job running.
    script = separator.join(step.commands for step in steps) + "wait\n"
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        scratch = Path(name)
        failure = run_script(script, binary, scratch)
        stdouts = read_by_step(scratch / "stdout")
        stderrs = read_by_step(scratch / "stderr")
    # After a failure, the remaining steps have no output.
    for step, stdout, stderr in zip(steps, stdouts, stderrs, strict=False):
        step.stdout = stdout
        step.stderr = stderr
    if failure is not None:
        raise TaskError(f"step {len(stdouts)} {failure}")
    if len(stdouts) < len(steps):
        raise TaskError(f"step {len(stdouts)} ended the shell")


def collapse(line: str) -> str:
    return " ".join(line.split())


def appears(shown_line: str, output: str) -> bool:
    """Tells whether a line of the output contains the shown line."""
    shown = collapse(shown_line)
    pattern = ".*".join(re.escape(part) for part in shown.split("…"))
    # A shown 10 must not pass for a real 100.
    if shown[0].isalnum():
        pattern = r"\b" + pattern
    if shown[-1].isalnum():
        pattern += r"\b"
    return any(re.search(pattern, collapse(line)) for line in output.splitlines())


def check_shown_output(steps: list[Step]) -> None:
    missing = []
    for index, step in enumerate(steps):
        # A background job can print its answer while a later step runs.
        output = "\n".join(f"{later.stdout}\n{later.stderr}" for later in steps[index:])
        for line in step.shown.splitlines():
            if line.strip() and not appears(line, output):
                missing.append(f"step {index + 1} did not print: {line}")
    if missing:
        raise TaskError("\n".join(missing))


def check_task(steps: list[Step], binary: Path) -> None:
    if not steps:
        raise TaskError("the page does not open with a task in an `sh` block")
    if not any(step.shown.replace("…", "").strip() for step in steps):
        raise TaskError("the task shows no output in a `text` block")
    run_steps(steps, binary)
    check_shown_output(steps)


def print_transcript(steps: list[Step]) -> None:
    for number, step in enumerate(steps, start=1):
        first_command = step.commands.partition("\n")[0]
        print(f"--- step {number}: {first_command}\n{step.stderr}{step.stdout}", file=sys.stderr)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("binary", type=Path, help="the program, which must be named tidewire")
    parser.add_argument("pages", type=Path, nargs="+", metavar="page")
    extent = parser.add_mutually_exclusive_group()
    extent.add_argument("--until", default="## ", metavar="HEADING", help="stop at this heading")
    extent.add_argument("--whole", action="store_true", help="run the whole page")
    parser.add_argument("--verbose", action="store_true", help="also print what passing tasks said")
    parser.add_argument("--json", action="store_true", help="print [commands, stdout] of each step")
    arguments = parser.parse_args()
    if arguments.binary.name != "tidewire" or not arguments.binary.is_file():
        parser.error(f"{arguments.binary} is not a file named tidewire")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    if subprocess.run(isolated("true"), check=False).returncode != 0:
        print("tasks need namespaces, which are not permitted here", file=sys.stderr)
        return CANNOT_ISOLATE

    status = 0
    until = None if arguments.whole else arguments.until
    for page in arguments.pages:
        steps = read_steps(page.read_text(encoding="utf-8"), until)
        started = time.monotonic()
        try:
            check_task(steps, arguments.binary.absolute())
        except TaskError as error:
            print_transcript(steps)
            print(f"FAILED {page}: {error}", file=sys.stderr)
            status = 1
            continue
        if arguments.verbose:
            print_transcript(steps)
        if arguments.json:
            print(json.dumps([[step.commands, step.stdout] for step in steps]))
        print(f"ok {page} ({time.monotonic() - started:.1f} s)", file=sys.stderr)
    return status


if __name__ == "__main__":
    sys.exit(main())
