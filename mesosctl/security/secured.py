"""Implements `secure: true`: turns on authentication, TLS and ZooKeeper's login, with the cluster's own secrets.

Settings of the inventory take precedence: further credentials and access control lists, another login for ZooKeeper,
and flags.
"""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType

from mesosctl.model import AnyCluster, Authentication, Credentials, MarathonSettings, Role, Secret, Tls
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import AGENT, MARATHON, OPERATOR, Vault

ZOOKEEPER_USER = "mesos"
MESOS_ROLES = frozenset({Role.MASTER, Role.AGENT, Role.MARATHON})


def secured(cluster: AnyCluster, vault: Vault) -> AnyCluster:
    """The cluster with everything that its secrets turn on. They replace any that it had before."""
    source = f"file:{ClusterState(cluster.state_dir).secrets}"
    cluster = _as_declared(cluster, source)
    own = {name: Secret(source, vault.passwords[name]) for name in (OPERATOR, AGENT, MARATHON)}
    given = cluster.mesos.authentication or Authentication(credentials=MappingProxyType({}), operators="all")
    granted = replace(
        given,
        credentials=MappingProxyType({**own, **given.credentials}),
        agents=given.agents or AGENT,
        marathon=given.marathon or MARATHON,
    )
    passwords = dict.fromkeys(generation.zookeeper for generation in vault.generations)
    login, *others = (Credentials(ZOOKEEPER_USER, Secret(source, password)) for password in passwords)
    zookeeper = cluster.zookeeper
    if not zookeeper.credentials:
        zookeeper = replace(zookeeper, credentials=login, other_logins=tuple(others))
    hosts = tuple(
        replace(host, certificate=certified.identity.certificate, key=Secret(source, certified.identity.key))
        if host.roles & MESOS_ROLES and (certified := vault.certified(host.name))
        else host
        for host in cluster.hosts
    )
    return replace(
        cluster,
        vault=vault,
        hosts=hosts,
        mesos=replace(cluster.mesos, authentication=granted, tls=Tls(certificate=source, key=source, ca=vault.trusted)),
        zookeeper=zookeeper,
        marathon=cluster.marathon if cluster.moving else _marathon(cluster.marathon, vault),
    )


def _as_declared(cluster: AnyCluster, source: str) -> AnyCluster:
    """The cluster without the passwords of its vault, which would otherwise count as settings of the inventory."""
    granted, zookeeper = cluster.mesos.authentication, cluster.zookeeper
    if not (cluster.vault and granted):
        return cluster
    credentials = {name: secret for name, secret in granted.credentials.items() if secret.reference != source}
    if zookeeper.credentials and zookeeper.credentials.password.reference == source:
        zookeeper = replace(zookeeper, credentials=None, other_logins=())
    generated = {} if cluster.moving else _marathon_flags(cluster.marathon, cluster.vault)
    flags = {name: value for name, value in cluster.marathon.flags.items() if generated.get(name) != value}
    return replace(
        cluster,
        hosts=tuple(replace(host, certificate="", key=None) for host in cluster.hosts),
        mesos=replace(cluster.mesos, authentication=replace(granted, credentials=credentials)),
        zookeeper=zookeeper,
        marathon=replace(cluster.marathon, flags=MappingProxyType(flags)),
    )


def _marathon(marathon: MarathonSettings, vault: Vault) -> MarathonSettings:
    return replace(marathon, flags=MappingProxyType({**_marathon_flags(marathon, vault), **marathon.flags}))


def _marathon_flags(marathon: MarathonSettings, vault: Vault) -> dict[str, str]:
    """HTTPS replaces HTTP on the same port."""
    return {
        "http_credentials": f"{OPERATOR}:{vault.passwords[OPERATOR]}",
        "disable_http": "",
        "https_port": str(marathon.port),
        "ssl_keystore_path": marathon.keystore,
        "ssl_keystore_password": vault.keystore,
    }
