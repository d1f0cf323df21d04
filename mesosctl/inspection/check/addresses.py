"""The checks of `mesosctl check` for a host's own address, and for the networks and the MTU of Docker's bridges.

If an outside address lies within one of a host's Docker networks, the host cannot reach that address. We say that the
network "hides" the address.
"""

from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.inspection.check import HostView
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity
from mesosctl.support.text import list_some
from mesosctl.tasks.docker import bridge, daemon_json, daemon_state, mtu
from mesosctl.tasks.network.addresses import is_address_missing
from mesosctl.tasks.safety_checks.network import (
    MISSING_ADDRESS_ADVICE,
    binds_address,
    explain_wrong_address,
    suggest_address_settings,
    suggest_bridge_setting,
)


def check_address(view: HostView) -> Problem:
    """Check that the other hosts can reach the host at its address, and that the cluster is set up for that address."""
    cluster, host = view.cluster, view.host
    if reason := explain_wrong_address(cluster, host, view.facts):
        # A wrong address is an error only if one of the host's services has to listen on that address.
        report = view.error if binds_address(cluster, host) else view.warning
        if is_address_missing(host, view.facts):
            return replace(report("address", reason, MISSING_ADDRESS_ADVICE), title="missing address")
        return report("address", reason, suggest_address_settings(cluster, [host], view.facts_by_host))

    # `host.place` is set if mesosctl had to look the address up, for example because the inventory lists the host by a
    # DNS name. Such an address can change without any edit of the inventory. So compare it with the addresses that the
    # last bootstrap stored on the host.
    stored_record = view.facts.identity.record
    if host.place and stored_record and host.address not in stored_record.addresses:
        return view.error("address", f"the cluster is not configured with its address {host.ip}", "mesosctl bootstrap")

    if not view.facts.network.addresses:
        return view.ok("address", "not compared: the host has no `ip`")
    return view.ok("address", f"the other hosts reach it at {host.ip}" if host.place else f"it has {host.address}")


def check_docker_network(view: HostView) -> Problem:
    """Check that no Docker network on an agent contains an address that the host needs to reach."""
    if not view.host.has(Role.AGENT) or view.cluster.docker.source == "none":
        return view.ok("docker-network", "not managed")

    hidden = bridge.find_hidden_addresses(view.cluster, view.host, view.facts)
    if not hidden:
        if warning := find_forwarding_warning(view.cluster, view.host, view.facts):
            return view.warning("docker-network", warning.text, warning.fix)
        return view.ok("docker-network", "hides no address that the host needs")

    clashes = "; ".join(f"{network} contains {list_some(names, 'addresses')}" for network, names in hidden.items())
    if replacement := bridge.choose_bridge_network(view.cluster, view.host, view.facts):
        return view.ok("docker-network", f"Docker's default {clashes}; bootstrap will give the bridge {replacement}")
    return view.error(
        "docker-network",
        f"Docker's network {clashes}, which the host cannot reach while Docker runs",
        f"{suggest_bridge_setting(view.cluster, view.host, view.facts)}{_advise_restart(view)}; "
        "or remove that network if it is not the default bridge",
    )


def find_forwarding_warning(cluster: Cluster, host: Host, facts: Facts) -> Problem | None:
    """Warn of a sysctl file that switches forwarding off on an agent. Docker switches it on only when it starts."""
    file = facts.docker_engine.no_forwarding_file
    if not (file and host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers):
        return None
    text = f"{file} switches IP forwarding off, which cuts off all containers if it is applied while Docker runs"
    fix = "set net.ipv4.ip_forward to 1 in that file, or in the tool that writes it"
    return Problem(
        "container-port", (host.name,), text, fix, title="a file forbids forwarding", severity=Severity.WARNING
    )


def check_docker_mtu(view: HostView) -> Problem:
    """Check that the containers on an agent's default bridge send no larger packets than the host's uplink carries."""
    cluster, facts = view.cluster, view.facts
    if not view.host.has(Role.AGENT) or cluster.docker.source == "none":
        return view.ok("docker-mtu", "not managed")

    uplink = mtu.find_narrow_uplink(cluster, facts)
    if uplink is None:
        return view.ok("docker-mtu", f"no uplink has an MTU below {mtu.DOCKER_DEFAULT_MTU}")
    if mtu.find_uplink_for_new_engine(cluster, view.host, facts) and mtu.can_set_mtu(cluster, facts):
        return view.ok("docker-mtu", f"bootstrap will give Docker the MTU of {uplink.device}, {uplink.mtu}")

    engine_mtu = _find_engine_mtu(facts, cluster.merge_docker_settings(view.host))
    if engine_mtu is None:
        return view.ok("docker-mtu", "not compared: Docker does not report its MTU")
    if engine_mtu <= uplink.mtu:
        return view.ok("docker-mtu", f"containers use {engine_mtu}, and {uplink.device} has {uplink.mtu}")

    fix = daemon_json.advise_setting(cluster, "mtu", uplink.mtu) + _advise_restart(view)
    what = f"containers use an MTU of {engine_mtu}, but {uplink.device} has {uplink.mtu}, so their downloads may hang"
    return view.warning("docker-mtu", what, fix)


def _advise_restart(view: HostView) -> str:
    """Return the steps with which a running engine gets a new setting of its bridge."""
    if not view.facts.docker_engine.running:
        return ""
    if daemon_json.is_unmanaged(view.cluster):
        return "; then drain the host, stop its other containers, and restart Docker"
    return "; then drain the host, stop its other containers, and run `mesosctl bootstrap`"


def _find_engine_mtu(facts: Facts, declared: daemon_json.Settings) -> int | None:
    """Return the MTU that Docker gives to containers now, or will give them when it starts. None means unknown."""
    if facts.docker_engine.running:
        return facts.docker_engine.bridge_mtu

    if facts.network.has_mtu_flag or daemon_json.find_syntax_error(facts.docker_engine.settings):
        return None
    configured = daemon_state.predict_settings(facts.docker_engine, declared).get("mtu") or mtu.DOCKER_DEFAULT_MTU
    return configured if isinstance(configured, int) else None
