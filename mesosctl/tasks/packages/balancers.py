"""The packages that the names and the ingress run: unbound and HAProxy, without their own units.

Each transaction of apt costs seconds, whatever it installs. So a new host gets them first of all its software, and the
other packages join their transaction. It cannot be the other way round, because unbound's units must be masked right
before it and disabled right after. On other hosts they belong to the stage of their service, which may run alone.
"""

from __future__ import annotations

from collections.abc import Collection

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command, Packages, Resource
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.tasks.common.runtime_programs import INGRESS, NAMES
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.templates.filters import sh

TITLE = "Names and ingress"
ACME_CLIENT = "dehydrated"

_PACKAGE_UNITS = "unbound.service unbound-resolvconf.service"
_TIMER = "unbound-anchor.timer"
"""On the RHEL family it belongs to a library, which may have been installed for another program."""
_MASKED = "[ -L /run/systemd/system/unbound.service ]"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return _packages(cluster, set(filter(host.has, Role)), facts) if _come_first(facts) else []


def of_service(cluster: Cluster, role: Role, facts: Facts) -> list[Resource]:
    """What is left to the stage of the names or of the ingress."""
    return [] if _come_first(facts) else _packages(cluster, [role], facts)


def acme_packages(cluster: Cluster) -> tuple[str, ...]:
    """What an ingress host needs to order certificates."""
    return (ACME_CLIENT,) if cluster.settings(Ingress).acme else ()


def _come_first(facts: Facts) -> bool:
    """Neither service can run without a release, so a host that has none has yet to pass the stage of the software."""
    return facts.package_manager == "apt" and not facts.releases


def _packages(cluster: Cluster, roles: Collection[Role], facts: Facts) -> list[Resource]:
    if not facts.package_manager or not (Role.NAMES in roles or Role.INGRESS in roles):
        return []
    resolver = _unbound(cluster, facts) if Role.NAMES in roles else []
    for_acme = acme_packages(cluster) if Role.INGRESS in roles else ()
    return [*resolver, *_haproxy(cluster, facts, *for_acme)]


def _unbound(cluster: Cluster, facts: Facts) -> list[Resource]:
    """The package's own units would ask the root servers, and may make unbound the host's resolver. They never start,
    unless the package was there before: then they are not ours to stop."""
    names = ("unbound", "iproute2" if facts.family == "debian" else "iproute")
    return [
        Command(
            name="unbound kept from starting at its installation",
            check=f"[ -x /usr/sbin/unbound ] || {_MASKED}",
            apply=f"{{ systemctl is-enabled --quiet {_TIMER} 2>/dev/null || systemctl mask --runtime {_TIMER}; }} && "
            f"systemctl mask --runtime {_PACKAGE_UNITS}",
        ),
        Packages(names=names, manager=facts.package_manager, proxy=environment(cluster)),
        Command(
            name=f"unbound disabled in favour of {NAMES.service}",
            check=f"! recorded 'package unbound' || ! {{ {_MASKED} || starts_at_boot unbound; }}",
            apply=f"units={sh(_PACKAGE_UNITS)}; "
            f'[ ! -L /run/systemd/system/{_TIMER} ] || units="$units {_TIMER}"; '
            "systemctl unmask --runtime $units && "
            'for unit in $units; do systemctl disable --now "$unit" 2>/dev/null || :; done',
        ),
    ]


def _haproxy(cluster: Cluster, facts: Facts, *further_packages: str) -> list[Resource]:
    names = ("haproxy", *further_packages)
    return [
        Packages(names=names, manager=facts.package_manager, proxy=environment(cluster), may_go_early=True),
        # Debian starts a service when it installs it. One that was there before is not ours to stop.
        Command(
            name=f"haproxy disabled in favour of {INGRESS.service}",
            check="! recorded 'package haproxy' || ! starts_at_boot haproxy",
            apply="systemctl disable --now haproxy",
        ),
    ]
