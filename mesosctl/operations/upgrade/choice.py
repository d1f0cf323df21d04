"""Interprets `mesosctl upgrade --to VERSION`, and checks that the hosts' package repositories have that version.

The option applies to two *parts* of the cluster's software: `mesos` and `zookeeper`. The option can choose a version
only if the part comes from OS packages. In other cases the version is already fixed. The inventory may specify a
tarball or a package with a version, and mesosctl's own Mesos always has the version of mesosctl. `--to` must then agree
with the fixed version.
"""

import re
from collections.abc import Mapping, Sequence

from mesosctl import __version__
from mesosctl.errors import RefusedError, UsageError
from mesosctl.model import Cluster
from mesosctl.model.distribution import MesosPackages, MesosTarball
from mesosctl.operations.upgrade.package_versions import PackageVersion, Versions, split_package_version
from mesosctl.support.text import host_list
from mesosctl.tasks.zookeeper.package import PACKAGE, PINNED_VERSION

MESOS, ZOOKEEPER = "mesos", "zookeeper"


def parse_target_versions(cluster: Cluster, words: Sequence[str]) -> dict[str, str]:
    """Parse the values of `--to`, and return the version to get from package repositories for each part.

    A value is `VERSION` (of Mesos), `mesos=VERSION` or `zookeeper=VERSION`. A part whose version is already fixed is
    omitted from the result. Raises UsageError if the fixed version differs from the requested version.
    """
    versions: dict[str, str] = {}
    for word in words:
        part, _, version = word.rpartition("=")
        if part not in ("", MESOS, ZOOKEEPER) or not re.fullmatch(r"[\w.:+~-]+", version):
            raise UsageError(
                f"--to {word} is not a version", fix="specify a version of Mesos, such as 1.11.0, or zookeeper=VERSION"
            )
        versions[part or MESOS] = version

    if MESOS in versions and not _needs_mesos_from_repository(cluster, versions[MESOS]):
        del versions[MESOS]

    tarball = cluster.zookeeper.tarball
    if ZOOKEEPER in versions and tarball:
        name = tarball.location.rpartition("/")[2]
        if not contains_version(name, versions[ZOOKEEPER]):
            raise UsageError(
                f"the inventory specifies {name}, not ZooKeeper {versions[ZOOKEEPER]}",
                fix="set zookeeper.tarball to the location and SHA-256 of the version that you want",
            )
        del versions[ZOOKEEPER]
    return versions


def _needs_mesos_from_repository(cluster: Cluster, version: str) -> bool:
    """Return whether this version of Mesos has to be chosen from the package repositories.

    Returns False if the inventory or mesosctl itself already fixes that version. Raises UsageError if a different
    version is fixed, or if mesosctl does not install Mesos at all.
    """
    source = cluster.distribution
    if source == "bundled":
        if version != __version__:
            raise UsageError(
                f"this mesosctl installs version {__version__} of its own Mesos, not {version}",
                fix=f"install mesosctl {version} on this machine, and run its `upgrade`",
            )
        return False

    if isinstance(source, MesosPackages):
        pinned = [word for word in source.packages if _is_pinned(word)]
        if pinned and not any(contains_version(word, version) for word in pinned):
            raise UsageError(
                f"the inventory specifies {', '.join(pinned)}, not version {version}",
                fix="set that version in distribution.packages, or remove it there, so that --to applies",
            )
        return not pinned

    if not isinstance(source, MesosTarball):
        raise UsageError(
            "mesosctl does not install Mesos on these hosts (distribution: preinstalled)",
            fix="install that version there yourself, then run `mesosctl restart mesos-master` and `mesos-agent`",
        )
    if not contains_version(source.version, version):
        raise UsageError(
            f"the inventory specifies {source.version}, not version {version}",
            fix="set distribution.tarball and distribution.sha256 to those of the version that you want",
        )
    return False


def _is_pinned(package: str) -> bool:
    """Return whether a package in the inventory has a version, in the syntax of apt or of dnf."""
    versions = (split_package_version(package, manager)[1] for manager in ("apt", "dnf"))
    return any(versions)


def contains_version(text: str, version: str) -> bool:
    """Return whether a text contains this version. For example, `mesos-1.11.0-el9` contains 1.11, but not 1.1."""
    return bool(re.search(rf"(?<![\d.]){re.escape(version)}(?!\d)", text))


def refuse_unavailable(packages: Versions, requested: Mapping[str, str]) -> None:
    """Raise RefusedError if a requested version is not available, or if installing it would change other packages.

    `packages` has the installed and the available package versions of each host, by host name.
    """
    for part, version in requested.items():
        _refuse_unless_offered(packages, part, version)
    for name, host_packages in packages.items():
        if host_packages.also_changed:
            what = ", ".join(f"{package.name} {package.wanted}" for package in host_packages.changes)
            raise RefusedError(
                f"{name}: {what} would change other packages, too: {', '.join(host_packages.also_changed)}",
                fix="upgrade those yourself, or keep the current version: apt-mark hold PACKAGE, or a version in "
                "distribution.packages",
            )


def collect_warnings(packages: Versions) -> dict[str, list[str]]:
    """Return the warnings to show before the operator confirms. Each warning maps to the names of its hosts."""
    grouped: dict[str, list[str]] = {}
    for name, host in packages.items():
        host_notes = [
            f"a rollback cannot reinstall {package.name} {package.installed}: the package sources no longer have it"
            for package in host.changes
            if not package.installed_is_offered
        ]
        if host.read_error:
            host_notes.append(
                f"newer packages may be missed, because a package source cannot be read: {host.read_error}"
            )
        for note in host_notes:
            grouped.setdefault(note, []).append(name)
    return grouped


def _refuse_unless_offered(packages: Versions, part: str, version: str) -> None:
    """Raise RefusedError unless the requested version is available on every host that gets this part as a package."""
    part_packages = {
        name: [package for package in host.versions if _part_of_package(package) == part]
        for name, host in packages.items()
    }
    by_host = {name: versions for name, versions in part_packages.items() if versions}
    if not by_host and (part, version) == (ZOOKEEPER, PINNED_VERSION):
        # On systems without a ZooKeeper package, mesosctl installs exactly this version from a tarball.
        return

    lacking = [name for name, versions in by_host.items() if not any(package.wanted for package in versions)]
    if by_host and not lacking:
        return

    sources = f"the package sources of {host_list(lacking, 60)}" if lacking else "the package sources"
    offered = [offer for versions in by_host.values() for package in versions for offer in package.offered]
    raise RefusedError(
        f"{sources} have no {part} {version}", fix=f"they have {', '.join(dict.fromkeys(offered)) or 'none'}"
    )


def _part_of_package(package: PackageVersion) -> str:
    return ZOOKEEPER if package.name == PACKAGE else MESOS
