"""Alerts that can be trusted: wrong clocks, rules that see nothing, receivers that refuse, and who gets what."""

import base64
import http.server
import json
import os
import re
import threading
import time
import urllib.parse

from aiosmtpd.smtp import AuthResult
from receivers import Inbox, Webhook, certificate, mail_to, serve
from rules import HOT, RECENT, add_rule, firing, wait_for
from support import SECOND, Server, run

DAY = 86_400 * SECOND
INFLUXQL = {"influxql": 'SELECT last(celsius) FROM oven WHERE time > now() - 1h GROUP BY "name"', "when": "last > 300"}


def warnings(overview):
    return {it["name"]: it["warning"] for it in overview["rules"] if it["warning"]}


def evaluated_again(server, name):
    """Returns the overview after all rules have seen the rows so far, which takes less time than this new rule is pending."""
    add_rule(server, name, {"query": "SELECT 1 AS n", "for": "2s"})
    return wait_for(server, lambda it: (name, None, "") in firing(it))


async def test_a_row_from_the_future_neither_mutes_nor_ends_an_alert(_page, folder):
    server = Server(folder)
    tomorrow = time.time_ns() + DAY
    server.write([f"oven,name=slipped celsius=20 {tomorrow}", "oven,name=slipped celsius=320"])
    server.write([f"oven,name=cool celsius=320 {tomorrow}", "oven,name=cool celsius=20"])
    rules = {"sql": HOT, "influxql": INFLUXQL, "unwatched": {**HOT, "missing": "ignore"}}
    for name, rule in rules.items():
        add_rule(server, name, rule)
    overview = wait_for(server, lambda it: firing(it) == {(name, None, "slipped") for name in rules})
    assert not warnings(overview) and all("future" in it["notes"][0] for it in overview["rules"])

    # An oven whose clock is always ahead still gets its alert.
    server.write([f"oven,name=ahead celsius=320 {tomorrow}"])
    overview = wait_for(server, lambda it: {(name, None, "ahead") for name in rules} <= firing(it))
    assert "only rows from the future for ahead" in warnings(overview)["sql"]
    assert {it["state"] for it in overview["history"]} == {"firing"}


async def test_a_rule_that_sees_no_rows_says_so(page, folder):
    server = Server(folder)
    server.write([f"oven,name=a celsius=320 {time.time_ns() - DAY}", "kiln,name=a celsius=20"])
    add_rule(server, "late", HOT)
    add_rule(server, "misspelt", {**HOT, "query": f"SELECT max(celsius) AS celsius FROM kiln WHERE {RECENT} AND name = 'b'"})
    add_rule(server, "calm", {"query": f"SELECT name, celsius FROM kiln WHERE {RECENT} AND celsius > 300"})
    add_rule(server, "off", {**HOT, "missing": "ignore"})
    found = warnings(evaluated_again(server, "then"))
    assert found.keys() == {"late", "misspelt"} and "latest row is from" in found["late"] and "name = 'b'" in found["misspelt"], found
    await page.open(server, "alerts")
    await page.shows("warning late .* It cannot be relied on: it sees no rows of oven")
    server.write(["oven,name=a celsius=20", "kiln,name=b celsius=20"])
    wait_for(server, lambda it: not warnings(it))


async def test_a_text_for_the_message_is_no_label(_page, folder):
    server = Server(folder)
    server.write(['oven,name=a celsius=320,mode="fill"'])
    latest = f"FROM oven WHERE {RECENT} ORDER BY name, time DESC"
    rules = {
        "last": {**HOT, "query": HOT["query"].replace(" FROM", ", last(mode) AS mode FROM")},
        "distinct": {**HOT, "query": f"SELECT DISTINCT ON (name) name, celsius, mode {latest}"},
        "all": {**HOT, "query": f"SELECT DISTINCT ON (name) * {latest}"},
        "influxql": {**INFLUXQL, "influxql": INFLUXQL["influxql"].replace(" FROM", ", mode FROM")},
    }
    for name, rule in rules.items():
        add_rule(server, name, {**rule, "text": "{mode}"})
    add_rule(server, "chosen", {**rules["last"], "by": ["name", "mode"], "text": "{mode}"})
    wait_for(server, lambda it: len(firing(it)) == len(rules) + 1)
    server.write(['oven,name=a celsius=320,mode="drain"'])
    overview = wait_for(server, lambda it: [alert["text"] for alert in it["alerts"]] == ["drain"] * (len(rules) + 1))
    assert [(it["rule"], it["state"]) for it in overview["history"] if it["state"] != "firing"] == [("chosen", "withdrawn")]


async def test_an_alert_that_ends_without_a_healthy_value_is_withdrawn(_page, folder):
    server = Server(folder)
    server.write(["oven,name=a celsius=320,scale=1", "oven,name=b celsius=20,scale=1"])
    top = {**HOT, "query": HOT["query"] + " ORDER BY celsius DESC LIMIT 1"}
    null = {**HOT, "query": HOT["query"].replace("last(celsius)", "last(celsius) / nullif(last(scale), 0)")}
    for name, rule in {"edited": HOT, "top": top, "null": null}.items():
        add_rule(server, name, rule)
    wait_for(server, lambda it: len(firing(it)) == 3)
    add_rule(server, "edited", {**HOT, "query": HOT["query"].replace("GROUP", "AND name = 'A' GROUP")})

    def are_ended(overview):
        server.write(["oven,name=a celsius=320,scale=0", "oven,name=b celsius=330,scale=1"])
        return all(machine != "a" for _, _, machine in firing(overview))

    ends = [(it["rule"], it["state"]) for it in wait_for(server, are_ended)["history"] if it["state"] != "firing"]
    assert sorted(ends) == [("edited", "withdrawn"), ("null", "withdrawn"), ("top", "withdrawn")]


async def test_a_receiver_hears_that_an_alert_no_longer_goes_to_it(_page, folder):
    hook = Webhook()
    server = serve(folder, {"webhook": {"url": hook.url, "match": {"name": "a"}}})
    server.write(["oven,name=a celsius=320", "oven,name=b celsius=320"])
    add_rule(server, "hot", HOT)
    assert hook.take()["commonLabels"]["name"] == "a"
    wait_for(server, lambda it: firing(it) and not it["receivers"][0]["waiting"])
    assert "for b, and no receiver's `match` covers it" in server.request("health")
    server.stop()
    serve(folder, {"webhook": {"url": hook.url, "match": {"name": "b"}}})
    [ended], [begun] = hook.take()["alerts"], hook.take()["alerts"]
    assert (ended["labels"]["name"], "withdrawn" in ended["annotations"], begun["labels"]["name"], begun["status"]) == ("a", True, "b", "firing")


async def test_receivers_get_their_alerts_and_reminders_until_the_oven_has_cooled(_page, folder):
    pager, office = Inbox(), Inbox()
    emails = [mail_to(pager.port, match={"severity": ["page", "fire"]}), mail_to(office.port, match={"alertname": "warm"})]
    server = serve(folder, {"email": emails, "zone": "Asia/Tokyo"})
    server.write(["oven,name=a celsius=320"])
    add_rule(server, "hot", {**HOT, "resolve_when": "celsius < 250", "remind_every": "1s", "labels": {"severity": "page"}})
    assert re.search(r"Since [\d: -]+ JST", pager.expect("[Firing] hot: a"))
    server.write(["oven,name=a celsius=280"])
    while "celsius = 280" not in pager.expect("[Still firing] hot: a"):
        pass

    add_rule(server, "warm", {**HOT, "when": "celsius > 100"})
    office.expect("[Firing] warm: a")
    server.write(["oven,name=a celsius=240"])
    while (subject := pager.take()["Subject"]) != "[Resolved] hot: a":
        assert subject == "[Still firing] hot: a"
    assert office.mails.empty()


async def test_a_webhook_of_the_company_gets_all_that_it_has_refused(_page, folder):
    hook = Webhook(certificate(folder, "company"))
    hook.status = 404
    os.environ["SSL_CERT_FILE"] = str(folder / "company.pem")
    server = serve(folder, {"webhook": hook.url})
    del os.environ["SSL_CERT_FILE"]
    server.write(["oven,name=a celsius=320"])
    add_rule(server, "hot", HOT)
    health = wait_for(server, lambda it: "HTTP 404" in it["message"], "health")
    assert "secret-path" not in json.dumps(health)
    server.write(["oven,name=a celsius=20"])
    wait_for(server, lambda it: it["receivers"][0]["waiting"] == 2)
    hook.status = 200
    assert [hook.take()["status"] for _ in range(2)] == ["firing", "resolved"]
    wait_for(server, lambda it: it["status"] == "pass", "health")


class TokenHandler(http.server.BaseHTTPRequestHandler):
    """The token endpoint of RFC 6749, section 4.4. Its first token has been revoked."""

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        assert form == {"grant_type": "client_credentials", "client_id": "plant", "client_secret": "s&s=1", "scope": "mail/.default"}
        self.server.issued += 1
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps({"access_token": f"token{self.server.issued}", "token_type": "Bearer", "expires_in": 3599}).encode())


class OAuthInbox(Inbox):
    async def auth_XOAUTH2(self, server, _arguments):
        if await server.challenge_auth("") == b"user=tidewire@example.com\x01auth=Bearer token2\x01\x01":
            return AuthResult(success=True)
        await server.challenge_auth(base64.b64encode(b'{"status":"401"}'), encode_to_b64=False)
        return AuthResult(success=False, handled=False)


async def test_mail_signs_in_with_oauth(_page, folder):
    issuer = http.server.ThreadingHTTPServer(("127.0.0.1", 0), TokenHandler)
    issuer.issued = 0
    threading.Thread(target=issuer.serve_forever, daemon=True).start()
    inbox = OAuthInbox(auth_required=True, auth_require_tls=False)
    oauth = {"token_url": f"http://127.0.0.1:{issuer.server_port}/token", "client_id": "plant", "client_secret": "s&s=1", "scope": "mail/.default"}
    server = serve(folder, {"email": mail_to(inbox.port, oauth=oauth)})
    for _ in range(2):
        server.request("api/v1/alerts/test", method="POST")
        inbox.expect("[Firing] Test")
    assert issuer.issued == 2


run(globals())
