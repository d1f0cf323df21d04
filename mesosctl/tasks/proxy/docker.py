"""The guide's chapter "Docker Proxy": the proxy through which the engine of an agent pulls images.

The guide writes /etc/sysconfig/docker, which the units of current packages no longer read. So the proxy goes into a
drop-in of the unit, and into that file only where it counts. Format: Environment= and EnvironmentFile= of
systemd.exec(5).
"""

from __future__ import annotations

from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.docker import containers, restart
from mesosctl.tasks.proxy import docker_nodes
from mesosctl.templates import render

DROP_IN = "/etc/systemd/system/docker.service.d/http-proxy.conf"
SYSCONFIG = "/etc/sysconfig/docker"
DEBIAN_DEFAULTS = "/etc/default/docker"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    is_on = cluster.proxy.configured and cluster.proxy.tools.docker and host.has(Role.AGENT)
    files = [_drop_in(cluster, facts, is_on=is_on), *_environment_blocks(cluster, facts, is_on=is_on)]

    desired: list[Resource] = []
    for file in files:
        desired += _without_restart_for_nodes(cluster, facts, file)
    desired = list(dict.fromkeys(desired))  # both files may have added the same note

    # Docker reads the proxy only at its start. A host that is no longer an agent restarts it to remove the proxy.
    if host.has(Role.AGENT) or facts.docker_engine.running:
        desired += restart.resources(facts, fails_tasks=containers.fail_with_engine(cluster, host))
    return desired


def _drop_in(cluster: Cluster, facts: Facts, *, is_on: bool) -> Resource:
    service = facts.docker_engine.service
    path = DROP_IN.replace("docker.service", f"{service}.service")

    if not is_on or facts.init != "systemd":
        return FileReverted(path=path, notify=(service,))
    return File(path=path, content=_drop_in_text(cluster), mode="0600", notify=(service,))


def _environment_blocks(cluster: Cluster, facts: Facts, *, is_on: bool) -> list[Resource]:
    """Our block in Docker's file of variables, if the host has such a file that counts."""
    has_init_script = facts.init != "systemd"
    if has_init_script:
        path = SYSCONFIG if facts.family == "redhat" else DEBIAN_DEFAULTS
    elif SYSCONFIG in facts.docker_unit_files:
        path = SYSCONFIG  # the unit reads it, and the proxy in it would override the drop-in
    else:
        return []

    content = _environment_text(cluster, export=has_init_script) if is_on else ""
    return [Block(path=path, name="proxy", content=content, mode="0600", notify=(facts.docker_engine.service,))]


def _without_restart_for_nodes(cluster: Cluster, facts: Facts, file: Resource) -> list[Resource]:
    """One of Docker's files, with its restart postponed if only the nodes in NO_PROXY change. See `docker_nodes`."""
    if not isinstance(file, File | Block) or not file.content:
        return [file]
    present = facts.proxy_files.docker.get(file.path, "")
    if not docker_nodes.differs_only_in_nodes(cluster, present, file.content):
        return [file]

    desired: list[Resource] = [replace(file, notify=(), postponed=file.notify)]

    drop_in_changes = isinstance(file, File) and present != file.content
    if drop_in_changes:
        desired.append(docker_nodes.unit_reload(facts.docker_engine.service))

    nodes_change = docker_nodes.exceptions_in(present) != docker_nodes.exceptions_in(file.content)
    if nodes_change and facts.docker_engine.running:
        desired.append(docker_nodes.announcement())
    return desired


@once_per_cluster
def _drop_in_text(cluster: Cluster) -> str:
    return render(
        DROP_IN,
        proxy_url.urls(cluster.proxy),
        no_proxy=no_proxy.for_docker(cluster),
        node_count=len(no_proxy.nodes_for_docker(cluster)),
    )


@once_per_cluster
def _environment_text(cluster: Cluster, *, export: bool) -> str:
    """`export`: a shell reads the file, not systemd."""
    return render(
        SYSCONFIG,
        proxy_url.urls(cluster.proxy),
        no_proxy=no_proxy.for_docker(cluster),
        node_count=len(no_proxy.nodes_for_docker(cluster)),
        export=export,
    )
