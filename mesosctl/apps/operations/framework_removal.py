"""The operation of `mesosctl framework remove`, which tears a framework down."""

from collections.abc import Callable, Mapping, Sequence
from typing import ClassVar, Never

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.frameworks import select_marathons, select_named
from mesosctl.apps.operations.base import MarathonOperation, MarathonPlan
from mesosctl.clients.master import Framework
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.support.frozen import frozen
from mesosctl.support.text import list_some, plural, printable


@frozen(kw_only=True)
class FrameworkRemovalPlan(MarathonPlan):
    framework: Framework
    hostnames: Mapping[str, str]
    """The host of each registered agent, by agent id."""


@frozen(kw_only=True)
class RemoveFramework(MarathonOperation[FrameworkRemovalPlan, Never, str]):
    """Removes the framework whose id, name or principal is `reference`, and kills its tasks. Returns its id."""

    changes_marathon: ClassVar[bool] = False
    reference: str

    def plan(self, connection: ClusterConnection) -> FrameworkRemovalPlan:
        frameworks = connection.mesos.list_frameworks()
        framework = self._select_one(connection, frameworks)
        if framework in select_marathons(connection, frameworks):
            raise RefusedError(
                f"{self.reference} is Marathon, and removing it would kill all apps; nothing was changed",
                fix="`mesosctl app destroy` removes an app. The tasks of a Marathon that has lost its state are "
                "stopped by `mesosctl recover without-backup --end-tasks`",
            )

        loss = f", and kill its {plural(len(framework.tasks), 'task')}" if framework.tasks else ""
        return FrameworkRemovalPlan(
            framework=framework,
            hostnames={agent.id: agent.hostname for agent in connection.mesos.agents()},
            question=printable(f"Remove the framework {framework.name}{loss}?"),
        )

    def apply(self, plan: FrameworkRemovalPlan, connection: ClusterConnection, emit: Callable[[Never], None]) -> str:
        connection.mesos.tear_down(plan.framework.id)
        return plan.framework.id

    def _select_one(self, connection: ClusterConnection, frameworks: Sequence[Framework]) -> Framework:
        matching = select_named(frameworks, self.reference)
        if not matching:
            fix = f"see: {connection.format_command('list', 'framework')}"
            raise MesosctlError(f"no framework {self.reference} is registered", fix=fix)
        if len(matching) > 1:
            choices = list_some([f"{framework.id} ({framework.name})" for framework in matching], "frameworks")
            what = f"{len(matching)} frameworks have the name or principal {self.reference}"
            raise UsageError(what, fix=f"give the id of one: {choices}")
        return matching[0]
