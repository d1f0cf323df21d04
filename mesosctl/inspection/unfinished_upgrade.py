"""Finds the hosts that an interrupted upgrade or rollback has left behind.

The installed version does not show them, because a host gets its files long before its services restart. Nor is the
missing mark of completion enough: a run may have been killed after its last restart, and then nothing is left to do.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mesosctl.problems import Problem, merged
from mesosctl.tasks.status import HostStatus

ID = "unfinished-upgrade"
FINISH = "unless it is still running, run the interrupted command again: mesosctl upgrade, bootstrap or rollback"


def problems(hosts: Sequence[HostStatus]) -> list[Problem]:
    return merged(Problem(ID, (name,), text, FINISH, title="unfinished upgrade") for name, text in _left_behind(hosts))


def _left_behind(hosts: Sequence[HostStatus]) -> Iterator[tuple[str, str]]:
    replaced = {host.former_version for host in hosts if host.upgrading and host.version != host.former_version}
    for host in hosts:
        running = [service.name for service in host.services if service.state == "active"]
        outdated = [name for name in running if name in host.awaiting_restart]
        if host.upgrading and outdated:
            yield host.host, f"{', '.join(outdated)} must still restart to run the installed version"
        elif host.version in replaced:
            yield host.host, f"the previous version, {host.version}, is still installed"
