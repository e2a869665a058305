"""The command `tidewire`."""

import os
import signal
import sys

from . import _native


def main() -> int:
    """Runs the command line, and returns its exit code."""
    # Python's handler would defer Ctrl-C until the command has ended.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    script = os.path.abspath(sys.argv[0])
    is_script = os.path.basename(script) == "tidewire" and os.path.isfile(script)
    again = [sys.executable, script] if is_script else [sys.executable, "-m", "tidewire"]
    return _native.main(again, ["tidewire", *sys.argv[1:]])


if __name__ == "__main__":
    sys.exit(main())
