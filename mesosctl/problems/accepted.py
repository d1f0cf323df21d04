"""What `--accept` covers during one operation."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace

from mesosctl.problems import Problem


@dataclass(frozen=True, slots=True)
class Accepted:
    """The refusals that do not stop an operation.

    An id alone has no effect. Whatever follows from accepting follows from `problems`, the refusals that it matched.
    """

    ids: Collection[str] = ()
    """As the operator typed them."""
    waived: Collection[str] = ()
    """The ids of refusals that forbid what the operation is for. They never stop it."""
    command: str = "bootstrap"
    """The command whose `--accept` a refusal recommends; "" if there is none."""
    problems: list[Problem] = field(default_factory=list)
    """The refusals that `ids` have matched so far. All copies of this object share the list."""
    announced: Collection[Problem] = ()
    """Those that the plan showed. Their ids cover no other hosts or apps later."""

    def waiving(self, *ids: str) -> Accepted:
        return replace(self, waived=(*self.waived, *ids))

    def as_announced(self) -> Accepted:
        return replace(self, announced=tuple(self.problems))

    def covers(self, problem: Problem) -> bool:
        """Return whether the operation may continue despite a problem, and record it if the operator said so."""
        if any(_matches(id, problem) for id in self.ids) and not self._has_spread(problem):
            if problem not in self.problems:
                self.problems.append(problem)
            return True
        return problem.id in self.waived

    @property
    def unmatched(self) -> list[str]:
        """The typed ids that have matched no refusal."""
        return [id for id in dict.fromkeys(self.ids) if not any(_matches(id, problem) for problem in self.problems)]

    def why_ineffective(self, refusals: Collection[Problem]) -> Iterator[str]:
        """Explain the typed ids that the operator may have expected to override these refusals."""
        if not self.ids:
            return
        from mesosctl.problems.catalogue import canonical, is_known

        final = {canonical(refusal.id) for refusal in refusals if not refusal.may_be_accepted}
        for id in self.unmatched:
            if canonical(id) in final:
                yield f"--accept {id} has no effect: this refusal cannot be overridden"
            elif not is_known(id):
                yield f"--accept {id} has no effect: there is no such id"

    def _has_spread(self, problem: Problem) -> bool:
        alike = [earlier for earlier in self.announced if earlier.id == problem.id]
        listed = {name for earlier in alike for name in (*earlier.hosts, *earlier.apps)}
        return bool(alike) and not listed.issuperset((*problem.hosts, *problem.apps))


def _matches(id: str, problem: Problem) -> bool:
    from mesosctl.problems.catalogue import accepts  # most runs accept nothing, and start faster without the table

    return accepts(id, problem)
