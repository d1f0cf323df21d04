"""Derives the URLs, CA certificates and credentials of a cluster's Marathon, masters and agents from its inventory.

`apis.py` uses them to create clients. A *secured* cluster has certificates and passwords that mesosctl manages, its
*vault*. A cluster is *moving* while it is being changed from open to secured. `cluster.secure` is a string during that
time, so this module compares it with `is True`.
"""

from __future__ import annotations

from urllib.parse import urlsplit

from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OBTAIN, OPERATOR, agent_principal
from mesosctl.support.text import bracket_ipv6
from mesosctl.transport.http import Login


def list_marathon_urls(cluster: DeclaredCluster) -> list[str]:
    """Return the URLs of all Marathons, in the inventory's order. Raises UsageError if there is none."""
    hosts = cluster.with_role(Role.MARATHON)
    if not hosts:
        raise UsageError(
            "no host has the role marathon", where=str(cluster.path), fix="give a host that role, or use --marathon URL"
        )
    return [build_service_url(cluster, host, Role.MARATHON) for host in hosts]


def list_master_urls(cluster: DeclaredCluster) -> list[str]:
    return [build_service_url(cluster, host, Role.MASTER) for host in cluster.with_role(Role.MASTER)]


def build_service_url(cluster: DeclaredCluster, host: Host, role: Role) -> str:
    """Return the URL of the Mesos master, Mesos agent or Marathon on a host, depending on `role`."""
    if role is Role.MARATHON:
        port, tls = cluster.marathon.client_port, cluster.marathon.https_only
    else:
        port = cluster.mesos.master.port if role is Role.MASTER else cluster.mesos.agent.port
        tls = bool(cluster.mesos.tls) and not cluster.moving
    return f"{'https' if tls else 'http'}://{bracket_ipv6(host.address)}:{port}"


def get_ca_certificates(cluster: DeclaredCluster | None) -> str:
    """Return the PEM certificates that verify the cluster's servers, or "" if the system's CAs do."""
    tls = cluster.mesos.tls if cluster else None
    return (tls.ca or "") if tls else ""


def require_vault(cluster: DeclaredCluster) -> None:
    """Raise MesosctlError if the cluster is secured and this machine does not have its certificates and passwords."""
    if cluster.secure is True and not ClusterState(cluster.state_dir).secrets.exists():
        raise MesosctlError(
            f"this machine does not have the certificates and passwords of {cluster.name}",
            fix=f"`mesosctl status` reads them from the masters over SSH, or says why it cannot. Otherwise {OBTAIN}. "
            "In a new cluster, `mesosctl bootstrap` creates them",
        )


def build_connection_advice(cluster: DeclaredCluster) -> dict[str, str]:
    """Return advice for connection failures that outdated data on this machine can cause.

    The keys are the causes of the failures, such as `refused`.
    """
    address_hint = "is it running on that host? If the host has a new address, `mesosctl status` updates this machine"
    # A host has a `place` if its address was discovered, and not written in the inventory. It may have changed since.
    has_discovered_addresses = any(host.place for host in cluster.hosts)
    address_advice = {"refused": address_hint} if has_discovered_addresses else {}
    return address_advice | _advice_on_security(cluster)


def _advice_on_security(cluster: DeclaredCluster) -> dict[str, str]:
    if cluster.secure is True:
        return {
            "certificate": "if the cluster's secrets were rotated, this machine is out of date; run: mesosctl status"
        }
    if cluster.mesos.tls or cluster.marathon.https_only:
        return {}
    return {"connection-lost": "if the cluster was secured, this inventory is out of date; see: mesosctl status"}


def find_login(cluster: DeclaredCluster, role: Role = Role.MARATHON) -> Login | None:
    """Return the credentials for the service of a role, or None if there are none to send.

    For masters and agents, these are the first of the inventory's Mesos credentials.
    """
    if role is Role.MARATHON:
        user, colon, password = cluster.marathon.flags.get("http_credentials", "").partition(":")
        return Login(user, password) if colon else None

    authentication = cluster.mesos.authentication
    # Do not send a password while some ports may still be unencrypted.
    if cluster.moving:
        return None
    if not authentication or not authentication.credentials:
        return None
    principal, secret = next(iter(authentication.credentials.items()))
    return Login(principal, secret.reveal())


def list_possible_logins(cluster: DeclaredCluster, url: str) -> tuple[Login | None, ...]:
    """Return three credentials: those for Marathon, those for a master, and those for an agent at `url`."""
    return find_login(cluster), find_login(cluster, Role.MASTER), find_agent_login(cluster, url)


def find_agent_login(cluster: DeclaredCluster, agent_url: str) -> Login | None:
    """Return the credentials to send to the agent at a URL.

    Root on the agent's host can read what is sent. So in a secured cluster, each agent gets a password that is valid
    nowhere else. That requires a "confined" host, which has only ever had the secrets of its own agent. A host that has
    held the servers' secrets anyway gets the common credentials.
    """
    vault, target = cluster.vault, urlsplit(agent_url)
    if vault and not cluster.moving and target.port == cluster.mesos.agent.port:
        for host in cluster.with_role(Role.AGENT):
            if target.hostname in [alias.lower() for alias in host.aliases] and vault.is_confined(host.name):
                current_password = vault.derive_passwords(agent_principal(host.name))[0]
                return Login(OPERATOR, current_password)
    return find_login(cluster, Role.AGENT)
