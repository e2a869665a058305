"""The office of `tests/tests/ros/fleet.rs`, which runs at OFFICE_URL. INCIDENT is a fault of robot2."""

import os
import types

from support import css, run

OFFICE = types.SimpleNamespace(url=os.environ["OFFICE_URL"])


async def test_the_fleet_is_listed_and_an_incident_has_its_frames(page, _folder):
    await page.open(OFFICE, "fleet")
    await page.shows(r"(robot[123] up .*? \d+\.\d+\.\d+ .*?){3}")
    await page.shows(r"Requests .*robot2 .*/camera fetched [\d,]+ samples")
    await page.check_accessibility()

    await page.open(OFFICE, f"incidents?id={os.environ['INCIDENT']}")
    await page.shows("80 × 60 mono8", ".cameras")
    await page.until(f"!{css('.cameras canvas')}.hidden")
    await page.check_accessibility()

    await page.click("Fetch from robot")
    await page.fill("Topics", "/camera /lidar")
    await page.click("Fetch")
    await page.shows(r"On the robot .*fetched [\d,]+ samples.* robot2 has no samples of /lidar from then")

    # A chart asks for its own range, and the request can be followed on the page of the fleet.
    await page.click("Open in Explore")
    await page.click("Fetch from robot")
    await page.fill("Topics", "/odometry")
    await page.click("Fetch")
    await page.shows(r"Requests .*robot2 .*/odometry fetched 0 samples")


if __name__ == "__main__":
    run(globals())
