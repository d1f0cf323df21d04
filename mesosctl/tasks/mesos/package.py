"""Installs the Mesos programs on a host, and also Marathon if the release includes it.

The inventory's `distribution` says where the programs come from: a tarball, OS packages, or the bundled runtime.

Releases are unpacked next to each other below /opt/mesos, and the symlink `current` points to the release in use. The
prefix (`mesos.prefix`) and Marathon's home, by default /usr/local and /usr/local/marathon, hold symlinks to the files
in `current`. So replacing one symlink activates a new release, and running processes keep the files that they were
started from. The previous release is kept, so that a rollback needs no upload.
"""

import functools
import posixpath
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.runtime import MARKER, InstalledRuntime
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Bundle, Clusterd, MesosKind, MesosTarball
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Archive, Command, File, FileReverted, Link, Resource
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.common.notes import format_note
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.mesos import clusterd, link_scripts, os_packages, sbin, start_scripts
from mesosctl.tasks.mesos.python import choose_python, platform_of, runs_bundled, runs_mesos
from mesosctl.tasks.mesos.tarball import APACHE, detect_runtime
from mesosctl.tasks.zookeeper.package import locate_tarball
from mesosctl.templates.filters import sh

TITLE = "Mesos' programs"

HOME = "/opt/mesos"
CURRENT = f"{HOME}/current"
MARATHON_RELEASE = f"{HOME}/marathon"
"""The symlink to the bundled release, in a cluster with Apache Mesos.

In such a cluster, the bundled release runs only Marathon and the ingress.
"""
LINKER_CONFIG = "/etc/ld.so.conf.d/mesos.conf"
"""The file that tells the linker where libmesos.so is. Only Debian-based systems search /usr/local/lib by default."""
_LINKER_PURPOSE = Purpose(
    Topic.SYSTEM, "add Mesos' libraries to the linker's path", "remove Mesos' libraries from the linker's path"
)

LIBRARIES = {
    "apt": ("libsasl2-modules", "libsvn1"),
    "dnf": ("cyrus-sasl-md5", "subversion-libs"),
    "yum": ("cyrus-sasl-md5", "subversion-libs"),
}
"""For each package manager, the libraries that Apache Mesos always needs but a minimal system does not have."""


class ReleasePart(NamedTuple):
    """The files of a release that are linked into one target folder: the prefix, or Marathon's home."""

    source: str
    """The directory in the release that the links point into."""
    items: str
    """The glob patterns of the files to link, relative to `source` and separated by spaces."""
    folders: str
    """The subdirectories of the target folder that hold the links, separated by spaces."""


MESOS = ReleasePart(
    CURRENT,
    "sbin/mesos* bin/mesos* lib/libmesos* lib/mesos libexec/mesos share/mesos include/mesos etc/mesos/*.template",
    "sbin bin lib libexec share include etc/mesos",
)
MARATHON = ReleasePart(f"{CURRENT}/marathon", "bin/start examples/*", "bin examples")
MARATHON_ALONE = MARATHON._replace(source=f"{MARATHON_RELEASE}/marathon")
"""The bundled Marathon in a cluster whose masters and agents are Apache Mesos."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that install Mesos' programs on a host, in the order in which they must be applied."""
    if not runs_mesos(host):
        return []
    return [
        _build_linker_configuration(cluster),
        *_list_prerequisites(cluster, host, facts),
        *os_packages.resources(cluster, host, facts),
        *_install_releases(cluster, host, facts),
        *link_programs(cluster, host, facts),
    ]


def bundled_release(cluster: Cluster) -> str:
    """Return the path of the symlink to the release that has the cluster's bundled programs."""
    return MARATHON_RELEASE if _has_apache_programs(cluster) else CURRENT


def find_bundle(cluster: Cluster, host: Host, facts: Facts) -> Bundle | None:
    """Return the runtime that this machine has packed for a host's platform, or None if the host needs none."""
    platform = platform_of(host, facts) if runs_bundled(cluster, host, facts) else None
    return cluster.bundles.get(platform) if platform else None


def find_installed_runtime(cluster: Cluster, facts: Facts) -> InstalledRuntime | None:
    return facts.runtimes.get(bundled_release(cluster))


def find_runtime_version(cluster: Cluster, facts: Facts) -> str:
    """Return the version of the bundled runtime that a host uses, or "" if it has none."""
    current_link = bundled_release(cluster)
    digests = dict(facts.releases)

    # `digests` has a SHA-256 for each unpacked release and for the symlink, by path. So the folder in use is the path
    # with the same digest as the symlink. Its name is VERSION-BUILD, where BUILD is the start of the digest.
    for path, digest in digests.items():
        if digest == digests.get(current_link) and path.endswith(f"-{digest[:8]}"):
            return posixpath.basename(path).rpartition("-")[0]

    # A damaged runtime may have lost its digest, and an older mesosctl must still not replace it.
    runtime = find_installed_runtime(cluster, facts)
    return runtime.version if runtime and runtime.missing_file else ""


def installs_own_runtime(cluster: Cluster) -> bool:
    """Return whether the bundled programs come from this mesosctl, and not from a tarball in the inventory."""
    return cluster.mesos_kind is MesosKind.BUNDLED or _has_apache_programs(cluster)


def _has_apache_programs(cluster: Cluster) -> bool:
    """Return whether masters and agents are Apache Mesos, as opposed to the bundled runtime."""
    source = cluster.distribution
    if isinstance(source, MesosTarball):
        return detect_runtime(cluster, source) == APACHE
    return source != "bundled"


def _build_linker_configuration(cluster: Cluster) -> Resource:
    if isinstance(cluster.distribution, MesosTarball):
        return File(path=LINKER_CONFIG, content=f"{cluster.mesos.prefix}/lib\n", purpose=_LINKER_PURPOSE)
    return FileReverted(path=LINKER_CONFIG, purpose=_LINKER_PURPOSE)


def _list_prerequisites(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Resource]:
    """Yield the OS packages that the programs need: Python, libraries and openssl. Another Python gets a note."""
    if not facts.package_manager:
        return
    python = choose_python(facts) if runs_bundled(cluster, host, facts) else None
    if python and python.package:
        yield make_packages(cluster, facts, python.package, may_go_early=True)
    elif python and not python.belongs_to_os:
        is_in_use = f"[ {bundled_release(cluster)}/lib/mesosctl/bin/python3 -ef {sh(python.path)} ]"
        note = format_note(f"Mesos will run on {python.path}, which is not the system's Python")
        yield Command(name="Python", check=f"{is_in_use} || {note}", apply=":")

    source = cluster.distribution
    if isinstance(source, MesosTarball) and detect_runtime(cluster, source) == APACHE:
        if libraries := LIBRARIES.get(facts.package_manager):
            yield make_packages(cluster, facts, *libraries, may_go_early=True)
    elif isinstance(source, Clusterd):  # a fork of Apache Mesos that comes as OS packages
        names = (*LIBRARIES[facts.package_manager], *clusterd.list_extra_libraries(facts))
        yield make_packages(cluster, facts, *names, may_go_early=True)

    # Scripts on the host need openssl to query the host's own programs over TLS.
    if cluster.secure or cluster.mesos.tls:
        yield make_packages(cluster, facts, "openssl", may_go_early=True)


def _install_releases(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that unpack a host's releases and point the symlinks to them.

    With the bundled runtime there is one release. With another distribution, a host may also get the bundled release,
    which then runs only Marathon and the ingress.
    """
    source, services = cluster.distribution, runtime_programs.services_of(host)
    bundled_archive = find_bundle(cluster, host, facts)
    if source == "bundled":
        return _install_bundled_release(bundled_archive, CURRENT, services, facts) if bundled_archive else []

    programs = (runtime_programs.MARATHON, runtime_programs.INGRESS)
    bundled_services = tuple(program.service for program in programs if host.has(program.role))
    marathon_release = (
        _install_bundled_release(bundled_archive, MARATHON_RELEASE, bundled_services, facts) if bundled_archive else []
    )
    if isinstance(source, MesosTarball):
        tarball = Bundle(locate_tarball(cluster, source.file), source.sha256, source.version)
        return [*_install_release(tarball, CURRENT, services), *marathon_release]
    # Mesos comes from OS packages or is preinstalled. Remove the symlink `current`, in case mesosctl has installed
    # Mesos differently before.
    return [FileReverted(path=CURRENT, notify=services), *marathon_release]


def link_programs(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that link the files of the releases in use into the prefix and into Marathon's home."""
    if not runs_mesos(host):
        return []

    source, prefix = cluster.distribution, cluster.mesos.prefix
    is_unpacked = source == "bundled" or isinstance(source, MesosTarball)
    is_apache = _has_apache_programs(cluster)
    programs = _link_release_part(MESOS, prefix, is_unpacked=is_unpacked, must_exist=is_unpacked, is_apache=is_apache)

    desired: list[Resource]
    if is_apache:
        desired = [
            programs,
            sbin.link_programs(prefix),
            _link_missing_libraries(prefix),
            *start_scripts.install_scripts(prefix),
        ]
    else:
        # The start scripts that mesosctl has installed for Apache Mesos must be removed first, because the bundled
        # release links its own scripts to the same paths.
        desired = [*start_scripts.revert_scripts(prefix), programs]

    if not host.has(Role.MARATHON):
        return desired

    home = cluster.marathon.home
    if is_apache and runs_bundled(cluster, host, facts):
        return [*desired, _link_release_part(MARATHON_ALONE, home, is_unpacked=True, must_exist=True)]
    return [*desired, _link_release_part(MARATHON, home, is_unpacked=is_unpacked, must_exist=source == "bundled")]


def _install_bundled_release(bundle: Bundle, link: str, services: tuple[str, ...], facts: Facts) -> list[Resource]:
    """Return the resources that install, keep or repair the bundled runtime.

    A host keeps a complete build of the same release, whichever libraries it has. Otherwise two control machines would
    replace each other's runtime, and restart the cluster each time.
    """
    installed = facts.runtimes.get(link)
    if installed and installed.is_same_release(bundle) and not installed.missing_file:
        # This machine may not have that archive, but a host that has unpacked it needs no upload.
        bundle = Bundle(bundle.path.with_name(f"{installed.sha256}.tar.gz"), installed.sha256, bundle.version)
    archive, symlink = _install_release(bundle, link, services)

    # The host compiles the code in the background, while mesosctl continues with its next steps. Uploading bytecode
    # instead would make the release depend on the Python of the machine that runs mesosctl.
    precompile = f"lib/mesosctl/bin/python3 -I -m mesosctl.runtime.precompile {' '.join(services)}"
    archive = replace(archive, warm_up=precompile, is_complete=facts.has_complete_release(archive.path, archive.sha256))

    if installed and installed.missing_file and installed.name == bundle.name:
        # The symlink stays as it is, but a service may have failed to load the missing file.
        return [replace(archive, notify=services), symlink]
    if installed and not installed.sha256:
        return [archive, _mark_for_removal(f"{HOME}/{installed.name}"), symlink]
    return [archive, symlink]


def _mark_for_removal(folder: str) -> Command:
    """Return the resource that gives a replaced release an empty marker, without which it would never be deleted."""
    marker = sh(f"{folder}/{MARKER}")
    return Command(
        name=f"marker of {folder}",
        check=f"[ -f {marker} ] || [ ! -f {sh(folder)}/.mesosctl-files ]",
        apply=f"touch {marker}",
    )


def _install_release(bundle: Bundle, link: str, services: tuple[str, ...]) -> tuple[Archive, Link]:
    """Return the resources that unpack a release and point `link` to it. `services` restart when the link changes."""
    return (
        Archive(source=bundle.path, sha256=bundle.sha256, path=f"{HOME}/{bundle.name}"),
        Link(path=link, target=bundle.name, notify=services),
    )


@functools.lru_cache(maxsize=8)
def _link_release_part(
    part: ReleasePart, prefix: str, *, is_unpacked: bool, must_exist: bool, is_apache: bool = False
) -> Command:
    """Return the resource that links the files of one part of a release into `prefix`, and removes outdated links.

    `is_unpacked` means that mesosctl has unpacked the release itself. Only in that case does `revert` remove the links.
    With `must_exist`, the resource fails if the release has none of these files.

    `is_apache` means that the release is Apache Mesos. Apache's start scripts then get no links, and the links from
    `_link_missing_libraries` are kept.
    """
    # The fragments from `link_scripts` define two shell functions. `wanted` prints the files that should have a link,
    # and `placed` prints the existing links.
    adjust_wanted = (
        link_scripts.NO_SCRIPTS + link_scripts.LINKED_LIBRARIES.format(prefix=sh(prefix)) if is_apache else ""
    )
    values = {**part._asdict(), "prefix": sh(prefix), "others": adjust_wanted}

    check = link_scripts.DEFINE_WANTED + link_scripts.DEFINE_PLACED
    check += 'links=$(placed | sort); [ "$(wanted | sort)" = "$links" ]'
    if must_exist:
        check += ' && [ -n "$links" ]'

    # If the two lists differ, all links are removed and created anew. `refresh` then runs ldconfig.
    remove = link_scripts.DEFINE_PLACED + link_scripts.REMOVE_LINKS
    refresh = link_scripts.REFRESH_LINKER_CACHE if is_apache else ""
    return FileCommand(
        name=_format_resource_name(part, prefix),
        check=check.format_map(values),
        apply=(link_scripts.DEFINE_WANTED + remove + link_scripts.CREATE_LINKS + refresh).format_map(values),
        revert=(remove + refresh).format_map(values) if is_unpacked else "",
    )


def _link_missing_libraries(prefix: str) -> Command:
    """Return the resource that ensures that Apache Mesos finds its shared libraries, before any service is started.

    If the system lacks a library that the release contains, the resource links that library into the prefix. If
    libraries are still missing afterwards, the resource fails and lists them.
    """
    # The shell function `lacking` prints the libraries that Mesos' programs cannot find.
    define_lacking = link_scripts.DEFINE_LACKING.format(prefix=sh(prefix))
    link_libraries = link_scripts.LINK_MISSING_LIBRARIES.format(prefix=sh(prefix), source=CURRENT)
    return Command(
        name="libraries of Mesos",
        check=f'{define_lacking}[ -z "$(lacking)" ]',
        apply=f'{define_lacking}{link_libraries}[ -n "$(lacking)" ] || exit 0\n'
        'echo "Mesos needs libraries that this system lacks: $(lacking)"\n'
        'echo "install the packages that have them; if GLIBC_… is among them, build Mesos on this system"\nexit 1',
    )


def build_link_removal(part: ReleasePart, folder: str) -> Command:
    """Return the resource that removes all links from `folder` into a release, when mesosctl uninstalls the host.

    `folder` is a `mesos.prefix` or a `marathon.home`. Uninstalling runs `revert` if `check` succeeds, which here means
    that links exist. The resource has no other use, so `apply` never runs.
    """
    values = {"source": part.source, "prefix": sh(folder), "folders": part.folders}
    define_placed = link_scripts.DEFINE_PLACED.format(**values)
    return Command(
        name=_format_resource_name(part, folder),
        check=f'{define_placed}[ -n "$(placed)" ]',
        apply="false",
        revert=define_placed
        + link_scripts.REMOVE_LINKS.format(**values)
        + (link_scripts.REFRESH_LINKER_CACHE if part is MESOS else ""),
    )


def _format_resource_name(part: ReleasePart, folder: str) -> str:
    return f"programs of {part.source} in {folder}"
