"""The Overview of an empty server, a finished recording, a running launch file and a large bus."""

import asyncio
import json
import os
import pathlib
import signal
import subprocess
import time

from mcap_ros2.writer import Writer
from support import DOMAINS, SECOND, START, Server, css, free_port, run, spawn, tidewire

PLANT, OFFICE = DOMAINS
BOXES = "JSON.stringify([...document.querySelectorAll('.graph [data-id] rect')].map(it => it.getBBox()).map(it => [it.x, it.y, it.width, it.height]))"
POLLS = "performance.getEntriesByType('resource').filter(it => it.name.endsWith('/graph')).length"
FITS = "document.documentElement.scrollWidth <= innerWidth"


def bus(domain):
    return ["--domain", domain, "--interface", "lo"]


async def test_an_empty_server_says_how_to_send_data_and_takes_files(page, folder):
    server = Server(folder / "run")
    await page.open(server)
    await page.shows(f'Server healthy .* no data yet .* urls = \\["{server.url[:-1]}"\\] .* tidewire record .* --http {server.url[7:-1]}')
    await page.check_accessibility()
    curl = await page.js(f"{css('.commands pre')}.textContent")

    (folder / "<b>tank.csv").write_text("time,level\n2020-05-01T12:00:00Z,1.5\n2020-05-01T12:00:10Z,2.5\n")
    await page.drop(folder / "<b>tank.csv")
    await page.shows("2 rows", ".import-preview")
    await page.click("Import")
    await page.shows(r"<b>tank.csv imported into \S*tank \(2 rows\)", ".uploads")
    await page.shows(r"Contents .*tank 2 1 table 2020-05-01", ".rates")
    assert await page.texts(".overview b") == []

    (folder / "broken.parquet").write_text("no table")
    field = await page.call("Runtime.evaluate", expression=css(".drop input"))
    await page.call("DOM.setFileInputFiles", files=[str(folder / "broken.parquet")], objectId=field["result"]["objectId"])
    await page.shows("broken.parquet", ".import-preview .problem")
    await page.click("Import")
    await page.shows("broken.parquet", ".uploads .problem")
    page.allow_errors("api/v1/import")

    await asyncio.to_thread(subprocess.run, curl, shell=True, check=True, capture_output=True)
    await page.shows(r"pump [\d.]+/s 1", ".rates")
    await page.click_on(css(".uploads a"))
    await page.shows(r"level 2\.5", ".legend")


async def test_a_finished_recording_shows_its_contents_and_the_page_reconnects(page, folder):
    server = Server(folder)
    # It has ended a moment ago.
    start = (int(time.time()) - 100) * SECOND
    server.write(f"heat,point=a v={step} {start + step * SECOND}" for step in range(100))
    server.write([f"<b> v=1 {start}"], "Werk Süd")
    server.write([f'alert,point=a rule="<script>alert(1)</script>",text="hot",state="FIRING",start_ns={start}i {start}'])
    server.stop()
    server.start()
    await page.open(server)
    await page.shows(
        "Server healthy No data is arriving Firing alerts .*<script>alert.* hot firing Time span 99 s .* Rows 102 .* Contents .* heat 100 1 .* Werk Süd.<b> 1 1"
    )
    await page.until(f"!!{css('.rates polyline')}")
    assert "/s" not in (await page.texts(".tiles"))[0] + (await page.texts(".rates"))[0]
    assert await page.texts("main script, main b") == []
    await page.check_accessibility()

    server.stop()
    await page.shows("unreachable", "#link")
    await page.shows("Health unknown")
    server.start()
    await page.shows("^$", "#link")
    await page.shows("Server healthy")
    page.allow_errors("net::ERR_")


async def test_rates_have_history_at_once_also_among_many_tables_and_for_a_narrow_token(page, folder):
    server = Server(folder)
    server.write(f"old{number} v=1 {START}" for number in range(300))
    now = int(time.time())
    # Ten rows a second, with a pause, until well after the test.
    server.write(f"pump v=1 {now * SECOND + tenth * SECOND // 10}" for tenth in range(-1500, 1500) if not -600 <= tenth < -400)
    await page.open(server)
    await page.shows("277 more .* pump 10/s", ".rates")
    heights = (await page.js(f"{css('.rates polyline')}.getAttribute('points')")).split()[1::2]
    assert (heights[0], heights.count("96") in (9, 10), heights[-1]) == ("6", True, "6"), heights

    token = json.loads(tidewire("token", "add", "narrow", "-d", folder, "--read", "pump", "--json"))["token"]
    await page.call("Network.enable")
    await page.call("Network.setExtraHTTPHeaders", headers={"X-Forwarded-For": "192.0.2.1"})
    await page.open(server)
    await page.fill("Token", token)
    await page.enter()
    await page.shows("Server healthy .* rate rows pump 10/s [^ ]+( k)? Drop a file")
    page.allow_errors("401")


class Launch(Server):
    """`tidewire up` with two sites."""

    def start(self):
        folder = pathlib.Path(self.arguments[2])
        link = f"tcp/127.0.0.1:{free_port()}"
        nodes = {
            "recorder": {"kind": "record", "site": "office", "params": {"http": f"127.0.0.1:{self.port}"}},
            "down": {"kind": "bridge", "site": "office", "params": {"listen": [link], "allow": ["temperature"]}},
            "up": {"kind": "bridge", "site": "plant", "params": {"connect": [link], "allow": ["temperature"]}},
            "pump": {"kind": "pump", "site": "plant"},
            "watch": {
                "kind": "detect",
                "site": "plant",
                "params": {"topics": ["vibration"], "depth": 16, "state": str(folder / "watch.state")},
            },
        }
        sites = {"plant": {"domain": PLANT, "interfaces": "lo"}, "office": {"domain": OFFICE, "interfaces": "lo"}}
        (folder / "two.yaml").write_text(json.dumps({"version": 1, "sites": sites, "nodes": nodes}))
        self.arguments = ["up", folder / "two.yaml", "-o", folder / "run", "--for", "0"]
        super().start()

    def pid_of(self, text):
        """The node whose command line has a text."""
        children = " ".join(it.read_text() for it in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/children")).split()
        return next(int(it) for it in children if text in pathlib.Path(f"/proc/{it}/cmdline").read_text())


async def test_the_graph_has_sites_and_rates_and_a_detector_that_lags_is_a_problem(page, folder):
    launch = Launch(folder)
    try:
        await page.open(launch)
        await page.shows(r"office .*plant .*to office [1-9][\d.]*/s .*pump .*watch .*vibration [1-9]", ".graph")
        await page.shows(r"temperature [1-9][\d.]*/s", ".rates")
        await page.click("Nodes")
        await page.shows("plant watch detect running")
        await page.check_accessibility()

        detector = launch.pid_of("watch.state")
        os.kill(detector, signal.SIGSTOP)
        try:
            await page.shows("Detector plant/watch is .* s behind", ".health")
        finally:
            os.kill(detector, signal.SIGCONT)
        await page.shows(r"Detector plant/watch has lost [\d,]+ samples", ".health")
        await page.shows("plant watch detect running")

        await page.set_screen(390, 800)
        await page.until(FITS)
        await page.click_on(css(".graph a[href$='table=temperature']"))
        await page.shows("celsius", ".legend")
    finally:
        await page.call("Page.navigate", url="about:blank")
        launch.stop()


def sixty_topics(path):
    with open(path, "wb") as file, Writer(file) as bag:
        number = bag.register_msgdef("std_msgs/msg/Float64", "float64 data")
        for step in range(120):
            at = START + step * SECOND // 60
            bag.write_message(f"/part{step % 60:02}", number, {"data": 1.5}, at, at)


async def test_a_mismatch_stands_out_in_the_graph_of_a_large_robot(page, folder):
    sixty_topics(folder / "robot.mcap")
    tidewire("import", folder / "robot.mcap", "-d", folder / "bag")
    server = Server(folder / "run", *bus(PLANT), command="record")
    spawn("replay", "-d", folder / "bag", "--loop", *bus(PLANT))
    spawn("topic", "pub", "zone", "tidewire::sensor::Temperature", "{}", "--qos", "SensorData", *bus(PLANT))
    spawn("topic", "echo", "zone", "--qos", "Reliable", *bus(PLANT))
    await page.open(server)
    await page.shows("gets no zone from .*RELIAB", ".health")
    await page.shows(r"zone RELIABILITY 24 of 61 topics .* gets no zone", ".graph")
    assert len(await page.texts(".graph .problem")) == 1
    boxes, polls = await page.js(BOXES), await page.js(POLLS)
    await page.check_accessibility()
    await page.until(f"{POLLS} > {polls + 1}")
    assert await page.js(BOXES) == boxes
    await page.fill("Filter the graph by node or topic", "/part59")
    await page.shows(r"/part59 [\d.]+/s 1 of 61 topics", ".graph")


run(globals())
