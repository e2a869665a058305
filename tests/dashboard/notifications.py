"""What receivers get from a server's alert rules. Slack's and Microsoft's own libraries check the messages for them."""

import hashlib
import json
import os
import re
import time
import urllib.error
import urllib.request

from aiosmtpd.smtp import AuthResult
from microsoft_teams import cards
from receivers import Inbox, Webhook, certificate, mail_to, serve
from rules import HOT, RECENT, add_rule, firing, wait_for
from slack_sdk.models.blocks import Block
from support import SECOND, Server, free_port, run, tidewire


async def test_slack_and_teams_get_every_machine_within_their_limits(_page, folder):
    slack, teams = Webhook(), Webhook()
    server = serve(folder, {"slack": slack.url, "teams": teams.url, "dashboard": "https://plant.example.com/db"})
    names = [f"<!channel>*{number:02}*" for number in range(45)]
    server.write(f"oven,name={name} celsius=320" for name in names)
    add_rule(server, "hot", {**HOT, "text": "hot " * 2000})
    chart = "https://plant.example.com/db/#/look?table=oven"

    named = []
    while len(named) < len(names):
        message = slack.take()
        assert len(message["blocks"]) <= 50 and "<!channel>" not in message["text"]
        for block in message["blocks"]:
            assert Block.parse(block).to_dict() == block
        texts = [block["text"] for block in message["blocks"] if block["type"] == "section"]
        assert json.dumps(message).count(chart) == len(texts)
        named += [it["text"].split(":")[0] for it in texts if it["type"] == "plain_text"]
    assert named == names

    named = []
    while len(named) < len(names):
        message = teams.take()
        assert message["type"] == "message" and len(json.dumps(message).encode("utf-16")) < 28_000
        [attachment] = message["attachments"]
        assert attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
        cards.AdaptiveCard.model_validate(attachment["content"])
        for element in attachment["content"]["body"]:
            getattr(cards, element["type"]).model_validate(element)
            assert all(cards.OpenUrlAction.model_validate(it).url.startswith(chart) for it in element.get("actions", []))
            texts = [cards.TextRun.model_validate(it).text for it in element.get("inlines", [])]
            named += [text.split(":")[0] for text in texts if ": hot hot" in text]
    assert named == names
    assert "secret-path" not in server.request("api/v1/alerts")


def authenticate(_server, _session, _envelope, _mechanism, login):
    return AuthResult(success=login == (b"tidewire", "sésame".encode()), handled=False)


async def test_mail_is_encrypted_and_each_failure_is_reported(_page, folder):
    trusted = certificate(folder, "trusted")
    os.environ["SSL_CERT_FILE"] = str(folder / "trusted.pem")
    strict = {"tls_context": trusted, "require_starttls": True, "auth_required": True, "authenticator": authenticate}
    starttls = Inbox(**strict)
    exchange = Inbox(**strict, auth_exclude_mechanism=["PLAIN"])
    smtps = Inbox(ssl_context=trusted)
    relay = Inbox()
    stranger = Inbox(tls_context=certificate(folder, "stranger"))
    login = {"user": "tidewire", "password": "sésame"}
    working = [mail_to(starttls.port, **login), mail_to(exchange.port, **login), mail_to(0, smtp=f"smtps://127.0.0.1:{smtps.port}")]
    failing = {
        "check `user` and `password`": mail_to(starttls.port, to="a@example.com", user="tidewire", password="wrong"),
        "offers no STARTTLS": mail_to(relay.port, to="b@example.com", tls=True),
        "certificate": mail_to(stranger.port),
        "550: no such user": mail_to(relay.port, to=["nobody@example.com", "ops@example.com"]),
    }
    server = serve(folder, {"email": [*working, *failing.values()]})
    del os.environ["SSL_CERT_FILE"]
    server.write(["oven,name=süd celsius=320"])
    add_rule(server, "hot", {**HOT, "text": "{name}\n.\n..at {celsius:.0} °C"})
    for inbox in (starttls, exchange, smtps, relay):
        assert inbox.expect("[Firing] hot: süd").splitlines()[:3] == ["süd", ".", "..at 320 °C"]
    health = wait_for(server, lambda it: all(problem in it["message"] for problem in failing), "health")
    assert health["status"] == "warn" and stranger.mails.empty()


async def test_a_hot_sensor_that_dies_is_not_resolved(_page, folder):
    server = Server(folder)
    rules = {
        "when": HOT,
        "where": {"query": f"SELECT * FROM oven WHERE {RECENT} AND celsius > 300"},
        "having": {"query": f"SELECT o.name AS oven FROM oven o WHERE {RECENT} GROUP BY 1 HAVING max(celsius) > 300"},
        "nested": {"query": f"WITH recent AS ({HOT['query']}) SELECT name FROM recent WHERE celsius > 300"},
        "computed": {**HOT, "query": HOT["query"].replace("SELECT name", "SELECT lower(name) AS oven")},
        "lookup": {**HOT, "query": f"SELECT title, max(celsius) AS celsius FROM titles t JOIN oven o USING (name) WHERE o.{RECENT} GROUP BY 1"},
        "union": {**HOT, "query": f"SELECT id, celsius FROM kiln WHERE {RECENT} UNION ALL {HOT['query']}"},
        "null": {**HOT, "query": f"SELECT DISTINCT ON (name) name, celsius FROM oven WHERE {RECENT} ORDER BY name, time DESC"},
        "empty": {"influxql": "SELECT max(celsius) FROM oven WHERE time > now() - 1h AND celsius > 300 GROUP BY *", "when": "max > 300"},
        "pattern": {"influxql": "SELECT max(celsius) FROM /^ov/ WHERE time > now() - 1h GROUP BY *", "when": "max > 300"},
        "outer": {
            **HOT,
            "query": f"SELECT t.name, coalesce(max(celsius), 0) AS celsius FROM titles t LEFT JOIN oven o ON o.name = t.name AND o.{RECENT} GROUP BY 1",
        },
        "influxql": {"influxql": 'SELECT max(celsius) FROM oven WHERE time > now() - 1h GROUP BY "name"', "when": "max > 300"},
    }
    earlier = time.time_ns() - 600 * SECOND
    server.write([f"oven,name=dies celsius=320 {earlier}", f"oven,name=cools celsius=320 {earlier}"])
    server.write(['titles,name=dies title="dies"', 'titles,name=cools title="cools"', "kiln,id=1 celsius=20"])
    for name, rule in {**rules, "ignored": {**HOT, "missing": "ignore"}}.items():
        add_rule(server, name, rule)
    wait_for(server, lambda it: len(firing(it)) == 2 * (len(rules) + 1))

    # To a rule, rows that are deleted are like rows that have left its window, and this needs no timing.
    server.write(["oven,name=cools celsius=20", "oven,name=dies battery=3.1"])
    wait_for(server, lambda it: ("null", None, "cools") not in firing(it))
    server.request(f"query?db=tidewire&q=DELETE+FROM+oven+WHERE+time+%3C%3D+{earlier}", method="POST")
    expected = {alert for name in rules for alert in ((name, None, "dies"), ("NoData", name, "dies"))}
    history = wait_for(server, lambda it: firing(it) == expected)["history"]
    assert [it["rule"] for it in history if (it["machine"], it["state"]) == ("dies", "resolved")] == ["ignored"]

    server.stop()
    server.start()
    assert wait_for(server, lambda it: firing(it) == expected)["history"] == history
    server.write(["oven,name=dies celsius=20"])
    wait_for(server, lambda it: not it["alerts"])


async def test_a_count_that_falls_for_want_of_rows_is_no_recovery(_page, folder):
    server = Server(folder)
    earlier = time.time_ns() - 600 * SECOND
    server.write([f"oven,name=a celsius=320 {earlier}", "oven,name=a celsius=320"])
    often = {"query": f"SELECT name, count(*) FILTER (WHERE celsius > 300) AS n FROM oven WHERE {RECENT} GROUP BY 1", "when": "n > 1"}
    add_rule(server, "held", often)
    wait_for(server, firing)
    server.request(f"query?db=tidewire&q=DELETE+FROM+oven+WHERE+time+%3C%3D+{earlier}", method="POST")
    # By the time this rule fires, the other one has been evaluated again.
    add_rule(server, "later", {**HOT, "for": "2s"})
    assert ("held", None, "a") in firing(wait_for(server, lambda it: ("later", None, "a") in firing(it)))
    server.write(["oven,name=a celsius=20"])
    wait_for(server, lambda it: not it["alerts"])


async def test_mail_waits_for_its_server_through_a_crash(_page, folder):
    port = free_port()
    server = serve(folder, {"email": mail_to(port)})
    server.write(["oven,name=a celsius=320"])
    add_rule(server, "hot", HOT)
    wait_for(server, lambda it: firing(it) and it["receivers"][0]["error"])
    server.process.kill()
    server.process.wait()
    inbox = Inbox(port)
    server.start()
    inbox.expect("[Firing] hot: a")
    server.request("api/v1/alerts/test", method="POST")
    inbox.expect("[Firing] Test")


async def test_a_new_receiver_learns_what_is_firing(_page, folder):
    server = Server(folder / "run")
    server.write(["oven,name=a celsius=320"])
    add_rule(server, "hot", HOT)
    wait_for(server, firing)
    server.stop()
    inbox = Inbox()
    serve(folder, {"email": mail_to(inbox.port)})
    inbox.expect("[Firing] hot: a")


def count_elections(servers):
    counts = re.findall(r'work_seconds_count{work="election"} (\d+)', "".join(it.request("metrics") for it in servers))
    assert counts
    return sum(map(int, counts))


async def test_a_cluster_notifies_once_and_survives_its_leader(_page, folder):
    inbox = Inbox()
    send = {"email": mail_to(inbox.port)}
    address = f"127.0.0.1:{free_port()}"
    servers = [serve(folder / "a", send, "--cluster", address)]
    servers += [serve(folder / name, send, "--cluster", f"127.0.0.1:{free_port()}", "--join", address) for name in "bc"]
    wait_for(servers[0], lambda it: [node["votes"] for node in it["recorders"]] == [True] * 3, "api/v1/cluster")
    servers[0].write(["oven,name=a celsius=320"])
    elections = count_elections(servers)
    add_rule(servers[2], "hot", HOT)
    for server in servers:
        wait_for(server, firing)
    # Each server sends its test after whatever else it has to send.
    subjects = []
    for server in servers:
        server.request("api/v1/alerts/test", method="POST")
        subjects += iter(lambda: inbox.take()["Subject"], "[Firing] Test")
    assert set(subjects) == {"[Firing] hot: a"}
    # An overloaded machine may cause an election, during which a notification may be repeated.
    assert len(subjects) == 1 or count_elections(servers) > elections

    servers[0].process.kill()
    add_rule(servers[1], "later", HOT)
    while (subject := inbox.take()["Subject"]) != "[Firing] later: a":
        assert subject == "[Firing] hot: a"


def status_of_delete(url, token):
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"}, method="DELETE")
    try:
        return urllib.request.urlopen(request).status
    except urllib.error.HTTPError as refusal:
        return refusal.code


async def test_only_a_token_for_silences_ends_one(_page, folder):
    tidewire("serve", "-d", folder, "--http", "127.0.0.1:0", "--for", "100ms")
    tokens = [json.loads(tidewire("token", "add", right, "-d", folder, f"--{right}", "--json"))["token"] for right in ("write", "silence")]
    server = Server(folder)
    silence = json.loads(server.request("api/v1/alerts/silences", '{"labels": {}, "for": "1h"}'))
    url = f"{server.url}api/v1/alerts/silences?id={silence['id']}"
    assert [status_of_delete(url, token) for token in tokens] == [403, 204]


async def test_a_token_from_before_that_right_still_silences(_page, folder):
    server = Server(folder)
    server.stop()
    token = {"name": "old", "created": 1, "write": ["alert"], "hash": hashlib.sha256(b"tw_old").hexdigest()}
    (folder / "tokens.json").write_text(json.dumps({"tokens": [token]}))
    server.start()
    silence = json.loads(server.request("api/v1/alerts/silences", '{"labels": {}, "for": "1h"}'))
    assert status_of_delete(f"{server.url}api/v1/alerts/silences?id={silence['id']}", "tw_old") == 204


run(globals())
