"""A company's certificates on three masters, seen by a browser and a pipeline that trust only the company's root.

The tests are the steps of one scenario. With `-s`, they print how many requests of the apps have failed.
"""

import os
import re
import socket
import ssl
import subprocess
import sys
import time
from contextlib import contextmanager

import pytest
from playwright.sync_api import Error as BrowserError
from playwright.sync_api import expect

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.shared import client_tls
from tests.cluster.conftest import Cluster
from tests.cluster.control_machines import with_mounts
from tests.cluster.name_server import NameServer, gateway
from tests.cluster.traffic import BusyCluster, Release, count_errors
from tests.conftest import temporary_lab
from tests.helpers.sites.company_ca import CompanyCa
from tests.integration.browser import chromium, watched

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

SERVER = "zookeeper master marathon agent"
ROLES = {"h1": f"{SERVER} monitoring", "h2": f"{SERVER} ingress", "h3": f"{SERVER} ingress"}
NAME = "cluster.site.test"
URL = f"https://{NAME}:8080"
FILE = "/usr/local/marathon/conf/browser.pem"
KEYSTORE = {"ssl_keystore_path": "/etc/company.p12", "ssl_keystore_password": "keystore-password"}
TO_COMPANY, TO_CLUSTER = (f"for {NAME} will come from {ca}" for ca in ("CN=Example Issuing", "the cluster's own CA"))


class Company:
    """The cluster's operator, and the user ann."""

    def __init__(self, busy: BusyCluster) -> None:
        self.busy, self.folder, self.cluster = busy, busy.folder, busy.by_release[Release.THIS]
        self.ca = CompanyCa()
        self.password = busy.cluster.report("user", "add", "ann", "--level", "deploy", "--group", "/shop")["password"]

        (store := self.folder / ".pki/nssdb").mkdir(parents=True)
        trust = ["-A", "-n", "company", "-t", "C,,", "-i", self.save("root.pem", self.ca.root)]
        for arguments in (["-N", "--empty-password"], trust):
            subprocess.run(["certutil", "-d", f"sql:{store}", *arguments], check=True)

    def save(self, name, text):
        (path := self.folder / name).write_text(text)
        path.chmod(0o600)
        return path

    def set(self, **keys):
        self.cluster.edit(lambda document: document.update(keys))

    def run(self, command, exit_code=ExitCode.OK):
        done = self.cluster.mesosctl(*command.split(), expect=exit_code)
        assert "PRIVATE KEY" not in done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def run_pipeline(self, host, *arguments):
        hosts = self.save("hosts", f"{self.busy.lab.host(host).address} {NAME}\n")
        command = [*with_mounts({"/etc/hosts": hosts}), sys.executable, "-m", "mesosctl", "app", *arguments]
        options = ["--marathon", URL, "--user", "ann", "--ca-file", self.folder / "root.pem"]
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "MESOSCTL_PASSWORD": self.password}
        return subprocess.check_output([*command, *options], env=environment, text=True)

    def browse_logs(self, host):
        """Read an app's log while the name leads to this host, and return how the page says that it is connected."""
        rules = f"--host-resolver-rules=MAP {NAME} {self.busy.lab.host(host).address}, MAP * ~NOTFOUND"
        with chromium(rules, "--no-proxy-server", home=self.folder) as browser:
            page = browser.new_context(http_credentials={"username": "ann", "password": self.password}).new_page()
            with watched(page):
                page.goto(f"{URL}/ui/#/apps/%2Fshop%2Fhello/logs")
                expect(page.get_by_text("order 42 shipped").first).to_be_visible()
                expect(page.locator("#link")).to_contain_text("Live")
            page.screenshot(path=self.folder / f"{host}.png")
            return page.locator("#link").inner_text()

    def assert_served(self, issued):
        context = client_tls.create_context(ca_pem=self.ca.root)
        for host in self.busy.lab.hosts:
            with context.wrap_socket(socket.create_connection((host.address, 8080)), server_hostname=NAME) as tls:
                assert ssl.DER_cert_to_PEM_cert(tls.getpeercert(True) or b"") in issued.chain

    def install_keystore(self, days):
        issued = self.ca.issue(NAME, *(host.address for host in self.busy.lab.hosts), days=days)
        keystore = issued.to_keystore(KEYSTORE["ssl_keystore_password"])
        for host in ROLES:
            self.busy.lab.exec(host, ["sh", "-c", "cat >/etc/company.p12"], stdin=keystore).check_returncode()
        self.cluster.edit(lambda document: document["marathon"].setdefault("flags", {}).update(KEYSTORE))
        return issued

    @contextmanager
    def unharmed(self, step, services="mesos-tasks"):
        """Check that no request fails during the block, and that neither tasks nor these services restart."""

        def list_processes():
            pids = [self.cluster.sh(host, f"systemctl show -p InvocationID {services}") for host in ROLES]
            return pids, {task["id"] for task in self.cluster.report("tasks")["tasks"]}

        before = list_processes()
        with self.busy.send_traffic() as attempts:
            yield
        print(f"\n{step}: {count_errors(attempts).total()} of {len(attempts)} requests failed")
        assert attempts
        assert count_errors(attempts) == {}
        assert list_processes() == before


@pytest.fixture(scope="module")
def company(state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("company")
    with temporary_lab("cert", len(ROLES), ImageKind.BAKED) as hosts:
        name_server = NameServer(hosts, folder, forwards=False)
        try:
            name_server.serve({"intranet": gateway(hosts)})
            busy = BusyCluster(Cluster(hosts, folder / "inventory.yaml"), Release.LAST)
            busy.set_up(gateway(hosts), ROLES)
            yield Company(busy)
        finally:
            name_server.stop()


def test_a_certificate_that_comes_with_an_upgrade_is_lost_in_a_rollback(company):
    before = company.cluster.inventory.read_text()
    company.save("cluster.pem", (issued := company.ca.issue(NAME)).pem)
    company.set(browser_hosts=[f"{NAME}:8080"], browser_certificate="file:cluster.pem")

    assert TO_COMPANY in company.run("upgrade --yes --accept old-defaults")
    company.assert_served(issued)
    assert TO_CLUSTER in company.run("rollback --yes")
    company.cluster.sh("h1", f"test ! -e {FILE}")

    company.cluster.inventory.write_text(before)
    company.busy.upgrade()


def test_add(company):
    company.save("cluster.pem", company.ca.issue(NAME, *ROLES).pem)
    company.set(browser_hosts=[f"{NAME}:8080"], browser_certificate="file:cluster.pem")
    with company.unharmed("add"):
        assert TO_COMPANY in company.run("plan", ExitCode.CHANGES_PENDING)
        company.run("bootstrap --yes")
    company.run("plan --limit configure")

    standby = company.cluster.green_status()["marathon"]["followers"][0]
    app = "{id: /shop/hello, cmd: 'echo order $((6 * 7)) shipped; sleep 1d', cpus: 0.01, mem: 32}"
    company.run_pipeline(standby, "apply", company.save("hello.yaml", app), "--stable", "0")
    assert "order 42 shipped" in company.run_pipeline(standby, "logs", "/shop/hello")
    assert sorted(map(company.browse_logs, ROLES)) == ["Live", "Live (via the leader)", "Live (via the leader)"]

    # A colleague's checkout lacks the key.
    (company.folder / "cluster.pem").unlink()
    company.run("status")


def test_renew(company):
    issued = company.ca.issue("*.site.test")
    company.save("cluster.pem", issued.drop_intermediate().pem)
    assert "lacks the intermediate" in company.run("bootstrap --yes", ExitCode.REFUSED)

    company.save("cluster.pem", issued.pem)
    with company.unharmed("renew", "zookeeper mesos-master mesos-agent marathon"):
        assert "will come from" not in company.run("bootstrap --yes")
    company.assert_served(issued)


def test_rotate_the_clusters_ca(company):
    with company.unharmed("rotate"):
        company.run("secure --rotate --yes")
    assert company.browse_logs("h2").startswith("Live")


def test_expire(company):
    end = time.time() + 30
    company.save("cluster.pem", company.ca.issue(NAME, days=30 / 86400).pem)
    with company.unharmed("expire"):
        company.run("bootstrap --yes")
        time.sleep(max(0, end + 2 - time.time()))
        with pytest.raises(BrowserError, match="ERR_CERT_DATE_INVALID"):
            company.browse_logs("h1")
        company.run("restart marathon --yes")
        company.run("bootstrap --yes")

    for command in ("status", "doctor"):
        assert "replace the file of browser_certificate" in company.run(command, ExitCode.FAILED)
    company.cluster.sh("h2", """grep -rq --include='*.prom' 'kind="browser"' /var/lib""")
    company.run("app restart /shop/hello --stable 0")


def test_remove(company):
    company.cluster.edit(lambda document: document.pop("browser_certificate"))
    with company.unharmed("remove", "mesos-agent"):
        assert TO_CLUSTER in company.run("bootstrap --yes")

    with pytest.raises(BrowserError, match="ERR_CERT_AUTHORITY_INVALID"):
        company.browse_logs("h1")
    for host in ROLES:
        assert not company.cluster.sh(host, "find /etc /usr/local /var/lib/mesosctl -name '*browser.pem*'")
    company.cluster.green_status()


def test_a_foreign_keystore_is_refused_and_one_bootstrap_undoes_it(company):
    before = company.cluster.inventory.read_text()
    issued = company.install_keystore(days=300)
    assert "browser_certificate" in company.run("bootstrap --yes", ExitCode.REFUSED)

    company.run("bootstrap --yes --limit configure --accept certificate-rejected")
    company.run("restart marathon --yes")
    company.assert_served(issued)

    company.cluster.inventory.write_text(before)
    company.run("bootstrap --yes")
    company.cluster.green_status()


def test_move_to_own_certificates(company):
    issued = {host.name: company.ca.issue(host.name, host.address) for host in company.busy.lab.hosts}
    for host, files in issued.items():
        company.save(f"{host}.pem", files.drop_intermediate().chain)
        company.save(f"{host}.key", files.key)
    [(user, password)] = re.findall(r"zk://(\w+):(.+)@", company.cluster.sh("h1", "cat /usr/local/etc/mesos/zk"))
    credentials = {name: f"password-of-{name}" for name in ("agent", "marathon", "operator")}
    company.set(
        secure=False,
        zookeeper={"credentials": {"username": user, "password": password}},
        mesos={
            "tls": {"certificate": "{host}.pem", "key": "{host}.key", "ca": "root.pem"},
            "authentication": {
                "credentials": credentials,
                "agents": "agent",
                "marathon": "marathon",
            },
        },
    )
    https = {"http_credentials": "operator:password-of-operator", "disable_http": "", "https_port": "8080"}
    company.cluster.edit(lambda document: document["marathon"].setdefault("flags", {}).update(https))

    move = "bootstrap --yes --accept cluster-secured --accept lost-names"
    assert "monitoring will lose its password" in company.run("plan", ExitCode.REFUSED)
    assert "unable to get local issuer certificate" in company.run(move, ExitCode.REFUSED)
    for host, files in issued.items():
        company.save(f"{host}.pem", files.chain)
    assert "monitoring will lose its password" in company.run(move)
    company.cluster.green_status()


def test_a_keystore_is_watched_and_renewed(company):
    company.install_keystore(days=5)
    company.run("bootstrap --yes")

    issued = company.install_keystore(days=300)
    assert "Marathon's keystore expires in 4 days" in company.run("status", ExitCode.FAILED)
    assert "expires" not in company.run("bootstrap --yes")
    company.assert_served(issued)
    company.cluster.green_status()
