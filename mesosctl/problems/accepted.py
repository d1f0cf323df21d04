"""Tracks which refusals the operator has overridden with `--accept ID` during one operation.

A refusal is a `Problem` that stops an operation, usually because data would be lost. Safety checks ask
`Accepted.covers` whether they may let a problem pass.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace

from mesosctl.problems import Problem


@dataclass(frozen=True, slots=True)
class Accepted:
    """The refusals that do not stop an operation.

    An id that matches no refusal has no effect. Code that acts on an acceptance therefore looks at `problems`, the
    refusals that were actually matched, and not at `ids`.
    """

    ids: Collection[str] = ()
    """The arguments of `--accept`, as the operator typed them."""
    waived: Collection[str] = ()
    """The ids of refusals that would forbid the very purpose of the operation. They are overridden without
    `--accept`.
    """
    command: str = "bootstrap"
    """The command whose `--accept` option an error message recommends, or "" if none is recommended."""
    problems: list[Problem] = field(default_factory=list)
    """The refusals that `ids` have matched so far. All copies of this object share the list."""
    announced: Collection[Problem] = ()
    """The accepted refusals that the plan showed to the operator.

    While the plan is applied, their ids cover only the hosts and apps that were shown.
    """

    def with_waived(self, *ids: str) -> Accepted:
        return replace(self, waived=(*self.waived, *ids))

    def as_announced(self) -> Accepted:
        """Return a copy that treats the refusals matched so far as the ones that the plan showed."""
        return replace(self, announced=tuple(self.problems))

    def covers(self, problem: Problem) -> bool:
        """Return whether the operation may continue despite a problem.

        A problem that `--accept` has matched is also added to `problems`.
        """
        if any(_matches(id, problem) for id in self.ids) and not self._exceeds_announced(problem):
            if problem not in self.problems:
                self.problems.append(problem)
            return True
        return problem.id in self.waived

    @property
    def unmatched(self) -> list[str]:
        """The typed ids that have matched no refusal."""
        return [id for id in dict.fromkeys(self.ids) if not any(_matches(id, problem) for problem in self.problems)]

    def explain_ineffective_ids(self, refusals: Collection[Problem]) -> Iterator[str]:
        """Yield a message for each id given to `--accept` that is unknown, or whose refusal cannot be overridden."""
        if not self.ids:
            return
        from mesosctl.problems.catalogue import is_known, resolve_alias

        unacceptable_ids = {resolve_alias(refusal.id) for refusal in refusals if not refusal.may_be_accepted}
        for id in self.unmatched:
            if resolve_alias(id) in unacceptable_ids:
                yield f"--accept {id} has no effect: this refusal cannot be overridden"
            elif not is_known(id):
                yield f"--accept {id} has no effect: there is no such id"

    def _exceeds_announced(self, problem: Problem) -> bool:
        """Return whether a problem concerns more hosts or apps than the plan showed for its id."""
        announced = [earlier for earlier in self.announced if earlier.id == problem.id]
        announced_names = {name for earlier in announced for name in (*earlier.hosts, *earlier.apps)}
        return bool(announced) and not announced_names.issuperset((*problem.hosts, *problem.apps))


def _matches(id: str, problem: Problem) -> bool:
    # Imported here, because most runs accept nothing, and start faster without the catalogue.
    from mesosctl.problems.catalogue import accepts

    return accepts(id, problem)
