"""The README's inventory and commands on small labs, with every pair of the values in `site_table`."""

import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import HttpCredentials, expect

from mesosctl import lab
from tests.cluster.control_machines import ROOT, sh
from tests.cluster.sites import Site, site_of
from tests.helpers.sites import lab_proxy
from tests.helpers.sites.lab_proxy import LabProxy
from tests.helpers.sites.site_table import PAIRS, Control, Downloads, Layout, Listing, Login
from tests.helpers.waiting import eventually, wait_for_port
from tests.integration.browser import chromium, watched

pytestmark = pytest.mark.slow

HELLO = {"id": "/hello", "cmd": "echo hello from a task; sleep 3600", "cpus": 0.1, "mem": 32}


@pytest.mark.parametrize("layout", PAIRS, ids=str)
def test_the_chain_leads_to_a_verified_cluster_with_two_apps(layout: Layout, tmp_path: Path) -> None:
    with site_of("site", layout, 2, tmp_path) as site, ExitStack() as stack:
        proxies = []
        if layout.downloads is Downloads.PROXY:
            lab_proxy.cut_off(site.lab)
            address = site.lab.hosts[0].address
            proxies = [stack.enter_context(lab_proxy.running(address, tmp_path / name)) for name in ("old", "new")]

        masters = ["h1", "h2"] if layout.control is Control.BASTION else ["h1"]
        site.write_inventory(masters=masters, zookeepers=["h1"], slaves=["h2"], proxy=proxies and proxies[0].url)
        site.type("mesosctl bootstrap inventory.yaml")
        started = site.type("mesosctl start-cluster")
        assert re.search(r"status \S+: green", started)
        assert ("mesosctl ssh" in started) == (layout.control is Control.BASTION), "only there do pages need a tunnel"

        run_apps(site)
        if proxies:
            change_the_proxy(site, *proxies)
        assert " 0 failed" in site.type("mesosctl verify")
        site.type("mesosctl plan")

        if layout.control is Control.FIRST_MASTER:
            own_login = f"ssh -o BatchMode=yes -o StrictHostKeyChecking=accept-new {site.entries['h2']} id"
            assert f"({site.account})" in site.type(own_login)
        if (layout.listing, layout.control) == (Listing.ALIAS, Control.BASTION):
            use_every_kind_of_tunnel(site)


def change_the_proxy(site: Site, old: LabProxy, new: LabProxy) -> None:
    assert any("InRelease" in request for request in old.requests())
    site.type(f"sed -i 's|{old.url}|{new.url}|' inventory.yaml")
    lab_proxy.stop(old.folder)

    site.type("mesosctl proxy set")
    sh(site.lab, "h2", "apt-get -q update")
    assert any("InRelease" in request for request in new.requests())


def run_apps(site: Site) -> None:
    site.desk.save("hello.json", json.dumps(HELLO))
    assert "1 of 1 running" in site.type("mesosctl app apply hello.json")
    eventually(lambda: "hello from a task" in site.type("mesosctl app logs /hello"))

    lab.load(site.lab, "nginx", ["h2"])
    site.desk.save("nginx.json", (ROOT / "examples/nginx.json").read_text())
    [port] = set(re.findall(r":(3\d{4})\b", site.type("mesosctl app apply nginx.json")))
    eventually(lambda: "Welcome to nginx!" in site.page(f"http://{site.lab.host('h2').address}:{port}/"))


def use_every_kind_of_tunnel(site: Site) -> None:
    assert "from inside" in site.type("mesosctl app exec /hello -- echo from inside </dev/null")
    site.type("mesosctl doctor")
    site.type("PHRASE=only-for-this-test mesosctl backup cluster.backup --passphrase env:PHRASE")
    for command in ("nodes", "tasks", "volume list", "secret list", "job list", "api /v2/apps"):
        site.type(f"mesosctl {command}")

    with pages_forwarded(site) as (marathon, master):
        password = next(site.desk.folder.glob(".local/state/mesosctl/*/operator-password"))
        curl = f"curl --fail --silent --noproxy '*' --cacert {password.with_name('ca.pem')}"
        curl += f" --user operator:$(cat {password})"
        assert "/hello" in site.type(f"{curl} {marathon}/v2/apps")
        assert "hello" in site.type(f"{curl} {master}/tasks")
        assert_pages_show_apps(marathon, master, password.read_text().strip())


@contextmanager
def pages_forwarded(site: Site) -> Iterator[list[str]]:
    """Runs the command that `start-cluster` prints. Yields the addresses that it names."""
    screen = site.type("mesosctl start-cluster")
    [command] = re.findall(r"^ +(mesosctl ssh .*)", screen, re.MULTILINE)
    urls = re.findall(r"https://localhost:\d+", screen)
    desk = site.desk
    ssh = subprocess.Popen([*desk.runner, command], cwd=desk.folder, env=desk.environment, stdin=subprocess.DEVNULL)
    try:
        for url in urls:
            wait_for_port(int(url.rpartition(":")[2]), process=ssh)
        yield urls
    finally:
        ssh.terminate()
        ssh.wait()


def assert_pages_show_apps(marathon: str, master: str, password: str) -> None:
    """curl has verified the certificates, which Chromium could do only with a store of its own."""
    with chromium() as browser:
        login: HttpCredentials = {"username": "operator", "password": password}
        page = browser.new_context(http_credentials=login, ignore_https_errors=True).new_page()
        for url in (marathon, master):
            with watched(page):
                page.goto(url)
                expect(page.get_by_text("hello").first).to_be_visible()
            assert page.url.startswith(url)


def test_root_installs_a_single_host_as_localhost(tmp_path: Path) -> None:
    layout = Layout(Listing.ADDRESS, Control.FIRST_MASTER, Login.ROOT, Downloads.DIRECT)
    with site_of("alone", layout, 1, tmp_path) as site:
        site.desk.save("inventory.yaml", "masters: [localhost]\nslaves: [localhost]\n")
        site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes && mesosctl start-cluster")

        site.desk.save("hello.json", json.dumps(HELLO))
        assert "1 of 1 running" in site.type("mesosctl app apply hello.json")
        assert " 0 failed" in site.type("mesosctl verify")
        site.type("mesosctl plan")
