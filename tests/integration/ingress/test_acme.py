"""Two ingress hosts on loopback, with the system's HAProxy and dehydrated, order certificates from Pebble.

They serve stored routes, so everything here also works while Marathon is down.
"""

import http.client
import json
import signal
import socket
import ssl
import subprocess
import sys
import time
from contextlib import ExitStack, closing
from datetime import UTC, datetime

import pytest

from mesosctl.security import certificates
from tests.helpers.ports import free_port
from tests.helpers.sites import pebble as pebbles
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

SHOP, TOKEN = "shop.example", "t" * 43
GUARDED = {"redirects": True, "auth": f"staff:anna:$6$salt${'a' * 86}", "networks": ["192.0.2.0/24"]}


class IngressHost:
    def __init__(self, folder, address, peer, ports, pebble):
        self.folder, self.address, self.pebble, self.process = folder, address, pebble, None
        self.http_port, self.https_port = ports
        self.acme = {
            "directory": pebble.directory,
            "email": "ops@example.com",
            "authorities": pebble.https_authority,
            "peers": [f"http://{peer}:{self.http_port}"],
        }
        (folder / "work").mkdir(parents=True)

    def start(self, *names, certificates=(), **route):
        routes = [{"app": "/web", "index": 0, "mode": "http", "groups": ["external"], "hosts": names, **route}]
        (self.folder / "work" / "routes.json").write_text(json.dumps(routes))
        settings = {
            "marathons": [f"http://127.0.0.1:{free_port()}"],
            "work_dir": str(self.folder / "work"),
            "run_dir": str(self.folder / "run"),
            "addresses": [self.address],
            "http_port": self.http_port,
            "https_port": self.https_port,
            "certificates": certificates,
            "acme": self.acme,
        }
        (self.folder / "settings.json").write_text(json.dumps(settings))
        status = self.folder / "run" / "status.json"
        status.unlink(missing_ok=True)
        command = [sys.executable, "-m", "mesosctl.runtime.ingress", self.folder / "settings.json"]
        self.process = subprocess.Popen(command)
        eventually(lambda: self.process.poll() is not None or status.exists())
        assert self.process.poll() is None

    def stop(self):
        if process := self.process:
            self.process = None
            process.terminate()
            assert process.wait(60) == 0

    def reports(self):
        return {each["name"]: each for each in json.loads((self.folder / "run" / "status.json").read_text())["acme"]}

    def serial(self, name, authority=None):
        """Of the certificate that it serves for a name; None unless Pebble, or the authority, has issued it."""
        context = ssl.create_default_context(cadata=authority or self.pebble.root)
        with socket.create_connection((self.address, self.https_port), 60) as plain:
            try:
                with context.wrap_socket(plain, server_hostname=name) as connection:
                    return connection.getpeercert()["serialNumber"]
            except ssl.SSLCertVerificationError:
                return None

    def status_of(self, path, method="GET"):
        with closing(http.client.HTTPConnection(self.address, self.http_port, timeout=60)) as connection:
            connection.request(method, path, headers={"Host": SHOP})
            return connection.getresponse().status


@pytest.fixture
def site(tmp_path_factory):
    folder, ports = tmp_path_factory.mktemp("acme"), (free_port(""), free_port(""))
    with pebbles.running(folder, ports[0], domainBlocklist=["blocked.example"]) as pebble, ExitStack() as stack:
        first = IngressHost(folder / "1", "127.0.0.2", "127.0.0.3", ports, pebble)
        second = IngressHost(folder / "2", "127.0.0.3", "127.0.0.2", ports, pebble)
        stack.callback(first.stop)
        stack.callback(second.stop)
        yield pebble, first, second


def test_both_hosts_get_a_certificate_although_the_server_asks_only_one(site):
    pebble, first, second = site
    pebble.resolve(SHOP, first.address)
    first.start(SHOP, **GUARDED)
    second.start(SHOP, **GUARDED)
    eventually(lambda: first.serial(SHOP) and second.serial(SHOP))
    assert pebble.count("Issued certificate") == 2
    assert first.status_of("/") == 403
    for path in (TOKEN, "../../x", "config", ""):
        assert first.status_of(f"/.well-known/acme-challenge/{path}") == 404, "no app gets this path"


def test_restart_orders_nothing_and_renewal_needs_no_other_host(site):
    pebble, first, _ = site
    pebble.resolve(SHOP, first.address)
    first.start(SHOP)
    eventually(lambda: first.serial(SHOP))
    serial = first.serial(SHOP)
    first.stop()

    pebble.resolve("new.example", first.address)
    first.start(SHOP, "new.example")
    assert first.serial(SHOP) == serial
    eventually(lambda: first.serial("new.example"))
    assert pebble.count("Issued certificate") == 2
    first.stop()

    record = first.folder / "work" / "acme" / f"{SHOP}.json"
    record.write_text(json.dumps(json.loads(record.read_text()) | {"renew_at": time.time() + 1}))
    first.start(SHOP, "new.example")
    serials = []
    eventually(lambda: serials.append(first.serial(SHOP)) or serials[-1] != serial, 400)
    assert None not in serials, "the old certificate is served until the new one is"
    assert pebble.count("Issued certificate") == 3


def test_failing_names_get_the_fallback_and_a_reason_and_block_no_other(site):
    pebble, first, second = site
    authority, files = certificates.create_ca("own", datetime.now(UTC)), []
    for number, names in enumerate((("*.own.example",), (SHOP, "lost.example"))):
        identity = certificates.issue_certificate(authority, names, datetime.now(UTC)).identity
        (first.folder / f"{number}.pem").write_text("".join(identity))
        files.append(str(first.folder / f"{number}.pem"))
    long_name = f"{'a' * 63}.{'b' * 20}.example"
    first.acme["own_certificates"] = files[:1]
    for name in (SHOP, long_name):
        pebble.resolve(name, first.address)
    pebble.resolve("lost.example", second.address)
    first.start("blocked.example", "lost.example", SHOP, long_name, "a.own.example", "intranet", certificates=files)
    eventually(lambda: first.serial(SHOP) and first.serial(long_name))
    eventually(lambda: all(each["until"] or each["failure"] for each in first.reports().values()))
    failures = {name: each["failure"] for name, each in first.reports().items()}
    assert failures == {"blocked.example": "refused", "lost.example": "validation", SHOP: "", long_name: ""}
    assert "connection refused" in first.reports()["lost.example"]["reason"]
    assert first.serial("lost.example", authority.certificate)
    assert first.serial("a.own.example", authority.certificate)

    pebble.resolve("lost.example", first.address)
    first.process.send_signal(signal.SIGHUP)
    eventually(lambda: first.serial("lost.example"), 400)


def test_orders_go_through_the_proxy_and_verify_the_server(site):
    pebble, first, _ = site
    port, log = free_port(), first.folder / "proxy.log"
    (first.folder / "proxy.conf").write_text(f"Listen 127.0.0.1\nPort {port}\nBasicAuth anna secret\nLogLevel Info\n")
    command = ["tinyproxy", "-d", "-c", first.folder / "proxy.conf"]
    with log.open("w") as output, subprocess.Popen(command, stdout=output) as proxy:
        try:
            eventually(lambda: "Accepting connections" in log.read_text())
            pebble.resolve(SHOP, first.address)
            first.acme |= {"environment": {"https_proxy": f"http://anna:secret@127.0.0.1:{port}/"}, "authorities": ""}
            first.start(SHOP)
            eventually(lambda: first.reports()[SHOP]["failure"] == "unreachable")
            assert "certificate" in first.reports()[SHOP]["reason"]
            first.stop()
            first.acme["authorities"] = pebble.https_authority
            first.start(SHOP)
            eventually(lambda: first.serial(SHOP), 400)
            assert f"CONNECT 127.0.0.1:{pebble.port}" in log.read_text()
        finally:
            proxy.kill()
