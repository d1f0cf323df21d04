"""Computes the files that mesosctl would write on a host, for `mesosctl render`. No host is contacted.

Each component, such as ZooKeeper or Mesos, declares its resources. This module picks out the files.

In some files, mesosctl manages only a block or a single line, and the rest of the file is unknown here. Such a block is
rendered as the file `PATH.block-NAME`, and such a line as `PATH.setting-KEY`.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Block, File, Resource, SettingLine
from mesosctl.support.frozen import frozen
from mesosctl.tasks import COMPONENT_NAMES, resources_of_component

HOST_SPECIFIC_COMPONENTS = frozenset(
    {"ssh_keys", "zookeeper", "mesos", "marathon", "task_ports", "ingress_service", "monitoring_service"}
)
"""Components whose files may differ between hosts with the same roles."""


@frozen()
class Rendered:
    """One file: its absolute path on the host, its content, and its mode in octal."""

    path: str
    content: str
    mode: str


def render_all_hosts(cluster: Cluster, facts: Facts) -> dict[str, list[Rendered]]:
    """Return the files of each host, by host name.

    Files that depend only on a host's roles are rendered once for all hosts with the same roles.
    """
    cache: dict[tuple[str, frozenset[Role]], list[Rendered]] = {}

    def render_cached(name: str, host: Host) -> list[Rendered]:
        if name in HOST_SPECIFIC_COMPONENTS or (name == "docker" and host.docker_settings):
            return render_component(name, cluster, host, facts)
        key = (name, host.roles)
        if key not in cache:
            cache[key] = render_component(name, cluster, host, facts)
        return cache[key]

    return {
        host.name: [file for name in COMPONENT_NAMES for file in render_cached(name, host)] for host in cluster.hosts
    }


def render_component(name: str, cluster: Cluster, host: Host, facts: Facts) -> list[Rendered]:
    """Return the files that one component writes on a host. Empty files are left out."""
    resources: list[Resource] = []
    for resource in resources_of_component(name, cluster, host, facts):
        resources += resource.files if isinstance(resource, FileCommand) else [resource]
    return [file for file in map(_render_resource, resources) if file and file.content]


def _render_resource(resource: Resource) -> Rendered | None:
    if isinstance(resource, File):
        return Rendered(resource.path, resource.content, resource.mode)
    if isinstance(resource, Block):
        return Rendered(f"{resource.path}.block-{resource.name}", resource.content, resource.mode)
    if isinstance(resource, SettingLine):
        return Rendered(f"{resource.path}.setting-{resource.key}", f"{resource.key}={resource.value}\n", "0644")
    return None
