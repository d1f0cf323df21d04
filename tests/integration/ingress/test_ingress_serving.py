"""What clients get from the ingress: the real controller and HAProxy, with a stand-in for Marathon.

One ingress serves all tests. Each has its own apps and host names, and the settings are reset after it.
"""

import asyncio
import http.client
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import pytest

from mesosctl.runtime.balancing.haproxy import Haproxy, HaproxyError
from mesosctl.runtime.ingress.exporter import SLOW_SECONDS
from mesosctl.runtime.ingress.listeners import list_ports_of
from mesosctl.shared.client_tls import create_unverified_context
from mesosctl.shared.marathon_model import App
from mesosctl.shared.marathon_model.app import AppHealthCheck, PortDefinition
from tests.helpers.ports import free_port
from tests.helpers.runtime.stand_in_marathon import StandInMarathon
from tests.helpers.sites.server_certificates import chain_for, chain_signed_with_sha1
from tests.helpers.waiting import eventually

HAPROXY = "/usr/sbin/haproxy"
INTERNAL, OUTSIDE, BALANCER, CDN = "127.0.0.1", "127.0.0.2", "127.0.0.3", "198.51.100.1"
"""Addresses of clients. The last one only ever appears in headers."""
EDITION_1 = {"private_ports": True, "strict_headers": True, "strict_paths": True, "cookie_per_app": True}
AUTH = "staff:anna:$6$salt$IxDD3jeSOb5eB1CX5LBsqZFVkJdido3OUILO5Ifz5iwMuTS4XMS130MTSuDDl3aCI6WouIL9AjRbLCelDCy.g."
PASSWORD = {"Authorization": "Basic YW5uYTpwYXNzd29yZA=="}


class EchoHandler(BaseHTTPRequestHandler):
    """Answers with the request. `/crash` gets no answer, and `/held` and `/stream` wait for the test."""

    def do_GET(self):
        task = self.server
        is_greeting = self.headers["User-Agent"] == "mesos-ingress"
        (task.greetings if is_greeting else task.requests).append(f"{self.command} {self.path}")
        if self.path == "/crash":
            return
        if self.path == "/held":
            task.release.wait(120)
        if self.path == "/slow":
            task.release.wait(SLOW_SECONDS + 0.5)
        self.send_response(500 if self.path == "/error" else 200)
        if self.path.startswith("/big/"):
            self.send_header("Set-Cookie", "a=" + "x" * int(self.path[5:]))
        self.end_headers()
        if self.path == "/stream":
            self.wfile.write(b"\n")
            task.release.wait(120)
        headers = {name.lower(): value for name, value in self.headers.items()}
        self.wfile.write(json.dumps({"port": task.server_port, "path": self.path, **headers}).encode())

    do_POST = do_OPTIONS = do_HEAD = do_GET

    def log_message(self, *arguments):
        pass


class EchoTask(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), EchoHandler)
        self.requests, self.greetings, self.release = [], [], threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, request, client_address):
        """HAProxy's checks reset their connections."""

    def __exit__(self, *exception):
        self.release.set()
        self.shutdown()
        self.server_close()


class Answer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def echo(self):
        assert self.status == 200
        return json.loads(self.body)


class Ingress:
    def __init__(self, folder, marathon, cleanup):
        self.folder, self.marathon, self.cleanup = folder, marathon, cleanup
        self.http_port, self.https_port = free_port(), free_port()
        self.usual = {
            "marathons": [marathon.url],
            "work_dir": str(folder / "work"),
            "run_dir": str(folder / "run"),
            "addresses": ["127.0.0.1"],
            "http_port": self.http_port,
            "https_port": self.https_port,
            "certificates": [self.file("cluster.pem", chain_for("*.example.com"))],
            "service_ports": [[10000, 29999]],
            "internal_networks": [f"{INTERNAL}/32", "10.0.0.0/8"],
        }
        self.command = [sys.executable, "-m", "mesosctl.runtime.ingress", folder / "settings.json"]
        self._syncs = 0
        self.configure()

    def file(self, name, content):
        (self.folder / "new").write_text(content)
        return str((self.folder / "new").replace(self.folder / name))

    def configure(self, policy=EDITION_1, **changes):
        """It is in effect after the next `sync`."""
        self.file("policy.json", json.dumps(policy))
        self.file("settings.json", json.dumps(self.usual | changes))

    def start(self):
        with (self.folder / "requests.log").open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log)
        self.sync()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def sync(self):
        """Wait until HAProxy has all apps and the settings, and no previous worker takes connections any more."""
        self._syncs += 1
        self.marathon.set_app(App(id="/sync", portDefinitions=(PortDefinition(0),), instances=self._syncs))
        self.marathon.publish_routes()
        eventually(lambda: self.process.poll() is not None or self.marathon.is_applied())
        assert self.process.poll() is None
        eventually(lambda: len(self.workers()) == 1)

    def workers(self):
        with socket.socket(socket.AF_UNIX) as master:
            master.connect(str(self.folder / "run" / "master.sock"))
            master.sendall(b"show proc\n")
            master.shutdown(socket.SHUT_WR)
            with master.makefile() as table:
                return [line.split()[0] for line in table if line.split()[1:2] == ["worker"]]

    def tasks(self, count=1):
        return [self.cleanup.enter_context(EchoTask()) for _ in range(count)]

    def deploy(self, id, tasks, *, ports=(0,), checked=False, group="external", **labels):
        """Labels are those of the first port, unless they begin with `_`. It is in effect after the next `sync`."""
        named = {f"HAPROXY{end}" if end[0] == "_" else f"HAPROXY_0_{end}": text for end, text in labels.items()}
        app = App(
            id=id,
            instances=len(tasks),
            labels={"HAPROXY_GROUP": group, **named},
            portDefinitions=tuple(map(PortDefinition, ports)),
            healthChecks=(AppHealthCheck(protocol="HTTP"),) if checked else (),
        )
        self.marathon.set_app(app, *(getattr(task, "server_port", task) for task in tasks))

    def connect(self, port=None, source=OUTSIDE):
        return http.client.HTTPConnection("127.0.0.1", port or self.http_port, timeout=60, source_address=(source, 0))

    def ask(self, host, path="/", headers=None, *, method="GET", port=None, source=OUTSIDE, tls=False):
        with closing(self.connect(self.https_port if tls else port, source)) as connection:
            if tls:
                connection.connect()
                connection.sock = create_unverified_context().wrap_socket(connection.sock)
            connection.request(method, path, headers={"Host": host, **(headers or {})})
            answer = connection.getresponse()
            return Answer(answer.status, answer.headers, answer.read())

    def admits(self, port, source):
        try:
            return self.ask("any", "/admin", port=port, source=source).status == 200
        except ConnectionError:
            return False

    def certificate(self, name, version=ssl.TLSVersion.TLSv1_3):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
        plain = socket.create_connection(("127.0.0.1", self.https_port), 60)
        with context.wrap_socket(plain, server_hostname=name) as connection:
            return ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True))

    def status(self):
        return json.loads((self.folder / "run" / "status.json").read_text())

    def problems(self, id):
        return [problem for problem in self.status()["problems"] if problem.startswith(f"{id}: ")]

    def probe(self):
        printed = subprocess.run([*self.command, "--probe"], check=True, capture_output=True).stdout
        return {name["app"]: name for name in json.loads(printed)["names"]}


@pytest.fixture(scope="module")
def running_ingress(tmp_path_factory):
    assert os.geteuid() == 0, "HAProxy needs root for its chroot"
    with StandInMarathon() as marathon, ExitStack() as cleanup:
        ingress = Ingress(tmp_path_factory.mktemp("in"), marathon, cleanup)
        ingress.start()
        yield ingress
        ingress.stop()


@pytest.fixture
def ingress(running_ingress):
    yield running_ingress
    running_ingress.configure()


# Metrics and the log


def test_requests_are_counted_across_reloads_and_the_bad_ones_are_logged(ingress):
    file, (task,) = ingress.folder / "ingress.prom", ingress.tasks()
    ingress.configure(EDITION_1 | {"metrics_file": str(file)})
    ingress.deploy("/polled", [task], VHOST="polled.example.com", TIMEOUT="300")
    for balance in ("first", "random", "source"):
        ingress.deploy("/shop/counted", [task], VHOST="counted.example.com", BALANCE=balance)
        ingress.sync()
        assert [ingress.ask("counted.example.com", path).status for path in ("/", "/error")] == [200, 500]
    with ThreadPoolExecutor() as pool:
        pool.map(ingress.ask, ("counted.example.com", "polled.example.com"), ["/slow"] * 2)
        assert not ingress.probe()["/shop/counted"]["fault"]

    expected = {
        'mesos_ingress_responses_total{id="/shop/counted",code="2xx"} 4',
        'mesos_ingress_responses_total{id="/shop/counted",code="5xx"} 3',
        'mesos_ingress_slow_responses_total{id="/shop/counted"} 1',
        'mesos_ingress_responses_total{id="/polled",code="2xx"} 1',
        'mesos_ingress_slow_responses_total{id="/polled"} 0',
    }
    eventually(lambda: file.exists() and expected <= set(file.read_text().splitlines()), explain=file.read_text)
    assert 'expiry_timestamp_seconds{source="file",file="cluster.pem",name="*.example.com"}' in file.read_text()
    assert 'average_seconds{id="/shop/counted",port_index="0"} 0\n' not in file.read_text()

    log = (ingress.folder / "requests.log").read_text().splitlines()
    logged = [line.partition('"GET ')[2] for line in log if "shop_counted:0" in line]
    assert logged == [f'{path} HTTP/1.1" instance=127.0.0.1:{task.server_port}' for path in ["/error"] * 3 + ["/slow"]]

    for _ in range(5):
        ingress.ask("counted.example.com", "/error")
    eventually(lambda: "requests got a server error" in str(ingress.problems("/shop/counted")))
    assert not ingress.problems("/polled")


# Certificates


def test_a_name_gets_the_first_valid_certificate_whatever_its_key(ingress):
    chains = {
        "expired": chain_for("renewed.example.com", days_left=-1),
        "renewed": chain_for("renewed.example.com", rsa_bits=2048),
        "exact": chain_for("sec.example.com", rsa_bits=2048),
        "wildcard": chain_for("*.apps.example.com", rsa_bits=2048),
        "wide": chain_for("*.example.com", "*.apps.example.com", "shop.apps.example.com"),
    }
    expected = {
        "renewed.example.com": "renewed",
        "sec.example.com": "exact",
        "SEC.example.com.": "exact",
        "shop.apps.example.com": "wildcard",
        "other.apps.example.com": "wildcard",
        "other.example.com": "wide",
        "other.example.com.": "wide",
        "unknown.example.org": "renewed",
    }
    ingress.configure(certificates=[ingress.file(f"{name}.pem", chain) for name, chain in chains.items()])
    ingress.deploy("/tls", [], VHOST=",".join(expected))
    ingress.sync()
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        certificates = {name: ingress.certificate(name, version) for name in expected}
        served = {name: source for name in expected for source in chains if certificates[name] in chains[source]}
        assert served == expected
    assert "/tls:0" not in ingress.marathon.report.faults
    assert "unknown.example.org" in ingress.marathon.report.uncertified


def test_bad_certificates_and_a_taken_port_stop_nothing_else_even_at_a_start(ingress, tmp_path):
    good = chain_for("good.example.com", rsa_bits=2048)
    bad = {
        "weak.pem": chain_for("old.example.org", rsa_bits=1024),
        "sha1.pem": chain_signed_with_sha1("sha1.example.org", tmp_path),
        "keyless.pem": chain_for("keyless.example.org").partition("-----BEGIN PRIVATE")[0],
    }
    files = [ingress.file(name, chain) for name, chain in {**bad, "good.pem": good, "empty.pem": ""}.items()]
    ingress.configure(certificates=files[:-1])
    ingress.deploy("/good", ingress.tasks(), VHOST="good.example.com")
    ingress.sync()
    assert ingress.certificate("good.example.com") in good
    eventually(lambda: ingress.status()["trouble"].startswith(f"HAProxy refuses {files[0]} ("))

    ingress.stop()
    ingress.configure(certificates=[*files, str(tmp_path / "missing.pem")])
    with socket.create_server(("127.0.0.1", ingress.http_port)):
        ingress.start()
        assert ingress.certificate("good.example.com") in good
        eventually(lambda: ingress.status()["trouble"].startswith(f"port {ingress.http_port} is in use by "))
        assert f"(pid {os.getpid()})" in ingress.status()["trouble"]
        assert [fault.reason for fault in ingress.marathon.report.faults["/good:0"]] == ["port-in-use"]
    ingress.sync()
    assert ingress.ask("good.example.com").status == 200


def test_a_route_that_haproxy_refuses_stops_no_other(ingress):
    ingress.deploy("/refused", [], VHOST="refused.example.com", BACKEND_NETWORK_ALLOWED_ACL="10.0.0.1")
    ingress.marathon.alter_route("/refused:0", networks=("::::/999",))
    ingress.deploy("/accepted", ingress.tasks(), VHOST="accepted.example.com")
    ingress.sync()
    assert (ingress.ask("refused.example.com").status, ingress.ask("accepted.example.com").status) == (404, 200)
    assert [fault.reason for fault in ingress.marathon.report.faults["/refused:0"]] == ["refused"]


# Reloads


def test_a_load_returns_only_when_the_new_worker_serves_and_fails_if_none_does(tmp_path_factory):
    folder = tmp_path_factory.mktemp("ha")

    def configuration(port):
        return (
            f"global\n  stats socket {folder}/worker.sock level admin expose-fd listeners\n  noreuseport\n"
            "defaults\n  timeout client 9s\n  timeout server 9s\n  timeout connect 9s\n"
            f"listen app\n  bind 127.0.0.1:{port}\n  server s0 127.0.0.1:1 disabled\n"
        )

    async def reloads():
        haproxy, successor = (Haproxy(HAPROXY, str(folder)) for _ in range(2))
        try:
            for port in (free_port(), free_port(), free_port()):
                await haproxy.load(configuration(port))
                socket.create_connection(("127.0.0.1", port), 60).close()
                await haproxy.run_commands(["set server app/s0 state maint"])
            with socket.create_server(("127.0.0.1", 0)) as taken, pytest.raises(HaproxyError, match="in the log"):
                await haproxy.load(configuration(taken.getsockname()[1]))
            await haproxy.run_commands(["set server app/s0 state maint"])
            await haproxy.load(configuration(port := free_port()))
            assert await haproxy.read_slots() == {"app": [None]}
            assert "@system-ca" not in await haproxy.ask("show ssl ca-file")
            await haproxy.run_commands(["set server app/s0 state ready"])

            # A second controller finds the slots, and takes over the port that the first HAProxy still has.
            assert await successor.read_slots() == {"app": [("127.0.0.1", 1)]}
            assert list_ports_of(await successor.find_worker()) == {port}
            await successor.load(configuration(port))
            await successor.load(configuration(port))
            await asyncio.to_thread(eventually, lambda: haproxy.has_exited)
            socket.create_connection(("127.0.0.1", port), 60).close()
        finally:
            await successor.stop()
            await haproxy.stop()

    asyncio.run(reloads())


# Who reaches a task


def test_an_app_of_a_deployment_group_keeps_its_protection(ingress):
    green, group = ingress.tasks(), {"_DEPLOYMENT_GROUP": "admin"}
    protection = {"AUTH": AUTH, "BACKEND_NETWORK_ALLOWED_ACL": INTERNAL}
    ingress.deploy("/b/admin-blue", [], VHOST="admin.example.com", **group)
    ingress.deploy("/b/admin-green", green, VHOST="admin.example.com,admin2.example.com", **protection, **group)
    ingress.deploy("/c/tool-green", green, group="internal", VHOST="tool.example.com", **group)
    ingress.deploy("/c/tool-blue", [], VHOST="open-tool.example.com", **group)
    ingress.sync()
    for name in ("admin.example.com", "admin2.example.com"):
        assert ingress.ask(name, headers=PASSWORD, tls=True).status == 403
        assert ingress.ask(name, source=INTERNAL, tls=True).status == 401
        assert ingress.ask(name, headers=PASSWORD, source=INTERNAL, tls=True).status == 200
    assert (ingress.ask("tool.example.com").status, ingress.ask("tool.example.com", source=INTERNAL).status) == (
        403,
        200,
    )
    assert ingress.ask("open-tool.example.com").status == 503


def test_apps_of_a_deployment_group_with_the_same_access_share_their_tasks(ingress):
    tasks, ports = ingress.tasks(2), (free_port(), free_port())
    for colour, task, port in zip(("blue", "green"), tasks, ports, strict=True):
        ingress.deploy(f"/d/{colour}", [task], ports=[port], VHOST="both.example.com", _DEPLOYMENT_GROUP="web")
    ingress.sync()
    for port in (ingress.http_port, *ports):
        answering = {ingress.ask("both.example.com", port=port, source=INTERNAL).echo["port"] for _ in range(8)}
        assert answering == {task.server_port for task in tasks}


def test_a_port_with_a_host_name_is_public_only_at_that_name(ingress):
    web, metrics, published, only = (free_port() for _ in range(4))
    tasks = ingress.tasks()
    labels = {"VHOST": "ports.example.com", "PATH": "/public", "_2_GROUP": "external"}
    ingress.deploy("/ports", tasks, ports=(web, metrics, published), **labels)
    ingress.deploy("/one-port", tasks, ports=(only,))

    def open_ports(source):
        return [port for port in (web, metrics, published, only) if ingress.admits(port, source)]

    ingress.sync()
    assert (open_ports(OUTSIDE), open_ports(INTERNAL)) == ([published, only], [web, metrics, published, only])
    assert ingress.ask("ports.example.com", "/public/").status == 200
    for path in (
        "/public/../admin",
        "/public/%2E%2e/admin",
        "/public/..%2fadmin",
        "/public/..;/admin",
        "/public/..\\a",
    ):
        assert ingress.ask("ports.example.com", path).status == 400
    assert ingress.ask("ports.example.com", "/public/a..b/..c?up=/../").status == 200

    ingress.configure(policy={})
    ingress.sync()
    assert open_ports(OUTSIDE) == [web, metrics, published, only], "an inventory without the edition stays as it was"


@pytest.mark.parametrize("checks", [(), (AppHealthCheck(protocol="HTTP"),)], ids=["tcp", "http"])
def test_an_app_without_labels_admits_only_its_own_networks(ingress, checks):
    (task,), port, labelled_port = ingress.tasks(), free_port(), free_port()
    ingress.configure(EDITION_1 | {"unlabelled_networks": [BALANCER]})
    app = App(id="/bare", portDefinitions=(PortDefinition(port),), healthChecks=checks)
    ingress.marathon.set_app(app, task.server_port)
    ingress.deploy("/labelled", [task], ports=(labelled_port,), group="internal")
    ingress.sync()

    def list_admitted(port):
        return [source for source in (INTERNAL, OUTSIDE, BALANCER) if ingress.admits(port, source)]

    assert (list_admitted(port), list_admitted(labelled_port)) == ([BALANCER], [INTERNAL])


FORGED = {
    "X-Forwarded-For": "10.0.0.9",
    "X-Forwarded-Proto": "https",
    "X-Forwarded-Host": "forged",
    "X-Forwarded_Host": "forged",
    "X-Real-IP": "10.0.0.9",
    "Forwarded": "for=10.0.0.9",
}


def forwarding(answer):
    return {name: value for name, value in answer.echo.items() if name.startswith(("x-", "forwarded"))}


def test_only_trusted_proxies_are_believed(ingress):
    ingress.configure(policy=EDITION_1 | {"trusted_proxies": [f"{BALANCER}/32", f"{CDN}/32"]})
    tasks = ingress.tasks()
    ingress.deploy("/safe", tasks, VHOST="safe.example.com", REDIRECT_TO_HTTPS="true", USE_HSTS="true")
    ingress.deploy("/plain", tasks, VHOST="plain.example.com")
    ingress.deploy("/inner", tasks, VHOST="inner.example.com", group="internal")
    ingress.sync()

    own = {"x-forwarded-for": OUTSIDE, "x-forwarded-proto": "http", "x-forwarded-port": str(ingress.http_port)}
    assert forwarding(ingress.ask("plain.example.com", headers=FORGED)) == own
    assert [ingress.ask(f"{name}.example.com", headers=FORGED).status for name in ("safe", "inner")] == [301, 403]

    behind_tls = ingress.ask("safe.example.com", headers=FORGED, source=BALANCER)
    assert forwarding(behind_tls) == {name.lower(): value for name, value in FORGED.items()}
    assert "Strict-Transport-Security" in behind_tls.headers
    assert ingress.ask("safe.example.com", headers={"X-Forwarded-Proto": "http"}, source=BALANCER).status == 301

    senders = {"10.0.0.9": 200, "10.0.0.9, 203.0.113.5": 403, f"10.0.0.9, {CDN}": 200, "10.0.0.9, unknown": 403}
    with closing(ingress.connect(source=BALANCER)) as connection:  # a balancer uses one for many clients
        for chain, status in senders.items():
            connection.request("HEAD", "/", headers={"Host": "inner.example.com", "X-Forwarded-For": chain})
            with connection.getresponse() as answer:
                assert answer.status == status, chain


def test_a_password_is_asked_for_only_over_tls_and_no_redirect_loops(ingress):
    ingress.configure(policy=EDITION_1 | {"trusted_proxies": [f"{BALANCER}/32"]})
    tasks = ingress.tasks()
    ingress.deploy("/staff", tasks, VHOST="staff.example.com", AUTH=AUTH)
    ingress.deploy("/lax", tasks, VHOST="lax.example.com", AUTH=AUTH, REDIRECT_TO_HTTPS="false")
    ingress.sync()

    answer = ingress.ask("staff.example.com", "/a?b", PASSWORD)
    assert (answer.status, answer.headers["Location"]) == (308, f"https://staff.example.com:{ingress.https_port}/a?b")
    assert ingress.ask("staff.example.com", tls=True).status == 401
    assert ingress.ask("staff.example.com", headers=PASSWORD, tls=True).status == 200
    assert ingress.ask("lax.example.com").status == 401

    for source, scheme, status in [
        (BALANCER, "http", 308),
        (BALANCER, "https", 401),
        (BALANCER, "https, http", 401),
        (BALANCER, None, 401),
        (OUTSIDE, "https", 401),
        (OUTSIDE, None, 308),
    ]:
        headers = {"X-Forwarded-Proto": scheme} if scheme else {}
        assert ingress.ask("staff.example.com", headers=headers, source=source).status == status, (source, scheme)

    ingress.configure(certificates=[])
    ingress.sync()
    assert ingress.ask("staff.example.com").status == 401


# What ordinary services need


def test_every_spelling_of_a_host_name_matches(ingress):
    ingress.deploy("/spelt", ingress.tasks(), VHOST="Spelt.example.com.")
    ingress.sync()
    for host in ("spelt.example.com", "SPELT.Example.com", "spelt.example.com.", "spelt.example.com.:80"):
        assert ingress.ask(host).status == 200, host
    assert ingress.ask("spelt.example.com", "http://spelt.example.com/absolute").status == 200
    assert ingress.ask("spelt.example.com.org").status == 404


def test_the_edition_ends_prefixes_at_a_slash_and_gives_each_app_a_cookie(ingress):
    web, api = ingress.tasks(3), ingress.tasks(2)
    shop = {"VHOST": "shop.example.com", "STICKY": "true"}
    ingress.deploy("/s/web", web, **shop)
    ingress.deploy("/s/api", api, PATH="-i /api", HTTP_BACKEND_PROXYPASS_PATH="/api", **shop)
    ingress.sync()

    def migration(path):
        echo = ingress.ask("shop.example.com", path).echo
        return "api" if echo["port"] in [task.server_port for task in api] else "web", echo["path"]

    assert [migration(path) for path in ("/api", "/api?a", "/API/items")] == [
        ("api", "/"),
        ("api", "/?a"),
        ("api", "/items"),
    ]
    assert [migration(path) for path in ("/api-docs/a", "/api.js")] == [("web", "/api-docs/a"), ("web", "/api.js")]

    jar, answering = SimpleCookie(), set()
    for path in ("/", "/api/") * 4:
        cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in jar.items())
        answer = ingress.ask("shop.example.com", path, {"Cookie": cookies})
        jar.load(answer.headers.get("Set-Cookie", ""))
        answering.add(answer.echo["port"])
    assert (len(jar), len(answering)) == (2, 2)

    ingress.configure(policy={})
    ingress.sync()
    as_before = ingress.ask("shop.example.com", headers=FORGED)
    assert as_before.headers["Set-Cookie"].startswith("mesosphere_server_id=")
    assert (as_before.echo["x-real-ip"], as_before.echo["x-forwarded-for"]) == ("10.0.0.9", OUTSIDE)
    assert migration("/api.js") == ("api", "/.js")


@pytest.mark.parametrize(("checked", "method", "reached"), [(True, "GET", 2), (True, "POST", 1), (False, "GET", 1)])
def test_a_request_that_reached_a_task_is_repeated_at_most_once(ingress, checked, method, reached):
    tasks = ingress.tasks(3)
    ingress.deploy("/crash", tasks, VHOST="crash.example.com", checked=checked)
    ingress.sync()
    assert ingress.ask("crash.example.com", "/crash", method=method).status == 502
    assert sum(len(task.requests) for task in tasks) == reached


@pytest.mark.parametrize(("checked", "dead"), [(True, 1), (False, 2)])
def test_a_refused_connection_goes_to_another_task(ingress, checked, dead):
    tasks = [*(free_port() for _ in range(dead)), *ingress.tasks()]
    ingress.deploy("/partly", tasks, VHOST="partly.example.com", checked=checked)
    ingress.sync()
    assert {ingress.ask("partly.example.com", method="POST").status for _ in range(6)} == {200}


def test_an_app_with_a_timeout_of_its_own_outlasts_the_general_one(ingress):
    (task,) = tasks = ingress.tasks()
    ingress.configure(timeout=1)
    ingress.deploy("/hasty", tasks, VHOST="hasty.example.com")
    ingress.deploy("/patient", tasks, VHOST="patient.example.com", TIMEOUT="600")
    ingress.sync()
    with closing(ingress.connect()) as slow, closing(ingress.connect()) as stream:
        slow.request("GET", "/held", headers={"Host": "patient.example.com"})
        stream.request("GET", "/stream", headers={"Host": "patient.example.com"})
        eventually(lambda: len(task.requests) == 2)
        assert ingress.ask("hasty.example.com", "/held").status == 504
        task.release.set()
        for connection, path in ((slow, "/held"), (stream, "/stream")):
            with connection.getresponse() as answer:
                assert json.load(answer)["path"] == path


def test_a_task_can_ask_for_http2(ingress, tmp_path):
    task_port, service_port = free_port(), free_port()
    (tmp_path / "task.cfg").write_text(
        f"frontend only_h2\n  mode http\n  timeout client 60s\n  bind 127.0.0.1:{task_port} proto h2\n"
        "  http-request return status 200 content-type text/plain lf-string 'HTTP/%[fc_http_major] te=%[req.hdr(te)]'\n"
    )
    with subprocess.Popen([HAPROXY, "-db", "-f", tmp_path / "task.cfg"]) as task:
        try:
            ingress.deploy(
                "/grpc", [task_port], ports=[service_port], VHOST="grpc.example.com", BACKEND_PROTOCOL="grpc"
            )
            ingress.sync()
            eventually(lambda: "/grpc:0" not in ingress.marathon.report.faults)
            curl = ["curl", "-sSk", "--noproxy", "*", "-H", "te: trailers", "--connect-to", "::127.0.0.1:"]
            for url in (f"https://grpc.example.com:{ingress.https_port}", f"http://grpc.example.com:{service_port}"):
                printed = subprocess.check_output([*curl, "--http2-prior-knowledge", "-w", " %{http_version}", url])
                assert printed == b"HTTP/2 te=trailers 2"
        finally:
            task.terminate()


def test_headers_have_the_documented_limit(ingress):
    ingress.deploy("/big", ingress.tasks(), VHOST="big.example.com")
    ingress.sync()
    assert ingress.ask("big.example.com", "/big/14000", {"Cookie": "x" * 14000}).status == 200
    assert ingress.ask("big.example.com", "/big/16000").status == 502
    assert ingress.ask("big.example.com", "/", {"Cookie": "x" * 16000}).status in (400, 431)


# The controller's own findings


def test_status_and_the_probe_say_what_does_not_work(ingress):
    (guarded,), dead_port = ingress.tasks(), free_port()
    ingress.deploy("/guarded", [guarded], VHOST="guarded.example.com", PATH="/in", AUTH=AUTH, group="internal")
    ingress.deploy("/idle", [], VHOST="idle.example.com")
    ingress.deploy("/deaf", [dead_port], VHOST="deaf.example.com", checked=True)
    ingress.deploy("/heavy", ingress.tasks(), VHOST="shadow.example.com", BACKEND_WEIGHT="5")
    ingress.deploy("/hidden", ingress.tasks(), VHOST="shadow.example.com", PATH="/api")
    with socket.create_server(("127.0.0.1", free_port())) as squatter:
        taken = squatter.getsockname()[1]
        ingress.deploy("/squatted", ingress.tasks(), ports=[taken])
        ingress.sync()
        eventually(lambda: ingress.problems("/hidden") and ingress.problems("/deaf"))
        (busy,) = ingress.status()["busy_ports"]
    assert (busy["app"], busy["port"], f"(pid {os.getpid()})" in busy["program"]) == ("/squatted", taken, True)
    assert ingress.problems("/hidden") == ["/hidden: requests for shadow.example.com/api go to /heavy (port index 0)"]
    assert f"cannot reach 1 of its 1 tasks: connection refused at 127.0.0.1:{dead_port}" in ingress.problems("/deaf")[0]
    assert [fault.reason for fault in ingress.marathon.report.faults["/hidden:0"]] == ["taken"]
    assert guarded.requests == [], "the controller's requests for host names end in HAProxy"
    eventually(lambda: "OPTIONS /" in guarded.greetings)

    results = ingress.probe()
    faults = {app: results[app]["fault"] for app in ("/guarded", "/idle", "/deaf", "/hidden")}
    assert faults == {"/guarded": "", "/idle": "no-task", "/deaf": "task", "/hidden": "route"}
    assert guarded.requests == ["OPTIONS /"]
    for guess in ("task", "task-", f"task-{'0' * 32}", "route-"):
        assert ingress.ask("guarded.example.com", "/in", {"Mesosctl-Probe": guess}).status == 403
