"""Tracks which refusals the operator has overridden with `--accept ID` during one operation.

When a safety check finds a problem, the check calls `Accepted.covers` to learn whether the operation may continue.
"""

from collections.abc import Collection, Iterator
from dataclasses import field, replace

from mesosctl.problems import Problem
from mesosctl.support.frozen import frozen
lazy from mesosctl.problems import catalogue
lazy from mesosctl.problems.catalogue import accepts, resolve_alias


@frozen()
class Accepted:
    """Decides which refusals may be ignored during an operation.

    The operator may pass an id that matches no refusal, and such an id must have no effect. So code that needs to know
    what was overridden reads `problems`, and not `ids`.
    """

    ids: Collection[str] = ()
    """The arguments of `--accept`, as the operator typed them."""
    waived: Collection[str] = ()
    """The ids of refusals that the operation itself overrides, without `--accept`.

    For example, `recover quorum` waives the check that forbids dropping most ZooKeeper servers.
    """
    command: str = "bootstrap"
    """The command to recommend in an error message, as in `COMMAND --accept ID`. If it is "", none is recommended."""
    problems: list[Problem] = field(default_factory=list)
    """The refusals that `ids` have matched so far. All copies of this object share the list."""
    announced: Collection[Problem] = ()
    """The accepted refusals that the operator has seen in the plan, before the operation began to change hosts.

    The safety checks run again while the plan is applied. If they then find the same kind of refusal on further hosts
    or apps, `--accept` does not override that refusal.
    """

    def with_waived(self, *ids: str) -> Accepted:
        return replace(self, waived=(*self.waived, *ids))

    def as_announced(self) -> Accepted:
        """Return a copy whose `announced` holds the refusals that have been matched so far."""
        return replace(self, announced=tuple(self.problems))

    def covers(self, problem: Problem) -> bool:
        """Return whether the operation may continue despite a problem.

        A problem that `--accept` has matched is also added to `problems`.
        """
        if any(accepts(id, problem) for id in self.ids) and not self._exceeds_announced(problem):
            if problem not in self.problems:
                self.problems.append(problem)
            return True
        return problem.id in self.waived

    @property
    def unmatched(self) -> list[str]:
        """The ids given to `--accept` that have matched no refusal."""
        return [id for id in dict.fromkeys(self.ids) if not any(accepts(id, problem) for problem in self.problems)]

    def explain_ineffective_ids(self, refusals: Collection[Problem]) -> Iterator[str]:
        """Yield a message for each id that was given to `--accept` but can have no effect.

        An id can have no effect if it is unknown, or if its refusal is among `refusals` and cannot be overridden.
        """
        if not self.ids:
            return

        unacceptable_ids = {resolve_alias(refusal.id) for refusal in refusals if not refusal.may_be_accepted}
        for id in self.unmatched:
            if resolve_alias(id) in unacceptable_ids:
                yield f"--accept {id} has no effect: this refusal cannot be overridden"
            elif not catalogue.is_known(id):
                yield f"--accept {id} has no effect: there is no such id"

    def _exceeds_announced(self, problem: Problem) -> bool:
        """Return whether a problem affects more hosts or apps than the plan showed for the problem's id.

        The result is False if the plan did not show this id at all.
        """
        announced = [earlier for earlier in self.announced if earlier.id == problem.id]
        announced_names = {name for earlier in announced for name in (*earlier.hosts, *earlier.apps)}
        return bool(announced) and not announced_names.issuperset((*problem.hosts, *problem.apps))
