"""The README's inventory and commands, typed as they stand there, on five hosts whose only way out is a proxy.

Only the lists differ. `make test-programs` uses hosts that have the large packages; bare ones are `slow`.
"""

import json
import os
import re
import shutil
import xml.etree.ElementTree as Xml
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest
import yaml

from mesosctl import lab
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster import guide_commands, proxy_site
from tests.cluster.desk import Desk
from tests.cluster.proxy_site import PASSWORD, USER
from tests.cluster.rhel import mock_host
from tests.cluster.sites import Site, arranged, site_of
from tests.helpers.sites import lab_proxy
from tests.helpers.sites.lab_proxy import LabProxy
from tests.helpers.sites.site_table import GATE, Control, Downloads, Layout, Listing, Login
from tests.helpers.tiers.demo import readme_inventory
from tests.helpers.waiting import eventually

ROOT = Path(__file__).parents[3]
CLONE = ("README.md", "CHANGELOG.md", "pyproject.toml", "mesosctl", "examples", "docs")
"""What of the repository the commands need."""
INSTALL = "pipx install --python python3.15 ."
BOOTSTRAP = "mesosctl bootstrap inventory.yaml"
START = "mesosctl start-cluster"
SET_PROXY = "mesosctl proxy set"
VERIFY = "mesosctl verify --junit report.xml"
PLAN = "mesosctl plan"
RUN_NGINX = "mesosctl app apply examples/nginx.json"
AGENTS = ("h4", "h5")
AS_PRINTED = Layout(Listing.ADDRESS, Control.BESIDE, Login.ROOT, Downloads.PROXY)


def test_the_readme_has_these_commands() -> None:
    lines = re.findall(r"^ {4}((?:pipx|mesosctl) .*)", (ROOT / "README.md").read_text(), re.MULTILINE)
    commands = [line.partition(" #")[0].strip() for line in lines]
    assert commands[:4] == [INSTALL, BOOTSTRAP, START, f"{SET_PROXY} http://new.example.com:8080/"]


@pytest.fixture
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Site]:
    """The one lab of `make test-programs`. With `make_lab` this test would belong to `make test-hosts`."""
    layout, kind = request.param
    with ExitStack() as stack:
        if kind == "rhel":
            made = stack.enter_context(arranged(stack.enter_context(mock_host.rhel_lab("readme", 5)), layout, tmp_path))
        else:
            made = stack.enter_context(site_of("readme", layout, 5, tmp_path, kind))
        lab_proxy.cut_off(made.lab)
        yield made


def at(layout: Layout, kind: str, *marks: pytest.MarkDecorator) -> Any:
    return pytest.param((layout, kind), id=str(kind), marks=marks)


@pytest.fixture
def proxies(site: Site, tmp_path: Path) -> Iterator[list[LabProxy]]:
    with ExitStack() as stack:
        address = site.lab.hosts[0].address
        yield [stack.enter_context(lab_proxy.running(address, tmp_path / name)) for name in ("proxy1", "proxy2")]


@pytest.fixture
def desk(site: Site, tmp_path: Path) -> Desk:
    """A clone of the repository, and a person who has never logged in to any host."""
    clone = tmp_path / "mesosctl"
    clone.mkdir()
    for name in CLONE:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, clone / name, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy(ROOT / name, clone / name)

    environment = {
        **{name: value for name, value in site.desk.environment.items() if name != "PYTHONPATH"},
        "PIPX_HOME": str(tmp_path / "pipx"),
        "PIPX_BIN_DIR": str(tmp_path / "bin"),
        "PATH": os.pathsep.join([str(tmp_path / "bin"), site.desk.environment["PATH"]]),
    }
    return replace(site.desk, folder=clone, environment=environment)


def format_inventory(site: Site, proxy: str) -> str:
    return readme_inventory(list(site.entries.values()), proxy)


def install(desk: Desk) -> None:
    """With the real home, which has pip's settings and cache."""
    Desk(desk.folder, {**desk.environment, "HOME": str(Path.home())}).type(INSTALL)


def bootstrap_and_start(desk: Desk, site: Site) -> None:
    screen = desk.type(BOOTSTRAP)
    assert f"Are these {len(site.lab.hosts)} fingerprints correct?" in screen
    for said in ("Preflight checks of 5 new hosts passed.", "5 hosts changed"):
        assert said in screen

    # Only slow steps are reported as in progress, so the number of those lines depends on the machine.
    log = [line for line in screen.partition("Make these changes?")[2].splitlines() if "in progress on" not in line]
    assert len(log) <= 60
    assert re.search(r"status \S+: green", desk.type(START))


def verify(desk: Desk, site: Site) -> None:
    assert "0 failed" in desk.type(VERIFY)
    report = Xml.parse(desk.folder / "report.xml").getroot()
    problems = {suite.get("name"): (suite.get("failures"), suite.get("errors")) for suite in report}
    assert problems == dict.fromkeys([*site.entries.values(), "cluster"], ("0", "0"))

    state = f"{site.lab.host('h1').address}:5050/state"
    assert site.status_of(f"https://{state}") == 401, "the defaults are secured"
    assert site.page(f"http://{state}") == ""


def run_nginx(desk: Desk, site: Site) -> None:
    lab.load(site.lab, "nginx", AGENTS)
    screen = desk.type(RUN_NGINX)
    assert "1 of 1 running" in screen

    [(place, port)] = set(re.findall(r"([\w.-]+):(3\d{4})\b", screen))
    [agent] = (name for name in AGENTS if place in (site.entries[name], site.lab.host(name).address))
    eventually(
        lambda: "<title>Welcome to nginx!</title>" in site.page(f"http://{site.lab.host(agent).address}:{port}/")
    )


def run_fetching_app(desk: Desk, uri: str) -> None:
    """The app fetches a file, and calls a master by name. wget reads only the task's variables, not its own file."""
    call = "wget --no-config --no-check-certificate -q -t 1 -O /dev/null https://master.mesos:5050/health"
    command = f"{call}; echo status $?; exec env -i /bin/sleep 3600"  # like Redis, it then hides its variables
    app = {"id": "/fetching", "cmd": command, "cpus": 0.1, "mem": 64, "fetch": [{"uri": uri}]}
    (desk.folder / "fetching.json").write_text(json.dumps(app))
    desk.type("mesosctl app apply fetching.json")


def reverse_the_lists(desk: Desk) -> None:
    inventory = desk.folder / "inventory.yaml"
    before = inventory.read_text()
    inventory.write_text(re.sub(r"(?<=\[).*(?=\])", lambda match: ", ".join(match[0].split(", ")[::-1]), before))
    assert inventory.read_text() != before


@pytest.mark.parametrize(
    "site", [at(GATE["readme"], ImageKind.BAKED), at(AS_PRINTED, ImageKind.PLAIN, pytest.mark.slow)], indirect=True
)
def test_the_inventory_and_the_commands_make_a_cluster(site: Site, proxies: list[LabProxy], desk: Desk) -> None:
    hosts = site.lab
    first, second = proxies
    inventory = desk.folder / "inventory.yaml"
    inventory.write_text(format_inventory(site, first.url))
    assert len([line for line in inventory.read_text().splitlines() if not line.startswith("#")]) == 3
    install(desk)
    refusal = desk.type(f"{BOOTSTRAP} --yes", ExitCode.FAILED)
    assert "5 of 5 hosts failed" in refusal
    assert refusal.count("[host-key-unknown]") == 1, "a failure that the hosts share is printed once"

    bootstrap_and_start(desk, site)
    assert any("InRelease" in request for request in first.requests())
    if hosts.image == ImageKind.PLAIN:
        assert sum("/docker.io_" in request for request in first.requests()) == 2
    verify(desk, site)
    guide_commands.assert_commands_help(hosts, "h1", guide_commands.ACCOUNT)

    index = re.findall(r"GET (\S+/InRelease)", "\n".join(first.requests()))[0]
    run_fetching_app(desk, index)

    inventory.write_text(inventory.read_text().replace(first.url, second.url))
    lab_proxy.stop(first.folder)
    assert "mesosctl app restart /fetching" in desk.type(SET_PROXY)
    by_the_proxy_test = sum(index in request for request in second.requests())
    for host in site.entries:
        assert hosts.exec(host, ["wget", "-q", "-O", "/dev/null", index]).returncode == 0
    assert sum(index in request for request in second.requests()) == by_the_proxy_test + 5
    assert hosts.exec("h1", ["wget", "-q", "--no-proxy", "--tries=1", "-O", "/dev/null", index]).returncode != 0
    desk.type("mesosctl app restart /fetching")
    assert sum(index in request for request in second.requests()) == by_the_proxy_test + 6
    eventually(lambda: "status 0" in desk.type("mesosctl app logs /fetching"))

    run_nginx(desk, site)
    reverse_the_lists(desk)
    desk.type(PLAN)


@pytest.mark.slow
@pytest.mark.parametrize("site", [at(AS_PRINTED, ImageKind.BAKED)], indirect=True)
def test_the_same_file_works_through_ansible(
    site: Site, proxies: list[LabProxy], desk: Desk, tmp_path_factory: pytest.TempPathFactory
) -> None:
    # Below the desk's home, the path of a socket would be too long.
    desk.environment = {**desk.environment, "ANSIBLE_SSH_CONTROL_PATH_DIR": str(tmp_path_factory.mktemp("ssh"))}
    inventory = desk.folder / "inventory.yaml"
    inventory.write_text(format_inventory(site, proxies[0].url))
    play = f"cd {ROOT / 'roles'} && MESOSCTL_INVENTORY={inventory} ansible-playbook site.yml </dev/null | cat"
    desk.type("mesosctl hosts trust")
    assert desk.type(f"set -o pipefail; {play}").count("failed=0") == 5
    assert "name" in yaml.safe_load(inventory.read_text())
    desk.type(PLAN)
    verify(desk, site)
    run_nginx(desk, site)

    reverse_the_lists(desk)
    assert desk.type(f"set -o pipefail; {play}").count("changed=0") == 5


@pytest.mark.slow
@pytest.mark.parametrize("site", [at(AS_PRINTED, "rhel")], indirect=True)
def test_the_same_file_works_on_the_rhel_family(site: Site, desk: Desk, tmp_path: Path) -> None:
    """Two more lines lead to the local mirrors that stand in for the internet; a third says what this kernel has."""
    hosts = site.lab
    with proxy_site.site(hosts, tmp_path) as mirrors:
        server = f"{mirrors.outside}:{mirrors.web_port}"
        mock_host.serve(hosts, mirrors)
        mock_host.mirror_zookeeper(mirrors.folder / "apache", tmp_path / "code")
        desk.environment = {**desk.environment, "PYTHONPATH": str(tmp_path / "code")}
        for host in hosts.hosts:
            mock_host.use_repository(hosts, host.name, server)
        proxy = f"http://{USER}:{quote(PASSWORD, safe='')}@{mirrors.outside}:{mirrors.gate_port}/"
        (desk.folder / "inventory.yaml").write_text(
            format_inventory(site, proxy)
            + f"docker: {{repository: 'http://{server}/docker'}}\nzookeeper: {{mirror: 'http://{server}/apache'}}\n"
            + "selinux: disabled\n"
        )
        # These hosts also get Docker's repository, ZooKeeper's tarball and a setting for SELinux.
        bootstrap_and_start(desk, site)
        assert mirrors.way("/rocky/") == "proxy"
        verify(desk, site)
        run_nginx(desk, site)
        reverse_the_lists(desk)
        desk.type(PLAN)
