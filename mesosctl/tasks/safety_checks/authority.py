"""Safety checks that compare the certificate authority (CA) on this machine with the CA that the hosts trust.

Several machines may manage one secured cluster. A machine's vault may be out of date, or may lack the CA's private key
(`vault.signer` is then None). The checks keep such a machine from installing the wrong secrets.

In every list of CAs or generations, the first item is in use.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OBTAIN_CA_KEY_ADVICE, OBTAIN_SECRETS_ADVICE, Authority, Vault, parse_authorities
from mesosctl.problems import Problem, Severity
from mesosctl.security.certificates import read_expiry
from mesosctl.security.vault import list_needed_certificates
from mesosctl.support.text import list_some
from mesosctl.tasks import identity
from mesosctl.tasks.sections.ingress import Ingress

CLUSTER_SECURED = "cluster-secured"
CLUSTER_SECRETS = "cluster-secrets"
HOST_AUTHORITY = "host-authority"
AUTHORITY_KEY = "authority-key"
RETIRED_SECRETS = "retired-secrets"
HOST_BEHIND_MESSAGE = (
    "it has certificates and passwords from before a rotation, perhaps because it was restored from a snapshot"
)
_NO_KEY = "this machine does not have the key of the cluster's certificate authority"
URGENT_RENEWAL = timedelta(days=14)
"""If a certificate expires sooner than this, its renewal cannot wait for a machine that has the CA's key."""

TrustedCasByHost = Mapping[str, Sequence[Authority]]
"""The CAs that each host trusts, by host name."""


def find_refusals(cluster: Cluster, trusted: TrustedCasByHost) -> Iterator[Problem]:
    """Refuse the run if this machine is out of date. Otherwise refuse the hosts whose CA this machine does not know."""
    if refusal := check_machine_is_current(cluster, trusted):
        yield refusal
    elif vault := cluster.vault:
        known = {*(authority.fingerprint for authority in vault.authorities), *vault.retired}
        foreign_hosts = [
            name for name, host_cas in trusted.items() if host_cas and host_cas[0].fingerprint not in known
        ]
        if foreign_hosts:
            yield Problem(
                HOST_AUTHORITY,
                tuple(foreign_hosts),
                "trusts a different certificate authority from the cluster's servers and this machine",
                "check its address. If it is a host of this cluster, bootstrap can give it the right certificates",
                may_be_accepted=True,
            )


def find_hosts_behind(cluster: Cluster, facts: Mapping[str, Facts]) -> tuple[str, ...]:
    """Return the hosts that still use a retired CA, for example because they were restored from a snapshot.

    The result is empty if no server uses a current CA. In that case the hosts are not at fault. Rather, this machine's
    vault does not match the cluster.
    """
    retired = cluster.vault.retired if cluster.vault else ()
    in_use = {name: host.identity.authorities[0] for name, host in facts.items() if host.identity.authorities}
    hosts_behind = tuple(name for name, authority in in_use.items() if authority.fingerprint in retired)

    has_current_server = any(
        host.name in in_use and host.name not in hosts_behind for host in identity.servers(cluster)
    )
    return hosts_behind if has_current_server else ()


def check_machine_is_current(cluster: Cluster, trusted: TrustedCasByHost) -> Problem | None:
    """Return a refusal if this machine's inventory or secrets do not match the CAs that the hosts trust, or None."""
    own_cas = set(parse_authorities(cluster.mesos.tls.ca or "")) if cluster.mesos.tls else set()
    secured = {name: host_cas for name, host_cas in trusted.items() if host_cas}
    if not secured:
        return None

    if cluster.vault:
        return _check_vault_is_current(cluster, cluster.vault, own_cas, secured)

    # There is no vault, so the inventory does not have `secure: true`, although hosts use TLS. That is fine if the
    # operator supplies the certificates, and `mesos.tls.ca` has all CAs that the hosts trust.
    if all(own_cas.issuperset(host_cas) for host_cas in secured.values()):
        return None
    if cluster.mesos.tls:
        return Problem(
            CLUSTER_SECURED,
            (),
            "the cluster is secured with a different certificate authority from mesos.tls.ca",
            "to move it to your own certificates, first declare its passwords in the inventory, and then accept this "
            "(see `mesosctl explain docs/reference/servers.md#move-a-secured-cluster-to-your-own-certificates`). If "
            "only browsers need your certificate, keep `secure: true` and set browser_certificate. If you did not "
            "mean to change them, get the current inventory",
            may_be_accepted=True,
        )

    what = "this machine is out of date: the cluster is secured, but the inventory is not"
    return Problem(CLUSTER_SECURED, (), what, _advise_newer_inventory(cluster), may_be_accepted=True)


def _check_vault_is_current(
    cluster: Cluster, vault: Vault, own_cas: set[Authority], trusted: TrustedCasByHost
) -> Problem | None:
    """Return a refusal if this machine's vault is missing, outdated or from another cluster, and otherwise None.

    `own_cas` are this machine's CAs. They are compared with the cluster's CAs, which are the CAs that the servers
    trust. If no server trusts any CA, the other hosts' CAs are used instead.

    The vault is current if two conditions hold. First, it must share a CA with the cluster. Second, no host that shares
    a CA with the vault may be further along in a rotation than the vault.
    """
    server_cas = [trusted[host.name] for host in identity.servers(cluster) if host.name in trusted]
    cluster_ca_lists = server_cas or list(trusted.values())
    shares_ca_with_cluster = any(own_cas.intersection(host_cas) for host_cas in cluster_ca_lists)
    # The lists of CAs of all hosts that share a CA with this machine.
    related_ca_lists = [host_cas for host_cas in trusted.values() if own_cas.intersection(host_cas)]

    if any(_is_current(vault, host_cas) for host_cas in cluster_ca_lists):
        # The vault matches the cluster, but a single host may have been restored from a snapshot that was taken during
        # an earlier rotation. That host still trusts a retired CA, so it is behind the vault and not ahead. Ignore such
        # a host.
        related_ca_lists = [
            host_cas for host_cas in related_ca_lists if not any(ca.fingerprint in vault.retired for ca in host_cas)
        ]
    if shares_ca_with_cluster and all(_is_current(vault, host_cas) for host_cas in related_ca_lists):
        return None

    fix = OBTAIN_SECRETS_ADVICE
    if not has_secrets(cluster):
        what = "this machine does not have the cluster's certificates and passwords"
        masters = [host.name for host in cluster.with_role(Role.MASTER)]
        if masters and trusted.keys().isdisjoint(masters):
            what += f", and could not read them from a master ({list_some(masters, 'in all')})"
            fix = (
                "check that a master is up and that you can log in to it, and try again. "
                f"Otherwise {OBTAIN_SECRETS_ADVICE}"
            )
    elif shares_ca_with_cluster:
        what = "this machine is out of date: another one has rotated the cluster's certificates and passwords"
    else:
        hosts_date = max(authority.made for host_cas in cluster_ca_lists for authority in host_cas)
        own_date = max(authority.made for authority in vault.authorities)
        what = (
            "this machine is out of date: its certificates and passwords are not those of the cluster "
            f"(the hosts' were made on {hosts_date} UTC, this machine's on {own_date})"
        )
    return Problem(CLUSTER_SECRETS, (), what, fix)


def check_secrets_may_be_generated(cluster: Cluster, reached: Collection[str]) -> Iterator[Problem]:
    """Refuse to generate secrets if this machine has none and has reached no server.

    Only a server could tell whether the cluster already has secrets.
    """
    servers = [host.name for host in identity.servers(cluster)]
    would_generate_secrets = cluster.vault and servers and not has_secrets(cluster)
    if would_generate_secrets and not any(name in reached for name in servers):
        yield Problem(
            CLUSTER_SECRETS,
            (),
            "this machine has no certificates and passwords, and reaches no server to ask whether the cluster has any",
            f"in a new cluster, start a server first. Otherwise {OBTAIN_SECRETS_ADVICE}",
            may_be_accepted=True,
        )


def check_certificates_can_be_issued(cluster: Cluster, hosts: Collection[str]) -> Iterator[Problem]:
    """Refuse a run if some of these hosts urgently need a new certificate, and this machine lacks the CA's key."""
    if urgent := _find_unrenewable_hosts(cluster, hosts, datetime.now(UTC) + URGENT_RENEWAL):
        yield Problem(AUTHORITY_KEY, urgent, f"needs a new certificate, and {_NO_KEY}", OBTAIN_CA_KEY_ADVICE)


def warn_of_postponed_work(cluster: Cluster, hosts: Collection[str]) -> Iterator[Problem]:
    """Yield warnings about an unfinished rotation, and about renewals that need a machine with the CA's key."""
    if not (vault := cluster.vault):
        return
    yield from (replace(problem, severity=Severity.WARNING) for problem in check_rotation_can_continue(cluster))
    if vault.rotating and vault.newest.authority.key:
        what, fix = "a rotation is unfinished", "to finish it, run: mesosctl secure --rotate"
        yield Problem(AUTHORITY_KEY, (), what, fix, severity=Severity.WARNING)
    if due := _find_unrenewable_hosts(cluster, hosts, read_expiry(vault.generations[0].authority)):
        what = f"its certificate is due for renewal, but {_NO_KEY}"
        fix = "run `mesosctl bootstrap` on a machine that has the key"
        yield Problem(AUTHORITY_KEY, due, what, fix, severity=Severity.WARNING)


def _find_unrenewable_hosts(cluster: Cluster, hosts: Collection[str], until: datetime) -> tuple[str, ...]:
    """Return the names among `hosts` whose certificate is missing, or expires before `until`.

    The result is empty if this machine has the CA's key, because it can then issue new certificates.
    """
    vault = cluster.vault
    if not vault or vault.signer:
        return ()

    # Only certificates that belong on a host count here.
    needed_certificates = (
        needed
        for needed in list_needed_certificates(cluster, cluster.settings(Ingress).domains)
        if needed.belongs_on_host
    )
    lacking_hosts = (
        needed.host.name
        for needed in needed_certificates
        if not needed.is_met_by(vault.hosts.get(needed.holder), until)
    )
    return tuple(name for name in dict.fromkeys(lacking_hosts) if name in hosts)


def check_rotation_can_continue(cluster: Cluster) -> Iterator[Problem]:
    """Yield a refusal if a rotation is in progress and this machine lacks the key of the new CA.

    Any machine can begin a rotation, but only a machine with the new CA's key can continue it.
    """
    vault = cluster.vault
    if vault and len(vault.generations) > 1 and not vault.newest.authority.key:
        what = "another control machine has begun a rotation, and has the key of the new certificate authority"
        yield Problem(AUTHORITY_KEY, (), what, f"finish the rotation on that machine, or {OBTAIN_CA_KEY_ADVICE}")


def has_secrets(cluster: Cluster) -> bool:
    """Return whether this machine has stored secrets.

    Testing `cluster.vault` would not work. If a machine has no stored secrets, reading the inventory generates a fresh
    vault.
    """
    return ClusterState(cluster.state_dir).secrets.exists()


def _is_current(vault: Vault, trusted: Sequence[Authority]) -> bool:
    """Return whether the vault is up to date, compared with a host that trusts these CAs.

    The vault is up to date if the host is at the same step of a rotation, or just one step behind.
    """
    ours, theirs = set(vault.authorities), set(trusted)
    if vault.authorities[0] not in theirs:
        return False

    # At the start of a rotation the old CA is still in use, and the host may not know the new CA yet.
    if vault.generations[0] is not vault.newest:
        return theirs <= ours

    # At the end of a rotation the vault has only the new CA, and the host may still trust the old CA too.
    return theirs == ours or (len(ours) == 1 and vault.rotating)


def _advise_newer_inventory(cluster: Cluster) -> str:
    advice = f"get the current inventory, or write `secure: true` into {cluster.path.name}"
    if has_secrets(cluster):
        return advice
    return f"{advice}. It also needs the certificates and passwords: {OBTAIN_SECRETS_ADVICE}"
