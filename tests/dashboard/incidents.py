"""From an incident of a real detector to its cause."""

import json
import random
import urllib.parse

from support import DOMAINS, START, Server, css, run, spawn, tidewire

BUS = ["--domain", str(DOMAINS[0]), "--interface", "lo"]
TIME = [("from", START // 1000), ("to", START // 1000 + 1400 * 10**6)]
FAULTS = {600: 5, 1000: 20}
"""The rows at which the pressure jumps, and by how much."""


def press(path):
    """The pressure jumps twice, and the temperature follows it a little."""
    noise = random.Random(2)
    rows = ["time,point,speed,pressure,temperature"]
    for row in range(1400):
        jump = sum(height for start, height in FAULTS.items() if start <= row < start + 12)
        warm = sum(height / 4 for start, height in FAULTS.items() if start + 9 <= row < start + 11)
        values = [1500, 4 + noise.gauss(0, 0.02) + jump, 60 + noise.gauss(0, 0.1) + warm]
        rows.append(",".join([str(START // 10**9 + row), "press7", *(f"{it:.3f}" for it in values)]))
    path.write_text("\n".join(rows) + "\n")


async def test_an_incident_leads_to_its_cause_and_is_acknowledged(page, folder):
    press(folder / "press.csv")
    server = Server(folder / "run", *BUS, command="record")
    spawn("detect", "--live", "press", *BUS)
    tidewire("sim", "csv", folder / "press.csv", "--topic", "press", "--rate", "400", *BUS)
    await page.open(server, "incidents")
    await page.shows("(open press7 .*press pressure.*){2}")
    await page.check_accessibility()

    # The earlier one gets a note.
    await page.click_on("[...document.querySelectorAll('td a')].at(-1)")
    await page.fill("Note", "<b>Valve</b> replaced")
    await page.click("Acknowledge")
    await page.shows("acknowledged .* Acknowledged.")

    await page.click("Overview")
    await page.until("document.querySelectorAll('.open-incidents td a').length === 1")
    await page.click("press7")
    await page.shows(r"^press pressure first \d+ % press temperature .* later \d+ %", ".signals")
    await page.shows(r"pressure \S+ \S+ 2[34]\.", ".incident > .signal-charts")
    await page.shows(r"Similar earlier incident press7 .* acknowledged .* % alike <b>Valve</b> replaced")
    await page.check_accessibility()
    await page.click("Acknowledge")
    await page.shows("Acknowledged.")
    listed = json.loads(tidewire("incident", "list", "--json", *BUS))
    assert sorted((it["verdict"], it["note"]) for it in listed) == [("acknowledged", ""), ("acknowledged", "<b>Valve</b> replaced")]

    # Only the fields that took part have marks.
    await page.open(server, "look?" + urllib.parse.urlencode([*TIME, *[("chart", json.dumps([["press", it]])) for it in ("pressure", "speed")]]))
    await page.shows("press7 · ", "[aria-label='press pressure'] .marks")
    await page.shows("speed", "[aria-label='press speed'] .legend")
    assert await page.texts("[aria-label='press speed'] .marks a") == []
    await page.click_on(css(".marks a"))
    await page.shows("Signals, by their share")


async def test_marks_that_overlap_are_no_darker(page, folder):
    server = Server(folder)
    server.write(f"heat,point={point} v=0 {START + step * 10**9}" for step in range(101) for point in "abc")
    spans = {"a": (10, 40), "b": (30, 50), "c": (30, 40), "elsewhere": (70, 90)}
    server.write(
        f'anomaly,point={point} topic="heat",fields="v",score=2,threshold=1,start_ns={START + start * 10**9}i,end_ns={START + end * 10**9}i {START + end * 10**9}'
        for point, (start, end) in spans.items()
    )
    await page.open(server, "look?table=heat")
    await page.shows("a · anomaly", ".marks")
    opacities = await page.js(f"""(canvas => [0.21, 0.36, 0.81].map(share => {{
      const [area, all] = [{css(".u-over")}, canvas].map(it => it.getBoundingClientRect());
      return canvas.getContext('2d').getImageData(area.left - all.left + share * area.width, area.top - all.top + 9, 1, 1).data[3];
    }}))({css(".plot canvas")})""")
    assert opacities[0] == opacities[1] > opacities[2] == 0, opacities


async def test_a_model_explains_an_incident_and_its_chart_has_the_expected_values(page, folder):
    noise = random.Random(3)
    rows = ["time,point,speed,flow"]
    for row in range(900):
        speed = noise.uniform(10, 20)
        flow = 3 * speed + noise.gauss(0, 0.1) - (25 if 700 <= row < 760 else 0)
        rows.append(f"{START // 10**9 + row},pump4,{speed:.3f},{flow:.3f}")
    (folder / "pump.csv").write_text("\n".join(rows[:501]) + "\n")
    tidewire("train", "-d", folder / "pump.csv", "--topic", "pump", "-o", folder / "pump.twm")
    (folder / "pump.csv").write_text("\n".join(rows) + "\n")
    tidewire("import", folder / "pump.csv", "-d", folder / "source")
    server = Server(folder / "run", *BUS, command="record")
    spawn("detect", folder / "pump.twm", *BUS)
    assert any("anomaly" in tidewire("topic", "list", *BUS) for _ in range(30))
    tidewire("replay", "-d", folder / "source", "--rate", "200", "--keep-timestamps", "--wait", "60", *BUS)

    await page.open(server, "incidents")
    await page.shows("open pump4 .*flow")
    await page.click_on("document.querySelector('td a')")
    await page.shows(r"At its worst .*flow is 2\d\.\d below what speed predicts")
    await page.shows("flow .*expected", ".incident > .signal-charts")
    await page.check_accessibility()


run(globals())
