"""`mesosctl recover without-backup`: starts a new, empty Marathon after ZooKeeper has lost its data.

The Marathon whose state was lost is called a "former" Marathon. Its tasks are left running, so that they keep serving
clients until the operator has deployed the apps again. The operator then runs the command a second time, with
`end_tasks`, to kill these tasks.

The second call must know which tasks to kill. So the first call stores the former Marathons' framework ids in
ZooKeeper, where they are called "abandoned".
"""

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.clients.volumes import Task, Volume
from mesosctl.errors import RefusedError
from mesosctl.inspection.status import disasters
from mesosctl.model.host import SERVER_ROLES
from mesosctl.operations.backup import recovery_steps, znodes
from mesosctl.operations.backup.recovery_steps import (
    make_client_stop_steps,
    run_steps,
    start_zookeeper,
)
from mesosctl.operations.base import Operation, Outcome, Plan, Precondition
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import services
from mesosctl.operations.preconditions import require_reachable
from mesosctl.operations.recovery import orphaned_workloads
from mesosctl.operations.recovery.restore import check_login
from mesosctl.problems.refusals import refuse

RETRY_ADVICE = "Run the same command again."
"""The advice that is shown if a host fails."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FreshStart(Plan):
    """The plan to give up the former Marathons."""

    restarts: bool
    """Whether the services are restarted. False if an earlier call has already started the new Marathon."""
    tasks: Sequence[Task]
    """The tasks of former Marathons."""
    volumes: Sequence[Volume]
    """The volumes of former Marathons."""
    abandoned: Sequence[str]
    """The framework ids of all former Marathons."""


@dataclass
class WithoutBackup(Operation[FreshStart, Outcome]):
    end_tasks: bool
    """Whether to kill the tasks of former Marathons."""
    action = "recover without-backup"

    def preconditions(self) -> Sequence[Precondition]:
        # The hosts of ZooKeeper, the masters and Marathon must be reachable, and our ZooKeeper credentials must be
        # right.
        return [require_reachable(*SERVER_ROLES), lambda context: check_login(context.cluster, context.facts)]

    def plan(self, context: ClusterReader) -> FreshStart:
        """Find the tasks and volumes of former Marathons. Raises RefusedError if ZooKeeper has lost no data."""
        cluster = context.cluster
        data_loss = disasters.detect_lost_data(cluster, context.facts)
        servers = disasters.list_serving_hosts(cluster, context.facts)
        current_id, abandoned_ids = disasters.read_framework_ids(cluster, servers) if servers else ("", set())
        if not data_loss and not abandoned_ids:
            # If the cluster is broken in another known way, raise the error for that case. It is more helpful than the
            # general error below.
            refuse(disasters.diagnose(cluster, context.facts, context.unreachable))
            raise RefusedError(
                "there is no sign that ZooKeeper has lost its data; nothing was changed",
                fix="mesosctl start-cluster starts what is stopped, and mesosctl doctor says what else is wrong",
            )

        workloads = orphaned_workloads.gather_workloads(context)

        def is_former(framework_id: str) -> bool:
            if framework_id in abandoned_ids:
                return True
            # After a loss of data, every framework id belongs to a former Marathon, except the id that ZooKeeper has
            # now. If ZooKeeper has an id, an unknown id ("") might be that same id, and is not counted.
            return bool(data_loss) and (not current_id or framework_id not in ("", current_id))

        tasks = [task for task in workloads.tasks if is_former(task.framework_id)]
        kills_tasks = self.end_tasks and bool(tasks)
        also = ", and kill their tasks" if kills_tasks else ""
        return FreshStart(
            pending=bool(data_loss) or kills_tasks,
            question=f"Give up the previous apps of {cluster.name}{also}?",
            changes=[recovery_steps.plan_start(context)] if data_loss else [],
            restarts=bool(data_loss),
            tasks=tasks,
            volumes=[volume for volume in workloads.volumes if is_former(volume.framework_id)],
            abandoned=sorted({*abandoned_ids, *(task.framework_id for task in tasks)}),
        )

    def apply(self, plan: FreshStart, context: ClusterWriter) -> Outcome:
        if plan.restarts:
            run_steps(context, make_client_stop_steps(), RETRY_ADVICE)
            context = start_zookeeper(context, RETRY_ADVICE)
            run_steps(context, services.make_start_steps(), RETRY_ADVICE)
            # Store the abandoned ids last. Once the ids are stored, the data no longer counts as lost, and a second
            # call skips the steps above. An interruption must therefore not leave the ids stored while those steps are
            # unfinished.
            context.record_change("the previous Marathon is abandoned")
            with znodes.open_zookeeper(context.cluster) as zookeeper:
                node = context.cluster.marathon.zk_path + disasters.ABANDONED_NODE
                zookeeper.put(node, " ".join(plan.abandoned).encode())
        if self.end_tasks:
            orphaned_workloads.end_former_marathons(context, sorted({task.framework_id for task in plan.tasks}))
        return Outcome()
