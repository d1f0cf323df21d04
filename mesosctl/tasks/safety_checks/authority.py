"""Compares the certificate authority that the hosts trust with the one of this control machine."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OBTAIN, OBTAIN_KEY, Authority, Vault, authorities
from mesosctl.problems import Problem, Severity
from mesosctl.security.vault import RENEWED, needed
from mesosctl.support.text import some
from mesosctl.tasks import identity
from mesosctl.tasks.sections.ingress import Ingress

CLUSTER_SECURED = "cluster-secured"
CLUSTER_SECRETS = "cluster-secrets"
HOST_AUTHORITY = "host-authority"
AUTHORITY_KEY = "authority-key"
RETIRED_SECRETS = "retired-secrets"
BEHIND = "it has certificates and passwords from before a rotation, as after a return to a snapshot"
_NO_KEY = "this machine does not have the key of the cluster's certificate authority"
URGENT = timedelta(days=14)
"""The renewal of a certificate that ends sooner than this cannot wait for another control machine."""

Trusted = Mapping[str, Sequence[Authority]]
"""The authorities that each host trusts."""


def refusals(cluster: Cluster, trusted: Trusted) -> Iterator[Problem]:
    if refusal := out_of_date(cluster, trusted):
        yield refusal
    elif vault := cluster.vault:
        known = {*(authority.fingerprint for authority in vault.authorities), *vault.retired}
        if strangers := [name for name, of_host in trusted.items() if of_host and of_host[0].fingerprint not in known]:
            yield Problem(
                HOST_AUTHORITY,
                tuple(strangers),
                "trusts a different certificate authority from the cluster's servers and this machine",
                "check its address. If it is a host of this cluster, bootstrap can give it the right certificates",
                may_be_accepted=True,
            )


def behind(cluster: Cluster, facts: Mapping[str, Facts]) -> tuple[str, ...]:
    """The hosts that use secrets which a rotation has replaced. None if all servers do: then this machine is the one
    that differs from the cluster."""
    retired = cluster.vault.retired if cluster.vault else ()
    in_use = {name: host.identity.authorities[0] for name, host in facts.items() if host.identity.authorities}
    hosts = tuple(name for name, authority in in_use.items() if authority.fingerprint in retired)

    has_current_server = any(host.name in in_use and host.name not in hosts for host in identity.servers(cluster))
    return hosts if has_current_server else ()


def out_of_date(cluster: Cluster, trusted: Trusted) -> Problem | None:
    """What this machine lacks to manage a secured cluster; None if nothing."""
    own = set(authorities(cluster.mesos.tls.ca or "")) if cluster.mesos.tls else set()
    secured = {name: of_host for name, of_host in trusted.items() if of_host}
    if not secured:
        return None
    if cluster.vault:
        return _outdated_vault(cluster, cluster.vault, own, secured)
    if all(own.issuperset(of_host) for of_host in secured.values()):
        return None
    if cluster.mesos.tls:
        return Problem(
            CLUSTER_SECURED,
            (),
            "the cluster is secured with a different certificate authority from mesos.tls.ca",
            "to move it to your own certificates, first declare its passwords in the inventory, and then accept this "
            "(docs/access.md#move-a-secured-cluster-to-your-own-certificates). If you did not mean to change them, "
            "get the current inventory",
            may_be_accepted=True,
        )

    what = "this machine is out of date: the cluster is secured, but the inventory is not"
    return Problem(CLUSTER_SECURED, (), what, _newer_inventory(cluster), may_be_accepted=True)


def _outdated_vault(cluster: Cluster, vault: Vault, own: set[Authority], trusted: Trusted) -> Problem | None:
    """The servers decide which authority is the cluster's. Other hosts only do if no server trusts any."""
    of_servers = [trusted[host.name] for host in identity.servers(cluster) if host.name in trusted]
    deciding = of_servers or list(trusted.values())
    is_known = any(own.intersection(of_host) for of_host in deciding)
    related = [of_host for of_host in trusted.values() if own.intersection(of_host)]
    if any(_is_current(vault, of_host) for of_host in deciding):
        # A host that has returned to the middle of a finished rotation is behind this machine, not ahead of it.
        related = [of_host for of_host in related if not any(known.fingerprint in vault.retired for known in of_host)]
    if is_known and all(_is_current(vault, of_host) for of_host in related):
        return None

    fix = OBTAIN
    if not has_secrets(cluster):
        what = "this machine does not have the cluster's certificates and passwords"
        masters = [host.name for host in cluster.with_role(Role.MASTER)]
        if masters and trusted.keys().isdisjoint(masters):
            what += f", and could not read them from a master ({some(masters, 'in all')})"
            fix = f"check that a master is up and that you can log in to it, and try again. Otherwise {OBTAIN}"
    elif is_known:
        what = "this machine is out of date: another one has rotated the cluster's certificates and passwords"
    else:
        theirs = max(authority.made for of_host in deciding for authority in of_host)
        ours = max(authority.made for authority in vault.authorities)
        what = (
            "this machine is out of date: its certificates and passwords are not those of the cluster "
            f"(the hosts' were made on {theirs} UTC, this machine's on {ours})"
        )
    return Problem(CLUSTER_SECRETS, (), what, fix)


def unseen(cluster: Cluster, reached: Collection[str]) -> Iterator[Problem]:
    """Refuses to make the secrets of a cluster whose servers may have some."""
    servers = [host.name for host in identity.servers(cluster)]
    if cluster.vault and servers and not has_secrets(cluster) and not any(name in reached for name in servers):
        yield Problem(
            CLUSTER_SECRETS,
            (),
            "this machine has no certificates and passwords, and reaches no server to ask whether the cluster has any",
            f"in a new cluster, start a server first. Otherwise {OBTAIN}",
            may_be_accepted=True,
        )


def without_key(cluster: Cluster, hosts: Collection[str]) -> Iterator[Problem]:
    """Refuses a run that would have to issue certificates for these hosts, and cannot."""
    if urgent := _beyond_this_machine(cluster, hosts, URGENT):
        yield Problem(AUTHORITY_KEY, urgent, f"needs a new certificate, and {_NO_KEY}", OBTAIN_KEY)


def postponed(cluster: Cluster, hosts: Collection[str]) -> Iterator[Problem]:
    """Warns of an unfinished rotation, and of the renewals that have to wait for another control machine."""
    yield from (replace(problem, severity=Severity.WARNING) for problem in rotation_without_key(cluster))
    if cluster.vault and cluster.vault.rotating and cluster.vault.newest.authority.key:
        what, fix = "a rotation is unfinished", "to finish it, run: mesosctl secure --rotate"
        yield Problem(AUTHORITY_KEY, (), what, fix, severity=Severity.WARNING)
    if due := _beyond_this_machine(cluster, hosts, RENEWED):
        what = f"its certificate is due for renewal, but {_NO_KEY}"
        fix = "run `mesosctl bootstrap` on a machine that has it"
        yield Problem(AUTHORITY_KEY, due, what, fix, severity=Severity.WARNING)


def _beyond_this_machine(cluster: Cluster, hosts: Collection[str], margin: timedelta) -> tuple[str, ...]:
    """The hosts that lack a certificate for so much longer, if this machine cannot issue any."""
    vault, until = cluster.vault, datetime.now(UTC) + margin
    if not vault or vault.signer:
        return ()
    needs = (need for need in needed(cluster, cluster.settings(Ingress).domains) if need.is_installed)
    unmet = (need.host.name for need in needs if not need.is_met_by(vault.hosts.get(need.holder), until))
    return tuple(name for name in dict.fromkeys(unmet) if name in hosts)


def rotation_without_key(cluster: Cluster) -> Iterator[Problem]:
    """Any machine can begin a rotation, but only one with the key of the new authority can continue it."""
    vault = cluster.vault
    if vault and len(vault.generations) > 1 and not vault.newest.authority.key:
        what = "another control machine has begun a rotation, and has the key of the new certificate authority"
        yield Problem(AUTHORITY_KEY, (), what, f"finish it there, or {OBTAIN_KEY}")


def has_secrets(cluster: Cluster) -> bool:
    """Whether the cluster's secrets are stored. Otherwise they were made when the inventory was read."""
    return ClusterState(cluster.state_dir).secrets.exists()


def _is_current(vault: Vault, trusted: Sequence[Authority]) -> bool:
    """Whether a host is at the vault's step of a rotation, or at a neighbouring one from which the vault leads on."""
    ours, theirs = set(vault.authorities), set(trusted)
    if vault.authorities[0] not in theirs:
        return False
    if vault.generations[0] is not vault.newest:
        return theirs <= ours
    return theirs == ours or (len(ours) == 1 and vault.rotating)


def _newer_inventory(cluster: Cluster) -> str:
    advice = f"get the current inventory, or write `secure: true` into {cluster.path.name}"
    return advice if has_secrets(cluster) else f"{advice}. It also needs the certificates and passwords: {OBTAIN}"
