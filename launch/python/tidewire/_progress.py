"""Shows the progress of long operations: a bar in a notebook, a line on a terminal, nothing elsewhere."""

import html
import sys
import time
from typing import Any

from ._closing import Closing

#: Seconds before anything is shown, and between two changes.
_DELAY, _INTERVAL = 0.5, 0.1


class Progress(Closing):
    """`shown` is True for at once, False for never, and None for when it takes a while."""

    def __init__(self, shown: bool | None, total: int | None = None) -> None:
        self._total = total
        self._due = float("inf") if shown is False else time.monotonic() + (0 if shown else _DELAY)
        self._is_terminal = bool(shown) or (sys.stderr is not None and sys.stderr.isatty())
        self._bar: Any = None
        self._has_line = False

    def show(self, text: str, done: int = 0) -> None:
        """Shows it, if it is time."""
        if time.monotonic() < self._due:
            return
        self._due = time.monotonic() + _INTERVAL
        ipython = sys.modules.get("IPython")
        if ipython and getattr(ipython.get_ipython(), "kernel", None):
            how_far = f' value="{done}" max="{self._total}"' if self._total else ""
            bundle = {"text/html": f"<progress{how_far}></progress> {html.escape(text)}", "text/plain": text}
            if self._bar is None:
                self._bar = ipython.display.display(bundle, raw=True, display_id=True)
            else:
                self._bar.update(bundle, raw=True)
        elif self._is_terminal:
            share = f", {done / self._total:.0%}" if self._total else ""
            self._has_line = True
            print(f"\r\x1b[2K{text}{share}", end="", file=sys.stderr, flush=True)

    def close(self) -> None:
        """Takes away what it has shown."""
        if self._bar is not None:
            self._bar.update({"text/html": "", "text/plain": ""}, raw=True)
        if self._has_line:
            print("\r\x1b[2K", end="", file=sys.stderr, flush=True)
