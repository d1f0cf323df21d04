"""The ingress with the system's HAProxy, in front of a real Marathon, master and agent on loopback."""

import http.client
import os
import socket
import ssl
import threading
import urllib.error
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime

import pytest

from mesosctl.runtime.ingress.health import HEALTH_PATH
from mesosctl.security import certificates
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually
from tests.integration.ingress_site import site

__all__ = ["site"]  # fixtures

HASH = "$6$salt$IxDD3jeSOb5eB1CX5LBsqZFVkJdido3OUILO5Ifz5iwMuTS4XMS130MTSuDDl3aCI6WouIL9AjRbLCelDCy.g."
"""Of `password`."""


SHOP = {"GROUP": "external", "0_VHOST": "shop.example"}


def test_rolling_upgrade_loses_no_request_and_routes_outlive_marathon(site):
    ports = {"portDefinitions": [{"port": site.service_port}], "instances": 2}
    site.deploy("/shop/web", "one", SHOP, **ports)
    urls = (f"http://shop.example:{site.port}/", f"http://127.0.0.1:{site.service_port}")
    eventually(lambda: site.status()["tasks"] == 2 and site.states("/shop/web") == dict.fromkeys(urls, "served"))
    assert site.get("Shop.Example:80") == site.get("any", port=site.service_port) == "one /"
    assert site.get("other.example") == 404
    assert site.get("shop.example", HEALTH_PATH) == f"one {HEALTH_PATH}"
    configuration = (site.folder / "run" / "haproxy.cfg").read_text()

    done = threading.Event()

    def load(method):
        return Counter(site.get("shop.example", method=method) for _ in iter(lambda: done.wait(0.005), True))

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(load, method) for method in ("GET", "POST", "POST")]
        try:
            held = pool.submit(site.get, "shop.example", "/held", method="POST")
            eventually((site.folder / "slow.held").exists)
            site.deploy("/shop/web", "two", SHOP, **ports)
            # Both old tasks have left the ingress, but only the one without a request is stopped.
            eventually(lambda: site.routes_only_to_latest_version("/shop/web"))
            eventually(lambda: len(site.marathon("GET", "/v2/tasks")["tasks"]) == 3)
            assert site.get("shop.example", "/slow") == "two /slow"
            (site.folder / "slow").unlink()
            (site.folder / "slow.held").unlink()
            assert held.result() == "one /held"
            site.settle()
        finally:
            done.set()
    answers = sum((client.result() for client in clients), Counter())
    print(answers)
    assert set(answers) == {"one /", "two /"}
    assert (site.folder / "run" / "haproxy.cfg").read_text() == configuration, "tasks change without a reload"

    busy_port = site.busy.getsockname()[1]
    site.deploy("/deaf", "", {"0_VHOST": "deaf.example", "0_PORT": str(busy_port)}, cmd="sleep 600", healthChecks=[])
    eventually(lambda: "cannot connect to its tasks: connection refused" in str(site.states("/deaf")))
    (busy,) = site.status()["busy_ports"]
    assert (busy["app"], busy["port"], f"(pid {os.getpid()})" in busy["program"]) == ("/deaf", busy_port, True)
    assert busy["program"] in site.states("/deaf")[f"http://127.0.0.1:{busy_port}"]

    with ThreadPoolExecutor() as pool:
        slow = pool.submit(site.get, "shop.example", "/slow")
        eventually((site.folder / "slow").exists)
        site.stop()
        assert slow.result() == "two /slow"
    site.settings["marathons"].pop()
    site.start()
    assert site.get("shop.example") == "two /"
    assert "Marathon" in site.status()["trouble"]


@pytest.mark.slow
def test_the_health_url_fails_before_a_stop_and_without_both_marathon_and_tasks(site):
    def ask():
        return site.request("127.0.0.1", HEALTH_PATH)[:2]

    site.deploy("/shop/web", "one", SHOP)
    eventually(lambda: site.get("shop.example") == "one /")
    assert ask() == (200, "ok\n")

    site.process.terminate()
    eventually(lambda: ask() == (503, "stopping\n"))
    assert site.get("shop.example") == "one /"
    site.stop()

    dead, live = site.settings["marathons"]
    site.settings["marathons"] = [dead]
    site.start()
    assert ask() == (200, "ok\n")
    site.marathon("DELETE", "/v2/apps/shop/web?force=true")
    eventually(lambda: ask() == (503, "cut-off\n"))
    site.configure(marathons=[live])
    eventually(lambda: ask() == (200, "ok\n"))


@pytest.mark.slow
def test_labels_work_and_bad_ones_harm_only_their_app(site):
    site.deploy("/shop/web", "web", {**SHOP, "0_STICKY": "true", "0_BACKEND_HEAD": "backend x"})
    prefix = {"0_PATH": "-i /api", "0_HTTP_BACKEND_PROXYPASS_PATH": "/api/", "0_HTTP_BACKEND_REVPROXY_PATH": "/api"}
    site.deploy("/shop/api", "api", SHOP | prefix | {"0_USE_HSTS": "yes", "0_BALANCE": "leastconn"})
    site.deploy("/admin", "admin", {"0_VHOST": "admin.example", "0_AUTH": f"Our staff:anna:{HASH}"})
    site.deploy("/raw", "raw", {"0_MODE": "tcp", "0_PORT": str(site.service_port)})
    site.deploy("/moved", "", {"0_VHOST": "moved.example", "0_REDIRECT_TO_HTTPS": "true"}, instances=0)
    site.deploy("/none", "", {"0_VHOST": "none.example", "0_BACKEND_NETWORK_ALLOWED_ACL": "127.0.0.1"}, instances=0)
    site.deploy("/bad", "", {"0_VHOST": "bad.example\n  bind :1"}, instances=0)
    containers = [{"name": "c", "resources": {"cpus": 0.01, "mem": 32}, "exec": {"command": {"shell": "sleep 600"}}}]
    site.marathon("POST", "/v2/pods", {"id": "/pod", "containers": containers, "labels": {"HAPROXY_GROUP": "external"}})
    site.deploy("/busy", "", {"0_PORT": str(site.busy.getsockname()[1])}, instances=0)
    eventually(lambda: site.status()["tasks"] == 4 and "/busy" in str(site.status()["problems"]))

    assert "mesosphere_server_id=" in site.request("shop.example")[2]["Set-Cookie"]
    _, body, headers = site.request("shop.example", "/api/items?a=1")
    assert (body, headers["Location"]) == ("api /items?a=1", "/api/next")
    assert site.get("admin.example") == 401
    assert site.get("admin.example", Authorization="Basic YW5uYTpwYXNzd29yZA==") == "admin /"
    assert site.get("admin.example", source="127.0.0.2") == 403, "apps without a group are internal"
    assert site.get("shop.example", source="127.0.0.2") == "web /"
    assert site.get("any", port=site.service_port) == "raw /"
    assert site.get("any", port=site.service_port, source="127.0.0.2") in ("ConnectionResetError", "RemoteDisconnected")
    assert site.request("moved.example", "/a?b")[2]["Location"] == "https://moved.example/a?b"
    assert site.get("none.example") == 503
    problems = "\n".join(site.status()["problems"])
    assert "/bad: port 0 is not served: HAPROXY_0_VHOST must be" in problems
    assert "/pod: its HAPROXY_ labels are ignored" in problems
    assert f"/busy: port {site.busy.getsockname()[1]} is in use by" in problems
    assert "/shop/web: HAPROXY_0_BACKEND_HEAD is not supported" in problems
    with pytest.raises(urllib.error.HTTPError) as refusal:
        site.deploy("/other", "", SHOP)
    with refusal.value:
        assert "host name shop.example belongs to /shop/web" in refusal.value.read().decode()


@pytest.mark.slow
def test_certificates_and_apps_are_added_under_load_without_a_lost_request(site):
    site.deploy(
        "/shop/web",
        "web",
        SHOP | {"0_USE_HSTS": "true", "0_REDIRECT_TO_HTTPS": "true", "0_PORT": str(site.service_port)},
    )
    eventually(lambda: site.get("any", port=site.service_port) == "web /")
    authority, port = certificates.create_ca("test", datetime.now(UTC)), free_port()
    for name in ("other.example", "shop.example"):
        identity = certificates.issue_certificate(authority, (name,), datetime.now(UTC)).identity
        (site.folder / name).write_text("".join(identity))
        site.settings.setdefault("certificates", []).append(str(site.folder / name))
    done = threading.Event()

    def load():
        """On one connection, for as long as HAProxy keeps it."""
        statuses = Counter()
        with closing(http.client.HTTPConnection("127.0.0.1", site.service_port, timeout=60)) as connection:
            while not done.wait(0.005):
                connection.request("POST", "/")
                with connection.getresponse() as answer:
                    statuses[answer.status, answer.read()] += 1
        return statuses

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(load) for _ in range(2)]
        try:
            site.configure(https_port=site.busy.getsockname()[1])
            eventually(lambda: "is in use by" in site.status()["trouble"])
            site.configure(https_port=port)
            for number in range(3):
                site.deploy(f"/idle{number}", "", {"0_VHOST": f"idle{number}.example"}, instances=0)
                eventually(lambda host=f"idle{number}.example": site.get(host) == 503)
        finally:
            done.set()
    assert {answer for client in clients for answer in client.result()} == {(200, b"web /")}

    context = ssl.create_default_context(cadata=authority.certificate)
    with closing(http.client.HTTPConnection("shop.example")) as connection:
        connection.sock = context.wrap_socket(
            socket.create_connection(("127.0.0.1", port), 60), server_hostname="shop.example"
        )
        connection.request("GET", "/")
        answer = connection.getresponse()
        assert (answer.read(), answer.headers["Strict-Transport-Security"]) == (b"web /", "max-age=15768000")
