"""Each kind of trouble shows on the Overview, in `/health` and in the metrics."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
import urllib.error

import paho.mqtt.publish
from receivers import Webhook, serve
from rules import HOT, add_rule, wait_for
from support import DOMAINS, Server, css, free_port, run, spawn, start, tidewire

# While the file $SLOW_DISK exists, no sync returns.
SLOW_DISK = """
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int file) {
    while (access(getenv("SLOW_DISK"), F_OK) == 0) usleep(10000);
    return syscall(SYS_fdatasync, file);
}
"""


async def expect(page, server, kind, pattern, status="warn"):
    await page.until(f"!!{css(f'.health [data-kind={kind}]')}")
    await page.shows(pattern, ".health")
    health = json.loads(server.request("health"))
    assert kind in [it["kind"] for it in health["problems"]] and health["status"] == status, health
    assert f'tidewire_problems{{kind="{kind}",severity="{"notice" if status == "pass" else status}"}} 1' in server.request("metrics")


async def test_alerts_their_rules_and_their_receivers(page, folder):
    hook = Webhook()
    server = serve(folder, {"webhook": hook.url})
    await page.open(server)
    await page.shows("Server healthy", ".health")
    server.write(["oven,name=<b>north celsius=320"])
    add_rule(server, "hot", HOT)
    await expect(page, server, "firing_alert", "The alert hot is firing for <b>north", "pass")
    with contextlib.suppress(urllib.error.HTTPError):
        server.write(["oven celsius="])
    await expect(page, server, "refused_points", "Points refused", "pass")

    hook.status = 404
    server.request("api/v1/alerts/test", method="POST")
    await expect(page, server, "undeliverable", "Cannot deliver alerts to http://127.0.0.1:[0-9]+: HTTP 404")
    add_rule(server, "broken", {"query": "SELECT * FROM nothing"})
    await expect(page, server, "failing_rule", "The alert rule broken fails")
    await page.check_accessibility()

    token = json.loads(tidewire("token", "add", "narrow", "-d", folder / "run", "--read", "pump", "--json"))["token"]
    await page.call("Network.enable")
    await page.call("Network.setExtraHTTPHeaders", headers={"X-Forwarded-For": "192.0.2.1"})
    await page.open(server)
    await page.fill("Token", token)
    await page.enter()
    await page.shows("^An alert rule does not work Alerts cannot be delivered An alert is firing Points are refused$", ".health")
    page.allow_errors("401")


def wait_until_listening(process, port):
    while process.poll() is None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return
        time.sleep(0.05)
    raise RuntimeError(f"{process.args} has ended")


def start_broker(folder, port):
    unpacked = pathlib.Path(sys.prefix) / "programs/sbin/mosquitto"
    (folder / "broker.conf").write_text(f"listener {port} 127.0.0.1\nallow_anonymous true\nuser root\nlog_dest none\n")
    wait_until_listening(start([unpacked if unpacked.exists() else "/usr/sbin/mosquitto", "-c", folder / "broker.conf"]), port)


async def test_a_lost_broker_and_its_refused_messages(page, folder):
    port = free_port()
    server = Server(folder / "run", "--mqtt", f"mqtt://127.0.0.1:{port}/#")
    await page.open(server)
    await expect(page, server, "broker", f"MQTT broker mqtt://127.0.0.1:{port}: not connected")
    start_broker(folder, port)
    await page.shows("Server healthy", ".health")
    messages = [("pump/a", '{"flow": 1.5}', 1, True), ("pump/b", '{"flow": ', 1, True)]
    paho.mqtt.publish.multiple(messages, hostname="127.0.0.1", port=port)
    await expect(page, server, "refused_messages", "1 of 2 messages from mqtt://.* were refused")


class LaunchedServer(Server):
    def __init__(self, port):
        self.url = f"http://127.0.0.1:{port}/"


async def test_the_other_nodes_of_a_launch_file(page, folder):
    hook = Webhook()
    hook.status = 500
    (folder / "rules.yaml").write_text(json.dumps({"alerts": {"always": {"query": "SELECT 1"}, "broken": {"query": "SELECT * FROM nothing"}}, "send": {"webhook": hook.url}}))
    port, broker_port = free_port(), free_port()
    nodes = {
        "recorder": {"kind": "record", "params": {"http": f"127.0.0.1:{port}"}},
        "gate": {"kind": "ingress", "params": {"listen": [f"mqtt://127.0.0.1:{broker_port}/#"]}},
        "bell": {"kind": "alert", "needs": "recorder", "params": {"rules": "rules.yaml"}},
    }
    site = {"domain": int(DOMAINS[0]), "interfaces": "lo"}
    (folder / "plant.yaml").write_text(json.dumps({"sites": {"plant": site}, "nodes": {name: {"site": "plant", **node} for name, node in nodes.items()}}))
    launcher = spawn("up", folder / "plant.yaml", "-o", folder / "out", "--for", "0")
    server = LaunchedServer(port)
    wait_until_listening(launcher, port)
    await page.open(server)
    await expect(page, server, "broker", "Node plant/gate: MQTT broker .* not connected")
    await expect(page, server, "undeliverable", "Node plant/bell: cannot deliver alerts")
    await page.shows("the alert rule broken does not work: .* Node plant/bell: 1 alert firing", ".health")
    start_broker(folder, broker_port)
    await page.until(f"!{css('.health [data-kind=broker]')}")
    paho.mqtt.publish.single("pump/b", '{"flow": ', 1, True, hostname="127.0.0.1", port=broker_port)
    await expect(page, server, "refused_messages", "Node plant/gate has refused 1 message")
    await page.call("Page.navigate", url="about:blank")
    launcher.terminate()
    launcher.wait()


def serve_on_slow_disk(folder):
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", folder / "slow.so", "-"], input=SLOW_DISK.encode(), check=True)
    os.environ.update(LD_PRELOAD=str(folder / "slow.so"), SLOW_DISK=str(folder / "slow"))
    server = Server(folder / "run")
    del os.environ["LD_PRELOAD"]
    return server


async def test_a_disk_that_lags(page, folder):
    server = serve_on_slow_disk(folder)
    server.write(["pump flow=1"])
    await page.open(server)
    await page.shows("Server healthy", ".health")
    (folder / "slow").touch()
    writer = start(["curl", "-sf", f"{server.url}write", "--data-binary", "pump flow=2"])
    await expect(page, server, "disk_lag", "The disk lags: a write has waited for [0-9]+ s")
    (folder / "slow").unlink()
    assert writer.wait() == 0


async def test_a_server_that_hangs(page, folder):
    server = Server(folder)
    await page.open(server)
    await page.shows("Server healthy", ".health")
    server.process.send_signal(signal.SIGSTOP)
    await page.shows("the server has not answered", ".health")
    server.process.send_signal(signal.SIGCONT)
    await page.shows("Server healthy", ".health")


async def test_the_age_of_the_last_backup(page, folder):
    server = Server(folder / "run")
    server.write(["pump flow=1"])
    assert json.loads(server.request("health"))["backup_age_seconds"] is None
    tidewire("backup", "-d", folder / "run", "--repository", folder / "backups")
    await page.open(server)
    await page.shows("Server healthy .* last backup [0-9.]+ (s|min) ago", ".health")
    nightly = [int(time.time()) - days * 86_400 for days in (5, 4, 3)]
    (folder / "run/backups.json").write_text(json.dumps({"times": nightly}))
    await expect(page, server, "backup", "The last backup is 3 days old")
    tidewire("backup", "-d", folder / "run", "--repository", folder / "backups")
    wait_for(server, lambda it: it["status"] == "pass", "health")


run(globals())
