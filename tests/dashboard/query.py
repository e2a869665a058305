"""The editor, results, examples, history and links of the Query page."""

import asyncio
import json
import urllib.parse

from mcap_ros2.writer import Writer
from support import SECOND, START, Server, css, run, tidewire

EDITOR = f"{css('.sql-editor')}.shadowRoot"
TEXT = f"[...{EDITOR}.querySelectorAll('.cm-line')].map(it => it.textContent).join('\\n')"
OPTIONS = f"[...{EDITOR}.querySelectorAll('.cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled) .cm-completionLabel')].map(it => it.textContent)"
CTRL = 2


def plant(folder):
    with open(folder / "robot.mcap", "wb") as file, Writer(file) as bag:
        accel = bag.register_msgdef("robot_msgs/msg/Imu", f"geometry_msgs/Vector3 accel\n{'=' * 80}\nMSG: geometry_msgs/Vector3\nfloat64 x")
        bag.write_message("/imu", accel, {"accel": {"x": 9.5}}, START, START)
    tidewire("import", folder / "robot.mcap", "-d", folder / "run")
    server = Server(folder / "run")
    server.write(f"plant/vibration,point=pump{step % 2} x={step % 8},Peak\\ value=1 {START + step * SECOND}" for step in range(100))
    server.write(f"current,point=pump{step % 2} amperes={step} {START + step * SECOND}" for step in range(50))
    server.write([f'<b> order=9007199254740993i,text="<script>alert(1)</script>" {START}'])
    server.write([f"Füllstand\\ Tank level=5 {START}"], "Werk Süd")
    return server


def link(text, language="sql"):
    return "ask?" + urllib.parse.urlencode({"in": language, "q": text})


async def write(page, text):
    """Replaces the editor's text. The cursor ends at `|`, or else at the end."""
    before, _, after = text.partition("|")
    await page.click_on(f"{EDITOR}.querySelector('.cm-content')")
    await page.press("a", 65, CTRL)
    await page.type(before + after)
    await page.until(f"{TEXT} === {json.dumps(before + after)}")
    for _ in after:
        await page.press("ArrowLeft", 37)


async def options(page, text):
    await write(page, text)
    # The editor drops the request if it hears only afterwards that its cursor has moved.
    for _ in range(5):
        await page.press(" ", 32, CTRL)
        for _ in range(20):
            if found := await page.js(OPTIONS):
                return found
            await asyncio.sleep(0.1)
    return await page.until(f"{OPTIONS}.length > 0 && {OPTIONS}")


async def completed(page, text):
    await options(page, text)
    await page.press("Tab", 9)
    return await page.js(TEXT)


async def submit(page, text):
    await write(page, text)
    await page.press("Enter", 13, CTRL)


async def underlined(page):
    return await page.until(f"[...{EDITOR}.querySelectorAll('.cm-lintRange-error')].map(it => it.textContent).join('')")


async def test_names_are_completed_and_errors_underlined(page, folder):
    await page.open(plant(folder), "ask")
    await write(page, "SELECT max(x) AS top FROM plant/vib")
    await page.until(f"{OPTIONS}[0] === 'plant/vibration'")
    await page.check_accessibility()
    await page.press("Tab", 9)
    assert await page.js(TEXT) == 'SELECT max(x) AS top FROM "plant/vibration"'
    await page.press("Enter", 13, CTRL)
    await page.shows("top 7", ".rows")
    await page.press("Tab", 9)
    assert await page.js("document.activeElement.innerText") == "Run"

    assert await completed(page, 'SELECT level FROM "Werk Sü') == 'SELECT level FROM "Werk Süd.Füllstand Tank"'
    assert await completed(page, 'SELECT "Pea| FROM "plant/vibration"') == 'SELECT "Peak value" FROM "plant/vibration"'
    assert await completed(page, 'SELECT ord| FROM "<b>"') == 'SELECT "order" FROM "<b>"'
    assert await completed(page, "SELECT * FROM /im") == 'SELECT * FROM "/imu"'
    assert await completed(page, 'SELECT i.accel.| FROM "/imu" i') == 'SELECT i."accel.x" FROM "/imu" i'
    await page.press("Enter", 13, CTRL)
    await page.shows("9.5", ".rows")
    assert await completed(page, "SELECT time_wei") == "SELECT time_weighted_avg()"
    joined = 'FROM current c JOIN "plant/vibration" AS v ON true'
    assert sorted(await options(page, f"SELECT c.| {joined}")) == ["amperes", "point", "time"]
    assert sorted(await options(page, f"SELECT v.| {joined}")) == ["Peak value", "point", "time", "x"]
    offered = await options(page, "SELECT extract(epoch FROM |) FROM current")
    assert "amperes" in offered and not {"x", "level", "current"} & set(offered), offered

    await submit(page, "SELECT amperes,\n  ampers FROM current")
    await page.shows('no column "ampers"', ".work > .problem")
    assert await underlined(page) == "ampers"
    await submit(page, "SELECT '😀😀'\nFROM current WHERE '😀😀' = 1 oops 2")
    await page.shows("syntax error", ".work > .problem")
    assert await underlined(page) == "oops"
    await page.check_accessibility()
    page.allow_errors("api/v1/sql")


async def test_the_examples_run_and_the_tree_writes_names(page, folder):
    await page.open(plant(folder), "ask")
    await page.click("Examples")
    await page.shows("plant/vibration beside current", ".side")
    for at, title in enumerate(await page.texts(".side .examples strong")):
        await page.click_on(f"document.querySelectorAll('.side .examples button')[{at}]")
        await page.until(f"/row/.test({css('.outcome')}.innerText) || {css('.work > .problem')}.innerText")
        assert (await page.texts(".work > .problem"), len(await page.texts(".rows td")) > 0) == ([""], True), title

    await page.click("Tables")
    await write(page, "SELECT")
    await page.fill("Filter tables and columns", "LEVEL")
    await page.click("level")
    await page.type(" FROM")
    await page.click("Insert Werk Süd.Füllstand Tank")
    assert await page.js(TEXT) == 'SELECT level FROM "Werk Süd.Füllstand Tank"'
    await page.set_screen(390, 800)
    await page.click("Show the newest rows of Werk")
    await page.shows("time level 2025-12-17T19:33:20\\S* 5", ".rows")
    await page.until("document.documentElement.scrollWidth <= innerWidth")


async def test_results_are_exact_and_become_files_and_panels(page, folder):
    await page.open(plant(folder), link('SELECT "order", text FROM "<b>"'))
    await page.shows(r"9007199254740993 <script>alert\(1\)</script>", ".rows")
    assert await page.texts("main script, main b") == []
    await page.js("URL.createObjectURL = blob => { blob.text().then(text => { window.saved = text }); return 'data:,' }")
    await page.click("Download")
    await page.click("CSV")
    assert (await page.until("window.saved")).startswith("order,text\n9007199254740993,")

    await submit(page, "SELECT time_weighted_avg(amperes) FROM current WHERE extract(second FROM time) < 30")
    await page.shows("time", ".note")
    await submit(page, "SELECT sum(value % 7) FROM generate_series(1, 1000000000000)")
    await page.shows("Running", ".outcome")
    await page.click("Cancel")
    await page.shows("Cancelled", ".outcome")

    await submit(page, "SELECT time, point, amperes FROM current")
    await page.shows("50 rows", ".outcome")
    await page.shows("pump0 .*48 .*pump1 .*49", ".legend")
    await page.check_accessibility()
    await page.click("Open as a panel")
    await page.shows("pump0 .*48 .*pump1 .*49", ".grid-stack .legend")

    # In a dialog, Escape closes the list first.
    await page.click("Edit")
    assert "amperes" in await options(page, "SELECT amp| FROM current")
    await page.click_on(f"{EDITOR}.querySelector('.cm-completionLabel')")
    assert await page.js(TEXT) == "SELECT amperes FROM current"
    await options(page, "SELECT * FROM cur")
    await page.press("Escape", 27)
    await page.until(f"{OPTIONS}.length === 0 && !!{css('dialog[open]')}")
    await page.press("Escape", 27)
    await page.until(f"!{css('dialog[open]')}")


async def test_only_run_modifies_data_and_queries_are_kept(page, folder):
    server = plant(folder)
    await page.open(server, "ask")
    await page.js("""localStorage.setItem('tidewire-questions', '[["influxql", "SELECT max(amperes) FROM current GROUP BY point"]]')""")
    await page.open(server, link("DROP MEASUREMENT current", "influxql"))
    await page.shows("runs only when you press Run")
    page.allow_errors("405")
    await page.click("Saved")
    await page.click("SELECT max(amperes)")
    await page.click("Run")
    await page.shows(r"point time max pump0 \S+ 48 pump1 \S+ 49", ".rows")

    assert await completed(page, "SELECT level FROM Werk") == 'SELECT level FROM "Werk Süd".."Füllstand Tank"'
    await page.click("Run")
    await page.shows(r"time level \S+ 5", ".rows")

    await submit(page, "DROP MEASUREMENT current")
    await page.shows("^0 rows", ".outcome")
    assert "current" not in server.request("api/v1/schema")
    await page.click("Save")
    await page.open(server, "ask")
    for tab in ("History", "Saved"):
        await page.click(tab)
        await page.shows("DROP MEASUREMENT current InfluxQL .*SELECT max", ".side")
    await page.click_on(css("#pane-Saved .plain"))
    await page.shows("^SELECT max", "#pane-Saved")
    await page.check_accessibility()


run(globals())
