"""Uses the page as people do: argument 1 is its address, argument 2 a file with axe-core."""

import asyncio
import json
import pathlib
import sys

from browser import browser, tab


async def check(here, axe):
    """Whether what is shown is accessible."""
    await here.js(axe)
    found = await here.js("axe.run(document, {resultTypes: ['violations']}).then(it => JSON.stringify(it.violations))")
    serious = [(it["id"], [node["html"] for node in it["nodes"]]) for it in json.loads(found) if it["impact"] in ("serious", "critical")]
    assert not serious, serious


async def main(port, page, axe):
    here = await tab(port, page)
    # The red things first, and users' words as words.
    await here.until("!!document.querySelector('.events a')")
    assert "<script>alert(1)</script>" in await here.js("document.querySelector('.events').innerText")
    assert await here.js("document.querySelectorAll('#page script').length") == 0
    await check(here, axe)
    await here.click("pump1")
    label = "(document.querySelector('.chart')?.getAttribute('aria-label') ?? '')"
    assert "plant/vibration x, pump1. Newest values: x 3" == await here.until(f"/values: x/.test({label}) && {label}")
    await here.until("/Events in this range/.test(document.body.innerText)")
    await check(here, axe)

    # Tables of other databases are there, too. What rollups have of a table is no chart of it.
    await here.click("Now")
    await here.click("Werk Süd.Füllstand Tank")
    await here.until(f"/Tank level.*Newest values: level 5/.test({label})")
    assert await here.js("document.querySelectorAll('.chart').length") == 1

    # A table whose rows are old is shown where they are, and its names are words, too.
    await here.click("Explore")
    await here.click("<b>")
    await here.until(f"/<b> quote.*Newest values: quote. 7/.test({label})")
    assert await here.js("document.querySelectorAll('#page b').length") == 0

    # A view becomes a board, and a board a view.
    await here.js("URL.createObjectURL = blob => { blob.text().then(text => { window.saved = text }); return '#' + location.hash.slice(1) }")
    await here.click("Share")
    await here.js("document.querySelector('.share input').value = 'Mine'")
    await here.click("Save as a board")
    board = await here.until("window.saved")
    read = "fetch('api/v1/boards', {method: 'POST', body: window.saved}).then(it => it.text())"
    assert json.loads(await here.js(read))["charts"] == [[{"table": "<b>", "field": 'quote"', "tags": {}}]], board
    await here.click("Explore")
    await here.click("Vibration of all")
    await here.until(f"/vibration x/.test({label})")

    # By keyboard alone: a name is completed, an error is pointed at.
    await here.call("Page.bringToFront")
    await here.click("Query")
    await here.until("!!document.querySelector('textarea')")
    await here.js("document.querySelector('textarea').select()")
    await here.call("Input.insertText", text="SELECT max(x) AS top FROM plant/vib")
    await here.until("!document.querySelector('.names').hidden")
    await here.press("Tab", 9)
    assert 'FROM "plant/vibration"' in await here.js("document.querySelector('textarea').value")
    await here.press("Enter", 13, modifiers=2)
    await here.until("/top\\s+7/.test(document.querySelector('table')?.innerText ?? '')")
    await check(here, axe)
    await here.js("document.querySelector('textarea').select()")
    await here.call("Input.insertText", text='SELECT level FROM "Werk Sü')
    await here.until("!document.querySelector('.names').hidden")
    await here.press("Tab", 9)
    assert await here.js("document.querySelector('textarea').value") == 'SELECT level FROM "Werk Süd.Füllstand Tank"'
    await here.js("document.querySelector('textarea').select()")
    await here.call("Input.insertText", text="SELECT tpo FROM seal")
    await here.press("Enter", 13, modifiers=2)
    await here.until("/seal/.test(document.querySelector('.problem').innerText)")

    # It shows that the server is unreachable, and resumes when it is back.
    # An invalid query, and a server that brings no Rerun.
    errors = [error for error in map(json.dumps, here.errors) if "api/v1/sql" not in error and "rerun/" not in error]
    assert not errors, errors
    await here.click("Now")
    await here.until("!!document.querySelector('.cards div')")
    print("stop", flush=True)
    await here.until("/unreachable/.test(document.querySelector('#link').innerText)")
    print("start", flush=True)
    await here.until("document.querySelector('#link').innerText === ''")
    print("done", flush=True)


with browser() as devtools:
    asyncio.run(main(devtools, sys.argv[1], pathlib.Path(sys.argv[2]).read_text()))
