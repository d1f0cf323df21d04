"""The components that mesosctl sets up on hosts, and the stages in which it applies them.

Each component is a module with a pure function `resources(cluster, host, facts)`. The function returns the files,
packages and services that the host should have. It never contacts a host.

This package contains:

    the basic installation   proxy/, docker/, selinux.py, ssh/, mesos/, marathon/, zookeeper/
    further services         ingress/ (the load balancer), names/ (DNS names of apps), monitoring/
    further host settings    firewall/, network/, packages/, system/
    protection of data       safety_checks/, record/, identity.py
    data about the services  component.py, components.py, ports.py, memory.py, status.py, sections/ (inventory keys)
    queries before an edit   installed.py
    the wording of plans     purposes.py
    the order in a stage     order.py
    helpers                  common/, and optional_roles.py, which drops the roles that a host cannot run
"""

import functools
import importlib
from enum import Enum, auto
from typing import Protocol, cast

from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen
lazy from mesosctl.facts import Facts
lazy from mesosctl.resources.purposes import with_purpose
lazy from mesosctl.resources.types import Resource
lazy from mesosctl.tasks.common.unmanaged_files import omit_unmanaged_files
lazy from mesosctl.tasks.order import goes_first
lazy from mesosctl.tasks.purposes import PURPOSE_BY_COMPONENT


class ComponentModule(Protocol):
    """The interface of a component's module.

    A component that runs as a service is also described by a `Component` (see `component.py`).
    """

    TITLE: str

    def resources(self, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]: ...


class Effect(Enum):
    """What a command does to a component. Each effect has its own safety checks."""

    INSTALL = auto()
    """The command brings the component to the state that the inventory declares."""
    START = auto()
    """The command starts or restarts the component with the files that the host already has."""
    REMOVE = auto()


@frozen()
class Stage:
    """A group of components that must be in place on all hosts before the next stage begins.

    The components are applied in the order listed. `module_of` finds a component's module.
    """

    name: str
    title: str
    components: tuple[str, ...]
    quorum_role: Role | None = None
    """The role whose hosts form a quorum in this stage. Those hosts are restarted one at a time, to keep the quorum."""
    rolling_role: Role | None = None
    """A role whose hosts need no quorum, but are still restarted one at a time, with the leader last."""
    canary: bool = False
    """Whether one host restarts its service first, and the others follow only if that service comes up."""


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
        (
            *("balancers", "tools", "docker_repository", "docker", "java", "socat", "zookeeper_package"),
            *("mesos_package", "task_ports", "extra_packages"),
        ),
    ),
    Stage(
        "configure",
        "Configuration of ZooKeeper, Mesos and Marathon",
        ("identity", "zookeeper", "new_roles", "mesos", "mesos_service", "marathon"),
    ),
    Stage("zookeeper", "The ZooKeeper ensemble", ("zookeeper_service",), quorum_role=Role.ZOOKEEPER),
    Stage("masters", "The masters", ("mesos_master_service",), quorum_role=Role.MASTER),
    Stage("names", "Names and VIPs of apps", ("names_service",), canary=True),
    Stage("agents", "The agents", ("mesos_agent_service", "mesos_releases"), canary=True),
    Stage("marathons", "Marathon", ("marathon_service",), rolling_role=Role.MARATHON),
    Stage("ingress", "The ingress", ("ingress_service",), rolling_role=Role.INGRESS),
    Stage("monitoring", "Monitoring", ("monitoring_service",)),
    Stage("cleanup", "Frameworks' limits, and obsolete firewall rules", ("quotas", "firewall_cleanup")),
)
COMPONENT_NAMES = tuple(name for stage in STAGES for name in stage.components)


def get_stage(name: str) -> Stage:
    """Return the stage with this name, or raise KeyError."""
    return {stage.name: stage for stage in STAGES}[name]


MODULES = {
    "balancers": "packages.balancers",
    "docker": "docker_engine",
    "docker_repository": "docker.repository",
    "extra_packages": "packages.extra",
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
    "new_roles": "mesos.new_roles",
    "proxy": "proxy.configuration",
    "quotas": "mesos.quotas",
    "socat": "proxy.tools.socat",
    "ssh_keys": "ssh.keys",
    "task_ports": "firewall.task_port_filter",
    "tools": "packages.tools",
    "zookeeper": "zookeeper.configuration",
    "zookeeper_package": "zookeeper.package",
    "zookeeper_service": "zookeeper.service",
}
"""Maps a component's name to its module, relative to this package.

A component that is missing here has a module of the same name. The names differ from the modules' paths because Ansible
playbooks refer to the components by these names, so they must not change.
"""


@functools.cache
def module_of(name: str) -> ComponentModule:
    """Import and return the module of the component with this name."""
    return cast(ComponentModule, importlib.import_module(f"{__name__}.{MODULES.get(name, name)}"))


def resources_of_component(name: str, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources of one component on a host, without those for the inventory's `unmanaged_files`."""
    resources = module_of(name).resources(cluster, host, facts)
    if not cluster.unmanaged_files:
        return resources

    return omit_unmanaged_files(cluster, resources)


def resources_of(stage: Stage, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return all resources of a stage on a host, in the order in which they are applied. Each has a `purpose`."""
    resources: list[Resource] = []
    for name in stage.components:
        resources += with_purpose(PURPOSE_BY_COMPONENT[name], resources_of_component(name, cluster, host, facts))
    return sorted(resources, key=lambda item: not goes_first(item, facts))
