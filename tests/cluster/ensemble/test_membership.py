"""A secured cluster grows, has its hosts drained, replaced and removed, and shrinks again.

The tests run in this order on one cluster. Tasks move only off a host that leaves, and ZooKeeper sessions last.
"""

import pytest
import yaml
from kazoo.exceptions import NoAuthError

from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.model import NODE_KEY
from mesosctl.model.state import ClusterState
from tests.bench.budgets import assert_within_budgets
from tests.cluster import intruder
from tests.cluster.accounts import colleague
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize
from tests.cluster.sites import site_of
from tests.cluster.updates import started, update_on, version
from tests.cluster.workload import DATABASE, Workload
from tests.helpers.sites import unit_health
from tests.helpers.sites.site_table import GATE
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.hosts

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent", "h3": "agent"}
OURS = "/var/lib/mesosctl /var/lib/mesos /opt/mesos /usr/local/etc/mesos /etc/zookeeper/conf/zoo.cfg"


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    """One server and two further agents; h4 and h5 are spare."""
    folder = tmp_path_factory.mktemp("membership")
    with site_of("membership", GATE["membership"], 5, folder) as site:
        cluster = initialize(Cluster(site.lab, folder / "inventory.yaml", site=site), ROLES)
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        yield cluster


@pytest.fixture(scope="module")
def workload(cluster):
    return Workload(cluster)


def spare(cluster, name):
    return f"{name}={cluster.entry(name)}"


def servers(cluster):
    """The hosts of ZooKeeper's serving members, which are those of the masters too."""
    status = cluster.status()
    members, masters = ({*status[key]["leaders"], *status[key]["followers"]} for key in ("ensemble", "masters"))
    assert members == masters
    return members


def test_runs_without_changes_stay_within_their_budgets(cluster):
    assert_within_budgets(cluster)


def test_root_on_an_agent_only_host_finds_nothing_that_gives_more_than_the_names(cluster, workload):
    assert intruder.secrets_on(cluster, "h3") == {"agent@h3", "key of agent@h3", "mesosctl-names"}
    _, password = intruder.credential_of(cluster, "h3")
    requests = [
        ("h1", 5050, "GET /state"),
        ("h1", 5050, "PUT /weights"),
        ("h1", 5050, "POST /api/v1/scheduler"),
        ("h1", 8080, "GET /v2/apps"),
        ("h2", 5051, "GET /state"),
        ("h2", 5051, "GET /metrics/snapshot"),
        ("h2", 5051, "POST /api/v1/executor"),
    ]
    for name in ("agent@h3", "agent@h2", "agent", "operator", "mesosctl-metrics"):
        statuses = {request: intruder.status_of(cluster, *request, (name, password), "{}") for request in requests}
        assert {*statuses.values()} <= intruder.REFUSED, (name, statuses)
    names = ("mesosctl-names", intruder.all_secrets(cluster)["mesosctl-names"])
    assert {intruder.status_of(cluster, *request, names, "{}") for request in requests} <= intruder.REFUSED
    with cluster.client() as zookeeper:
        zookeeper.add_auth("digest", f"mesos:{password}")
        for path in ("/new", "/zookeeper/new", "/zookeeper/quota/new", "/mesos/new", "/marathon/new"):
            with pytest.raises(NoAuthError):
                zookeeper.create(path)


def test_a_user_works_until_it_is_removed_and_its_refusals_are_audited(cluster, workload):
    login = ("ci", cluster.report("user", "add", "ci", "--level", "deploy", "--group", "/shop")["password"])
    requests = [("h1", 8080, "GET /v2/apps"), ("h1", 5050, "GET /state"), ("h1", 8080, "DELETE /v2/apps/web")]
    assert [intruder.status_of(cluster, *request, login, "{}") for request in requests] == [200, 200, 403]
    (refusal,) = cluster.report("audit", "--login", "ci")
    assert (refusal["object"], refusal["result"]) == ("/v2/apps/web", "refused")
    cluster.mesosctl("user", "remove", "ci", "--yes")
    assert {intruder.status_of(cluster, *request, login, "{}") for request in requests} == {401}
    assert cluster.sh("h1", "ps -o user:20= -p $(pgrep -fx 'sleep 100002')").strip() == "mesos-task"


def test_the_nodes_key_runs_the_start_scripts_and_nothing_else(cluster):
    assert "can only start and stop Mesos" in cluster.sh("h1", f"! ssh -i /root/{NODE_KEY} -o BatchMode=yes h2 id 2>&1")
    assert cluster.sh("h1", "/usr/local/sbin/mesos-start-cluster.sh").count("Starting") == 4


def test_a_drained_agent_loses_its_tasks_to_others(cluster, workload):
    busy = max(workload.tasks("/web").values())
    with workload.unharmed(leaving=busy):
        assert f"{busy} is drained" in cluster.mesosctl("drain", busy, "--yes").stdout
    assert cluster.status()["masters"]["drained"] == [busy]
    assert "already drained" in cluster.mesosctl("drain", busy, "--yes").stdout
    cluster.mesosctl("undrain", busy)
    assert cluster.status()["masters"]["drained"] == []


def test_one_server_becomes_three(cluster, workload):
    cluster.assign(h2="zookeeper master agent", h3="zookeeper master agent")
    with workload.unharmed():
        cluster.mesosctl("bootstrap", "--yes")
    assert servers(cluster) == {"h1", "h2", "h3"}


def test_a_server_is_patched_and_rebooted(cluster, workload):
    boot = started(cluster, "h3")
    with update_on(cluster, "h3", script="touch /run/reboot-required"), workload.unharmed(leaving="h3"):
        assert cluster.report("patch", "--limit", "h3", "--yes")["rebooted"] == ["h3"]
        assert version(cluster, "h3") == "2"
    assert started(cluster, "h3") != boot
    assert cluster.status()["masters"]["drained"] == []


def starts(cluster, host):
    """The tasks that have started on the volume of /moving, if that is on this host."""
    return cluster.sh(host, "cat /var/lib/mesos/agent/volumes/roles/*/moving*/starts 2>/dev/null || :").split()


def test_a_running_server_is_replaced_and_its_volume_moves(cluster, workload):
    command = DATABASE["cmd"].replace("100002", "100003")
    workload.run({**DATABASE, "id": "/moving", "cmd": command, "constraints": [["hostname", "LIKE", "h3|h4"]]})
    [first] = eventually(lambda: starts(cluster, "h3"))

    with workload.unharmed(leaving="h3"):
        cluster.mesosctl("replace", "h3", spare(cluster, "h4"), "--yes")

    assert servers(cluster) == {"h1", "h2", "h4"}
    assert cluster.sh("h3", f"ls -d {OURS} 2>/dev/null || :") == ""
    [second] = workload.tasks("/moving")
    eventually(lambda: starts(cluster, "h4") == [first, second])
    cluster.mesosctl("app", "destroy", "/moving", "--yes")


def ids(cluster, *names):
    return [int(cluster.sh(name, "cat /var/lib/zookeeper/myid")) for name in names]


def list_hosts(cluster, masters, agents):
    """Write the inventory with lists instead of `hosts`, in this order."""
    document = yaml.safe_load(cluster.inventory.read_text())
    settings = {key: value for key, value in document.items() if key not in ("hosts", "masters", "agents", "marathons")}
    lines = [
        f"masters: [{', '.join(spare(cluster, name) for name in masters)}]  # and ZooKeeper",
        f"agents: {', '.join(agents)}",
        "marathons: h1",
    ]
    cluster.inventory.write_text(yaml.safe_dump(settings) + "\n".join(lines) + "\n")


def test_lists_keep_the_ids_in_any_order(cluster, workload):
    list_hosts(cluster, ["h4", "h1", "h2"], ["h1", "h2", "h4"])
    with workload.unharmed():
        assert sorted(cluster.changed("bootstrap", "--yes")) == [
            f"{name} record of {what}"
            for name in ("h1", "h2", "h4")
            for what in ("members and certificates", "the cluster")
        ]
    list_hosts(cluster, ["h2", "h4", "h1"], ["h4", "h2", "h1"])
    state = ClusterState(load_inventory(cluster.inventory).state_dir)
    for cached in (state.learned, state.record):  # only the hosts know the ids
        cached.unlink()
    cluster.mesosctl("plan")
    assert ids(cluster, "h1", "h2", "h4") == [1, 2, 4]


def test_a_dead_server_is_replaced_and_stays_out_when_it_returns(cluster, workload):
    unit_health.exempt_hosts(cluster.lab, "h4", reason="it returns with a revoked credential")
    credential = intruder.credential_of(cluster, "h4")
    assert intruder.knows_agent(cluster, "h1", credential)
    with workload.unharmed(leaving="h4"):
        cluster.lab.stop("h4")
        screen = cluster.mesosctl("replace", "h4", spare(cluster, "h5"), "--force", "--yes").stdout
        cluster.lab.start("h4")
    assert "h4: revoked the credential agent@h4 and its certificate" in screen
    assert "Next: mesosctl secure --rotate" in screen
    assert not any(intruder.knows_agent(cluster, master, credential) for master in ("h1", "h2", "h5"))
    assert servers(cluster) == {"h1", "h2", "h5"}
    assert ids(cluster, "h1", "h2", "h5") == [1, 2, 5]
    masters = ", ".join(spare(cluster, name) for name in ("h2", "h5", "h1"))
    assert f"masters: [{masters}]  # and ZooKeeper\n" in cluster.inventory.read_text()
    cluster.mesosctl("plan")


def test_a_server_that_a_colleague_removes_keeps_nothing(cluster, workload, tmp_path):
    ben = colleague(cluster, tmp_path)
    before = ben.inventory.read_text()
    plan = ben.mesosctl("remove", "h5", "--dry-run", expect=ExitCode.CHANGES_PENDING).stdout
    assert "h5 will leave; the members will be h1, h2" in plan
    assert ben.inventory.read_text() == before

    with workload.unharmed(leaving="h5"):
        ben.mesosctl("remove", "h5", "--yes")
        cluster.inventory.write_text(ben.inventory.read_text())  # as `git pull` would

    cluster.mesosctl("plan")
    assert servers(cluster) == {"h1", "h2"}
    assert cluster.sh("h5", f"ls -d {OURS} 2>/dev/null || :") == ""


def test_two_servers_become_one(cluster, workload):
    list_hosts(cluster, ["h1"], ["h1", spare(cluster, "h2")])
    with workload.unharmed():
        cluster.mesosctl("bootstrap", "--yes")
    assert servers(cluster) == {"h1"}
    assert "retired_ids 2 3 4 5\n" in cluster.sh("h1", "cat /var/lib/mesosctl/cluster")
    cluster.sh("h2", "test ! -e /etc/zookeeper/conf/keystore.pem")
    cluster.mesosctl("plan")


def test_a_stopped_cluster_starts_with_its_apps(cluster, workload):
    assert len(cluster.changed("stop-cluster", "--yes")) == 7, (
        "ZooKeeper, the master, Marathon, two agents and their names"
    )
    assert not cluster.status()["green"]
    assert len(cluster.changed("start-cluster")) == 7
    assert cluster.status()["marathon"]["apps"] == 2
