"""The checks that `mesosctl verify` runs for the Mesos masters and agents: their settings, programs and services.

"The guide" below is the install guide (docs/migrating.md), the manual installation that mesosctl automates.
"""

from collections.abc import Sequence
from itertools import chain
from typing import Any
from urllib.parse import quote

import pytest
from testinfra.host import Host

from mesosctl.inspection.probes.agent_probes import AgentProbe, ProbeVerdict
from mesosctl.model import Cluster, DiskType, Role
from mesosctl.model import Host as Node
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.common import agent_hostname
from mesosctl.verify.checks import check
from mesosctl.verify.http import Ask, ask_leading_master
from mesosctl.verify.services import (
    assert_open_files_limit,
    assert_restarts_on_exit,
    assert_running,
    assert_starts_at_boot,
)

TITLE = "Mesos"


def get_config_dir(cluster: Cluster) -> str:
    """Return the folder of Mesos' environment files: PREFIX/etc/mesos, or /etc/mesos if the prefix is /usr."""
    return "/etc/mesos" if cluster.mesos.prefix == "/usr" else f"{cluster.mesos.prefix}/etc/mesos"


def read_flags(host: Host, cluster: Cluster, program: str) -> dict[str, str]:
    """Source `mesos-PROGRAM-env.sh` on the host, and return the flags that it exports as `MESOS_…` variables."""
    script = '[ -e "$0" ] || { echo "$0 is missing" >&2; exit 1; }; . "$0"; env'
    path = f"{get_config_dir(cluster)}/mesos-{program}-env.sh"
    # `env -i` starts with an empty environment. The path becomes the script's $0.
    text = host.check_output("env -i PATH=/usr/bin:/bin sh -c %s %s", script, path)

    pairs = (line.partition("=") for line in text.splitlines())
    return {name.removeprefix("MESOS_"): value for name, _, value in pairs if name.startswith("MESOS_")}


def list_zookeeper_servers(cluster: Cluster) -> list[str]:
    """Return a sorted list with each ZooKeeper server as `host:port`, which is the form used in a zk:// URL."""
    return sorted(format_host_port(node, cluster.zookeeper.client_port) for node in cluster.with_role(Role.ZOOKEEPER))


def format_host_port(node: Node, port: int) -> str:
    return f"{bracket_ipv6(node.address)}:{port}"


def parse_zk_url(url: str) -> tuple[list[str], str]:
    """Return the sorted servers and the path of a URL `zk://[user:password@]host:port,host:port/path`."""
    rest = url.removeprefix("zk://").rpartition("@")[2]
    names, _, path = rest.partition("/")
    return sorted(names.split(",")), f"/{path}"


def read_address_flag(host: Host, value: str) -> str:
    """Return the address that the flag `zk` or `master` specifies, given the flag's value.

    The value is normally the address itself. But a ZooKeeper URL with a password is kept in a file, and the value is
    `file://PATH`. In that case the file's content is returned.
    """
    return str(host.check_output("cat %s", value.removeprefix("file://"))) if value.startswith("file://") else value


def read_node_list(host: Host, cluster: Cluster, name: str) -> set[str]:
    """Return the addresses in the configuration file `name`, such as `masters` or `agents`."""
    text = host.check_output("cat %s", f"{get_config_dir(cluster)}/{name}")
    return {line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")}


def has_zookeeper(cluster: Cluster) -> bool:
    return bool(cluster.with_role(Role.ZOOKEEPER))


@check(Role.MASTER)
def test_master_environment(host: Host, cluster: Cluster) -> None:
    """mesos-master-env.sh has the declared directories and port"""
    actual = read_flags(host, cluster, "master")
    expected = {
        "work_dir": cluster.mesos.master.work_dir,
        "log_dir": cluster.mesos.log_dir,
        "port": str(cluster.mesos.master.port),
        **cluster.mesos.master.flags,
    }
    wrong = {name: actual.get(name, "") for name, value in expected.items() if actual.get(name, "") != value}
    assert not wrong, f"it has {wrong}"


@check(Role.AGENT)
def test_agent_environment(host: Host, node: Node, cluster: Cluster) -> None:
    """mesos-agent-env.sh has the declared directories, port and containerizers"""
    actual = read_flags(host, cluster, "agent")
    agent = cluster.agent(node)
    expected = {
        "work_dir": agent.work_dir,
        "log_dir": cluster.mesos.log_dir,
        "port": str(agent.port),
        "containerizers": ",".join(agent.containerizers),
        **agent.flags,
    }
    # Do not compare this flag. mesosctl may add TLS variables for Apache Mesos' executors to the flag, so its value can
    # differ from the inventory.
    expected.pop("executor_environment_variables", None)

    wrong = {name: actual.get(name, "") for name, value in expected.items() if actual.get(name, "") != value}
    assert not wrong, f"it has {wrong}"


@check(Role.AGENT)
def test_slave_environment(host: Host, cluster: Cluster) -> None:
    """mesos-slave-env.sh, the guide's name for the same file, has the same content"""
    agent_variables = read_flags(host, cluster, "agent")
    slave_variables = read_flags(host, cluster, "slave")
    assert agent_variables == slave_variables, "the two files differ"


@check(Role.MASTER)
def test_lists_of_nodes(host: Host, cluster: Cluster) -> None:
    """masters, slaves and agents list the nodes for the start scripts"""
    masters = {node.address for node in cluster.with_role(Role.MASTER)}
    agents = {node.address for node in cluster.with_role(Role.AGENT)}
    for name, expected in (("masters", masters), ("slaves", agents), ("agents", agents)):
        listed = read_node_list(host, cluster, name)
        assert listed == expected, f"{name} lists {', '.join(sorted(listed)) or 'nobody'}"


@check(Role.MASTER)
def test_start_scripts(host: Host, cluster: Cluster) -> None:
    """The guide's start and stop scripts exist"""
    targets = ("cluster", "masters", "agents", "slaves")
    names = [f"mesos-{verb}-{target}.sh" for verb in ("start", "stop") for target in targets]
    search = f"for name in {' '.join(names)}; do test -x %s/sbin/$name || echo $name; done"
    missing = host.check_output(search, cluster.mesos.prefix).split()
    assert not missing, f"missing in {cluster.mesos.prefix}/sbin: {', '.join(missing)}"


@check(Role.MASTER)
def test_master_program(host: Host, cluster: Cluster) -> None:
    """mesos-master is installed in the prefix and works"""
    version = host.run("%s --version", f"{cluster.mesos.prefix}/sbin/mesos-master")
    assert version.rc == 0, version.stderr.strip() or "it does not start"
    assert version.stdout.startswith("mesos "), f"it says {version.stdout.strip()!r}"


@check(Role.AGENT)
def test_agent_program(host: Host, cluster: Cluster) -> None:
    """mesos-agent is installed in the prefix and works"""
    version = host.run("%s --version", f"{cluster.mesos.prefix}/sbin/mesos-agent")
    assert version.rc == 0, version.stderr.strip() or "it does not start"
    assert version.stdout.startswith("mesos "), f"it says {version.stdout.strip()!r}"


@check(Role.MASTER)
def test_master_starts_with_the_host(host: Host) -> None:
    """The master starts with the host"""
    assert_starts_at_boot(host, "mesos-master")


@check(Role.MASTER)
def test_master_starts_again(host: Host) -> None:
    """The master starts again when its program ends"""
    assert_restarts_on_exit(host, "mesos-master")


@check(Role.AGENT)
def test_agent_starts_with_the_host(host: Host) -> None:
    """The agent starts with the host"""
    assert_starts_at_boot(host, "mesos-agent")


@check(Role.AGENT)
def test_agent_starts_again(host: Host) -> None:
    """The agent starts again when its program ends"""
    assert_restarts_on_exit(host, "mesos-agent")


@check(Role.MASTER)
def test_master_runs(host: Host, node: Node, cluster: Cluster, ask: Ask) -> None:
    """The master runs and is healthy"""
    assert_running(host, "mesos-master")
    assert_open_files_limit(host, "mesos-master", cluster.limits.nofile)
    answer = ask(node, Role.MASTER, "/health")
    assert answer.status == 200, f"/health answers {answer.status}"


@check(Role.AGENT)
def test_agent_runs(host: Host, node: Node, cluster: Cluster, ask: Ask) -> None:
    """The agent runs and is healthy"""
    assert_running(host, "mesos-agent")
    assert_open_files_limit(host, "mesos-agent", cluster.limits.nofile)
    answer = ask(node, Role.AGENT, "/health")
    assert answer.status == 200, f"/health answers {answer.status}"


@check(Role.AGENT)
def test_work_dir_survives_a_boot(host: Host, node: Node, cluster: Cluster) -> None:
    """The agent's work directory survives a reboot"""
    work_dir = cluster.agent(node).work_dir
    assert host.check_output("stat -f -c %%T %s", work_dir) != "tmpfs", f"{work_dir} is in memory"


@check(Role.AGENT)
def test_agent_master(host: Host, cluster: Cluster) -> None:
    """The agent uses the masters' address in ZooKeeper"""
    flags = read_flags(host, cluster, "agent")
    configured = read_address_flag(host, flags.get("master", ""))
    if has_zookeeper(cluster):
        assert parse_zk_url(configured) == (list_zookeeper_servers(cluster), cluster.mesos.zk_path), (
            "it looks for the masters elsewhere"
        )
    else:
        (master,) = cluster.with_role(Role.MASTER)
        assert configured == format_host_port(master, cluster.mesos.master.port), f"it looks at {configured}"


@check(Role.AGENT)
def test_registered(host: Host, node: Node, cluster: Cluster, ask: Ask) -> None:
    """The agent is registered and active with the leading master"""
    require_active_agent(host, node, cluster, ask)


def require_active_agent(host: Host, node: Node, cluster: Cluster, ask: Ask) -> Any:
    """Return the leading master's JSON entry for the agent on `node`.

    Fails unless the agent is registered and active.
    """
    # If every agent fetched the list of all agents, the work would grow with the square of their number. So first ask
    # only for the id that the agent has stored.
    state_dir = host.run("readlink %s", f"{cluster.agent(node).work_dir}/meta/slaves/latest").stdout.strip()
    if agent_id := state_dir.rpartition("/")[2]:
        for agent in ask_leading_master(ask, cluster, f"/slaves?slave_id={quote(agent_id)}").json["slaves"]:
            if agent["active"] and is_agent_of(node, agent, cluster):
                return agent

    agents = ask_leading_master(ask, cluster, "/slaves").json["slaves"]
    known = [agent for agent in agents if is_agent_of(node, agent, cluster)]
    assert known, "the leading master does not know it"
    active = [agent for agent in known if agent["active"]]
    assert active, "the leading master lists it as inactive"
    return active[0]


def is_agent_of(node: Node, agent: Any, cluster: Cluster) -> bool:
    """Whether an entry of the master's `/slaves` is the agent on `node`.

    If the inventory gives a host name instead of an IP address, we cannot know which IP address the agent has chosen.
    The host names are compared in that case.
    """
    if is_address(node.address):
        # `pid` is `slave(1)@IP:PORT`.
        return bool(agent["pid"].rpartition("@")[2] == format_host_port(node, cluster.mesos.agent.port))
    return bool(agent["hostname"] == agent_hostname(cluster, node))


def has_zones_or_disks(cluster: Cluster) -> bool:
    """Whether the inventory declares a zone, a region or extra disks for any agent."""
    return any(node.zone or node.region or cluster.agent(node).disks for node in cluster.with_role(Role.AGENT))


@check(Role.AGENT, when=has_zones_or_disks)
def test_zone_and_disks(host: Host, node: Node, cluster: Cluster, ask: Ask) -> None:
    """The agent has the declared zone, region and disks, and its MOUNT disks are mounted"""
    agent_entry = require_active_agent(host, node, cluster, ask)
    domain = agent_entry.get("domain", {}).get("fault_domain", {})
    for kind, name in (("zone", node.zone), ("region", node.region)):
        assert not name or domain.get(kind) == {"name": name}, f"it is not in the {kind} {name}"

    # Collect the source of each of the agent's resources, reserved or not. An extra disk has a source such as {"mount":
    # {"root": "/mnt/data"}}.
    resources = chain(agent_entry["unreserved_resources_full"], *agent_entry["reserved_resources_full"].values())
    disk_sources = [resource.get("disk", {}).get("source", {}) for resource in resources]
    for disk in cluster.agent(node).disks:
        assert any(source.get(disk.type) == {"root": disk.path} for source in disk_sources), f"it lacks {disk.path}"
        if disk.type is DiskType.MOUNT:
            assert host.run("mountpoint -q %s", disk.path).rc == 0, f"{disk.path} is not mounted"


@check(Role.AGENT, once=True)
def test_agents_run_a_task(agent_probes: Sequence[AgentProbe]) -> None:
    """Every agent launches a task and serves its log, and Marathon's hosts reach its port"""
    # A probe launches a test task on one agent. The probe's `verdict` is its result.
    failed = [f"{probe.host}: {probe.message}" for probe in agent_probes if probe.failed]
    assert not failed, "; ".join(failed)

    skipped = [f"{probe.host}: {probe.message}" for probe in agent_probes if probe.verdict is ProbeVerdict.NOT_PROBED]
    if skipped:
        pytest.skip(f"{len(agent_probes) - len(skipped)} passed; not probed: {'; '.join(skipped)}")
