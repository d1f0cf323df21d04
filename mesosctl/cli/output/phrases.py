"""Puts changes into plain words: `create /etc/wgetrc on 5 hosts` in a plan, `created …` in a log.

A change that the tables below do not know is shown as the host reported it, and is never folded into a count.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from mesosctl.report import Result, Status
from mesosctl.text import host_list, plural

PAST = {
    "add": "added",
    "change": "changed",
    "create": "created",
    "disable": "disabled",
    "enable": "enabled",
    "install": "installed",
    "remove": "removed",
    "restart": "restarted",
    "revert": "reverted",
    "start": "started",
    "stop": "stopped",
    "unmask": "unmasked",
    "unpack": "unpacked",
}
EVIDENT = ("file", "archive", "service")
"""Kinds of resources that their name and the verb give away."""
ADDITIONS = {("file", "create"), ("directory", "create"), ("user", "create"), ("block", "add")}
"""Kinds and messages of the changes that replace nothing."""


def phrase(result: Result) -> str:
    """What a pending change will do, or what a finished one did."""
    kind, _, name = result.resource.partition(" ")
    message = result.message.partition("\n")[0].strip()
    is_done = result.status is Status.CHANGED
    verbs = re.sub(r"(?:^|(?<= and ))\S+", lambda word: PAST.get(word[0], word[0]), message) if is_done else message
    if not message:
        return f"{'applied' if is_done else 'apply'}: {result.resource}"
    if all(word in PAST for word in message.split(" and ")):
        return f"{verbs} {name if kind in EVIDENT else result.resource}"
    if kind == "packages":
        return verbs
    if message == f"link to {result.subject}":
        return f"{'linked' if is_done else 'link'} {name} to {result.subject}"
    if message == "put the original back":
        return f"{'restored' if is_done else 'restore'} the original {name}"
    return f"{'changed' if is_done else 'change'} {result.resource}: {message}"


def added_kind(result: Result) -> str:
    """`file`, `directory`, `user` or `block` if the host had no such thing before, otherwise ""."""
    kind = result.resource.partition(" ")[0]
    return kind if (kind, result.message) in ADDITIONS else ""


def added_packages(result: Result) -> list[str]:
    """The packages that a change installs, if it does nothing else."""
    kind, *declared = result.resource.split()
    verb, _, names = result.message.partition(" ")
    return names.split() if (kind, verb) == ("packages", "install") and set(names.split()) <= set(declared) else []


def on_hosts(hosts: Sequence[str], total: int) -> str:
    """Where a change happens. Names are left out if that is everywhere in a run of `total` hosts."""
    return f"on {plural(total, 'host') if len(hosts) == total > 1 else host_list(hosts, 40)}"
