"""Every kind of credential tries every kind of action on a real master, agent and Marathon.

The result is the table in docs/users.md. `GOLDEN=update` writes it.
"""

import base64
import http.client
import json
import os
import re
import signal
import tempfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from mesosctl.shared.logins import LoginEntry
from tests.integration.programs import WAIT_SECONDS
from tests.integration.site_with_logins import LOGINS, SECRET, Site, password

DOCS = Path(__file__).parents[3] / "docs/users.md"
TABLE = re.compile(r"^\| action \|.*?\n\n", re.MULTILINE | re.DOTALL)
TOKEN_PRINTER = '#!/bin/sh\necho "answers $MESOS_EXECUTOR_AUTHENTICATION_TOKEN"\nexec sleep 1000\n'
Action = Callable[[str], bool]
"""Tries something with an `Authorization` header, and tells whether it worked."""


class SiteWithUsers(Site):
    """All three programs know all logins."""

    def _start(self, program: str, arguments: list[str], flags: tuple[str, ...]) -> None:
        more = {"master": [], "agent": [], "marathon": ["--task_user=nobody"]}[program]
        more += [f"--logins={self.folder}/logins"] * (program != "master")
        super()._start(program, [*arguments, *more], flags)


@pytest.fixture
def site() -> Iterator[Site]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        site = SiteWithUsers(Path(folder))
        site.write_logins(*LOGINS, LoginEntry("other", "deploy", groups=("/bank",)))
        try:
            site.start()
            site.deploy("/shop/web", cmd="echo answers; exec sleep 1000")
            (program := site.file("executor", TOKEN_PRINTER)).chmod(0o755)
            site.deploy("/custom", cmd="true", executor=str(program))
            yield site
        finally:
            site.kill("marathon")
            site.kill("agent", signal.SIGUSR1)
            site.stop()


def credentials(site: Site) -> dict[str, str]:
    def basic(name: str, secret: str = "") -> str:
        return "Basic " + base64.b64encode(f"{name}:{secret or password(name)}".encode()).decode()

    token = Path(site.executor("/custom")["directory"], "stdout").read_text().split()[-1]
    return {
        "none": "",
        "wrong": basic("admin", "guess"),
        "admin": basic("admin"),
        "deploy, own": basic("deploy"),
        "deploy, other": basic("other"),
        **{name: basic(name) for name in ("read", "framework", "agent", "metrics")},
        "executor": f"Bearer {token}",
    }


def request(port: int, method: str, path: str, body: Any = None, *, shows: str = "", status: int = 0) -> Action:
    """An action that works if it succeeds, or has `status`, and its answer `shows` a text. `body` may be callable."""

    def action(authorization: str) -> bool:
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        headers |= {"Authorization": authorization} if authorization else {}
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_SECONDS)) as connection:
            sent = body() if callable(body) else body
            connection.request(method, path, None if sent is None else json.dumps(sent), headers)
            answer = connection.getresponse()
            if answer.status in (401, 403):
                return False
            assert answer.status < 300 or answer.status == status, (method, path, answer.status, answer.read())
            return not shows or shows in answer.read().decode()

    return action


def call(port: int, kind: str, fields: Callable[[], Any] | None = None, *, shows: str = "") -> Action:
    return request(
        port, "POST", "/api/v1", lambda: {"type": kind} | ({kind.lower(): fields()} if fields else {}), shows=shows
    )


def actions(site: Site) -> dict[str, Action]:
    marathon, master, agent = site.marathon_port, site.master_port, site.agent_port
    web = site.executor("/shop/web")

    def define(**fields: object) -> Action:
        return request(marathon, "PUT", "/v2/apps/shop/new?force=true", {"cmd": "true", "instances": 0, **fields})

    def command(**parent: object) -> Callable[[], Any]:
        return lambda: {"container_id": {"value": str(uuid.uuid4()), **parent}, "command": {"value": "true"}}

    framework = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "nobody", "name": "matrix"}}}
    return {
        "Marathon: read metrics": request(marathon, "GET", "/metrics/prometheus"),
        "Marathon: list apps": request(marathon, "GET", "/v2/apps", shows="/shop/web"),
        "Marathon: open the page": request(marathon, "GET", "/ui/"),
        "Marathon: see the app's environment": request(marathon, "GET", "/v2/apps?id=/shop/web", shows=SECRET),
        "Marathon: read the app's output": request(marathon, "GET", "/v2/logs?id=/shop/web", shows="answers"),
        "Marathon: deploy in `/shop`": define(user="nobody"),
        "Marathon: deploy there as root": define(user="root", labels={"any": "change"}, cmd="id"),
        "Marathon: change its log level": request(marathon, "POST", "/logging", {"logger": "a", "level": "info"}),
        "master: read metrics": request(master, "GET", "/metrics/prometheus"),
        "master: read the state": request(master, "GET", "/state"),
        "master: change weights": request(master, "PUT", "/weights", [{"role": "a", "weight": 2}]),
        "master: register a framework": request(master, "POST", "/api/v1/scheduler", framework),
        "master: use the agents' route": request(master, "POST", "/internal/agent", {}, status=400),
        "agent: read metrics": request(agent, "GET", "/metrics/prometheus"),
        "agent: read the state": request(agent, "GET", "/state"),
        "agent: see the app's environment": call(agent, "GET_STATE", shows=SECRET),
        "agent: read the app's output": request(agent, "GET", f"/files/download?path={web['directory']}/stdout"),
        "agent: run a command in the app's container": call(
            agent, "LAUNCH_NESTED_CONTAINER_SESSION", command(parent={"value": web["container"]})
        ),
        "agent: run a command as root": call(agent, "LAUNCH_CONTAINER", command()),
    }


def test_the_manual_has_the_rights_of_every_credential(site: Site) -> None:
    headers = credentials(site)
    rows = [["action", *headers], ["---"] * (len(headers) + 1)]
    for name, action in actions(site).items():
        # The admin comes last: what it has defined, deploy may repeat.
        worked = {who: action(headers[who]) for who in sorted(headers, key="admin".__eq__)}
        rows.append([name, *("yes" if worked[who] else "" for who in headers)])
    table = "".join(f"| {' | '.join(row)} |\n" for row in rows) + "\n"
    if os.environ.get("GOLDEN") == "update":
        DOCS.write_text(TABLE.sub(table, DOCS.read_text()))
    assert TABLE.findall(DOCS.read_text()) == [table]
