"""Turns the findings of the safety checks into the error that stops an operation."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from mesosctl.errors import RefusedError
from mesosctl.problems import Problem
from mesosctl.problems.catalogue import accepts


class SafetyRefusal(RefusedError):
    """Safety checks have failed. `command` is the one whose `--accept` overrides them."""

    def __init__(self, refusals: Sequence[Problem], command: str) -> None:
        self.refusals = refusals
        self._command = command
        super().__init__(self.text("refused, nothing was changed"))

    def text(self, headline: str) -> str:
        return "\n".join([f"{headline} (`mesosctl explain ID` has the details):", *map(self._lines, self.refusals)])

    def _lines(self, refusal: Problem) -> str:
        lines = [f"  - {refusal} [{refusal.id}]", f"    {refusal.fix}"]
        if refusal.may_be_accepted:
            lines.append(f"    to do it anyway: mesosctl {self._command} --accept {refusal.id}")
        return "\n".join(lines)


def refuse(refusals: Iterable[Problem], accepted: Collection[str] = (), *, command: str = "bootstrap") -> None:
    """Raise SafetyRefusal for all refusals except those that may be overridden, and whose ids are `accepted`."""
    if left := [refusal for refusal in refusals if not any(accepts(id, refusal) for id in accepted)]:
        raise SafetyRefusal(left, command)
