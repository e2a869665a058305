"""Waits until the resource steps on the page at argument 1 have the text of argument 2."""

import asyncio
import json
import sys

from browser import browser, tab


async def main(port, page, text):
    here = await tab(port, page)
    await here.click("Resource steps")
    await here.until(f"document.body.innerText.includes({json.dumps(text)})")
    assert not here.errors, here.errors


with browser() as devtools:
    asyncio.run(main(devtools, sys.argv[1], sys.argv[2]))
