"""Alerts in the browser: from a panel to a rule, an e-mail, its chart and a silence."""

import re

from receivers import Inbox, mail_to, serve
from support import Server, run

ACTIVE = "[data-list=Active]"
RULES = "[data-list=Rules]"


async def test_from_a_panel_to_a_rule_an_email_and_a_silence(page, folder):
    inbox = Inbox()
    server = serve(folder, {"email": mail_to(inbox.port)})
    server.write(["oven,name=<b>süd&west celsius=320.5", "oven,name=north celsius=180.5"])
    await page.open(server, "look?table=oven&field=celsius")
    await page.click("Create alert rule")
    await page.fill("Name", "hot")
    await page.choose("Over the last", "1 hour")
    await page.choose("Check every", "1s")
    await page.fill("Threshold", "300")
    await page.shows("1 of 2 series would fire now: <b>süd&west", "dialog")
    await page.check_accessibility()
    await page.click("Save")
    await page.shows(r"firing <b>süd&west hot celsius is 320\.50", "main")
    await page.check_accessibility()
    mail = inbox.expect("[Firing] hot: <b>süd&west")

    await page.click("Silence hot <b>süd&west")
    await page.fill("Duration", "a while")
    await page.click("Add silence")
    await page.shows("such as 30m", "dialog")
    await page.fill("Duration", "1h")
    await page.click("Add silence")
    await page.shows("silenced", ACTIVE)
    server.write(["oven,name=<b>süd&west celsius=200.5"])
    await page.shows("No alert is firing", ACTIVE)
    # Mails arrive in order, so the one about the other oven shows that the silenced change was not sent.
    server.write(["oven,name=north celsius=333.5"])
    inbox.expect("[Firing] hot: north")
    await page.shows("firing north", ACTIVE)
    await page.click("End silence")
    inbox.expect("[Resolved] hot: <b>süd&west")

    await page.shows("Nothing is silenced", "main")
    await page.click("Delete rule hot")
    await page.click("Delete")
    inbox.expect("[Withdrawn] hot: north")

    await page.call("Page.navigate", url=re.search(r"Chart: (\S+)", mail)[1])
    await page.shows(r"200\.5", "main")
    assert "333.5" not in (await page.texts("main"))[0]
    page.allow_errors("alerts/silences")


async def test_a_wrong_rule_says_what_is_wrong(page, folder):
    server = Server(folder)
    await page.open(server, "alerts")
    await page.shows("Nobody is notified", "main")
    await page.click("New rule")
    await page.fill("Name", "low")
    await page.fill("Rule", "{query: SELECT level FROM tank, wehn: level < 1}")
    await page.click("Save")
    await page.shows("did you mean `when`", "dialog")
    await page.fill("Rule", "{query: SELECT level FROM tank, when: level < 1, every: 1s}")
    await page.click("Save")
    await page.shows("error low .*no topic or table", RULES)
    server.write(["tank level=0.5"])
    await page.shows("1 firing low", RULES)
    await page.set_screen(width=375, height=700)
    assert await page.js("[...document.querySelectorAll('main button')].every(it => it.getBoundingClientRect().right <= 375)")
    page.allow_errors("alerts/rules")


run(globals())
