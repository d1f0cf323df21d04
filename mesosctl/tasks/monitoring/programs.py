"""What Prometheus, Alertmanager and the node exporter have in common: their installation and their systemd services.

Each program comes from a Debian or Ubuntu package, unless the inventory names a release tarball for it. `find_refusals`
reports why a host cannot get the programs.
"""

from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Tarball
from mesosctl.problems import Problem
from mesosctl.resources.types import Archive, Command, File, Resource, Service
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.monitoring import access
from mesosctl.tasks.sections.monitoring import Monitoring
from mesosctl.tasks.zookeeper.package import locate_tarball
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TEXTFILES = "/var/lib/mesos-node-exporter"
"""The directory of the node exporter's textfile collector. The exporter also serves the metrics in the files there."""
ALERTMANAGER_DATA = "mesos-alertmanager"
"""Alertmanager's subdirectory of `monitoring.data_dir`. It holds the silences and the log of sent alerts."""
_BLOCK = "0" + "?" * 25
"""A glob pattern for the directory of a block of metrics, which Prometheus names with a ULID."""
DATA_ENTRIES = (
    f"{_BLOCK}/+meta.json",
    f"{_BLOCK}.tmp*/",
    "chunks_head/",
    "wal/",
    "wbl/",
    "lock",
    "queries.active",
    f"{ALERTMANAGER_DATA}/",
)
"""Shell patterns for the files and directories that Prometheus and Alertmanager create in `monitoring.data_dir`."""


class Software(NamedTuple):
    """The names and paths of one of the three programs, both as a Debian package and as a release tarball."""

    package: str
    """The name of the Debian package, and of the executable in it."""
    home: str
    """The directory in which a release tarball is unpacked."""
    released: str
    """The name of the executable in a release tarball."""

    def program(self, tarball: Tarball | None) -> str:
        """Return the path of the executable, which depends on whether it is installed from a tarball."""
        return f"{self.home}/{self.released}" if tarball else f"/usr/bin/{self.package}"


SERVER = Software("prometheus", "/opt/prometheus", "prometheus")
EXPORTER = Software("prometheus-node-exporter", "/opt/node_exporter", "node_exporter")
ALERTMANAGER = Software("prometheus-alertmanager", "/opt/alertmanager", "alertmanager")


def find_refusals(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """Yield the problems that prevent monitoring from being installed on a host.

    A host needs systemd. It also needs an apt package for each program that has no tarball in the inventory. That
    package must be new enough to support TLS and passwords, if the cluster uses them.
    """
    if not cluster.with_role(Role.MONITORING):
        return

    # A program without a tarball has to come from apt.
    settings = cluster.settings(Monitoring)
    tarballs = {"monitoring.node_exporter": settings.node_exporter}
    if host.has(Role.MONITORING):
        tarballs["monitoring.prometheus"] = settings.prometheus
    sends_alerts = host.has(Role.MONITORING) and settings.alerts.has_receivers
    if sends_alerts:
        tarballs["monitoring.alertmanager"] = settings.alertmanager
    keys_without_tarball = [key for key, tarball in tarballs.items() if not tarball]
    if keys_without_tarball and facts.package_manager != "apt":
        yield Problem(
            "monitoring-package",
            (host.name,),
            f"there are no packages of Prometheus for {facts.os_id or 'this system'}",
            f"set these in the inventory: {' and '.join(keys_without_tarball)}, each with location and sha256",
        )

    if access.is_protected(cluster) and not settings.node_exporter and is_os_older_than(facts, debian=11, ubuntu=22):
        yield Problem(
            "monitoring-package",
            (host.name,),
            f"the node exporter of {facts.os_id} {facts.os_version} has no TLS",
            "set monitoring.node_exporter and monitoring.prometheus to newer releases",
        )

    # Alertmanager supports passwords since version 0.22, which Debian 12 and Ubuntu 22 have. If several Alertmanagers
    # talk to each other ("gossip"), they need TLS for that, which came in version 0.24 (Ubuntu 23).
    is_too_old = is_os_older_than(facts, debian=12, ubuntu=23 if access.uses_gossip(cluster) else 22)
    if sends_alerts and not settings.alertmanager and is_too_old:
        yield Problem(
            "monitoring-package",
            (host.name,),
            f"the Alertmanager of {facts.os_id} {facts.os_version} is too old to be protected",
            "set monitoring.alertmanager to a release of version 0.24 or newer",
        )

    if facts.init != "systemd":
        yield Problem(
            "monitoring-systemd",
            (host.name,),
            "monitoring needs systemd, which the host does not run",
            "remove the role monitoring from all hosts, or remove this host from the inventory",
        )


def is_os_older_than(facts: Facts, **releases: int) -> bool:
    """Return whether the host's OS is older than the major version given for it, as in `debian=12, ubuntu=22`.

    The result is False for a system that is not listed.
    """
    release = facts.os_version.partition(".")[0]
    return release.isdecimal() and int(release) < releases.get(facts.os_id, 0)


def install_software(
    software: Software, tarball: Tarball | None, service: str, cluster: Cluster, facts: Facts
) -> list[Resource]:
    """Return the resources that install a program from its tarball, or else from its apt package.

    `service` is mesosctl's service for the program, which restarts when the program changes.
    """
    if tarball:
        source = locate_tarball(cluster, tarball)
        return [Archive(source=source, sha256=tarball.sha256, path=software.home, notify=(service,))]

    if facts.package_manager != "apt":
        return []

    package = sh(software.package)
    return [
        make_packages(cluster, facts, software.package, notify=(service,)),
        # Debian's package comes with a service of its own, and starts that service with default settings, possibly on
        # our port. So disable that service, unless the operator has installed or enabled it. The shell function
        # `recorded` succeeds only if mesosctl has installed the package. `apply` runs if `check` fails.
        Command(
            name=f"{package} disabled in favour of {service}",
            check=f"! recorded 'package {package}' || ! systemctl is-enabled --quiet {package} || "
            f"find_site_unit apt {package}",
            apply=f"systemctl disable --now {package}",
        ),
    ]


def unit_path(service: str) -> str:
    return f"/etc/systemd/system/{service}.service"


def unit_file(service: str, unit: NamedTuple) -> File:
    """Return a service's systemd unit file, rendered from its template with the values in `unit`."""
    path = unit_path(service)
    return File(path=path, content=render(path, unit), notify=(service,))


def build_service(name: str, request: str, status: int, facts: Facts) -> Service:
    """Return the resource for a running service.

    The service counts as ready once the shell command `request` prints an HTTP response with this `status`.
    """
    return Service(name=name, manager=facts.init, ready=f"{request} | grep -q '^HTTP/.* {status} '")
