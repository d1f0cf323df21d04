"""HTTP requests from hosts of the cluster to its programs."""

from __future__ import annotations

import http.client
import io
import re
import shlex
import socket
from collections.abc import Callable, Iterator, Sequence
from typing import cast
from urllib.parse import SplitResult, urlsplit

from testinfra.host import Host

from mesosctl.clients import endpoints
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.model.vault import METRICS
from mesosctl.tasks.common.local_http import TLS_CLIENT
from mesosctl.transport import TransportError
from mesosctl.transport.http import HttpAnswer, Login

Ask = Callable[[Node, Role, str], HttpAnswer]
"""Requests a path of a role's service on a host. Raises AssertionError if it does not respond."""

SECONDS = 20
MARK = "END-OF-SCRIPT"


def get(
    host: Host, cluster: Cluster, node: Node, role: Role, path: str, *, anonymous: bool = False, sender: str = ""
) -> HttpAnswer:
    """The implementation of `Ask`; `host` is testinfra's for the one that asks, and `sender` its name.

    `anonymous`: without a password.
    """
    login = None if anonymous else _login(cluster, node, role, sender)
    return fetch(host, endpoints.url(cluster, node, role), path, login)


def fetch(host: Host, url: str, path: str, login: Login | None, *, name: str = "") -> HttpAnswer:
    """Request a path of the server at `url`, or of its virtual host `name`. Raises AssertionError if it is silent."""
    server = urlsplit(url)
    lines = [f"GET {path} HTTP/1.0", f"Host: {name or server.netloc}"]
    lines += [f"Authorization: {login.header}"] if login else []
    answer = http.client.HTTPResponse(cast("socket.socket", _Said(_exchange(host, server, [*lines, ""]).encode())))
    answer.begin()
    return HttpAnswer(answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read())


def _login(cluster: Cluster, node: Node, role: Role, sender: str) -> Login | None:
    """A host that has never had the secrets of servers does not get them now: it asks those with Prometheus' login."""
    if role is Role.AGENT:
        return endpoints.agent_login(cluster, endpoints.url(cluster, node, role))
    login, vault = endpoints.login(cluster, role), cluster.vault
    return (
        Login(METRICS, vault.derived_passwords(METRICS)[0]) if login and vault and vault.is_confined(sender) else login
    )


def anonymous_statuses(host: Host, url: str, requests: Sequence[str]) -> list[int]:
    """The statuses of requests (`METHOD path`) without a login and without a body, all on one connection."""
    server = urlsplit(url)
    lines = [line for request in requests for line in (f"{request} HTTP/1.1", f"Host: {server.netloc}", "")]
    answers = _exchange(host, server, [*lines[:-1], "Connection: close", ""])
    return [int(status) for status in re.findall(r"HTTP/1\.1 (\d{3}) ", answers)]


def _exchange(host: Host, server: SplitResult, lines: Sequence[str]) -> str:
    say = f"printf '%s\\r\\n' {' '.join(map(shlex.quote, lines))}"
    if server.scheme == "https":
        script = f"{say} | {TLS_CLIENT} {shlex.quote(server.netloc)} 2>/dev/null"
    else:
        script = f"exec 3<>/dev/tcp/{server.hostname}/{server.port} && {say} >&3 && cat <&3"
    # The script is read, not given as an argument, so that no list of processes shows a login.
    said = host.run(f"timeout {SECONDS} bash <<'{MARK}'\n{script}\n{MARK}\n")
    assert said.stdout.startswith("HTTP/"), f"nothing answers at {server.netloc}"
    return str(said.stdout)


class _Said(io.BytesIO):
    """An answer in the form of a socket that http.client can read."""

    def makefile(self, *_: object) -> io.BytesIO:
        return self


def answering(ask: Ask, cluster: Cluster, role: Role, path: str) -> dict[str, HttpAnswer]:
    """The answers of all responding hosts with a role, by host name."""
    return dict(_answers(ask, cluster, role, path))


def of_leading_master(ask: Ask, cluster: Cluster, path: str) -> HttpAnswer:
    """The answer for a path that only the leading master serves. Raises AssertionError if none does."""
    for _, answer in _answers(ask, cluster, Role.MASTER, path):
        if answer.status == 200:
            return answer
    raise AssertionError("no master leads")


def _answers(ask: Ask, cluster: Cluster, role: Role, path: str) -> Iterator[tuple[str, HttpAnswer]]:
    for node in cluster.with_role(role):
        try:
            yield node.name, ask(node, role, path)
        except (AssertionError, TransportError):
            continue
