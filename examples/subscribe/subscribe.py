"""Prints temperatures as they come, until Ctrl-C: `python subscribe.py`."""

import asyncio
import contextlib

import tidewire
from tidewire.types.sensor import Temperature


async def main() -> None:
    with tidewire.Participant() as bus:
        async for sample in bus.reader("temperature", Temperature):
            print(f"{sample.data.point} {sample.data.celsius:.1f}", flush=True)


with contextlib.suppress(KeyboardInterrupt):
    asyncio.run(main())
