"""Decides which hosts run the bundled runtime, and which Python interpreter runs it on each host.

If a host already has an interpreter that is new enough and complete, the runtime uses it. Otherwise mesosctl installs
the operating system's Python package.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosKind, MesosTarball, Platform
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.mesos.tarball import BUNDLED, detect_runtime

OLDEST_PYTHON = (3, 11)
"""The oldest Python version that the runtime supports."""
RHEL_PACKAGES = ("python3.12", "python3.11")
"""The suitable Python packages of RHEL 8 and 9. Red Hat retired python3.11 in May 2026."""
PYTHON_312_SINCE = {8: 10, 9: 4}
"""For each major release of RHEL, the first minor release that has python3.12: 8.10 and 9.4."""


class Python(NamedTuple):
    """A Python interpreter on a host.

    `path` is the interpreter's path, with symlinks resolved. `package` is the OS package that contains it, or "" if it
    comes from no package that mesosctl knows.
    """

    path: str
    version: tuple[int, int]
    package: str = ""

    @property
    def belongs_to_os(self) -> bool:
        """Whether the interpreter belongs to the operating system."""
        return self.path.startswith("/usr/bin/")


def runs_mesos(host: Host) -> bool:
    """Return whether a host needs Mesos' programs or libraries.

    A host that runs only Marathon needs them too. The bundled Marathon is part of the runtime, and the original
    Marathon loads libmesos.
    """
    return any(host.has(program.role) for program in runtime_programs.ALL)


def runs_bundled(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether mesosctl installs the bundled runtime on a host.

    A cluster with another distribution of Mesos still needs the runtime on the hosts of Marathon and of the ingress.
    There are two exceptions. Either the operator has installed another Marathon on the host, or the inventory's tarball
    of Mesos already contains the bundled runtime.
    """
    source = cluster.distribution
    if source == "bundled":
        return runs_mesos(host)
    if isinstance(source, MesosTarball) and detect_runtime(cluster, source) == BUNDLED:
        return False
    has_marathon_or_ingress = bool(host.roles & {Role.MARATHON, Role.INGRESS})
    return has_marathon_or_ingress and not has_own_marathon(cluster, host, facts)


def has_own_marathon(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether a host runs a Marathon that the operator has installed in `marathon.home`, without mesosctl."""
    may_have_own_marathon = cluster.mesos_kind is not MesosKind.BUNDLED and host.has(Role.MARATHON)
    return may_have_own_marathon and bool(facts.mesos.preinstalled_runtimes.get("marathon"))


def choose_python(facts: Facts) -> Python | None:
    """Return the interpreter for the runtime, or None if no suitable Python is installed or available as an OS package.

    The first installed interpreter that is new enough is preferred. If that interpreter comes from a known OS package,
    the result's `package` is set.
    """
    packaged = _find_packaged_python(facts)
    python = next(_list_usable_pythons(facts), None)
    if python is None:
        return packaged

    name = python.path.removeprefix("/usr/bin/")
    if _is_rhel_8_or_9(facts) and name in RHEL_PACKAGES:
        return python._replace(package=name)
    return packaged if packaged and python.path == packaged.path else python


def find_python_warning(facts: Facts) -> tuple[str, str] | None:
    """Return (problem, fix) if the runtime's Python on a host is retired or a pre-release. Otherwise return None."""
    python = choose_python(facts)
    version = dict(facts.pythons).get(python.path, "") if python else ""
    next_step = "then run mesosctl bootstrap, which moves the runtime to it"

    is_rhel_python_311 = python and python.package == "python3.11" and _is_rhel_8_or_9(facts)
    if version and is_rhel_python_311:
        return f"{version} no longer gets security fixes from Red Hat", f"dnf install python3.12, {next_step}"
    if re.search(r"\d(a|b|rc)\d", version):
        return f"{version} is a pre-release", f"install a final release as python3.12 to python3.14, {next_step}"
    return None


def platform_of(host: Host, facts: Facts) -> Platform | None:
    """Return the platform (Python, CPU and libc) of a host. mesosctl packs the bundled runtime for that platform.

    Return None if the host needs no runtime, or has no suitable Python. If the host's libc is unknown, an old glibc is
    assumed.
    """
    python = choose_python(facts)
    if not python or not runs_mesos(host):
        return None
    return Platform(
        interpreter=python.path, python=python.version, architecture=facts.architecture, libc=facts.libc or "glibc 2.17"
    )


def _list_usable_pythons(facts: Facts) -> Iterator[Python]:
    """Yield the host's installed interpreters that are new enough."""
    for path, version in facts.pythons:
        match = re.match(r"(\d+)\.(\d+)", version)
        if match and (number := (int(match[1]), int(match[2]))) >= OLDEST_PYTHON:
            yield Python(path, number)


def _is_rhel_8_or_9(facts: Facts) -> bool:
    """Return whether the system is RHEL 8 or 9 or a derivative, which offers the `RHEL_PACKAGES`."""
    major_release = facts.os_version.partition(".")[0]
    return facts.family == "redhat" and major_release in map(str, PYTHON_312_SINCE)


def _find_packaged_python(facts: Facts) -> Python | None:
    """Return the Python that the host's operating system offers as a package, or None if no suitable one is known."""
    major, _, minor = facts.os_version.partition(".")
    release = int(major or 0)

    if _is_rhel_8_or_9(facts):
        # An old minor release of RHEL may be pinned to its own repositories, which lack python3.12.
        is_old = minor.isdecimal() and int(minor) < PYTHON_312_SINCE[release]
        # In an installation without internet, the operator brings the OS packages along. `offered_python` is then the
        # name of the Python package among them.
        package = facts.offered_python or ("python3.11" if is_old else "python3.12")
        return Python(f"/usr/bin/{package}", (3, int(package.rpartition(".")[2])), package)

    # Each table maps a release of the operating system to the minor version of its Python: Debian 12 has Python 3.11.
    # Release 2023 is Amazon Linux.
    if facts.os_id == "debian":
        python_minor = {12: 11, 13: 13}.get(release)
        package = "python3"
    elif facts.os_id == "ubuntu":
        python_minor = {22: 11, 24: 12, 26: 14}.get(release)
        package = "python3.11" if release == 22 else "python3"
    elif facts.family == "redhat" and facts.os_id != "fedora":
        python_minor = {10: 12, 2023: 11}.get(release)
        package = "python3" if release == 10 else "python3.11"
    else:
        return None

    return Python(f"/usr/bin/python3.{python_minor}", (3, python_minor), package) if python_minor else None
