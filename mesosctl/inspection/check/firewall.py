"""Checks a host's own firewall (firewalld or ufw), for `mesosctl check`.

The firewall must let the cluster's traffic in, and should not open the cluster's internal ports to everybody. The
functions get a `HostView`, which has one host's settings and the facts that the host has reported. A firewall is
"managed" if the inventory tells mesosctl to add the rules.
"""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.inspection.check import HostView
from mesosctl.problems import Problem, Severity
from mesosctl.tasks import ports
from mesosctl.tasks.firewall import opening, rules
from mesosctl.tasks.firewall.exposure import ExposedPort, find_exposed_ports


def check_firewall(view: HostView) -> Iterator[Problem]:
    """Yield the results for one host. There is no OK result if the firewall exposes an internal port."""
    exposed = [
        _make_exposure_warning(view, exposure) for exposure in find_exposed_ports(view.cluster, view.host, view.facts)
    ]
    for result in _check_cluster_admitted(view):
        if not exposed or result.severity is not Severity.OK:
            yield result
    yield from exposed


def _make_exposure_warning(view: HostView, exposure: ExposedPort) -> Problem:
    # `open_setting` is the firewall setting that opens the port. `port.span` is the port's number or range, `port.what`
    # is its purpose, and `port.path` is its key in the inventory.
    port, open_setting = exposure
    return view.warning(
        "firewall",
        f"{open_setting.description} admits everybody to port {port.span} ({port.what}), which is for the cluster only",
        f"unless you want that, {open_setting.remedy}, or change {'.'.join(map(str, port.path))}",
    )


def _check_cluster_admitted(view: HostView) -> Iterator[Problem]:
    """Check that the host's firewall lets the cluster's traffic in, either now or after `mesosctl bootstrap`."""
    cluster, host, facts = view.cluster, view.host, view.facts
    active_firewall = facts.firewall.active

    if not active_firewall:
        yield view.ok("firewall", "neither firewalld nor ufw is active")
    elif not rules.is_managed(cluster):
        # List the ports that other hosts of the cluster (`callers`) or users outside the cluster connect to.
        needed = ", ".join(
            f"{port.span} ({port.what})"
            for port in ports.list_incoming_ports(cluster, host)
            if port.callers or port.for_users
        )
        yield view.warning(
            "firewall",
            f"{active_firewall} is active and not managed; this host needs the TCP ports {needed}",
            "open them yourself, or add `firewall: managed` to the inventory and run mesosctl bootstrap",
        )
    elif problems := opening.find_firewall_problems(cluster, host, facts):
        yield from (view.error("firewall", problem, fix) for problem, fix in problems)
    elif missing := rules.list_missing_rules(cluster, host, facts):
        message = f"{active_firewall}: bootstrap will open {rules.summarize_rules(missing)}"
        # Missing rules are normal before the first bootstrap. On an installed host, a missing rule may already block a
        # service.
        is_installed = bool(facts.enabled)  # mesosctl has enabled some service
        yield view.warning("firewall", message, "mesosctl bootstrap") if is_installed else view.ok("firewall", message)
    else:
        yield view.ok("firewall", f"{active_firewall} has the cluster's rules")
