# Made by `python -m tidewire.stubs`.

from . import srv as srv
