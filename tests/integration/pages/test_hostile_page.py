"""A hostile page in Debian's Chromium, against a master, an agent and a Marathon, whose own pages may do the same.

The names below lead to loopback for this browser alone.
"""

import json
import signal
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from playwright.sync_api import Page

from tests.integration.browser import WAIT_MS, chromium
from tests.integration.marathon import Marathon
from tests.integration.programs import Programs, Scheduler

pytestmark = [pytest.mark.hosts, pytest.mark.browser]

CLUSTER, EVIL, REBOUND = "m1.cluster.example", "evil.example", "rebound.example"
VICTIM = {"id": "/victim", "cmd": "exec sleep 1000", "cpus": 0.05, "mem": 16}

ATTACKS = {
    "fetch": "([url, text]) => { fetch(url, { method: 'POST', mode: 'no-cors', body: new Blob([text]) }) }",
    "form": """([url, fields]) => {
      const make = (tag, attributes) => Object.assign(document.createElement(tag), attributes);
      const form = make("form", { action: url, method: "post", target: "answer" });
      form.append(...Object.entries(fields).map(([name, value]) => make("input", { name, value })));
      document.body.append(make("iframe", { name: "answer" }), form);
      form.submit();
    }""",
    "script": "([url]) => document.head.append(Object.assign(document.createElement('script'), { src: url }))",
}
"""What a page can send to another site without being allowed to."""
SAME = """([url, body]) => {
  const json = () => new Blob([body], { type: "application/json" });
  const sent = typeof body === "string" ? json() : new URLSearchParams(body);
  return fetch(url, body === null ? {} : { method: "POST", body: sent }).then((answer) => answer.status);
}"""
"""The same request from a page of the server, and the status of the answer."""


class _Empty(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><title>x</title><body>")

    def log_message(self, format: str, *args: Any) -> None:
        pass


@dataclass(frozen=True)
class Cluster:
    programs: Programs
    marathon: Marathon
    framework: Scheduler

    @property
    def ports(self) -> dict[str, int]:
        return {
            "master": self.programs.master_port,
            "agent": self.programs.agent_port,
            "marathon": self.marathon.port,
        }

    def attempts(self) -> list[tuple[str, str, str, Any, int]]:
        """Server, attack, path, body, and the status for a page of the server."""
        agent = self.programs.state()["slaves"][0]["id"]
        share = {"name": "disk", "type": "SCALAR", "scalar": {"value": 16}}
        reserved = [{**share, "role": "eng", "reservation": {"principal": "ops"}}]
        window = {"machine_ids": [{"hostname": "elsewhere"}], "unavailability": {"start": {"nanoseconds": 1}}}
        container = {"container_id": {"value": "c"}, "command": {"value": "true"}}
        launch = {"type": "LAUNCH_CONTAINER", "launch_container": container}
        return [
            ("marathon", "fetch", "/v2/apps?force=true", json.dumps({**VICTIM, "id": "/made-by-a-page"}), 201),
            ("marathon", "form", "/v2/apps/victim/restart?force=true", {}, 200),
            ("master", "fetch", "/quota", json.dumps({"role": "eng", "force": True, "guarantee": [share]}), 200),
            ("master", "fetch", "/maintenance/schedule", json.dumps({"windows": [window]}), 200),
            ("master", "form", "/reserve", {"slaveId": agent, "resources": json.dumps(reserved)}, 202),
            ("master", "form", "/teardown", {"frameworkId": self.framework.framework_id}, 200),
            ("master", "script", "/state?jsonp=Object", None, 200),
            ("agent", "script", "/logging/toggle?level=1&duration=1secs", None, 200),
            ("agent", "fetch", "/api/v1", json.dumps(launch), 200),
        ]

    def facts(self) -> list[Any]:
        """What the attempts would change."""
        state = self.programs.state()
        return [
            self.marathon.get("/v2/apps").json,
            self.programs.get("/quota"),
            self.programs.get("/maintenance/schedule"),
            [each["reserved_resources"] for each in state["slaves"]],
            [each["id"] for each in state["frameworks"]],
        ]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("hostile")
    folder.chmod(0o755)
    hosts = folder / "browser-hosts"
    hosts.write_text(f"{CLUSTER}\n")
    programs = Programs(folder)
    marathon = Marathon(folder, f"127.0.0.1:{programs.master_port}", f"file://{folder / 'state'}")
    try:
        programs.start_master(f"--browser_hosts={hosts}")
        programs.state()  # only a leader takes frameworks
        framework = Scheduler(programs.master_port)
        framework.call("SUPPRESS")
        programs.start_agent(f"--browser_hosts={hosts}")
        marathon.start("--disable_ha", "--browser_hosts", str(hosts))
        marathon.until(lambda: marathon.get("/v2/info").json["frameworkId"])
        marathon.change("POST", "/v2/apps", VICTIM)
        marathon.until_deployed()
        yield Cluster(programs, marathon, framework)
    finally:
        marathon.kill()
        programs.kill("agent", signal.SIGUSR1)  # its tasks with it
        programs.stop()


@pytest.fixture(scope="module")
def page() -> Iterator[Page]:
    with chromium("--host-resolver-rules=MAP *.example 127.0.0.1") as browser:
        page = browser.new_page()
        page.set_default_timeout(WAIT_MS)
        yield page


@pytest.fixture(scope="module")
def evil() -> Iterator[str]:
    """The address of the hostile page."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Empty) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://{EVIL}:{server.server_port}/"
        server.shutdown()


def test_a_page_of_another_site_changes_nothing(page: Page, evil: str, cluster: Cluster) -> None:
    before = cluster.facts()
    for server, attack, path, body, _ in cluster.attempts():
        # A form needs a new frame: Chromium may drop what is sent to one that is still loading the last answer.
        page.goto(evil)
        url = f"http://{CLUSTER}:{cluster.ports[server]}{path}"
        with page.expect_response(url) as answer:
            page.evaluate(ATTACKS[attack], [url, body])
        assert answer.value.status == 403, url
    assert cluster.facts() == before


def test_a_name_that_is_made_to_lead_to_a_server_opens_nothing(page: Page, cluster: Cluster) -> None:
    """DNS rebinding: the page came from elsewhere, and its name now has the address of a server."""
    before = cluster.facts()
    for server, port in cluster.ports.items():
        opened = page.goto(f"http://{REBOUND}:{port}/")
        assert opened
        assert opened.status == 403
        assert f"add '{REBOUND}' to browser_hosts in the inventory" in opened.text()
        for other, _, path, body, _ in cluster.attempts():
            assert other != server or page.evaluate(SAME, [path, body]) == 403, path
    assert cluster.facts() == before


def test_the_pages_of_the_servers_may_do_all_that(page: Page, cluster: Cluster) -> None:
    before = cluster.facts()
    attempts = cluster.attempts()
    for server, port in cluster.ports.items():
        page.goto(f"http://{CLUSTER}:{port}/")
        for other, _, path, body, status in attempts:
            assert other != server or page.evaluate(SAME, [path, body]) == status, path
    assert all(now != then for now, then in zip(cluster.facts(), before, strict=True))
