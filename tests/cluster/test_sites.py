"""The README's inventory and commands at ordinary sites, whose hosts have no way out but a proxy."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import HttpCredentials, expect

from mesosctl import lab
from mesosctl.lab import ImageKind, Lab
from tests import lab_proxy
from tests.cluster import sites
from tests.cluster.sites import ROOT, Site
from tests.conftest import temporary_lab
from tests.integration.browser import chromium, watched
from tests.waiting import eventually, wait_for_port

pytestmark = pytest.mark.slow

HELLO = {"id": "/hello", "cmd": "echo hello from a task; sleep 3600", "cpus": 0.1, "mem": 32}


@contextmanager
def running_cluster(
    make_site: Callable[[Lab, Path], AbstractContextManager[Site]], folder: Path, *, hosts: int, masters: list[str]
) -> Iterator[Site]:
    """Goes from bare hosts to a verified cluster with two apps, whose agent is h2."""
    with temporary_lab("site", hosts, ImageKind.BAKED) as made, make_site(made, folder) as site:
        lab_proxy.cut_off(made)
        address = made.hosts[0].address
        with lab_proxy.running(address, folder / "old") as old, lab_proxy.running(address, folder / "new") as new:
            site.write_inventory(masters=masters, zookeepers=["h1"], slaves=["h2"], proxy=old.url)
            site.type("mesosctl bootstrap inventory.yaml")
            assert any("InRelease" in request for request in old.requests())
            assert re.search(r"status \S+: green", site.type("mesosctl start-cluster"))

            run_apps(site)

            site.type(f"sed -i 's|{old.url}|{new.url}|' inventory.yaml")
            lab_proxy.stop(old.folder)
            site.type("mesosctl proxy set")
            sites.sh(made, "h2", "apt-get -q update")
            assert any("InRelease" in request for request in new.requests())

            assert " 0 failed" in site.type("mesosctl verify")
            site.type("mesosctl plan")
            yield site


def run_apps(site: Site) -> None:
    site.write("hello.json", json.dumps(HELLO))
    assert "1 of 1 running" in site.type("mesosctl app apply hello.json")
    eventually(lambda: "hello from a task" in site.type("mesosctl app logs /hello"))

    lab.load(site.lab, "nginx", ["h2"])
    site.write("nginx.json", (ROOT / "examples/nginx.json").read_text())
    [port] = set(re.findall(r":(3\d{4})\b", site.type("mesosctl app apply nginx.json")))
    fetch = ["curl", "--silent", "--noproxy", "*", f"http://{site.lab.host('h2').address}:{port}/"]
    eventually(lambda: b"Welcome to nginx!" in site.lab.exec("h1", fetch).stdout)


def test_hosts_are_listed_by_names_of_a_name_server(tmp_path: Path) -> None:
    with running_cluster(sites.with_names, tmp_path, hosts=2, masters=["h1"]) as site:
        assert sites.sh(site.lab, "h2", f"getent hosts {site.entries['h2']}").startswith("127.0.1.1")
        assert "mesosctl ssh" not in site.type("mesosctl status"), "the pages open without a tunnel"


def test_root_runs_mesosctl_on_the_first_master(tmp_path: Path) -> None:
    with running_cluster(sites.on_first_master, tmp_path, hosts=2, masters=["h1"]) as site:
        own_login = f"ssh -o BatchMode=yes -o StrictHostKeyChecking=accept-new {site.entries['h2']} id"
        assert "uid=0(root)" in site.type(own_login)


def test_hosts_are_aliases_behind_a_bastion_without_root_logins(tmp_path: Path) -> None:
    with running_cluster(sites.behind_bastion, tmp_path, hosts=3, masters=["h1", "h2"]) as site:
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
    with temporary_lab("alone", 1, ImageKind.BAKED) as made, sites.on_first_master(made, tmp_path) as site:
        site.write("inventory.yaml", "masters: [localhost]\nslaves: [localhost]\n")
        site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes && mesosctl start-cluster")

        site.write("hello.json", json.dumps(HELLO))
        assert "1 of 1 running" in site.type("mesosctl app apply hello.json")
        assert " 0 failed" in site.type("mesosctl verify")
        site.type("mesosctl plan")
