"""Installs the packages of unbound and HAProxy, and keeps the systemd units of those packages from running.

mesosctl runs these programs from its own services. Service discovery (the role `names`) uses both, and the ingress uses
HAProxy.

The packages are installed at one of two times:

- On a new host that uses apt, `resources` installs them before all other software. Even a small apt transaction takes
  seconds. So mesosctl adds later packages to unbound's transaction, if they are marked `may_go_early`. unbound itself
  cannot be moved to another transaction, because its units must be masked right before it is installed.
- On any other host, `packages_for_role` installs them together with the service that needs them. On such a host,
  mesosctl may set up only that one service, and never call `resources`.
"""

from collections.abc import Collection

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.common.runtime_programs import INGRESS, NAMES
from mesosctl.tasks.sections.ingress import Ingress

TITLE = "Names and ingress"
ACME_CLIENT = "dehydrated"

_LIST_UNITS = 'units=unbound-resolvconf.service; has_site_unit unbound || units="unbound.service $units"'
"""Shell code that lists the units of unbound's package, except one that the site overrides with its own."""
_TIMER = "unbound-anchor.timer"
"""A systemd timer that comes with unbound's library on the RHEL family.

Another program may have installed that library, so the timer is left alone if it is already enabled.
"""
_MASKED = "[ -L /run/systemd/system/unbound-resolvconf.service ]"
"""A shell test of whether those units are masked until the next reboot."""
_EDIT_LINKS = "SYSTEMD_OFFLINE=1 systemctl"
"""systemctl without daemon-reloads. `--no-reload` would leave the two that Debian makes for a unit's init script."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the packages for all roles of a new host that uses apt, and nothing for any other host."""
    if not _should_install_early(facts):
        return []
    roles = set(filter(host.has, Role))
    return _install_packages(cluster, roles, facts)


def packages_for_role(cluster: Cluster, role: Role, facts: Facts) -> list[Resource]:
    """Return the packages for the role `names` or `ingress`, unless `resources` has already returned them."""
    return [] if _should_install_early(facts) else _install_packages(cluster, [role], facts)


def acme_packages(cluster: Cluster) -> tuple[str, ...]:
    """Return the packages that an ingress host needs to order certificates by ACME, if the inventory asks for that."""
    return (ACME_CLIENT,) if cluster.settings(Ingress).acme else ()


def _should_install_early(facts: Facts) -> bool:
    """Return whether a host uses apt and is new, so that the packages are installed before its other software.

    A host is new if no release of Mesos is unpacked on it. Service discovery and the ingress both run from such a
    release. So on a new host, mesosctl must first install all software, and that step calls `resources`.
    """
    return facts.package_manager == "apt" and not facts.releases


def _install_packages(cluster: Cluster, roles: Collection[Role], facts: Facts) -> list[Resource]:
    if not facts.package_manager or not (Role.NAMES in roles or Role.INGRESS in roles):
        return []
    unbound = _install_unbound(cluster, facts) if Role.NAMES in roles else []
    acme_client = acme_packages(cluster) if Role.INGRESS in roles else ()
    return [*unbound, *_install_haproxy(cluster, facts, *acme_client)]


def _install_unbound(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the resources that install unbound without ever starting the units of its package.

    Those units would query the DNS root servers, and might make unbound the host's resolver. So they are masked during
    the installation, and then unmasked and disabled. If someone other than mesosctl has installed the package, its
    units are left alone.
    """
    return [
        # Before unbound is installed, mask its units. Also mask the timer, unless the timer is already enabled.
        Command(
            name="unbound kept from starting at its installation",
            check=f"[ -x /usr/sbin/unbound ] || {_MASKED}",
            apply=f"{_LIST_UNITS}; "
            f"{{ systemctl is-enabled --quiet {_TIMER} 2>/dev/null || {_EDIT_LINKS} mask --runtime {_TIMER}; }} "
            f"&& {_EDIT_LINKS} mask --runtime $units",
        ),
        make_packages(cluster, facts, "unbound", "iproute2" if facts.family == "debian" else "iproute"),
        # Unmask and disable the units. The timer is included only if the first command has masked it.
        Command(
            name=f"unbound disabled in favour of {NAMES.service}",
            check=f"! recorded 'package unbound' || {{ ! {_MASKED} && "
            f"{{ ! starts_at_boot unbound || find_site_unit {facts.package_manager} unbound; }}; }}",
            apply=f"{_LIST_UNITS}; "
            f'[ ! -L /run/systemd/system/{_TIMER} ] || units="$units {_TIMER}"; '
            f"{_EDIT_LINKS} unmask --runtime $units && "
            f'for unit in $units; do {_EDIT_LINKS} disable "$unit" 2>/dev/null || :; done && '
            "systemctl daemon-reload && { systemctl stop $units 2>/dev/null || :; }",
        ),
    ]


def _install_haproxy(cluster: Cluster, facts: Facts, *further_packages: str) -> list[Resource]:
    """Return the resources that install HAProxy and `further_packages`, and disable HAProxy's own unit."""
    return [
        make_packages(cluster, facts, "haproxy", *further_packages, may_go_early=True),
        # Debian starts a service when it installs the service's package, so the service is stopped and disabled again.
        # A HAProxy that the site has installed or enabled is left running.
        Command(
            name=f"haproxy disabled in favour of {INGRESS.service}",
            check="! recorded 'package haproxy' || ! starts_at_boot haproxy || "
            f"find_site_unit {facts.package_manager} haproxy",
            apply=f"systemctl stop haproxy && {_EDIT_LINKS} disable haproxy && systemctl daemon-reload",
        ),
    ]
