"""Merges two copies of a cluster's vault: this machine's copy, and a copy from an export file or from a master.

A rotation replaces one generation by the next in three steps (see `RotationStep`). The two copies may be at different
steps, and each may have certificates or CA keys that the other lacks.

`Vault.trusted` is the PEM text of the generations' CAs, with the CA in use first. Every step of a rotation changes that
text, so two copies with the same text are at the same step.
"""

from dataclasses import replace
from enum import IntEnum

from mesosctl.errors import RefusedError
from mesosctl.model.vault import Vault, drop_revoked, fingerprint, merge_revocations, parse_authorities

OTHER_AUTHORITY = "other-authority"
"""The user passes `--accept other-authority` to replace this machine's vault by an unrelated vault."""


class RotationStep(IntEnum):
    """How far the rotation to a vault's newest generation has come."""

    ACCEPTED = 1
    """Hosts accept the newest generation, but still use the previous one."""
    IN_USE = 2
    """Hosts use the newest generation, and still accept the previous one."""
    FINISHED = 3
    """The newest generation is the only one."""


def merge_vaults(ours: Vault, theirs: Vault, *, may_replace: bool) -> Vault:
    """Return the more recent of the two vaults, completed with the private CA keys that only the other vault has.

    A vault is more recent if it results from the other vault by one or more rotation steps. If both vaults are at the
    same step, their host certificates and revocations are merged.

    If neither vault results from the other, RefusedError is raised. With `may_replace`, `theirs` wins instead.
    """
    if ours.trusted == theirs.trusted:
        return _fill_in_ca_keys(donor=theirs, vault=_merge_host_certificates(ours, theirs))
    if _descends_from(ours, theirs):
        return _fill_in_ca_keys(donor=theirs, vault=ours)
    if _descends_from(theirs, ours) or may_replace:
        return _fill_in_ca_keys(donor=ours, vault=theirs)

    # For the message, find the date and time (`made`) at which each vault's newest CA was created.
    here, there = (parse_authorities(vault.newest.authority.certificate)[0].made for vault in (ours, theirs))
    raise RefusedError(
        f"this machine and the file have different certificate authorities, made on {here} and {there} UTC, and "
        f"neither is known to have replaced the other; nothing was changed [{OTHER_AUTHORITY}]",
        fix="`mesosctl status` says so if this machine's is not the cluster's. If so, use the file's and keep a "
        f"copy of the current one: --accept {OTHER_AUTHORITY}",
    )


def are_related(vault: Vault, other: Vault) -> bool:
    """Return whether two vaults have a CA in common, counting retired CAs too."""
    return not _collect_ca_fingerprints(vault).isdisjoint(_collect_ca_fingerprints(other))


def is_at_least_as_new(vault: Vault, other: Vault) -> bool:
    """Return whether `vault` is at the same rotation step as `other`, or results from `other` by further steps."""
    return vault.trusted == other.trusted or _descends_from(vault, other)


def _collect_ca_fingerprints(vault: Vault) -> set[str]:
    """Return the fingerprints of the vault's current and retired CAs."""
    return {*vault.retired, *(authority.fingerprint for authority in vault.authorities)}


def _fill_in_ca_keys(donor: Vault, vault: Vault) -> Vault:
    """Return `vault`, completed with the private CA keys that only `donor` has.

    The two vaults need not be at the same step. So even an outdated export can supply the key of a CA that is still
    valid.
    """
    generations_with_key = {
        generation.authority.certificate: generation
        for generation in (*donor.generations, *vault.generations)
        if generation.authority.key
    }
    generations = tuple(
        generations_with_key.get(generation.authority.certificate, generation) for generation in vault.generations
    )
    return replace(vault, generations=generations)


def _merge_host_certificates(ours: Vault, theirs: Vault) -> Vault:
    """Merge the host certificates and revocations of two vaults that have the same CAs.

    If both vaults have a certificate for a host, the certificate with the later expiry time (`until`) is kept. A
    certificate is dropped if either vault has revoked it.
    """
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

    issued = drop_revoked({*ours.issued, *theirs.issued}, revoked)
    # `rotating` stays set until all hosts have dropped the old generation. If either copy knows that this has happened,
    # the rotation is over.
    return replace(ours, hosts=hosts, rotating=ours.rotating and theirs.rotating, revoked=revoked, issued=issued)


def _descends_from(later: Vault, earlier: Vault) -> bool:
    """Return whether `later` results from `earlier` by one or more rotation steps."""
    [earlier_authority] = parse_authorities(earlier.newest.authority.certificate)
    # If both vaults rotate to the same generation, compare their steps. Otherwise `later` must know the newest CA of
    # `earlier`, either as a current or as a retired CA.
    if later.newest.authority.certificate == earlier.newest.authority.certificate:
        return _get_rotation_step(later) > _get_rotation_step(earlier)
    return earlier_authority in later.authorities or earlier_authority.fingerprint in later.retired


def _get_rotation_step(vault: Vault) -> RotationStep:
    if len(vault.generations) == 1:
        return RotationStep.FINISHED
    if vault.generations[0] is vault.newest:
        return RotationStep.IN_USE
    return RotationStep.ACCEPTED
