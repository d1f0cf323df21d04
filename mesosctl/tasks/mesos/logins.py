"""The logins that each master, agent and Marathon of a secured cluster accepts: the files of `--logins`.

They hold only hashes, and the programs read them again when they change. So adding or revoking a login restarts
nothing. Beside Apache Mesos only Marathon has them, so that an ingress need not know its administrator's password.
docs/access.md describes the rights of each kind.
"""

from __future__ import annotations

import functools
import hashlib
import json
from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, Secret
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability
from mesosctl.model.users import Users, format_users, merge_users
from mesosctl.model.vault import AGENT, MARATHON, METRICS, OPERATOR, agent_principal
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.shared.logins import LoginEntry, LoginKind, format_logins, hash_password
from mesosctl.tasks.common import agent_hostname, configuration_directory, runtime_programs

FILES = {Role.MASTER: "master-logins.json", Role.AGENT: "agent-logins.json", Role.MARATHON: "marathon-logins.json"}
"""In the configuration directory."""
USERS = "users.json"
"""The host's copy of the users, for other control machines. No program reads it."""


def are_used(cluster: Cluster) -> bool:
    """Whether the cluster's programs have files of logins."""
    return cluster.vault is not None and cluster.can(Capability.USERS)


def flags(cluster: Cluster, role: Role) -> dict[str, str]:
    """The flag that names the file of a role's program. A Marathon that requires no password yet has none."""
    serves_ingress = role is Role.MARATHON and cluster.vault is not None and bool(cluster.with_role(Role.INGRESS))
    if not (are_used(cluster) or serves_ingress) or (
        role is Role.MARATHON and "http_credentials" not in cluster.marathon.flags
    ):
        return {}
    return {"logins": _path(cluster, role)}


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """The files of a host. They can be applied by themselves, because they restart nothing."""
    accepted = cluster.shared_login.accepted
    shared = facts.mesos.logins.accepts_shared if accepted is None else accepted
    users = _merged(cluster, facts.mesos.users) if are_used(cluster) else ()

    contents = {_path(cluster, role): "" for role in FILES}
    for role in FILES.keys() & host.roles:
        contents[_path(cluster, role)] = _content(cluster, host, role, shared, users) if flags(cluster, role) else ""
    contents[f"{configuration_directory(cluster)}/{USERS}"] = (
        format_users(users) if users and any(contents.values()) else ""
    )

    readers = {
        _path(cluster, program.role): (program.service,) for program in runtime_programs.ALL if program.role in FILES
    }
    return [
        File(path=path, content=content, mode="0600", secret=True, reread_by=readers.get(path, ()))
        if content
        else FileReverted(path=path)
        for path, content in contents.items()
    ]


@once_per_cluster
def _merged(cluster: Cluster, present: Users) -> Users:
    """A host keeps the changes that it has and this control machine lacks."""
    return merge_users(cluster.users, present)


def is_reserved(cluster: Cluster, name: str) -> bool:
    """Whether a name belongs to a credential of the inventory or of the cluster's programs."""
    granted, at_marathon = cluster.mesos.authentication, cluster.marathon.flags.get("http_credentials", "")
    taken = {
        OPERATOR,
        AGENT,
        MARATHON,
        METRICS,
        at_marathon.partition(":")[0],
        *(granted.credentials if granted else ()),
    }
    if name in taken or name.startswith(agent_principal("")):
        return True
    return any(program.login.reserves(name) for program in runtime_programs.ALL if program.login)


def _people(cluster: Cluster, users: Users) -> Iterator[LoginEntry]:
    """The logins of people and CI jobs, which masters, agents and Marathon all accept."""
    for user in users:
        if user.is_active and not is_reserved(cluster, user.name):  # the inventory may have gained that name since
            yield LoginEntry(user.name, user.level, user.groups, hashes=(user.hash,))


def metrics_credential(cluster: Cluster) -> tuple[str, str] | None:
    """The name and the password with which Prometheus reads metrics; None if the programs have no such login."""
    return (METRICS, cluster.vault.derived_passwords(METRICS)[0]) if cluster.vault and are_used(cluster) else None


@once_per_cluster
def agents_have_own(cluster: Cluster) -> bool:
    """Whether each agent gets a credential of its own. It does not if the inventory decides who may register."""
    granted = cluster.mesos.authentication
    if not (granted and are_used(cluster) and granted.agents == AGENT and is_generated(cluster, AGENT)):
        return False
    acls = json.loads(granted.acls or "{}")
    given_flags = {*cluster.mesos.master.flags} & {"acls", "logins"}
    return acls.get("permissive", True) is True and not acls.get("register_agents") and not given_flags


def is_generated(cluster: Cluster, principal: str) -> bool:
    """Whether mesosctl made the password of one of `mesos.authentication.credentials`."""
    granted, vault = cluster.mesos.authentication, cluster.vault
    return bool(granted and vault and granted.credentials[principal].value == vault.passwords.get(principal, ""))


def kind_of(cluster: Cluster, principal: str) -> LoginKind:
    """The rights of one of `mesos.authentication.credentials`."""
    granted, admins = cluster.mesos.authentication, cluster.hardening.admin_credentials
    assert granted
    if principal in (AGENT, MARATHON) and is_generated(cluster, principal):
        return "agent" if principal == AGENT else "framework"
    if principal == OPERATOR or not cluster.vault or admins is None or principal in admins:
        return "admin"
    return "agent" if principal == granted.agents else "framework"


def admins_of_agents(cluster: Cluster) -> dict[str, Secret]:
    """The credentials that may use the agents' API."""
    granted = cluster.mesos.authentication
    assert granted
    return {
        principal: secret
        for principal, secret in granted.credentials.items()
        if principal not in (granted.agents, granted.marathon) and kind_of(cluster, principal) == "admin"
    }


def _path(cluster: Cluster, role: Role) -> str:
    return f"{configuration_directory(cluster)}/{FILES[role]}"


def _content(cluster: Cluster, host: Host, role: Role, accepts_shared: bool, users: Users) -> str:
    if role is Role.AGENT:
        return format_logins((*_everywhere(cluster, users), *_of_agent(cluster, host)))
    return _of_servers(cluster, role, accepts_shared, users)


@once_per_cluster
def _everywhere(cluster: Cluster, users: Users) -> tuple[LoginEntry, ...]:
    return (_derived(cluster, METRICS, "metrics"), *_people(cluster, users))


@once_per_cluster
def _of_servers(cluster: Cluster, role: Role, accepts_shared: bool, users: Users) -> str:
    own = _of_masters(cluster, accepts_shared) if role is Role.MASTER else _of_marathon(cluster)
    return format_logins((*_everywhere(cluster, users), *own))


def _of_marathon(cluster: Cluster) -> Iterator[LoginEntry]:
    for program in runtime_programs.ALL:
        if login := program.login:
            names = dict.fromkeys(login.name_on(host) for host in cluster.with_role(program.role))
            yield from (_derived(cluster, name, login.kind) for name in names)


def _of_agent(cluster: Cluster, host: Host) -> Iterator[LoginEntry]:
    """The operator can also log in with the host's own password, so mesosctl need not show it a more valuable one."""
    own = _derived(cluster, agent_principal(host.name), "agent").hashes
    for name, secret in admins_of_agents(cluster).items():
        yield LoginEntry(name, "admin", hashes=(*_hashes(cluster, name, secret), *(own if name == OPERATOR else ())))


def _of_masters(cluster: Cluster, accepts_shared: bool) -> Iterator[LoginEntry]:
    """Masters have the passwords of `--credentials` in clear text, which libmesos' CRAM-MD5 needs."""
    granted = cluster.mesos.authentication
    assert granted
    for principal in granted.credentials:
        if principal != AGENT or not agents_have_own(cluster):
            yield LoginEntry(principal, kind_of(cluster, principal))
        elif accepts_shared:
            yield LoginEntry(AGENT, "agent", hashes=_hashes(cluster, AGENT, granted.credentials[AGENT]))
    for host in cluster.with_role(Role.AGENT) if agents_have_own(cluster) else ():
        yield _derived(cluster, agent_principal(host.name), "agent", agent_hostname(cluster, host))


def _derived(cluster: Cluster, name: str, kind: LoginKind, host: str | None = None) -> LoginEntry:
    assert cluster.vault
    hashes = tuple(_hash(cluster.name, name, password, True) for password in cluster.vault.derived_passwords(name))
    return LoginEntry(name, kind, host=host, hashes=hashes)


def _hashes(cluster: Cluster, principal: str, secret: Secret) -> tuple[str, ...]:
    """During a rotation, of the old and the new password."""
    assert cluster.vault
    if not is_generated(cluster, principal):
        return (_hash(cluster.name, principal, secret.reveal(), False),)
    return tuple(
        _hash(cluster.name, principal, generation.passwords[principal], True)
        for generation in cluster.vault.generations
    )


@functools.cache
def _hash(cluster: str, name: str, password: str, generated: bool) -> str:
    """The salt is not random, so that every run writes the same file."""
    salt = hashlib.sha256(f"mesosctl {cluster} {name}".encode()).digest()[:16]
    return hash_password(password, salt, generated=generated)
