"""Who holds the lock of a host, as `say_holder` in resources/lock.sh reports it."""

from __future__ import annotations

import time
from collections.abc import Mapping

from mesosctl.errors import RefusedError
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list, plural
from mesosctl.transport import TransportError

UNLOCK = "wait for it to finish. If that mesosctl was killed or its machine is off: mesosctl unlock"
FINISHING = "wait until that program has finished: ending it could leave the host half changed"


@frozen(kw_only=True)
class Holder:
    """Earlier releases record no `client`, `since`, `action` and `step`."""

    run: str
    owner: str
    control_machine: str = ""
    client: int | None = None
    """The process of mesosctl on its control machine."""
    since: float | None = None
    """By this machine's clock, as is `expires`."""
    expires: float = 0.0
    action: str = ""
    program: int | None = None
    """A process of the run that is at work on the host."""
    step: str = ""
    """The resource that this process works on."""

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
        return f"{self.owner}{purpose}{f' since {_moment(self.since)}' if self.since else ''} (run {self.run})"

    @property
    def work(self) -> str:
        """What its program does."""
        return f"{self.step or 'a program'} (process {self.program})"


class LockedError(TransportError):
    """Another run has the lock of a host."""

    def __init__(self, host: str, holder: Holder) -> None:
        super().__init__("locked", f"it is locked by {holder}", host=host, fix=UNLOCK)
        self.holder = holder


def by_run(holders: Mapping[str, Holder]) -> list[tuple[Holder, list[str]]]:
    """Each run once, with its hosts, given the holders by host."""
    hosts: dict[str, list[str]] = {}
    for name, holder in holders.items():
        hosts.setdefault(holder.run, []).append(name)
    return [
        (min((holders[name] for name in names), key=lambda of_host: of_host.since or 0), names)
        for names in hosts.values()
    ]


def locks_text(holders: Mapping[str, Holder]) -> str:
    """A line for each run, and one for each of the first programs that are at work."""
    lines = [
        f"{host_list(names, 60)} {'is' if len(names) == 1 else 'are'} locked by {holder}"
        for holder, names in by_run(holders)
    ]
    working = [f"{name} is still working on {holder.work}" for name, holder in holders.items() if holder.program]
    if len(working) > 4:
        working[3:] = [f"and {len(working) - 3} more hosts are still working"]
    return "\n  ".join([*lines, *working])


def locked_out(holders: Mapping[str, Holder], control_machine: str) -> RefusedError:
    """The refusal of a run from `control_machine`. A lock from that same machine means a leftover program."""
    is_leftover = all(holder.control_machine == control_machine for holder in holders.values())
    return RefusedError(locks_text(holders), fix=FINISHING if is_leftover else UNLOCK)


def _moment(moment: float) -> str:
    seconds = max(0, round(time.time() - moment))
    age = plural(seconds, "second") if seconds < 120 else plural(seconds // 60, "minute")
    if seconds >= 7200:
        return time.strftime("%Y-%m-%d %H:%M", time.localtime(moment))
    return f"{time.strftime('%H:%M:%S', time.localtime(moment))}, {age} ago"
