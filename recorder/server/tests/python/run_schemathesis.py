"""Runs the command line of Schemathesis with the given arguments."""

import sys

from schemathesis.cli import schemathesis

if __name__ == "__main__":
    sys.exit(schemathesis())
