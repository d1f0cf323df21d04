"""Implements `mesosctl selinux set`, which changes the hosts' SELinux mode without running the rest of a bootstrap."""

from dataclasses import replace

from mesosctl.engine.step import Step
from mesosctl.model import Cluster, SelinuxMode
from mesosctl.operations.base import StepsOperation
from mesosctl.tasks import Stage, selinux


def set_selinux(mode: SelinuxMode) -> StepsOperation:
    """Return the operation that puts the hosts into the SELinux mode of the cluster that it is run with.

    Run it with the cluster that `with_selinux_mode` returns. `mode` appears only in the question to the operator.
    """
    step = Step(Stage(name="selinux", title="SELinux", components=("selinux",)), selinux.resources)
    operation = StepsOperation(action="selinux set", steps=[step], question=f"Set SELinux to {mode}?")
    operation.requested_settings = ("selinux",)
    return operation


def with_selinux_mode(cluster: Cluster, mode: SelinuxMode) -> Cluster:
    """Return the cluster as if its inventory set this mode."""
    # If an inventory omits the mode, the default never turns SELinux on. An explicit mode must be able to.
    return replace(cluster, selinux=mode, origins=replace(cluster.origins, omits_selinux=False))
