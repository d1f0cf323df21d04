"""Updates the filters that a limited `bootstrap` leaves out, when a host joins, leaves or gets another address.

Otherwise the older agents would lock out a new host, and a Marathon there would kill their tasks as unhealthy.
`tasks/firewall/members.py` computes the change on each host.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import HostFailure, Report
from mesosctl.operations import hooks
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts.package_removals import SOFTWARE
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import Resource
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.tasks import Stage
from mesosctl.tasks.firewall import members, rules
from mesosctl.tasks.firewall.members import AddressChange
from mesosctl.tasks.firewall.task_port_policy import is_public_address
from mesosctl.tasks.identity import own_addresses
from mesosctl.tasks.purposes import PURPOSE_BY_COMPONENT

STAGE = Stage("filters", "Addresses that the port filters admit", ())


@frozen(kw_only=True)
class FilterUpdate:
    """A change of addresses, and the hosts whose filters lack it."""

    step: Step
    hosts: Sequence[Host]

    def dry_run(self, context: ClusterReader) -> Report:
        return _turn_failures_into_warning(context.on(*self.hosts).dry_run_steps([self.step]), context)

    def apply(self, context: ClusterWriter) -> Report:
        return _turn_failures_into_warning(context.on(*self.hosts).apply_steps([self.step]), context)


def plan_update(context: ClusterReader) -> FilterUpdate | None:
    """Ask the hosts whose filters `--limit` leaves out, and return their update, or None if they need none."""
    cluster, stages = context.cluster, context.limit.stages
    if not rules.is_managed(cluster) or (stages is not None and hooks.CONFIGURE not in stages):
        return None

    selected = {host.name for host in context.limit.hosts}
    writes_filters = stages is None or SOFTWARE.name in stages
    left_out = [host for host in cluster.hosts if not (writes_filters and host.name in selected)]
    if not (left_out and _may_concern_filters(context)):
        return None

    with context.on(*left_out).open_run() as run:
        run.gather()
    warn_of_missed_hosts(run.report.failures, context)
    return _find_update(context, run.facts)


def plan_update_for_playbook(context: ClusterReader) -> FilterUpdate | None:
    """Return the update for all hosts, which must have been surveyed. A playbook's plays may leave out any of them."""
    if not (rules.is_managed(context.cluster) and _may_concern_filters(context)):
        return None
    warn_of_missed_hosts(context.unreachable, context)
    return _find_update(context, context.facts)


def _find_update(context: ClusterReader, facts: Mapping[str, Facts]) -> FilterUpdate | None:
    """Return the update that the hosts with these facts need when the selected hosts are configured, or None."""
    cluster = context.cluster
    step = make_step(_find_change(context), frozenset(host.name for host in context.limit.hosts))
    hosts = [host for host in cluster.hosts if host.name in facts and step.resources(cluster, host, facts[host.name])]
    return FilterUpdate(step=step, hosts=hosts) if hosts else None


def make_step(change: AddressChange, selected: frozenset[str] = frozenset()) -> Step:
    """Return the step that makes a change in the hosts' filters.

    firewalld and ufw are left alone on the `selected` hosts, whose own stages open and close ports at the right time.
    """
    return Step(STAGE, partial(_list_resources, change, selected))


def _list_resources(
    change: AddressChange, selected: frozenset[str], cluster: Cluster, host: Host, facts: Facts
) -> list[Resource]:
    mark = facts.identity.record
    is_of_another_cluster = mark and cluster.record and mark.id not in ("", cluster.record.id)
    if is_of_another_cluster:
        return []

    commands = members.build_task_port_update(change, cluster, facts)
    if host.name not in selected:
        commands += members.build_firewall_update(change, cluster, host, facts)
    return list(with_purpose(PURPOSE_BY_COMPONENT["firewall"], commands))


def _find_change(context: ClusterReader) -> AddressChange:
    return members.find_address_change(context.cluster, context.reached_hosts, context.facts)


def _may_concern_filters(context: ClusterReader) -> bool:
    """Return whether the other hosts are worth asking. In a private network without firewalls, they rarely are."""
    change, facts = _find_change(context), context.facts
    has_public_address = any(map(is_public_address, change.current | change.former))
    if has_public_address and context.cluster.task_ports.private is not None:
        return True
    if any(host_facts.firewall.added for host_facts in facts.values()):
        return True

    # The agents may be the only hosts with firewalld or ufw. Those list the masters and the monitors by address.
    callers = (host for host in context.reached_hosts if host.roles & {Role.MASTER, Role.MONITORING})
    return any(host.address not in own_addresses(facts[host.name]) for host in callers)


def _turn_failures_into_warning(report: Report, context: ClusterReader) -> Report:
    """Return the report without its failed hosts. A broken agent must not keep its replacement from joining."""
    if report.interrupted:
        raise KeyboardInterrupt
    warn_of_missed_hosts(report.failures, context)
    return replace(report, hosts={name: host for name, host in report.hosts.items() if not host.failure})


def warn_of_missed_hosts(failures: Mapping[str, HostFailure], context: ClusterReader) -> None:
    """Warn of the failed hosts, except those that have not joined the cluster yet, and so have no filter."""
    record = context.cluster.record
    names = [member.name for member in record.members if member.name in failures] if record else []
    if not names:
        return

    reason = f"{names[0]}: {failures[names[0]].message}"
    context.events.warn(
        f"warning: the port filter of {host_list(names, 60)} cannot be updated ({reason}). "
        "It may lock out new hosts and admit former ones, until you run: "
        f"mesosctl bootstrap --limit {','.join(names)}"
    )
