"""The guide's chapter "Add docker.repo for yum": Docker's own packages, for apt and for dnf or yum, on agents.

The guide's yum.dockerproject.org was shut down in 2020; download.docker.com replaced it. The signing key is fetched
by the host, with apt's own downloader and so through apt's own proxy. A source of apt for the same repository that is
there already is used: apt refuses to work with two that name different keys. Formats: sources.list(5), dnf.conf(5).
"""

from __future__ import annotations

from typing import NamedTuple
from urllib.parse import urlsplit

from mesosctl.facts import Facts
from mesosctl.facts.docker import AptSource
from mesosctl.model import Cluster, DockerSettings, Host, Role
from mesosctl.resources.types import Command, File, FileReverted, Packages, Resource
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.tasks.packages.apt_key import signing_key
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TITLE = "Docker repository"

SOURCES = "/etc/apt/sources.list.d/docker.list"
KEY = "/etc/apt/keyrings/docker.asc"
REPO = "/etc/yum.repos.d/docker-ce.repo"


class AptEntry(NamedTuple):
    key: str
    address: str
    codename: str
    channel: str


class YumRepository(NamedTuple):
    address: str
    channel: str
    gpg_key: str
    direct: bool
    """It is reached without the proxy of dnf.conf."""


def source(cluster: Cluster, facts: Facts) -> str:
    """The source of the engine on this host: `os`, `docker` or `none`."""
    if cluster.docker.source != "auto":
        return cluster.docker.source
    return "os" if own_package(facts) else "docker"


def own_package(facts: Facts) -> str:
    """The distribution's own package of the engine, "" if it has none."""
    if facts.os_id == "amzn":
        return "docker"
    return "" if facts.family == "redhat" else "docker.io"


def origin(cluster: Cluster, facts: Facts) -> str:
    """The same as `source`, given the present engine. `other`: mesosctl did not install it, and would not."""
    wanted, engine = source(cluster, facts), facts.docker_engine
    if wanted == "none" or not engine.path:
        return wanted
    if engine.package and engine.package == own_package(facts):
        return "os"
    return "docker" if engine.package == "docker-ce" and engine.ours else "other"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    wanted = host.has(Role.AGENT) and origin(cluster, facts) == "docker" and not existing(cluster, facts)
    if facts.package_manager == "apt":
        return _apt(cluster, facts) if wanted else [FileReverted(path=SOURCES, notify=("apt-lists",))]
    if facts.package_manager in ("dnf", "yum"):
        if not wanted:
            return [FileReverted(path=REPO)]
        return [_yum(cluster, facts), *_notes_on_outdated_folder(cluster, facts)]
    return []


def existing(cluster: Cluster, facts: Facts) -> list[AptSource]:
    """The host's own sources of Docker's repository for its release."""
    place = (_without_scheme(_apt_address(cluster, facts)), facts.os_codename)
    return [item for item in facts.docker_engine.sources if (_without_scheme(item.address), item.release) == place]


def address_and_key(cluster: Cluster, facts: Facts) -> tuple[str, str]:
    """The repository for a host (for apt with suite and component), and the address of its key.

    Docker's rpms are organised by major releases. The host's own `$releasever` would lead nowhere if the host is pinned
    to a minor release (`subscription-manager release --set`, /etc/dnf/vars), or on RHEL 7 (`7Server`).
    """
    docker = cluster.docker
    if facts.package_manager == "apt":
        base = _apt_address(cluster, facts)
        address = f"{base} {facts.os_codename} {docker.channel}"
    else:
        base = f"{docker.repository.rstrip('/')}/linux/{_choose_rpm_folder(cluster, facts)}"
        address = f"{base}/{_major_release(facts)}/$basearch/{docker.channel}"
    return address, docker.gpg_key or f"{base}/gpg"


def _choose_rpm_folder(cluster: Cluster, facts: Facts) -> str:
    """Return the folder below `linux/` in Docker's repository that has the host's rpms.

    Rebuilds of RHEL use `centos`. For release 8 that folder ends with Docker 26.1.3, whereas `rhel` is maintained.
    """
    if facts.os_id == "fedora":
        return "fedora"
    if cluster.docker.rpm_folder != "auto":
        return cluster.docker.rpm_folder
    if facts.os_id == "rhel":
        return "rhel"
    if _major_release(facts) != "8":
        return "centos"

    # With another folder, the next `dnf upgrade` would restart the engine in a much newer version.
    engine = facts.docker_engine
    if engine.path and engine.uses_centos_8_folder:
        return "centos"

    # A mirror may have copied only the folder that its cluster has used so far.
    is_mirror = cluster.docker.repository.rstrip("/") != DockerSettings().repository
    return "centos" if is_mirror else "rhel"


def _notes_on_outdated_folder(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return a note for a host that stays with the folder centos/8, unless the inventory asks for that folder."""
    is_outdated = _major_release(facts) == "8" and _choose_rpm_folder(cluster, facts) == "centos"
    if not is_outdated or cluster.docker.rpm_folder != "auto":
        return []

    text = (
        "note: Docker no longer updates its folder centos/8, which ends with 26.1.3. For security fixes, set "
        "docker.rpm_folder to rhel, and run mesosctl bootstrap and then mesosctl patch; "
        "see docs/systems.md#docker-on-release-8"
    )
    return [Command(name="outdated folder of Docker's repository", check=f"echo {sh(text)}", apply=":")]


def _major_release(facts: Facts) -> str:
    return facts.os_version.partition(".")[0]


def _apt_address(cluster: Cluster, facts: Facts) -> str:
    return f"{cluster.docker.repository.rstrip('/')}/linux/{'ubuntu' if facts.os_id == 'ubuntu' else 'debian'}"


def _without_scheme(address: str) -> str:
    return address.partition("://")[2]


def _apt(cluster: Cluster, facts: Facts) -> list[Resource]:
    address = _apt_address(cluster, facts)
    _, key = address_and_key(cluster, facts)
    content = render(SOURCES[1:], AptEntry(KEY, address, facts.os_codename, cluster.docker.channel))
    return [
        Packages(names=("ca-certificates",), manager="apt", proxy=environment(cluster)),
        signing_key(
            cluster,
            "signing key of Docker's repository",
            address=key,
            path=KEY,
            revert=f"grep -rqsF {KEY} /etc/apt/sources.list /etc/apt/sources.list.d || rm -f {KEY}",
        ),
        File(path=SOURCES, content=content, notify=("apt-lists",)),
    ]


def _yum(cluster: Cluster, facts: Facts) -> File:
    address, key = address_and_key(cluster, facts)
    values = YumRepository(address, cluster.docker.channel, key, _direct(cluster))
    return File(path=REPO, content=render(REPO[1:], values))


def _direct(cluster: Cluster) -> bool:
    """dnf and yum have no exceptions from their own proxy setting, so the repository itself must say that it needs
    none."""
    proxy = cluster.proxy
    if not (proxy.https or proxy.http) or not proxy.tools.packages:
        return False
    return no_proxy.covers(cluster, urlsplit(cluster.docker.repository).hostname or "")
