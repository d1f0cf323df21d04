"""Refuses to add a host with `--limit` if servers outside the limit would have to open their firewalls for it.

The run does not change those servers, so the new host could not connect to them.
"""

from collections.abc import Iterator

from mesosctl.problems import Problem
from mesosctl.tasks import identity
from mesosctl.tasks.firewall import rules
from mesosctl.tasks.safety_checks.check import SurveyedRun


def find_refusals(survey: SurveyedRun) -> Iterator[Problem]:
    """Yield one refusal that lists the servers outside the run whose firewalls would block a new host.

    A host is new if it runs none of the cluster's services yet. Only firewalls to which mesosctl has already added
    rules are considered.
    """
    cluster = survey.cluster
    outside_facts = survey.servers  # what the servers outside the run have reported, by host name
    if not (outside_facts and rules.is_managed(cluster)):
        return

    new_hosts = [host for host in survey.hosts if host.name in survey.facts and survey.facts[host.name].is_new_host]
    blocking_servers: list[str] = []
    for server in identity.servers(cluster):
        if server.name not in outside_facts or not outside_facts[server.name].firewall.added:
            continue
        if any(rules.list_missing_rules_for(host, cluster, server, outside_facts[server.name]) for host in new_hosts):
            blocking_servers.append(server.name)

    if blocking_servers:
        names = [host.name for host in new_hosts]
        text = f"the firewall of {', '.join(blocking_servers)} does not admit {', '.join(names)} yet"
        fix = f"include those servers: mesosctl bootstrap --limit {','.join([*names, *blocking_servers])}"
        yield Problem("firewall-closed", (), text, fix)
