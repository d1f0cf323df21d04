"""The guide's own commands on a default cluster.

The tests run in this order on one cluster. h3 has somebody else's zkCli.sh and zkServer.sh.
"""

import hashlib
import json
import os
import shlex
import subprocess

import pytest
import yaml

from mesosctl import lab
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.tasks.zookeeper.configuration import ZOO_CFG
from tests.cluster import zookeeper_release
from tests.cluster.conftest import Cluster, page
from tests.cluster.guide_commands import (
    ACCOUNT,
    ROOT,
    SERVERS,
    assert_commands_help,
    assert_port_advises_https,
    build_marathon_line,
    read_curl_line,
    type_on,
)
from tests.cluster.sites import site_of
from tests.helpers.sites.site_table import Control, Downloads, Layout, Listing, Login
from tests.helpers.waiting import eventually
from tests.integration.browser import chromium

pytestmark = pytest.mark.slow

HOSTS = ("h1", "h2", "h3")
FOREIGN = ("/usr/local/bin/zkCli.sh", "/usr/bin/zkServer.sh")
OUR_FILES = "ls -d /usr/local/bin/zk*.sh /etc/zookeeper/cli /etc/zookeeper/conf/zookeeper-env.sh 2>/dev/null; true"


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("scripts")
    layout = Layout(Listing.ADDRESS, Control.BESIDE, Login.ROOT, Downloads.DIRECT)
    with site_of("scripts", layout, 3, folder) as site:
        cluster = Cluster(site.lab, folder / "inventory.yaml", site=site)
        entries = [cluster.entry(host) for host in HOSTS]
        lists = {"masters": entries[:1], "zookeepers": entries, "agents": entries[1:2]}
        cluster.inventory.write_text(yaml.safe_dump({"name": "scripts", **lists, "ssh": cluster.ssh_settings()}))
        for path in FOREIGN:
            cluster.sh("h3", f"printf '#!/bin/sh\\necho theirs\\n' >{path} && chmod 755 {path}")
        cluster.mesosctl("hosts", "trust", "--yes")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        yield cluster


def test_a_server_has_the_scripts(cluster):
    assert len(cluster.sh("h1", OUR_FILES).split()) == 4


@pytest.mark.parametrize("user", ["root", ACCOUNT])
def test_the_commands_work_or_print_one_line(cluster, user):
    assert_commands_help(cluster.lab, "h1", user)
    assert_port_advises_https(cluster.lab, "h1", f"{cluster.entry('h2')}:5051")

    for command, expected in {"start-foreground": 1, "print-cmd": 0, "version": 0, "start other.cfg": 1, "": 1}.items():
        status, output = type_on(cluster.lab, "h1", f"zkServer.sh {command}", user)
        assert (status, len(output.splitlines())) == (expected, 1), output
        assert "${" not in output

    for server in ("localhost:2181", cluster.servers()):
        assert "marathon" in type_on(cluster.lab, "h1", f"zkCli.sh -server {server} ls /", user)[1]


def test_only_root_can_log_in_with_the_line_of_the_manual(cluster):
    manual = (ROOT / "docs/migrating.md").read_text()
    [line] = (line.strip() for line in manual.splitlines() if line.endswith("| zkCli.sh"))
    status, output = type_on(cluster.lab, "h1", line)
    assert (status, "Insufficient permission" in output) == (0, False), output
    assert "Insufficient permission" in type_on(cluster.lab, "h1", line, ACCOUNT)[1]


def test_somebody_elses_scripts_are_neither_replaced_nor_hidden(cluster):
    assert type_on(cluster.lab, "h3", "zkCli.sh; zkServer.sh") == (0, "theirs\ntheirs\n")


def test_a_browser_shows_the_advice(cluster):
    endpoint = f"{cluster.entry('h1')}:8080"
    with chromium("--no-proxy-server") as browser:
        tab = browser.new_page()
        tab.goto(f"http://{endpoint}")
        assert tab.inner_text("body").strip() == f"This port accepts only HTTPS: use https://{endpoint}/ instead."


def test_the_manuals_curl_line_runs_nginx(cluster):
    lab.load(cluster.lab, "nginx", ["h2"])
    state = load_inventory(cluster.inventory).state_dir
    line = read_curl_line().replace("~/.local/state/mesosctl/CLUSTER", shlex.quote(str(state)))
    done = subprocess.run(
        ["sh", "-c", line.replace("master_ip", cluster.entry("h1"))],
        cwd=ROOT / "examples",
        env={**os.environ, "no_proxy": "*"},
        input=(state / "operator-password").read_text().strip() + "\n",
        start_new_session=True,  # without a terminal, curl reads the password from standard input
        capture_output=True,
        text=True,
        check=True,
    )
    assert json.loads(done.stdout)["id"] == "/nginx"
    eventually(lambda: cluster.sh("h2", "docker ps --quiet --filter ancestor=nginx"))


def test_only_root_stops_and_starts_zookeeper(cluster):
    advice = "ZooKeeper is a service here, and only root can {0} it: sudo systemctl {0} zookeeper\n"
    assert type_on(cluster.lab, "h2", "zkServer.sh stop", ACCOUNT) == (1, advice.format("stop"))
    assert type_on(cluster.lab, "h2", "zkServer.sh stop") == (0, "The service zookeeper has stopped.\n")
    for user in ("root", ACCOUNT):
        status, output = type_on(cluster.lab, "h2", "zkServer.sh status", user)
        assert (status, output.startswith("ZooKeeper is stopped")) == (1, True), output

    assert type_on(cluster.lab, "h2", "zkServer.sh start", ACCOUNT) == (1, advice.format("start"))
    assert type_on(cluster.lab, "h2", "zkServer.sh start") == (0, "The service zookeeper has started.\n")
    assert type_on(cluster.lab, "h2", "zkServer.sh restart") == (0, "The service zookeeper has restarted.\n")
    assert type_on(cluster.lab, "h2", "zkServer.sh status")[1].startswith(("Mode: ", "ZooKeeper is running"))
    eventually(lambda: type_on(cluster.lab, "h2", "zkServer.sh status")[0] == 0)


def test_a_server_that_keeps_crashing_is_reported_with_its_log(cluster):
    log = "/var/log/zookeeper/zookeeper.log"
    cluster.sh("h2", f"cp {ZOO_CFG} /root/zoo.cfg && sed -i 's/^tickTime=.*/tickTime=abc/' {ZOO_CFG}")
    try:
        for command, user in [("restart", "root"), ("start", "root"), ("status", "root"), ("status", ACCOUNT)]:
            status, output = type_on(cluster.lab, "h2", f"zkServer.sh {command}", user)
            assert (status, log in output, "To start it" in output) == (1, True, False), output
        assert "abc" in cluster.sh("h2", f"grep NumberFormatException {log}")
    finally:
        cluster.sh("h2", f"cat /root/zoo.cfg >{ZOO_CFG}")

    assert type_on(cluster.lab, "h2", "zkServer.sh restart") == (0, "The service zookeeper has restarted.\n")
    eventually(lambda: type_on(cluster.lab, "h2", "zkServer.sh status")[0] == 0)


def test_marathon_does_not_start_without_the_clusters_credentials(cluster):
    cluster.sh("h1", "systemctl stop marathon")
    for user in ("root", ACCOUNT):
        status, output = type_on(cluster.lab, "h1", build_marathon_line(cluster.entry("h1")), user)
        assert (status, len(output.splitlines())) == (107, 1), output
        assert "sudo systemctl start marathon" in output
    cluster.sh("h1", "systemctl start marathon")
    cluster.green_status()


@pytest.mark.parametrize("wrong", [2, 9])
def test_the_advice_for_a_wrong_myid_repairs_it(cluster, wrong):
    right = cluster.sh("h1", "cat /var/lib/zookeeper/myid").strip()
    cluster.sh("h1", f"echo {wrong} >/var/lib/zookeeper/myid")
    refusal = cluster.mesosctl("plan", expect=ExitCode.REFUSED).stderr
    cluster.sh("h1", f"echo {right} >/var/lib/zookeeper/myid")
    assert f"write {right} into /var/lib/zookeeper/myid" in refusal
    cluster.mesosctl("plan")


def test_the_commands_also_work_with_a_release_tarball(cluster, tmp_path):
    release = zookeeper_release.make(tmp_path)
    tarball = {"location": str(release), "sha256": hashlib.sha256(release.read_bytes()).hexdigest()}
    cluster.edit(lambda document: document.update(zookeeper={"tarball": tarball}))
    cluster.mesosctl("bootstrap", "--yes")
    assert "were changed or deleted" not in cluster.mesosctl("plan").stdout
    cluster.green_status()
    assert_commands_help(cluster.lab, "h1", ACCOUNT)

    as_in_the_guide = "cd /opt && ./zookeeper/bin/zkServer.sh start"
    assert type_on(cluster.lab, "h1", as_in_the_guide)[1].startswith("ZooKeeper is already running")
    assert type_on(cluster.lab, "h3", as_in_the_guide)[1].startswith("ZooKeeper is a service here")
    assert type_on(cluster.lab, "h1", SERVERS) == (0, "1\n1\n")


def test_reset_removes_only_our_scripts(cluster):
    cluster.mesosctl("reset", "--data", "--yes-really", "scripts")
    assert cluster.sh("h1", OUR_FILES + "; test ! -e /opt/zookeeper") == ""
    assert cluster.sh("h3", "; ".join(FOREIGN)) == "theirs\ntheirs\n"


def test_on_an_open_cluster_the_guides_line_replaces_a_stopped_marathon(cluster):
    address = cluster.entry("h1")
    inventory = {"name": "open", "masters": [address], "agents": [address], "secure": False}
    cluster.inventory.write_text(yaml.safe_dump({**inventory, "ssh": cluster.ssh_settings()}))
    cluster.mesosctl("hosts", "trust", "--yes")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")

    assert type_on(cluster.lab, "h1", "zkServer.sh status", ACCOUNT) == (0, "Mode: leader\n")
    assert "marathon" in type_on(cluster.lab, "h1", "zkCli.sh ls /", ACCOUNT)[1]
    assert type_on(cluster.lab, "h1", build_marathon_line(address))[1].startswith("Marathon is already running")

    cluster.sh("h1", "systemctl stop marathon")
    cluster.sh("h1", f"systemd-run --quiet --unit=by-hand sh -c {shlex.quote(build_marathon_line(address))}")
    eventually(lambda: "pong" in page(f"http://{address}:8080/ping"))
