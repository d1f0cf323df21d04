"""Describes who holds the lock on a host, and builds the messages for a run that finds hosts locked.

A run changes hosts by sending shell programs to them. It locks each host first, so that two operators cannot change a
host at once (see `lock.py`). If a host is already locked, the shell program prints a line about the holder.
`Holder.parse` reads that line.
"""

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
    """The run that holds a host's lock.

    If the lock's file has only its first line, `control_pid`, `since`, `action` and `step` are empty.
    """

    run: str
    """The id of the run."""
    owner: str
    """The operator, as `user@machine`."""
    control_machine: str = ""
    """The id of the machine on which mesosctl was started."""
    control_pid: int | None = None
    """The PID of mesosctl on that machine."""
    since: float | None = None
    """When the lock was taken. Both `since` and `expires` are converted to this machine's clock."""
    expires: float = 0.0
    action: str = ""
    """What the run does, such as "bootstrap"."""
    program: int | None = None
    """The PID of the run's shell program on the host, or None if no such program is running."""
    step: str = ""
    """What that shell program is working on, such as a package or a service."""

    @classmethod
    def parse(cls, text: str) -> Holder:
        """Parse the line that `say_holder` in resources/lock.sh prints.

        The line has nine fields, separated by `|`. The lock's age and its remaining time are in seconds.
        """
        run, control_machine, client, age, remaining, program, owner, action, step = text.strip().split("|", 8)
        return cls(
            run=run,
            owner=owner or "an unknown user",
            control_machine=control_machine,
            control_pid=int(client) if client.isdecimal() else None,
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
    """Group the locked hosts by the run that holds their lock.

    `holders` maps each host name to the holder of that host's lock. The result has a pair for each run: the `Holder` of
    the run's oldest lock, and the names of the run's hosts.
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
    """Return a message that lists the locked hosts, with one line for each run that holds locks.

    Further lines list the first few hosts on which a shell program is still running.
    """
    lines = [
        f"{host_list(names, 60)} {'is' if len(names) == 1 else 'are'} locked by {holder}"
        for holder, names in group_by_run(holders)
    ]
    working = [f"{name} is still working on {holder.work}" for name, holder in holders.items() if holder.program]
    if len(working) > 4:
        # Summarize only from five hosts on, because "and 1 more" would take as much room as the fourth host's line.
        working = [*working[:3], f"and {len(working) - 3} more hosts are still working"]
    return "\n  ".join([*lines, *working])


def make_locked_refusal(holders: Mapping[str, Holder], control_machine: str) -> RefusedError:
    """Return the error for the current run, which has found hosts locked. `control_machine` is this machine's id.

    A run normally takes over the locks that earlier runs from the same machine have left. Such a lock is only in the
    way while the earlier run's shell program is still working on the host. So if all locks come from this machine, the
    advice is to wait.
    """
    is_leftover = all(holder.control_machine == control_machine for holder in holders.values())
    return RefusedError(describe_locks(holders), fix=WAIT_ADVICE if is_leftover else UNLOCK_ADVICE)


def _format_moment(moment: float) -> str:
    """Format a past time for a message.

    The result is like "14:05:09, 3 minutes ago", or like "2024-05-17 14:05" for a time at least two hours ago.
    """
    seconds = max(0, round(time.time() - moment))
    age = plural(seconds, "second") if seconds < 120 else plural(seconds // 60, "minute")
    if seconds >= 7200:
        return time.strftime("%Y-%m-%d %H:%M", time.localtime(moment))
    return f"{time.strftime('%H:%M:%S', time.localtime(moment))}, {age} ago"
