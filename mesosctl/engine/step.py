"""Defines `Step`, the unit of work that a command passes to the engine, which applies it to the hosts."""

from collections.abc import Callable, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Resource
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Effect, Stage

ResourcesOf = Callable[[Cluster, Host, Facts], Sequence[Resource]]
"""A function that returns a host's resources, given the cluster and the facts gathered from that host."""


@frozen()
class Step:
    """A stage, together with the function that returns each host's resources for it."""

    stage: Stage
    resources: ResourcesOf
    effect: Effect = Effect.INSTALL
    """Whether the step installs, starts or removes its components. This decides which safety checks apply."""
