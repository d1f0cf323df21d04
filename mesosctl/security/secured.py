"""Implements `secure: true` by turning on authentication, TLS and ZooKeeper's credentials in a cluster's settings.

The passwords and certificates come from the vault. Settings that the user has written in the inventory take precedence
over the generated settings. For example, the user can add credentials and access control lists, give ZooKeeper other
credentials, or override a flag.
"""

from dataclasses import replace

from mesosctl.model import Authentication, Credentials, DeclaredCluster, MarathonSettings, Role, Secret, Tls
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import AGENT, MARATHON, OPERATOR, Vault

ZOOKEEPER_USER = "mesos"
MESOS_ROLES = frozenset({Role.MASTER, Role.AGENT, Role.MARATHON})


def apply_vault[AnyCluster: DeclaredCluster](cluster: AnyCluster, vault: Vault) -> AnyCluster:
    """Return the cluster with the TLS and authentication settings that follow from the vault's secrets.

    If this function has been applied to the cluster before, the settings from the earlier vault are replaced.

    `cluster.moving` is true while a running cluster is being switched to TLS and passwords. Marathon's settings are
    left unchanged during that switch.
    """
    # A `Secret` consists of a reference, which says where the secret comes from, and a value. For all secrets from the
    # vault, the reference is the vault's file.
    vault_reference = _make_vault_reference(cluster)
    cluster = remove_vault_settings(cluster)

    generated_credentials = {
        name: Secret(vault_reference, vault.passwords[name]) for name in (OPERATOR, AGENT, MARATHON)
    }
    # With `operators="all"`, people and their tools must authenticate for every request, even a read-only request.
    declared_authentication = cluster.mesos.authentication or Authentication(credentials=frozendict(), operators="all")
    authentication = replace(
        declared_authentication,
        credentials=frozendict({**generated_credentials, **declared_authentication.credentials}),
        agents=declared_authentication.agents or AGENT,
        marathon=declared_authentication.marathon or MARATHON,
    )

    # `vault.generations` normally has one set of secrets. While the secrets are being rotated, it has both the old and
    # the new set, and the set in use comes first. So the first ZooKeeper password becomes the main login, and any other
    # password must merely keep working.
    passwords = dict.fromkeys(generation.zookeeper for generation in vault.generations)
    login, *other_logins = (Credentials(ZOOKEEPER_USER, Secret(vault_reference, password)) for password in passwords)
    zookeeper = cluster.zookeeper
    if not zookeeper.credentials:
        zookeeper = replace(zookeeper, credentials=login, other_logins=tuple(other_logins))

    # Give each host with a master, an agent or Marathon its certificate and key, if the vault has them.
    hosts = tuple(
        replace(host, certificate=certified.identity.certificate, key=Secret(vault_reference, certified.identity.key))
        if host.roles & MESOS_ROLES and (certified := vault.find_certificate(host.name))
        else host
        for host in cluster.hosts
    )

    return replace(
        cluster,
        vault=vault,
        hosts=hosts,
        mesos=replace(
            cluster.mesos,
            authentication=authentication,
            tls=Tls(certificate=vault_reference, key=vault_reference, ca=vault.trusted),
        ),
        zookeeper=zookeeper,
        marathon=cluster.marathon if cluster.moving else _secure_marathon(cluster.marathon, vault),
    )


def _make_vault_reference[AnyCluster: DeclaredCluster](cluster: AnyCluster) -> str:
    return f"file:{ClusterState(cluster.state_dir).secrets}"


def remove_vault_settings[AnyCluster: DeclaredCluster](cluster: AnyCluster) -> AnyCluster:
    """Return the cluster without the credentials, certificates and flags that an earlier `apply_vault` has added.

    If these settings stayed, they would be mistaken for the user's own settings, and would take precedence over the new
    vault. The added secrets are recognized by their reference.
    """
    authentication, zookeeper = cluster.mesos.authentication, cluster.zookeeper
    if not (cluster.vault and authentication):
        return cluster

    vault_reference = _make_vault_reference(cluster)
    credentials = {
        name: secret for name, secret in authentication.credentials.items() if secret.reference != vault_reference
    }
    if zookeeper.credentials and zookeeper.credentials.password.reference == vault_reference:
        zookeeper = replace(zookeeper, credentials=None, other_logins=())

    generated_flags = {} if cluster.moving else _make_marathon_flags(cluster.marathon, cluster.vault)
    flags = {name: value for name, value in cluster.marathon.flags.items() if generated_flags.get(name) != value}

    return replace(
        cluster,
        hosts=tuple(replace(host, certificate="", key=None) for host in cluster.hosts),
        mesos=replace(cluster.mesos, authentication=replace(authentication, credentials=credentials), tls=None),
        zookeeper=zookeeper,
        marathon=replace(cluster.marathon, flags=frozendict(flags)),
    )


def _secure_marathon(marathon: MarathonSettings, vault: Vault) -> MarathonSettings:
    """Return Marathon's settings with the flags for HTTPS and authentication. The inventory's own flags win."""
    return replace(marathon, flags=frozendict({**_make_marathon_flags(marathon, vault), **marathon.flags}))


def _make_marathon_flags(marathon: MarathonSettings, vault: Vault) -> dict[str, str]:
    """Return the flags that make Marathon require a password, and serve HTTPS instead of HTTP on the same port.

    `marathon.keystore` is the keystore's path, whereas `vault.keystore` is its password.
    """
    return {
        "http_credentials": f"{OPERATOR}:{vault.passwords[OPERATOR]}",
        "disable_http": "",
        "https_port": str(marathon.port),
        "ssl_keystore_path": marathon.keystore,
        "ssl_keystore_password": vault.keystore,
    }
