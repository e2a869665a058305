"""Receivers of alerts on loopback: the SMTP server aiosmtpd, and an HTTP server for webhooks."""

import email
import email.policy
import http.server
import json
import queue
import ssl
import subprocess
import threading

from aiosmtpd.controller import Controller
from support import TIMEOUT_SECONDS, Server, free_port


class Inbox:
    """It refuses mail for nobody@example.com. The options are those of aiosmtpd."""

    def __init__(self, port=None, **options):
        self.mails = queue.Queue()
        self.port = port or free_port()
        Controller(self, hostname="127.0.0.1", port=self.port, server_hostname="mail", ready_timeout=TIMEOUT_SECONDS, **options).start()

    async def handle_RCPT(self, _server, _session, envelope, address, _options):
        if address == "nobody@example.com":
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server, _session, envelope):
        self.mails.put(email.message_from_bytes(envelope.content, policy=email.policy.strict))
        return "250 OK"

    def take(self):
        return self.mails.get(timeout=TIMEOUT_SECONDS)

    def expect(self, subject):
        """Returns the text of the next mail, which must have this subject."""
        mail = self.take()
        assert mail["Subject"] == subject, mail
        return mail.get_content()


def mail_to(port, **settings):
    return {"to": "ops@example.com", "from": "Tidewire <tidewire@example.com>", "smtp": f"smtp://127.0.0.1:{port}", **settings}


def certificate(folder, name):
    key, cert = folder / f"{name}.key", folder / f"{name}.pem"
    command = "openssl req -x509 -newkey ed25519 -nodes -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    subprocess.run([*command.split(), "-subj", f"/CN={name}", "-keyout", key, "-out", cert], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    return context


class Webhook(http.server.ThreadingHTTPServer):
    """It accepts requests while its `status` is 200."""

    def __init__(self, tls=None):
        super().__init__(("127.0.0.1", 0), WebhookHandler)
        self.bodies = queue.Queue()
        self.status = 200
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}/secret-path"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def take(self):
        return self.bodies.get(timeout=TIMEOUT_SECONDS)


class WebhookHandler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        assert self.headers["Content-Type"].startswith("application/json")
        body, status = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), self.server.status
        if status == 200:
            self.server.bodies.put(body)
        reply = b"" if status == 200 else f"Cannot POST {self.path}".encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)


def serve(folder, send, *options):
    """Starts a server with these receivers."""
    folder.mkdir(exist_ok=True)
    (folder / "alerts.yaml").write_text(json.dumps({"send": send}))
    return Server(folder / "run", "--alerts", folder / "alerts.yaml", *options)
