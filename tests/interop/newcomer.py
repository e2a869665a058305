"""Acts as a user who opens the demo's dashboard for the first time; argument 1 is its address."""

import asyncio
import sys

from browser import browser, tab

CHARTS = "[...document.querySelectorAll('.panel')].map(it => it.innerText).join()"
HAS_VIBRATION = rf"/vibration [xyz][^]*\d m.s²/.test({CHARTS})"


async def main(port, page):
    here = await tab(port, "about:blank")
    await here.call("Page.navigate", url=page)
    # The link opens the board, which fills once the pumps have started.
    await here.until(rf"/Bearing vibration[^]*plant.pump1[^]*\d m.s²/.test({CHARTS})")
    await here.click("Overview")
    # Which pump broke, and what did it do?
    await here.until("/plant.pump1.*vibration/.test(document.body.innerText)")
    await here.click("plant/pump1")
    await here.until("/plant.pump1 · [^]*Signals, by their share.*\\s+vibration/.test(document.body.innerText)")
    await here.until(HAS_VIBRATION)
    await here.click_on("document.querySelector('.incident a[href^=\"#/look\"]')")
    await here.until("!!document.querySelector('.playback')")
    narrow = await here.js("location.hash")
    await here.click("Zoom out")
    await here.until(f"location.hash !== {narrow!r}")
    shared = await here.js("location.href")

    # Another user opens the link.
    other = await tab(port, "about:blank")
    await other.call("Page.navigate", url=shared)
    await other.until(HAS_VIBRATION)
    await other.until("/Events in this range/.test(document.body.innerText)")

    # The recorder dies, and comes back where the page waits for it.
    await other.click("Overview")
    await other.until("/exchange-recorder: dashboard/.test(document.body.innerText)")
    await other.click("Nodes")
    await other.until(r"/pump1\s+pump\s+running.*\s+local\s+control\s+.*nice/.test(document.body.innerText)")
    print("kill", flush=True)
    await other.until(r"/plant-recorder\s+record\s+running\s+\S+\/s\s+1\s/.test(document.body.innerText)")
    assert not here.errors, here.errors


with browser() as devtools:
    asyncio.run(main(devtools, sys.argv[1]))
