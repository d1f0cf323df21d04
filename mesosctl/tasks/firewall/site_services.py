"""Finds the site's own services that listen in the tasks' range of ports, and that the rules for that range affect.

The filter for the task ports cuts such a service off from public clients, and opening the range in firewalld or ufw
exposes it. That is refused before a host gets the rules, and is a warning afterwards. The rules themselves follow only
from the inventory, because they must not depend on what happens to run.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.site_listeners import SiteListener
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity
from mesosctl.support.text import list_some
from mesosctl.tasks import ports
from mesosctl.tasks.firewall import exposure, rules
from mesosctl.tasks.firewall import task_port_policy as policy

PORT_IN_USE = "task-port-in-use"


def list_ranges_with_rules(cluster: Cluster, host: Host, facts: Facts) -> list[range]:
    """Return the host's task ports if mesosctl has or will have any rules for them, and otherwise nothing."""
    if not (host.has(Role.AGENT) and rules.is_managed(cluster)):
        return []
    has_rules = facts.firewall.active or policy.is_filtered(cluster, host, facts)
    return policy.list_unshared_ranges(cluster, host) if has_rules else []


def refuse_cutting_off(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each host whose first filter for the task ports would cut off a service."""
    for host, host_facts in _select_hosts(cluster, facts):
        if not host_facts.firewall.has_task_port_rules and (cut_off := _list_cut_off(cluster, host, host_facts)):
            text = f"the filter for the task ports would cut off public clients from {_format(cut_off)}"
            yield Problem(PORT_IN_USE, (host.name,), text, _advise(cluster, host, host_facts), may_be_accepted=True)


def refuse_exposing(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each host on which opening the task ports for the first time would expose a service."""
    for host, host_facts in _select_hosts(cluster, facts):
        if not _has_opened_range(cluster, host, host_facts) and (exposed := _list_exposed(cluster, host, host_facts)):
            text = f"opening the task ports in {host_facts.firewall.active} would expose {_format(exposed)}"
            yield Problem(PORT_IN_USE, (host.name,), text, _advise(cluster, host, host_facts), may_be_accepted=True)


def find_warnings(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a warning for each host whose existing rules cut off or expose a service."""
    for host, host_facts in _select_hosts(cluster, facts):
        effects = []
        if host_facts.firewall.has_task_port_rules and (cut_off := _list_cut_off(cluster, host, host_facts)):
            effects.append(f"cut off public clients from {_format(cut_off)}")
        if _has_opened_range(cluster, host, host_facts) and (exposed := _list_exposed(cluster, host, host_facts)):
            effects.append(f"open {host_facts.firewall.active} for {_format(exposed)}")

        if effects:
            text = f"the rules for the task ports {', and '.join(effects)}"
            yield Problem(
                PORT_IN_USE, (host.name,), text, _advise(cluster, host, host_facts), severity=Severity.WARNING
            )


def _select_hosts(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[Host, Facts]]:
    for name, host_facts in facts.items():
        if host_facts.firewall.site_listeners:
            yield cluster.host(name), host_facts


def _select_listeners(facts: Facts, ranges: Sequence[range]) -> list[SiteListener]:
    """Return the listeners in these ranges, except those that only the host's own containers can reach."""
    internal = {interface.ip for interface in facts.firewall.interfaces if not interface.faces_outward}
    reachable = (listener for listener in facts.firewall.site_listeners if listener.address not in internal)
    return [listener for listener in reachable if any(listener.port in part for part in ranges)]


def _list_cut_off(cluster: Cluster, host: Host, facts: Facts) -> list[SiteListener]:
    if not policy.is_filtered(cluster, host, facts):
        return []

    listeners = _select_listeners(facts, policy.list_private_ranges(cluster, host))
    addresses = (interface.ip for interface in facts.firewall.interfaces if interface.faces_outward)
    if not any(map(policy.is_public_address, addresses)):
        # Behind NAT, public clients arrive at a private address.
        return listeners
    return [listener for listener in listeners if not listener.address or policy.is_public_address(listener.address)]


def _list_exposed(cluster: Cluster, host: Host, facts: Facts) -> list[SiteListener]:
    exposed = []
    for listener in _select_listeners(facts, list_ranges_with_rules(cluster, host, facts)):
        is_subject_to_rules = listener.protocol == "tcp" and not listener.is_published
        if is_subject_to_rules and exposure.is_closed_by_default(listener.port, host, facts):
            exposed.append(listener)
    return exposed


def _has_opened_range(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether mesosctl has opened any of the host's task ports in firewalld or ufw."""
    ranges = policy.list_unshared_ranges(cluster, host)
    return any(exposure.overlaps(rule.ports, part.start, part[-1]) for rule in facts.firewall.added for part in ranges)


def _format(listeners: Iterable[SiteListener]) -> str:
    return list_some(list(dict.fromkeys(map(str, listeners))), "services")


def _advise(cluster: Cluster, host: Host, facts: Facts) -> str:
    """Return advice with the line of the inventory that takes the site's ports out of the tasks' range."""
    listeners = _select_listeners(facts, policy.list_unshared_ranges(cluster, host))
    resources = dict(host.resources)
    for name, ranges in ports.parse_offered_ports(cluster, host).items():
        remaining = policy.remove_ports(ranges, {listener.port for listener in listeners})
        if remaining != ranges:
            resources[name] = f"[{','.join(f'{part.start}-{part[-1]}' for part in remaining)}]"

    values = ", ".join(f'{name}: "{value}"' for name, value in resources.items())
    line = f"resources: {{{values}}}"
    advice = "move the service to another port, or take its port out of the tasks' range with this line"
    if cluster.origins.is_declared_by_list(host.name):
        place = "under `host_settings:` in the inventory (merge it if the host has an entry there)"
        return f'{advice} {place}:\n    "{host.name}": {{{line}}}'
    return f"{advice} under hosts.{host.name} in the inventory:\n    {line}"
