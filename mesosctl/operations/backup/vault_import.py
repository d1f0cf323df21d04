"""Decides, by their content, which certificates and passwords a control machine has after an import."""

from __future__ import annotations

from dataclasses import replace

from mesosctl.errors import RefusedError
from mesosctl.model.vault import Vault, authorities, fingerprint

OTHER_AUTHORITY = "other-authority"


def merged(ours: Vault, theirs: Vault, *, may_replace: bool) -> Vault:
    """The later ones of two machines' secrets. If neither follows from the other, theirs if they `may_replace` ours.

    Raises RefusedError.
    """
    if ours.generations == theirs.generations:
        later = {
            name: certified
            for name, certified in theirs.hosts.items()
            if name not in ours.hosts or ours.hosts[name].until < certified.until
        }
        revoked = tuple(dict.fromkeys((*ours.revoked, *theirs.revoked)))
        ended = {each for revocation in revoked for each in revocation.certificates}
        hosts = {
            name: certified
            for name, certified in {**ours.hosts, **later}.items()
            if fingerprint(certified.identity.certificate) not in ended
        }
        return replace(ours, hosts=hosts, rotating=ours.rotating and theirs.rotating, revoked=revoked)
    if _follows(ours, theirs):
        return ours
    if _follows(theirs, ours) or may_replace:
        return theirs
    here, there = (authorities(each.newest.authority.certificate)[0].made for each in (ours, theirs))
    raise RefusedError(
        f"this machine and the file have different certificate authorities, made on {here} and {there} UTC, and "
        f"neither is known to have replaced the other; nothing was changed [{OTHER_AUTHORITY}]",
        fix="`mesosctl status` says so if this machine's is not the cluster's. If so, use the file's and keep a "
        f"copy of the current one: --accept {OTHER_AUTHORITY}",
    )


def _follows(later: Vault, earlier: Vault) -> bool:
    """Whether steps of rotations lead from one to the other."""
    [last] = authorities(earlier.newest.authority.certificate)
    if later.newest.authority.certificate == earlier.newest.authority.certificate:
        return _step(later) > _step(earlier)
    return last in later.authorities or last.fingerprint in later.retired


def _step(vault: Vault) -> int:
    """1 while the newest generation is only accepted, 2 once it is in use, 3 once it is the only one."""
    return 1 + (vault.generations[0] is vault.newest) + (len(vault.generations) == 1)
