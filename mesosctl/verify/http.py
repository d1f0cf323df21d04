"""Sends HTTP requests from a host of the cluster to the cluster's services, for the checks of `mesosctl verify`.

A small bash script on the host makes the requests. So the checks see what the hosts see, and the hosts need no curl.

Two machines take part in a request. `host` sends the request; it is a testinfra `Host`, which runs commands on a
machine. `node` runs the service that receives the request; it is a `Node`, which is a machine's entry in the inventory.
"""

import http.client
import io
import re
import shlex
import socket
from collections.abc import Callable, Sequence
from typing import cast
from urllib.parse import SplitResult, urlsplit

from testinfra.host import Host

from mesosctl.clients import endpoints
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.model.vault import METRICS
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.tasks.common.local_http import TLS_CLIENT
from mesosctl.transport import TransportError
from mesosctl.transport.http.client import HttpAnswer, Login
from mesosctl.verify.rounds import map_in_same_rounds

Ask = Callable[[Node, Role, str], HttpAnswer]
"""The type of the fixture `ask`, which requests a path from the service that a node runs for a role.

It raises AssertionError if the service does not respond.
"""

REQUEST_TIMEOUT_SECONDS = 20
"""The timeout of one request."""
HEREDOC_DELIMITER = "END-OF-SCRIPT"
"""The delimiter of the here-document that contains the script."""


def get(
    host: Host, cluster: Cluster, node: Node, role: Role, path: str, *, anonymous: bool = False, sender: str = ""
) -> HttpAnswer:
    """Send a GET for `path` from `host` to the service that `node` runs for `role`, and return the response.

    `sender` is the inventory's name for `host`. It is needed only to choose the credentials (see `_choose_login`). With
    `anonymous`, no credentials are sent.
    """
    login = None if anonymous else _choose_login(cluster, node, role, sender)
    return fetch(host, endpoints.build_service_url(cluster, node, role), path, login)


def fetch(host: Host, url: str, path: str, login: Login | None, *, name: str = "") -> HttpAnswer:
    """Send a GET for `path` from `host` to the server at `url`, and return the response.

    `name` is the value for the header `Host`, which selects a virtual host. By default it is taken from `url`. Raises
    AssertionError if the server does not respond.
    """
    server = urlsplit(url)
    lines = [f"GET {path} HTTP/1.0", f"Host: {name or server.netloc}"]
    lines += [f"Authorization: {login.header}"] if login else []
    raw_response = _send_raw_request(host, server, [*lines, ""])

    answer = http.client.HTTPResponse(cast("socket.socket", _FakeSocket(raw_response.encode())))
    answer.begin()
    return HttpAnswer(answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read())


def _choose_login(cluster: Cluster, node: Node, role: Role, sender: str) -> Login | None:
    """Return the credentials that the machine named `sender` should use for a service, or None if none are needed.

    The credentials pass through the sender, so they must not reveal a new secret to that machine. A machine that has
    only ever been an agent (`was_never_server`) must not learn the passwords of the masters and Marathon. Such a sender
    gets the account that Prometheus uses for metrics instead. `cluster.vault` holds a secured cluster's passwords.
    """
    if role is Role.AGENT:
        return endpoints.find_agent_login(cluster, endpoints.build_service_url(cluster, node, role))

    login, vault = endpoints.find_login(cluster, role), cluster.vault
    if login and vault and vault.was_never_server(sender):
        current_password = vault.derive_passwords(METRICS)[0]
        return Login(METRICS, current_password)
    return login


def fetch_anonymous_statuses(host: Host, url: str, requests: Sequence[str]) -> list[int]:
    """Send requests (`METHOD path`) without credentials or a body on one connection, and return their status codes."""
    server = urlsplit(url)
    lines = [line for request in requests for line in (f"{request} HTTP/1.1", f"Host: {server.netloc}", "")]
    # Insert `Connection: close` before the last request's blank line, so that the server closes the connection at the
    # end.
    answers = _send_raw_request(host, server, [*lines[:-1], "Connection: close", ""])
    return [int(status) for status in re.findall(r"HTTP/1\.1 (\d{3}) ", answers)]


def _send_raw_request(host: Host, server: SplitResult, lines: Sequence[str]) -> str:
    """Send these lines from `host` to the server, and return the raw response.

    Raises AssertionError if there is no response.
    """
    print_request = f"printf '%s\\r\\n' {' '.join(map(shlex.quote, lines))}"
    if server.scheme == "https":
        # TLS_CLIENT is an `openssl s_client` command.
        script = f"{print_request} | {TLS_CLIENT} {shlex.quote(server.netloc)} 2>/dev/null"
    else:
        script = f"exec 3<>/dev/tcp/{server.hostname}/{server.port} && {print_request} >&3 && cat <&3"

    # Pass the script on standard input instead of as an argument, so that no process list shows the credentials.
    result = host.run(
        f"timeout {REQUEST_TIMEOUT_SECONDS} bash <<'{HEREDOC_DELIMITER}'\n{script}\n{HEREDOC_DELIMITER}\n"
    )
    assert result.stdout.startswith("HTTP/"), f"nothing answers at {server.netloc}"
    return str(result.stdout)


class _FakeSocket(io.BytesIO):
    """Presents a recorded response as a socket, so that `http.client` can parse it."""

    def makefile(self, *_: object) -> io.BytesIO:
        return self


def ask_all(ask: Ask, cluster: Cluster, role: Role, path: str) -> dict[str, HttpAnswer]:
    """Request `path` from every host with this role, and return the responses by host name.

    Hosts that do not respond are left out.
    """
    nodes = cluster.with_role(role)
    answers = map_in_same_rounds(lambda node: _try_asking(ask, node, role, path), nodes)
    return {node.name: answer for node, answer in zip(nodes, answers, strict=True) if answer}


def ask_leading_master(ask: Ask, cluster: Cluster, path: str) -> HttpAnswer:
    """Return the response for a path that only the leading master serves.

    Raises AssertionError if no master serves the path.
    """
    unasked = list(cluster.with_role(Role.MASTER))
    while unasked:
        answer = _try_asking(ask, unasked.pop(0), Role.MASTER, path)
        if not answer:
            continue
        if answer.status == 200:
            return answer

        # A master that does not lead redirects to the leader, so ask that one next.
        leader = urlsplit(answer.headers.get("location", "")).hostname
        unasked.sort(key=lambda node: node.address != leader)
    raise AssertionError("no master leads")


def _try_asking(ask: Ask, node: Node, role: Role, path: str) -> HttpAnswer | None:
    """Return a service's response, or None if there is none. A refused SSH login still raises its error."""
    try:
        return ask(node, role, path)
    except (AssertionError, TransportError) as error:
        raise_if_refused(error)
        return None
