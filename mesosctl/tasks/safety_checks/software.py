"""Checks that each host can get and run the software that the inventory declares for it.

The checks cover ZooKeeper's package, preinstalled programs and Maven's settings. They also cover the Python and the
kernel that mesosctl's own ("bundled") implementation of Mesos needs.
"""

import re
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.tasks.mesos.python import choose_python, runs_bundled
from mesosctl.tasks.proxy.tools import maven
from mesosctl.tasks.zookeeper import package

SERVICES = {Role.MASTER: "mesos-master", Role.AGENT: "mesos-agent", Role.MARATHON: "marathon"}
OLDEST_KERNEL = 4, 12
"""The oldest Linux that the bundled agent supports.

The agent reads /proc/thread-self, which came with 3.17, and /proc/PID/ns/pid_for_children, which came with 4.12.
"""


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield refusals for missing programs, old kernels, a ZooKeeper that would be replaced, and a missing Python."""
    yield from _check_preinstalled_programs(cluster, facts)
    yield from _check_kernel_versions(cluster, facts)

    for host in cluster.hosts:
        host_facts = facts.get(host.name)
        if not host_facts:
            continue

        if host.has(Role.ZOOKEEPER) and _would_replace_foreign_zookeeper(cluster, host_facts):
            yield Problem(
                "zookeeper-package",
                (host.name,),
                f"no ZooKeeper package exists for {host_facts.os_id or 'this system'}, and release "
                f"{package.PINNED_VERSION} would replace the server that was set up here",
                "set zookeeper.tarball to the release that it runs, with location and sha256",
                may_be_accepted=True,
            )

        if runs_bundled(cluster, host, host_facts) and not choose_python(host_facts):
            yield Problem(
                "mesos-python",
                (host.name,),
                "the runtime needs Python 3.11 or newer with ssl, ctypes, zlib, bz2 and lzma, and neither the host nor "
                f"{host_facts.os_id or 'its system'} {host_facts.os_version} has one",
                "install Python as python3.11, python3.12 or later, or set another distribution in the inventory",
            )


def check_maven_settings(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a Maven settings file if mesosctl cannot add the cluster's HTTP proxy to it."""
    for name, host_facts in facts.items():
        for path, reason in maven.find_unmergeable_files(cluster, host_facts).items():
            yield Problem(
                "maven-settings",
                (name,),
                f"the proxy cannot be merged into {path}: {reason}",
                "repair or remove that file, or set proxy.tools.maven to false",
            )


def _would_replace_foreign_zookeeper(cluster: Cluster, facts: Facts) -> bool:
    """Whether mesosctl would replace a hand-installed ZooKeeper with a version that the operator has not chosen.

    mesosctl installs its default release (`PINNED_VERSION`) if the host's OS has no ZooKeeper package and the inventory
    sets no tarball.
    """
    uses_default_release = not cluster.zookeeper.tarball and package.choose_tarball(cluster, facts) is not None
    is_foreign = facts.zookeeper.config != "absent" and not facts.zookeeper.ours
    return uses_default_release and is_foreign and facts.zookeeper.version != package.PINNED_VERSION


def _check_kernel_versions(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a kernel that is too old for the bundled agent.

    The operator may override this, because vendors backport features to older kernels.
    """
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


def _check_preinstalled_programs(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to take over a running, preinstalled program if its executable is not where the inventory says.

    mesosctl would stop the running process, and the service that should replace the process would then fail to start.
    """
    if cluster.distribution != "preinstalled":
        return

    for role, service in SERVICES.items():
        hosts = {host.name: facts[host.name].mesos for host in cluster.with_role(role) if host.name in facts}
        missing = [
            name
            for name, mesos in hosts.items()
            if service in mesos.foreign_services and not mesos.preinstalled_runtimes.get(service)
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
