"""Refuses a new host if the servers whose firewalls have to let it in are not part of the run."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.problems import Problem
from mesosctl.tasks import identity
from mesosctl.tasks.firewall import rules
from mesosctl.tasks.safety_checks.check import SurveyedRun


def refusals(survey: SurveyedRun) -> Iterator[Problem]:
    cluster, outside = survey.cluster, survey.servers
    if not (outside and rules.is_managed(cluster)):
        return
    new = [host for host in survey.hosts if host.name in survey.facts and not survey.facts[host.name].enabled]
    closed = [
        server.name
        for server in identity.servers(cluster)
        if server.name in outside
        and outside[server.name].firewall.added
        and any(rules.missing_for(host, cluster, server, outside[server.name]) for host in new)
    ]
    if closed:
        names = [host.name for host in new]
        text = f"the firewall of {', '.join(closed)} does not admit {', '.join(names)} yet"
        fix = f"include those servers: mesosctl bootstrap --limit {','.join([*names, *closed])}"
        yield Problem("firewall-closed", (), text, fix)
