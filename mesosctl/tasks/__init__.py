"""The components that mesosctl manages, and the stages in which they are applied.

A component is a module with a pure function `resources(cluster, host, facts)`, which returns the desired state of a
host and contacts none. A stage is finished on all its hosts before the next begins.

    the guide's chapters     proxy/, docker/, selinux.py, ssh/, mesos/, marathon/, zookeeper/
    further services         ingress/, names/, monitoring/
    further host settings    firewall/, network/, packages/, system/
    protection of data       safety_checks/, record/, identity.py, earlier_releases/

The rest describes components (`component.py`, `components.py`, `ports.py`, `status.py`, `sections/`), leaves out
those that a host cannot run (`optional_roles.py`), or is shared by them (`common/`).
"""

from __future__ import annotations

import functools
import importlib
from enum import Enum, auto
from typing import TYPE_CHECKING, Protocol, cast

from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen

if TYPE_CHECKING:
    from mesosctl.facts import Facts
    from mesosctl.resources.types import Resource


class ComponentModule(Protocol):
    """What the module of every component has. Those that run as services are also described by a `Component`."""

    TITLE: str

    def resources(self, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]: ...


class Effect(Enum):
    """What a run does to a component. Each effect has its own safety checks."""

    INSTALL = auto()
    """Brings it to the state that the inventory declares."""
    START = auto()
    """Starts or restarts it with the files that the host already has."""
    REMOVE = auto()


@frozen()
class Stage:
    """Components that are applied together, in this order. `MODULES` says where most of them are."""

    name: str
    title: str
    components: tuple[str, ...]
    quorum_role: Role | None = None
    """The role whose hosts are members of one voting service; they are restarted one at a time."""
    rolling_role: Role | None = None
    """The role whose hosts are restarted one at a time, the leader last, although one of them is enough."""
    canary: bool = False
    """Of the hosts whose service restarts, one goes first, and the others only if its service comes up."""


STAGES: tuple[Stage, ...] = (
    Stage("access", "SSH access among the nodes", ("ssh_keys",)),
    Stage(
        "prepare",
        "Host names, firewall, limits, SELinux and proxies",
        ("lost_hosts", "hosts_file", "firewall", "limits", "needrestart", "selinux", "proxy"),
    ),
    Stage(
        "packages",
        "Software",
        ("balancers", "tools", "docker_repository", "docker", "java", "socat", "zookeeper_package", "mesos_package"),
    ),
    Stage(
        "configure",
        "Configuration of ZooKeeper, Mesos and Marathon",
        ("identity", "zookeeper", "mesos", "mesos_service", "marathon"),
    ),
    Stage("zookeeper", "The ZooKeeper ensemble", ("zookeeper_service",), quorum_role=Role.ZOOKEEPER),
    Stage("masters", "The masters", ("mesos_master_service",), quorum_role=Role.MASTER),
    Stage("names", "Names and VIPs of apps", ("names_service",), canary=True),
    Stage("agents", "The agents", ("mesos_agent_service", "mesos_releases"), canary=True),
    Stage("marathons", "Marathon", ("marathon_service",), rolling_role=Role.MARATHON),
    Stage("ingress", "The ingress", ("ingress_service",), rolling_role=Role.INGRESS),
    Stage("monitoring", "Monitoring", ("monitoring_service",)),
    Stage("cleanup", "Obsolete firewall rules", ("firewall_cleanup",)),
)
COMPONENT_NAMES = tuple(name for stage in STAGES for name in stage.components)


def stage(name: str) -> Stage:
    """The stage of that name; KeyError when there is none."""
    for item in STAGES:
        if item.name == name:
            return item
    raise KeyError(name)


MODULES = {
    "balancers": "packages.balancers",
    "docker": "docker.engine",
    "docker_repository": "docker.repository",
    "firewall": "firewall.opening",
    "firewall_cleanup": "firewall.closing",
    "hosts_file": "network.hosts_file",
    "ingress_service": "ingress.service",
    "java": "system.java",
    "limits": "system.limits",
    "lost_hosts": "network.lost_hosts",
    "marathon": "marathon.configuration",
    "marathon_service": "marathon.service",
    "mesos": "mesos.configuration",
    "mesos_agent_service": "mesos.agent",
    "mesos_master_service": "mesos.master",
    "mesos_package": "mesos.package",
    "mesos_releases": "mesos.releases",
    "mesos_service": "mesos.service",
    "monitoring_service": "monitoring.service",
    "names_service": "names.service",
    "needrestart": "system.needrestart",
    "proxy": "proxy.tools",
    "socat": "proxy.socat",
    "ssh_keys": "ssh.keys",
    "tools": "packages.tools",
    "zookeeper": "zookeeper.configuration",
    "zookeeper_package": "zookeeper.package",
    "zookeeper_service": "zookeeper.service",
}
"""The modules that are not named like their component. Ansible playbooks use the names of the components."""


@functools.cache
def module_of(name: str) -> ComponentModule:
    """The module of the component with that name."""
    return cast(ComponentModule, importlib.import_module(f"{__name__}.{MODULES.get(name, name)}"))


def resources_of(stage: Stage, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """All resources of a stage on a host, in the order in which they are applied."""
    return [resource for name in stage.components for resource in module_of(name).resources(cluster, host, facts)]
