"""The restarts in the dry runs of an operation whose plan does not list every change."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from mesosctl.model.report import Action, Report
from mesosctl.support.text import host_list


def lines(dry_runs: Sequence[Report]) -> Iterator[str]:
    """A line for each service that will restart, and for each note of the hosts, such as a restart that can wait."""
    restarting: dict[str, list[str]] = defaultdict(list)
    noted: dict[str, list[str]] = defaultdict(list)
    for report in dry_runs:
        for host, result in report.results():
            if Action.RESTART in result.actions:
                restarting[result.subject].append(host)
        for host, of_host in report.hosts.items():
            for note in of_host.notes:
                noted[note].append(host)

    for service, hosts in restarting.items():
        yield f"{service} will restart on {_listed(hosts)}"
    for note, hosts in noted.items():
        yield f"{_listed(hosts)}: {note}"


def _listed(hosts: Sequence[str]) -> str:
    return host_list(dict.fromkeys(hosts), 60)
