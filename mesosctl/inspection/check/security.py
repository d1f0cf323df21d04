"""Looks for weaknesses in a secured cluster (a cluster with TLS and passwords), for `mesosctl check`.

The checks ask what a hostile app, agent or framework could do. Each weakness, or *gap*, is reported as a warning with a
fix. There are three checks:

- Are any keys in the inventory's `hardening` section turned off?
- Does a host run tasks next to a server, which means ZooKeeper, a master or Marathon?
- Does an agent's host have credentials that it does not need?
"""

from collections.abc import Iterator, Mapping
from functools import partial

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Hardening, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.vault import OPERATOR
from mesosctl.problems import Problem, Severity
from mesosctl.support.addresses import is_address
from mesosctl.support.text import host_list
from mesosctl.tasks.mesos import logins

_LIST_WIDTH = 60
"""The most characters that a list of names takes in a message."""
_OPEN_MONITORING = "Prometheus and the node exporters need neither TLS nor a password"
_FILE_OWNERS_NOTE = (
    "Persistent volumes follow their app's account; `mesosctl plan` lists the apps that write to a hostPath"
)
"""A note for any advice that changes the Unix account of tasks. Existing files would still belong to the old
account.
"""

# One function for each of the three checks. Each function takes a message and a fix, and returns a warning.
_hardening_gap = partial(Problem, "hardening-keys", (), severity=Severity.WARNING)
_mixed_roles = partial(Problem, "mixed-roles", (), severity=Severity.WARNING)
_exposed_secret = partial(Problem, "agent-secrets", (), severity=Severity.WARNING)


def check_security(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield the warnings of the three checks, and an OK result for each check that has no warnings.

    A cluster that is not secured gets only a warning about its monitoring, which no password of the inventory protects.
    """
    if not cluster.secure:
        if cluster.with_role(Role.MONITORING):
            fix = "let only trusted machines connect to them (firewall); only `secure: true` gives them a password"
            yield _hardening_gap(_OPEN_MONITORING, fix)
        return

    for check, gaps, ok_message in (
        ("hardening-keys", _check_hardening_keys(cluster), "all options of `hardening` are on"),
        ("mixed-roles", _check_mixed_hosts(cluster), "no host runs both tasks and servers"),
        (
            "agent-secrets",
            _check_agent_credentials(cluster, facts),
            "agent-only hosts hold nothing but their own identity",
        ),
    ):
        yield from list(gaps) or [Problem(check, (), ok_message, severity=Severity.OK)]


def _advise_opt_in(key: str, value: str = "true") -> str:
    """Return the advice to set a key of `hardening`."""
    return f"set `{key}: {value}` under `hardening` in the inventory, then run: mesosctl bootstrap"


def _advise_opt_in_with_task_user(hardening: Hardening, key: str) -> str:
    """Return the advice to set a key that only works together with `task_user`.

    If `task_user` is not set, the advice mentions that key too.
    """
    return _advise_opt_in(key) if hardening.task_user else f"{_advise_opt_in(key)}; it needs `task_user`"


def _check_task_separation(hardening: Hardening) -> Iterator[Problem]:
    """Yield a gap for each isolation key that is off. These keys isolate tasks from the host and from other groups."""
    if not hardening.no_new_privileges:
        message = "tasks can use setuid programs, and outlive their app through cron"
        yield _hardening_gap(message, _advise_opt_in_with_task_user(hardening, "no_new_privileges"))
    if not hardening.private_directories:
        yield _hardening_gap("tasks can read the volumes of other groups", _advise_opt_in("private_directories"))
    if not hardening.private_images:
        yield _hardening_gap(
            "apps can run the private images of other groups from an agent's cache", _advise_opt_in("private_images")
        )


def _check_hardening_keys(cluster: Cluster) -> Iterator[Problem]:
    """Yield a gap for each key of `hardening` that is off, or cannot have its full effect."""
    yield from _check_administrators(cluster)
    yield from _check_zookeeper_root(cluster)
    yield from _check_task_accounts(cluster)
    if cluster.can(Capability.TASK_SEPARATION):
        yield from _check_task_separation(cluster.hardening)
    if cluster.with_role(Role.MONITORING) and not cluster.hardening.protect_monitoring:
        yield _hardening_gap(_OPEN_MONITORING, _advise_opt_in("protect_monitoring"))
    yield from _check_node_key(cluster)


def _check_administrators(cluster: Cluster) -> Iterator[Problem]:
    """Yield a gap if the inventory declares Mesos credentials, but does not say which of them are for administrators.

    All of these credentials then have administrator rights.
    """
    authentication = cluster.mesos.authentication
    if cluster.hardening.admin_credentials is None and authentication:
        # Leave OPERATOR out of the list. mesosctl itself uses that credential, so it must keep its administrator
        # rights.
        admins = [
            name
            for name in authentication.credentials
            if name != OPERATOR and logins.choose_login_kind(cluster, name) == "admin"
        ]
        yield _hardening_gap(
            "all Mesos users in mesos.authentication.credentials have administrator rights, including any that only "
            "a framework uses" + (f": {host_list(admins, _LIST_WIDTH)}" if admins else ""),
            _advise_opt_in("admin_credentials", "[]")
            + f". To keep a user besides {OPERATOR} an administrator, put its name in that list",
        )


def _check_zookeeper_root(cluster: Cluster) -> Iterator[Problem]:
    """Yield a gap if anonymous clients may be able to create nodes under ZooKeeper's root."""
    if cluster.with_role(Role.ZOOKEEPER):
        message = "ZooKeeper's root accepts anonymous writes, which can fill its memory"
        if not cluster.can(Capability.CLOSE_ZOOKEEPER_ROOT):
            yield _hardening_gap(
                f"{message}, unless you have closed it",
                "see `mesosctl explain docs/reference/servers.md#apache-mesos-and-clusterd`",
            )
        elif not cluster.hardening.protect_zookeeper_root:
            yield _hardening_gap(message, _advise_opt_in("protect_zookeeper_root"))


def _check_task_accounts(cluster: Cluster) -> Iterator[Problem]:
    """Yield a gap if apps run as root by default, and another gap if all groups of apps share a Unix account."""
    hardening = cluster.hardening
    if not hardening.task_user and cluster.marathon.flags.get("mesos_user", "root") == "root":
        yield _hardening_gap(
            "apps run as root unless they set `user`",
            f"{_advise_opt_in('task_user', 'mesos-task')}. {_FILE_OWNERS_NOTE}",
        )
    if not hardening.group_users and cluster.can(Capability.TASK_SEPARATION):
        message = "the commands of all groups share an account, and can read each other's secrets"
        yield _hardening_gap(message, f"{_advise_opt_in_with_task_user(hardening, 'group_users')}. {_FILE_OWNERS_NOTE}")


def _check_node_key(cluster: Cluster) -> Iterator[Problem]:
    """Yield a gap if the "nodes' key" allows more than is needed. The masters use that SSH key to log in to other
    hosts.
    """
    if not cluster.hardening.restrict_node_key:
        yield _hardening_gap(
            "the nodes' SSH key on the masters opens a root shell on every host", _advise_opt_in("restrict_node_key")
        )
    elif not all(is_address(host.address) for host in cluster.with_role(Role.MASTER)):
        yield _hardening_gap(
            "the nodes' SSH key can start and stop Mesos from any address, because sshd cannot compare masters' names",
            "give every master its IP address: `host_settings: {NAME: {address: ADDRESS}}`",
        )


def _check_mixed_hosts(cluster: Cluster) -> Iterator[Problem]:
    """Yield a warning if an agent shares its host with ZooKeeper, a master or Marathon."""
    if mixed := [host.name for host in cluster.with_role(Role.AGENT) if host.is_server]:
        yield _mixed_roles(
            f"tasks run next to servers on {host_list(mixed, _LIST_WIDTH)}: an app that gains root there controls the "
            "whole cluster",
            "for apps that you do not trust, give the role agent only to hosts without zookeeper, master and marathon",
        )


def _check_agent_credentials(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield warnings if an agent's host has, or once had, credentials that are not only its own.

    There are two such cases. All agents may share one credential, instead of each agent having its own. Or a host may
    have been a server in the past, and may therefore know passwords that are still valid.
    """
    if not cluster.vault or not cluster.with_role(Role.AGENT):
        return

    # Only mesosctl's own implementation of Mesos can give each agent its own login.
    if not logins.uses_login_files(cluster):
        yield _exposed_secret(
            "agents of Apache Mesos share one credential, and store the administrators' passwords in clear text",
            "protect every agent host as well as a master (see `mesosctl explain "
            "docs/reference/servers.md#apache-mesos-and-clusterd`)",
        )
        return

    # Each host reports whether its agent still uses the shared credential, and whether its master still accepts it.
    login_facts = {name: host_facts.mesos.logins for name, host_facts in facts.items()}
    if not logins.agents_have_own_credentials(cluster):
        yield _exposed_secret(
            "agents share one credential, because the inventory decides who may register",
            "remove mesos.authentication.agents, and `register_agents` and `permissive` from the ACLs",
        )
    elif sharing_hosts := [name for name, host_logins in login_facts.items() if host_logins.uses_shared]:
        yield _exposed_secret(
            f"the agents' shared credential is still in use on {host_list(sharing_hosts, _LIST_WIDTH)}",
            "run: mesosctl bootstrap",
        )
    elif any(host_logins.accepts_shared for host_logins in login_facts.values()):
        can_roll_back = any(host_logins.rollback_needs_shared for host_logins in login_facts.values())
        yield _exposed_secret(
            "the masters still accept the credential that all agents shared",
            "once you no longer need to roll back: mesosctl upgrade --finalize"
            if can_roll_back
            else "run: mesosctl bootstrap",
        )

    if former_servers := cluster.vault.exposed_to:
        yield _exposed_secret(
            f"{host_list(former_servers, _LIST_WIDTH)} once held the current password of the operator or of ZooKeeper",
            "once you no longer need to roll back: mesosctl secure --rotate",
        )
