"""The programs of Mesos, from the bundled runtime, a tarball, or packages, and Marathon's if the release has one: the
guide's /usr/local/sbin and /usr/local/marathon.

Releases are unpacked next to each other below /opt/mesos. `current` leads to the one in use, and the prefix has links
to its files. So a new release is activated with one rename, and running processes keep the files that they were started
from. The previous release is kept, so that going back to it sends nothing.
"""

from __future__ import annotations

import functools
import hashlib
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Bundle, Clusterd, MesosPackages, MesosTarball
from mesosctl.resources.types import Archive, Command, File, FileReverted, Link, Packages, Resource
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.tasks.mesos import clusterd, sbin, start_scripts
from mesosctl.tasks.mesos.python import platform_of, python_of, runs_bundled, runs_mesos
from mesosctl.tasks.mesos.tarball import APACHE, runtime_of
from mesosctl.tasks.packages import rpm_key
from mesosctl.tasks.packages.apt_key import signing_key
from mesosctl.tasks.zookeeper.package import archive_file
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TITLE = "Mesos' programs"

HOME = "/opt/mesos"
CURRENT = f"{HOME}/current"
MARATHON_RELEASE = f"{HOME}/marathon"
"""Link to the bundled release whose Marathon and ingress run with Apache Mesos."""
SOURCES = "/etc/apt/sources.list.d/mesos.list"
REPO = "/etc/yum.repos.d/mesos.repo"
LINKER = "/etc/ld.so.conf.d/mesos.conf"
"""Names the folder of libmesos.so to the linker, which knows /usr/local/lib only on Debian's systems."""
KEYS = "/etc/apt/keyrings/mesos-"
"""Prefix of the paths of signing keys for apt."""

# Print the files of a release for a folder, and the links of the folder that lead into a release, one relative path a
# line.
_WANTED = """\
wanted() {{
	cd {source}/ 2>/dev/null || return 0
	ls -d {items} 2>/dev/null{others}
}}
"""
_NO_SCRIPTS = " | grep -vxE 'sbin/mesos-(daemon|start-[a-z]+|stop-[a-z]+)[.]sh'"
"""For a release whose start and stop scripts are replaced."""
_LINKED_LIBRARIES = """
	for item in lib/*.so*; do
		case $item in lib/libmesos*) ;; *) [ ! {prefix}/"$item" -ef "$item" ] || echo "$item" ;; esac
	done"""
"""Keeps the links that `_SUPPLY` has made."""
_PLACED = """\
placed() {{
	cd {prefix}/ 2>/dev/null || return 0
	find {folders} -maxdepth 1 -lname '{source}/*' 2>/dev/null
}}
"""
_REMOVE = """\
placed | while read -r item; do rm {prefix}/"$item" && ascend - {prefix}/"$item"; done
"""
_REFRESH = """\
[ $? = 0 ] && ldconfig
"""
"""Finds libmesos.so: the linker searches its cache, not the folders."""
_MISSING = """\
lacking() {{
	ldd {prefix}/lib/libmesos.so {prefix}/sbin/mesos-agent {prefix}/sbin/mesos-master \\
		{prefix}/libexec/mesos/mesos-* 2>/dev/null |
		sed -n -e 's/^[[:space:]]*\\(.*\\) => not found.*/\\1/p' -e "s/.*: version .\\(.*\\)' not found.*/\\1/p" |
		sort -u | tr '\\n' ' '
}}
"""
_SUPPLY = """\
supply() {{
	for name in $(lacking); do
		[ -e {source}/lib/"$name" ] && parents {prefix}/lib/"$name" &&
			ln -s {source}/lib/"$name" {prefix}/lib/"$name" && return 0
	done
	return 1
}}
while ldconfig && supply; do :; done
"""
"""Links the libraries that a tarball brings, each of which may need another. Only those that the system lacks: any
other would replace the system's for all programs of the host."""
_PLACE = """\
wanted | while read -r item; do
	path={prefix}/$item
	if [ -e "$path" ] || [ -L "$path" ]; then
		echo "$path is there already and is not mesosctl's: remove it, or set distribution: preinstalled"
		exit 1
	fi
	parents "$path" && ln -s {source}/"$item" "$path" || exit 1
done
"""


LIBRARIES = {
    "apt": ("libsasl2-modules", "libsvn1"),
    "dnf": ("cyrus-sasl-md5", "subversion-libs"),
    "yum": ("cyrus-sasl-md5", "subversion-libs"),
}
"""Packages with the libraries that every build of Apache Mesos loads and a bare system lacks."""


class Repository(NamedTuple):
    address: str
    gpg_key: str
    """The file of the repository for apt, or its address for dnf and yum; "" for none."""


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
    source = cluster.distribution
    return [
        _linker_path(cluster),
        *_prerequisites(cluster, host, facts),
        *(_packages(cluster, source, host, facts) if isinstance(source, MesosPackages) else _no_packages(facts)),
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
    source, home = cluster.distribution, cluster.marathon.home
    released = source == "bundled" or isinstance(source, MesosTarball)
    apache = _has_apache_programs(cluster)
    prefix = cluster.mesos.prefix
    programs = _links(MESOS, prefix, released=released, some=released, apache=apache)
    if apache:
        desired: list[Resource] = [programs, sbin.linked(prefix), _libraries(prefix), *start_scripts.installed(prefix)]
    else:
        desired = [*start_scripts.undone(prefix), programs]  # those for Apache's programs would be in the way
    if apache and host.has(Role.MARATHON) and runs_bundled(cluster, host, facts):
        desired.append(_links(MARATHON_ALONE, home, released=True, some=True))
    elif host.has(Role.MARATHON):
        desired.append(_links(MARATHON, home, released=released, some=source == "bundled"))
    return desired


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
def _links(part: ReleasePart, prefix: str, *, released: bool, some: bool, apache: bool = False) -> Command:
    """The links into what a release has; with `some`, one that has nothing is wrong. `apache`: it may have libraries,
    and start scripts of its own."""

    def text(*parts: str) -> str:
        return "".join(parts).format(
            source=part.source,
            prefix=sh(prefix),
            items=part.items,
            folders=part.folders,
            others=_NO_SCRIPTS + _LINKED_LIBRARIES.format(prefix=sh(prefix)) if apache else "",
        )

    exist = ' && [ -n "$(placed)" ]' if some else ""
    refresh = _REFRESH if apache else ""
    return Command(
        name=_name(part, prefix),
        check=text(_WANTED, _PLACED, '[ "$(wanted | sort)" = "$(placed | sort)" ]', exist),
        apply=text(_WANTED, _PLACED, _REMOVE, _PLACE, refresh),
        revert=text(_PLACED, _REMOVE, refresh) if released else "",
    )


def _libraries(prefix: str) -> Command:
    """Fails with the names of all missing libraries, before a service is started."""
    missing = _MISSING.format(prefix=sh(prefix))
    supply = _SUPPLY.format(prefix=sh(prefix), source=CURRENT)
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
    placed = _PLACED.format(**place)
    return Command(
        name=_name(part, folder),
        check=f'{placed}[ -n "$(placed)" ]',
        apply="false",
        revert=placed + _REMOVE.format(**place) + (_REFRESH if part is MESOS else ""),
    )


def _name(part: ReleasePart, folder: str) -> str:
    return f"programs of {part.source} in {folder}"


def _packages(cluster: Cluster, source: MesosPackages, host: Host, facts: Facts) -> list[Resource]:
    if not facts.package_manager:
        return []
    source = clusterd.packages_for(source, facts)
    packages = Packages(
        names=source.packages,
        manager=facts.package_manager,
        proxy=environment(cluster),
        notify=runtime_programs.services_of(host),
    )
    if not source.repository:
        return [*_no_packages(facts), packages]
    key = source.gpg_key or ""
    if facts.package_manager != "apt":
        renewal = [rpm_key.renewal(cluster, "signing key of Mesos' packages", address=key)] if key else []
        return [File(path=REPO, content=render(REPO[1:], Repository(source.repository, key))), *renewal, packages]
    prerequisites: list[Resource] = []
    if "https://" in (source.repository + key):
        prerequisites.append(Packages(names=("ca-certificates",), manager="apt", proxy=environment(cluster)))
    if key:
        # the name depends on the address, so that a new address fetches a new key
        path = f"{KEYS}{hashlib.sha256(key.encode()).hexdigest()[:8]}.asc"
        revert = f"rm -f {KEYS}*.asc"
        prerequisites.append(
            signing_key(cluster, "signing key of Mesos' packages", address=key, path=path, revert=revert, renews=True)
        )
        key = path
    content = render(SOURCES[1:], Repository(source.repository, key))
    return [*prerequisites, File(path=SOURCES, content=content, notify=("apt-lists",)), packages]


def _no_packages(facts: Facts) -> list[Resource]:
    if facts.package_manager == "apt":
        return [FileReverted(path=SOURCES, notify=("apt-lists",))]
    return [FileReverted(path=REPO)] if facts.package_manager else []
