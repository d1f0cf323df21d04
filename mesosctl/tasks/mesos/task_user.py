"""Sets up the Unix accounts that run Marathon's commands and pods.

`hardening.task_user` is the default account, and mesosctl creates it. With `hardening.group_users`, each top-level
group of apps gets its own "group account". The agents create the group accounts when they need them. Each of the
inventory's `frameworks` has an account too, unless it states other users.
"""

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.types import Account, Command, Resource
from mesosctl.shared.framework_accounts import ACCOUNT_PREFIX
from mesosctl.templates.filters import sh

GROUP_ACCOUNT = "mesosctl group account"
"""The comment in /etc/passwd that marks the accounts that agents create for `hardening.group_users`."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that create the accounts on an agent's host, and that later delete them."""
    if not host.has(Role.AGENT):
        return []
    agent = cluster.agent(host)
    data_dirs = " ".join(map(sh, (agent.work_dir, *(disk.path for disk in agent.disks))))

    resources: list[Resource] = []
    if name := cluster.hardening.task_user:
        resources += [_build_account_removal(name, data_dirs), _build_group_account_removal(data_dirs)]
        resources.append(Account(name=name, home="/nonexistent"))

    # The account of a removed framework stays until the host is uninstalled, because its tasks may still run.
    users = {user for framework in cluster.frameworks.values() for user in framework.users}
    accounts = sorted(user for user in users if user.startswith(ACCOUNT_PREFIX))
    present_accounts = facts.mesos.framework_accounts
    resources += [_build_account_removal(name, data_dirs) for name in sorted({*accounts, *present_accounts})]
    return [*resources, *(Account(name=name, home="/nonexistent") for name in accounts)]


def _build_account_removal(name: str, data_dirs: str) -> Command:
    """Return a resource whose revert deletes an account, if mesosctl has created it."""
    # The host's manifest lists what mesosctl has created. The shell function `recorded` looks for a line in the
    # manifest, and `forget` deletes a line. The argument `-` fills in for a number that `forget` uses only to report
    # errors.
    manifest_line = sh(f"user {name}")

    # The account is kept while it owns volumes. If it were deleted and created again, it could get another uid and lose
    # access to the volumes. With -H, find also searches a data directory that is a symbolic link.
    find_owned_files = f"find -H {data_dirs} -maxdepth 4 -user {sh(name)} 2>/dev/null"
    return Command(
        name=f"account {name}",
        check="true",
        apply="true",
        revert_if=f'recorded {manifest_line} && id {sh(name)} >/dev/null 2>&1 && [ -z "$({find_owned_files})" ]',
        revert=f"userdel {sh(name)} && forget - {manifest_line}",
    )


def _build_group_account_removal(data_dirs: str) -> Command:
    """Return a resource whose revert deletes each group account that owns no files in `data_dirs`.

    It finds the accounts in /etc/passwd, so it also works after `group_users` has been turned off.
    """
    list_unused_accounts = (
        f"for _account in $(grep -F {sh(f':{GROUP_ACCOUNT}:')} /etc/passwd | cut -d: -f1); do "
        f'[ -n "$(find -H {data_dirs} -maxdepth 4 -user "$_account" 2>/dev/null)" ] || '
        'echo "$_account"; done'
    )
    return Command(
        name="accounts of groups",
        check="true",
        apply="true",
        revert_if=f'[ -n "$({list_unused_accounts})" ]',
        revert=f"{list_unused_accounts} | xargs -r -n 1 userdel",
    )


def _uses_group_accounts(cluster: Cluster) -> bool:
    return cluster.hardening.group_users and cluster.can(Capability.TASK_SEPARATION)


def agent_flags(cluster: Cluster) -> dict[str, str]:
    """Return the flag that makes an agent create an account for each group of apps, if that feature is on."""
    name = cluster.hardening.task_user
    return {"group_users": name} if name and _uses_group_accounts(cluster) else {}


def read_default_account(flags: Mapping[str, str]) -> str:
    """Return the account of the commands that have no `user`, under a Marathon with these flags."""
    return flags.get("task_user") or flags.get("mesos_user") or "root"


def list_declared_flags(cluster: Cluster) -> dict[str, str]:
    """Return the inventory's flags for Marathon, together with those that follow from `hardening`."""
    return {**marathon_flags(cluster, bundled=True), **cluster.marathon.flags}


def marathon_flags(cluster: Cluster, *, bundled: bool) -> dict[str, str]:
    """Return the flags that set the default user of Marathon's tasks.

    `bundled` is true for mesosctl's own implementation of Marathon. The original Marathon has no flag `task_user`, so
    it gets `mesos_user`, the user of its framework. Mesos remembers the user from the framework's first registration,
    so a later change of `mesos_user` has no effect.
    """
    name = cluster.hardening.task_user
    if not name:
        return {}

    flags = {"task_user" if bundled else "mesos_user": name}
    if bundled and _uses_group_accounts(cluster):
        flags["group_users"] = ""  # a switch, which takes no value
    return flags
