# Made by `python -m tidewire.stubs`.

from . import msg as msg
