"""Acts as a user who opens the demo's dashboard for the first time; argument 1 is its address."""

import asyncio
import sys

from browser import browser, tab

CHARTS = "[...document.querySelectorAll('.chart')].map(it => it.getAttribute('aria-label')).join()"


async def main(port, page):
    here = await tab(port, page)
    # Which pump broke, and what did it do?
    await here.until("/plant.pump1: vibration/.test(document.body.innerText)")
    await here.click("plant/pump1: vibration")
    await here.until(f"/vibration .*Newest values: .*[0-9]/.test({CHARTS})")
    narrow = await here.js("location.hash")
    await here.click("Zoom out")
    await here.until(f"location.hash !== {narrow!r}")
    shared = await here.js("location.href")

    await here.click("Show details")
    await here.until("/plant.pump1/.test(document.querySelector('caption')?.parentElement.innerText ?? '')")

    # Another user opens the link.
    other = await tab(port, "about:blank")
    await other.call("Page.navigate", url=shared)
    await other.until(f"/vibration .*Newest values: .*[0-9]/.test({CHARTS})")
    await other.until("/Events in this range/.test(document.body.innerText)")

    # The recorder dies, and comes back where the page waits for it.
    await other.click("Now")
    await other.until("/exchange-recorder: dashboard/.test(document.body.innerText)")
    await other.until(r"/pump1\s+pump\s+running.*\s+local\s+control\s+.*nice/.test(document.body.innerText)")
    print("kill", flush=True)
    await other.until(r"/plant-recorder\s+record\s+running\s+\S+( k)?\/s\s+1/.test(document.body.innerText)")
    assert not here.errors, here.errors


with browser() as devtools:
    asyncio.run(main(devtools, sys.argv[1]))
