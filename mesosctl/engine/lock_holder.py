"""Describes who holds the lock on a host, and builds the messages for a run that finds hosts locked.

A run locks each host that it changes, so that two operators cannot change it at once (see `lock.py`). If the lock is
taken, `say_holder` in resources/lock.sh prints a line about its holder, which `Holder.parse` reads.
"""

from __future__ import annotations

import time
from collections.abc import Mapping

from mesosctl.errors import RefusedError
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list, plural
from mesosctl.transport import TransportError

UNLOCK_ADVICE = "wait for it to finish. If that mesosctl was killed or its machine is off: mesosctl unlock"
"""The advice if another operator's run holds the lock."""
WAIT_ADVICE = "wait until that program has finished: ending it could leave the host half changed"
"""The advice if an interrupted run from this machine has left a program running on the host."""


@frozen(kw_only=True)
class Holder:
    """The run that holds a host's lock. Earlier releases do not record `client`, `since`, `action` and `step`."""

    run: str
    owner: str
    control_machine: str = ""
    client: int | None = None
    """The PID of mesosctl on the holder's control machine."""
    since: float | None = None
    """When the lock was taken. This and `expires` are converted to this machine's clock."""
    expires: float = 0.0
    action: str = ""
    program: int | None = None
    """The PID of the run's shell program on the host, if one is still running."""
    step: str = ""
    """The resource that this program is working on."""

    @classmethod
    def parse(cls, text: str) -> Holder:
        run, control_machine, client, age, remaining, program, owner, action, step = text.strip().split("|", 8)
        return cls(
            run=run,
            owner=owner or "an unknown user",
            control_machine=control_machine,
            client=int(client) if client.isdigit() else None,
            since=time.time() - int(age) if age else None,
            expires=time.time() + int(remaining),
            action=action,
            program=int(program) if program else None,
            step=step,
        )

    def __str__(self) -> str:
        purpose = f" for {self.action}" if self.action else ""
        return f"{self.owner}{purpose}{f' since {_format_moment(self.since)}' if self.since else ''} (run {self.run})"

    @property
    def work(self) -> str:
        """A description of what the run's program is doing on the host."""
        return f"{self.step or 'a program'} (process {self.program})"


class LockedError(TransportError):
    """Another run has the lock of a host."""

    def __init__(self, host: str, holder: Holder) -> None:
        super().__init__("locked", f"it is locked by {holder}", host=host, fix=UNLOCK_ADVICE)
        self.holder = holder


def group_by_run(holders: Mapping[str, Holder]) -> list[tuple[Holder, list[str]]]:
    """Group the locked hosts by the run that holds their lock. `holders` has the holder of each host, by host name.

    For each run, return the `Holder` of the lock that it took first, and the names of its hosts.
    """
    hosts: dict[str, list[str]] = {}
    for name, holder in holders.items():
        hosts.setdefault(holder.run, []).append(name)

    groups: list[tuple[Holder, list[str]]] = []
    for names in hosts.values():
        earliest = min((holders[name] for name in names), key=lambda candidate: candidate.since or 0)
        groups.append((earliest, names))
    return groups


def describe_locks(holders: Mapping[str, Holder]) -> str:
    """Return a line for each run that holds locks, and lines for the first few hosts on which a program still runs."""
    lines = [
        f"{host_list(names, 60)} {'is' if len(names) == 1 else 'are'} locked by {holder}"
        for holder, names in group_by_run(holders)
    ]
    working = [f"{name} is still working on {holder.work}" for name, holder in holders.items() if holder.program]
    if len(working) > 4:
        # A summary replaces at least two lines, since it takes one itself.
        working = [*working[:3], f"and {len(working) - 3} more hosts are still working"]
    return "\n  ".join([*lines, *working])


def make_locked_refusal(holders: Mapping[str, Holder], control_machine: str) -> RefusedError:
    """Return the error for a run from `control_machine` that finds hosts locked.

    If all locks come from that same machine, an interrupted run has left programs running, and the advice is to wait.
    """
    is_leftover = all(holder.control_machine == control_machine for holder in holders.values())
    return RefusedError(describe_locks(holders), fix=WAIT_ADVICE if is_leftover else UNLOCK_ADVICE)


def _format_moment(moment: float) -> str:
    """Return a past time for a message: the time of day and how long ago it was, or after two hours the date and
    time.
    """
    seconds = max(0, round(time.time() - moment))
    age = plural(seconds, "second") if seconds < 120 else plural(seconds // 60, "minute")
    if seconds >= 7200:
        return time.strftime("%Y-%m-%d %H:%M", time.localtime(moment))
    return f"{time.strftime('%H:%M:%S', time.localtime(moment))}, {age} ago"
