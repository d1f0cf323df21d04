"""Puts changes into plain words: `create /etc/wgetrc on 5 hosts` in a plan, `created …` in a log."""

from __future__ import annotations

from collections.abc import Sequence

from mesosctl.model.report import Result, Status, Verb
from mesosctl.support.text import host_list, plural


def phrase(result: Result) -> str:
    """What a pending change will do, or what a finished one did."""
    is_done = result.status is Status.CHANGED
    if not result.effects and result.message:
        return f"{result.resource}: {result.message}"
    if not result.effects:
        return f"{'applied' if is_done else 'apply'}: {result.resource}"
    return " and ".join(
        f"{_past(effect.verb) if is_done else effect.verb} {effect.target}".rstrip() for effect in result.effects
    )


def _past(verb: Verb) -> str:
    return "stopped" if verb is Verb.STOP else f"{verb.removesuffix('e')}ed"


def added_kind(result: Result) -> str:
    """What a change adds if it does nothing else, otherwise ""."""
    return result.effects[0].adds if len(result.effects) == 1 else ""


def on_hosts(hosts: Sequence[str], total: int) -> str:
    """Where a change happens. Names are left out if that is everywhere in a run of `total` hosts."""
    return f"on {plural(total, 'host') if len(hosts) == total > 1 else host_list(hosts, 40)}"
