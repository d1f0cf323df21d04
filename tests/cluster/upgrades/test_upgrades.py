"""The life of a cluster that the last release set up: upgraded, rolled back, secured, rotated, restored and recovered.

The tests run in this order on one cluster, and none of them may cost a task or a volume. Only the disasters at the end
may cost a ZooKeeper session.
"""

import signal
import subprocess
import sys

import pytest

from mesosctl import __version__
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from mesosctl.tasks.mesos.releases import FORMER_LINK
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize, released
from tests.cluster.sites import site_of
from tests.cluster.workload import DATABASE, VOLUMES, WEB, Workload
from tests.helpers.releases import LAST_RELEASE
from tests.helpers.sites import unit_health
from tests.helpers.sites.site_table import GATE
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.hosts

ROLES = {"h1": "zookeeper master marathon agent", "h2": "zookeeper agent", "h3": "zookeeper"}
INSTALLED = "readlink /opt/mesos/current; cat /usr/local/etc/mesos/mesos-agent-env.sh"
LIBRARY_FILE = "/opt/mesos/current/lib/mesosctl/lib/python*/site-packages/aiohttp/web.py"
TRUSTED = "cat /etc/zookeeper/conf/truststore.pem"


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("upgrades")
    with site_of("upgrades", GATE["upgrades"], 3, folder) as site:
        yield Cluster(site.lab, folder / "inventory.yaml", site=site)


@pytest.fixture(scope="module")
def previous(cluster):
    """The cluster, operated with the last release, which has set it up."""
    previous = initialize(released(cluster, LAST_RELEASE, cluster.inventory.parent), ROLES, "--open")
    previous.edit(lambda document: document.update(marathon=VOLUMES))
    previous.mesosctl("bootstrap", "--yes")
    previous.mesosctl("start-cluster")
    return previous


@pytest.fixture(scope="module")
def workload(cluster, previous):
    return Workload(cluster)


def agent_flags(cluster, **flags):
    cluster.edit(lambda document: document.update(mesos={"agent": {"flags": flags}}))


def installed(cluster):
    return [cluster.sh(host, INSTALLED) for host in ("h1", "h2")]


def interrupt(cluster, *arguments, after):
    """Run a command, and press Ctrl-C once it has printed a text."""
    command = cluster.command(sys.executable, "-m", "mesosctl", *arguments, "--yes", "--verbose")
    with subprocess.Popen(command, env=cluster.environment(), stdout=subprocess.PIPE, text=True) as process:
        assert any(after in line for line in process.stdout)
        process.send_signal(signal.SIGINT)
        process.communicate()
    assert process.returncode == ExitCode.INTERRUPTED


def test_a_failed_canary_is_rolled_back_and_the_others_are_left_alone(cluster, previous, workload):
    before = installed(cluster)
    agent = cluster.sh("h2", "systemctl show -p MainPID mesos-agent")
    agent_flags(cluster, credential="/nowhere")
    with workload.unharmed():
        try:
            hosts = cluster.report("upgrade", "--yes", expect=ExitCode.FAILED)["hosts"]
        finally:
            agent_flags(cluster)
        failures = {name: host["failure"]["cause"] for name, host in hosts.items() if host["failure"]}
        assert failures == {"h1": "keeps-ending"}
    assert installed(cluster) == before
    assert cluster.sh("h2", "systemctl show -p MainPID mesos-agent") == agent
    assert previous.report("plan")["counts"]["pending"] == 0


def test_the_last_release_takes_over_again_after_a_rollback(cluster, previous, workload):
    before = installed(cluster)
    with workload.unharmed():
        agent_flags(cluster, gc_delay="8days")
        interrupt(cluster, "upgrade", after="== configure")
        refused = cluster.mesosctl("upgrade", "--finalize", "--yes", expect=ExitCode.REFUSED).stderr
        assert "marathon must still restart" in refused
        cluster.mesosctl("upgrade", "--to", __version__, "--yes")
        assert all(__version__ in host and "8days" in host for host in installed(cluster))
        assert "mesosctl rollback" in cluster.status_text()
        workload.run({**WEB, "id": "/later", "cmd": "sleep 100003", "instances": 1})
        later = workload.tasks("/later")

        agent_flags(cluster, gc_delay="9days")
        assert "not finalized" in cluster.mesosctl("upgrade", "--yes", expect=ExitCode.REFUSED).stderr
        agent_flags(cluster)
        cluster.mesosctl("rollback", "--yes")
        cluster.mesosctl("rollback", "--yes", expect=ExitCode.REFUSED)
    assert installed(cluster) == before
    assert workload.tasks("/later") == later, "the last release reads what this one has stored"
    assert previous.report("plan")["counts"]["pending"] == 0


def test_bootstrap_upgrades_with_a_canary_and_can_be_finalized(cluster, workload):
    with workload.unharmed():
        screen = cluster.mesosctl("bootstrap", "--yes").stdout
        assert f"Mesos: {LAST_RELEASE} → {__version__}\nCanary: h1." in screen

        cluster.sh("h2", f"rm {LIBRARY_FILE} && systemctl restart --no-block mesos-agent")
        changed = cluster.changed("bootstrap", "--yes")
        assert {change.split()[0] for change in changed} == {"h2"}
        assert LAST_RELEASE in cluster.sh("h2", f"ls {LIBRARY_FILE} && readlink {FORMER_LINK}"), (
            "a repair is no upgrade"
        )

        cluster.mesosctl("rollback", "--dry-run", expect=ExitCode.CHANGES_PENDING)
        cluster.mesosctl("upgrade", "--finalize", "--yes")
        cluster.mesosctl("rollback", "--yes", expect=ExitCode.REFUSED)
    cluster.mesosctl("plan")


def test_an_inventory_of_another_cluster_with_the_same_name_is_refused(cluster):
    ours = cluster.inventory.read_bytes()
    cluster.edit(lambda document: document.update(hosts={"h1": document["hosts"]["h1"]}))
    name = load_inventory(cluster.inventory, require_secrets=False).name
    try:
        refused = cluster.mesosctl("reset", "--data", "--yes-really", name, expect=ExitCode.REFUSED)
    finally:
        cluster.inventory.write_bytes(ours)
    assert "[other-cluster]" in refused.stderr


def test_secure_continues_after_an_interruption(cluster, workload):
    with workload.unharmed():
        interrupt(cluster, "secure", after="zookeeper TLS used done")
        cluster.mesosctl("secure", "--yes")
    for host in ROLES:
        settings = cluster.sh(host, "cat /etc/zookeeper/conf/zoo.cfg").split()
        assert {"sslQuorum=true", "portUnification=false"} <= set(settings)
    cluster.mesosctl("plan")


def test_lost_secrets_are_recovered_from_the_hosts_and_rotated(cluster, workload):
    """This is the rotation of `secure --rotate`, which the slow tier runs by itself."""
    before = cluster.sh("h3", TRUSTED)
    state = ClusterState(load_inventory(cluster.inventory, require_secrets=False).state_dir)
    with workload.unharmed():
        for path in (state.secrets, state.authorities, state.password):
            path.unlink()
        assert cluster.changed("bootstrap", "--limit", "h3", "--yes") == []
        cluster.mesosctl("recover", "secrets", "--yes")
    assert before not in cluster.sh("h3", TRUSTED)
    cluster.mesosctl("plan")
    cluster.comes_to_break(set())


def test_a_backup_brings_back_a_destroyed_app(cluster, workload, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "correct horse")
    backup = (str(tmp_path / "cluster.backup"), "--passphrase", "env:PASSPHRASE", "--yes")
    with workload.unharmed():
        workload.run({**WEB, "id": "/old", "cmd": "sleep 100003", "instances": 1})
        cluster.mesosctl("backup", *backup, expect=ExitCode.FAILED)  # it lacks the volume
        cluster.mesosctl("app", "destroy", "/old", "--yes")
        workload.run({**WEB, "id": "/new", "cmd": "sleep 100003", "instances": 1})
        assert "/new" in cluster.mesosctl("restore", *backup, expect=ExitCode.REFUSED).stderr
        cluster.mesosctl("restore", *backup, "--accept", "lost-apps")
    eventually(lambda: len(workload.tasks("/old")) == 1)
    assert "/new" not in cluster.mesosctl("app", "list").stdout


def test_the_survivor_of_three_servers_becomes_the_ensemble(cluster, workload):
    unit_health.exempt_hosts(cluster.lab, "h2", "h3", reason="they return to a cluster that has shut them out")
    with workload.surviving(leaving="h2"):
        cluster.lab.stop("h2")
        cluster.lab.stop("h3")
        cluster.mesosctl("recover", "quorum", "h2", "h3", "--yes")
        cluster.lab.start("h2")
        cluster.lab.start("h3")
    assert cluster.green_status()["ensemble"]["members"] == 1
    cluster.sh("h1", "ls /var/lib/zookeeper/before-recovery-*/log.*")


def test_a_backup_takes_over_the_tasks_after_zookeeper_lost_its_data(cluster, workload, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "correct horse")
    backup = (str(tmp_path / "cluster.backup"), "--passphrase", "env:PASSPHRASE", "--yes")
    with workload.surviving():
        cluster.mesosctl("backup", *backup, expect=ExitCode.FAILED)  # it lacks the volume
        workload.run({**DATABASE, "id": "/newer", "cmd": "sleep 100003"})
        cluster.sh("h1", "systemctl stop zookeeper && rm -r /var/lib/zookeeper/version-2")
        assert "mesosctl restore FILE" in cluster.mesosctl("start-cluster", expect=ExitCode.REFUSED).stderr
        refused = cluster.report("restore", *backup, "--accept", "lost-apps", expect=ExitCode.REFUSED)
        assert [each["app"] for each in (*refused["ending_tasks"], *refused["released_volumes"])] == ["/newer"] * 2
        cluster.mesosctl("restore", *backup, "--accept", "lost-apps", "--accept", "lost-volumes")
        assert "newer" not in cluster.sh("h1", "ls /var/lib/mesos/agent/volumes/roles/marathon")
