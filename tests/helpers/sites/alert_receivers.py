"""A webhook and a mail server that record the alerts that they get."""

from __future__ import annotations

import base64
import email
import email.policy
import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import takewhile
from pathlib import Path
from socketserver import BaseServer, StreamRequestHandler, ThreadingTCPServer
from typing import Any, TypeVar

from mesosctl.security import certificates

TOKEN = "t0ken-of-the-webhook"
MAIL_USER, MAIL_PASSWORD = "alerts", "p@ss: {{ '\" ü🔑"

Server = TypeVar("Server", bound=BaseServer)


class Webhook(ThreadingHTTPServer):
    def __init__(self, address: str) -> None:
        super().__init__((address, 0), _WebhookHandler)
        self.url = f"http://{address}:{self.server_port}/hooks/{TOKEN}"
        self.status = 200
        self.notifications: list[dict[str, Any]] = []

    def alerts(self, name: str, status: str = "firing") -> list[dict[str, Any]]:
        """The alerts of that name in all accepted notifications."""
        every = [alert for notification in self.notifications[:] for alert in notification["alerts"]]
        return [alert for alert in every if (alert["labels"]["alertname"], alert["status"]) == (name, status)]


class _WebhookHandler(BaseHTTPRequestHandler):
    server: Webhook

    def do_POST(self) -> None:
        notification = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = self.server.status if self.path.endswith(TOKEN) else 404
        if status == 200:
            self.server.notifications.append(notification)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(f"POST {self.path}".encode())  # as the error pages of web frameworks do

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class MailServer(ThreadingTCPServer):
    """Accepts mail only after STARTTLS and a login. `settings` is its section of an inventory."""

    daemon_threads = True

    def __init__(self, address: str, folder: Path) -> None:
        super().__init__((address, 0), _MailHandler)
        authority = certificates.create_ca("mail", datetime.now(UTC))
        identity = certificates.issue_certificate(authority, (address,), datetime.now(UTC)).identity
        for name, content in (("ca.pem", authority.certificate), ("key.pem", "".join(identity)), ("pw", MAIL_PASSWORD)):
            (folder / f"mail-{name}").touch(0o600)
            (folder / f"mail-{name}").write_text(content)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(folder / "mail-key.pem")
        self.messages: list[Message] = []
        self.settings = {
            "to": ["ops@example.com", "dev@example.com"],
            "from": "alerts@example.com",
            "server": f"{address}:{self.server_address[1]}",
            "username": MAIL_USER,
            "password": f"file:{folder}/mail-pw",
            "ca": f"{folder}/mail-ca.pem",
        }

    def subjects(self) -> list[str]:
        return [str(message["Subject"]) for message in self.messages[:]]


class _MailHandler(StreamRequestHandler):
    server: MailServer

    def handle(self) -> None:
        self._reply("220 ready")
        is_encrypted = is_logged_in = False
        while words := self.rfile.readline().decode().split():
            if words[0] == "EHLO":
                self._reply(f"250-mail\r\n250 {'AUTH PLAIN' if is_encrypted else 'STARTTLS'}")
            elif words[0] == "STARTTLS":
                self._reply("220 go ahead")
                self.request, is_encrypted = self.server.tls.wrap_socket(self.request, server_side=True), True
                self.setup()
            elif words[0] == "AUTH":
                is_logged_in = base64.b64decode(words[2]).decode() == f"\0{MAIL_USER}\0{MAIL_PASSWORD}"
                self._reply("235 welcome" if is_logged_in else "535 wrong password")
            elif words[0] == "QUIT":
                self._reply("221 bye")
                break
            elif words[0] == "DATA" and is_logged_in:
                self._reply("354 go ahead")
                text = b"".join(takewhile(b".\r\n".__ne__, self.rfile))
                self.server.messages.append(email.message_from_bytes(text, policy=email.policy.default))
                self._reply("250 queued")
            else:
                self._reply("250 ok" if is_logged_in else "530 log in first")
        self.request.close()

    def _reply(self, text: str) -> None:
        self.wfile.write(f"{text}\r\n".encode())


@contextmanager
def serving(server: Server) -> Iterator[Server]:
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()
