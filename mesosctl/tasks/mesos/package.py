"""The programs of Mesos, from the bundled runtime, a tarball, or packages, and Marathon's if the release has one: the
guide's /usr/local/sbin and /usr/local/marathon.

Releases are unpacked next to each other below /opt/mesos. `current` leads to the one in use, and the prefix has links
to its files. So a new release is activated with one rename, and running processes keep the files that they were started
from. The previous release is kept, so that going back to it sends nothing.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Bundle, Clusterd, MesosTarball
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Archive, Command, File, FileReverted, Link, Packages, Resource
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.tasks.mesos import clusterd, link_scripts, os_packages, sbin, start_scripts
from mesosctl.tasks.mesos.python import platform_of, python_of, runs_bundled, runs_mesos
from mesosctl.tasks.mesos.tarball import APACHE, runtime_of
from mesosctl.tasks.zookeeper.package import archive_file
from mesosctl.templates.filters import sh

TITLE = "Mesos' programs"

HOME = "/opt/mesos"
CURRENT = f"{HOME}/current"
MARATHON_RELEASE = f"{HOME}/marathon"
"""Link to the bundled release whose Marathon and ingress run with Apache Mesos."""
LINKER = "/etc/ld.so.conf.d/mesos.conf"
"""Names the folder of libmesos.so to the linker, which knows /usr/local/lib only on Debian's systems."""

LIBRARIES = {
    "apt": ("libsasl2-modules", "libsvn1"),
    "dnf": ("cyrus-sasl-md5", "subversion-libs"),
    "yum": ("cyrus-sasl-md5", "subversion-libs"),
}
"""Packages with the libraries that every build of Apache Mesos loads and a bare system lacks."""


class ReleasePart(NamedTuple):
    """The part of a release that is linked into one folder."""

    source: str
    items: str
    folders: str


MESOS = ReleasePart(
    CURRENT,
    "sbin/mesos* bin/mesos* lib/libmesos* lib/mesos libexec/mesos share/mesos include/mesos etc/mesos/*.template",
    "sbin bin lib libexec share include etc/mesos",
)
MARATHON = ReleasePart(f"{CURRENT}/marathon", "bin/start examples/*", "bin examples")
MARATHON_ALONE = MARATHON._replace(source=f"{MARATHON_RELEASE}/marathon")
"""The bundled Marathon beside Apache Mesos."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not runs_mesos(host):
        return []
    return [
        _linker_path(cluster),
        *_prerequisites(cluster, host, facts),
        *os_packages.resources(cluster, host, facts),
        *_releases(cluster, host, facts),
        *links(cluster, host, facts),
    ]


def bundled_release(cluster: Cluster) -> str:
    """The link to the release that the cluster's bundled programs run from."""
    return MARATHON_RELEASE if _has_apache_programs(cluster) else CURRENT


def _has_apache_programs(cluster: Cluster) -> bool:
    source = cluster.distribution
    return runtime_of(cluster, source) == APACHE if isinstance(source, MesosTarball) else source != "bundled"


def _linker_path(cluster: Cluster) -> Resource:
    if isinstance(cluster.distribution, MesosTarball):
        return File(path=LINKER, content=f"{cluster.mesos.prefix}/lib\n")
    return FileReverted(path=LINKER)


def _prerequisites(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Packages]:
    """The packages of the host's system that the programs need."""
    if not facts.package_manager:
        return
    python = python_of(facts) if runs_bundled(cluster, host, facts) else None
    if python and python.package:
        yield _of_system(cluster, facts, python.package)

    source = cluster.distribution
    if isinstance(source, MesosTarball) and runtime_of(cluster, source) == APACHE:
        if libraries := LIBRARIES.get(facts.package_manager):
            yield _of_system(cluster, facts, *libraries)
    elif isinstance(source, Clusterd):
        yield _of_system(cluster, facts, *LIBRARIES[facts.package_manager], *clusterd.libraries(facts))

    if cluster.secure or cluster.mesos.tls:  # hosts query their own programs
        yield _of_system(cluster, facts, "openssl")


def _releases(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """The release in use, and the bundled one beside it if only Marathon and the ingress run from that."""
    source, services = cluster.distribution, runtime_programs.services_of(host)
    platform = platform_of(host, facts) if runs_bundled(cluster, host, facts) else None
    bundled = cluster.bundles.get(platform) if platform else None
    if source == "bundled":
        return _compiled_release(bundled, CURRENT, services) if bundled else []

    programs = (runtime_programs.MARATHON, runtime_programs.INGRESS)
    beside = tuple(program.service for program in programs if host.has(program.role))
    for_marathon = _compiled_release(bundled, MARATHON_RELEASE, beside) if bundled else []
    if isinstance(source, MesosTarball):
        tarball = Bundle(archive_file(cluster, source.file), source.sha256, source.version)
        return [*_release(tarball, CURRENT, services), *for_marathon]
    return [FileReverted(path=CURRENT, notify=services), *for_marathon]


def _of_system(cluster: Cluster, facts: Facts, *names: str) -> Packages:
    """Packages from the host's own sources."""
    return Packages(names=names, manager=facts.package_manager, proxy=environment(cluster), may_go_early=True)


def links(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """The links into the present releases."""
    if not runs_mesos(host):
        return []

    source, prefix = cluster.distribution, cluster.mesos.prefix
    is_unpacked = source == "bundled" or isinstance(source, MesosTarball)
    is_apache = _has_apache_programs(cluster)
    programs = _links(MESOS, prefix, is_unpacked=is_unpacked, must_exist=is_unpacked, is_apache=is_apache)

    desired: list[Resource]
    if is_apache:
        desired = [programs, sbin.linked(prefix), _libraries(prefix), *start_scripts.installed(prefix)]
    else:
        # The start scripts for Apache's programs would be in the way of the links.
        desired = [*start_scripts.undone(prefix), programs]

    if not host.has(Role.MARATHON):
        return desired

    home = cluster.marathon.home
    if is_apache and runs_bundled(cluster, host, facts):
        return [*desired, _links(MARATHON_ALONE, home, is_unpacked=True, must_exist=True)]
    return [*desired, _links(MARATHON, home, is_unpacked=is_unpacked, must_exist=source == "bundled")]


def _compiled_release(bundle: Bundle, link: str, services: tuple[str, ...]) -> list[Resource]:
    """The host compiles its programs while it waits for the next stages. Shipping bytecode instead would make the
    release depend on the control machine's Python."""
    precompile = f"lib/mesosctl/bin/python3 -I -m mesosctl.runtime.precompile {' '.join(services)}"
    return _release(bundle, link, services, warm_up=precompile)


def _release(bundle: Bundle, link: str, services: tuple[str, ...], warm_up: str = "") -> list[Resource]:
    """A release, and the link to it that the services use."""
    return [
        Archive(source=bundle.path, sha256=bundle.sha256, path=f"{HOME}/{bundle.name}", warm_up=warm_up),
        Link(path=link, target=bundle.name, notify=services),
    ]


@functools.lru_cache(maxsize=8)
def _links(part: ReleasePart, prefix: str, *, is_unpacked: bool, must_exist: bool, is_apache: bool = False) -> Command:
    """The links from a folder to the files of a release.

    `is_unpacked`: mesosctl installs the release, and so removes the links again. `must_exist`: it is a failure if the
    release has none of these files. `is_apache`: it may have libraries, and start scripts of its own.
    """
    others = link_scripts.NO_SCRIPTS + link_scripts.LINKED_LIBRARIES.format(prefix=sh(prefix)) if is_apache else ""
    values = {**part._asdict(), "prefix": sh(prefix), "others": others}

    check = link_scripts.WANTED + link_scripts.PLACED + '[ "$(wanted | sort)" = "$(placed | sort)" ]'
    if must_exist:
        check += ' && [ -n "$(placed)" ]'

    remove = link_scripts.PLACED + link_scripts.REMOVE
    refresh = link_scripts.REFRESH if is_apache else ""
    return FileCommand(
        name=_name(part, prefix),
        check=check.format_map(values),
        apply=(link_scripts.WANTED + remove + link_scripts.PLACE + refresh).format_map(values),
        revert=(remove + refresh).format_map(values) if is_unpacked else "",
    )


def _libraries(prefix: str) -> Command:
    """Fails with the names of all missing libraries, before a service is started."""
    missing = link_scripts.MISSING.format(prefix=sh(prefix))
    supply = link_scripts.SUPPLY.format(prefix=sh(prefix), source=CURRENT)
    return Command(
        name="libraries of Mesos",
        check=f'{missing}[ -z "$(lacking)" ]',
        apply=f'{missing}{supply}[ -n "$(lacking)" ] || exit 0\n'
        'echo "Mesos needs libraries that this system lacks: $(lacking)"\n'
        'echo "install the packages that have them; if GLIBC_… is among them, build Mesos on this system"\nexit 1',
    )


def all_links(part: ReleasePart, folder: str) -> Command:
    """All links from a `mesos.prefix` or a `marathon.home` into releases, so that they can be removed."""
    place = {"source": part.source, "prefix": sh(folder), "folders": part.folders}
    placed = link_scripts.PLACED.format(**place)
    return Command(
        name=_name(part, folder),
        check=f'{placed}[ -n "$(placed)" ]',
        apply="false",
        revert=placed + link_scripts.REMOVE.format(**place) + (link_scripts.REFRESH if part is MESOS else ""),
    )


def _name(part: ReleasePart, folder: str) -> str:
    return f"programs of {part.source} in {folder}"
