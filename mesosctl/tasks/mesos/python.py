"""The Python of a host that runs the bundled runtime: an existing one that is new enough, or the OS package."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosKind, MesosTarball, Platform
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.mesos.tarball import BUNDLED, runtime_of

OLDEST = (3, 11)
RHEL_PACKAGES = ("python3.12", "python3.11")
"""Those of RHEL 8 and 9. Red Hat retired python3.11 in May 2026."""
PYTHON_312_SINCE = {8: 10, 9: 4}
"""The first minor release that has python3.12, by major release."""


class Python(NamedTuple):
    """An interpreter: its real path, its version, and the OS package that contains it ("" if mesosctl would install
    none)."""

    path: str
    version: tuple[int, int]
    package: str = ""


def runs_mesos(host: Host) -> bool:
    """Whether a host needs a release of Mesos. Apache's Marathon does, because it loads the library."""
    return any(host.has(program.role) for program in runtime_programs.ALL)


def runs_bundled(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Whether a host runs programs of the bundled runtime. Its Marathon and its ingress belong to every
    distribution."""
    source = cluster.distribution
    if source == "bundled":
        return runs_mesos(host)
    if isinstance(source, MesosTarball) and runtime_of(cluster, source) == BUNDLED:
        return False
    return bool(host.roles & {Role.MARATHON, Role.INGRESS}) and not has_own_marathon(cluster, host, facts)


def has_own_marathon(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Whether a host runs a Marathon that the operator has put into `marathon.home`."""
    may_have_one = cluster.mesos_kind is not MesosKind.BUNDLED and host.has(Role.MARATHON)
    return may_have_one and bool(facts.mesos.present.get("marathon"))


def python_of(facts: Facts) -> Python | None:
    """The interpreter for the runtime, or None if neither the host nor its release has one."""
    packaged = _packaged(facts)
    for python in _present(facts):
        if _has_choice(facts) and (name := python.path.removeprefix("/usr/bin/")) in RHEL_PACKAGES:
            return python._replace(package=name)
        return packaged if packaged and python.path == packaged.path else python
    return packaged


def advice(facts: Facts) -> tuple[str, str] | None:
    """Why the runtime's Python on a host is a poor choice, and what to do about it; None if it is a good one."""
    python = python_of(facts)
    version = dict(facts.pythons).get(python.path, "") if python else ""
    then = "then run mesosctl bootstrap, which moves the runtime to it"
    if python and version and python.package == "python3.11" and _has_choice(facts):
        return f"{version} no longer gets security fixes from Red Hat", f"dnf install python3.12, {then}"
    if re.search(r"\d(a|b|rc)\d", version):
        return f"{version} is a pre-release", f"install a final release as python3.12 or later, {then}"
    return None


def platform_of(host: Host, facts: Facts) -> Platform | None:
    """The platform of a host's runtime; None if the host does not need one, or has no Python."""
    python = python_of(facts)
    if not python or not runs_mesos(host):
        return None
    return Platform(
        interpreter=python.path, python=python.version, architecture=facts.architecture, libc=facts.libc or "glibc 2.17"
    )


def _present(facts: Facts) -> Iterator[Python]:
    for path, version in facts.pythons:
        match = re.match(r"(\d+)\.(\d+)", version)
        if match and (number := (int(match[1]), int(match[2]))) >= OLDEST:
            yield Python(path, number)


def _has_choice(facts: Facts) -> bool:
    """Whether the system is one that has the RHEL_PACKAGES."""
    return facts.family == "redhat" and facts.os_version.partition(".")[0] in map(str, PYTHON_312_SINCE)


def _packaged(facts: Facts) -> Python | None:
    """The package to install. The repositories of an old minor release of RHEL may be held to that release."""
    major, _, minor = facts.os_version.partition(".")
    release = int(major or 0)

    if _has_choice(facts):
        is_old = minor.isdigit() and int(minor) < PYTHON_312_SINCE[release]
        package = facts.offered_python or ("python3.11" if is_old else "python3.12")
        return Python(f"/usr/bin/{package}", (3, int(package.rpartition(".")[2])), package)

    if facts.os_id == "debian":
        number = {12: 11, 13: 13}.get(release)
        package = "python3"
    elif facts.os_id == "ubuntu":
        number = {22: 11, 24: 12, 26: 14}.get(release)
        package = "python3.11" if release == 22 else "python3"
    elif facts.family == "redhat" and facts.os_id != "fedora":
        number = {10: 12, 2023: 11}.get(release)
        package = "python3" if release == 10 else "python3.11"
    else:
        return None

    return Python(f"/usr/bin/python3.{number}", (3, number), package) if number else None
