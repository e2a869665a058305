"""The Server page."""

import asyncio
import urllib.error

from support import Server, free_port, run

ENDLESS = "SELECT count(*) FROM generate_series(1, 300000) a, generate_series(1, 300000) b WHERE a.value > b.value AND 'x' <> '<b>'"


def status_of(server, sql):
    try:
        server.request("api/v1/sql", sql)
    except urllib.error.HTTPError as error:
        return error.code
    return 200


async def test_it_shows_work_and_the_cluster_and_cancels_a_query(page, folder):
    server = Server(folder / "run", "--cluster", f"127.0.0.1:{free_port()}")
    server.write(["cpu v=1"])
    await page.open(server, "server")
    await page.shows("Server healthy", ".health")
    await page.shows(r"Raft log sync \d+ ", ".work")
    await page.shows("leader", ".members")
    await page.shows("No query is running", ".running-queries")

    client = asyncio.create_task(asyncio.to_thread(status_of, server, ENDLESS))
    await page.shows("sql SELECT count.* <> '<b>'", ".running-queries")
    await page.check_accessibility()
    await page.set_screen(390, 800)
    await page.until("document.documentElement.scrollWidth <= innerWidth")
    await page.click("Cancel")
    assert await client == 409
    await page.shows("No query is running", ".running-queries")


run(globals())
