"""Checks of a host's own address, and of the addresses that Docker's networks hide from it."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator

from mesosctl.inspection.check import HostView
from mesosctl.model import Role
from mesosctl.problems import Problem
from mesosctl.support.text import some
from mesosctl.tasks.docker import bridge
from mesosctl.tasks.safety_checks.network import OTHER_NETWORK, OWN_ADDRESS, binds_address, foreign_address


def findings(view: HostView) -> Iterator[Problem]:
    """The results for one host."""
    yield _address(view)
    yield _docker_network(view)


def _address(view: HostView) -> Problem:
    address, network = view.host.address, view.facts.network
    if reason := foreign_address(view.host, view.facts):
        report = view.error if binds_address(view.cluster, view.host) else view.warning
        return report("address", reason, OWN_ADDRESS)
    if network.resolved and len(view.cluster.hosts) > 1 and ipaddress.ip_address(network.resolved[0]).is_loopback:
        return view.warning(
            "address",
            f"the host resolves {address} to {network.resolved[0]}, where other hosts cannot reach its services",
            "set `address` to its IP address, or correct the line in its /etc/hosts",
        )
    return view.ok("address", f"it has {address}" if network.addresses else "not compared: the host has no `ip`")


def _docker_network(view: HostView) -> Problem:
    if not view.host.has(Role.AGENT) or view.cluster.docker.source == "none":
        return view.ok("docker-network", "not managed")
    hidden = bridge.hidden(view.cluster, view.facts)
    if not hidden:
        return view.ok("docker-network", "hides no address that the host needs")
    clashes = "; ".join(f"{network} contains {some(names, 'addresses')}" for network, names in hidden.items())
    if replacement := bridge.replacement(view.cluster, view.facts):
        return view.ok("docker-network", f"Docker's default {clashes}; bootstrap will give the bridge {replacement}")
    return view.error(
        "docker-network",
        f"Docker's network {clashes}, which the host cannot reach while Docker runs",
        f"{OTHER_NETWORK}, and restart Docker; or remove that network if it is not the default bridge",
    )
