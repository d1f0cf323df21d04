"""The account that commands and pods run as, unless their definition names another (`hardening.task_user`)."""

from __future__ import annotations

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.types import Account, Command, Resource
from mesosctl.templates.filters import sh

GROUP_ACCOUNT = "mesosctl group account"
"""The comment of the accounts that agents create for `hardening.group_users`."""


def resources(cluster: Cluster, host: Host) -> list[Resource]:
    name = cluster.hardening.task_user
    if not (name and host.has(Role.AGENT)):
        return []

    note = sh(f"user {name}")
    agent = cluster.agent(host)
    places = " ".join(map(sh, (agent.work_dir, *(disk.path for disk in agent.disks))))

    # While it has volumes the account stays: a later one could get another id, and would not own them.
    volumes = f"find {places} -maxdepth 4 -user {sh(name)} 2>/dev/null"
    removal = Command(
        name=f"account {name}",
        check="true",
        apply="true",
        revert_if=f'recorded {note} && id {sh(name)} >/dev/null 2>&1 && [ -z "$({volumes})" ]',
        revert=f"userdel {sh(name)} && forget - {note}",
    )
    return [removal, _group_accounts(places), Account(name=name, home="/nonexistent")]


def _group_accounts(places: str) -> Command:
    """Removes them under the same condition, also if `group_users` has been turned off since."""
    idle = (
        f"for _account in $(grep -F {sh(f':{GROUP_ACCOUNT}:')} /etc/passwd | cut -d: -f1); do "
        f'[ -n "$(find {places} -maxdepth 4 -user "$_account" 2>/dev/null)" ] || '
        'echo "$_account"; done'
    )
    return Command(
        name="accounts of groups",
        check="true",
        apply="true",
        revert_if=f'[ -n "$({idle})" ]',
        revert=f"{idle} | xargs -r -n 1 userdel",
    )


def _by_group(cluster: Cluster) -> bool:
    return cluster.hardening.group_users and cluster.can(Capability.TASK_SEPARATION)


def agent_flags(cluster: Cluster) -> dict[str, str]:
    name = cluster.hardening.task_user
    return {"group_users": name} if name and _by_group(cluster) else {}


def marathon_flags(cluster: Cluster, *, bundled: bool) -> dict[str, str]:
    """Apache's Marathon knows only the user of its framework, which it keeps from its first registration."""
    name = cluster.hardening.task_user
    by_group = {"group_users": ""} if bundled and _by_group(cluster) else {}
    return {"task_user" if bundled else "mesos_user": name, **by_group} if name else {}
