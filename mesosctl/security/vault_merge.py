"""Merges two copies of a cluster's secrets: this machine's with those of an export, or of a master."""

from __future__ import annotations

from dataclasses import replace
from enum import IntEnum

from mesosctl.errors import RefusedError
from mesosctl.model.vault import Vault, authorities, fingerprint, merge_revocations, unrevoked

OTHER_AUTHORITY = "other-authority"


class RotationStep(IntEnum):
    """How far the rotation to a vault's newest generation has come."""

    ACCEPTED = 1
    """Hosts accept the newest generation, but still use the previous one."""
    IN_USE = 2
    """Hosts use the newest generation, and still accept the previous one."""
    FINISHED = 3
    """The newest generation is the only one."""


def merged(ours: Vault, theirs: Vault, *, may_replace: bool) -> Vault:
    """The later of two machines' vaults. If they are unrelated, theirs wins only with `may_replace`.

    Raises RefusedError.
    """
    if ours.trusted == theirs.trusted:
        return _with_keys_of(theirs, _with_hosts_of_both(ours, theirs))
    if _follows(ours, theirs):
        return _with_keys_of(theirs, ours)
    if _follows(theirs, ours) or may_replace:
        return _with_keys_of(ours, theirs)
    here, there = (authorities(vault.newest.authority.certificate)[0].made for vault in (ours, theirs))
    raise RefusedError(
        f"this machine and the file have different certificate authorities, made on {here} and {there} UTC, and "
        f"neither is known to have replaced the other; nothing was changed [{OTHER_AUTHORITY}]",
        fix="`mesosctl status` says so if this machine's is not the cluster's. If so, use the file's and keep a "
        f"copy of the current one: --accept {OTHER_AUTHORITY}",
    )


def are_related(one: Vault, other: Vault) -> bool:
    """Whether they have, or once had, an authority in common."""
    return not _lineage(one).isdisjoint(_lineage(other))


def is_up_to(vault: Vault, other: Vault) -> bool:
    """Whether a vault is at the same step of the same rotation as another, or further."""
    return vault.trusted == other.trusted or _follows(vault, other)


def _lineage(vault: Vault) -> set[str]:
    return {*vault.retired, *(authority.fingerprint for authority in vault.authorities)}


def _with_keys_of(other: Vault, vault: Vault) -> Vault:
    """An export from any step of a rotation brings the keys of the authorities that are still valid."""
    keyed = {own.authority.certificate: own for own in (*other.generations, *vault.generations) if own.authority.key}
    return replace(vault, generations=tuple(keyed.get(own.authority.certificate, own) for own in vault.generations))


def _with_hosts_of_both(ours: Vault, theirs: Vault) -> Vault:
    """Each host keeps its later certificate, unless either machine has revoked that."""
    newer_in_theirs = {
        name: certified
        for name, certified in theirs.hosts.items()
        if name not in ours.hosts or ours.hosts[name].until < certified.until
    }
    revoked = merge_revocations(ours.revoked, theirs.revoked)
    revoked_fingerprints = {certificate for revocation in revoked for certificate in revocation.certificates}
    hosts = {
        name: certified
        for name, certified in {**ours.hosts, **newer_in_theirs}.items()
        if fingerprint(certified.identity.certificate) not in revoked_fingerprints
    }
    issued = unrevoked({*ours.issued, *theirs.issued}, revoked)
    return replace(ours, hosts=hosts, rotating=ours.rotating and theirs.rotating, revoked=revoked, issued=issued)


def _follows(later: Vault, earlier: Vault) -> bool:
    """Whether `later` comes from `earlier` by one or more steps of rotation."""
    [earlier_authority] = authorities(earlier.newest.authority.certificate)
    if later.newest.authority.certificate == earlier.newest.authority.certificate:
        return _step(later) > _step(earlier)
    return earlier_authority in later.authorities or earlier_authority.fingerprint in later.retired


def _step(vault: Vault) -> RotationStep:
    if len(vault.generations) == 1:
        return RotationStep.FINISHED
    if vault.generations[0] is vault.newest:
        return RotationStep.IN_USE
    return RotationStep.ACCEPTED
