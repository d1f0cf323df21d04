"""`bootstrap`: takes the selected hosts through all stages of the install guide."""

from __future__ import annotations

from mesosctl.operations import workflow
from mesosctl.operations.base import Operation, Outcome, Plan, planned
from mesosctl.operations.context import Context
from mesosctl.resources.program import Mode
from mesosctl.tasks.proxy import tools as proxy


class Bootstrap(Operation[Plan, Outcome]):
    def __init__(self, action: str = "bootstrap") -> None:
        self.action = action

    def plan(self, context: Context) -> Plan:
        for warning in proxy.warnings(context.cluster):
            context.events.warn(f"warning: {warning}")
        return planned(context, workflow.steps_for(context.limit), "Make these changes?")

    def apply(self, plan: Plan, context: Context) -> Outcome:
        return Outcome(report=context.execute(plan.steps, Mode(write=True, diff=context.diff), final=True))
