"""Daily work on a board: comparison, axes, annotations, downloads, links, themes, stopped data and phones."""

import base64
import io
import json
import time
import urllib.parse

from PIL import Image
from support import SECOND, START, Server, css, run

DAY = 86_400 * SECOND
DATES = {"from": "2025-12-17T19:33:20Z", "to": "2025-12-17T19:33:30Z", "zone": "UTC"}
LEVEL = {"title": "Level", "table": "tank", "fields": "level"}
CTRL = 2


def tanks(folder):
    """Tank a rises from 1 to 10, and b from 1,000 to 10,000. A day earlier both had twice as much."""
    server = Server(folder)
    for start, factor in ((START, 1), (START - DAY, 2)):
        server.write(
            f"tank,name={name} level={factor * size * (step + 1)} {start + step * SECOND}"
            for step in range(10)
            for name, size in (("a", 1), ("b", 1000))
        )
    return server


async def open_board(page, server, *charts, **keys):
    server.request(
        "api/v1/boards?name=tanks", json.dumps({"charts": charts, **keys}), "PUT"
    )
    await page.open(server, "look?board=tanks")
    await page.until(f"{css('.panel')} && !{css('.panel:not([aria-busy=false])')}")


async def save(page, server, opens_with="0"):
    await page.click("Save")
    await page.choose("Opens with", opens_with)
    await page.click("Save")
    await page.until(f"!{css('dialog')}")
    return json.loads(server.request("api/v1/boards"))[0]["board"]


async def download(page, title, kind):
    await page.js(
        "window.file = new FileReader(); URL.createObjectURL = blob => { file.readAsDataURL(blob); return 'data:,' }"
    )
    await page.click(f"Menu of {title}")
    await page.click(f"Download as {kind}")
    return base64.b64decode((await page.until("file.result")).split(",")[1])


async def test_comparison_and_axes_are_kept_in_links_and_boards(page, folder):
    server = tanks(folder)
    total = {
        "type": "stat",
        "sql": "SELECT sum(level) AS total FROM tank WHERE name = 'a' AND time >= $from AND time < $to",
    }
    await open_board(page, server, LEVEL, total, **DATES)
    await page.choose("Compare with", "previous")
    await page.shows("no data 10 seconds earlier", ".notes")
    assert (await save(page, server))["compare"] == "previous"
    await page.choose("Compare with", "86400")
    await page.click("Edit Level")
    await page.choose("Left axis scale", "log")
    await page.fill("Left axis max", "1e5")
    for low, problem in (
        ("low", "must be numbers"),
        ("0", "must be above 0"),
        ("1e6", "above its minimum"),
    ):
        await page.fill("Left axis min", low)
        await page.click("Apply")
        await page.shows(problem, "dialog")
    await page.fill("Left axis min", "0.1")
    await page.click("Apply")

    async def check_view():
        await page.shows("a 10 1 10 a, 1 day earlier 20 2 20 b 10000 ", ".legend")
        await page.shows("-55 from 110", ".stats")
        await page.until(
            f"{css('canvas')}.ariaLabel.includes('log scale from 0.1 to 100000')"
        )

    await check_view()
    await page.js("navigator.clipboard.writeText = text => { window.copied = text }")
    await page.click("Share")
    await page.click("Copy short link")
    fragment = (await page.until("window.copied")).removeprefix(server.url + "#/")
    assert len(fragment) < 25, fragment
    await page.open(server, fragment)
    await check_view()
    await save(page, server)
    await page.open(server, "look?board=tanks")
    await check_view()
    await page.open(server, fragment[:-1])
    await page.shows("no such short link")
    page.allow_errors("404")


async def test_an_annotation_is_added_changed_and_deleted(page, folder):
    server = tanks(folder)
    schema = server.request("api/v1/schema")
    await open_board(
        page,
        server,
        *({**LEVEL, "title": name, "tags": {"name": name}} for name in "ab"),
        **DATES,
    )
    x, y = await page.place(css(".u-over"), 0.25)
    await page.mouse("mouseMoved", x, y)
    for kind, right in (
        ("mousePressed", 0),
        ("mouseMoved", 50),
        ("mouseMoved", 100),
        ("mouseReleased", 100),
    ):
        await page.call(
            "Input.dispatchMouseEvent",
            type=kind,
            x=x + right,
            y=y,
            button="left",
            buttons=1,
            clickCount=1,
            modifiers=CTRL,
        )
    await page.fill("Text", "<b>New valve")
    await page.click("Save")
    await page.shows(
        "19:33:22.* to 19:33:24.* <b>New valve Charts of tank, name = a", ".annotations"
    )
    await page.shows("<b>New valve", ".flags")
    assert await page.texts(".flags") == ["<b>New valve", ""]
    await page.check_accessibility()

    await page.open(server, "look?board=tanks")
    await page.click_on(css(".flags button"))
    await page.fill("Text", "Power cut")
    await page.choose("Show on", "All charts")
    await page.click("Save")
    await page.shows("Power cut", "[aria-label=b] .flags")
    assert server.request("api/v1/schema") == schema
    await page.click("Edit the annotation")
    await page.click("Delete")
    await page.click("Delete")
    await page.until(f"!{css('.flags button, dialog')}")

    await page.click("Menu of b")
    await page.click("Add annotation")
    await page.fill("Text", "Full")
    await page.click("Save")
    await page.shows("19:33:30 Full Charts of tank, name = b", ".annotations")


async def test_a_panel_is_downloaded_and_fills_the_window_in_the_chosen_theme(
    page, folder
):
    server = tanks(folder)
    query = {
        "type": "table",
        "sql": """SELECT 'a,"b' AS text, '=1+1' AS formula, -9007199254740993 AS big""",
    }
    await open_board(page, server, LEVEL, query, **DATES)
    lines = (await download(page, "Level", "CSV")).decode().splitlines()
    assert lines == [
        "time,a,b",
        *(
            f"2025-12-17T19:33:2{step}.000000Z,{step + 1},{step + 1}000"
            for step in range(10)
        ),
    ], lines
    assert (
        await download(page, "Query", "CSV")
        == b'text,formula,big\n"a,""b",\'=1+1,-9007199254740993\n'
    )

    for theme, background, line in (
        ("light", (255, 255, 255), (217, 122, 6)),
        ("dark", (22, 28, 36), (255, 179, 71)),
    ):
        await page.choose("Theme", theme)
        picture = Image.open(io.BytesIO(await download(page, "Level", "PNG"))).convert(
            "RGB"
        )
        chart = picture.crop((0, 0, picture.width, picture.height // 2))
        assert picture.getpixel((3, 3)) == background
        assert line in [color for _, color in chart.getcolors(100_000)]

    await page.click("Menu of Level")
    await page.click("Full screen")
    await page.open(server, await page.js("location.hash.slice(2)"))
    await page.until(f"{css('canvas')}.width > 1350 && {css('canvas')}.height > 650")
    assert (
        await page.js("getComputedStyle(document.body).backgroundColor")
        == "rgb(14, 18, 23)"
    )
    await page.press("Escape", 27)
    await page.until(f"{css('canvas')}.width < 720")


async def test_a_live_board_stays_on_stopped_data_and_is_saved_live(page, folder):
    server = tanks(folder)
    # Another tank goes on reporting.
    server.write(["tank,name=b level=1"])
    await open_board(
        page, server, {**LEVEL, "tags": {"name": "a"}}, last="1m", zone="UTC"
    )
    await page.shows("The data ends at 2025-12-17 19:33:29.* level 10 1 10")
    assert (await save(page, server))["time"] == 60
    server.write(["tank,name=a level=77"])
    await page.shows("level 77 77 77", ".legend")

    await page.click("Earlier")
    await page.open(server, await page.js("location.hash.slice(2)"))
    assert (await save(page, server))["time"] == 60
    assert "from" in (await save(page, server, opens_with="1"))["time"]

    await open_board(page, server, LEVEL, last="2s")
    server.write([f"tank,name=a level=5 {time.time_ns()}"])
    await page.shows("The data ends at .* (level|a) 5 5 ")
    await page.click("Show up to now")
    await page.shows("No data in this range")


async def test_a_live_board_stands_still_while_its_server_is_away(page, folder):
    server = Server(folder)
    server.write(["tank level=1"])
    await open_board(page, server, LEVEL, last="5m")
    server.stop()
    await page.shows("unreachable")
    picture = f"{css('canvas')}.toDataURL()"
    await page.js(
        "window.pings = 0; window.fetch = (original => (path, options) => { pings += path === 'ping'; return original(path, options) })(fetch)"
    )
    await page.until("pings > 0")
    before = await page.js(picture)
    # An hour passes, and the page tries the server twice more.
    await page.js(
        "pings = 0; Date.now = (original => () => original() + 3_600_000)(Date.now)"
    )
    await page.until("pings >= 2")
    assert await page.js(picture) == before
    server.start()
    server.write(["tank level=2"])
    await page.shows("level 2 1 2", ".legend")
    page.allow_errors("net::ERR_")
    page.allow_errors("503")


async def test_legends_leave_room_and_pages_fit_a_phone(page, folder):
    server = Server(folder)
    server.write(
        f"tank,name=storage-tank-of-the-northern-site-{tank} level={tank * 1234.5 + step} {START + step * SECOND}"
        for step in range(10)
        for tank in range(12)
    )
    charts = [{**LEVEL, "grid": {"w": width, "h": 4}} for width in (12, 8, 4)]
    for width in (1440, 360):
        await page.set_screen(width, 740)
        await open_board(page, server, *charts, **DATES)
        shares = await page.js("""[...document.querySelectorAll('.lines > .plot')]
          .map(it => it.clientWidth * it.clientHeight / it.parentNode.clientWidth / it.parentNode.clientHeight)""")
        assert min(shares) > 0.66, shares
    for opener, opened in (
        ("Share", ":popover-open"),
        ("Menu of Level", ":popover-open"),
        ("Edit Level", "dialog"),
    ):
        await page.click(opener)
        await page.until(
            f"(box => box.left >= 0 && box.right <= innerWidth)({css(opened)}.getBoundingClientRect())"
        )
        await page.press("Escape", 27)
    pages = {
        "now": "tank",
        "look": "tank",
        "look?board=tanks": "site-0",
        "incidents": "[Ii]ncidents",
        "alerts": "rule",
        "ask?q=FROM tank": "120 rows",
        "server": "emory",
    }
    for fragment, text in pages.items():
        await page.open(server, fragment)
        await page.shows(text, "main")
        assert await page.js(
            "document.documentElement.scrollWidth <= document.documentElement.clientWidth"
        ), fragment


async def test_only_a_modification_is_called_one(page, folder):
    server = tanks(folder)
    for statement, answer in (
        ("SHOW DATABASES", "name tidewire"),
        ("SHOW MEASUREMENTS", "use InfluxQL"),
        ("DELETE FROM tank", "POST /query"),
    ):
        await page.open(server, "ask?" + urllib.parse.urlencode({"q": statement}))
        await page.shows(answer, ".work")
    page.allow_errors("400")
    page.allow_errors("405")


run(globals())
