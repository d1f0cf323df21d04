"""A web app, and clients that never retry. Tasks run this file, so it needs only the standard library.

`traffic_programs.py PORT` serves the app. `/clients/start` makes the task use names and VIPs until `/clients/stop`.
"""

from __future__ import annotations

import json
import signal
import socket
import socketserver
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from typing import NamedTuple

SITES = ("command.example.test", "container.example.test")
DATABASE_VIP = ("db.marathon.l4lb.thisdcos.directory", 5432)
TIMEOUT_SECONDS = 30
MAX_SECONDS = 900
"""Clients that nobody stops give up after this time."""


class Attempt(NamedTuple):
    path: str
    began: float
    seconds: float
    error: str


class Client(NamedTuple):
    path: str
    pause: float
    send: Callable[[], object]


class Traffic:
    """Runs each client in a thread, and records every attempt."""

    def __init__(self, clients: Sequence[Client]) -> None:
        self._attempts: list[Attempt] = []
        self._stopped = threading.Event()
        self._threads = [threading.Thread(target=self._repeat, args=(client,), daemon=True) for client in clients]
        for thread in self._threads:
            thread.start()

    def stop(self) -> list[Attempt]:
        """Wait for the open requests, and return all attempts."""
        self._stopped.set()
        for thread in self._threads:
            thread.join()
        return self._attempts

    def _repeat(self, client: Client) -> None:
        deadline = time.monotonic() + MAX_SECONDS
        while time.monotonic() < deadline:
            self._attempt(client)
            if self._stopped.wait(client.pause):
                break
        if isinstance(client.send, KeptConnection):
            self._attempt(client)  # shows whether the connection has lasted to the end
            client.send.close()

    def _attempt(self, client: Client) -> None:
        began, error = time.time(), ""
        try:
            client.send()
        except (OSError, HTTPException) as failure:
            error = repr(failure)
        self._attempts.append(Attempt(client.path, began, time.time() - began, error))


class KeptConnection:
    """Uses one connection for every call. Only a call that has failed is followed by a new connection."""

    def __init__(self, connect: Callable[[], socket.socket], use: Callable[[socket.socket], None]) -> None:
        self._connect, self._use = connect, use
        self._channel: socket.socket | None = None

    def __call__(self) -> None:
        self._channel = self._channel or self._connect()
        try:
            self._use(self._channel)
        except (OSError, HTTPException):
            self.close()
            raise

    def close(self) -> None:
        if self._channel:
            self._channel.close()
        self._channel = None


def send_request(address: tuple[str, int], method: str, path: str, site: str = "app") -> None:
    with closing(HTTPConnection(*address, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request(method, path, b"item" if method == "POST" else None, {"Host": site})
        response = connection.getresponse()
        body = response.read()
    if response.status != 200:
        raise HTTPException(response.status, body[:80])


def open_echo(address: tuple[str, int], site: str = "app") -> socket.socket:
    """Open a connection that the app switches to another protocol, as for a WebSocket."""
    channel = socket.create_connection(address, TIMEOUT_SECONDS)
    try:
        channel.sendall(f"GET /echo HTTP/1.1\r\nHost: {site}\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n".encode())
        if b" 101 " not in (answer := channel.recv(4096)):
            raise ConnectionError(answer[:40])
    except OSError:
        channel.close()
        raise
    return channel


def send_ping(channel: socket.socket) -> None:
    channel.sendall(b"\n")
    if channel.recv(1) != b"\n":
        raise ConnectionError("the connection was closed")


def list_visitors(ingress_addresses: Sequence[str]) -> list[Client]:
    """Return the clients of the ingress. Each stays with one ingress host, even if it cannot connect."""
    clients = []
    for host, site in zip(ingress_addresses, SITES, strict=True):
        address = (host, 80)
        clients += [
            Client("GET", 0.2, partial(send_request, address, "GET", "/", site)),
            Client("POST", 0.2, partial(send_request, address, "POST", "/", site)),
            Client("5 s request", 0.1, partial(send_request, address, "POST", "/slow", site)),
            Client("WebSocket", 0.5, KeptConnection(partial(open_echo, address, site), send_ping)),
            Client("order", 0.2, partial(send_request, address, "POST", "/order", site)),
        ]
    return clients


def list_task_clients() -> list[Client]:
    return [
        Client("new VIP connection", 0.2, partial(send_request, DATABASE_VIP, "GET", "/")),
        Client("pooled", 0.5, KeptConnection(partial(open_echo, DATABASE_VIP), send_ping)),
        Client("DNS", 0.2, partial(socket.getaddrinfo, "db.marathon.mesos", 80, socket.AF_INET)),
        Client("outside DNS", 0.5, partial(socket.getaddrinfo, "intranet.site.test", 80, socket.AF_INET)),
    ]


class App(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True
    traffic: Traffic

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        if self.path != "/echo":
            self._answer(200)
            return
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
        with suppress(OSError):
            for line in self.rfile:
                self.wfile.write(line)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, body = 200, ""
        match self.path:
            case "/slow":
                time.sleep(5)
            case "/order":
                try:
                    send_request(DATABASE_VIP, "POST", "/")
                except (OSError, HTTPException) as error:
                    status, body = 500, repr(error)
            case "/clients/start":
                App.traffic = Traffic(list_task_clients())
            case "/clients/stop":
                body = json.dumps(App.traffic.stop())
        self._answer(status, body.encode())

    def _answer(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


if __name__ == "__main__":
    # The app does not finish its requests, so the cluster must not stop it while it has any.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    Server(("", int(sys.argv[1])), App).serve_forever()
