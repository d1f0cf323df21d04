"""`mesosctl selinux set`: the SELinux component alone."""

from __future__ import annotations

from dataclasses import replace

from mesosctl.engine.step import Step
from mesosctl.model import Cluster, SelinuxMode
from mesosctl.operations.base import StepsOperation
from mesosctl.tasks import Stage, selinux


def set_selinux(mode: SelinuxMode) -> StepsOperation:
    """The operation that gives the hosts `mode`, which the context's cluster must declare."""
    step = Step(Stage("selinux", "SELinux", ("selinux",)), selinux.resources)
    return StepsOperation(action="selinux set", steps=[step], question=f"Set SELinux to {mode}?")


def declaring(cluster: Cluster, mode: SelinuxMode) -> Cluster:
    """The cluster as if its inventory set this mode."""
    return replace(cluster, selinux=mode, origins=replace(cluster.origins, omits_selinux=False))
