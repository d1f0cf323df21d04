"""The part of `mesosctl doctor` that finds what `status` misses: restart loops, lost packet rules and stale filters."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.inspection.check.addresses import find_forwarding_warning
from mesosctl.inspection.doctor import failing_requests
from mesosctl.inspection.probes import host_faults
from mesosctl.inspection.probes.host_faults import (
    DOCKER_RULES,
    EDITED_RUNTIMES,
    RESTART_LOOPS,
    TASK_PORT_RULES,
    UNBLOCKED_HOSTS,
    FaultProbe,
)
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.support.addresses import is_address
from mesosctl.support.text import list_some
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.firewall import members, site_services
from mesosctl.tasks.firewall.task_port_policy import is_public_address

STALE_FILTER = "stale-filter"


def probe_hosts(run: Run, faulty_hosts: Collection[str]) -> Iterator[Problem]:
    """Yield the hosts' restart loops and lost packet rules, and warnings about edited runtimes and failing requests.

    On the `faulty_hosts`, a loop of a component's main service is left out, because another cause covers it.
    """

    def build_script(host: Host) -> str:
        calls = (f'tell {probe.function} "$(echo $({probe.function}))"\n' for probe in _list_probes(host))
        requests_query = failing_requests.QUERY if host.has(Role.INGRESS) else ""
        return host_faults.read_functions() + "".join(calls) + requests_query

    answers = ask(run, "faults", build_script)
    yield from failing_requests.find_warnings(answers)
    for host in run.alive:
        covered = {component.service for component in COMPONENTS} if host.name in faulty_hosts else set()
        for probe in _list_probes(host):
            if words := [word for word in answers[host.name].first(probe.function).split() if word not in covered]:
                yield probe.describe(host.name, words)


def _list_probes(host: Host) -> list[FaultProbe]:
    agent_probes = [TASK_PORT_RULES, DOCKER_RULES] if host.has(Role.AGENT) else []
    return [RESTART_LOOPS, EDITED_RUNTIMES, UNBLOCKED_HOSTS, *agent_probes]


def find_stale_filters(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    """Return a cause for the agents whose task ports lock out an installed host, or admit one that has left."""
    needed = set(filter(is_public_address, _collect_installed_addresses(cluster, facts)))
    listed = members.collect_addresses(cluster, cluster.hosts)
    knows_all_addresses = all(is_address(host.ip) for host in cluster.hosts)

    causes = []
    for host in cluster.hosts:
        if not (host.name in facts and facts[host.name].firewall.task_port_rules):
            continue
        admitted = members.list_admitted_hosts(facts[host.name].firewall.task_port_rules)
        lines = []
        if missing := sorted(needed - admitted):
            lines.append(f"the filter for the task ports lacks the cluster's {list_some(missing, 'addresses')}")
        if knows_all_addresses and (former := sorted(admitted - listed)):
            lines.append(
                f"the task ports still admit {list_some(former, 'addresses')}, which no host of the cluster has"
            )
        if lines:
            causes.append(Problem(STALE_FILTER, (host.name,), "\n".join(lines), title="stale port filter"))
    return _merge_and_advise(causes)


def find_warnings(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    """Return warnings about the site's services at task ports, its sysctl files, and stale rules in firewalld or ufw.

    Those rules are no cause, because a rule of the site may admit the host anyway.
    """
    installed = _collect_installed_addresses(cluster, facts)
    change = replace(members.find_address_change(cluster, (), facts), current=installed)

    stale = []
    for name, host_facts in facts.items():
        if commands := members.build_firewall_update(change, cluster, cluster.host(name), host_facts):
            text = "\n".join(f"pending in {command.id}" for command in commands)
            stale.append(Problem(STALE_FILTER, (name,), text, title="stale firewall rules", severity=Severity.WARNING))

    title = "another service uses a task port"
    shared = [replace(warning, title=title) for warning in site_services.find_warnings(cluster, facts)]
    forwarding = (find_forwarding_warning(cluster, cluster.host(name), facts[name]) for name in facts)
    return [*_merge_and_advise(stale), *shared, *merge_problems(filter(None, forwarding))]


def _collect_installed_addresses(cluster: Cluster, facts: Mapping[str, Facts]) -> frozenset[str]:
    installed = [host for host in cluster.hosts if host.name in facts and not facts[host.name].is_new_host]
    return members.collect_addresses(cluster, installed)


def _merge_and_advise(problems: list[Problem]) -> list[Problem]:
    merged = merge_problems(problems)
    return [replace(problem, fix=f"mesosctl bootstrap --limit {','.join(problem.hosts)}") for problem in merged]
