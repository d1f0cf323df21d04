"""Lists the services that an operation will restart, according to its dry runs.

Commands such as `mesosctl remove` use this, because their plans do not list every change on the hosts.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from mesosctl.model.report import Action, Report
from mesosctl.support.text import host_list


def describe_restarts(dry_runs: Sequence[Report]) -> Iterator[str]:
    """Yield a line for each service that will restart, and one for each note from the hosts.

    A note says, for example, that a restart is postponed.
    """
    hosts_by_service: dict[str, list[str]] = defaultdict(list)
    hosts_by_note: dict[str, list[str]] = defaultdict(list)
    for report in dry_runs:
        for host, result in report.results():
            if Action.RESTART in result.actions:
                hosts_by_service[result.subject].append(host)
        for host, host_report in report.hosts.items():
            for note in host_report.notes:
                hosts_by_note[note].append(host)

    for service, hosts in hosts_by_service.items():
        yield f"{service} will restart on {_format_hosts(hosts)}"
    for note, hosts in hosts_by_note.items():
        yield f"{_format_hosts(hosts)}: {note}"


def _format_hosts(hosts: Sequence[str]) -> str:
    return host_list(dict.fromkeys(hosts), width=60)
