"""Building and saving boards, each type of panel, and live updates."""

import json
import time

from support import SECOND, START, Server, css, run, tidewire

PLACES = "[...document.querySelectorAll('.grid-stack-item')].map(({gridstackNode: {x, y, w, h}}) => [x, y, w, h])"


def tank(step, name):
    level = {"a": 1, "b": 100}[name] + step
    return f'tank,name={name} level={level},flow={2 * level},valve="{"open" if step < 15 else "shut"}" {START + step * SECOND}'


def panel(title):
    return f".panel[aria-label={json.dumps(title)}]"


async def test_a_board_is_built_saved_and_reopened(page, folder):
    server = Server(folder)
    server.write(tank(step, name) for step in range(20) for name in "ab")
    reader, admin = (json.loads(tidewire("token", "add", it, "-d", folder, f"--{it}", "--json"))["token"] for it in ("read", "admin"))
    # A client on another host.
    await page.call("Network.enable")
    await page.call("Network.setExtraHTTPHeaders", headers={"X-Forwarded-For": "192.0.2.1"})
    await page.open(server, "look")
    await page.fill("Token", reader)
    await page.enter()
    await page.shows("Topics and tables .* tank")

    await page.click("New board")
    await page.fill("Add a field", "level")
    await page.enter()
    await page.shows("tank level", ".series")
    await page.check_accessibility()
    await page.click("Add")
    await page.shows("a 20 1 20 b 119 100 119", ".legend")
    await page.click("Add panel")
    await page.choose("Type", "stat")
    await page.fill("Title", 'Flow: "$name" #1')
    await page.fill("Unit", "m³/h")
    await page.fill("Thresholds", "high")
    await page.fill("Add a field", "flow")
    await page.enter()
    await page.shows("tank flow", ".series")
    await page.click("Add")
    await page.shows("Thresholds are numbers")
    await page.fill("Thresholds", "30, 200")
    await page.click("Add")
    await page.shows("a 40 m³/h b 238 m³/h", ".stats")
    assert (await page.texts(".stats .warning"), await page.texts(".stats .bad")) == (["40 m³/h"], ["238 m³/h"])

    await page.click("Add variable")
    await page.click("Add")
    await page.fill("name", "b")
    await page.enter()
    await page.shows('Flow: "b" #1 flow 238 m³/h')
    await page.shows("level 119 100 119", ".legend")

    await page.mouse("mouseMoved", *await page.place(css(".line-panel")))
    await page.drag(await page.place(css(".ui-resizable-se")), -240, 60)
    await page.drag(await page.place(css(".stat-panel h3")), -240, 0)
    places = [[0, 0, 4, 6], [4, 0, 6, 2]]
    assert await page.js(PLACES) == places

    for token in (reader, admin):
        await page.click("Save")
        await page.fill("Title", "Tanks / 2")
        await page.enter()
        if token == reader:
            await page.fill("Token", admin)
            assert json.loads(server.request("api/v1/boards")) == []
            await page.enter()
    await page.shows("Saved")
    server.stop()
    server.start()

    await page.open(server, "look")
    await page.click("Tanks / 2")
    await page.shows('Tanks / 2 .* level 119 100 119 .*Flow: "b" #1 flow 238 m³/h')
    assert (await page.js(PLACES), await page.texts(".stats .bad")) == (places, ["238 m³/h"])
    await page.check_accessibility()
    await page.click("Explore")
    await page.click("Delete Tanks")
    await page.click("Delete")
    await page.until(f"!{css('dialog, .boards li')}")
    assert json.loads(server.request("api/v1/boards")) == []
    for status in ("401", "403", "ERR_CONNECTION"):
        page.allow_errors(status)


BOARD = """
from: 2025-12-17T19:33:20Z
to: 2025-12-17T20:13:20Z
zone: UTC
variables: [{name: tank, table: tank, tag: name, value: a}]
charts:
  - {title: axes, series: [{table: tank, fields: level, unit: m}, {table: tank, fields: flow, unit: L/s, tags: {name: b}}]}
  - {title: state, type: state, table: tank, fields: valve}
  - {title: table, type: table, table: tank, fields: level, rank: highest}
  - {title: histogram, type: histogram, table: tank, fields: level, tags: {name: $tank}}
  - {title: heatmap, type: heatmap, table: tank, fields: level}
  - {title: xy, type: xy, table: tank, fields: [level, flow]}
  - {title: candles, type: candlestick, table: tank, fields: level, tags: {name: $tank}}
  - {title: sample, type: sample, table: tank, tags: {name: b}}
  - {title: sql line, sql: "SELECT time, -level AS depth FROM tank WHERE name = $tank AND time >= $from AND time < $to"}
  - {title: sql stat, type: stat, sql: "SELECT count(*) AS n FROM tank WHERE name <> '$tank' AND valve <> 'a $tank'"}
  - {title: sql table, type: table, sql: "SELECT name, 9007199254740993 AS big, max(time) AS t FROM tank GROUP BY name ORDER BY name"}
  - {title: sql state, type: state, sql: "SELECT time, name, level > 10 AS full FROM tank"}
  - {title: sql histogram, type: histogram, sql: "SELECT flow FROM tank"}
  - {title: sql candles, type: candlestick, sql: "SELECT time, 1 AS open, level AS high, 0 AS low, 1 AS close FROM tank WHERE name = 'b'"}
  - {title: wrong, sql: "SELECT count(*) FROM tank"}
"""


async def test_each_type_of_panel_shows_its_values_also_in_a_snapshot(page, folder):
    (folder / "boards").mkdir()
    (folder / "boards/all.yaml").write_text(BOARD)
    (folder / "boards/old.yaml").write_text("title: Old\nlast: 15m\ncharts:\n  - - {table: tank, fields: [level], tags: {name: a}}\n")
    server = Server(folder / "run", "--boards", folder / "boards")
    server.write(tank(step, name) for step in range(20) for name in "ab")

    async def check_values():
        texts = {
            "axes": "level a 20 m 1 m 20 m level b 119 m 100 m 119 m flow b right 238 L/s 200 L/s 238 L/s",
            "table": "name last min mean max b 119 100 109.5 119 a 20 1 10.5 20",
            "sample": "time 2025-12-17 19:33:39.000 name b .*valve shut",
            "sql line": "depth -20 -20 -1",
            "sql stat": "n 20",
            "sql table": "a 9007199254740993 2025-12-17 19:33:39.000 b ",
        }
        pictures = {
            "state": "States over time. Last: a shut; b shut",
            "histogram": "A histogram of 20 values from 1 to 20.5",
            "heatmap": "A heatmap of 40 values from 0 to 120",
            "xy": "flow against level",
            "candles": "2 candles of 30 s, from 1 to 20. Last: 20",
            "sql state": "States over time. Last: a true; b true",
            "sql histogram": "A histogram of 40 values from 0 to 240",
            "sql candles": "20 candles of 1 s, from 0 to 119. Last: 1",
        }
        for title, text in texts.items():
            await page.shows(text, panel(title))
        for title, text in pictures.items():
            shown = await page.until(f"{css(panel(title) + ' canvas')}.ariaLabel")
            assert shown == text, shown

    await page.open(server, "look?board=all")
    await check_values()
    await page.shows("needs a column of times", panel("wrong"))
    await page.check_accessibility()

    await page.js("URL.createObjectURL = blob => { blob.text().then(text => { window.saved = text }); return 'data:,' }")
    await page.click("Share")
    await page.click("Download as a board file")
    (folder / "boards/again.yaml").write_text(await page.until("window.saved"))
    await page.click("Download as a page")
    (folder / "snapshot.html").write_text(await page.until("window.saved.startsWith('<!doctype') && window.saved"))
    await page.open(server, "look?board=again")
    await check_values()
    # Its data has ended long ago.
    await page.open(server, "look?board=old")
    await page.shows("Old .* level 20 1 20")
    await page.call("Page.navigate", url=(folder / "snapshot.html").as_uri())
    server.stop()
    await check_values()


async def test_twenty_live_panels_follow_by_reading_only_new_rows(page, folder):
    server = Server(folder)

    def write(value, age=0):
        server.write(f"t{table} v={value} {time.time_ns() - age * SECOND}" for table in range(20))

    write(-5, age=1800)
    charts = [{"table": f"t{it}", "fields": "v", "grid": {"w": 3, "h": 2}} for it in range(20)]
    server.request("api/v1/boards?name=live", json.dumps({"last": "1h", "charts": charts}), "PUT")
    await page.open(server, "look?board=live")
    await page.shows("(v -5 -5 -5.*){20}")
    await page.choose("Time range", "300")
    await page.shows("(No data in this range.*){20}")
    write(1)
    await page.shows("(v 1 1 1.*){20}")
    # The length of the time range of each statement, in seconds.
    await page.js("""window.spans = []; window.fetch = (original => (path, options) => {
      const times = [...(options.body?.get('q') ?? '').matchAll(/TIMESTAMP '(.*?)'/g)].map(it => Date.parse(it[1]));
      spans.push((times[1] - times[0]) / 1000);
      return original(path, options);
    })(fetch)""")
    for value in (7, 3):
        write(value)
        await page.shows(f"(v {value} 1 7.*){{20}}")
    await page.until("spans.filter(it => it < 200).length >= 20")


run(globals())
