"""`mesosctl selinux set`: the SELinux component alone."""

from __future__ import annotations

from mesosctl.engine.step import Step
from mesosctl.model import SelinuxMode
from mesosctl.operations.base import StepsOperation
from mesosctl.tasks import Stage, selinux


def set_selinux(mode: SelinuxMode) -> StepsOperation:
    """The operation that gives the hosts `mode`, which the context's cluster must declare."""
    step = Step(Stage("selinux", "SELinux", ("selinux",)), selinux.resources)
    return StepsOperation(action="selinux set", steps=[step], question=f"Set SELinux to {mode}?")
