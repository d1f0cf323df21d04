"""Turns the problems that the safety checks have found into the error that stops an operation."""

from collections.abc import Iterable, Sequence

from mesosctl.errors import RefusedError
from mesosctl.problems import Problem
from mesosctl.problems.accepted import Accepted


class SafetyRefusal(RefusedError):
    """The error for failed safety checks.

    `command` is the mesosctl command whose `--accept` option the message recommends, such as "bootstrap".
    """

    def __init__(
        self, refusals: Sequence[Problem], command: str, result: str = "nothing was changed", notes: Iterable[str] = ()
    ) -> None:
        self.refusals = refusals
        self._command = command
        self.notes = list(notes)
        super().__init__(self.format_message(f"refused, {result}"))

    def format_message(self, headline: str) -> str:
        """Return the message, with each refusal and its remedy below the headline."""
        commands = [f"`mesosctl explain {id}`" for id in dict.fromkeys(refusal.id for refusal in self.refusals)]
        heading = f"{headline} (for the details, run {', '.join(commands)}):"
        return "\n".join([heading, *map(self._describe, self.refusals), *(f"  {note}" for note in self.notes)])

    def _describe(self, refusal: Problem) -> str:
        lines = [f"  - {refusal} [{refusal.id}]", f"    {refusal.fix}"]
        if refusal.may_be_accepted and self._command:
            lines.append(f"    to do it anyway, {self.explain_how_to_accept(refusal)}")
        return "\n".join(lines)

    def explain_how_to_accept(self, refusal: Problem) -> str:
        if refusal.id in ("downgrade", "other-edits"):  # every command that reports these ids accepts them
            return f"add --accept {refusal.id} to this command"
        if refusal.id == "old-defaults":
            return f"add --accept {refusal.id} to `mesosctl upgrade` or `mesosctl bootstrap`"
        # This is deliberately not a whole command to copy. Such a command would lack the operator's other arguments,
        # and without their --limit it would accept the problem for more hosts.
        return f"add --accept {refusal.id} to `mesosctl {self._command}`"


def refuse(refusals: Iterable[Problem], accepted: Accepted | None = None, *, command: str = "") -> None:
    """Raise SafetyRefusal for the refusals that the operator has not `accepted`. Do nothing if no refusal remains.

    The error message tells the operator to add `--accept` to `command`, which defaults to `accepted.command`. The
    message also points out each id given to `--accept` that is unknown, or whose refusal cannot be overridden.
    """
    accepted = accepted or Accepted()
    if remaining := [refusal for refusal in refusals if not accepted.covers(refusal)]:
        raise SafetyRefusal(remaining, command or accepted.command, notes=accepted.explain_ineffective_ids(remaining))
