"""Puts a change on the hosts into words: `create /etc/wgetrc on 5 hosts` in a plan, or `created …` in a log.

The input is a `Result`, which says what a run did, or would do, to one file, package or service. Each of its `effects`
has a verb and a target.
"""

from collections.abc import Sequence

from mesosctl.model.report import Result, StageNumbers, Status, Verb
from mesosctl.support.text import host_list, plural

_IRREGULAR_PAST = {"stop": "stopped", "forget": "forgot", "keep": "kept", "leave": "left", "no": "no"}
"""The past tense of the words that begin a change's description, unless it just adds `ed`. `no` is in `no longer`."""


def describe_change(result: Result) -> str:
    """Return what a pending change will do, or in the past tense what a finished one did."""
    is_done = result.status is Status.CHANGED
    purpose = result.purpose
    if result.message == Verb.REVERT and purpose and purpose.undo and not (purpose.action or purpose.lists_commands):
        # This command exists only to be reverted, so its purpose says exactly what that does.
        verb, _, rest = purpose.undo.partition(" ")
        return f"{_to_past_tense(verb) if is_done else verb} {rest}"
    if not result.effects and result.message:
        return f"{result.resource}: {result.message}"
    if not result.effects:
        return f"{'applied' if is_done else 'apply'}: {result.resource}"
    return " and ".join(
        f"{_to_past_tense(effect.verb) if is_done else effect.verb} {effect.target}".rstrip()
        for effect in result.effects
    )


def _to_past_tense(verb: str) -> str:
    return _IRREGULAR_PAST.get(verb) or f"{verb.removesuffix('e')}ed"


def get_added_kind(result: Result) -> str:
    """Return the kind of thing that a change adds, such as "file" or "package". Return "" if it does anything else."""
    return result.effects[0].adds if len(result.effects) == 1 else ""


def format_stage_position(stage: str, numbers: StageNumbers) -> str:
    """Return a text such as `stage 4 of 10`. Return "" for a command's only stage, and for one without a number."""
    number = numbers.by_stage.get(stage)
    if not number or numbers.total == 1:
        return ""
    return f"stage {number} of {numbers.total}" if numbers.total else f"stage {number}"


def format_on_hosts(hosts: Sequence[str], total: int) -> str:
    """Return `on` and the names of the hosts, or `on 5 hosts` if they are all of the run's `total` hosts."""
    is_all_hosts = len(hosts) == total and total > 1
    return f"on {plural(total, 'host') if is_all_hosts else host_list(hosts, width=40)}"
