"""Finds the hosts on which an interrupted upgrade or rollback is unfinished, for `mesosctl doctor`.

The installed version alone does not show that, because a host gets the new files long before its services restart. A
host's `upgrading` flag is not enough either: the command may have been killed after the last restart, and then nothing
is left to do.
"""

from collections.abc import Iterator, Sequence

from mesosctl.problems import Problem, merge_problems
from mesosctl.tasks.status import HostStatus

ID = "unfinished-upgrade"
FINISH = "unless it is still running, run the interrupted command again: mesosctl upgrade, bootstrap or rollback"


def find_problems(hosts: Sequence[HostStatus]) -> list[Problem]:
    return merge_problems(
        Problem(ID, (name,), text, FINISH, title="unfinished upgrade") for name, text in _find_unfinished_hosts(hosts)
    )


def _find_unfinished_hosts(hosts: Sequence[HostStatus]) -> Iterator[tuple[str, str]]:
    """Yield the name of each host on which the upgrade is unfinished, with the reason.

    Either its services have not restarted yet, or it still has a version that the upgrade has replaced on other hosts.
    """
    replaced_versions = {
        host.former_version for host in hosts if host.upgrading and host.version != host.former_version
    }
    # An upgrade of the libraries changes the build, but not the version.
    replaced_builds = {host.former_release for host in hosts if host.upgrading and host.release != host.former_release}
    for host in hosts:
        running = [service.name for service in host.services if service.state == "active"]
        outdated = [name for name in running if name in host.awaiting_restart]
        if host.upgrading and outdated:
            yield host.host, f"{', '.join(outdated)} must still restart to run the installed version"
        elif host.version in replaced_versions:
            yield host.host, f"the previous version, {host.version}, is still installed"
        elif host.release and host.release in replaced_builds:
            yield host.host, f"the previous build, {host.release}, is still installed"
