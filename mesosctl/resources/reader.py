"""Turns the lines that a program of `mesosctl.resources.program` prints into results."""

from __future__ import annotations

import base64
import difflib
import functools
from collections.abc import Callable, Sequence

from mesosctl.model.report import Action, Result, Status
from mesosctl.resources.effects import effects
from mesosctl.resources.program import block_text
from mesosctl.resources.types import Block, File, Link, Resource, Service
from mesosctl.settings.mask import hide_keys

SECRET = "content differs; it is secret and not shown"
"""Stands for the diff of a secret file."""

Started = Callable[[int, str], None]
Finished = Callable[[int, Result], None]
Awaited = Callable[[str], None]


def unheard(*_: object) -> None:
    """Ignores the progress, for callers who need only the results."""


class ResultReader:
    """Processes the output of a program, line by line, and keeps the results.

    `diff`: the program sends old content (`Mode.diff`), so that diffs can be made. `started` is called with the index
    of a step that begins and may take long, and with what it waits for ("" while it works), `finished` with index and
    result, `awaited` with the holder of the lock if its program is waited for. `mask` hides secrets in all text from
    the host.
    """

    def __init__(
        self,
        resources: Sequence[Resource],
        nonce: str,
        *,
        mask: Callable[[str], str],
        revert: bool = False,
        diff: bool = True,
        started: Started = unheard,
        finished: Finished = unheard,
        awaited: Awaited = unheard,
    ) -> None:
        self.resources = resources
        self._prefix = f"{nonce} "
        self._revert = revert
        self._diffs = diff
        self._mask = mask
        self._started = started
        self._finished = finished
        self._awaited = awaited
        self._old: dict[int, str] = {}
        self._out: dict[str, list[str]] = {}
        self._actions: dict[int, frozenset[Action]] = {}
        self.results: dict[int, Result] = {}
        """By index."""
        self.complete = False
        """The program ran to its end."""
        self.cause = ""
        """Id of the cause for which the program ended early, if known."""
        self.locked = ""
        """Why the host could not be locked, "" if it was."""
        self.holder = ""
        """Who has the lock instead; see `engine.lock_holder`."""
        self.failed: Result | None = None
        self.indexed_notes: list[tuple[int, str]] = []
        self.unfinished: set[int] = set()
        """The indices of resources that need no change, but leave work for a program that writes."""
        self.members: dict[int, str] = {}
        """The states of the voting services, by index."""

    @property
    def notes(self) -> list[str]:
        return [note for _, note in self.indexed_notes]

    def line(self, line: str) -> None:
        """Takes one line of the program's output; lines without the nonce are noise of the login."""
        if not line.startswith(self._prefix):
            return
        index, _, rest = line[len(self._prefix) :].partition(" ")
        kind, _, text = rest.partition(" ")
        if index == "end":
            self.complete = True
        elif index == "cause":
            self.cause = kind
        elif index == "held_by":
            self.holder = rest
        elif index == "awaited":
            self._awaited(rest)
        elif kind == "out":
            self._out.setdefault(index, []).append(text)
        elif index == "lock":
            self.locked = self._mask(text)
        elif kind == "begin":
            self._started(int(index), self._mask(text.strip()))
        elif kind == "old":
            self._old[int(index)] = base64.b64decode(text).decode(errors="replace")
        elif kind == "does":
            self._actions[int(index)] = frozenset(map(Action, text.split()))
        elif kind == "note":
            self.indexed_notes.append((int(index), self._mask(text)))
        elif kind == "unfinished":
            self.unfinished.add(int(index))
        elif kind == "member":
            self.members[int(index)] = text.strip()
        else:
            self._result(int(index), Status(kind), text.strip())

    def skipped(self) -> list[Result]:
        """Results for resources that were not tried."""
        return [
            Result(resource=resource.id, status=Status.SKIPPED)
            for index, resource in enumerate(self.resources)
            if index not in self.results
        ]

    def _result(self, index: int, status: Status, message: str) -> None:
        output = "\n".join(self._out.pop(str(index), []))
        if output:
            message = f"{message}: {output}" if "\n" not in output else f"{message}:\n{output}"
        resource = self.resources[index]
        actions = self._actions.get(index, frozenset())
        changing = status in (Status.PENDING, Status.CHANGED)
        diff = self._mask(self._diff(index, resource, actions)) if changing and self._diffs else ""
        cause = self.cause if status is Status.FAILED else ""
        result = Result(
            resource=resource.id,
            status=status,
            message=self._mask(message),
            diff=diff,
            cause=cause,
            actions=actions,
            subject=_subject(resource),
            effects=effects(resource, self._mask(message)) if changing else (),
        )
        self.results[index] = result
        if status is Status.FAILED:
            self.failed = result
        self._finished(index, result)

    def _diff(self, index: int, resource: Resource, actions: frozenset[Action]) -> str:
        if isinstance(resource, File):
            path, new = resource.path, resource.content
        elif isinstance(resource, Block):
            path, new = resource.path, block_text(resource)
        else:
            return ""
        if Action.PERMISSIONS in actions:
            return ""  # the content stays
        if resource.secret:
            return SECRET
        if self._revert and (index not in self._old or Action.REMOVE not in actions):
            return ""  # only the host knows the original that it restores
        before = self._old.get(index, "")
        if isinstance(resource, Block):
            before = before.strip("\n")
        return _unified(path, before, "" if self._revert else new)


@functools.lru_cache(maxsize=256)  # a file that lists all hosts changes in the same way on each
def _unified(path: str, before: str, after: str) -> str:
    # keys are masked before the diff is made, because it may show only the middle of one
    shown = hide_keys(before), hide_keys(after)
    if shown[0] == shown[1] and before != after:
        return SECRET
    if before != after and before.splitlines() == after.splitlines():
        has_crlf = "\r\n" in before and "\r\n" not in after
        return "only the line ends differ" + (": the host's file has CRLF" if has_crlf else "")

    lines = difflib.unified_diff(shown[0].splitlines(), shown[1].splitlines(), path, path, lineterm="")
    return "\n".join(lines)


def _subject(resource: Resource) -> str:
    if isinstance(resource, Service):
        return resource.name
    return resource.target if isinstance(resource, Link) else ""
