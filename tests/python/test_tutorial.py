"""The second tutorial works as typed. It is tested here because one of its publishers needs the wheel."""

import os
import re
import shlex
import shutil
from pathlib import Path

import pytest

from helpers import BUILT, ROOT, run

PAGE = ROOT / "docs/tutorial-own-type.md"
SOURCES = ROOT / "examples/own-type"
CANNOT_ISOLATE = 77

# The workspace has compiled oven.rs already. A real `cargo build` would compile all its dependencies a second time, which
# .ci/release-check.sh does.
CARGO = f"""#!/bin/sh
install -D {shlex.quote(str(BUILT / "examples/oven"))} target/debug/oven
"""


def test_the_tutorial_leads_from_a_type_to_an_alert(monkeypatch):
    if shutil.which("idlc") is None:
        pytest.skip("the package cyclonedds-tools is not installed")
    Path("cargo").write_text(CARGO)
    Path("cargo").chmod(0o755)
    monkeypatch.setenv("PATH", str(Path.cwd()), prepend=os.pathsep)
    done = run(ROOT / "tests/guides/run.py", "--whole", shutil.which("tidewire"), PAGE, code=None)
    if done.returncode == CANNOT_ISOLATE:
        pytest.skip(done.stderr)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("language", "file"),
    [("idl", "oven.idl"), ("python", "oven.py"), ("rust", "oven.rs"), ("cpp", "oven.cpp"), ("yaml", "bakery.yaml")],
)
def test_the_tutorial_quotes_the_sources(language, file):
    quoted = re.search(rf"```{language}\n(.*?)```", PAGE.read_text(), re.DOTALL)[1]
    source = " ".join((SOURCES / file).read_text().split())
    for excerpt in quoted.split("// …"):
        assert " ".join(excerpt.split()) in source
