"""Builds the login files, which list the accounts that masters, agents and Marathon accept (their flag `--logins`).

A *login* is an account. It has a name, password hashes, and a kind that determines its rights, such as `admin` or
`agent`. The files hold no passwords. The programs reload a file when it changes, so adding or revoking a login restarts
nothing.

Only a secured cluster has these files, and only mesosctl's own implementation of Mesos and Marathon supports them. A
cluster with Apache Mesos still runs mesosctl's Marathon by default. In such a cluster only Marathon gets a file. That
file gives the ingress an account, so that the ingress needs no administrator's password.

Logins come from three places: the users of `mesosctl user`, the inventory's `mesos.authentication.credentials`, and the
cluster's vault. The passwords of agents and other programs are derived from the vault's secrets.
"""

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
"""The name of each role's file in the configuration directory."""
USERS = "users.json"
"""The name of the host's copy of the user list.

Only mesosctl reads this file. From it, mesosctl learns about changes that operators have made on other machines.
"""


def uses_login_files(cluster: Cluster) -> bool:
    """Return whether the cluster is secured and its masters and agents support login files."""
    return cluster.vault is not None and cluster.can(Capability.USERS)


def flags(cluster: Cluster, role: Role) -> dict[str, str]:
    """Return the flag `logins` for the program of a role, or no flag if that program has no login file."""
    serves_ingress = role is Role.MARATHON and cluster.vault is not None and bool(cluster.with_role(Role.INGRESS))
    if not (uses_login_files(cluster) or serves_ingress):
        return {}

    # A Marathon that does not require a password yet has no login file.
    if role is Role.MARATHON and "http_credentials" not in cluster.marathon.flags:
        return {}
    return {"logins": _path(cluster, role)}


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of a host's login files and user list. Files that the host does not need are removed.

    mesosctl can write these files without the rest of Mesos' configuration, because a change to them restarts nothing.
    """
    # `shared_login.accepted` says whether the masters should still accept the credential that all agents have shared.
    # None means that each master keeps its current setting, which the host has reported in `facts`.
    should_accept_shared = cluster.shared_login.accepted
    accepts_shared = facts.mesos.logins.accepts_shared if should_accept_shared is None else should_accept_shared
    users = _merge_with_host_users(cluster, facts.mesos.users) if uses_login_files(cluster) else ()

    # Empty content means that the host must not have the file.
    contents = {_path(cluster, role): "" for role in FILES}
    for role in FILES.keys() & host.roles:
        if flags(cluster, role):
            contents[_path(cluster, role)] = _format_login_file(cluster, host, role, accepts_shared, users)

    has_login_file = any(contents.values())
    contents[f"{configuration_directory(cluster)}/{USERS}"] = format_users(users) if users and has_login_file else ""

    # For each login file, the service that must reload the file after a change.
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
def _merge_with_host_users(cluster: Cluster, host_users: Users) -> Users:
    """Merge the user list of the machine that runs mesosctl with a host's list.

    Writing only the local list would undo changes that were made from other machines.
    """
    return merge_users(cluster.users, host_users)


def is_reserved(cluster: Cluster, name: str) -> bool:
    """Return whether a name is unavailable for users, because it belongs to an inventory credential or to a program."""
    authentication = cluster.mesos.authentication
    marathon_user = cluster.marathon.flags.get("http_credentials", "").partition(":")[0]
    reserved_names = {
        OPERATOR,
        AGENT,
        MARATHON,
        METRICS,
        marathon_user,
        *(authentication.credentials if authentication else ()),
        *cluster.frameworks,
    }

    agent_prefix = agent_principal("")
    if name in reserved_names or name.startswith(agent_prefix):
        return True
    return any(program.login.reserves(name) for program in runtime_programs.ALL if program.login)


def _make_user_logins(cluster: Cluster, users: Users) -> Iterator[LoginEntry]:
    """Yield the logins of the users, who are people and CI jobs. Masters, agents and Marathon all accept them."""
    for user in users:
        # A name can become reserved after the user was created, if a credential with that name is added to the
        # inventory.
        if user.is_active and not is_reserved(cluster, user.name):
            yield LoginEntry(user.name, user.level, user.groups, hashes=(user.hash,))


def metrics_credential(cluster: Cluster) -> tuple[str, str] | None:
    """Return the name and password with which Prometheus reads metrics, or None if the programs have no such login."""
    if not (cluster.vault and uses_login_files(cluster)):
        return None
    current_password = cluster.vault.derive_passwords(METRICS)[0]
    return METRICS, current_password


@once_per_cluster
def agents_have_own_credentials(cluster: Cluster) -> bool:
    """Return whether each agent registers with its own credential, instead of a credential that all agents share.

    Agents keep sharing a credential if the inventory itself controls which agents may register. The inventory can do
    that with its own password for agents, with ACLs, or with the masters' flags `acls` and `logins`.
    """
    authentication = cluster.mesos.authentication
    if not (authentication and uses_login_files(cluster)):
        return False
    uses_generated_credential = authentication.agents == AGENT and is_generated(cluster, AGENT)
    if not uses_generated_credential:
        return False

    acls = json.loads(authentication.acls or "{}")
    acls_admit_any_agent = acls.get("permissive", True) is True and not acls.get("register_agents")
    has_overriding_flag = "acls" in cluster.mesos.master.flags or "logins" in cluster.mesos.master.flags
    return acls_admit_any_agent and not has_overriding_flag


def is_generated(cluster: Cluster, principal: str) -> bool:
    """Return whether mesosctl generated the password of this principal of `mesos.authentication.credentials`."""
    authentication, vault = cluster.mesos.authentication, cluster.vault
    return bool(
        authentication and vault and authentication.credentials[principal].value == vault.passwords.get(principal, "")
    )


def choose_login_kind(cluster: Cluster, principal: str) -> LoginKind:
    """Return the kind of login, and thereby the rights, of a principal of `mesos.authentication.credentials`."""
    authentication = cluster.mesos.authentication
    admins = cluster.hardening.admin_credentials
    assert authentication
    if principal in (AGENT, MARATHON) and is_generated(cluster, principal):
        return "agent" if principal == AGENT else "framework"

    # Every principal is an admin, except in a secured cluster whose inventory lists the admins in
    # `hardening.admin_credentials`.
    is_admin = not cluster.vault or admins is None or principal in admins
    if principal == OPERATOR or is_admin:
        return "admin"
    return "agent" if principal == authentication.agents else "framework"


def admins_of_agents(cluster: Cluster) -> dict[str, Secret]:
    """Return the inventory's credentials that may use the agents' API, by principal."""
    authentication = cluster.mesos.authentication
    assert authentication
    return {
        principal: secret
        for principal, secret in authentication.credentials.items()
        if principal not in (authentication.agents, authentication.marathon)
        and choose_login_kind(cluster, principal) == "admin"
    }


def _path(cluster: Cluster, role: Role) -> str:
    return f"{configuration_directory(cluster)}/{FILES[role]}"


def _format_login_file(cluster: Cluster, host: Host, role: Role, accepts_shared: bool, users: Users) -> str:
    if role is Role.AGENT:
        return format_logins((*_make_common_logins(cluster, users), *_make_agent_logins(cluster, host)))
    return _format_server_logins(cluster, role, accepts_shared, users)


@once_per_cluster
def _make_common_logins(cluster: Cluster, users: Users) -> tuple[LoginEntry, ...]:
    """Return the logins that every program accepts: the login of Prometheus, and the logins of the users."""
    return (_make_derived_login(cluster, METRICS, "metrics"), *_make_user_logins(cluster, users))


@once_per_cluster
def _format_server_logins(cluster: Cluster, role: Role, accepts_shared: bool, users: Users) -> str:
    """Return the content of the login file for masters or for Marathon. It is the same on all hosts of that role."""
    role_logins = (
        _make_master_logins(cluster, accepts_shared) if role is Role.MASTER else _make_marathon_logins(cluster)
    )
    return format_logins((*_make_common_logins(cluster, users), *role_logins))


def _make_marathon_logins(cluster: Cluster) -> Iterator[LoginEntry]:
    """Yield the logins with which the cluster's other programs, such as the ingress, use Marathon's API."""
    for program in runtime_programs.ALL:
        if login := program.login:
            names = dict.fromkeys(login.name_on(host) for host in cluster.with_role(program.role))
            yield from (_make_derived_login(cluster, name, login.kind) for name in names)


def _make_agent_logins(cluster: Cluster, host: Host) -> Iterator[LoginEntry]:
    """Yield the admin logins of a host's agent.

    The real password of `OPERATOR` is valid in the whole cluster, so mesosctl never sends it to an agent. Instead,
    `OPERATOR` has a second password on each agent, which is valid only on that host. mesosctl logs in with that second
    password.
    """
    host_hashes = _make_derived_login(cluster, agent_principal(host.name), "agent").hashes
    for name, secret in admins_of_agents(cluster).items():
        hashes = _hash_credential(cluster, name, secret)
        if name == OPERATOR:
            hashes = (*hashes, *host_hashes)
        yield LoginEntry(name, "admin", hashes=hashes)


def _make_master_logins(cluster: Cluster, accepts_shared: bool) -> Iterator[LoginEntry]:
    """Yield the masters' logins: one for each of the inventory's credentials, and possibly one for each agent.

    The inventory's credentials need no hashes here. Masters read those passwords in clear text from `--credentials`,
    because libmesos authenticates with CRAM-MD5.

    If agents have their own credentials, each agent gets a login. The shared login `AGENT` is then left out, unless
    `accepts_shared` is true.
    """
    authentication = cluster.mesos.authentication
    assert authentication
    for principal in authentication.credentials:
        if principal != AGENT or not agents_have_own_credentials(cluster):
            yield LoginEntry(principal, choose_login_kind(cluster, principal))
        elif accepts_shared:
            yield LoginEntry(AGENT, "agent", hashes=_hash_credential(cluster, AGENT, authentication.credentials[AGENT]))
    yield from (LoginEntry(name, "framework") for name in cluster.frameworks)

    if agents_have_own_credentials(cluster):
        for host in cluster.with_role(Role.AGENT):
            yield _make_derived_login(cluster, agent_principal(host.name), "agent", agent_hostname(cluster, host))


def _make_derived_login(cluster: Cluster, name: str, kind: LoginKind, host: str | None = None) -> LoginEntry:
    """Return a login whose password is derived from the cluster's vault."""
    assert cluster.vault
    hashes = tuple(
        _hash_with_fixed_salt(cluster.name, name, password, generated=True)
        for password in cluster.vault.derive_passwords(name)
    )
    return LoginEntry(name, kind, host=host, hashes=hashes)


def _hash_credential(cluster: Cluster, principal: str, secret: Secret) -> tuple[str, ...]:
    """Return the hashes of a credential's password.

    While a generated password is being rotated, the vault has two sets of passwords, called generations. The result
    then has two hashes, for the old and the new password.
    """
    assert cluster.vault
    if not is_generated(cluster, principal):
        return (_hash_with_fixed_salt(cluster.name, principal, secret.reveal(), generated=False),)
    return tuple(
        _hash_with_fixed_salt(cluster.name, principal, generation.passwords[principal], generated=True)
        for generation in cluster.vault.generations
    )


@functools.cache
def _hash_with_fixed_salt(cluster: str, name: str, password: str, generated: bool) -> str:
    """Hash a password with a salt made from the cluster's and the login's name.

    With a random salt, every run would write a different file.
    """
    salt = hashlib.sha256(f"mesosctl {cluster} {name}".encode()).digest()[:16]
    return hash_password(password, salt, generated=generated)
