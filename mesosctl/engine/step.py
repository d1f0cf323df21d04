"""A stage together with the resources that it gives each host."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Resource
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Effect, Stage

ResourcesOf = Callable[[Cluster, Host, Facts], Sequence[Resource]]


@frozen()
class Step:
    """One stage of a workflow, and what its hosts need, given their facts."""

    stage: Stage
    resources: ResourcesOf
    effect: Effect = Effect.INSTALL
