"""Refuses hosts for which no software is available."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.tasks.mesos.python import python_of, runs_bundled
from mesosctl.tasks.proxy import maven
from mesosctl.tasks.zookeeper import package

SERVICES = {Role.MASTER: "mesos-master", Role.AGENT: "mesos-agent", Role.MARATHON: "marathon"}
OLDEST_KERNEL = 4, 12
"""For the bundled agent, which reads /proc/thread-self (Linux 3.17) and /proc/PID/ns/pid_for_children (4.12)."""


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from _without_program(cluster, facts)
    yield from _old_kernels(cluster, facts)
    for host in cluster.hosts:
        system = facts.get(host.name)
        if not system:
            continue
        if host.has(Role.ZOOKEEPER) and _pinned_replaces_server(cluster, system):
            yield Problem(
                "zookeeper-package",
                (host.name,),
                f"no ZooKeeper package exists for {system.os_id or 'this system'}, and release "
                f"{package.PINNED_VERSION} would replace the server that was set up here",
                "set zookeeper.tarball to the release that it runs, with location and sha256",
                may_be_accepted=True,
            )
        if runs_bundled(cluster, host, system) and not python_of(system):
            yield Problem(
                "mesos-python",
                (host.name,),
                f"the runtime needs Python 3.11 or newer, and neither the host nor {system.os_id or 'its system'} "
                f"{system.os_version} has one",
                "install one as python3.11, python3.12 or later, or set another distribution in the inventory",
            )


def maven_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    for name, system in facts.items():
        for path, reason in maven.unmergeable(cluster, system).items():
            yield Problem(
                "maven-settings",
                (name,),
                f"the proxy cannot be merged into {path}: {reason}",
                "repair or remove that file, or set proxy.tools.maven to false",
            )


def _pinned_replaces_server(cluster: Cluster, facts: Facts) -> bool:
    """Whether a server that mesosctl did not install would get a version that nobody has chosen."""
    is_pinned = not cluster.zookeeper.tarball and package.release(cluster, facts) is not None
    is_foreign = facts.zookeeper.config != "absent" and not facts.zookeeper.ours
    return is_pinned and is_foreign and facts.zookeeper.version != package.PINNED_VERSION


def _old_kernels(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """It may be accepted, because vendors port features back to older kernels."""
    for host in cluster.with_role(Role.AGENT):
        if host.name not in facts or not runs_bundled(cluster, host, facts[host.name]):
            continue
        kernel = facts[host.name].kernel
        if (match := re.match(r"(\d+)\.(\d+)", kernel)) and (int(match[1]), int(match[2])) < OLDEST_KERNEL:
            yield Problem(
                "mesos-kernel",
                (host.name,),
                f"the bundled agent needs Linux {OLDEST_KERNEL[0]}.{OLDEST_KERNEL[1]} or newer to run tasks, and the "
                f"host has {kernel}",
                "boot a newer kernel, give the role agent to another host, or set `distribution` to a build of Apache "
                "Mesos",
                may_be_accepted=True,
            )


def _without_program(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """A running server would be stopped, and the service that replaces it could not start."""
    if cluster.distribution != "preinstalled":
        return
    for role, service in SERVICES.items():
        hosts = {host.name: facts[host.name].mesos for host in cluster.with_role(role) if host.name in facts}
        missing = [
            name for name, mesos in hosts.items() if service in mesos.strangers and not mesos.present.get(service)
        ]
        if not missing:
            continue
        if role is Role.MARATHON:
            path, key = f"{cluster.marathon.home}/bin/start", "marathon.home"
        else:
            path, key = f"{cluster.mesos.prefix}/sbin/{service} (nor in bin)", "mesos.prefix"
        yield Problem(
            "mesos-program",
            tuple(missing),
            f"the service would run {path}, which does not exist",
            f"correct {key}; or make that file a script that passes its arguments to the program",
        )
