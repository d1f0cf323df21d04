"""Downloads and verifies release tarballs on the machine where mesosctl runs, before they are sent to the hosts.

Most tarballs are declared in the inventory. There is one other tarball, the *pinned* release of ZooKeeper, whose
version and checksum are fixed in mesosctl's source. A server gets the pinned release if it gets ZooKeeper neither from
an OS package nor from a declared tarball.

A tarball with an HTTP(S) URL is downloaded into the local folder where mesosctl keeps the cluster's state. The file is
named after its checksum. No tarball is used unless it has the expected SHA-256.
"""

import hashlib
import http.client
import shutil
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import fields
from pathlib import Path
from typing import NamedTuple

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.inventory.spec import COMPONENT_SECTIONS
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import MesosTarball, Tarball
from mesosctl.shared import client_tls
from mesosctl.support.atomic_files import replacing
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.common.proxy_url import with_login
from mesosctl.tasks.zookeeper.package import HOME, PINNED_VERSION, choose_tarball, locate_tarball

TIMEOUT = 60
"""Seconds to wait for a server that sends nothing."""


class DeclaredTarball(NamedTuple):
    """A tarball, together with the names of the inventory keys that declare it.

    The fields `location` and `checksum` hold only the names of those keys, for error messages. The actual URL or path
    is `tarball.location`, and the actual checksum is `tarball.sha256`.
    """

    tarball: Tarball
    location: str
    """The name of the inventory key that says where the tarball is, such as `distribution.tarball`."""
    checksum: str
    """The name of the inventory key that has the tarball's SHA-256, such as `distribution.sha256`.

    It is empty for the pinned release of ZooKeeper, whose checksum is not in the inventory.
    """

    @property
    def title(self) -> str:
        return f"tarball of {self.location}" if self.checksum else f"release {PINNED_VERSION} of ZooKeeper"


def list_declared(cluster: Cluster) -> Iterator[DeclaredTarball]:
    """Yield the tarballs that the inventory declares for ZooKeeper, for other components, and for Mesos."""
    # Some components, such as monitoring, have an inventory section that is named after their role. Collect this
    # cluster's sections by that name. `COMPONENT_SECTIONS[role].model` is the class of a role's section, and
    # `cluster.own` has the cluster's instances of those classes.
    role_by_section_class = {section.model: role for role, section in COMPONENT_SECTIONS.items()}
    component_sections = {role_by_section_class[type(section)]: section for section in cluster.own.values()}
    for name, section in {Role.ZOOKEEPER: cluster.zookeeper, **component_sections}.items():
        for key in fields(section):
            if isinstance(tarball := getattr(section, key.name), Tarball):
                path = f"{name}.{key.name}"
                yield DeclaredTarball(tarball, f"{path}.location", f"{path}.sha256")

    if isinstance(cluster.distribution, MesosTarball):
        yield DeclaredTarball(cluster.distribution.file, "distribution.tarball", "distribution.sha256")


def list_needed_pinned(cluster: Cluster, servers: Iterable[Facts]) -> list[DeclaredTarball]:
    """Return `[the pinned release]` if any of these ZooKeeper servers still needs that release, and otherwise []."""
    if not cluster.zookeeper.tarball:
        for facts in servers:
            # `choose_tarball` returns None if the server gets ZooKeeper from an OS package.
            if (tarball := choose_tarball(cluster, facts)) and (HOME, tarball.sha256) not in facts.releases:
                return [DeclaredTarball(tarball, location="zookeeper.mirror", checksum="")]
    return []


def list_pinned_for_hosts(cluster: Cluster, facts: Mapping[str, Facts]) -> list[DeclaredTarball]:
    """Return `[the pinned release]` if one of the cluster's ZooKeeper servers still needs it, and otherwise [].

    Servers that are missing from `facts` are ignored.
    """
    return list_needed_pinned(
        cluster, (facts[host.name] for host in cluster.with_role(Role.ZOOKEEPER) if host.name in facts)
    )


def ensure_pinned(cluster: Cluster, facts: Mapping[str, Facts]) -> None:
    """Download and verify the pinned release of ZooKeeper if a host in `facts` needs it. Raises MesosctlError."""
    for declaration in list_pinned_for_hosts(cluster, facts):
        ensure_one(cluster, declaration)


def ensure_declared(cluster: Cluster) -> None:
    """Download the inventory's tarballs if necessary, and verify them. Raises MesosctlError."""
    for declaration in list_declared(cluster):
        ensure_one(cluster, declaration)


def ensure_one(cluster: Cluster, declaration: DeclaredTarball) -> Path:
    """Return the local path of a tarball, after downloading it if necessary and verifying its SHA-256.

    Raises MesosctlError if the tarball cannot be downloaded or read, or has the wrong checksum.
    """
    tarball = declaration.tarball
    path = locate_tarball(cluster, tarball)
    if not path.exists() and tarball.is_remote:
        _download_tarball(cluster, declaration, path)

    try:
        with path.open("rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        fix = f"correct {declaration.location}"
        raise MesosctlError(f"cannot be read: {error.strerror}", where=str(path), fix=fix) from None
    if digest == tarball.sha256:
        return path

    if tarball.is_remote:
        # Delete the bad file. Otherwise the next run would find it, and would not download the tarball again.
        path.unlink()
    if not declaration.checksum:  # the pinned release
        raise MesosctlError(
            f"its SHA-256 is {digest}, but that of ZooKeeper {PINNED_VERSION} is {tarball.sha256}",
            where=tarball.location,
            fix="set zookeeper.mirror to a server that has Apache's original file, or set zookeeper.tarball",
        )
    raise MesosctlError(
        f"its SHA-256 is {digest}, the inventory says {tarball.sha256}",
        where=tarball.location,
        fix=f"download the right file, or correct {declaration.checksum} after comparing it with the publisher's",
    )


def _download_tarball(cluster: Cluster, declaration: DeclaredTarball, path: Path) -> None:
    """Download a tarball to `path`, trying each set of proxy settings in turn. Raises MesosctlError if all fail."""
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    address = declaration.tarball.location
    reasons: list[str] = []
    tls = client_tls.create_system_context(cluster.proxy.authorities)

    for message_suffix, proxies in _list_proxy_attempts(cluster, declaration):
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler(proxies), urllib.request.HTTPSHandler(context=tls)
        )
        try:
            with opener.open(address, timeout=TIMEOUT) as answer, replacing(path) as file:
                shutil.copyfileobj(answer, file)
        except (OSError, ValueError, http.client.HTTPException) as error:
            reason = error.reason if isinstance(error, urllib.error.URLError) else error
            reasons.append(f"{reason}{message_suffix}")
        else:
            return

    fix = f"download it by hand and set its path in {declaration.location}"
    if not declaration.checksum:  # the pinned release
        fix = (
            "set zookeeper.mirror to a mirror that this machine can reach; or download it by hand, and set "
            f"zookeeper.tarball to {{location: PATH, sha256: {declaration.tarball.sha256}}}"
        )
    raise MesosctlError(f"cannot be downloaded: {'; '.join(reasons)}", where=address, fix=fix)


def _list_proxy_attempts(cluster: Cluster, declaration: DeclaredTarball) -> list[tuple[str, dict[str, str]]]:
    """Return the proxy settings to try for a download, in order.

    Each item is a pair: a text to append to the error message if that attempt fails, and the proxy URLs by scheme.

    This machine's own settings are always tried, because this machine may be outside the hosts' network. They may mean
    a direct connection. The inventory's proxy is normally tried second. It is tried first only for the pinned release,
    and only if this machine has no proxy of its own.
    """
    address = urllib.parse.urlsplit(declaration.tarball.location)
    proxy = cluster.proxy
    local_proxies = urllib.request.getproxies()
    inventory_proxies = {
        scheme: with_login(proxy, url) for scheme, url in (("http", proxy.http), ("https", proxy.https)) if url
    }

    attempts = [("", local_proxies)]
    if address.scheme in inventory_proxies and not no_proxy.covers(cluster, address.hostname or ""):
        is_pinned = not declaration.checksum
        is_first = is_pinned and address.scheme not in local_proxies
        attempts.insert(0 if is_first else 1, (" (through the inventory's proxy)", inventory_proxies))
    return attempts
