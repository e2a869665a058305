"""Runs a program in a terminal, and types and reads like a user.

    terminal.py STEPS COMMAND…

STEPS is JSON: pairs of what to wait for and what to type then. What stands in a list is typed again and again until the next text
comes. Everything that the program has shown goes to standard output, and its exit code is ours.
TERMINAL_COLUMNS sets the width."""

import fcntl
import json
import os
import pty
import select
import struct
import sys
import termios
import time

TIMEOUT = 60
COLUMNS = int(os.environ.get("TERMINAL_COLUMNS", "120"))


class Terminal:
    def __init__(self, command):
        self.child, self.end = pty.fork()
        if self.child == 0:
            fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", 40, COLUMNS, 0, 0))
            os.execvp(command[0], command)
        self.all = b""
        self.new = b""

    def read(self, seconds):
        """Whether the program is still there."""
        if not select.select([self.end], [], [], seconds)[0]:
            return True
        try:
            text = os.read(self.end, 65536)
        except OSError:
            return False
        self.all += text
        self.new += text
        return bool(text)

    def until(self, text, again):
        deadline = time.monotonic() + TIMEOUT
        due = time.monotonic()
        while text not in self.new:
            if again and time.monotonic() >= due:
                os.write(self.end, again)
                due += 1
            if not self.read(0.2) or time.monotonic() > deadline:
                sys.exit(f"{text!r} does not come:\n{self.all.decode(errors='replace')}")
        self.new = self.new.split(text, 1)[1]


terminal = Terminal(sys.argv[2:])
again = b""
for text, typed in json.loads(sys.argv[1]):
    terminal.until(text.encode(), again)
    again = typed[0].encode() if isinstance(typed, list) else b""
    if not again:
        os.write(terminal.end, typed.encode())
while terminal.read(TIMEOUT):
    pass
sys.stdout.buffer.write(terminal.all)
sys.stdout.flush()
sys.exit(os.waitstatus_to_exitcode(os.waitpid(terminal.child, 0)[1]))
