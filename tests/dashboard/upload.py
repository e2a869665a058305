"""Importing a file in the browser: the preview, its controls, and the charts that follow."""

import json

from support import Server, css, run, tidewire

PREVIEW = ".import-preview"


async def open_overview(page, folder):
    await page.open(Server(folder / "run"))
    await page.shows("Drop a file")


def query(folder, sql):
    return json.loads(tidewire("query", "-d", folder / "run", "--json", sql))


async def test_two_machines_with_ambiguous_dates_get_a_chart_each(page, folder):
    rows = [f"05/06/2026 08:{minute:02},{name},{base + minute}.5" for minute in range(30) for name, base in (("press", 20), ("<b>oven", 200))]
    (folder / "hall.csv").write_text("\n".join(["when,machine,celsius", *rows, ""]))
    await open_overview(page, folder)
    await page.drop(folder / "hall.csv")
    await page.shows("day-first.*month-first.* when,machine,celsius 05/06/2026 08:00,press", PREVIEW)
    await page.check_accessibility()

    await page.click("Time format: month-first")
    await page.shows(r"60 rows .* machine \(tag\) celsius 6 May 2026, 08:00:00", PREVIEW)
    await page.fill("Time format", "day-first")
    await page.fill("Time zone", "Europe/Berlim")
    await page.shows("Europe/Berlim", f"{PREVIEW} .problem")
    await page.fill("Time zone", "Europe/Berlin")
    await page.shows("5 Jun 2026, 06:00:00", PREVIEW)
    await page.click_on(await page.control("machine"))
    await page.shows("event table", PREVIEW)
    await page.click_on(await page.control("machine"))
    await page.shows(r"machine \(tag\)", PREVIEW)
    await page.check_accessibility()
    assert await page.texts("dialog b") == []
    assert query(folder, "SHOW TABLES") == []

    await page.click("Import")
    await page.shows(r"imported into hall \(60 rows\)", ".uploads")
    assert query(folder, "SELECT min(time) AS first FROM hall") == [{"first": "2026-06-05T06:00:00.000000000Z"}]
    await page.click("Show a chart for each machine")
    await page.shows(r"<b>oven: celsius .*229\.5.* press: celsius .*49\.5", "main")
    assert len(await page.texts(".uplot")) == 2
    page.allow_errors("preview=true")


async def test_a_long_file_is_previewed_by_its_ends_and_the_next_keeps_its_tags(page, folder):
    rows = [f"{1_780_000_000 + at},{1_790_000_000 + at},m{at // 25_000},1.5" for at in range(50_000)]
    (folder / "long.csv").write_text("\n".join(["time,sent_at,machine,level", *rows, ""]))
    (folder / "next.csv").write_text("time,sent_at,machine,level\n1781000000,1791000000,m0,2.5\n")
    await open_overview(page, folder)
    await page.drop(folder / "long.csv", folder / "next.csv")
    await page.shows(r"only the first and the last lines .* machine \(tag\) .* 28 May 2026", PREVIEW)
    await page.fill("Table", "tank")
    await page.fill("Time column", "sent_at")
    await page.shows("21 Sept? 2026", PREVIEW)
    await page.click("Import")
    await page.shows(r"1 row for the table tank.* machine \(tag\) .* 3 Oct 2026", PREVIEW)
    await page.click("Cancel")
    await page.shows("imported into tank", ".uploads")
    assert query(folder, "SELECT count(*) AS n FROM tank") == [{"n": 50_000}]
    page.allow_errors("preview=true")


async def test_a_failed_import_is_tried_again_with_other_options(page, folder):
    (folder / "tank.csv").write_text("time,level\n05/06/2026 08:00,1.5\n")
    await open_overview(page, folder)
    await page.drop(folder / "tank.csv")
    await page.shows("day-first", PREVIEW)
    await page.click("Import")
    await page.click("Change the options")
    await page.click("Time format: day-first")
    await page.shows("5 Jun 2026", PREVIEW)
    await page.set_screen(width=375, height=700)
    assert await page.js(f"(it => it.scrollWidth <= it.clientWidth)({css('dialog')})")
    await page.click("Import")
    await page.shows(r"imported into tank \(1 row\)", ".uploads")
    page.allow_errors("api/v1/import")


run(globals())
