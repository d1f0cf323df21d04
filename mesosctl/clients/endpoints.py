"""Derives the URLs, CA certificates and credentials of a cluster's Marathon, masters and agents from its inventory.

Securing an open cluster takes several rounds of restarts. During that transition, `cluster.moving` is true, and some
services may not use TLS yet. `cluster.secure` is then a string instead of a bool. So only `cluster.secure is True`
means that the cluster is fully secured.
"""

from urllib.parse import urlsplit

from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OBTAIN_SECRETS_ADVICE, OPERATOR, agent_principal
from mesosctl.support.text import bracket_ipv6
from mesosctl.transport.http.client import Login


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
    """Return the CA certificates for the cluster's servers in PEM format, or "" if the system's CAs are to be used."""
    tls = cluster.mesos.tls if cluster else None
    return (tls.ca or "") if tls else ""


def require_vault(cluster: DeclaredCluster) -> None:
    """Raise MesosctlError if the cluster is secured and this machine does not have its certificates and passwords."""
    if cluster.secure is True and not ClusterState(cluster.state_dir).secrets.exists():
        raise MesosctlError(
            f"this machine does not have the certificates and passwords of {cluster.name}",
            fix="`mesosctl status` reads them from the masters over SSH, or says why it cannot. "
            f"Otherwise {OBTAIN_SECRETS_ADVICE}. "
            "In a new cluster, `mesosctl bootstrap` creates them",
        )


def build_connection_advice(cluster: DeclaredCluster) -> dict[str, str]:
    """Return advice for connection errors that may be caused by outdated data on this machine.

    Each key is the cause of an error, such as `refused`, and its value is the advice.
    """
    address_hint = "is it running on that host? If the host has a new address, `mesosctl status` updates this machine"
    # `host.place` is set if mesosctl has looked up the host's IP address, because the inventory does not state it. That
    # stored address may be outdated.
    has_discovered_addresses = any(host.place for host in cluster.hosts)
    address_advice = {"refused": address_hint} if has_discovered_addresses else {}
    return address_advice | _build_security_advice(cluster)


def _build_security_advice(cluster: DeclaredCluster) -> dict[str, str]:
    if cluster.secure is True:
        return {
            "certificate": "if the cluster's secrets were rotated, this machine is out of date; run: mesosctl status"
        }
    if cluster.mesos.tls or cluster.marathon.https_only:
        return {}
    return {"connection-lost": "if the cluster was secured, this inventory is out of date; see: mesosctl status"}


def find_login(cluster: DeclaredCluster, role: Role = Role.MARATHON) -> Login | None:
    """Return the credentials for Marathon, a master or an agent, or None if there are none to send.

    Masters and agents get the first of the inventory's Mesos credentials that is not meant for agents or Marathon.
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
    services = (authentication.agents, authentication.marathon)
    operators = [name for name in authentication.credentials if name not in services]
    principal = next(iter(operators or authentication.credentials))
    return Login(principal, authentication.credentials[principal].reveal())


def list_possible_logins(cluster: DeclaredCluster, url: str) -> tuple[Login | None, ...]:
    """Return the credentials for Marathon, for a master, and for the agent at `url`, in that order."""
    return find_login(cluster), find_login(cluster, Role.MASTER), find_agent_login(cluster, url)


def find_agent_login(cluster: DeclaredCluster, agent_url: str) -> Login | None:
    """Return the credentials to send to the agent at a URL.

    Root on the agent's host can read any password that is sent to the agent. So in a secured cluster, each agent is
    sent a password that is valid only for that agent.

    This protection only helps on a host that has never had more than its own agent's secrets (`was_never_server`).
    Other hosts, such as a current or former master, already know the cluster-wide password, and are sent that password.
    """
    vault, target = cluster.vault, urlsplit(agent_url)
    if vault and not cluster.moving and target.port == cluster.mesos.agent.port:
        for host in cluster.with_role(Role.AGENT):
            if target.hostname in [alias.lower() for alias in host.aliases] and vault.was_never_server(host.name):
                # During a rotation there are several passwords, and the first is the one in use.
                current_password = vault.derive_passwords(agent_principal(host.name))[0]
                return Login(OPERATOR, current_password)
    return find_login(cluster, Role.AGENT)
