"""Checks how a host is connected to other hosts, for `mesosctl check`: time, DNS names, ports and package sources.

Each check gets a `HostView`. The check yields results that are OK, warnings or errors. No check uses the network,
because the hosts have already tried the lookups and connections while their facts were gathered.
"""

from collections.abc import Iterator

from mesosctl.facts import Facts, ListeningPort
from mesosctl.inspection.check import HostView, clock, package_sources, start_scripts
from mesosctl.model import Host, Role
from mesosctl.problems import Problem
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.tasks.firewall import rules
from mesosctl.tasks.names import service as names_service
from mesosctl.tasks.network.addresses import is_address_missing
from mesosctl.tasks.network.hosts_file import has_line
from mesosctl.tasks.ports import Port, advise_on_port_conflict, list_listening_ports, list_outgoing_connections
from mesosctl.tasks.safety_checks.network import binds_address

CLOUD_INIT_ADVICE = "set `manage_etc_hosts: false` in cloud-init's configuration and user data"


def check_network(view: HostView) -> Iterator[Problem]:
    """Yield the results for one host's clock, name lookups, own ports and connections to other hosts."""
    yield clock.judge_host(view.cluster, view.host.name, view.facts_by_host, view.median_clock)
    for check in (_check_names, _check_own_ports, _check_connections):
        yield from check(view)


def check_prerequisites(view: HostView) -> Iterator[Problem]:
    """Yield the results for one host's time service and package sources."""
    yield from _check_time_sync(view)
    yield from package_sources.check_package_sources(view)


def _check_time_sync(view: HostView) -> Iterator[Problem]:
    """Check that the host's clock is synchronised, or at least that a time service is running."""
    facts = view.facts
    unit, _, state = facts.time_service.partition(" ")
    running = state == "active"

    if facts.container:
        yield view.ok("time-sync", "a container, which uses the clock of its machine")
    elif facts.time_synchronised:
        yield view.ok("time-sync", f"by {unit}" if running else "synchronised")
    elif not unit:
        yield view.warning(
            "time-sync", "no time service is installed", "mesosctl check --fix installs one; or install one yourself"
        )
    elif not running:
        yield view.warning("time-sync", f"{unit} is {state}", "mesosctl check --fix starts it")
    elif facts.time_synchronised is False:
        yield view.warning(
            "time-sync",
            f"{unit} is running, but the clock is not synchronised",
            "check that the host can reach its time servers",
        )
    else:
        yield view.ok("time-sync", f"{unit} runs")


def _check_names(view: HostView) -> Iterator[Problem]:
    results = [*_find_wrong_names(view), *_find_unresolved_names(view)]
    yield from results or [view.ok("names", f"all {len(view.facts.names)} names resolve")]


def _find_wrong_names(view: HostView) -> Iterator[Problem]:
    """Yield a warning if the host resolves other hosts' names to addresses that differ from the inventory's."""
    resolved = view.facts.names
    others = [view.cluster.host(name) for name, addresses in resolved.items() if addresses and name != view.host.name]
    # A name can resolve to several addresses. Compare only the first address, because programs use that address.
    wrong_hosts = [host for host in others if is_address(host.address) and host.address != resolved[host.name][0]]
    if not wrong_hosts:
        return

    descriptions = [
        f"{host.name} is {resolved[host.name][0]} here, {host.address} in the inventory" for host in wrong_hosts
    ]
    fix = "remove the earlier line in /etc/hosts, or correct the DNS entry"
    also_resolve_to_right_address = all(host.address in resolved[host.name] for host in wrong_hosts)
    # `cluster.hosts_file` is true if mesosctl manages /etc/hosts. Even then, some names are left to DNS.
    # `has_line(host)` is true if mesosctl writes the name of `host` into the file.
    if view.cluster.hosts_file and not also_resolve_to_right_address and any(map(has_line, wrong_hosts)):
        fix = f"`mesosctl check --fix` adds the cluster's names to /etc/hosts; {fix}"
    yield view.warning("names", _format_first_few(descriptions), fix)


def _find_unresolved_names(view: HostView) -> Iterator[Problem]:
    """Yield a result for the cluster's host names that this host cannot resolve, now or after its next boot.

    An unresolved name is fine if `bootstrap` will add the name to /etc/hosts. It is an error in three cases: mesosctl
    does not manage /etc/hosts, the name must come from DNS, or the name has disappeared from /etc/hosts.
    """
    unresolved = [
        name for name, addresses in view.facts.names.items() if not addresses and _has_known_address(view, name)
    ]
    writes_names = view.cluster.hosts_file and any(map(has_line, view.cluster.hosts))
    cloud_init_drops_names = writes_names and view.facts.cloud_init_hosts

    if unresolved and not view.cluster.hosts_file:
        yield view.error(
            "names", f"{_format_first_few(unresolved)} cannot be resolved", "set hosts_file: true, or add them to DNS"
        )
    elif dns_names := [name for name in unresolved if not has_line(view.cluster.host(name))]:
        yield view.error(
            "names", f"{_format_first_few(dns_names)} cannot be resolved", "check its name server (/etc/resolv.conf)"
        )
    elif lost_names := [name for name in unresolved if _was_written_to_hosts_file(view, name)]:
        fix = "`mesosctl check --fix` writes them into /etc/hosts again" + (
            f"; {CLOUD_INIT_ADVICE}" if cloud_init_drops_names else ""
        )
        verb = "resolves" if len(lost_names) == 1 else "resolve"
        yield view.error("names", f"{_format_first_few(lost_names)} no longer {verb}", fix)
    elif cloud_init_drops_names:
        yield view.warning(
            "names", "cloud-init rewrites /etc/hosts at every boot, without the cluster's names", CLOUD_INIT_ADVICE
        )
    elif unresolved:
        yield view.ok("names", f"{len(unresolved)} names do not resolve yet; bootstrap will add them to /etc/hosts")


def _has_known_address(view: HostView, name: str) -> bool:
    """Whether mesosctl knows the IP address of the host `name`, or has already installed that host.

    A host for which this is false already fails the check `address` or `ssh`. Its unresolved name need not be reported
    too.
    """
    host = view.cluster.host(name)
    return is_address(host.ip) or (name in view.facts_by_host and not view.facts_by_host[name].is_new_host)


def _was_written_to_hosts_file(view: HostView, name: str) -> bool:
    """Whether bootstrap has already written the host name `name` into the /etc/hosts of `view.host`.

    This is assumed if both hosts are installed, because bootstrap writes the file before it enables any service.
    """
    return not view.facts.is_new_host and name in view.facts_by_host and not view.facts_by_host[name].is_new_host


def _check_own_ports(view: HostView) -> Iterator[Problem]:
    """Check that each port on which the host's services will listen is free, or is already used by those services."""
    listeners = {listener.port: listener for listener in view.facts.listeners}
    free: list[str] = []
    ours: list[str] = []

    for port in list_listening_ports(view.cluster, view.host):
        listener = listeners.get(port.number)
        if listener is None:
            free.append(str(port.number))
        elif _is_ours(port, listener, view.facts):
            ours.append(str(port.number))
        elif not listener.pid:
            yield view.warning("ports", f"{port.number} ({port.what}) is in use by an unknown process", "install ss")
        else:
            yield view.error(
                "ports",
                f"{port.number} ({port.what}) is in use by {listener.process}, process {listener.pid}",
                advise_on_port_conflict(port.program, ".".join(map(str, port.path))),
            )

    if view.host.has(Role.NAMES) and (conflict := names_service.describe_port_conflict(view.cluster, view.facts)):
        yield view.error("ports", conflict, names_service.PORT_ADVICE)

    summary = [
        f"{', '.join(numbers)} {state}"
        for numbers, state in ((ours, "used by the cluster's services"), (free, "free"))
        if numbers
    ]
    if summary:
        yield view.ok("ports", "; ".join(summary))


def _is_ours(port: Port, listener: ListeningPort, facts: Facts) -> bool:
    """Whether the process that listens on a port is the service that belongs there."""
    if port.program == "sshd":
        # With socket activation, systemd listens in place of sshd. In any case, we have logged in through this port.
        return listener.process in ("sshd", "systemd", "")
    return port.number in facts.ownership.own_ports


def _check_connections(view: HostView) -> Iterator[Problem]:
    """Check that the host could connect to the ports that it needs on other hosts.

    A connection counts as blocked if it got no answer. It also counts as blocked if it was refused, although a program
    listens on that port. A blocked connection is not reported if `bootstrap` will open the port in the other host's
    firewall.
    """
    port_probes = view.facts.port_probes
    open_count = 0
    refused: list[tuple[Host, Port]] = []
    unanswered: list[tuple[Host, Port]] = []
    for other, port in list_outgoing_connections(view.cluster, view.host):
        outcome = port_probes.get((other.address, port.number))
        if outcome == "open":
            open_count += 1
        if other.name not in view.facts_by_host:
            # That host did not answer mesosctl either, so a firewall is not the likely cause.
            continue
        if outcome != "open" and (_lacks_own_address(view, view.host) or _lacks_own_address(view, other)):
            # The check `address` reports that. Opening a port in a firewall would not help.
            continue
        if port.program == "sshd" and start_scripts.find_blocking_sshd_setting(
            view.cluster, view.facts_by_host[other.name]
        ):
            # The hosts only need SSH to each other for Mesos' scripts, such as mesos-start-cluster.sh. The other host's
            # sshd would refuse those scripts' login anyway, so it does not matter whether the port is blocked.
            continue
        if outcome in ("silent", "unreachable"):
            unanswered.append((other, port))
        elif outcome == "refused" and listens_for_others(view.facts_by_host[other.name], port.number):
            refused.append((other, port))

    opened_by_bootstrap = _find_ports_bootstrap_opens(view, [*unanswered, *refused])
    unanswered = [target for target in unanswered if target not in opened_by_bootstrap]
    refused = [target for target in refused if target not in opened_by_bootstrap]

    if unanswered:
        yield view.error(
            "node-ports",
            f"no connection to {_format_blocked_ports(unanswered)}",
            "open these ports between the hosts in their firewalls",
        )
    if refused:
        yield view.error(
            "node-ports",
            f"{_format_blocked_ports(refused)} refused, although a program is listening on the port",
            "open the ports in that host's firewall, or make the service listen on the host's address",
        )
    if not unanswered and not refused:
        later = f"; bootstrap will open {len(opened_by_bootstrap)} more" if opened_by_bootstrap else ""
        yield view.ok("node-ports", f"{open_count} connections to services on other hosts{later}")


def _lacks_own_address(view: HostView, host: Host) -> bool:
    """Whether a host that has answered lacks the address on which its services have to listen."""
    return is_address_missing(host, view.facts_by_host[host.name]) and binds_address(view.cluster, host)


def _find_ports_bootstrap_opens(view: HostView, blocked: list[tuple[Host, Port]]) -> list[tuple[Host, Port]]:
    """Return the entries of `blocked` that `bootstrap` will unblock, by adding a rule to the other host's firewall."""
    spans: dict[str, set[str]] = {}  # the ports and port ranges that lack a rule, by host name
    for other, _ in blocked:
        if other.name not in spans:
            facts = view.facts_by_host[other.name]
            spans[other.name] = {
                rule.ports for rule in rules.list_missing_rules_for(view.host, view.cluster, other, facts)
            }
    return [(other, port) for other, port in blocked if port.span in spans[other.name]]


def _format_blocked_ports(blocked: list[tuple[Host, Port]]) -> str:
    """Return the blocked hosts and ports as text, such as "a1:5051; port 2181 of z1, z2, z3".

    A port that is blocked on more than two hosts is written only once. The list is never shortened, because the
    operator has to open exactly these ports.
    """
    hosts: dict[str, list[str]] = {}
    for other, port in blocked:
        hosts.setdefault(port.span, []).append(other.name)
    single = [f"{other.name}:{port.span}" for other, port in blocked if len(hosts[port.span]) <= 2]
    shared = [f"port {span} of {', '.join(names)}" for span, names in hosts.items() if len(names) > 2]
    return "; ".join(filter(None, [", ".join(single), *shared]))


def listens_for_others(facts: Facts, port: int) -> bool:
    """Whether a program on a host listens on this port at an address other than loopback."""
    addresses = (listener.address.partition("%")[0] for listener in facts.listeners if listener.port == port)
    return any(not is_loopback(address) for address in addresses)


def _format_first_few(items: list[str]) -> str:
    """Return the first five items as text, and say how many more there are."""
    return ", ".join(items[:5]) + (f" and {len(items) - 5} more" if len(items) > 5 else "")
