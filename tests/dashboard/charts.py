"""Charts that tell the truth: steps, bars, values from before the range, stale values, alerts, and boards that two people change."""

import json
import time
import urllib.parse

from rules import HOT, add_rule, firing, wait_for
from support import SECOND, START, Server, css, run

HOUR = 3600 * SECOND
DAY = 24 * HOUR


def look(start, end, **panel):
    return "look?" + urllib.parse.urlencode({"from": start // 1000, "to": end // 1000, "chart": json.dumps(panel)})


def painted(share):
    """The expression for the heights, from 0 at the bottom to 1, that a series has painted at a share of the chart's width."""
    return f"""(canvas => {{
      const [area, all] = [{css(".u-over")}, canvas].map(it => it?.getBoundingClientRect());
      if (!area?.height) return [];
      const {{data}} = canvas.getContext('2d').getImageData(area.left - all.left + {share} * area.width, area.top - all.top, 1, area.height);
      const isColoured = at => data[4 * at + 3] > 100 && Math.max(...data.slice(4 * at, 4 * at + 3)) - Math.min(...data.slice(4 * at, 4 * at + 3)) > 60;
      return [...Array(data.length / 4).keys()].filter(isColoured).map(at => 1 - at / area.height);
    }})({css(".plot canvas")})"""


async def heights(page, *shares):
    await page.until(f"{painted(shares[0])}.length > 0")
    return [await page.js(painted(share)) for share in shares]


async def test_a_setpoint_holds_from_before_the_range_and_a_sensor_that_died_does_not(page, folder):
    server = Server(folder)
    changes = {-7 * DAY: 10, 4 * HOUR: 50, 7 * HOUR: 30}
    server.write(f"oven,name=a setpoint={value} {START + offset}" for offset, value in changes.items())
    server.write(f"oven,name=a celsius={step} {START - DAY + step * SECOND}" for step in range(20))
    setpoint = [["oven", "setpoint"]]

    await page.open(server, look(START, START + 10 * HOUR, series=setpoint))
    first, still, high, same, last = await heights(page, 0.03, 0.37, 0.43, 0.67, 0.97)
    assert first == still and high == same and max(first) < min(last) <= max(last) < min(high), (first, still, high, same, last)
    await page.open(server, look(START, START + 10 * HOUR, series=setpoint, draw="line"))
    early, late = await heights(page, 0.45, 0.65)
    assert min(early) > max(late)

    await page.open(server, look(START, START + HOUR, series=[*setpoint, ["oven", "celsius"]]))
    await page.shows("setpoint 10 10 10$", ".legend")
    await heights(page, 0.5)
    assert "celsius" not in (await page.texts(".legend"))[0]

    await page.open(server, look(START, START + HOUR, type="stat", series=[*setpoint, ["oven", "celsius"]]))
    await page.shows("setpoint 10 7.04 d old celsius 19 25 h old", ".stats")
    await page.check_accessibility()


async def test_totals_by_day_are_bars_on_their_days(page, folder):
    server = Server(folder)
    midnight = START - START % DAY
    server.write(f"meter kwh={kwh} {midnight + day * DAY + HOUR}" for day, kwh in enumerate([100, 104, 50]))
    await page.open(server, look(midnight, midnight + DAY, sql="SELECT date_trunc('day', time) AS day, sum(kwh) AS kwh FROM meter GROUP BY 1"))
    first, between, last = await heights(page, 0.17, 0.333, 0.83)
    assert not between and abs(len(first) / len(last) - 2) < 0.1, (len(first), between, len(last))


async def test_an_alert_shades_its_chart_also_after_its_end(page, folder):
    server = Server(folder)
    server.write(["oven,name=a celsius=320,volts=230", "oven,name=b celsius=20,volts=230"])
    add_rule(server, "hot", HOT)
    wait_for(server, firing)
    around = (time.time_ns() - 60 * SECOND, time.time_ns() + 600 * SECOND)
    for _ in ("firing", "resolved"):
        await page.open(server, look(*around, series=[["oven", "celsius"]]))
        await page.shows("^a · hot$", ".marks")
        server.write(["oven,name=a celsius=20"])
        wait_for(server, lambda it: not firing(it))


async def save(page):
    await page.click("Save")
    await page.control("Title")
    await page.enter()


async def test_a_board_that_another_has_changed_is_saved_as_a_copy(page, folder):
    server = Server(folder)
    server.write(["oven celsius=20,volts=230"])
    board = "title: Ovens\ncharts:\n  - {table: oven, fields: %s}"
    server.request("api/v1/boards?name=ovens", board % "celsius", "PUT")
    await page.open(server, "look?board=ovens")
    await save(page)
    await page.shows("Saved")

    server.request("api/v1/boards?name=ovens", board % "volts", "PUT")
    await save(page)
    await page.shows("Someone has changed or deleted this board")
    await page.enter()
    await page.shows("Copy of Ovens .*Saved")
    fields = {it["name"]: it["board"]["charts"][0][0]["field"] for it in json.loads(server.request("api/v1/boards"))}
    assert fields == {"ovens": "volts", "copy-of-ovens": "celsius"}
    page.allow_errors("412")


run(globals())
