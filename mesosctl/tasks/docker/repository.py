"""Decides where an agent's Docker packages come from, and adds Docker's repository to apt, dnf or yum if needed.

This implements the chapter "Add docker.repo for yum" of the install guide. The chapter was first written for
yum.dockerproject.org, which was shut down in 2020 and replaced by download.docker.com.

With apt, the host fetches the signing key itself, using apt's downloader and thus apt's proxy. If the host already has
an apt source for the same repository, mesosctl adds none, because apt refuses a repository that is listed twice with
different keys. The file formats are described in sources.list(5) and dnf.conf(5).
"""

from urllib.parse import urlsplit

from mesosctl.facts import Facts
from mesosctl.facts.docker import AptSource
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.packages.apt_key import install_signing_key
from mesosctl.templates import render

TITLE = "Docker repository"

APT_SOURCES_FILE = "/etc/apt/sources.list.d/docker.list"
APT_KEY_FILE = "/etc/apt/keyrings/docker.asc"
YUM_REPO_FILE = "/etc/yum.repos.d/docker-ce.repo"


def choose_engine_source(cluster: Cluster, facts: Facts) -> str:
    """Return where the inventory wants this host's engine to come from.

    The result is `os` for the distribution's packages, `docker` for Docker's repository, or `none` if mesosctl does not
    manage the engine.
    """
    if cluster.docker.source != "auto":
        return cluster.docker.source
    return "os" if get_distribution_package(facts) else "docker"


def get_distribution_package(facts: Facts) -> str:
    """Return the name of the distribution's own Docker package, or "" if it has none."""
    if facts.os_id == "amzn":
        return "docker"
    return "" if facts.family == "redhat" else "docker.io"


def find_engine_origin(cluster: Cluster, facts: Facts) -> str:
    """Return where the host's installed engine came from, or else where a new engine will come from.

    The result is `os`, `docker` or `none`, as for `choose_engine_source`, or `other`. An `other` engine was not
    installed by mesosctl, and is not the distribution's package either.
    """
    desired_source = choose_engine_source(cluster, facts)
    engine = facts.docker_engine
    is_installed = bool(engine.path)
    if desired_source == "none" or not is_installed:
        return desired_source

    if engine.package and engine.package == get_distribution_package(facts):
        return "os"
    return "docker" if engine.package == "docker-ce" and engine.ours else "other"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that add Docker's repository, or that revert its file if the host does not need it."""
    needs_repository = (
        host.has(Role.AGENT)
        and find_engine_origin(cluster, facts) == "docker"
        and not find_existing_sources(cluster, facts)
    )

    if facts.package_manager == "apt":
        if not needs_repository:
            return [FileReverted(path=APT_SOURCES_FILE, notify=("apt-lists",))]
        return _build_apt_resources(cluster, facts)

    if facts.package_manager in ("dnf", "yum"):
        if not needs_repository:
            return [FileReverted(path=YUM_REPO_FILE)]
        return [_build_yum_repo_file(cluster, facts)]
    return []


def find_existing_sources(cluster: Cluster, facts: Facts) -> list[AptSource]:
    """Return the apt sources for Docker's repository and this OS release that the host has, apart from mesosctl's."""
    address_and_release = (_without_scheme(_apt_address(cluster, facts)), facts.os_codename)
    return [
        source
        for source in facts.docker_engine.sources
        if (_without_scheme(source.address), source.release) == address_and_release
    ]


def locate_repository_and_key(cluster: Cluster, facts: Facts) -> tuple[str, str]:
    """Return the address of Docker's repository for a host, and the URL of its signing key.

    For apt, the address is followed by the suite and the component. For rpms, the address contains the OS's major
    release, because Docker's repository has a folder for each major release. yum's variable `$releasever` would not
    always give that number. It is `7Server` on RHEL 7, and includes the minor release on a host that is pinned with
    `subscription-manager release --set` or /etc/dnf/vars.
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

    Rebuilds of RHEL, such as Rocky Linux, normally use `centos`. But for release 8, that folder has no version newer
    than Docker 26.1.3. So release 8 uses `rhel`, which is still maintained.
    """
    if facts.os_id == "fedora":
        return "fedora"
    if cluster.docker.rpm_folder != "auto":
        return cluster.docker.rpm_folder
    return "rhel" if facts.os_id == "rhel" or _major_release(facts) == "8" else "centos"


def leaves_centos_8_by_default(cluster: Cluster, facts: Facts) -> bool:
    """Return whether mesosctl's engine came from centos/8, and only the default would give the host another folder."""
    engine = facts.docker_engine
    is_from_centos_8 = engine.path and engine.uses_centos_8_folder and find_engine_origin(cluster, facts) == "docker"
    return bool(is_from_centos_8) and cluster.docker.rpm_folder == "auto"


def _major_release(facts: Facts) -> str:
    return facts.os_version.partition(".")[0]


def _apt_address(cluster: Cluster, facts: Facts) -> str:
    return f"{cluster.docker.repository.rstrip('/')}/linux/{'ubuntu' if facts.os_id == 'ubuntu' else 'debian'}"


def _without_scheme(address: str) -> str:
    return address.partition("://")[2]


def _build_apt_resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the resources that add the repository to apt: CA certificates, the signing key and the source.

    When they are undone, the key is deleted only if no remaining apt source refers to it.
    """
    address = _apt_address(cluster, facts)
    _, key = locate_repository_and_key(cluster, facts)
    content = render(
        APT_SOURCES_FILE, key=APT_KEY_FILE, address=address, codename=facts.os_codename, channel=cluster.docker.channel
    )
    return [
        make_packages(cluster, facts, "ca-certificates"),
        install_signing_key(
            cluster,
            "signing key of Docker's repository",
            address=key,
            path=APT_KEY_FILE,
            revert=f"grep -rqsF {APT_KEY_FILE} /etc/apt/sources.list /etc/apt/sources.list.d || rm -f {APT_KEY_FILE}",
        ),
        File(path=APT_SOURCES_FILE, content=content, notify=("apt-lists",)),
    ]


def _build_yum_repo_file(cluster: Cluster, facts: Facts) -> File:
    address, key = locate_repository_and_key(cluster, facts)
    content = render(
        YUM_REPO_FILE, address=address, channel=cluster.docker.channel, gpg_key=key, direct=_bypasses_proxy(cluster)
    )
    return File(path=YUM_REPO_FILE, content=content)


def _bypasses_proxy(cluster: Cluster) -> bool:
    """Return whether the inventory exempts Docker's repository from the proxy that dnf and yum are set up to use.

    dnf and yum have no list of hosts that bypass the proxy, so the repository's own file must turn the proxy off.
    """
    proxy = cluster.proxy
    if not (proxy.https or proxy.http) or not proxy.tools.packages:
        return False
    return no_proxy.covers(cluster, urlsplit(cluster.docker.repository).hostname or "")
