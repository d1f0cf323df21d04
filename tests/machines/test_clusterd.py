"""The life of a cluster with a genuine build of Clusterd, on machines that have their own kernel and cgroup v2.

Each test continues where the one before has ended.
"""

import json
import os
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from mesosctl.distribution import bundled
from mesosctl.errors import ExitCode
from tests.cluster import by_hand
from tests.cluster.apache.apache_scenario import Scenario, task_ids
from tests.cluster.apache.clusters import AGENTS, BY_HAND, ROLES, SPARE, start_cluster, start_old_cluster
from tests.cluster.conftest import Cluster
from tests.helpers.sites import unit_health
from tests.helpers.waiting import eventually
from tests.machines.clusterd import RESOURCES, make_machines

PACKAGE = os.environ.get("MESOSCTL_TESTS_CLUSTERD", "")
NO_PACKAGE = "needs a build of Clusterd with TLS for Debian 12: set MESOSCTL_TESTS_CLUSTERD to its .deb file"

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600), pytest.mark.skipif(not PACKAGE, reason=NO_PACKAGE)]

SIZE = {"cpus": 0.1, "mem": 32}
CHECKED_POD = {
    "id": "/checked",
    "containers": [
        {
            "name": "only",
            "resources": SIZE,
            "exec": {"command": {"shell": "echo here >mark && exec sleep 100000"}},
            "healthCheck": {"exec": {"command": {"shell": "test -e mark"}}, "delaySeconds": 0, "intervalSeconds": 10},
        }
    ],
}


@pytest.fixture(scope="module")
def hosts(tmp_path_factory):
    folder = tmp_path_factory.mktemp("machines")
    with make_machines(Path(PACKAGE), [*ROLES, SPARE, BY_HAND], folder) as made:
        with ThreadPoolExecutor() as pool:
            list(pool.map(made.start, [*ROLES, SPARE]))
        yield made
        unit_health.assert_healthy(made)
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def cluster(hosts, tmp_path_factory):
    folder = tmp_path_factory.mktemp("clusterd")
    started = start_cluster(hosts, folder, distribution=hosts.distribution, mesos={"agent": {"resources": RESOURCES}})
    for agent in AGENTS:
        hosts.host(agent).load_nginx()
    return started


@pytest.fixture
def old_cluster(hosts, tmp_path):
    started = start_old_cluster(hosts, tmp_path, mesos={"agent": {"resources": RESOURCES}})
    hosts.host(SPARE).load_nginx()
    return started


def deploy(cluster, definition, expect=0):
    file = cluster.inventory.with_name("definition.json")
    file.write_text(json.dumps(definition))
    done = cluster.mesosctl("app", "apply", str(file), "--yes", "--stable", "0", expect=expect)
    return done.stdout + done.stderr


class TestScenario(Scenario):
    pass


def test_the_hosts_have_only_cgroup_v2(cluster):
    assert {cluster.sh(host, "stat -f -c %T /sys/fs/cgroup") for host in ROLES} == {"cgroup2fs\n"}


def test_exec_and_command_checks_run_inside_commands_and_pods(cluster):
    """Both use the call that Clusterd turns off by default from 0.10.0 on."""
    deploy(cluster, CHECKED_POD)
    deploy(cluster, {"id": "/entered", "cmd": "echo here >mark && exec sleep 100000", **SIZE})

    for app in ("/checked", "/entered"):
        assert cluster.mesosctl("app", "exec", app, "--quiet", "--", "cat", "mark").stdout == "here\n"
        cluster.mesosctl("app", "destroy", app, "--yes")


def set_isolation(cluster, isolators):
    """Change the agents' isolators without losing a task, and return what `bootstrap` wrote to standard error."""
    before = task_ids(cluster)
    cluster.edit(lambda document: document["mesos"]["agent"].update(flags={"isolation": isolators}))
    warnings = cluster.mesosctl("bootstrap", "--yes").stderr
    cluster.green_status()
    assert task_ids(cluster) == before
    return warnings


def test_the_memory_isolator_limits_commands_but_breaks_pods_and_exec(cluster):
    """If a release of Clusterd repairs this, remove the inventory's warning and the manual's."""
    assert "pods cannot start" in set_isolation(cluster, "cgroups/cpu,cgroups/mem")

    show_limit = "cat /sys/fs/cgroup$(cut -d: -f3 /proc/self/cgroup | sed 's,/leaf$,,')/memory.max"
    deploy(cluster, {"id": "/limited", "cmd": f"{show_limit}; exec sleep 100000", "cpus": 0.1, "mem": 96})
    # The executor adds 32 MB.
    eventually(lambda: str(128 << 20) in cluster.mesosctl("app", "logs", "/limited").stdout)

    enter = ("app", "exec", "/limited", "--", "true")
    assert "remove cgroups/mem" in cluster.mesosctl(*enter, expect=125).stderr
    assert "keeps failing" in deploy(cluster, CHECKED_POD, expect=ExitCode.FAILED)

    assert "pods cannot start" not in set_isolation(cluster, "cgroups/cpu")
    cluster.mesosctl(*enter)
    deploy(cluster, CHECKED_POD)


def test_tasks_outlive_a_takeover(hosts, tmp_path, monkeypatch):
    hosts.start(BY_HAND)
    machine = hosts.host(BY_HAND)
    script = Path(__file__).with_name("clusterd_by_hand.sh").read_text()
    package = f"{hosts.mirror}/Debian/{Path(PACKAGE).name}"
    set_up = [*machine.ssh_command(), shlex.join(["sh", "-c", script, "by-hand", machine.address, package])]
    with bundled.ensure_bundle(by_hand.HOST, tmp_path / "bundles").path.open("rb") as release:
        subprocess.run(set_up, stdin=release, check=True)
    monkeypatch.setenv("HOME", str(by_hand.make_home(tmp_path, hosts.key, machine.write_known_hosts())))
    # `init --from` finds apt's proxy, and expects its password in a variable.
    monkeypatch.setattr("tests.cluster.conftest.PASSWORD", urlsplit(hosts.proxy).password)
    cluster = Cluster(hosts, tmp_path / "inventory.yaml")

    by_hand.take_over(cluster, BY_HAND)

    # The manual's next step gives the cluster the flags that Clusterd needs.
    before = task_ids(cluster)
    cluster.edit(lambda document: document.update(distribution={"name": "clusterd", "mirror": "none"}))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.green_status()
    assert task_ids(cluster) == before
    cluster.mesosctl("app", "restart", "/keep")
