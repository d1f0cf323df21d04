"""Installs Mesos from apt or RPM packages, such as the packages of Clusterd, a fork of Apache Mesos."""

import hashlib

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.distribution import MesosPackages
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.mesos import clusterd
from mesosctl.tasks.packages import rpm_key
from mesosctl.tasks.packages.apt_key import install_signing_key
from mesosctl.templates import render

APT_SOURCE_FILE = "/etc/apt/sources.list.d/mesos.list"
RPM_REPO_FILE = "/etc/yum.repos.d/mesos.repo"
APT_KEY_PREFIX = "/etc/apt/keyrings/mesos-"
"""Prefix of the paths of signing keys for apt."""
KEY_NAME = "signing key of Mesos' packages"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the repository and the packages that a host needs.

    If the cluster does not install Mesos from packages, the result only removes a repository that mesosctl added
    earlier.
    """
    purpose = Purpose(
        Topic.SYSTEM, "add and trust the package repository of Mesos", "remove the package repository of Mesos"
    )
    return with_purpose(purpose, _build_repository_and_packages(cluster, host, facts))


def _build_repository_and_packages(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not facts.package_manager:
        return []
    if not isinstance(cluster.distribution, MesosPackages):
        return [_build_repository_removal(facts)]

    # The packages, repository and key that the inventory lists, or else Clusterd's for this operating system.
    source = clusterd.resolve_packages(cluster.distribution, facts)
    packages = make_packages(cluster, facts, *source.packages, notify=runtime_programs.services_of(host))

    if not source.repository:  # the host's own sources have the packages
        return [_build_repository_removal(facts), packages]
    if facts.package_manager == "apt":
        return [*_build_apt_repository(cluster, facts, source.repository, source.gpg_key or ""), packages]
    return [*_build_rpm_repository(cluster, source.repository, source.gpg_key or ""), packages]


def _build_apt_repository(cluster: Cluster, facts: Facts, url: str, key_url: str) -> list[Resource]:
    """Return the resources that add an apt repository. `key_url` is "" if it has no signing key."""
    desired: list[Resource] = []
    if "https://" in url or "https://" in key_url:
        desired.append(make_packages(cluster, facts, "ca-certificates"))

    key_path = ""
    if key_url:
        # The file's name depends on the key's URL, so that a new URL fetches a new key. `renews` fetches the key again
        # once it has expired.
        key_path = f"{APT_KEY_PREFIX}{hashlib.sha256(key_url.encode()).hexdigest()[:8]}.asc"
        revert = f"rm -f {APT_KEY_PREFIX}*.asc"
        desired.append(
            install_signing_key(cluster, KEY_NAME, address=key_url, path=key_path, revert=revert, renews=True)
        )

    content = render(APT_SOURCE_FILE, address=url, gpg_key=key_path)
    return [*desired, File(path=APT_SOURCE_FILE, content=content, notify=("apt-lists",))]


def _build_rpm_repository(cluster: Cluster, url: str, key_url: str) -> list[Resource]:
    """Return the resources that add a dnf or yum repository. `key_url` is "" if it has no signing key."""
    repository = File(path=RPM_REPO_FILE, content=render(RPM_REPO_FILE, address=url, gpg_key=key_url))
    if not key_url:
        return [repository]
    return [repository, rpm_key.renew_signing_key(cluster, KEY_NAME, address=key_url)]


def _build_repository_removal(facts: Facts) -> Resource:
    """Return the resource that removes the repository file, if mesosctl has written one."""
    if facts.package_manager == "apt":
        return FileReverted(path=APT_SOURCE_FILE, notify=("apt-lists",))
    return FileReverted(path=RPM_REPO_FILE)
