"""Implements `secure: true` by turning on authentication, TLS and ZooKeeper's credentials in a cluster's settings.

The passwords and certificates come from the "vault", the secrets that mesosctl has generated for the cluster. What the
inventory sets explicitly takes precedence: additional credentials and access control lists, other credentials for
ZooKeeper, and flags.
"""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType

from mesosctl.model import AnyCluster, Authentication, Credentials, MarathonSettings, Role, Secret, Tls
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import AGENT, MARATHON, OPERATOR, Vault

ZOOKEEPER_USER = "mesos"
MESOS_ROLES = frozenset({Role.MASTER, Role.AGENT, Role.MARATHON})


def apply_vault(cluster: AnyCluster, vault: Vault) -> AnyCluster:
    """Return the cluster with the TLS and authentication settings that follow from the vault's secrets.

    Secrets from a vault that was applied earlier are replaced. `cluster.moving` means that a cluster which has run
    without TLS and passwords is just being secured. Marathon's settings stay as they are during that time.
    """
    # A `Secret` has a reference to where it comes from, and its value. All secrets of the vault refer to its file.
    source = f"file:{ClusterState(cluster.state_dir).secrets}"
    cluster = _remove_vault_settings(cluster, source)

    generated_credentials = {name: Secret(source, vault.passwords[name]) for name in (OPERATOR, AGENT, MARATHON)}
    # With `operators="all"`, people and their tools must authenticate for every request, also for one that only reads.
    declared_authentication = cluster.mesos.authentication or Authentication(
        credentials=MappingProxyType({}), operators="all"
    )
    authentication = replace(
        declared_authentication,
        credentials=MappingProxyType({**generated_credentials, **declared_authentication.credentials}),
        agents=declared_authentication.agents or AGENT,
        marathon=declared_authentication.marathon or MARATHON,
    )

    # While the secrets are being rotated, the vault has an old and a new "generation" of them, each with a password for
    # ZooKeeper. The first generation is in use.
    passwords = dict.fromkeys(generation.zookeeper for generation in vault.generations)
    login, *other_logins = (Credentials(ZOOKEEPER_USER, Secret(source, password)) for password in passwords)
    zookeeper = cluster.zookeeper
    if not zookeeper.credentials:
        zookeeper = replace(zookeeper, credentials=login, other_logins=tuple(other_logins))

    hosts = tuple(
        replace(host, certificate=certified.identity.certificate, key=Secret(source, certified.identity.key))
        if host.roles & MESOS_ROLES and (certified := vault.find_certificate(host.name))
        else host
        for host in cluster.hosts
    )

    return replace(
        cluster,
        vault=vault,
        hosts=hosts,
        mesos=replace(
            cluster.mesos, authentication=authentication, tls=Tls(certificate=source, key=source, ca=vault.trusted)
        ),
        zookeeper=zookeeper,
        marathon=cluster.marathon if cluster.moving else _secure_marathon(cluster.marathon, vault),
    )


def _remove_vault_settings(cluster: AnyCluster, source: str) -> AnyCluster:
    """Return the cluster without the credentials, certificates and flags that `apply_vault` has added before.

    They would otherwise be mistaken for settings of the inventory, which take precedence. A secret comes from the vault
    if its reference is `source`, the vault's file.
    """
    authentication, zookeeper = cluster.mesos.authentication, cluster.zookeeper
    if not (cluster.vault and authentication):
        return cluster

    credentials = {name: secret for name, secret in authentication.credentials.items() if secret.reference != source}
    if zookeeper.credentials and zookeeper.credentials.password.reference == source:
        zookeeper = replace(zookeeper, credentials=None, other_logins=())

    generated_flags = {} if cluster.moving else _make_marathon_flags(cluster.marathon, cluster.vault)
    flags = {name: value for name, value in cluster.marathon.flags.items() if generated_flags.get(name) != value}

    return replace(
        cluster,
        hosts=tuple(replace(host, certificate="", key=None) for host in cluster.hosts),
        mesos=replace(cluster.mesos, authentication=replace(authentication, credentials=credentials)),
        zookeeper=zookeeper,
        marathon=replace(cluster.marathon, flags=MappingProxyType(flags)),
    )


def _secure_marathon(marathon: MarathonSettings, vault: Vault) -> MarathonSettings:
    """Return Marathon's settings with the flags for HTTPS and authentication. Flags of the inventory override them."""
    return replace(marathon, flags=MappingProxyType({**_make_marathon_flags(marathon, vault), **marathon.flags}))


def _make_marathon_flags(marathon: MarathonSettings, vault: Vault) -> dict[str, str]:
    """Return the flags that make Marathon require a password, and serve HTTPS instead of HTTP on the same port."""
    return {
        "http_credentials": f"{OPERATOR}:{vault.passwords[OPERATOR]}",
        "disable_http": "",
        "https_port": str(marathon.port),
        "ssl_keystore_path": marathon.keystore,
        "ssl_keystore_password": vault.keystore,
    }
