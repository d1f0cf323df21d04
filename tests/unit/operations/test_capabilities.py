"""The table of capabilities: the manual agrees with it, and commands ask it before they act."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from mesosctl.apps.operations import exec as app_exec
from mesosctl.clients.docker_session import DockerSession
from mesosctl.clients.task_session import TaskAgent, TaskSession
from mesosctl.errors import RefusedError
from mesosctl.facts.mesos import MesosFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import CAPABILITIES, Capability, Clusterd, MarathonKind, MesosKind
from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Data, Znode
from mesosctl.operations.recovery.restore import check_marathon_kind

ROOT = Path(__file__).parents[3]
PHRASES = {
    "Scheduled jobs": Capability.JOBS,
    "User accounts": Capability.USERS,
    "trusted less than masters": Capability.USERS,
    "Secrets as environment variables": Capability.SECRETS,
    "Secrets as files": Capability.SECRET_FILES,
    "Secrets in Docker": Capability.DOCKER_SECRETS,
    "Docker registries": Capability.REGISTRY_LOGINS,
    "Ingress": Capability.INGRESS,
    "DNS names": Capability.NAMES,
    "trash": Capability.TRASH,
    "Memory limits": Capability.TASK_LIMITS,
    "`app exec` in Docker apps without SSH": Capability.DOCKER_EXEC,
    "restart of Docker": Capability.DOCKER_RESTART,
    "cgroup v2": Capability.DOCKER_ON_CGROUP_V2,
    "image provisioner": Capability.IMAGES_AND_CNI,
    "CNI": Capability.IMAGES_AND_CNI,
    "modules": Capability.MODULES,
}
APP_DIFFERENCES = ("without `exec`", "an image's `USER`")
"""The rows that have no capability, because no command depends on them. Only the bundled runtime has them."""


def cluster_with(distribution):
    host = Host(name="h1", address="192.0.2.1", roles=frozenset({Role.MASTER, Role.MARATHON, Role.AGENT}))
    return Cluster(name="c", hosts=(host,), path=Path("i"), state_dir=Path("s"), distribution=distribution)


def cell(capability, mesos):
    if capability in CAPABILITIES[MarathonKind.BUNDLED] - CAPABILITIES[MarathonKind.APACHE]:
        return "yes" if mesos is MesosKind.BUNDLED else "with the bundled Marathon"
    return "yes" if capability in CAPABILITIES[mesos] else "no"


def test_the_manual_agrees_with_the_table():
    table = (ROOT / "docs/distributions.md").read_text().partition("| feature |")[2].partition("\n\n")[0]
    checked = set()
    for row in table.splitlines()[2:]:
        subject, *cells = row.strip("| ").split(" | ")
        named = {capability for phrase, capability in PHRASES.items() if phrase in subject}
        if any(phrase in subject for phrase in APP_DIFFERENCES):
            assert cells == ["yes", "no", "no"], subject
        else:
            assert named or "no" not in cells, subject
        for capability in named:
            assert cells == [cell(capability, mesos) for mesos in MesosKind], capability
        checked |= named
    assert checked == set(PHRASES.values())


def test_only_the_table_compares_the_distribution_with_bundled():
    sources = (ROOT / "mesosctl").rglob("*.py")
    comparing = [path.name for path in sources if re.search('distribution [!=]= "bundled"', path.read_text())]
    assert comparing == ["distribution.py"]


REGISTRY = {trees.REGISTRY: Znode(b"1")}


@pytest.mark.parametrize(
    ("distribution", "own_marathon", "backup", "refusal"),
    [
        ("bundled", "", Data(mesos=REGISTRY, marathon=REGISTRY), ""),
        ("preinstalled", "", Data(mesos={}, marathon=REGISTRY), ""),
        (Clusterd(), "", Data(mesos={}, marathon=REGISTRY), ""),
        (Clusterd(), "apache", Data(mesos={}, marathon={}), ""),
        (Clusterd(), "apache", Data(mesos={}, marathon=REGISTRY), "this one has Apache's Marathon"),
        (Clusterd(), "", Data(mesos={}, marathon={}), "this one has the bundled Marathon"),
        ("bundled", "", Data(mesos={}, marathon={}), "this one has the bundled Marathon"),
        (Clusterd(), "", Data(mesos=REGISTRY, marathon=REGISTRY), ""),
    ],
)
def test_restore_needs_the_same_kind_of_marathon(monkeypatch, distribution, own_marathon, backup, refusal):
    monkeypatch.setattr(trees, "list_app_versions", lambda data: {"/web": ""})
    facts = {"h1": SimpleNamespace(mesos=MesosFacts(preinstalled_runtimes={"marathon": own_marathon}))}
    if refusal:
        with pytest.raises(RefusedError, match=refusal):
            check_marathon_kind(cluster_with(distribution), facts, backup)
    else:
        check_marathon_kind(cluster_with(distribution), facts, backup)


def test_exec_needs_ssh_only_for_docker_tasks_of_other_agents(monkeypatch):
    instance = SimpleNamespace(task="web.1", tasks=["web.1"], containers=(), short="1", host="h1")
    app = SimpleNamespace(id="/web", instances=[instance], instance=lambda name: instance)
    monkeypatch.setattr(app_exec, "find_app_or_pod", lambda *_: None)
    monkeypatch.setattr(app_exec.specs, "state_of", lambda *_: app)
    monkeypatch.setattr(app_exec, "make_agent_client_factory", lambda *_: object)

    def entered(distribution, container_type):
        task = {"id": "web.1", "state": "TASK_RUNNING", "container": {"type": container_type}}
        monkeypatch.setattr(TaskAgent, "_list_tasks", lambda agent: [({"container": "c1"}, task)])
        connection = SimpleNamespace(cluster=cluster_with(distribution), marathon=None, format_command=str)
        return type(app_exec.find_exec_target(connection, "web", instance="h1", container=None, agent_user=None).open())

    assert entered("bundled", "DOCKER") == entered(Clusterd(), "MESOS") == TaskSession
    assert entered(Clusterd(), "DOCKER") == DockerSession
